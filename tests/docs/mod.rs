//! Extracts the commands from README.md and docs/, and runs them with real mounts.

mod etcd;
mod etcd_recovery;
mod guide;
mod kubernetes;
mod readme;
mod transcript;
mod troubleshooting;

use std::fs;
use std::path::Path;

use crate::common::case::Case;

const SAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db");

/// The pages whose indented blocks must all be listed in [`BLOCKS`].
const PAGES: [&str; 2] = ["docs/damage.md", "docs/kubernetes.md"];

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
