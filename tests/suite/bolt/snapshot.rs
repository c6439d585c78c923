//! `boltfs snapshot` of a database to which the real bbolt commits continuously. Each copy must be
//! sound, and hold exactly one committed state.

mod network;

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

use crate::bolt::assertions::assert_stderr;
use crate::common::case::Case;
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::oracle;
use crate::common::process::{Output, is_root, run, sh, wait_until};
use crate::common::read::{open, read_all};
use crate::common::steps::at_each_step;
use crate::common::{Fixture, Node, Oracle, TempDir};

/// The timeout for events that take milliseconds on an idle machine.
const WAIT_LIMIT: Duration = Duration::from_secs(120);

fn snapshot(arguments: &[&dyn AsRef<std::ffi::OsStr>]) -> Output {
    run(new_command(BOLTFS).arg("snapshot").args(arguments))
}

/// A bbolt process that commits continuously. It ends on drop, or with the test process.
struct Writer(Child);

impl Writer {
    /// Creates a database with `keys` values of 1,000 bytes, and starts to commit.
    fn start(path: &Path, keys: usize) -> Writer {
        let mut command = new_command(oracle::program());
        command.arg("churn").arg(path).arg(keys.to_string());
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        let out = child.stdout.take().unwrap();
        BufReader::new(out).read_line(&mut line).unwrap();
        assert_eq!(line, "ready\n");
        Writer(child)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Asserts that `copy` has all writes of one transaction and none of another. Removes the copy, and
/// returns the transaction ID.
#[track_caller]
fn verify_and_remove(copy: &Path) -> u64 {
    Oracle::shared().assert_sound(copy);
    let txid = open(copy).unwrap().meta().txid;
    let tree = read_all(copy);
    let Some(Node::Bucket(bucket)) = tree.nodes.get(&b"b"[..]) else {
        panic!("the bucket is not there");
    };
    let marks = bucket.nodes.iter().filter(|(key, _)| key.ends_with(b"-mark"));
    let mut count = 0;
    for (key, node) in marks {
        let Node::Value(value) = node else {
            panic!("a mark is a key");
        };
        let mut numbers = value.chunks(8);
        assert!(numbers.all(|number| number == txid.to_be_bytes()), "{key:?} of {txid}");
        count += 1;
    }
    assert_eq!(count, 8);
    fs::remove_file(copy).unwrap();
    txid
}

// Proves R6.
#[test]
fn each_copy_holds_one_committed_state() {
    let directory = TempDir::new("snapshot");
    let path = directory.join("db");
    let copy = directory.join("copy");
    let _writer = Writer::start(&path, 16);
    let mut last = 0;
    for _ in 0..20 {
        let output = snapshot(&[&path, &copy, &"--wait", &"120"]);
        let now = verify_and_remove(&copy);
        assert_stderr(&output, 0, &format!("copy is transaction {now} of "));
        assert!(now >= last, "{now} after {last}");
        last = now;
    }
}

/// A walk over 30 MB misses one of thousands of commits a second, unless the writer stalls.
// Proves R6.
#[test]
#[ignore = "slow: scripts/test --all"]
fn there_is_no_copy_if_commits_come_too_fast() {
    let directory = TempDir::new("too-fast");
    let path = directory.join("db");
    let copy = directory.join("copy");
    let writer = Writer::start(&path, 30_000);
    wait_until("a commit is missed", WAIT_LIMIT, || {
        let output = snapshot(&[&path, &copy, &"--wait", &"0"]);
        if output.is_success() {
            verify_and_remove(&copy);
            return false;
        }
        assert_stderr(&output, 1, "pause the application for a moment: boltfs snapshot --freeze");
        true
    });
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);

    snapshot(&[&"--freeze", &"--wait=120", &path, &copy]).expect_success();
    verify_and_remove(&copy);
    drop(writer);
    assert_stderr(&snapshot(&[&path, &copy]), 0, "nobody was writing to it");
    verify_and_remove(&copy);
}

/// A file system on a loop device, which is unmounted on drop.
struct Disk(TempDir);

impl Disk {
    fn new(kind: &str) -> Disk {
        let disk = Disk(TempDir::new(kind));
        // If /dev is not a devtmpfs, the loop device node must be created.
        disk.sh(&format!(
            "truncate -s 400M disk
             /sbin/mkfs.{kind} -q disk > /dev/null 2>&1
             mkdir point
             [ -e /dev/loop-control ] || $as_root mknod /dev/loop-control c 10 237
             loop=$($as_root losetup -f)
             [ -e $loop ] || $as_root mknod $loop b 7 ${{loop#/dev/loop}}
             $as_root mount -o loop disk point
             $as_root chmod 777 point"
        ))
        .expect_success();
        disk
    }

    fn sh(&self, lines: &str) -> Output {
        let as_root = if is_root() { "" } else { "sudo -n" };
        sh(self.0.path(), &format!("as_root='{as_root}'; {lines}"))
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.sh("$as_root umount -l point");
    }
}

/// After a clone, each page that the application overwrites would need a new block.
// Proves R6.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_copy_has_its_own_blocks_as_root() {
    for kind in ["btrfs", "xfs"] {
        let disk = Disk::new(kind);
        let path = disk.0.join("point/db");
        let copy = disk.0.join("point/copy");
        let _writer = Writer::start(&path, 3_000);
        let extents = |name| disk.sh(&format!("/usr/sbin/filefrag -sv point/{name}")).text();
        for option in ["", "--freeze"] {
            disk.sh(&format!("boltfs snapshot --wait 120 {option} point/db point/copy"))
                .expect_success();
            let of_copy = extents("copy");
            assert!(of_copy.contains("found") && !of_copy.contains("shared"), "{of_copy}");
            verify_and_remove(&copy);
        }
        disk.sh("cp --reflink=always point/db point/clone").expect_success();
        assert!(extents("clone").contains("shared"), "filefrag does not show a clone");
    }
}

/// Waits for the next commit to `path`.
#[track_caller]
fn await_commit(path: &Path) {
    let txid = || open(path).map_or(0, |snapshot| snapshot.meta().txid);
    let before = txid();
    wait_until("the writer goes on", WAIT_LIMIT, || txid() > before);
}

/// With `--freeze` the writer is stopped during one read, and resumed afterwards.
// Proves R51.
#[test]
#[ignore = "slow: scripts/test --all"]
fn freeze_stops_the_writer_during_the_copy() {
    let directory = TempDir::new("frozen");
    let path = directory.join("db");
    let copy = directory.join("copy");
    let writer = Writer::start(&path, 3_000);
    for _ in 0..3 {
        let output = snapshot(&[&path, &copy, &"--freeze", &"--wait=120"]);
        let name = format!(" oracle (pid {}) was stopped for ", writer.0.id());
        assert_stderr(&output, 0, &name);
        verify_and_remove(&copy);
        await_commit(&path);
    }
}

/// strace lets the process wait in the middle of the pause, as a disk that hangs would.
// Proves R51.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_pause_ends_at_its_limit_while_boltfs_waits() {
    let case = Case::with(|_| {});
    let writer = Writer::start(&case.db(), 3_000);
    // Each read of the database takes half a second, and the file needs more than ten.
    let slow = "strace -o trace -P db -e trace=pread64 -e inject=pread64:delay_enter=500ms";
    let output = case.sh(&format!("{slow} boltfs snapshot --freeze --wait 1 db copy"));
    assert_stderr(&output, 1, "a pause of 1 second is too short");
    assert!(!case.join("copy").exists());
    await_commit(&case.db());
    drop(writer);
}

// Proves R51.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_copy_is_not_touched_during_the_pause() {
    let case = Case::with(|_| {});
    let _writer = Writer::start(&case.db(), 3_000);
    case.sh_ok(
        "mkdir backup; strace -fy -o trace boltfs snapshot --freeze --wait 120 db backup/copy",
    );
    verify_and_remove(&case.join("backup/copy"));
    let trace = fs::read_to_string(case.join("trace")).unwrap();
    let pause = &trace[trace.find("PTRACE_SEIZE").unwrap()..trace.rfind("PTRACE_DETACH").unwrap()];
    assert!(pause.contains("/db>") && !pause.contains("backup"), "{pause}");
}

/// The writer resumes even if `boltfs` is killed while the writer is stopped.
// Proves R51.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_writer_resumes_after_a_killed_freeze() {
    let directory = TempDir::new("frozen-killed");
    let path = directory.join("db");
    let copy = directory.join("copy");
    let _writer = Writer::start(&path, 16);
    let from = path.to_str().unwrap();
    let to = copy.to_str().unwrap();
    let command = [BOLTFS, "snapshot", "--freeze", "--wait=120", from, to];
    let steps = at_each_step(&command, |_| {
        await_commit(&path);
        if copy.exists() {
            verify_and_remove(&copy);
        }
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    });
    assert!(steps > 8, "{steps}");

    // Two calls stop one thread, and a Go program has several.
    let kill = "strace -f -o /dev/null -e trace=ptrace -e inject=ptrace:signal=KILL:when=4";
    let killed = sh(directory.path(), &format!("not 137 {kill} boltfs snapshot --freeze db copy"));
    killed.expect_success();
    await_commit(&path);
}

// Proves R6.
#[test]
fn an_unlocked_database_is_copied() {
    for name in [
        "three-levels.db",
        "nofreelistsync.db",
        "etcd-snapshot.db",
        "ps-512.db",
        "meta-stale-bad.db",
        "empty.db",
    ] {
        let (directory, path) = Fixture::named(name).copy();
        let bytes = fs::read(&path).unwrap();
        let copy = directory.join("copy");
        assert_stderr(&snapshot(&[&path, &copy]), 0, "nobody was writing to it");
        assert!(bytes == fs::read(&path).unwrap(), "{name} was changed");
        Oracle::shared().assert_sound(&copy);
        read_all(&path).assert_same(&read_all(&copy), name);
        let check = run(new_command(BOLTFS).arg("check").arg(&copy)).expect_success();
        let is_snapshot = check.text().contains("SHA-256 that matches");
        assert_eq!(is_snapshot, name == "etcd-snapshot.db", "{check}");
    }
}

// Proves R22.
#[test]
fn invalid_input_is_refused_with_a_reason() {
    let (directory, path) = Fixture::named("three-levels.db").copy();
    let copy = directory.join("copy");
    let assert_refused =
        |from: &Path, expected| assert_stderr(&snapshot(&[&from, &copy]), 1, expected);
    assert_refused(directory.path(), "is a directory");
    assert_refused(&directory.join("none"), "does not exist");
    for (name, expected) in [
        ("big-endian-s390x.db", "big-endian"),
        ("page-zeroed.db", "itself is damaged, and there is no copy"),
        ("truncated-2-pages.db", "truncated"),
        ("zero-length.db", "the file is empty"),
    ] {
        let (_directory, damaged) = Fixture::named(name).copy();
        assert_refused(&damaged, expected);
    }
    let again = snapshot(&[&path, &path]);
    assert_stderr(&again, 1, "exists already, and is never replaced");
    let from = path.display();
    let to = copy.display();
    let limited = format!("ulimit -f 8; exec boltfs snapshot {from} {to}");
    let output = run(new_command("bash").args(["-c", &limited]));
    assert_stderr(&output, 1, "a higher limit (ulimit -f)");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    assert!(File::open(&path).unwrap().try_lock().is_ok());
}

/// The program holds the lock only briefly, so there may be no process to stop.
// Proves R6.
#[test]
#[ignore = "slow: scripts/test --all"]
fn freeze_works_with_short_lived_lock_holders() {
    let (directory, path) = Fixture::named("three-levels.db").copy();
    let copy = directory.join("copy");
    let mut visitor = new_command("bash");
    visitor.args(["-c", "while flock \"$0\" true; do :; done"]).arg(&path);
    let visitor = Writer(visitor.spawn().unwrap());
    for _ in 0..20 {
        snapshot(&[&path, &copy, &"--freeze"]).expect_success();
        Oracle::shared().assert_sound(&copy);
        fs::remove_file(&copy).unwrap();
    }
    drop(visitor);
}

// Proves T13.
#[test]
fn the_copy_of_a_sparse_file_is_sparse() {
    let (directory, path) = Fixture::named("three-levels.db").copy();
    let copy = directory.join("copy");
    // Raise the high-water mark to 4 GiB. Most of the pages are free and were never written.
    let bytes = fs::read(&path).unwrap();
    let state = open(&path).unwrap();
    let size = state.page_size() as u64;
    let meta = boltfs::bolt::Meta {
        hwm: (4 << 30) / size,
        txid: state.meta().txid + 1,
        freelist: u64::MAX,
        ..*state.meta()
    };
    let file = File::options().write(true).open(&path).unwrap();
    file.set_len(4 << 30).unwrap();
    for (slot, txid) in [(meta.txid % 2, meta.txid), (1 - meta.txid % 2, meta.txid - 1)] {
        let page = boltfs::bolt::Meta { txid, ..meta }.to_page(slot as u8);
        file.write_all_at(&page, slot * size).unwrap();
    }
    let holder = File::open(&path).unwrap();
    holder.lock().unwrap();
    snapshot(&[&path, &copy]).expect_success();
    let metadata = fs::metadata(&copy).unwrap();
    assert_eq!(metadata.len(), 4 << 30);
    assert!(metadata.blocks() * 512 < 2 * bytes.len() as u64 + (1 << 20));
    read_all(&path).assert_same(&read_all(&copy), "the copy");
}
