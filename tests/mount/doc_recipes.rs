//! Extracts the commands from README.md and docs/, and runs them with real mounts.

mod names;

use std::fs;
use std::path::Path;

use crate::common::case::Case;

const SAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db");

/// The pages whose indented blocks must all be listed in [`BLOCKS`].
const PAGES: [&str; 6] = [
    "README.md",
    "docs/use.md",
    "docs/damage.md",
    "docs/troubleshooting.md",
    "docs/etcd.md",
    "docs/kubernetes.md",
];

/// Where a block of commands is run.
enum Place {
    /// In a directory with the sample as `db` and an empty `mnt`.
    Sample,
    /// The same, after these lines.
    After(&'static str),
    /// By another test or script.
    Elsewhere,
}

use Place::{After, Elsewhere, Sample};

/// Each block of commands: its page, the start of its first line, where it is run, and the commands
/// that check its result.
const BLOCKS: &[(&str, &str, Place, &str)] = &[
    // It builds and installs boltfs.
    ("README.md", "cargo install --path .", Elsewhere, ""),
    (
        "README.md",
        "cp examples/cluster.db db",
        After("rm db; rmdir mnt; mkdir examples; cp \"$SAMPLE\" examples/cluster.db"),
        "test \"$(boltfs ls db members | wc -l)\" = 1
         boltfs cat db 'members/*' | grep control-plane-1",
    ),
    (
        "README.md",
        "boltfs db mnt",
        Sample,
        "boltfs etcd get db /registry/configmaps/shop/app | grep 'database: 10.0.0.11'
         not boltfs etcd get db /registry/validatingwebhookconfigurations/broken",
    ),
    // scripts/test-bare runs these scripts.
    ("README.md", "scripts/demo", Elsewhere, ""),
    (
        "docs/troubleshooting.md",
        "boltfs repair DIR",
        After(
            "boltfs etcd restore db DIR --name control-plane-1
             : >\"$(ls DIR/member/wal/*.wal)\"; set +e",
        ),
        "set -e; boltfs check DIR; boltfs etcd get DIR cm/app -n shop | grep 10.0.0.99",
    ),
    (
        "docs/troubleshooting.md",
        "boltfs repair DIR --from SNAPSHOT",
        After(
            "boltfs etcd restore db DIR --name control-plane-1; boltfs snapshot DIR SNAPSHOT
             rm DIR/member/snap/db; set +e",
        ),
        "[ $? = 1 ] && boltfs check DIR && boltfs etcd get DIR cm/app -n shop | grep 10.0.0.99",
    ),
    (
        "docs/troubleshooting.md",
        "boltfs repair DB",
        After("cp \"${SAMPLE%/*}/../tests/fixtures/freelist-zeroed.db\" DB; set +e"),
        "[ $? = 1 ] && boltfs check DB && not boltfs check DB.old-*",
    ),
    (
        "docs/troubleshooting.md",
        "boltfs etcd compact DIR",
        After("boltfs etcd restore db DIR --name control-plane-1"),
        "test \"$(stat -c %s DIR/member/snap/db)\" -lt \"$(stat -c %s db)\"",
    ),
    (
        "docs/troubleshooting.md",
        "boltfs --recover DB mnt",
        After(
            "mv db DB; boltfs DB mnt; mkdir mnt/new; kill -9 $(jq .pid mnt/.boltfs/info)
             flock DB true; not boltfs umount mnt",
        ),
        "test -d mnt/new; boltfs umount mnt",
    ),
    (
        "docs/use.md",
        "boltfs cat db 'members/*'",
        Sample,
        "test \"$(boltfs ls db members | wc -l)\" = 2",
    ),
    (
        "docs/use.md",
        "boltfs ls db members",
        Sample,
        "not boltfs cat db members/dd212e7b59732e04",
    ),
    (
        "docs/use.md",
        "boltfs db mnt\nsed -i",
        Sample,
        "boltfs cat db 'members/*' | grep -c ':12380' | grep -x 2",
    ),
    (
        "docs/use.md",
        "mkdir from",
        After("boltfs sequence db members 7"),
        "test \"$(boltfs sequence other.db members)\" = 7
         cmp <(boltfs cat --raw db 'members/*') <(boltfs cat --raw other.db 'members/*')",
    ),
    (
        "docs/use.md",
        "boltfs --values json vault.db mnt",
        After("gzip -dc \"${SAMPLE%/*}/../tests/fixtures/programs/vault.db.gz\" >vault.db"),
        "boltfs cat vault.db config/latest_config |
         cmp - <(printf '\\b\\1\\22\\31\\22\\7vault-1\\32\\016127.0.0.1:8201')",
    ),
    (
        "docs/use.md",
        "boltfs export db files",
        Sample,
        "boltfs cat db 'members/*' | grep 10.0.0.13",
    ),
    (
        "docs/use.md",
        "boltfs db -- sh -c 'sed",
        Sample,
        "boltfs cat db 'members/*' | grep 10.0.0.13",
    ),
    (
        "docs/use.md",
        "boltfs load fixture.db",
        Sample,
        "test \"$(boltfs cat fixture.db config/greeting)\" = hello
         boltfs cat --raw fixture.db 'users/*' | grep -Fx '{\"name\":\"alice\",\"admin\":true}'
         test \"$(boltfs sequence fixture.db users)\" = 1",
    ),
    (
        "docs/use.md",
        "boltfs dump db",
        Sample,
        "boltfs diff db copy.db; test \"$(boltfs ls -R members.db | wc -l)\" = 3",
    ),
    (
        "docs/damage.md",
        "boltfs -o salvage db mnt",
        Sample,
        "boltfs umount mnt; test -d files/members",
    ),
    (
        "docs/damage.md",
        "boltfs salvage --likely DB SAVED",
        // The root page is near the end of the file.
        After("head -c 81920 db >DB; set +e"),
        "[ $? = 1 ] && boltfs etcd get SAVED /registry/configmaps/shop/app | grep 10.0.0.99",
    ),
    (
        "docs/etcd.md",
        "boltfs repair /var/lib/etcd",
        // tests/etcd/no_start/trials.rs runs it on each kind of damage.
        Elsewhere,
        "",
    ),
    (
        "docs/etcd.md",
        "boltfs /var/lib/etcd mnt",
        // tests/etcd/datadir/cluster.rs runs it on a cluster of three that was killed.
        Elsewhere,
        "",
    ),
    (
        "docs/etcd.md",
        "boltfs etcd restore /var/lib/etcd",
        // tests/etcd/datadir/refusals.rs runs it on an etcd without quorum.
        Elsewhere,
        "",
    ),
    (
        "docs/etcd.md",
        "boltfs db mnt",
        Sample,
        "test \"$(boltfs ls db members | wc -l)\" = 1
         boltfs cat db 'members/*' | grep control-plane-1",
    ),
    (
        "docs/etcd.md",
        "boltfs etcd restore snapshot.db",
        // tests/etcd/wal/restored.rs has etcd start from such a directory.
        Elsewhere,
        "",
    ),
    (
        "docs/etcd.md",
        "boltfs etcd compact /var/lib/etcd",
        // tests/etcd/datadir/full.rs runs it on an etcd with the NOSPACE alarm.
        Elsewhere,
        "",
    ),
    (
        "docs/etcd.md",
        "boltfs db -- sh -c 'rm -f \"$BOLTFS_MOUNT\"/auth",
        Sample,
        "boltfs etcd status db | grep -E 'auth +off'",
    ),
];

fn page(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
    fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}

/// Returns the indented blocks of a page.
fn blocks(name: &str) -> Vec<String> {
    let page = page(name);
    let blocks = page.split("\n\n").filter(|block| block.starts_with("    "));
    blocks
        .map(|block| block.trim().replace("\n    ", "\n"))
        .collect()
}

/// A directory with the sample as `db`.
fn sample() -> Case {
    Case::with(|db| {
        fs::copy(SAMPLE, db).expect("the sample can be copied");
    })
}

#[test]
fn each_block_of_commands_does_what_it_says() {
    let mut left: Vec<_> = BLOCKS.iter().collect();
    for name in PAGES {
        for block in blocks(name) {
            let known = left
                .iter()
                .position(|(page, start, ..)| *page == name && block.starts_with(start));
            let known = known.unwrap_or_else(|| panic!("{name}: nothing runs this:\n{block}"));
            let (_, _, place, then) = left.remove(known);
            let before = match place {
                Sample => "",
                After(lines) => lines,
                Elsewhere => continue,
            };
            let line = format!("SAMPLE={SAMPLE}\n{before}\n{block}\n{then}");
            sample().sh(&line).expect_success();
        }
    }
    let left: Vec<_> = left.iter().map(|(page, start, ..)| (page, start)).collect();
    assert!(left.is_empty(), "no page has {left:?} any more");
}

/// Returns the rows of the table under a heading, each as its task and its commands.
fn rows(name: &str, heading: &str) -> Vec<(String, Vec<String>)> {
    let page = page(name);
    let (_, section) = page
        .split_once(&format!("\n## {heading}\n"))
        .unwrap_or_else(|| panic!("{name} has no {heading}"));
    let section = section.split("\n## ").next().unwrap_or_default();
    let table = section
        .split("\n\n")
        .map(str::trim_start)
        .find(|part| part.starts_with("| "));
    let rows = table.unwrap_or_else(|| panic!("{heading} has no table"));
    rows.lines()
        .skip(2)
        .map(|row| {
            let columns: Vec<_> = row.trim_matches(['|', ' ']).splitn(2, " | ").collect();
            let [said, typed] = columns[..] else {
                panic!("{row}");
            };
            let code = typed.split('`').skip(1).step_by(2);
            let commands = code.filter(|code| code.contains(' '));
            let commands = commands.map(|code| code.replace("\\|", "|"));
            (said.to_owned(), commands.collect())
        })
        .collect()
}

/// What has to be known before a row is typed, what it is typed with, and what is true afterwards.
const ETCD: &[(&str, &str, &str, &str)] = &[
    ("see revision", "", "", "| grep -E 'revision +83'"),
    ("read a ConfigMap", "", "", "| grep 10.0.0.99"),
    (
        "read what was deleted",
        "set +o pipefail",
        "",
        "2>&1 | grep -e '--revision [0-9]'",
    ),
    (
        "see what was written",
        "",
        "",
        "| grep 'delete .*shop/notes'",
    ),
    ("list keys", "", "", "| grep /shop/app"),
    ("see objects as kubectl", "", "", "| grep ^web"),
    (
        "read an encrypted Secret",
        "mkdir examples; cp \"${SAMPLE%/*}/encryption.yaml\" examples",
        "",
        "| grep password",
    ),
    (
        "see what fills etcd",
        "",
        "",
        "| grep customresourcedefinitions",
    ),
    (
        "bring a whole cluster",
        // What is encrypted is left out, and the exit status says so.
        "set +o pipefail",
        "kubectl apply --server-side --force-conflicts -f -=grep 'kind: CustomResourceDefinition'",
        "",
    ),
    (
        "bring one namespace",
        "set +o pipefail",
        "kubectl apply --server-side -f -=grep 'kind: ConfigMap'",
        "",
    ),
    (
        "take the finalizers off",
        "boltfs db mnt",
        "",
        "; not grep -x '  finalizers:' mnt/.etcd/registry/example.com/databases/shop/orders
         boltfs umount mnt",
    ),
    (
        "see what was changed",
        "boltfs db mnt",
        "",
        "> changes || true; grep shop changes; boltfs umount mnt",
    ),
    (
        "copy a file from revision N",
        "set +o pipefail; n=$(boltfs etcd get db /registry/configmaps/shop/notes 2>&1 | \
         sed -n 's/.*--revision \\([0-9]*\\).*/\\1/p'); boltfs db mnt",
        "@N=@$n",
        "; cd ../..; boltfs umount mnt
         boltfs etcd get db /registry/configmaps/shop/notes | grep plumber",
    ),
    (
        "put a manifest",
        "printf 'apiVersion: v1\\nkind: ConfigMap\\ndata: {a: new}\\n' > app.yaml; boltfs db mnt",
        "",
        "; boltfs umount mnt; boltfs etcd get db cm/app -n shop | grep 'a: new'",
    ),
    (
        "store manifests",
        "echo '{apiVersion: v1, kind: ConfigMap, metadata: {name: b}, data: {a: new}}' > app.yaml",
        "",
        "; boltfs etcd get db cm/b -n shop | grep 'a: new'",
    ),
    (
        "have clients notice",
        "",
        "",
        "; boltfs umount mnt; boltfs etcd status db | grep -E 'revision +1000000083'",
    ),
    (
        "have files for",
        "",
        "",
        "; grep 10.0.0.99 mnt/.etcd/registry/configmaps/shop/app.yaml; boltfs umount mnt",
    ),
    (
        "list the recent deletions",
        "",
        "",
        "| grep 'boltfs etcd undelete db --incident 80$'; not boltfs etcd get db cm/notes",
    ),
    (
        "undo an incident",
        "",
        "",
        "; boltfs etcd get db cm/notes -n shop | grep plumber",
    ),
    (
        "see what would come back",
        "cp db backup.db; boltfs rm -r db .etcd/registry/{configmaps,secrets,namespaces}/shop",
        "",
        "| grep shop/app; not boltfs etcd get db ns/shop",
    ),
    (
        "bring back a namespace",
        "cp db backup.db; boltfs rm -r db .etcd/registry/{configmaps,secrets,namespaces}/shop",
        "",
        "; boltfs etcd get db ns/shop secret/db-password -o keys | grep -c shop | grep 2
         boltfs etcd get db cm/app -n shop | grep 10.0.0.99",
    ),
    (
        "bring back an object",
        "",
        "",
        "; boltfs etcd get db cm/notes -n shop | grep plumber",
    ),
    (
        "bring back a key",
        "",
        "",
        "; boltfs etcd get db cm/notes -n shop | grep plumber",
    ),
    (
        "fill the gaps of the history",
        "cp db backup.db; boltfs rm -r db .etcd/registry/{configmaps,secrets,namespaces}/shop
         boltfs etcd compact db",
        "",
        "; boltfs etcd get db ns/shop secret/db-password -o keys | grep -c shop | grep 2
         boltfs etcd get db cm/app -n shop | grep 10.0.0.99",
    ),
];

#[test]
fn each_row_about_etcd_does_what_it_says() {
    let rows = [
        rows("docs/kubernetes.md", "Read without etcd"),
        rows("docs/kubernetes.md", "Edit"),
        rows("docs/kubernetes.md", "Bring back what was deleted"),
    ]
    .concat();
    assert_eq!(rows.len(), ETCD.len(), "{rows:#?}");
    for ((said, commands), (purpose, before, other, then)) in rows.iter().zip(ETCD) {
        assert!(said.starts_with(purpose), "{said}");
        let Some(command) = commands.first() else {
            continue;
        };
        let command = match other.split_once('=') {
            Some((typed, run)) => command.replace(typed, run),
            None => command.clone(),
        };
        let line = format!("SAMPLE={SAMPLE}\n{before}\n{command} {then}");
        sample().sh(&line).expect_success();
    }
}

/// The command that docs/etcd.md uses to find the member that never started.
#[test]
fn the_dead_member_is_the_one_without_a_name() {
    let case = sample();
    let grep = "grep -L '\"name\"' mnt/members/*";
    assert!(include_str!("../../docs/etcd.md").contains(grep));
    let dead = case.sh(&format!("boltfs db mnt; {grep}")).expect_success();
    assert_eq!(dead.text(), "mnt/members/dd212e7b59732e04\n");
}
