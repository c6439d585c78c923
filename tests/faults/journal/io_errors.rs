//! The disk of the database and its journal fails while it is mounted.

use std::fs::{self, File};

use boltfs::bolt::{DbFile, Disk, OpenOptions, Snapshot, survive_lost_bytes};
use boltfs::fs::overlay::Ino;
use boltfs::fs::vfs::{SetAttr, Vfs, VfsOptions};

use crate::common::TempDir;
use crate::common::build::{Build, paged, plain};
use crate::common::case::{Case, assert_failed};
use crate::common::journal::MemJournal;
use crate::common::process::{Output, needs_root};
use crate::common::steps::inject;
use crate::create_database;

/// The system calls that create or write a file.
const WRITE_CALLS: &str = "?open,openat,pwrite64,fdatasync,fsync";
/// The system calls that create, write or read a file.
const READ_AND_WRITE_CALLS: &str =
    "?open,openat,pwrite64,fdatasync,fsync,pread64,copy_file_range,sendfile,ioctl";

/// Mounts `disk/db`, makes an edit that fsync acknowledges, and lets `calls` fail on that disk.
/// Returns the output of the unmount.
fn unmount_on_failing_disk(case: &Case, calls: &str) -> Output {
    case.sh_ok(
        "mkdir disk spare
         mv db disk/db
         TMPDIR=$PWD/spare boltfs disk/db mnt
         echo synced > mnt/b/k
         sync mnt/b/k",
    );
    let disk = case.join("disk").display().to_string();
    let how = format!("error=EIO -P {disk} -P {disk}/db -P {disk}/db.boltfs-journal");
    let _strace = inject(case, calls, &how);
    case.boltfs(&["umount", "mnt"])
}

// Proves T84.
#[test]
fn edits_in_a_journal_that_cannot_be_read_are_not_called_lost_as_root() {
    needs_root!();
    let case = Case::with(create_database);
    let output = unmount_on_failing_disk(&case, READ_AND_WRITE_CALLS);
    assert_failed(&output, 1, "NOT COMMITTED: ");
    let kept = "the edits that fsync has acknowledged are in ";
    assert_failed(&output, 1, kept);
    assert_failed(&output, 1, "its disk fails");
    assert!(output.advice("mount again").starts_with("boltfs --recover "), "{output}");
    assert!(!output.stderr.contains("lost"), "{output}");
    // The disk works again.
    case.sh_ok(
        "boltfs --recover disk/db mnt
         boltfs umount mnt
         mv disk/db db",
    );
    assert_eq!(case.value("b", "k").as_deref(), Some("synced"));
}

// Proves T84.
#[test]
fn edits_are_rescued_to_another_disk_if_their_own_fails_as_root() {
    needs_root!();
    let case = Case::with(create_database);
    let output = unmount_on_failing_disk(&case, WRITE_CALLS);
    assert_failed(&output, 1, "NOT COMMITTED: ");
    let rescued = format!("your edits are safe: {}/boltfs-rescue-", case.join("spare").display());
    assert_failed(&output, 1, &rescued);
    assert_failed(&output, 1, &format!(" in place of {}", case.join("disk/db").display()));
    case.sh_ok("mv spare/*/db.rescued-* db");
    assert_eq!(case.value("b", "k").as_deref(), Some("synced"));
}

// Proves T89.
#[test]
fn a_journal_that_could_not_be_locked_is_recreated_as_root() {
    needs_root!();
    let case = Case::with(create_database);
    case.sh_ok("boltfs db mnt");
    let strace = inject(&case, "flock", "error=ENOLCK:when=1");
    case.sh_ok(
        "echo one > mnt/b/one
         echo two > mnt/b/two
         sync mnt/b/two
         grep -q INJECTED trace",
    );
    drop(strace);
    case.kill();
    case.sh_ok("boltfs --recover db mnt; boltfs umount mnt");
    assert_eq!(case.value("b", "one").as_deref(), Some("one\n"));
    assert_eq!(case.value("b", "two").as_deref(), Some("two\n"));
}

/// The sync of the journal fails, and so does the directory sync for its replacement.
// Proves T6.
#[test]
fn edits_after_two_failed_syncs_are_in_the_journal_as_root() {
    needs_root!();
    let case = Case::with(create_database);
    case.sh_ok("boltfs db mnt; echo one > mnt/b/one");
    let fsync_fault = "-e trace=fdatasync,fsync -e inject=fsync:error=EIO:when=2";
    let strace = inject(&case, "fdatasync", &format!("error=EIO:when=1 {fsync_fault}"));
    let output = case.sh("not sync mnt/b/one
         echo two > mnt/b/two
         grep -c INJECTED trace");
    assert_eq!(output.expect_success().text(), "2\n");
    case.kill();
    drop(strace);
    case.sh_ok("boltfs --recover db mnt; boltfs umount mnt");
    assert_eq!(case.value("b", "one").as_deref(), Some("one\n"));
    assert_eq!(case.value("b", "two").as_deref(), Some("two\n"));
}

// Proves F2.
#[test]
fn a_failed_truncation_is_not_journaled() {
    const PAGE: u64 = 4096;
    survive_lost_bytes();
    let dir = TempDir::new("unread");
    let path = dir.join("db");
    let mut build = Build::new(PAGE as usize);
    let bucket = build.next() + 1;
    build.root = build.leaf(&[paged(b"b", bucket)]);
    let long = vec![b'x'; 5 * PAGE as usize];
    let items = [plain(b"first", b"value"), plain(b"long", &long)];
    assert_eq!(build.leaf(&items), bucket);
    fs::write(&path, build.file()).unwrap();

    let writable = true;
    let map = DbFile::open(&path, writable).unwrap().map().unwrap();
    let base = Snapshot::open(map, OpenOptions::default()).unwrap();
    let mut options = VfsOptions::of_file(0, 0, 0o600, std::time::SystemTime::UNIX_EPOCH);
    // In raw mode the length of a value is known without reading it.
    std::sync::Arc::make_mut(&mut options.view).raw = true;
    let vfs = Vfs::new(base, options);
    let storage = MemJournal::default();
    vfs.keep_journal(Box::new(storage.clone()), None);
    let bucket_ino = vfs.lookup(Ino::ROOT, b"b").unwrap().ino;
    let ino = |name| vfs.lookup(bucket_ino, name).unwrap().ino;
    vfs.write(ino(b"first"), 0, b"edit").unwrap();
    let ino = ino(b"long");
    let journal = storage.disk().unwrap();
    let before = journal.bytes();

    // Truncate the database after the first page of the value.
    let other = File::options().write(true).open(&path).unwrap();
    other.set_len((bucket + 1) * PAGE).unwrap();
    let shorter = SetAttr { size: Some(2 * PAGE), ..SetAttr::default() };
    assert!(vfs.setattr(ino, shorter).is_err());
    assert!(journal.bytes() == before, "the failed truncation is in the journal");
}
