//! Extracts the commands from README.md and docs/, and runs them with real mounts.

mod guide;
mod kubernetes;
mod readme;
mod transcript;

use std::fs;
use std::path::Path;

use crate::common::case::Case;

const SAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db");

/// The pages whose indented blocks must all be listed in [`BLOCKS`].
const PAGES: [&str; 4] =
    ["docs/damage.md", "docs/troubleshooting.md", "docs/etcd.md", "docs/kubernetes.md"];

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

/// An indented block of commands in the docs.
struct Block {
    page: &'static str,
    /// The start of the block's text.
    start: &'static str,
    place: Place,
    /// The commands that check the result.
    check: &'static str,
}

const BLOCKS: &[Block] = &[
    Block {
        page: "docs/troubleshooting.md",
        start: "boltfs repair DIR",
        place: After(
            r#"boltfs etcd restore db DIR --name control-plane-1
               : >"$(ls DIR/member/wal/*.wal)"
               set +e"#,
        ),
        check: "set -e; boltfs check DIR; boltfs etcd get DIR cm/app -n shop | grep 10.0.0.99",
    },
    Block {
        page: "docs/troubleshooting.md",
        start: "boltfs repair DIR --from SNAPSHOT",
        place: After(
            "boltfs etcd restore db DIR --name control-plane-1
             boltfs snapshot DIR SNAPSHOT
             rm DIR/member/snap/db
             set +e",
        ),
        check: "[ $? = 1 ] && boltfs check DIR && boltfs etcd get DIR cm/app -n shop | grep \
            10.0.0.99",
    },
    Block {
        page: "docs/troubleshooting.md",
        start: "boltfs repair DB",
        place: After("cp \"${SAMPLE%/*}/../tests/fixtures/freelist-zeroed.db\" DB; set +e"),
        check: "[ $? = 1 ] && boltfs check DB && not boltfs check DB.old-*",
    },
    Block {
        page: "docs/troubleshooting.md",
        start: "boltfs etcd compact DIR",
        place: After("boltfs etcd restore db DIR --name control-plane-1"),
        check: "test \"$(stat -c %s DIR/member/snap/db)\" -lt \"$(stat -c %s db)\"",
    },
    Block {
        page: "docs/troubleshooting.md",
        start: "boltfs --recover DB mnt",
        place: After(
            "mv db DB
             boltfs DB mnt
             mkdir mnt/new
             kill -9 $(jq .pid mnt/.boltfs/info)
             flock DB true
             not boltfs umount mnt",
        ),
        check: "test -d mnt/new; boltfs umount mnt",
    },
    Block {
        page: "docs/damage.md",
        start: "boltfs -o salvage db mnt",
        place: Sample,
        check: "boltfs umount mnt; test -d files/members",
    },
    Block {
        page: "docs/damage.md",
        start: "boltfs salvage --likely DB SAVED",
        // The root page is near the end of the file.
        place: After("head -c 81920 db >DB; set +e"),
        check: "[ $? = 1 ] && boltfs etcd get SAVED /registry/configmaps/shop/app | grep 10.0.0.99",
    },
    Block {
        page: "docs/etcd.md",
        start: "boltfs repair /var/lib/etcd",
        // tests/etcd/repair/trials.rs runs it on each kind of damage.
        place: Elsewhere,
        check: "",
    },
    Block {
        page: "docs/etcd.md",
        start: "boltfs /var/lib/etcd mnt",
        // tests/etcd/datadir/cluster.rs runs it on a cluster of three that was killed.
        place: Elsewhere,
        check: "",
    },
    Block {
        page: "docs/etcd.md",
        start: "boltfs etcd restore /var/lib/etcd",
        // tests/etcd/datadir/refusals.rs runs it on an etcd without quorum.
        place: Elsewhere,
        check: "",
    },
    Block {
        page: "docs/etcd.md",
        start: "boltfs db mnt",
        place: Sample,
        check: "test \"$(boltfs ls db members | wc -l)\" = 1
         boltfs cat db 'members/*' | grep control-plane-1",
    },
    Block {
        page: "docs/etcd.md",
        start: "boltfs etcd restore snapshot.db",
        // tests/etcd/wal/restore.rs has etcd start from such a directory.
        place: Elsewhere,
        check: "",
    },
    Block {
        page: "docs/etcd.md",
        start: "boltfs etcd compact /var/lib/etcd",
        // tests/etcd/datadir/nospace.rs runs it on an etcd with the NOSPACE alarm.
        place: Elsewhere,
        check: "",
    },
    Block {
        page: "docs/etcd.md",
        start: "boltfs db -- sh -c 'rm -f \"$BOLTFS_MOUNT\"/auth",
        place: Sample,
        check: "boltfs etcd status db | grep -E 'auth +off'",
    },
];

fn read_page(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
    fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}

/// Returns the indented blocks of a page.
fn indented_blocks(name: &str) -> Vec<String> {
    let page = read_page(name);
    page.split("\n\n")
        .filter(|block| block.starts_with("    "))
        .map(|block| block.trim().replace("\n    ", "\n"))
        .collect()
}

/// Returns a directory with the sample as `db`.
fn sample() -> Case {
    Case::with(|db| {
        fs::copy(SAMPLE, db).unwrap();
    })
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn each_block_of_commands_works() {
    let mut unmatched: Vec<_> = BLOCKS.iter().collect();
    for name in PAGES {
        for block in indented_blocks(name) {
            let index = unmatched
                .iter()
                .position(|known| known.page == name && block.starts_with(known.start))
                .unwrap_or_else(|| panic!("{name}: nothing runs this:\n{block}"));
            let Block { place, check, .. } = unmatched.remove(index);
            let before = match place {
                Sample => "",
                After(lines) => lines,
                Elsewhere => continue,
            };
            let line = format!("SAMPLE={SAMPLE}\n{before}\n{block}\n{check}");
            sample().sh(&line).expect_success();
        }
    }
    let unmatched: Vec<_> = unmatched.iter().map(|block| block.start).collect();
    assert!(unmatched.is_empty(), "no page has {unmatched:?} any more");
}

/// Returns the rows of the table under a heading, each as its task and its commands.
fn table_rows(name: &str, heading: &str) -> Vec<(String, Vec<String>)> {
    let page = read_page(name);
    let (_, section) = page
        .split_once(&format!("\n## {heading}\n"))
        .unwrap_or_else(|| panic!("{name} has no {heading}"));
    let section = section.split("\n## ").next().unwrap_or_default();
    let table = section.split("\n\n").map(str::trim_start).find(|part| part.starts_with("| "));
    let rows = table.unwrap_or_else(|| panic!("{heading} has no table"));
    rows.lines()
        .skip(2)
        .map(|row| {
            let columns: Vec<_> = row.trim_matches(['|', ' ']).splitn(2, " | ").collect();
            let [task, commands] = columns[..] else {
                panic!("{row}");
            };
            let code = commands.split('`').skip(1).step_by(2);
            let commands =
                code.filter(|code| code.contains(' ')).map(|code| code.replace("\\|", "|"));
            (task.to_owned(), commands.collect())
        })
        .collect()
}

/// Runs the command that docs/etcd.md uses to find the member that never started.
#[test]
fn the_dead_member_is_the_one_without_a_name() {
    let case = sample();
    let grep = "grep -L '\"name\"' mnt/members/*";
    assert!(include_str!("../../docs/etcd.md").contains(grep));
    let dead = case.sh_ok(&format!("boltfs db mnt; {grep}"));
    assert_eq!(dead.text(), "mnt/members/dd212e7b59732e04\n");
}
