//! No command destroys the rollback that cures a lost write, unless it is forced.

use std::collections::BTreeSet;
use std::fs;

use boltfs::bolt::{Map, OpenOptions, Snapshot};

use super::power_cuts::replay;
use super::workloads::{Workload, record};
use super::{Database, bucket, put, users};
use crate::common::case::{Case, assert_failed};
use crate::common::commands::LIST_COMMANDS;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::tier::scaled;
use crate::common::{Options, Oracle, Tree};

/// Each command that commits edits, and a script in which it edits `db` with the options `$with`.
const COMMITTERS: [(&str, &str); 13] = [
    ("put", "printf v | boltfs put $with db notes/new"),
    (
        "update",
        r#"boltfs update $with db 'if type == "object" then .x = 1 else . + "x" end' notes/old"#,
    ),
    ("mv", "boltfs mv $with db notes/old notes/moved"),
    ("rm", "boltfs rm $with db notes/old"),
    ("mkdir", "boltfs mkdir $with db new"),
    ("sequence", "boltfs sequence $with db notes 9"),
    ("edit", "EDITOR='sed -i s/note/edited/' boltfs edit $with db notes/old"),
    ("load", r#"echo '{"path":"notes/new","json":1}' | boltfs load $with db"#),
    ("apply", "boltfs export db out notes; printf v > out/notes/new; boltfs apply $with out"),
    ("undo", "boltfs undo $with --partial db \"$record\""),
    ("umount", "boltfs $with db mnt; mkdir mnt/new; boltfs umount mnt"),
    ("commit", "boltfs $with db mnt; mkdir mnt/new; boltfs commit mnt; boltfs umount mnt"),
    ("", "boltfs $with db -- sh -c 'mkdir $BOLTFS_MOUNT/new'"),
];

/// The other commands that write to a database that is not etcd's.
const REWRITERS: [(&str, &str); 3] = [
    ("compact", "boltfs compact --in-place db"),
    ("wipe", "boltfs wipe db"),
    ("repair", "boltfs repair db --dry-run"),
];

/// The commands that write to no existing database.
const READERS: &str = "buckets cat check create diff discard du dump export generate get grep \
    info journal key keys ls name query redact salvage snapshot stats status tree value";

#[test]
fn each_command_has_a_row() {
    let help = Case::new().sh_ok(LIST_COMMANDS).text();
    let writers = COMMITTERS.into_iter().chain(REWRITERS).map(|(name, _)| name);
    let rows = writers.filter(|name| !name.is_empty()).chain(READERS.split(' '));
    let commands = help.lines().filter(|name| !name.starts_with("etcd "));
    assert_eq!(commands.collect::<BTreeSet<_>>(), rows.collect());
}

fn case_of(file: &[u8]) -> Case {
    Case::with(|db| fs::write(db, file).unwrap())
}

/// Returns what bbolt reads after `repair` has rolled a copy of `name` back, if it has.
fn rolled_back(case: &Case, name: &str) -> Option<Tree> {
    fs::copy(case.join(name), case.join("control")).unwrap();
    let repaired = case.boltfs(&["repair", "control"]);
    let content = || Oracle::shared().dump(&case.join("control")).unwrap();
    repaired.stderr.contains("rolled back").then(content)
}

/// Runs `script` with the options `with`. `$record` is an undo record that fits the database.
fn run(case: &Case, script: &str, with: &str) -> crate::common::process::Output {
    let record = if script.contains("$record") {
        // The record must be the database's own, so it is made first, and the damage is put back.
        "export XDG_STATE_HOME=$PWD/state BOLTFS_UNDO=1
         cp db damaged; cp sound db; printf 'a note' | boltfs put db notes/old
         record=$(find state -type f -name '*[0-9]*' | head -1); cp damaged db"
    } else {
        ""
    };
    let output = case.sh(&format!("{record}\nwith='{with}'; {script}"));
    if case.mount_entry().is_some() {
        case.sh_ok("boltfs umount --discard mnt");
    }
    output
}

/// Returns a database whose last transaction has lost the write of a leaf, and its earlier state.
/// `padding` is the size of a value that no transaction changes.
fn with_lost_leaf(padding: usize) -> Case {
    let database = Database::new();
    database.commit(vec![bucket("notes"), put("notes", "old", "first")]);
    let sound = database.bytes();
    database.commit(vec![put("notes", "old", "a note")]);
    database.commit(users());
    database.commit(vec![bucket("large"), put("large", "value", &"x".repeat(padding))]);
    database.commit(vec![put("users", "250", "changed")]);
    database.change_page(database.leaf_of("users", b"250"), |page| page.fill(0));
    let case = case_of(&database.bytes());
    fs::write(case.join("sound"), sound).unwrap();
    case
}

// Proves D340.
#[test]
#[ignore = "slow: scripts/test --all"]
fn each_commit_needs_force_or_a_backup() {
    for (name, script) in COMMITTERS {
        for with in ["", "--strict", "--force", "--backup kept"] {
            let case = with_lost_leaf(1);
            let before = fs::read(case.db()).unwrap();
            let output = run(&case, script, with);
            let is_unchanged = fs::read(case.db()).unwrap() == before;
            if ["", "--strict"].contains(&with) {
                assert!(!output.is_success() && is_unchanged, "{name} {with}: {output}");
                assert!(output.stderr.contains("would destroy"), "{name} {with}: {output}");
                continue;
            }
            assert!(output.is_success() && !is_unchanged, "{name} {with}: {output}");
            if with == "--force" {
                assert!(output.stderr.contains("given up the rollback"), "{name}: {output}");
            } else {
                assert!(fs::read(case.join("kept")).unwrap() == before, "{name}");
            }
        }
    }
}

// Proves D340.
#[test]
#[ignore = "slow: scripts/test --all"]
fn repair_recovers_as_much_after_any_command() {
    let mut rollbacks = 0;
    seeded(0x5d40, 1, |_, rng| {
        let scripts = COMMITTERS.into_iter().chain(REWRITERS).map(|(_, script)| script);
        // A generated history has no undo record.
        let scripts: Vec<_> = scripts.filter(|script| !script.contains("$record")).collect();
        for workload in [Workload::Objects, Workload::RaftLog, Workload::Documents] {
            for no_freelist_sync in [false, true] {
                let options = Options { no_freelist_sync, ..Options::default() };
                let history = record(workload, options, 50, rng);
                for _ in 0..scaled(20) {
                    let end = rng.range(25, history.len());
                    let window = *rng.pick(&[1, 1, 2, 3]);
                    let disk = replay(&history[end - window - 1..end], |_| !rng.one_in(4));
                    let Some(expected) = rolled_back(&case_of(&disk), "db") else { continue };
                    rollbacks += 1;
                    let turn = scripts.iter().cycle().skip(rollbacks * 3).take(3);
                    for script in turn.chain(&["boltfs mkdir db new"]) {
                        let case = case_of(&disk);
                        let output = run(&case, &on_existing_keys(script, &disk), "");
                        let found = rolled_back(&case, "db");
                        assert!(found.as_ref() == Some(&expected), "{script}: {output}");
                    }
                }
            }
        }
    });
    assert_floor("rollbacks", rollbacks, Floor { quick: 2, full: 30 });
}

/// Replaces the bucket `notes` in `script` by the first bucket of `file`, and its key `old` by
/// the first entry of that bucket, as far as they can be read.
fn on_existing_keys(script: &str, file: &[u8]) -> String {
    let state = Snapshot::open(Map::from(file.to_vec()), OpenOptions::default()).ok();
    let first = state.and_then(|state| Some(state.root().iter().next()?.ok()?.key.to_vec()));
    let name = first.and_then(|name| String::from_utf8(name).ok());
    let name = name.filter(|name| name.chars().all(|it| it.is_ascii_alphanumeric()));
    let script = script.replace("notes/old", "\"$(boltfs ls db notes | head -1)\"");
    script.replace("notes", name.as_deref().unwrap_or("notes"))
}

// Proves D340.
#[test]
fn a_mount_warns_at_once_and_keeps_its_edits() {
    let case = with_lost_leaf(1);
    let read_only = case.sh_ok("boltfs -r db mnt; boltfs umount mnt");
    assert!(!read_only.stderr.contains("refused"), "{read_only}");
    let mounted = case.sh_ok("boltfs db mnt; printf new > mnt/notes/new");
    assert!(mounted.stderr.contains("a commit will be refused"), "{mounted}");
    case.refuses(&["commit", "mnt"]);
    let refused = case.refuses(&["umount", "mnt"]);
    case.sh_ok(refused.advice("anyway"));
    assert_eq!(case.sh_ok("boltfs cat db notes/new").text(), "new");
}

// Proves D340, D341.
#[test]
fn the_printed_steps_roll_back_and_then_commit_the_edits() {
    let case = with_lost_leaf(1);
    rolled_back(&case, "db").unwrap();
    case.sh_ok("printf new | boltfs put control notes/new");
    case.sh_ok("boltfs db mnt; printf new > mnt/notes/new");
    let refused = case.refuses(&["umount", "mnt"]);
    let repaired = case.sh(refused.advice("to roll back first, and keep the edits"));
    assert_failed(&repaired, 1, "rolled back");
    case.sh_ok(&repaired.advice("edits back").replace("MOUNTPOINT", "mnt"));
    case.sh_ok("boltfs umount mnt");
    let expected = Oracle::shared().dump(&case.join("control")).unwrap();
    expected.assert_same(&Oracle::shared().dump(&case.db()).unwrap(), "the database");
}

/// A database of more than 16 MiB is not checked before its edits.
// Proves D340.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_large_database_is_judged_in_the_background_or_by_the_commit() {
    let case = with_lost_leaf(17 << 20);
    assert_failed(&case.refuses(&["mkdir", "db", "new"]), 1, "would destroy");
    assert_failed(&case.sh("boltfs mkdir db new --dry-run; false"), 1, "this is refused");
    case.sh_ok(
        "cp db before
         boltfs -f db mnt 2> log &
         until grep -q 'a commit will be refused' log; do kill -0 $!; sleep 0.1; done
         printf new > mnt/notes/new
         umount mnt || fusermount3 -u mnt
         wait $! || cmp db before
         cmp db before
         boltfs --recover --force db -- true",
    );
    assert_eq!(case.sh_ok("boltfs cat db notes/new").text(), "new");
}

// Proves D340.
#[test]
fn the_commands_for_etcd_are_refused_too() {
    let case = Case::cluster();
    case.sh_ok(
        "boltfs etcd get db cm/app -n shop | sed s/10.0.0.99/10.0.0.98/ > app
         boltfs rm db /registry/namespaces/default
         boltfs mkdir --no-strict db padding; printf %03000d 0 | boltfs put db padding/value",
    );
    // The last leaf of `key` gets the content of a leaf of another bucket.
    let mut bytes = fs::read(case.db()).unwrap();
    let state = Snapshot::open(Map::from(bytes.clone()), OpenOptions::default()).unwrap();
    let size = state.page_size();
    let foreign = state.root().bucket(b"padding").unwrap().unwrap().at().root as usize * size;
    let page = bytes[foreign..][..size].to_vec();
    case.sh_ok("boltfs rm db /registry/configmaps/shop/app");
    bytes = fs::read(case.db()).unwrap();
    let state = Snapshot::open(Map::from(bytes.clone()), OpenOptions::default()).unwrap();
    let records = state.root().bucket(b"key").unwrap().unwrap();
    let last = state.pgid_at(records.iter().last().unwrap().unwrap().offset) as usize * size;
    bytes[last + 8..last + size].copy_from_slice(&page[8..]);
    fs::write(case.db(), bytes).unwrap();

    let expected = rolled_back(&case, "db").unwrap();
    for line in ["etcd compact db", "etcd put db app", "mkdir db new"] {
        case.refuses(&line.split(' ').collect::<Vec<_>>());
    }
    assert!(rolled_back(&case, "db") == Some(expected));
}
