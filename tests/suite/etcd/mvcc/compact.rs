//! Offline compaction, compared with the keys that etcd serves before and after.

use std::os::unix::fs::FileExt;

use boltfs::etcd::check::check;
use boltfs::etcd::mvcc::compact::{CompactError, plan};
use boltfs::etcd::mvcc::index::Index;

use crate::common::environment::new_command;
use crate::common::etcd::restore;
use crate::common::mount::BOLTFS;
use crate::common::process::{free_url, run};
use crate::common::{Etcd, Rng, TempDir};
use crate::etcd::support::keys::{
    indexed_keys, open, save_snapshot, send_random_changes, served_keys_at, served_revision,
    served_state, start_restored, unpack,
};
use crate::etcd_ops::commands::status_and_get::run_etcd_command;

// Proves K5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn compaction_keeps_the_visible_records_and_drops_the_rest() {
    let dir = TempDir::new("etcd-compact");
    let mut rng = Rng::new(3);
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    send_random_changes(&etcd, &mut rng, 60);
    etcd.ask(&["put", "/last", "1"]);
    etcd.ask(&["del", "/last"]);
    let (keys, latest) = served_state(&etcd);
    let middle = latest - 25;
    let old_keys = served_keys_at(&etcd, middle);
    let file = dir.join("snapshot.db");
    save_snapshot(&etcd, &file);
    for (name, revision) in [("middle", Some(middle)), ("latest", None)] {
        let compacted = dir.join(&format!("{name}.db"));
        std::fs::copy(&file, &compacted).unwrap();
        let snapshot = open(&compacted);
        let before = Index::latest(&snapshot).unwrap().records();
        let plan = plan(&snapshot, revision).unwrap();
        assert!(plan.dropped > 0);
        assert_eq!(plan.dropped + plan.kept, before);
        drop(snapshot);
        let at = plan.revision.to_string();
        run_etcd_command(&["compact", "--revision", &at], &compacted).expect_success();

        let snapshot = open(&compacted);
        let index = Index::latest(&snapshot).unwrap();
        assert_eq!((index.records(), index.revision()), (plan.kept, latest));
        assert_eq!(indexed_keys(&snapshot, &index), keys, "{name}");
        check(&snapshot, &mut |finding| panic!("{finding:?}"));
        assert!(Index::at(&snapshot, plan.revision - 1).is_err());

        let etcd = start_restored(&dir, name, &compacted);
        assert_eq!(served_state(&etcd), (keys.clone(), latest), "{name}");
        if let Some(revision) = revision {
            assert_eq!(served_keys_at(&etcd, revision), old_keys);
        } else {
            // The last record is a tombstone.
            assert_eq!(plan.kept, keys.len() as u64 + 1);
        }
        // etcd still takes writes and compactions.
        etcd.ask(&["put", "/after", "1"]);
        etcd.ask(&["compact", &(latest + 1).to_string()]);
        assert_eq!(served_revision(&etcd), latest + 1);
    }
}

/// Watchers get the deletion, as after etcd's own compaction.
// Proves K5.
#[test]
fn a_deletion_at_the_revision_itself_is_still_seen_by_a_watch() {
    let dir = TempDir::new("etcd-compact-watch");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    for key in ["/a", "/b", "/c", "/long-gone"] {
        etcd.ask(&["put", key, "1"]);
    }
    etcd.ask(&["del", "/long-gone"]);
    // One transaction that deletes two keys.
    etcd.ask(&["del", "/b", "/d"]);
    let revision = served_revision(&etcd);
    let file = dir.join("snapshot.db");
    save_snapshot(&etcd, &file);
    run_etcd_command(&["compact"], &file).expect_success();
    let output = run_etcd_command(&["compact"], &file).expect_success();
    assert!(output.stderr.contains("nothing to compact"), "{output}");

    let etcd = start_restored(&dir, "compacted", &file);
    etcd.ask(&["put", "/end", "1"]);
    let lines = etcd.watch_lines(revision, "/end");
    let events: Vec<_> = lines.chunks(3).map(|event| event[..2].join(" ")).collect();
    assert_eq!(events, ["DELETE /b", "DELETE /c", "PUT /end"]);
}

#[test]
fn a_compacted_or_future_revision_is_refused() {
    let dir = TempDir::new("etcd-compact-twice");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    for value in ["1", "2", "3"] {
        etcd.ask(&["put", "a", value]);
    }
    etcd.ask(&["compact", "3"]);
    let snapshot = save_snapshot(&etcd, &dir.join("snapshot.db"));
    assert!(matches!(plan(&snapshot, Some(2)), Err(CompactError::Done { .. })));
    assert!(matches!(plan(&snapshot, Some(9)), Err(CompactError::Index(_))));
}

// Proves K5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn compacting_a_snapshot_clears_the_nospace_alarm() {
    const QUOTA: &str = "--quota-backend-bytes=4194304";
    let dir = TempDir::new("etcd-no-space");
    let etcd = Etcd::start_new_with(&dir.join("data"), "one", &[QUOTA]);
    let value = "x".repeat(100_000);
    let full = (0..200).any(|_| !etcd.ctl(&["put", "/app/config", &value]).is_success());
    assert!(full, "etcd never ran out of space");
    assert!(etcd.ask(&["alarm", "list"]).contains("NOSPACE"));
    let file = dir.join("db");
    save_snapshot(&etcd, &file);
    let (keys, revision) = served_state(&etcd);
    drop(etcd);

    let output = run_etcd_command(&["status"], &file).expect_success().text();
    assert!(output.contains("NOSPACE"), "{output}");
    let output = run_etcd_command(&["compact"], &file).expect_success();
    assert!(output.stderr.contains("the NOSPACE alarm is cleared"), "{output}");

    let data = dir.join("new");
    let peer = free_url();
    restore(&file, &data, "one", &peer);
    let etcd = Etcd::start_existing_with(&data, "one", &peer, &[QUOTA]);
    assert_eq!(served_state(&etcd), (keys, revision));
    for _ in 0..5 {
        etcd.ask(&["put", "/app/config", &value]);
    }
    assert_eq!(etcd.ask(&["alarm", "list"]).trim(), "");
}

// Proves K5.
#[test]
fn the_command_compacts_in_place_into_a_copy_or_as_a_dry_run() {
    let dir = TempDir::new("etcd-compact-command");
    let mut rng = Rng::new(41);
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    send_random_changes(&etcd, &mut rng, 30);
    // The random deletions may all miss.
    etcd.ask(&["put", "/deleted", "1"]);
    etcd.ask(&["del", "/deleted"]);
    let (keys, revision) = served_state(&etcd);
    let file = dir.join("snapshot.db");
    save_snapshot(&etcd, &file);
    let before = std::fs::read(&file).unwrap();
    let path = |name: &str| dir.join(name).to_str().unwrap().to_owned();

    let output = run_etcd_command(&["compact", "--dry-run"], &file).expect_success();
    assert!(output.stderr.contains("dry run: would compact"), "{output}");
    let output =
        run_etcd_command(&["compact", "--output", &path("copy.db")], &file).expect_success();
    assert!(output.stderr.contains("all live keys are as they were"), "{output}");
    assert!(std::fs::read(&file).unwrap() == before, "the file was written to");
    let refused =
        run_etcd_command(&["compact", "--output", &path("copy.db")], &file).expect_failure();
    assert!(refused.stderr.contains("exists"), "{refused}");

    let middle = (revision - 5).to_string();
    let arguments = ["compact", "--revision", &middle, "--backup", &path("backup.db")];
    run_etcd_command(&arguments, &file).expect_success();
    assert!(std::fs::read(path("backup.db")).unwrap() == before);
    // The hash is valid again, so a restore needs no --skip-hash-check.
    let checked = run(new_command(BOLTFS).arg("check").arg(&file)).expect_success();
    assert!(checked.text().contains("SHA-256 that matches"), "{checked}");
    for name in ["copy.db", "snapshot.db"] {
        let snapshot = open(&dir.join(name));
        let index = Index::latest(&snapshot).unwrap();
        assert_eq!((indexed_keys(&snapshot, &index), index.revision()), (keys.clone(), revision));
    }
    let again = run_etcd_command(&["compact", "--revision", &middle], &file).expect_success();
    assert!(again.stderr.contains("nothing to compact"), "{again}");
    let earlier = run_etcd_command(&["compact", "--revision", "2"], &file);
    assert_eq!(earlier.code(), Some(1));
    assert!(earlier.stderr.contains("compacted already"), "{earlier}");
    let later = run_etcd_command(&["compact", "--revision", "999999"], &file).expect_failure();
    assert!(later.stderr.contains("the latest is"), "{later}");
}

// Proves K5.
#[test]
fn a_damaged_database_is_not_compacted() {
    let dir = TempDir::new("etcd-compact-damaged");
    let file = unpack("k136.snap.db", &dir);
    let snapshot = open(&file);
    let page = snapshot.root().bucket(b"key").unwrap().unwrap().root_page().unwrap().pgid();
    let disk = std::fs::File::options().write(true).open(&file).unwrap();
    // The element headers follow the page header of 16 bytes.
    disk.write_all_at(&[0xff; 64], page * snapshot.page_size() as u64 + 16).unwrap();
    let refused = run_etcd_command(&["compact"], &file).expect_failure();
    assert!(refused.stderr.contains("is damaged"), "{refused}");
    assert!(refused.stderr.contains("boltfs check"), "{refused}");
}
