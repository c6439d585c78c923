//! Commits, discards, and the journal around them.

use std::sync::Arc;

use boltfs::bolt::CommitError;
use boltfs::fs::journal::JournalReader;
use boltfs::fs::vfs::Error;
use rustix::io::Errno;

use crate::common::disk::Fail;
use crate::common::fs::{Fs, bucket, tree, value};
use crate::common::journal::MemJournal;
use crate::common::tree::Tree;
use crate::fs::assert_refused;

fn sample() -> Tree {
    tree([("b", bucket([("k", value("v")), ("l", value("w"))])), ("c", bucket([]))])
}

// Proves T2.
#[test]
fn nothing_is_written_before_the_commit() {
    let fs = Fs::new(&sample());
    let before = fs.disk.bytes();
    fs.save("b/k", "edited").unwrap();
    fs.rm_r("c").unwrap();
    fs.mkdir("d").unwrap();
    assert_eq!(fs.disk.bytes(), before);
    assert!(fs.disk.ops().is_empty());
}

// Proves T2.
#[test]
fn a_commit_writes_all_edits_in_one_transaction() {
    let mut fs = Fs::new(&sample());
    let txid = fs.disk.snapshot().meta().txid;
    fs.save("b/k", "edited").unwrap();
    fs.mv("b/l", "c/l").unwrap();
    fs.mkdir("d").unwrap();
    let expected = tree([
        ("b", bucket([("k", value("edited"))])),
        ("c", bucket([("l", value("w"))])),
        ("d", bucket([])),
    ]);
    expected.assert_same(&fs.commit(), "committed");
    assert_eq!(fs.disk.snapshot().meta().txid, txid + 1);
}

// Proves C7.
#[test]
fn edits_continue_after_a_commit() {
    let mut fs = Fs::new(&sample());
    fs.save("b/new", "one").unwrap();
    fs.rm("b/k").unwrap();
    fs.commit();
    assert!(fs.pending().is_empty());
    fs.save("b/new", "three").unwrap();
    fs.save("b/k", "back").unwrap();
    fs.mv("b", "e").unwrap();
    assert_eq!(
        fs.pending(),
        ["moved\te/\t-\t-\tfrom b/", "added\te/k\t-\t4\t", "changed\te/new\t3\t5\t"]
    );
    let expected = tree([
        ("c", bucket([])),
        ("e", bucket([("k", value("back")), ("l", value("w")), ("new", value("three"))])),
    ]);
    expected.assert_same(&fs.commit(), "committed");
    fs.mv("e", "b").unwrap();
    fs.commit();
    assert_eq!(fs.ls(""), ["b", "c"]);
}

/// The saved text differs from the stored value, but has the same length.
// Proves V12.
#[test]
fn later_commits_leave_other_keys_alone() {
    let json = r#"{"a": 1, "b": 2}"#;
    let mut fs = Fs::new(&tree([("b", bucket([("json", value(json))]))]));
    fs.save("b/json", r#"{ "a":3, "b": 2}"#).unwrap();
    for n in 0..4 {
        let committed = fs.commit();
        let stored = committed.value(&[b"b".to_vec()], b"json");
        assert_eq!(stored, Some(&br#"{"a": 3, "b": 2}"#[..]), "commit {n}");
        fs.save(&format!("b/other-{n}"), "x").unwrap();
    }
}

// Proves C7.
#[test]
fn a_discard_goes_back_to_the_last_commit() {
    let mut fs = Fs::new(&sample());
    fs.save("b/k", "committed").unwrap();
    fs.commit();
    fs.save("b/k", "dropped").unwrap();
    fs.save("b/new", "dropped").unwrap();
    fs.rm_r("c").unwrap();
    let forgotten = fs.vfs.discard().unwrap();
    let b = fs.at("b").unwrap();
    assert!(forgotten.names.contains(&(b, b"new".to_vec())), "the kernel's entry is invalidated");
    assert_eq!(fs.text("b/k"), "committed");
    assert_eq!(fs.ls("b"), ["k", "l"]);
    assert_eq!(fs.ls(""), ["b", "c"]);
    assert!(fs.pending().is_empty());
}

// Proves T5.
#[test]
fn a_commit_that_fails_leaves_the_database_and_the_edits() {
    let mut fs = Fs::new(&sample());
    fs.save("b/k", "edited").unwrap();
    fs.disk.fail(Fail { at: 0, through: 10, errno: Errno::NOSPC.raw_os_error() });
    match fs.try_commit() {
        Err(CommitError::NotCommitted(_)) => {}
        other => panic!("{other:?}"),
    }
    sample().assert_same(&crate::common::read::read(&fs.disk.snapshot()).tree, "the database");
    assert_eq!((fs.text("b/k"), fs.pending().len()), ("edited".to_owned(), 1));
    fs.disk.reset();
    assert_eq!(fs.commit().value(&[b"b".to_vec()], b"k"), Some(&b"edited"[..]));
}

// Proves T67.
#[test]
fn edits_are_refused_after_stop_edits() {
    let mut fs = Fs::new(&sample());
    fs.save("b/k", "edited").unwrap();
    fs.vfs.stop_edits();
    assert_refused!(fs.save("b/k", "too late"), Error::EditsStopped);
    assert_refused!(fs.mkdir("d"), Error::EditsStopped);
    assert_eq!(fs.text("b/k"), "edited");
    assert_eq!(fs.commit().value(&[b"b".to_vec()], b"k"), Some(&b"edited"[..]));
}

// Proves T6.
#[test]
fn every_edit_is_journaled_before_it_is_acknowledged() {
    let fs = Fs::new(&sample());
    fs.keep_journal();
    assert!(fs.journal().is_none(), "nothing is kept while nothing is staged");
    let edits: [&dyn Fn(&Fs); 7] = [
        &|fs| _ = fs.save("b/k", "edited").unwrap(),
        &|fs| _ = fs.mkdir("c/sub").unwrap(),
        &|fs| fs.mv("b/k", "c/sub/k").unwrap(),
        &|fs| fs.mv("c", "b/c").unwrap(),
        &|fs| fs.rm("b/l").unwrap(),
        &|fs| _ = fs.truncate(fs.at("b/c/sub/k").unwrap(), 3).unwrap(),
        &|fs| fs.mv("b/c/sub", "top").unwrap(),
    ];
    for edit in edits {
        edit(&fs);
        assert_eq!(fs.recover().pending(), fs.pending());
    }
    assert_eq!(fs.recover().text("top/k"), "edi");
}

/// Saved text and stored values differ in white space and line ends. An edit after an intermediate
/// commit starts from the saved text.
// Proves T6.
#[test]
fn after_a_commit_the_journal_starts_from_it() {
    let json = r#"{"a":1}"#;
    let content = tree([("b", bucket([("text", value("one")), ("json", value(json))]))]);
    let mut fs = Fs::new(&content);
    fs.keep_journal();
    fs.save("b/text", "two\n").unwrap();
    fs.save("b/json", "{\"a\":2}\n").unwrap();
    let committed = fs.commit();
    assert_eq!(committed.value(&[b"b".to_vec()], b"text"), Some(&b"two"[..]));
    assert!(fs.journal().is_none());

    let text = fs.at("b/text").unwrap();
    let json = fs.at("b/json").unwrap();
    let append = |fs: &Fs, ino, bytes: &[u8]| {
        let size = fs.vfs.getattr(ino).unwrap().size;
        fs.vfs.write(ino, size, bytes)
    };
    // A full disk refuses the append atomically.
    fs.save("b/new", "x").unwrap();
    let journal = fs.journal().unwrap();
    for at in 0..2 {
        journal.fail(Fail { at, through: 5, errno: Errno::NOSPC.raw_os_error() });
        assert!(append(&fs, text, b"three\n").is_err(), "at {at}");
        journal.reset();
        assert_eq!(fs.recover().pending(), fs.pending(), "at {at}");
        assert_eq!(fs.recover().text("b/text").trim(), "two", "at {at}");
    }
    append(&fs, text, b"three\n").unwrap();
    append(&fs, text, b"four\n").unwrap();
    fs.vfs.write(json, 5, b"3").unwrap();
    let recovered = fs.recover();
    assert_eq!(recovered.text("b/text"), "two\nthree\nfour\n");
    assert_eq!(recovered.text("b/json"), "{\"a\":3}\n");
    assert_eq!(fs.text("b/text"), recovered.text("b/text"));
    assert_eq!(fs.text("b/json"), recovered.text("b/json"));

    // Edits that cancel out leave no journal, and the next edit again starts from the saved text.
    fs.rm("b/new").unwrap();
    fs.save("b/text", "two\n").unwrap();
    fs.save("b/json", "{\"a\": 2}").unwrap();
    assert_eq!(fs.pending(), Vec::<String>::new());
    assert!(fs.vfs.settle().unwrap());
    assert!(fs.journal().is_none());
    append(&fs, text, b"more\n").unwrap();
    assert!(!fs.vfs.settle().unwrap());
    assert_eq!(fs.recover().text("b/text"), "two\nmore\n");
    fs.vfs.discard().unwrap();
    assert_eq!(fs.text("b/text"), "two\n");
    // The discard has given the file a new inode number.
    append(&fs, fs.at("b/text").unwrap(), b"again\n").unwrap();
    assert_eq!(fs.recover().text("b/text"), "two\nagain\n");
}

// Proves T7.
#[test]
fn without_open_files_for_a_journal_edits_are_refused() {
    // These errors are transient, so the next edit tries again.
    let errors = [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::NOSPC].map(Errno::raw_os_error);
    let fs = Fs::new(&tree([("b", bucket([]))]));
    let storage = MemJournal::default();
    storage.refuse(&errors);
    fs.vfs.keep_journal(Box::new(storage.clone()), None);
    for errno in errors.iter().rev() {
        match fs.create("b/new") {
            Err(Error::Journal(e)) => assert_eq!(e.raw_os_error(), Some(*errno)),
            other => panic!("{errno}: {other:?}"),
        }
        assert_eq!(fs.pending(), Vec::<String>::new());
    }
    fs.create("b/new").unwrap();
    assert!(storage.disk().is_some());
}

/// Replays the journal in `storage` in a new file system over the same database.
fn recover_from(fs: &Fs, storage: &MemJournal) -> Fs {
    let again = Fs::over(fs.disk.bytes(), fs.vfs.options().clone());
    let bytes = storage.disk().unwrap().bytes();
    let mut reader = JournalReader::new(&bytes).unwrap();
    again.vfs.replay(&mut reader).unwrap();
    again
}

// Proves T89.
#[test]
fn a_late_journal_has_all_edits() {
    let fs = Fs::new(&tree([("b", bucket([]))]));
    let storage = MemJournal::default();
    storage.refuse(&[Errno::IO.raw_os_error(); 100]);
    fs.vfs.keep_journal(Box::new(storage.clone()), None);
    fs.save("b/first", "one\n").unwrap();
    assert!(!fs.vfs.has_journal());
    match fs.vfs.sync() {
        Err(Error::Journal(e)) => assert_eq!(Errno::from_io_error(&e), Some(Errno::IO)),
        other => panic!("{other:?}"),
    }
    assert_eq!(fs.text("b/first"), "one\n");
    storage.refuse(&[]);
    fs.save("b/second", "two\n").unwrap();
    assert!(fs.vfs.has_journal());
    fs.vfs.sync().unwrap();
    let again = recover_from(&fs, &storage);
    assert_eq!(again.text("b/first"), "one\n");
    assert_eq!(again.text("b/second"), "two\n");
}

/// After a failed fsync the kernel may mark pages clean that never reached the disk, so a later
/// fsync of the same file proves nothing.
// Proves T6.
#[test]
fn after_a_failed_sync_there_is_a_new_journal() {
    let fs = Fs::new(&tree([("b", bucket([]))]));
    let storage = MemJournal::default();
    fs.vfs.keep_journal(Box::new(storage.clone()), None);
    let long = "long ".repeat(2000);
    fs.save("b/first", &long).unwrap();
    let before = storage.disk().unwrap();

    // The syncs of both the journal and its replacement fail.
    storage.fail_syncs(2);
    assert!(matches!(fs.vfs.sync(), Err(Error::Journal(_))));
    assert!(Arc::ptr_eq(&before, &storage.disk().unwrap()));
    // The disk works again, but the file whose sync failed is not trusted.
    fs.vfs.sync().unwrap();
    assert!(!Arc::ptr_eq(&before, &storage.disk().unwrap()));
    fs.save("b/second", "two").unwrap();
    fs.vfs.sync().unwrap();
    assert!(fs.vfs.has_safe_journal());
    assert_eq!(fs.text("b/first"), long);
    let again = recover_from(&fs, &storage);
    assert_eq!(again.text("b/first"), long);
    assert_eq!(again.text("b/second"), "two");

    storage.fail_syncs(2);
    assert!(!fs.vfs.has_safe_journal(), "the content of the disk is unknown");
}
