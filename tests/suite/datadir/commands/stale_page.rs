//! Every command, on a data directory whose database has a well-formed stale page that hides most
//! keys: each works with the recovered state, or refuses and names `repair`.

use std::collections::BTreeSet;

use super::all_commands;
use crate::common::Etcd;
use crate::datadir::{key_names, killed_etcd};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::{DataDirs, WalSpan};
use crate::etcd_ops::repair::damage::MemberFiles;

const KEYS: usize = 24;

/// The expected behaviour of a command on the damaged directory.
enum Expected {
    /// The command reports the damage, and prints these words of the recovered state.
    Shows(&'static str),
    /// The command writes the recovered state to the file `out`, and exits as `repair` would.
    Copies,
    /// The command exits with 1, names `repair`, and changes nothing; `--force` overrides that.
    Refuses,
    /// As `Copies` if the state is exact, and otherwise as `Refuses`.
    CopiesIfExact,
    /// The lines succeed, and say that the directory is damaged.
    Warns,
    /// The command has its own tests, or opens no database.
    Other,
}

use Expected::{Copies, CopiesIfExact, Other, Refuses, Shows, Warns};

/// The command as `--help` lists it, the line to type with `{}` for `--force`, and the result.
const TABLE: &[(&str, &str, Expected)] = &[
    ("mount", "boltfs d {} -- true", Refuses),
    ("mount", "boltfs d --ignore-wal {} -- true", Refuses),
    ("mount", "boltfs d --output out {} -- true", CopiesIfExact),
    ("mount", "boltfs -r d -- sh -c 'ls $BOLTFS_MOUNT/.etcd'", Shows("k15")),
    ("mount", "boltfs -r --snapshot d -- sh -c 'ls $BOLTFS_MOUNT/.etcd'", Shows("k15")),
    ("mount", "boltfs -o salvage d -- sh -c 'ls $BOLTFS_MOUNT/.etcd'", Shows("k15")),
    ("ls", "boltfs ls d .etcd", Shows(".etcd/k15")),
    ("ls", "boltfs ls d/member/snap/db .etcd", Shows(".etcd/k15")),
    ("cat", "boltfs cat d .etcd/k15", Shows("value-15")),
    ("grep", "boltfs grep d e-15 .etcd", Shows("k15:value-15")),
    ("query", r#"boltfs query -r d '"\($key):\(.)"' .etcd"#, Shows("k15:value-15")),
    ("update", r#"boltfs update d '. + "0"' cluster/clusterVersion {}"#, Refuses),
    (
        "diff",
        "boltfs diff d intact >changes || [ $? = 1 ] || exit
         grep k15 changes || echo 'k15 is the same'",
        Shows("k15 is the same"),
    ),
    (
        "dump",
        "boltfs dump d >lines
         dumped=$?
         boltfs load out lines
         exit $dumped",
        Copies,
    ),
    ("load", r#"echo '{"path":"cluster/x","text":""}' | boltfs load d {}"#, Refuses),
    ("stats", "boltfs stats d", Warns),
    ("du", "boltfs du d", Warns),
    ("info", "boltfs info d", Warns),
    ("tree", "boltfs tree d .etcd", Shows(".etcd/k15")),
    ("buckets", "boltfs buckets d .etcd", Shows("k15")),
    ("keys", "boltfs keys d .etcd", Shows("k15")),
    ("get", "boltfs get d .etcd k15", Shows("value-15")),
    ("edit", "EDITOR='echo x >' boltfs edit d cluster/x {}", Refuses),
    ("put", "echo x | boltfs put d cluster/x {}", Refuses),
    ("put", "echo x | boltfs put d cluster/x --output out {}", CopiesIfExact),
    ("mv", "boltfs mv d cluster/clusterVersion cluster/x {}", Refuses),
    ("rm", "boltfs rm d cluster/clusterVersion {}", Refuses),
    ("mkdir", "boltfs mkdir d notes {}", Refuses),
    ("sequence", "boltfs sequence d cluster 7 {}", Refuses),
    ("export", "boltfs export --etcd d files; ls files", Shows("k15")),
    (
        "apply",
        "boltfs export d files || true
         touch files/cluster/x
         boltfs apply files {}",
        Refuses,
    ),
    ("undo", "not boltfs undo d", Other),
    ("check", "not boltfs check d", Other),
    ("repair", "boltfs repair d --ignore-wal {}", Refuses),
    ("repair", "boltfs repair d/member/snap/db {}", Refuses),
    ("salvage", "boltfs salvage d out", Copies),
    ("snapshot", "boltfs snapshot d out", Copies),
    ("compact", "boltfs compact d out", Copies),
    ("compact", "boltfs compact --in-place d {}", Refuses),
    ("wipe", "boltfs wipe d {}", Refuses),
    ("wipe", "boltfs wipe d --ignore-wal {}", Refuses),
    ("redact", "boltfs redact d out /k01", Copies),
    ("etcd status", "boltfs etcd status d | tr -s ' '", Shows("live keys 24")),
    ("etcd get", "boltfs etcd get d", Shows("value-15")),
    ("etcd log", "boltfs etcd log d || true", Warns),
    ("etcd undelete", "boltfs etcd undelete d /k15 {}", Refuses),
    ("etcd shell", "boltfs etcd shell d -- true", Shows("at revision 25")),
    ("etcd du", "boltfs etcd du d", Shows("24")),
    (
        "etcd put",
        "echo '{apiVersion: v1, kind: Node, metadata: {name: a}}' | boltfs etcd put d - {}",
        Refuses,
    ),
    ("etcd compact", "boltfs etcd compact d {}", Refuses),
    ("etcd compact", "boltfs etcd compact d --output out", Copies),
    ("etcd restore", "boltfs etcd restore d new --wal d --revision 25 {}", Refuses),
    // These commands need a writable mount, which is refused.
    ("status", "", Other),
    ("commit", "", Other),
    ("discard", "", Other),
    ("umount", "", Other),
    ("journal", "", Other),
    ("etcd decode", "", Other),
    ("etcd encode", "", Other),
    ("generate", "", Other),
    ("create", "", Other),
    ("name", "", Other),
    ("key", "", Other),
    ("value", "", Other),
];

fn put_large_values(etcd: &Etcd, numbers: std::ops::Range<usize>) {
    for n in numbers {
        let value = format!("value-{n}-{}", "x".repeat(900));
        etcd.ask(&["put", &format!("/k{n:02}"), &value]);
    }
}

/// Creates `intact`, and `damaged`, in which the top page of bucket `key` has the content of its
/// first leaf. With a recent WAL, only free pages have most of the other keys.
fn with_stale_page(wal: WalSpan) -> DataDirs {
    let dirs = DataDirs::stopped_after(&[], |etcd| put_large_values(etcd, 0..20));
    if wal == WalSpan::Recent {
        dirs.sh("boltfs etcd restore d d --keep-revisions; rm -r d/member.old-*");
    }
    let etcd = dirs.start("d");
    put_large_values(&etcd, 20..KEYS);
    etcd.stop();
    dirs.sh("cp -a --sparse=always d intact; mv d damaged");
    let damaged = MemberFiles(dirs.case.join("damaged"));
    let pages = damaged.key_bucket_pages();
    damaged.copy_page(pages.first_child, pages.top);
    dirs
}

/// Runs `line` on a fresh copy `d` of the damaged directory. Returns true if it succeeds, and its
/// output. As the condition of an `if`, the line goes on after a command that fails.
fn run_on_damaged_copy(dirs: &DataDirs, line: &str) -> (bool, String) {
    dirs.sh("rm -rf d new out files; cp -a --sparse=always damaged d");
    let report = dirs.sh(&format!("if ({line}); then echo status=0; fi"));
    (report.ends_with("status=0\n"), report)
}

fn count_keys(dirs: &DataDirs, path: &str) -> usize {
    let listed = format!("boltfs etcd get {path} -o keys 2>/dev/null || true");
    dirs.sh(&listed).lines().count()
}

fn run_table(wal: WalSpan) {
    let dirs = with_stale_page(wal);
    let listed: BTreeSet<_> = TABLE.iter().map(|(name, ..)| name.to_string()).collect();
    assert_eq!(listed, all_commands(&dirs), "each command needs a row");
    let (is_exact, report) = run_on_damaged_copy(&dirs, "boltfs repair d");
    assert_eq!(is_exact, wal == WalSpan::Whole, "{report}");
    assert_eq!(key_names(&dirs.start("d")).len(), KEYS);

    for (_, template, expected) in TABLE.iter().filter(|(_, line, _)| !line.is_empty()) {
        let line = template.replace("{}", "");
        println!("{line}");
        let (is_done, report) = run_on_damaged_copy(&dirs, &line);
        dirs.sh("cmp d/member/snap/db damaged/member/snap/db; test $(ls d) = member");
        let assert_copied = || {
            assert_eq!(is_done, is_exact, "{report}");
            assert_eq!(count_keys(&dirs, "out"), KEYS, "{report}");
        };
        match expected {
            Shows(words) => {
                assert_contains(&report, "this is the state that `boltfs repair` would write");
                assert_contains(&report, words);
            }
            Copies => assert_copied(),
            CopiesIfExact if is_exact => assert_copied(),
            Refuses | CopiesIfExact => {
                assert!(!is_done, "{report}");
                assert_contains(&report, "a repair saves 24 keys: boltfs repair");
                dirs.sh("test ! -e out; test ! -e new");
                let (_, forced) = run_on_damaged_copy(&dirs, &template.replace("{}", "--force"));
                assert_contains(&forced, "is damaged");
                assert!(!forced.contains("a repair saves"), "{forced}");
            }
            Warns => assert_contains(&report, "is damaged"),
            Other => assert!(is_done, "{report}"),
        }
    }
}

// Proves K45, K249.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_takes_the_exact_recovered_state_or_refuses() {
    run_table(WalSpan::Whole);
}

// Proves K45, K249.
#[test]
#[ignore = "slow: scripts/test --all"]
fn no_command_presents_an_inexact_state_as_complete_or_destroys_its_pages() {
    run_table(WalSpan::Recent);
}

// Proves K45, K249.
#[test]
fn a_directory_without_its_database_is_shown_and_copied() {
    let dirs = killed_etcd(&[]);
    dirs.sh("rm d/member/snap/db");
    assert_contains(&dirs.sh("boltfs ls d .etcd/new"), "new/3");
    assert_contains(&dirs.sh("boltfs -r d -- sh -c 'ls $BOLTFS_MOUNT/.etcd'"), "old");
    dirs.sh("boltfs snapshot d one; boltfs compact d other");
    assert_eq!([count_keys(&dirs, "one"), count_keys(&dirs, "other")], [5, 5]);
    assert_contains(&dirs.refused("boltfs rm d .etcd/new/3"), "boltfs repair");
}

// Proves K61.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_read_only_mount_of_a_large_directory_verifies_its_end() {
    let dirs = with_stale_page(WalSpan::Whole);
    // Only the size of the files makes a directory large.
    let grow = "head -c 17M /dev/zero | dd of=$(ls $d/member/wal/*.wal) bs=1M seek=1 conv=notrunc";
    dirs.sh(&format!("for d in intact damaged; do {grow}; done"));
    let list = |name| dirs.sh(&format!("boltfs -r {name} -- sh -c 'ls $BOLTFS_MOUNT/.etcd'"));
    assert_contains(&list("intact"), "to verify all: boltfs check");
    let report = list("damaged");
    assert_contains(&report, "is damaged");
    assert_contains(&report, "k15");
}
