//! `boltfs check` of several files, and of a directory.

use std::fs;

use serde_json::Value;

use super::{Database, assert_output, users};
use crate::common::Fixture;

/// Returns a directory with a sound `db`, and more files below `lib`.
fn application() -> Database {
    let db = Database::new();
    db.commit(users());
    let lib = db.directory.join("lib");
    fs::create_dir_all(lib.join("volumes/empty")).unwrap();
    fs::write(lib.join("volumes/metadata"), db.bytes()).unwrap();
    fs::write(lib.join("notes.db"), "text ".repeat(2000)).unwrap();
    std::os::unix::fs::symlink("..", lib.join("up")).unwrap();
    db
}

#[test]
fn each_bbolt_file_gets_a_line_and_the_damaged_one_is_named() {
    let db = application();
    let sound = "lib/volumes/metadata: sound; 300 keys\n1 path: 1 sound\n";
    assert_eq!(db.boltfs("check lib").expect_success().text(), sound);

    Fixture::named("page-zeroed.db").copy_to(&db.directory.join("lib"));
    for command in ["check lib", "check db lib/page-zeroed.db"] {
        let checked = db.boltfs(command);
        assert_output(&checked, 1, "2 paths: 1 damaged, 1 sound\n");
        assert_output(&checked, 1, "boltfs check lib/page-zeroed.db\n");
    }
    let json: Value = serde_json::from_str(&db.boltfs("check lib --json").text()).unwrap();
    assert_eq!(json["files"][0]["status"], "damaged");
    assert_eq!(json["files"][1]["keys"], 300);
}

#[test]
fn a_file_without_meta_pages_is_found() {
    let db = application();
    let mut bytes = fs::read(Fixture::named("ps-4096.db").copy_to(db.directory.path())).unwrap();
    bytes[..2 * 4096].fill(0);
    fs::write(db.directory.join("lib/headless"), bytes).unwrap();
    assert_output(&db.boltfs("check lib"), 1, "lib/headless: damaged");
    fs::write(db.directory.join("lib/zeros.db"), [0; 8192]).unwrap();
    assert_output(&db.boltfs("check lib"), 1, "lib/zeros.db: not checked");
}

#[test]
fn a_file_that_cannot_be_checked_exits_with_2() {
    let db = application();
    for other in ["lib/notes.db", "missing"] {
        let checked = db.boltfs(&format!("check db {other}"));
        assert_output(&checked, 2, &format!("{other}: not checked: "));
    }
    assert_output(&db.boltfs("check lib/volumes/empty"), 2, "is a directory");
}

#[test]
fn links_and_kept_originals_are_left_out() {
    let db = application();
    let lib = db.directory.join("lib");
    fs::write(lib.join("metadata.old-20260101T120000"), db.bytes()).unwrap();
    std::os::unix::fs::symlink("../db", lib.join("link")).unwrap();
    assert_output(&db.boltfs("check lib"), 0, "1 path: 1 sound\n");
}
