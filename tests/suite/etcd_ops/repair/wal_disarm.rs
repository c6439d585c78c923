//! `boltfs etcd compact` appends the end of NOSPACE to the WAL of a lone member.

use std::collections::BTreeSet;
use std::fs::{self, File};

use rustix::fs::{FlockOperation, fcntl_lock};
use serde_json::json;

use super::damage::{MemberFiles, overwrite, truncate};
use super::{assert_exact, call, fill, fingerprint, put, read_keys, set_alarm};
use crate::common::case::signal;
use crate::common::mount::BOLTFS;
use crate::common::process::free_url;
use crate::common::steps::{at_each_step, stopped_at};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::gateway::Gateway;
use crate::etcd::support::keys::Keys;

const SECTOR: usize = 512;

/// A stopped member in `d`, with a copy in `full`.
struct FullMember {
    dirs: DataDirs,
    files: MemberFiles,
    truth: Keys,
}

impl FullMember {
    /// Creates the member, with the NOSPACE alarms of `alarms` member IDs.
    fn with_alarms(alarms: usize) -> FullMember {
        let mut truth = Keys::default();
        let dirs = DataDirs::stopped_after(&[], |etcd| {
            let gateway = Gateway::new(etcd);
            put(&gateway, "/app/k000", "old");
            fill(&gateway, 0..5);
            for member in 1..=alarms {
                let request = json!({"action": "ACTIVATE", "memberID": member, "alarm": "NOSPACE"});
                call(&gateway, "maintenance/alarm", request);
            }
            truth = read_keys(&gateway);
        });
        dirs.copy("d", "full");
        FullMember { files: MemberFiles(dirs.case.join("d")), dirs, truth }
    }

    fn wal_bytes(&self) -> Vec<u8> {
        self.files.records().into_iter().flat_map(|record| record.bytes).collect()
    }

    /// Checks that etcd serves all keys, and that after another compaction the WAL alone gives the
    /// later puts too.
    #[track_caller]
    fn assert_recovers(&self) {
        let etcd = self.dirs.start("d");
        assert_exact(&self.truth, &read_keys(&Gateway::new(&etcd)));
        etcd.kill();
        self.dirs.exits(0, "etcd compact d");
        put(&Gateway::new(&self.dirs.start("d")), "/later", "v");
        self.dirs.sh("boltfs check d; rm d/member/snap/db; boltfs repair d; boltfs cat d /later");
    }

    /// Checks that `lines` compact `d`, and leave its alarm and its WAL unchanged.
    #[track_caller]
    fn assert_leaves_wal(&self, lines: &str) {
        let before = fingerprint(&self.dirs.case, "d/member/wal");
        assert_contains(&self.dirs.sh(lines), "the NOSPACE alarm stays");
        assert_eq!(fingerprint(&self.dirs.case, "d/member/wal"), before, "{lines}");
        assert_contains(&self.dirs.sh("boltfs etcd status d --ignore-wal"), "NOSPACE");
        self.dirs.copy("full", "d");
    }
}

// Proves K5, K455.
#[test]
#[ignore = "slow: scripts/test --all"]
fn each_alarm_gets_an_entry_and_the_backup_undoes_the_compaction() {
    let member = FullMember::with_alarms(2);
    let before = member.wal_bytes();
    let records = member.files.records().len();
    member.dirs.exits(0, "etcd compact d --dry-run");
    assert_contains(&member.dirs.exits(0, "etcd compact d --output out"), "restore it");
    member.dirs.exits(1, "etcd compact d --backup missing/backup");
    assert_eq!(member.wal_bytes(), before);

    member.dirs.sh("boltfs etcd compact d --backup backup; boltfs etcd compact d");
    assert!(member.wal_bytes().starts_with(&before));
    assert_eq!(member.files.records().len(), records + 3);
    member.dirs.sh("cp backup d/member/snap/db");
    let etcd = member.dirs.start("d");
    assert_contains(&etcd.ask(&["get", "/app/k000", "--rev=2"]), "old");
    assert_eq!(etcd.ask(&["alarm", "list"]).trim(), "");
}

// Proves K5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn etcd_applies_the_disarm_with_authentication_and_a_separate_wal() {
    let dirs = DataDirs::stopped_after(&["--wal-dir={}/wal"], |etcd| {
        set_alarm(&Gateway::new(etcd), "ACTIVATE", "NOSPACE");
        etcd.ask(&["user", "add", "root:secret"]);
        etcd.ask(&["auth", "enable"]);
    });
    dirs.sh("boltfs etcd compact d --wal-dir wal --backup backup; cp backup d/member/snap/db");
    dirs.start("d").ask(&["--user=root:secret", "put", "/later", "v"]);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_kill_or_an_error_at_any_step_loses_nothing() {
    let member = FullMember::with_alarms(1);
    let old_wal = member.wal_bytes();
    let old_database = fs::read(member.files.db()).unwrap();
    let mut states = BTreeSet::new();
    at_each_step(&[BOLTFS, "etcd", "compact", member.files.0.to_str().unwrap()], |step| {
        let wal = member.wal_bytes();
        let database = fs::read(member.files.db()).unwrap();
        assert!(wal.starts_with(&old_wal), "{step:?}");
        assert!(database == old_database || wal != old_wal, "renamed too early: {step:?}");
        if states.insert((wal, database)) {
            member.dirs.exits(0, "check d");
            member.assert_recovers();
        }
        member.dirs.copy("full", "d");
    });
    // Nothing is written, only the WAL is, or both files are.
    assert_eq!(states.len(), 3);

    let calls = member.dirs.sh("strace -fy -e fdatasync,/rename boltfs etcd compact d");
    let (before_rename, _) = calls.split_once("rename").expect(&calls);
    assert_contains(before_rename, ".wal>");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_torn_append_loses_nothing() {
    // These records are longer than a sector, wherever they begin.
    let member = FullMember::with_alarms(12);
    let start = member.wal_bytes().len();
    member.dirs.exits(0, "etcd compact d");
    let wal = member.wal_bytes();
    let boundary = (start + 1).next_multiple_of(SECTOR);
    let records = member.files.records();
    let first = records.iter().find(|record| record.offset == start).unwrap();
    let hard_state = records.last().unwrap();
    for written in
        [start..boundary, boundary..wal.len(), start..first.end(), start..hard_state.offset]
    {
        println!("bytes {written:?} of {start}..{}", wal.len());
        member.dirs.copy("full", "d");
        overwrite(&member.files.wal(), written.start, &wal[written]);
        member.assert_recovers();
    }

    // A segment without preallocated space ends where the write has stopped.
    for end in [first.middle(), hard_state.middle()] {
        member.dirs.copy("full", "d");
        overwrite(&member.files.wal(), start, &wal[start..]);
        truncate(&member.files.wal(), end);
        member.assert_recovers();
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_wal_that_is_not_safe_to_continue_stays_unchanged() {
    let member = FullMember::with_alarms(1);
    let FullMember { dirs, files, .. } = &member;
    let compact = "boltfs etcd compact d";
    member.assert_leaves_wal(&format!("{compact} --ignore-wal --dry-run"));
    member.assert_leaves_wal(&format!("{compact} --ignore-wal"));
    member.assert_leaves_wal(&format!("ln d/member/wal/*.wal link; {compact}"));
    member.assert_leaves_wal(&format!(
        "strace -f -o trace -P $PWD/d/member/wal/*.wal -e inject=fallocate:error=ENOSPC {compact}"
    ));
    files.append_torn_record();
    member.assert_leaves_wal(compact);
    files.corrupt_record("value002");
    member.assert_leaves_wal(&format!("{compact} --force"));

    let etcd = dirs.start("d");
    set_alarm(&Gateway::new(&etcd), "ACTIVATE", "CORRUPT");
    etcd.stop();
    member.assert_leaves_wal(compact);

    let before = member.wal_bytes();
    let segment = File::options().write(true).open(files.wal()).unwrap();
    fcntl_lock(&segment, FlockOperation::NonBlockingLockExclusive).unwrap();
    assert_contains(&dirs.sh(compact), "the NOSPACE alarm stays");
    assert_eq!(member.wal_bytes(), before);

    dirs.copy("full", "d");
    dirs.start("d").add_member("two", &free_url(), &["--learner"]);
    let before = member.wal_bytes();
    assert_contains(&dirs.sh(compact), "alarm stays");
    assert_eq!(member.wal_bytes(), before);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn records_that_etcd_appends_during_the_compaction_of_a_copy_are_kept() {
    let member = FullMember::with_alarms(1);
    let arguments = "etcd compact full --wal-dir d/member/wal --backup backup";
    let (running, stopped) = stopped_at(&member.dirs.case, "linkat", 1, arguments);
    member.dirs.start("d").stop();
    let before = member.wal_bytes();
    signal("CONT", &stopped.unwrap());
    let (status, report) = running.end();
    assert_eq!(status, 1, "{report}");
    assert_contains(&report, "another process");
    assert_eq!(member.wal_bytes(), before);
}
