//! Operations of the file system against each other, in orders that a scheduler chooses: at each
//! lock another thread may go on. It finds a deadlock as well.
//!
//! Run it with `cargo test --features shuttle --test interleavings`.

#[path = "../common/mod.rs"]
mod common;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock};

use boltfs::bolt::{CommitError, CommitOptions, commit};
use boltfs::overlay::{Ino, Selection};
use boltfs::vfs::faults::Fault;
use boltfs::vfs::{Attr, Error};
use shuttle::thread;

use common::fs::{Fs, bucket, database, options, tree, value};

/// Orders that are tried of each kind.
const ORDERS: usize = 1500;

/// Faults are made for the whole process, so one test at a time.
static ALONE: std::sync::Mutex<()> = std::sync::Mutex::new(());

static DATABASE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let b = bucket([("k", value("value")), ("other", value("other"))]);
    database(&tree([("b", b), ("c", bucket([]))]), 4096)
});

fn mounted() -> Fs {
    let fs = Fs::over(DATABASE.clone(), options());
    fs.keep_journal();
    fs
}

fn explore(scenario: fn()) {
    shuttle::check_random(scenario, ORDERS);
    // Few switches at places that are chosen: finds what needs them just there.
    shuttle::check_pct(scenario, ORDERS, 3);
}

/// The scenario passes in all orders, and one of them fails once the mend is taken out.
fn finds(fault: Fault, scenario: fn()) {
    let _alone = ALONE.lock().unwrap_or_else(|e| e.into_inner());
    LazyLock::force(&DATABASE);
    Fault::make(None);
    explore(scenario);
    Fault::make(Some(fault));
    let found = catch_unwind(AssertUnwindSafe(|| explore(scenario)));
    Fault::make(None);
    assert!(found.is_err(), "{fault:?} is found");
}

fn forget_beside_discard() {
    let mut fs = mounted();
    let ino = fs.save("b/k", "committed").unwrap();
    fs.commit_unchecked();
    let b = fs.at("b").unwrap();
    let fs = Arc::new(fs);
    let unlinks = {
        let fs = Arc::clone(&fs);
        thread::spawn(move || {
            fs.vfs.unlink(b, b"k").unwrap();
            fs.vfs.forget(ino);
        })
    };
    let discards = {
        let fs = Arc::clone(&fs);
        thread::spawn(move || drop(fs.vfs.discard().unwrap()))
    };
    unlinks.join().unwrap();
    discards.join().unwrap();
    match fs.read("b/k") {
        // The discard came first.
        Err(Error::NotFound) => {}
        content => assert_eq!(content.unwrap(), b"committed"),
    }
}

// Proves C7.
#[test]
fn a_discard_beside_forget_keeps_what_was_committed() {
    finds(Fault::DropInTwoSteps, forget_beside_discard);
}

/// What the kernel learns of the file when it looks it up.
fn known(fs: &Fs) -> Attr {
    let b = fs.at("b").unwrap();
    fs.vfs.lookup(b, b"k").unwrap()
}

/// The kernel appends where it thinks that the file ends.
fn append_beside_discard() {
    let fs = Arc::new(mounted());
    let appends = {
        let fs = Arc::clone(&fs);
        thread::spawn(move || {
            let mut file = known(&fs);
            for _ in 0..3 {
                match fs.vfs.write(file.ino, file.size, b"more") {
                    Ok(()) => file.size += 4,
                    Err(Error::Stale) => file = known(&fs),
                    Err(e) => panic!("{e:?}"),
                }
            }
        })
    };
    let discards = {
        let fs = Arc::clone(&fs);
        thread::spawn(move || drop(fs.vfs.discard().unwrap()))
    };
    appends.join().unwrap();
    discards.join().unwrap();
    let content = fs.text("b/k");
    assert!(!content.contains('\0'), "{content:?}");
    assert!(content.starts_with("value"), "{content:?}");
}

// Proves C7.
#[test]
fn nothing_lands_where_content_was_discarded() {
    finds(Fault::OldNumber, append_beside_discard);
}

fn told(fs: &Fs) -> Vec<String> {
    let mut told = Vec::new();
    let each = &mut |change: boltfs::overlay::Change<'_>| told.push(change.pending.to_string());
    fs.vfs.pending(Selection::All, each).unwrap();
    told
}

/// A thread that does this with the file system.
fn spawn(fs: &Arc<Fs>, what: impl FnOnce(&Fs) + Send + 'static) -> thread::JoinHandle<()> {
    let fs = Arc::clone(fs);
    thread::spawn(move || what(&fs))
}

fn all_at_once() {
    let fs = Arc::new(mounted());
    let (b, c) = (fs.at("b").unwrap(), fs.at("c").unwrap());
    let k = fs.at("b/k").unwrap();
    let threads = [
        spawn(&fs, move |fs| {
            let written = fs.vfs.write(k, 5, b"1");
            // Discarded meanwhile, the file has another number.
            let _ = written.and_then(|()| fs.vfs.write(k, 6, b"2"));
            let made = fs.vfs.create(c, b"new", 0o644, 0, 0).unwrap();
            // Discarded meanwhile, it is no more.
            let _ = fs.vfs.write(made.ino, 0, b"new");
        }),
        spawn(&fs, move |fs| {
            let other = fs.vfs.lookup(b, b"other").unwrap().ino;
            fs.vfs.unlink(b, b"other").unwrap();
            fs.vfs.forget(other);
        }),
        spawn(&fs, |fs| {
            let done = fs.vfs.commit(&fs.disk, |disk, base, changes| {
                commit(disk, base, None, changes, &CommitOptions::default())
            });
            done.unwrap_or_else(|e: CommitError| panic!("commit: {e}"));
        }),
        spawn(&fs, |fs| drop(fs.vfs.discard().unwrap())),
        spawn(&fs, move |fs| {
            fs.vfs.sync().unwrap();
            fs.vfs.readdir(b, 0, &mut |_| true).unwrap();
            fs.vfs.readdir(Ino::ROOT, 0, &mut |_| true).unwrap();
            fs.vfs.pending_count().unwrap();
            // Discarded meanwhile, the file has another number.
            let read = fs.read("b/k");
            let is_right = |content: Vec<u8>| content.starts_with(b"value");
            assert!(matches!(read, Err(Error::Stale)) || is_right(read.unwrap()));
        }),
    ];
    for thread in threads {
        thread.join().unwrap();
    }
    let content = fs.text("b/k");
    assert!(
        ["value", "value1", "value2", "value12"].contains(&&content[..]),
        "{content}"
    );
    // What is pending is what the journal makes of the database as it is committed.
    assert_eq!(told(&fs.recover()), told(&fs));
}

// Proves C7.
#[test]
fn all_operations_at_once_end_and_are_in_the_journal() {
    let _alone = ALONE.lock().unwrap_or_else(|e| e.into_inner());
    LazyLock::force(&DATABASE);
    explore(all_at_once);
}
