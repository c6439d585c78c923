//! Files with the mark of a rescue copy, and with other traces of a bad block.

use std::fs;

use boltfs::bolt::Snapshot;

use super::{PAGE, case_with_photo, mark};
use crate::common::case::{Case, assert_failed};
use crate::common::fs::{bucket, tree, value};
use crate::common::{Bulk, Edit, Options, Oracle};

fn overwrite(case: &Case, offset: usize, new: &[u8]) {
    let mut bytes = fs::read(case.db()).unwrap();
    bytes[offset..offset + new.len()].copy_from_slice(new);
    fs::write(case.db(), bytes).unwrap();
}

fn case_with_marked_photo() -> Case {
    let (case, bad) = case_with_photo();
    overwrite(&case, bad, &mark(bad, PAGE));
    case
}

// Proves D704.
#[test]
fn a_commit_that_would_copy_a_mark_keeps_its_edits() {
    let case = case_with_marked_photo();
    let refusal = case.sh("printf 1 | boltfs put --force db files/readme");
    assert_failed(&refusal, 1, "NOT COMMITTED");
    let salvage = refusal.advice("edit that");
    case.sh_ok(&format!(
        "not {salvage}; printf 1 | boltfs put OUT files/readme; boltfs check OUT
         boltfs db mnt; echo kept >mnt/files/readme; not boltfs umount --force mnt
         mountpoint -q mnt || boltfs --recover db mnt
         rm mnt/files/photo; boltfs umount --force mnt; boltfs check db"
    ));
    assert_eq!(case.value("files", "z").as_deref(), Some("last"));
    assert!(case.value("files", "readme").is_some_and(|text| text.starts_with("kept")));
}

// Proves D704.
#[test]
fn a_marked_value_can_be_replaced_and_other_keys_edited() {
    let case = case_with_marked_photo();
    case.sh_ok(
        "printf 2 | boltfs put --force db users/bob; not boltfs check db
         printf new | boltfs put --force db files/photo; boltfs check db",
    );
    Oracle::shared().assert_sound(&case.db());
    assert_eq!(case.value("files", "photo").as_deref(), Some("new"));
}

// Proves D704.
#[test]
fn no_force_rewrites_a_marked_file() {
    let case = case_with_marked_photo();
    for line in
        ["compact --force db out", "compact --force --in-place db", "wipe --force db", "dump db"]
    {
        let output = case.refuses(&line.split(' ').collect::<Vec<_>>());
        assert!(output.stderr.contains("boltfs salvage db "), "{output}");
    }
    assert!(!case.join("out").exists());
}

// Proves R701.
#[test]
fn the_mark_of_another_offset_is_data() {
    let key = "0123456789abcdef0123456789abcdef";
    let content = tree([("b", bucket([(key, value(mark(1 << 20, 5 * PAGE)))]))]);
    let case = Case::with(|db| Oracle::shared().create(db, &content, Options::default()).unwrap());
    assert!(fs::read(case.db()).unwrap().chunks(PAGE).any(|page| page == mark(1 << 20, PAGE)));
    case.sh_ok(&format!("boltfs check db; boltfs mv db b/{key} b/moved; boltfs compact db out"));
}

#[test]
fn an_erased_or_marked_freelist_does_not_undo_a_deletion() {
    let bulk = Bulk { keys: 1000, value: 200, ..Bulk::default() };
    let sound =
        Case::with(|db| Oracle::shared().create_bulk(db, &bulk, Options::default()).unwrap());
    let path = || vec![b"bucket-000000".to_vec()];
    let put = |key: &[u8]| vec![Edit::Put { path: path(), key: key.into(), value: vec![1] }];
    let delete = vec![Edit::Delete { path: path(), key: b"key-00000007".into() }];
    Oracle::shared()
        .edit(&sound.db(), &[put(b"a"), put(b"b"), delete], Options::default())
        .unwrap();
    let state = Snapshot::open(fs::read(sound.db()).unwrap().into(), Default::default()).unwrap();
    let freelist = state.meta().freelist as usize * PAGE;
    for (content, is_kept) in
        [(vec![0xff; 512], true), (mark(freelist, PAGE), true), (vec![0x55; 512], false)]
    {
        let case = Case::copy_of(&sound.db());
        overwrite(&case, freelist, &content);
        case.sh("boltfs repair db");
        Oracle::shared().assert_sound(&case.db());
        assert_eq!(case.content() == sound.content(), is_kept);
    }
}

#[test]
fn bytes_after_a_plain_database_are_no_hash() {
    let (case, _) = case_with_photo();
    case.sh_ok("boltfs compact db packed");
    let garbage: Vec<_> = (128..228).collect();
    fs::write(case.db(), [fs::read(case.join("packed")).unwrap(), garbage].concat()).unwrap();
    let output = case.sh_ok("boltfs check db");
    assert!(!output.text().contains("SHA-256"), "{output}");
}
