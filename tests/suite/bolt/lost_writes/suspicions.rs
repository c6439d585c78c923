//! Files on which `check` only warns of a stale page, and healthy files on which it must not.

use std::fs;

use super::{Database, PAGE, assert_output, boltfs, bucket, put, users};
use crate::common::TempDir;
use crate::common::process::sh;
use crate::common::rng::seeded;

const WARNING: &str = "some may be stale or missing";

/// Returns a database in which a stale page hides 300 keys, and no freelist proves that.
fn with_hidden_keys() -> Database {
    let db = Database::without_freelist();
    db.commit(vec![bucket("other"), put("other", "k", &"o".repeat(600))]);
    db.commit(users());
    db.commit(vec![put("users", "100", "changed")]);
    db.make_stale(db.root_of("users"), db.root_of("other"));
    assert_output(&db.boltfs("check db"), 0, WARNING);
    db
}

// Proves R60.
#[test]
fn repair_advises_no_compaction_of_a_suspected_file() {
    let repaired = with_hidden_keys().boltfs("repair db").expect_success();
    assert!(!repaired.stderr.contains("compact"), "{repaired}");
}

// Proves R60.
#[test]
fn commands_that_erase_unused_pages_ask_at_a_terminal_and_refuse_a_script() {
    let db = with_hidden_keys();
    let suspected = db.bytes();
    for command in ["boltfs compact --in-place db", "boltfs wipe db"] {
        for (line, is_erased) in [
            (format!("echo n | script -qec '{command}' /dev/null"), false),
            (format!("echo y | script -qec '{command}' /dev/null"), true),
            (format!("echo n | script -qec '{command} --force' /dev/null"), true),
            (command.to_owned(), false),
            (format!("{command} --no-strict"), true),
            (format!("BOLTFS_STRICT=0 {command}"), true),
            (format!("BOLTFS_STRICT=1 {command} --force"), true),
        ] {
            fs::write(db.directory.join("db"), &suspected).unwrap();
            assert_output(&sh(db.directory.path(), &line), i32::from(!is_erased), WARNING);
            assert_eq!(db.bytes() != suspected, is_erased, "{line}");
        }
    }
    fs::write(db.directory.join("db"), &suspected).unwrap();
    db.boltfs("wipe --backup backup db").expect_success();
    assert!(fs::read(db.directory.join("backup")).unwrap() == suspected);
}

// Proves D21.
#[test]
fn hidden_keys_count_although_another_bucket_has_the_same_ids() {
    let db = Database::without_freelist();
    let names = ["orders", "payments", "index"];
    let value = "v".repeat(300);
    db.commit(names.iter().flat_map(|name| [bucket(name), put(name, "100", &value)]).collect());
    let first_leaf = db.bytes()[db.root_of("orders") as usize * PAGE..][..PAGE].to_vec();
    for name in names {
        db.commit((101..200).map(|id| put(name, &id.to_string(), &value)).collect());
    }
    db.commit(names.iter().map(|name| put(name, "100", "changed")).collect());
    for name in &names[..2] {
        db.change_page(db.root_of(name), |page| page[8..].copy_from_slice(&first_leaf[8..]));
    }
    assert_output(&db.boltfs("check db"), 0, WARNING);
}

// Proves R22.
#[test]
fn compact_and_export_fail_for_a_lost_freelist_only_if_a_rollback_restores_keys() {
    for is_stale in [false, true] {
        let db = Database::new();
        db.commit(vec![bucket("users"), put("users", "100", &"u".repeat(300))]);
        let first_leaf = db.bytes()[db.root_of("users") as usize * PAGE..][..PAGE].to_vec();
        db.commit(users().split_off(1));
        db.commit(vec![put("users", "100", "changed")]);
        db.change_page(db.state().meta().freelist, |page| page.fill(0));
        if is_stale {
            db.change_page(db.root_of("users"), |page| page[8..].copy_from_slice(&first_leaf[8..]));
        }
        let before = db.bytes();
        assert_eq!(db.boltfs("export db files").is_success(), !is_stale);
        assert_eq!(db.boltfs("compact --in-place --no-strict db").is_success(), !is_stale);
        assert_eq!(db.bytes() == before, is_stale);
    }
}

#[test]
fn the_last_hints_of_check_bring_the_hidden_keys_back() {
    let db = with_hidden_keys();
    let mut command = "check db".to_owned();
    for _ in 0..2 {
        let report = db.boltfs(&command).text();
        command = report.trim_end().rsplit_once(": boltfs ").expect(&report).1.to_owned();
    }
    db.boltfs(&command);
    assert_eq!(db.content("db").bucket(&[b"users".to_vec()]).unwrap().nodes.len(), 300);
}

/// The shape is Portainer's: many small buckets, and a few records that are rewritten in turn.
// Proves D21.
#[test]
fn a_healthy_file_without_a_freelist_and_without_deletions_is_sound() {
    const COMMITS: usize = 40;
    seeded(0x5a1e, 40, |_, rng| {
        let db = Database::without_freelist();
        let names: Vec<_> = (0..rng.range(12, 18)).map(|number| format!("b{number}")).collect();
        db.commit(names.iter().map(|name| bucket(name)).collect());
        // A large value that shrinks leaves most of the file free.
        db.commit(vec![put("b0", "1", &"v".repeat(60_000))]);
        let busy = &names[..rng.range(2, 6)];
        let files = TempDir::new("healthy");
        for number in 0..COMMITS {
            let name: &String = rng.pick(busy);
            db.commit(vec![put(name, "1", &"v".repeat(rng.range(300, 2500)))]);
            fs::write(files.join(&format!("{number}.db")), db.bytes()).unwrap();
        }
        assert_output(&boltfs(&files, &["check", "."]), 0, &format!("paths: {COMMITS} sound"));
    });
}
