//! Another program truncates the file during a commit. The commit's own writes then extend the file
//! again, with zeros in between.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::{fs, io};

use boltfs::bolt::{
    CommitError, CommitOptions, DbFile, Disk, Error, Map, Meta, OpenOptions, Snapshot,
    survive_lost_bytes,
};

use super::{PAGE, put, with_free_pages};
use crate::common::commits::findings;

/// A file that loses everything from `to` on, before the write or sync numbered `at`.
struct Truncating {
    file: DbFile,
    calls: AtomicUsize,
    at: usize,
    to: u64,
    /// The file gets its length back at once, so that only the zeros show the truncation.
    regrows: bool,
}

impl Truncating {
    fn count_call(&self) -> io::Result<()> {
        if self.calls.fetch_add(1, Relaxed) != self.at {
            return Ok(());
        }
        let len = self.file.size()?;
        self.file.set_len(self.to)?;
        if self.regrows { self.file.set_len(len) } else { Ok(()) }
    }
}

impl Disk for Truncating {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.count_call()?;
        self.file.write_all_at(buf, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.count_call()
    }

    fn map(&self) -> io::Result<Map> {
        self.file.map()
    }
}

/// Opens a file with `bytes`, which will be truncated to `to` bytes before the call `at`.
fn open(bytes: &[u8], at: usize, to: usize, regrows: bool) -> (Truncating, Snapshot) {
    survive_lost_bytes();
    let temporary = tempfile::NamedTempFile::new().unwrap();
    fs::write(&temporary, bytes).unwrap();
    let file = DbFile::open(temporary.path(), true).unwrap();
    let base = Snapshot::open(file.map().unwrap(), OpenOptions::default()).unwrap();
    (Truncating { file, calls: AtomicUsize::new(0), at, to: to as u64, regrows }, base)
}

fn meta_pages(disk: &dyn Disk) -> [u8; 2 * PAGE] {
    let mut pages = [0; 2 * PAGE];
    disk.read_exact_at(&mut pages, 0).unwrap();
    pages
}

#[test]
fn no_commit_vouches_for_a_truncated_file() {
    let bytes = with_free_pages(0).file();
    // The calls write the pages, sync them, write the meta page, and sync it.
    for at in 0..4 {
        let new_page = (at > 0).then_some(7 * PAGE);
        for to in new_page.into_iter().chain([3 * PAGE]) {
            for regrows in [false, true] {
                let (disk, base) = open(&bytes, at, to, regrows);
                // A mount takes this call as the sign that the new pages are complete.
                let before_meta = |_: &Meta| {
                    assert!(at >= 2, "before_meta is called for a truncated file");
                    Ok(())
                };
                let options =
                    CommitOptions { before_meta: Some(&before_meta), ..CommitOptions::default() };
                let what = format!("cut to {to} before call {at}, regrows: {regrows}");
                match put(&disk, &base, None, &options, &[b'n'; 200]) {
                    Err(CommitError::Changed { .. }) if at < 2 => {
                        assert!(meta_pages(&disk) == bytes[..2 * PAGE], "{what}");
                        // The end of the file may belong to the other program now.
                        assert!(!regrows || disk.size().unwrap() == 9 * PAGE as u64, "{what}");
                    }
                    Err(CommitError::Unknown { .. }) if at >= 2 => {}
                    other => panic!("{what}: {other:?}"),
                }
            }
        }
    }
}

/// The last pages of the file are free. The commit overwrites them, so they show no truncation, and
/// their change is none.
#[test]
fn reused_pages_are_not_mistaken_for_a_truncation() {
    let mut build = with_free_pages(0);
    let free = [(); 6].map(|()| build.empty());
    let list = build.freelist;
    build.put(list, 10, 2, 6);
    for (index, &pgid) in free.iter().enumerate() {
        build.put(list, 16 + 8 * index, 8, pgid);
        build.at(pgid)[..PAGE].fill(0xee);
    }
    let (disk, base) = open(&build.file(), usize::MAX, 0, false);
    let (report, _) = findings(&base);
    let options = CommitOptions::proven_by(&report);
    let first = put(&disk, &base, None, &options, &[1; 200]).unwrap();
    let second = put(&disk, &base, Some(&first), &options, &[2; 200]).unwrap();
    assert_eq!(second.meta.hwm, base.meta().hwm);
}

/// Only zeros are cut off, so only the length shows it.
#[test]
fn a_truncation_behind_the_pages_is_noticed() {
    let mut bytes = with_free_pages(0).file();
    bytes.resize(20 * PAGE, 0);
    let (disk, base) = open(&bytes, 3, 19 * PAGE, false);
    let result = put(&disk, &base, None, &CommitOptions::default(), &[b'n'; 200]);
    assert!(matches!(result, Err(CommitError::Unknown { .. })), "{result:?}");
}

/// A reader has noticed a truncation, and the file has its length and its content again.
#[test]
fn a_base_that_was_truncated_gets_no_commit() {
    let bytes = with_free_pages(0).file();
    let (disk, base) = open(&bytes, usize::MAX, 0, false);
    disk.set_len(bytes.len() as u64 - 1).unwrap();
    assert!(base.map().has_lost_since(0));
    disk.set_len(bytes.len() as u64).unwrap();
    let result = put(&disk, &base, None, &CommitOptions::default(), &[b'n'; 200]);
    assert!(matches!(result, Err(CommitError::Changed { .. })), "{result:?}");
    assert_eq!(disk.calls.load(Relaxed), 0);
}

/// The truncation comes after the last look at the new pages.
#[test]
fn a_truncation_during_before_meta_prevents_the_commit() {
    let bytes = with_free_pages(0).file();
    let (disk, base) = open(&bytes, usize::MAX, 0, false);
    let truncate = |_: &Meta| disk.set_len(3 * PAGE as u64).map_err(Error::other);
    let options = CommitOptions { before_meta: Some(&truncate), ..CommitOptions::default() };
    let result = put(&disk, &base, None, &options, &[b'n'; 200]);
    assert!(matches!(result, Err(CommitError::Changed { .. })), "{result:?}");
    assert!(meta_pages(&disk) == bytes[..2 * PAGE]);
    assert_eq!(disk.size().unwrap(), 3 * PAGE as u64, "zeros would pass for the lost pages");
}
