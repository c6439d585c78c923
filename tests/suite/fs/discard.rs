//! A discard gives each edited file a new inode number, which must work like the old one.

use boltfs::fs::vfs::Error;

use crate::common::Fs;
use crate::common::fs::{bucket, tree, value};

/// Returns a file system in which `b/k` has a new inode number.
fn with_renumbered_file() -> Fs {
    let fs = Fs::new(&tree([("b", bucket([("k", value("stored\n"))]))]));
    let old_number = fs.save("b/k", "discarded\n").unwrap();
    fs.vfs.discard().unwrap();
    assert_ne!(fs.at("b/k").unwrap(), old_number);
    fs
}

#[test]
fn the_next_edit_is_decoded() {
    let fs = with_renumbered_file();
    fs.save("b/k", "edited\n").unwrap();
    assert_eq!(fs.text(".boltfs/decoded/b/k"), "edited\n");
}

#[test]
fn a_refused_write_through_a_mapping_is_reported() {
    let fs = with_renumbered_file();
    let file = fs.at("b/k").unwrap();
    fs.vfs.note_refused_mapping(file, &Error::ReadOnly);

    let notes = fs.vfs.take_refused_mappings();
    let [warning, _hint] = &notes[..] else {
        panic!("{notes:?}");
    };
    assert!(warning.to_string().starts_with("warning: b/k: "), "{notes:?}");
}
