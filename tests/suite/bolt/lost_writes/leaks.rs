//! Healthy files in which bbolt's `DeleteBucket` has leaked pages.

use std::fs;

use memchr::memmem;

use super::{Database, assert_output, bucket, put, split_path};
use crate::common::{Edit, Oracle};

/// The number of commits after the leak: the previous state has the bucket, or no state has.
const LATER_COMMITS: [usize; 3] = [0, 1, 6];

/// Returns a database in which bbolt has written to `tenants/gone`, and deleted it in the same
/// transaction. That transaction ends with `more_edits`.
fn with_leak(more_edits: Vec<Edit>, later_commits: usize) -> Database {
    let db = Database::new();
    let mut edits = vec![bucket("tenants")];
    for tenant in ["gone", "kept"] {
        edits.push(bucket(&format!("tenants/{tenant}")));
        for child in ["a", "b", "c", "d"] {
            let path = format!("tenants/{tenant}/{child}");
            let value = format!("secret of {tenant} {}", "x".repeat(100));
            edits.push(bucket(&path));
            edits.extend((0..40).map(|number| put(&path, &format!("{child}{number}"), &value)));
        }
    }
    db.commit(edits);
    let mut edits = vec![
        put("tenants/gone", "state", "closed"),
        Edit::DeleteBucket { path: split_path("tenants/gone") },
    ];
    edits.extend(more_edits);
    let path = db.directory.join("db");
    Oracle::shared().edit_leakily(&path, &edits, db.options).unwrap();
    for version in 0..later_commits {
        db.commit(vec![put("tenants", "version", &version.to_string())]);
    }
    let errors = Oracle::shared().check(&path).unwrap();
    assert!(!errors.is_empty(), "this release of bbolt does not leak");
    assert!(errors.iter().all(|error| error.contains("unreachable unfreed")), "{errors:?}");
    db
}

fn assert_only_the_leak_is_reported(db: &Database) {
    let checked = db.boltfs("check db");
    assert_output(&checked, 0, ": 1 warning (");
    assert_output(&checked, 0, "neither in use nor listed as free");
    assert!(!checked.text().contains("may be stale"), "{checked}");
}

// Proves D1740.
#[test]
fn a_leak_of_bbolt_is_only_a_warning_of_check() {
    for later_commits in LATER_COMMITS {
        let db = with_leak(Vec::new(), later_commits);
        assert_only_the_leak_is_reported(&db);
        for command in ["dump db", "snapshot db copy", "export db files", "set db tenants/k v"] {
            let output = db.boltfs(command).expect_success();
            assert!(!output.stderr.contains("warning"), "{command}: {output}");
        }
    }
}

// Proves D1740.
#[test]
fn commands_that_drop_leaked_pages_keep_the_content() {
    for later_commits in LATER_COMMITS {
        let db = with_leak(Vec::new(), later_commits);
        let (path, leaked) = (db.directory.join("db"), db.bytes());
        let expected = Oracle::shared().dump(&path).unwrap();
        for command in ["repair db", "compact --in-place db", "wipe db"] {
            // `wipe` fails beside the copy that `repair` has kept.
            for entry in fs::read_dir(path.parent().unwrap()).unwrap().map(Result::unwrap) {
                if entry.file_name().as_encoded_bytes().starts_with(b"db.old-") {
                    fs::remove_file(entry.path()).unwrap();
                }
            }
            fs::write(&path, &leaked).unwrap();
            db.boltfs(command).expect_success();
            expected.assert_same(&Oracle::shared().dump(&path).unwrap(), command);
        }
        assert!(memmem::find(&leaked, b"secret of gone").is_some());
        assert!(memmem::find(&db.bytes(), b"secret of gone").is_none());
    }
}

#[test]
fn a_leak_confirms_no_hint() {
    // A nested bucket that lists the top-level buckets may be a stale root page.
    let edits = vec![
        bucket("tenants/copy"),
        bucket("tenants/copy/tenants"),
        put("tenants/copy/tenants", "key", "value"),
    ];
    assert_output(&with_leak(edits, 0).boltfs("check db"), 0, "lists the top-level buckets");
}

// Proves D21.
#[test]
fn a_stale_page_is_found_beside_a_leak() {
    let db = with_leak(Vec::new(), 6);
    let mut edits = vec![bucket("other")];
    edits.push(put("other", "key", &"o".repeat(600)));
    db.commit(edits);
    db.commit(vec![put("tenants/kept", "state", "open")]);
    db.make_stale(db.root_of("tenants/kept"), db.root_of("other"));
    assert_output(&db.boltfs("check db"), 1, "a page is stale");
}
