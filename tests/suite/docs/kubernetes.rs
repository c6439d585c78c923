//! Runs the transcripts and the tables of docs/etcd/kubernetes.md.

use super::read_page;
use super::transcript::transcripts;
use crate::common::case::Case;

transcripts! {
    page: "docs/etcd/kubernetes.md",
    // tests/suite/etcd_ops/apiserver/recipes.rs runs these with kubectl and kube-apiserver.
    not_run: ["boltfs etcd get s.db --revision N", "boltfs etcd shell db -- kubectl", "boltfs etcd get db --namespace shop | kubectl",
        // tests/suite/etcd_ops/apiserver/references.rs runs these with the controllers.
        "boltfs etcd get backup.db secret/login", "boltfs etcd get db pv/pv-new"],
    #[test]
    #[ignore = "slow: scripts/test --all"]
    bring_back_what_was_deleted: "Bring back what was deleted",
    #[test]
    read: "Read",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    edit: "Edit",
}

/// The way to run one row of a table.
struct Row {
    /// The start of the first column.
    task: &'static str,
    /// The commands that run first.
    setup: &'static str,
    /// `OLD=NEW` replaces a placeholder in the row's command.
    replace: &'static str,
    /// The rest of the command line, which checks the result.
    check: &'static str,
}

const PLAIN: Row = Row { task: "", setup: "", replace: "", check: "" };

const ROWS: &[Row] = &[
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
    Row { task: "see revision", check: "| grep -E 'revision +83'", ..PLAIN },
    Row { task: "see the changes of an object", check: "| grep -x '+  replicas: 2'", ..PLAIN },
    Row { task: "see objects as kubectl", check: "| grep ^web", ..PLAIN },
    Row { task: "see what fills etcd", check: "| grep customresourcedefinitions", ..PLAIN },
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
];

/// Returns the task and the command of each row of the tables "to do | what to type".
fn tasks(page: &str) -> Vec<(&str, &str)> {
    let tables = page.split("\n\n").filter(|part| part.starts_with("| to do |"));
    let rows = tables.flat_map(|table| table.lines().skip(2));
    rows.map(|row| row.trim_matches(['|', ' ', '`']).split_once(" | `").expect(row)).collect()
}

#[test]
fn each_row_of_the_tables_works() {
    let page = read_page("docs/etcd/kubernetes.md");
    let tasks = tasks(&page);
    assert_eq!(tasks.len(), ROWS.len(), "{tasks:#?}");
    for ((task, command), row) in tasks.into_iter().zip(ROWS) {
        assert!(task.starts_with(row.task), "{task}");
        let command = match row.replace.split_once('=') {
            Some((old, new)) => command.replace(old, new),
            None => command.to_owned(),
        };
        let Row { setup, check, .. } = row;
        Case::cluster().sh(&format!("{setup}\n{command} {check}")).expect_success();
    }
}
