//! Concurrent file system operations under shuttle's scheduler, which can switch threads at each
//! lock and also detects deadlocks.
//!
//! Run it with `cargo test --features shuttle --test interleavings`.

#[path = "../common/mod.rs"]
mod common;

use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock};

use boltfs::bolt::{CommitError, CommitOptions, commit};
use boltfs::fs::overlay::{ChangeFilter, Ino};
use boltfs::fs::vfs::faults::Fault;
use boltfs::fs::vfs::{Attr, Error};
use shuttle::thread;

use common::fs::{Fs, bucket, database, options, tree, value};

/// The number of schedules that each scheduler tries.
const SCHEDULES: usize = 1500;

/// Injected faults are global to the process, so only one test may run at a time.
static SERIAL: std::sync::Mutex<()> = std::sync::Mutex::new(());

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
    shuttle::check_random(scenario, SCHEDULES);
    // The PCT scheduler makes few switches, and finds bugs that need them at specific places.
    shuttle::check_pct(scenario, SCHEDULES, 3);
}

/// Asserts that `scenario` passes in all schedules, and fails in one if `fault` is injected.
fn assert_detects(fault: Fault, scenario: fn()) {
    let _serial = SERIAL.lock().unwrap_or_else(|e| e.into_inner());
    LazyLock::force(&DATABASE);
    Fault::inject(None);
    explore(scenario);
    Fault::inject(Some(fault));
    let found = catch_unwind(AssertUnwindSafe(|| explore(scenario)));
    Fault::inject(None);
    assert!(found.is_err(), "{fault:?} is found");
}

fn forget_during_discard() {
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

// Proves C15.
#[test]
fn a_discard_racing_with_forget_keeps_committed_content() {
    assert_detects(Fault::DropInTwoSteps, forget_during_discard);
}

/// Returns the attributes that a lookup of `b/k` gives the kernel.
fn lookup(fs: &Fs) -> Attr {
    let b = fs.at("b").unwrap();
    fs.vfs.lookup(b, b"k").unwrap()
}

/// The kernel appends at its cached size of the file.
fn append_during_discard() {
    let fs = Arc::new(mounted());
    let appends = {
        let fs = Arc::clone(&fs);
        thread::spawn(move || {
            let mut file = lookup(&fs);
            for _ in 0..3 {
                match fs.vfs.write(file.ino, file.size, b"more") {
                    Ok(()) => file.size += 4,
                    Err(Error::Stale) => file = lookup(&fs),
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

// Proves C15.
#[test]
fn an_append_racing_with_a_discard_leaves_no_hole() {
    assert_detects(Fault::OldNumber, append_during_discard);
}

fn pending_lines(fs: &Fs) -> Vec<String> {
    let mut lines = Vec::new();
    let each =
        &mut |change: boltfs::fs::overlay::Change<'_>| lines.push(change.pending.to_string());
    fs.vfs.pending(ChangeFilter::All, each).unwrap();
    lines
}

/// Runs `work` on the file system in a new thread.
fn spawn(fs: &Arc<Fs>, work: impl FnOnce(&Fs) + Send + 'static) -> thread::JoinHandle<()> {
    let fs = Arc::clone(fs);
    thread::spawn(move || work(&fs))
}

fn all_at_once() {
    let fs = Arc::new(mounted());
    let b = fs.at("b").unwrap();
    let c = fs.at("c").unwrap();
    let k = fs.at("b/k").unwrap();
    let threads = [
        spawn(&fs, move |fs| {
            let written = fs.vfs.write(k, 5, b"1");
            // After a discard the file has another inode number.
            let _ = written.and_then(|()| fs.vfs.write(k, 6, b"2"));
            let made = fs.vfs.create(c, b"new", 0o644, 0, 0).unwrap();
            // After a discard the file no longer exists.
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
            fs.vfs.readdir(b, 0, &mut |_| ControlFlow::Continue(())).unwrap();
            fs.vfs.readdir(Ino::ROOT, 0, &mut |_| ControlFlow::Continue(())).unwrap();
            fs.vfs.pending_count().unwrap();
            // After a discard the file has another inode number.
            let read = fs.read("b/k");
            let is_right = |content: Vec<u8>| content.starts_with(b"value");
            assert!(matches!(read, Err(Error::Stale)) || is_right(read.unwrap()));
        }),
    ];
    for thread in threads {
        thread.join().unwrap();
    }
    let content = fs.text("b/k");
    assert!(["value", "value1", "value2", "value12"].contains(&&content[..]), "{content}");
    // A replay of the journal over the committed database gives the same pending changes.
    assert_eq!(pending_lines(&fs.recover()), pending_lines(&fs));
}

// Proves T6.
#[test]
fn concurrent_operations_terminate_and_are_journaled() {
    let _serial = SERIAL.lock().unwrap_or_else(|e| e.into_inner());
    LazyLock::force(&DATABASE);
    explore(all_at_once);
}
