//! Runs the tables of docs/kubernetes.md.

use super::{SAMPLE, sample, table_rows};

/// The way to run one row of a table.
struct Row {
    /// The start of the first column.
    task: &'static str,
    /// The commands that run first.
    setup: &'static str,
    /// `OLD=NEW` replaces a placeholder, or a program that needs a cluster, in the row's command.
    replace: &'static str,
    /// The rest of the command line, which checks the result.
    check: &'static str,
}

const PLAIN: Row = Row { task: "", setup: "", replace: "", check: "" };

const ROWS: &[Row] = &[
    Row { task: "see revision", check: "| grep -E 'revision +83'", ..PLAIN },
    Row { task: "read a ConfigMap", check: "| grep 10.0.0.99", ..PLAIN },
    Row {
        task: "read what was deleted",
        setup: "set +o pipefail",
        check: "2>&1 | grep -e '--revision [0-9]'",
        ..PLAIN
    },
    Row { task: "see what was written", check: "| grep 'delete .*shop/notes'", ..PLAIN },
    Row { task: "list keys", check: "| grep /shop/app", ..PLAIN },
    Row { task: "see objects as kubectl", check: "| grep ^web", ..PLAIN },
    Row {
        task: "read an encrypted Secret",
        setup: "mkdir examples; cp \"${SAMPLE%/*}/encryption.yaml\" examples",
        check: "| grep password",
        ..PLAIN
    },
    Row { task: "see what fills etcd", check: "| grep customresourcedefinitions", ..PLAIN },
    Row {
        task: "bring a whole cluster",
        // Encrypted objects are left out, and the exit status says so.
        setup: "set +o pipefail",
        replace: "kubectl apply --server-side --force-conflicts -f -=grep 'kind: \
            CustomResourceDefinition'",
        ..PLAIN
    },
    Row {
        task: "bring one namespace",
        setup: "set +o pipefail",
        replace: "kubectl apply --server-side -f -=grep 'kind: ConfigMap'",
        ..PLAIN
    },
    Row {
        task: "take the finalizers off",
        setup: "boltfs db mnt",
        check: "; not grep -x '  finalizers:' mnt/.etcd/registry/example.com/databases/shop/orders
         boltfs umount mnt",
        ..PLAIN
    },
    Row {
        task: "see what was changed",
        setup: "boltfs db mnt",
        check: "> changes || true; grep shop changes; boltfs umount mnt",
        ..PLAIN
    },
    Row {
        task: "copy a file from revision N",
        setup: r"set +o pipefail
                 n=$(boltfs etcd get db /registry/configmaps/shop/notes 2>&1 |
                     sed -n 's/.*--revision \([0-9]*\).*/\1/p')
                 boltfs db mnt",
        replace: "@N=@$n",
        check: "; cd ../..; boltfs umount mnt
         boltfs etcd get db /registry/configmaps/shop/notes | grep plumber",
    },
    Row {
        task: "put a manifest",
        setup: r"printf 'apiVersion: v1\nkind: ConfigMap\ndata: {a: new}\n' > app.yaml
                 boltfs db mnt",
        check: "; boltfs umount mnt; boltfs etcd get db cm/app -n shop | grep 'a: new'",
        ..PLAIN
    },
    Row {
        task: "store manifests",
        setup: "echo '{apiVersion: v1, kind: ConfigMap, metadata: {name: b}, data: {a: new}}' > \
            app.yaml",
        check: "; boltfs etcd get db cm/b -n shop | grep 'a: new'",
        ..PLAIN
    },
    Row {
        task: "have clients notice",
        check: "; boltfs umount mnt; boltfs etcd status db | grep -E 'revision +1000000083'",
        ..PLAIN
    },
    Row {
        task: "have files for",
        check: "; grep 10.0.0.99 mnt/.etcd/registry/configmaps/shop/app.yaml; boltfs umount mnt",
        ..PLAIN
    },
    Row {
        task: "list the recent deletions",
        check: "| grep 'boltfs etcd undelete db --incident 80$'; not boltfs etcd get db cm/notes",
        ..PLAIN
    },
    Row {
        task: "undo an incident",
        check: "; boltfs etcd get db cm/notes -n shop | grep plumber",
        ..PLAIN
    },
    Row {
        task: "undo all deletions since a revision",
        check: "; boltfs etcd get db cm/notes -n shop | grep plumber",
        ..PLAIN
    },
    Row {
        task: "undo a bad apply",
        setup: "boltfs etcd get db cm/app -n shop --revision 79 >good
                sed 's/10.0.0.[0-9]*/bad/' good | boltfs etcd put db -",
        check: "; boltfs etcd get db cm/app -n shop | diff good -",
        ..PLAIN
    },
    Row {
        task: "see what would come back",
        setup: "cp db backup.db
                boltfs rm -r db .etcd/registry/{configmaps,secrets,namespaces}/shop",
        check: "| grep shop/app; not boltfs etcd get db ns/shop",
        ..PLAIN
    },
    Row {
        task: "bring back a namespace",
        setup: "cp db backup.db
                boltfs rm -r db .etcd/registry/{configmaps,secrets,namespaces}/shop",
        check: "; boltfs etcd get db ns/shop secret/db-password -o keys | grep -c shop | grep 2
         boltfs etcd get db cm/app -n shop | grep 10.0.0.99",
        ..PLAIN
    },
    Row {
        task: "bring back an object",
        check: "; boltfs etcd get db cm/notes -n shop | grep plumber",
        ..PLAIN
    },
    Row {
        task: "bring back a key",
        check: "; boltfs etcd get db cm/notes -n shop | grep plumber",
        ..PLAIN
    },
    Row {
        task: "fill the gaps of the history",
        setup: "cp db backup.db
                boltfs rm -r db .etcd/registry/{configmaps,secrets,namespaces}/shop
                boltfs etcd compact db",
        check: "; boltfs etcd get db ns/shop secret/db-password -o keys | grep -c shop | grep 2
         boltfs etcd get db cm/app -n shop | grep 10.0.0.99",
        ..PLAIN
    },
];

#[test]
fn each_row_of_the_tables_works() {
    let rows = [
        table_rows("docs/kubernetes.md", "Read without etcd"),
        table_rows("docs/kubernetes.md", "Edit"),
        table_rows("docs/kubernetes.md", "Bring back what was deleted"),
    ]
    .concat();
    assert_eq!(rows.len(), ROWS.len(), "{rows:#?}");
    for ((task, commands), row) in rows.iter().zip(ROWS) {
        assert!(task.starts_with(row.task), "{task}");
        let Some(command) = commands.first() else {
            continue;
        };
        let command = match row.replace.split_once('=') {
            Some((old, new)) => command.replace(old, new),
            None => command.clone(),
        };
        let Row { setup, check, .. } = row;
        let line = format!("SAMPLE={SAMPLE}\n{setup}\n{command} {check}");
        sample().sh(&line).expect_success();
    }
}
