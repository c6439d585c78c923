//! The files that `salvage --from` accepts as a backup, and those that it refuses.

use std::fs;

use super::super::{Database, assert_output};
use crate::common::Tree;
use crate::common::case::Case;
use crate::common::environment::new_command;
use crate::common::process::{Output, run};

/// Returns a database with a backup and a lost leaf, and its true content.
fn damaged() -> (Database, Tree) {
    let db = Database::new().with_users();
    db.back_up();
    let truth = db.settle();
    db.lose(db.leaf_with("users", 100));
    (db, truth)
}

#[track_caller]
fn assert_refused(db: &Database, line: &str, message: &str) -> Output {
    let output = db.boltfs(line);
    assert_output(&output, 2, message);
    assert!(!db.directory.join("saved").exists());
    output
}

/// Runs the command of the last hint in `output`.
fn follow_hint(db: &Database, output: &Output) -> Output {
    let hint = output.stderr.lines().last().and_then(|line| line.rsplit_once(": boltfs "));
    db.boltfs(hint.unwrap_or_else(|| panic!("no hint: {output}")).1)
}

#[test]
fn a_backup_of_another_installation_needs_force() {
    let (db, _) = damaged();
    let other = Database::new();
    other.create("config", 1..=2, "config");
    other.create("users", 1..=200, "stranger");
    fs::write(db.directory.join("other"), other.bytes()).unwrap();
    let refusal = assert_refused(&db, "salvage db saved --from other", "not look like a backup");
    assert_output(&follow_hint(&db, &refusal), 1, "from the backup: bucket users");
}

#[test]
fn a_damaged_backup_is_refused_until_it_is_salvaged() {
    let (db, truth) = damaged();
    let broken = Database::new().with_users();
    broken.lose(broken.leaf_with("users", 20));
    fs::write(db.directory.join("broken"), broken.bytes()).unwrap();
    let refusal =
        assert_refused(&db, "salvage db saved --from broken --force", "broken is damaged");
    assert_output(&follow_hint(&db, &refusal), 1, "OUT: ");
    assert_output(&db.boltfs("salvage db saved --from OUT"), 1, "from the backup");
    truth.assert_same(&db.content("saved"), "the salvage");
}

// Proves R720.
#[test]
fn a_compressed_backup_is_accepted() {
    let (db, truth) = damaged();
    let packed = run(new_command("gzip").arg(db.directory.join("backup")));
    assert_eq!(packed.code(), Some(0), "{packed}");
    assert_output(&db.boltfs("salvage db saved --from backup.gz"), 1, "from the backup");
    truth.assert_same(&db.content("saved"), "the salvage");
}

#[test]
fn a_higher_transaction_id_only_warns() {
    let db = Database::new().with_users();
    let truth = db.settle();
    db.back_up();
    let compacted = Database::new();
    compacted.commit(truth.as_edits());
    compacted.lose(compacted.leaf_with("users", 100));
    fs::write(db.directory.join("db"), compacted.bytes()).unwrap();
    let (output, saved) = db.salvage_with_backup();
    assert_output(&output, 1, "higher transaction ID");
    truth.assert_same(&saved, "the salvage");
}

#[test]
fn a_file_of_etcd_is_refused_on_either_side() {
    let (db, _) = damaged();
    let etcd = Case::cluster();
    fs::copy(etcd.db(), db.directory.join("etcd")).unwrap();
    for (database, backup) in [("db", "etcd"), ("etcd", "backup"), ("etcd", "etcd")] {
        let line = format!("salvage {database} saved --from {backup} --force");
        let refusal = assert_refused(&db, &line, "etcd is an etcd database");
        assert!(!refusal.stderr.contains("repair"), "{refusal}");
        assert_ne!(follow_hint(&db, &refusal).code(), Some(2));
        fs::remove_file(db.directory.join("OUT")).unwrap();
    }
    assert!(!db.boltfs("repair etcd --from etcd").stderr.contains("salvage"));
}

#[test]
fn repair_from_of_an_ordinary_file_leads_to_salvage() {
    let (db, truth) = damaged();
    let refusal = db.boltfs("repair db --from backup");
    assert_output(&refusal, 1, "not an etcd data directory");
    assert_output(&follow_hint(&db, &refusal), 1, "from the backup");
    truth.assert_same(&db.content("OUT"), "the salvage");
}
