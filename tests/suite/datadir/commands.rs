//! Every command, on the directory of a killed etcd: each includes the writes that only the WAL
//! has, or reports how many it omits. A new command fails this test until it has a row.

mod newer_version;
mod other_members;
mod stale_page;

use std::collections::BTreeSet;

use super::{ALL_KEYS, advised_command, key_names, killed_etcd};
use crate::common::case::signal;
use crate::common::commands::LIST_COMMANDS;
use crate::common::process::{as_ordinary_user, needs_root};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::{DataDirs, RARE_COMMITS};
use crate::etcd::support::keys::served_revision;

/// The expected handling of the three writes in the WAL.
enum Expected {
    /// The lines print these words, which are only true with the WAL.
    Prints(&'static str),
    /// Afterwards this database file has all keys by itself.
    Copies(&'static str),
    /// Afterwards etcd serves all keys from this data directory.
    Serves(&'static str),
    /// The command reports that it omits three writes, and etcd still serves them from `d`.
    OmitsWal,
    /// The command opens no database.
    OpensNoDatabase,
}

use Expected::{Copies, OmitsWal, OpensNoDatabase, Prints, Serves};

/// The command as `--help` lists it (`mount` for none), the lines to type, and the result.
const TABLE: &[(&str, &str, Expected)] = &[
    ("mount", "boltfs d -- sh -c 'touch $BOLTFS_MOUNT/cluster/x'", Serves("d")),
    ("mount", "boltfs -r d -- sh -c 'ls $BOLTFS_MOUNT/.etcd/new'", Prints("3")),
    ("mount", "boltfs -r --snapshot d -- sh -c 'cat $BOLTFS_MOUNT/.etcd/new/3'", Prints("v")),
    ("mount", "boltfs -o salvage d -- sh -c 'cat $BOLTFS_MOUNT/.etcd/new/3'", Prints("v")),
    ("mount", "boltfs d --output out -- true", Copies("out")),
    ("mount", "boltfs -r --ignore-wal d -- true", OmitsWal),
    ("ls", "boltfs ls d .etcd/new", Prints("new/3")),
    ("cat", "boltfs cat d .etcd/new/3 | sed s/v/found/", Prints("found")),
    ("grep", "boltfs grep d v .etcd/new", Prints("new/3:v")),
    ("query", r#"boltfs query -r d '"\($key):\(.)"' .etcd/new"#, Prints("new/3:v")),
    ("update", "boltfs update d '.x = 1' members --where false", Serves("d")),
    ("diff", "not boltfs diff before.db d", Prints("new/3")),
    ("dump", "boltfs dump d | boltfs load out", Copies("out")),
    ("dump", "boltfs dump --snapshot d | boltfs load out", Copies("out")),
    ("load", r#"echo '{"path":"cluster/x","text":""}' | boltfs load d"#, Serves("d")),
    ("stats", "boltfs stats d", OmitsWal),
    (
        "status",
        "boltfs d mnt
         boltfs status mnt
         boltfs umount mnt",
        Prints("revision 6"),
    ),
    ("journal", "", OpensNoDatabase),
    ("du", "boltfs du d", OmitsWal),
    ("info", "boltfs info d", OmitsWal),
    ("tree", "boltfs tree d .etcd", Prints("new/3")),
    ("buckets", "boltfs buckets d .etcd new | xargs", Prints("1 2 3")),
    ("keys", "boltfs keys d .etcd new | xargs", Prints("1 2 3")),
    ("get", "boltfs get d .etcd new 3 | sed s/v/found/", Prints("found")),
    ("edit", "EDITOR='echo x >' boltfs edit d cluster/x", Serves("d")),
    ("put", "echo x | boltfs put d cluster/x", Serves("d")),
    ("put", "echo x | boltfs put d cluster/x --backup out", Copies("out")),
    ("mv", "boltfs mv d cluster/clusterVersion cluster/x --output out", Copies("out")),
    ("rm", "boltfs rm d cluster/clusterVersion", Serves("d")),
    ("mkdir", "boltfs mkdir --no-strict d notes", Serves("d")),
    ("sequence", "boltfs sequence d cluster 7", Serves("d")),
    ("export", "boltfs export --etcd d files; ls files/new | xargs", Prints("1 2 3")),
    (
        "apply",
        "boltfs export d files
         touch files/cluster/x
         boltfs apply files",
        Serves("d"),
    ),
    (
        "commit",
        "boltfs d mnt
         touch mnt/cluster/x
         boltfs commit mnt
         boltfs umount mnt",
        Serves("d"),
    ),
    (
        "discard",
        "boltfs d mnt
         rm -r mnt/.etcd/new
         boltfs discard mnt
         boltfs umount mnt",
        Serves("d"),
    ),
    (
        "umount",
        "boltfs d mnt
         touch mnt/cluster/x
         boltfs umount mnt",
        Serves("d"),
    ),
    ("check", "boltfs check d/member/snap/db", OmitsWal),
    ("check", "boltfs check d --ignore-wal", OmitsWal),
    ("check", "boltfs check d >said 2>&1; not grep WAL said", Serves("d")),
    ("repair", "boltfs repair d/member/snap/db", OmitsWal),
    ("repair", "boltfs repair d >said 2>&1; not grep WAL said", Serves("d")),
    ("repair", "boltfs repair d --output out --force", OmitsWal),
    (
        "repair",
        "not boltfs repair d --output out 2>err; $(sed -n 's/.*file with all writes: //p' err)",
        Copies("out"),
    ),
    (
        "repair",
        "rm -rf wal
         mv d/member/wal wal
         not boltfs repair d --wal-dir wal --output out 2>errors
         $(sed -n 's/.*file with all writes: //p' errors)",
        Copies("out"),
    ),
    ("salvage", "boltfs salvage d out", Copies("out")),
    ("snapshot", "boltfs snapshot d out", Copies("out")),
    ("compact", "boltfs compact d out", Copies("out")),
    ("compact", "boltfs compact --in-place d", OmitsWal),
    ("undo", "not boltfs undo d; not boltfs undo d 5 --force --ignore-wal", Serves("d")),
    ("wipe", "boltfs wipe d", OmitsWal),
    ("redact", "boltfs redact d out /old", Copies("out")),
    ("etcd status", "boltfs etcd status d | tr -s ' '", Prints("live keys 5")),
    ("etcd get", "boltfs etcd get d -o keys", Prints("/new/3")),
    ("etcd log", "boltfs etcd log d", Prints("/new/3")),
    ("etcd undelete", "boltfs rm d .etcd/new/3; boltfs etcd undelete d /new/3", Serves("d")),
    ("etcd shell", "not 125 boltfs etcd shell d -- true", Prints("at revision 6")),
    ("etcd du", "boltfs etcd du d", Prints("/new")),
    (
        "etcd put",
        "echo '{apiVersion: v1, kind: Node, metadata: {name: a}}' | boltfs etcd put d -
         boltfs rm d .etcd/registry/minions/a",
        Serves("d"),
    ),
    ("etcd compact", "boltfs etcd compact d", Serves("d")),
    ("etcd compact", "boltfs etcd compact d --output out", Copies("out")),
    ("etcd restore", "boltfs etcd restore d new", Serves("new")),
    ("etcd restore", "boltfs etcd restore d d", Serves("d")),
    (
        "etcd restore",
        "rm d/member/snap/db; boltfs etcd restore before.db new --wal d",
        Serves("new"),
    ),
    ("etcd decode", "", OpensNoDatabase),
    ("etcd encode", "", OpensNoDatabase),
    ("generate", "", OpensNoDatabase),
    ("create", "", OpensNoDatabase),
    ("name", "", OpensNoDatabase),
    ("key", "", OpensNoDatabase),
    ("value", "", OpensNoDatabase),
];

/// Returns the commands that `--help` lists, and `mount`.
pub(super) fn all_commands(dirs: &DataDirs) -> BTreeSet<String> {
    let help = dirs.sh(LIST_COMMANDS);
    help.lines().chain(["mount"]).map(str::to_owned).collect()
}

// Proves K18, K205.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_includes_the_wal_or_counts_the_omitted_writes() {
    let dirs = killed_etcd(&[]);
    let listed: BTreeSet<_> = TABLE.iter().map(|(name, ..)| name.to_string()).collect();
    assert_eq!(listed, all_commands(&dirs), "each command needs a row");

    dirs.sh("mv d killed");
    for (command, lines, expected) in TABLE {
        println!("{lines}");
        let fresh = "rm -rf d new out files; cp -a --sparse=always killed d";
        let report = dirs.sh(&format!("{fresh}; {lines}"));
        match expected {
            Prints(words) => assert_contains(&report, words),
            Copies(file) => {
                let found = dirs.sh(&format!("boltfs etcd get {file} -o keys"));
                assert!(found.lines().eq(ALL_KEYS), "{lines}: {found}");
            }
            Serves(directory) => assert_eq!(key_names(&dirs.start(directory)), ALL_KEYS, "{lines}"),
            OmitsWal => {
                assert_contains(&report, "without 3 writes that only the WAL");
                assert_eq!(key_names(&dirs.start("d")), ALL_KEYS, "{lines}");
            }
            OpensNoDatabase => {
                let help = dirs.sh(&format!("boltfs {command} --help"));
                assert!(!help.contains("--wait"), "{command} locks a database");
            }
        }
    }
}

// Proves K320.
#[test]
#[ignore = "slow: scripts/test --all"]
fn etcds_user_can_open_the_files_after_every_command_as_root() {
    needs_root!();
    let dirs = killed_etcd(&[]);
    dirs.sh("chmod 755 .; chown -R 65534:65534 d; mv d killed");
    let as_user = as_ordinary_user();
    for (_, lines, _) in TABLE {
        dirs.sh(&format!("rm -rf d new out files; cp -a --sparse=always killed d; {lines}"));
        let closed = dirs.sh(&format!(
            "{as_user} find $(ls | grep -xE 'd|new') ! -readable -print -o ! -writable -print"
        ));
        assert_eq!(closed, "", "{lines}");
    }
}

// Proves K18.
#[test]
fn a_snapshot_of_a_running_etcd_has_every_acknowledged_write() {
    let dirs = killed_etcd(&[]);
    let etcd = dirs.start_with("d", RARE_COMMITS);
    etcd.ask(&["put", "/running", "v"]);
    let found = dirs.sh("boltfs snapshot d out 2>/dev/null; boltfs etcd get out -o keys");
    assert!(found.lines().eq(key_names(&etcd)), "{found}");
}

// Proves K205, K217.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_damaged_or_ignored_wal_is_named_and_the_revision_is_raised() {
    let dirs = killed_etcd(&[]);
    let segment = dirs.case.join("d/member/wal/0000000000000000-0000000000000000.wal");
    let mut bytes = std::fs::read(&segment).unwrap();
    let at = bytes.windows(6).position(|w| w == b"/new/3").unwrap();
    bytes[at] = b'#';
    std::fs::write(&segment, bytes).unwrap();

    // The damaged end is named, and the revision passes the lost write.
    assert_contains(&dirs.refused("boltfs snapshot d out"), "the WAL was cut off or damaged");
    assert_contains(&dirs.sh("boltfs etcd get out -o keys"), "/new/2");
    let report = dirs.sh("boltfs rm d .etcd/old/1 --ignore-wal");
    assert_contains(&report, "without 2 writes that only the WAL");
    let etcd = dirs.start("d");
    assert_eq!(key_names(&etcd), ["/old/2"]);
    assert!(served_revision(&etcd) > 1_000_000_000);
}

// Proves K33, U1713.
#[test]
#[ignore = "slow: scripts/test --all"]
fn wipe_and_compact_name_the_files_that_still_hold_a_deleted_value() {
    let dirs = DataDirs::stopped_after(&[], |etcd| {
        etcd.ask(&["put", "/password", "hunter2"]);
        etcd.ask(&["del", "/password"]);
        etcd.ask(&["put", "/a", "1"]);
    });
    dirs.sh("boltfs rm d .etcd/a");
    let backup = dirs.backups().remove(0);
    for command in ["boltfs etcd compact", "not boltfs wipe", "boltfs compact --in-place"] {
        let report = dirs.sh(&format!("{command} d"));
        assert_contains(&report, "d/member/wal");
        assert_contains(&report, &format!("d/{}", backup.file_name().unwrap().display()));
    }
    // The printed command removes the value.
    let report = dirs.sh("grep -rq hunter2 d; not boltfs wipe d");
    dirs.sh(advised_command(&report, "directories: "));
    dirs.sh("rm -r d/*.old-*; boltfs wipe d; not grep -r hunter2 d");
    assert!(key_names(&dirs.start("d")).is_empty());
}

// Proves K206.
#[test]
fn edits_of_a_killed_mount_are_recovered_with_the_same_wal_options() {
    let dirs = killed_etcd(&[]);
    dirs.sh("boltfs d mnt --ignore-wal; rm mnt/.etcd/old/1");
    signal("KILL", &dirs.case.daemon().to_string());
    dirs.sh("boltfs ls d --wait 60; boltfs umount mnt || true");
    let report = dirs.refused("boltfs d mnt --recover");
    assert_contains(&report, "if that mount had --committed-only or --ignore-wal");
    assert_contains(&dirs.refused("boltfs etcd restore before.db d"), "--recover");
    dirs.sh("boltfs d mnt --recover --ignore-wal; boltfs umount mnt");
    assert_eq!(key_names(&dirs.start("d")), ["/old/2"]);
}

// Proves T40, T103.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_journal_of_a_partial_recovery_is_still_there_after_the_commit() {
    let dirs = killed_etcd(&[]);
    dirs.sh("boltfs d mnt
         rm mnt/.etcd/old/1
         printf mine > mnt/.etcd/old/2");
    signal("KILL", &dirs.case.daemon().to_string());
    dirs.sh("boltfs ls d --wait 60
         boltfs umount mnt || true
         mv d/member/snap/db.boltfs-journal away
         printf theirs | boltfs put d /old/2
         mv away d/member/snap/db.boltfs-journal");
    let report = dirs.sh("boltfs --recover-partial d -- true 2>&1");
    assert_contains(&report, "not recovered: the write to .etcd/old/2");
    dirs.sh(advised_command(&report, "as files: "));
    assert_contains(&dirs.sh("cat DIR/.etcd/old/2"), "mine");
    let keys = key_names(&dirs.start("d"));
    assert!(keys.contains(&"/old/2".to_owned()) && !keys.contains(&"/old/1".to_owned()));
}

/// A directory has no lease that would delay a copy after a plain `umount`.
#[test]
#[ignore = "slow: scripts/test --all"]
fn only_a_mount_that_a_plain_umount_would_commit_says_how_to_end_it() {
    let dirs = killed_etcd(&[]);
    for options in ["-r", "--dry-run", "--output out"] {
        let said = dirs.sh(&format!("boltfs {options} d mnt; boltfs umount mnt"));
        assert!(!said.contains("umount"), "{options}: {said}");
    }
    for line in ["boltfs d -- true", "boltfs d --shell </dev/null"] {
        assert!(!dirs.sh(line).contains("umount"), "{line}");
    }
    let mounted = dirs.case.sh_ok("boltfs --etcd d mnt; rm mnt/old/2");
    dirs.sh(mounted.advice("so end with"));
    assert_eq!(key_names(&dirs.start("d")), ALL_KEYS[..4]);
}
