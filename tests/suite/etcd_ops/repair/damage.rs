//! Simulated damage to the files of a data directory.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::common::Rng;
use crate::etcd::support::keys;

pub const PAGE: usize = 4096;
/// The length of the page ID, with which each page starts.
pub const PAGE_ID_LEN: usize = 8;

/// The file offsets of the top page of bucket `key`, and of its outermost children.
pub struct KeyBucketPages {
    pub top: usize,
    pub first_child: usize,
    pub last_child: usize,
}

/// A record of a WAL segment.
pub struct WalRecord {
    /// The position in the segment.
    pub offset: usize,
    /// The length field, the record and its padding.
    pub bytes: Vec<u8>,
}

impl WalRecord {
    pub fn end(&self) -> usize {
        self.offset + self.bytes.len()
    }

    pub fn middle(&self) -> usize {
        self.offset + self.bytes.len() / 2
    }
}

/// The content of a page whose last write the disk has lost.
#[derive(Clone, Copy)]
pub enum LostPage {
    Stale,
    Zeroed,
}

/// The files of the data directory at this path.
pub struct MemberFiles(pub PathBuf);

impl MemberFiles {
    pub fn db(&self) -> PathBuf {
        self.0.join("member/snap/db")
    }

    /// Returns the WAL segments, oldest first.
    pub fn segments(&self) -> Vec<PathBuf> {
        self.files("member/wal", "wal")
    }

    /// Returns the last WAL segment.
    pub fn wal(&self) -> PathBuf {
        self.segments().pop().expect("a WAL segment")
    }

    /// Returns the raft snapshots, oldest first.
    pub fn snaps(&self) -> Vec<PathBuf> {
        self.files("member/snap", "snap")
    }

    pub fn remove_snaps(&self) {
        for snap in self.snaps() {
            remove(&snap);
        }
    }

    fn files(&self, directory: &str, extension: &str) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.0.join(directory)).expect("the directory exists");
        let mut paths: Vec<_> = entries
            .map(|entry| entry.expect("an entry").path())
            .filter(|path| path.extension().is_some_and(|e| e == extension))
            .collect();
        paths.sort();
        paths
    }

    /// Returns the records of the last WAL segment.
    pub fn records(&self) -> Vec<WalRecord> {
        let file = File::open(self.wal()).expect("the segment opens");
        let mut records = Vec::new();
        let mut at = 0;
        let mut head = [0; 8];
        while file.read_exact_at(&mut head, at as u64).is_ok() && head != [0; 8] {
            // The top byte of the length field describes the padding.
            let length = (u64::from_le_bytes(head) & (u64::MAX >> 8)) as usize;
            let mut record = vec![0; 8 + length.next_multiple_of(8)];
            file.read_exact_at(&mut record, at as u64).expect("a whole record");
            let next = at + record.len();
            records.push(WalRecord { offset: at, bytes: record });
            at = next;
        }
        records
    }

    /// Returns the bytes of the database and of the records in the last WAL segment.
    pub fn bytes(&self) -> Vec<u8> {
        let mut bytes = fs::read(self.db()).expect("the database is readable");
        for record in self.records() {
            bytes.extend(record.bytes);
        }
        bytes
    }

    /// Returns the offsets of the WAL records of more than 300 bytes, which are writes.
    pub fn writes(&self) -> Vec<usize> {
        self.records()
            .into_iter()
            .filter(|record| record.bytes.len() > 300)
            .map(|record| record.offset)
            .collect()
    }

    /// Returns the offsets of the WAL records of raft snapshots.
    pub fn snapshot_records(&self) -> Vec<usize> {
        // The type follows the length field and one tag byte.
        const TYPE_OFFSET: usize = 9;
        const SNAPSHOT: u8 = 5;
        self.records()
            .into_iter()
            .filter(|record| record.bytes[TYPE_OFFSET] == SNAPSHOT)
            .map(|record| record.offset)
            .collect()
    }

    /// Returns the first WAL record that contains `text`.
    pub fn record_with(&self, text: &str) -> WalRecord {
        self.records()
            .into_iter()
            .find(|record| contains(&record.bytes, text))
            .expect("the WAL has the text")
    }

    /// Changes one byte of the first WAL record that contains `text`.
    pub fn corrupt_record(&self, text: &str) {
        flip(&self.wal(), self.record_with(text).middle());
    }

    /// Appends the start of a record whose other sectors never reached the disk.
    pub fn append_torn_record(&self) {
        let last = self.records().pop().expect("a record");
        // A record of 4,096 bytes: an entry with a checksum and 4,085 bytes of data.
        let head = [
            0x08, 0x02, // type
            0x10, 0x81, 0x81, 0x81, 0x81, 0x01, // CRC
            0x1a, 0xf5, 0x1f, // length of the data
        ];
        let torn = [&4096_u64.to_le_bytes()[..], &head, &[b'x'; 100]].concat();
        overwrite(&self.wal(), last.end(), &torn);
    }

    /// Zeroes each page of the database, used or free, that contains `text`.
    pub fn zero_pages_with(&self, text: &str) {
        self.change_pages_with(text, |page| page.fill(0));
    }

    /// Leaves only the first record in each leaf that contains `text`. The leaf stays well-formed,
    /// like its stale version from before etcd appended the other records.
    pub fn shorten_leaves_with(&self, text: &str) {
        // Offsets in the page header, and in the first element, whose position is relative to itself.
        const COUNT: usize = 10;
        const ELEMENT: usize = 16;
        const POSITION: usize = 20;
        const KEY_SIZE: usize = 24;
        const VALUE_SIZE: usize = 28;
        const DATA: usize = 32;
        self.change_pages_with(text, |page| {
            let field = |at| u32::from_le_bytes(page[at..at + 4].try_into().unwrap()) as usize;
            let start = ELEMENT + field(POSITION);
            let length = field(KEY_SIZE) + field(VALUE_SIZE);
            page.copy_within(start..start + length, DATA);
            page[DATA + length..].fill(0);
            page[COUNT..][..2].copy_from_slice(&1_u16.to_le_bytes());
            page[POSITION..][..4].copy_from_slice(&((DATA - ELEMENT) as u32).to_le_bytes());
        });
    }

    /// Changes each page of the database, used or free, that contains `text`.
    pub fn change_pages_with(&self, text: &str, change: impl Fn(&mut [u8])) {
        let mut bytes = fs::read(self.db()).expect("the database is readable");
        let mut changed = 0;
        for page in bytes.chunks_mut(PAGE).filter(|page| contains(page, text)) {
            change(page);
            changed += 1;
        }
        assert_ne!(changed, 0, "no {text}");
        fs::write(self.db(), bytes).expect("the database is writable");
    }

    /// Locates the top of bucket `key`, which must be a branch page.
    pub fn key_bucket_pages(&self) -> KeyBucketPages {
        let snapshot = keys::open(&self.db());
        let records = snapshot.root().bucket(b"key").unwrap().unwrap();
        let top = records.root_page().unwrap();
        let child = |index| top.child(index).unwrap().pgid as usize * PAGE;
        KeyBucketPages {
            top: top.offset() as usize,
            first_child: child(0),
            last_child: child(top.count() - 1),
        }
    }

    /// Gives the page at offset `to` the content of the page at `from`. The page keeps its ID, so
    /// it looks like a stale page of an earlier commit.
    pub fn copy_page(&self, from: usize, to: usize) {
        let database = fs::read(self.db()).expect("the database is readable");
        let content = &database[from + PAGE_ID_LEN..from + PAGE];
        overwrite(&self.db(), to + PAGE_ID_LEN, content);
    }

    pub fn zero_meta_pages(&self) {
        overwrite(&self.db(), 0, &[0; 2 * PAGE]);
    }

    /// Replaces the database by an earlier copy.
    pub fn roll_back(&self, earlier: &Path) {
        fs::copy(earlier, self.db()).expect("the database is writable");
    }

    /// Imitates a disk that lost writes: `percent` of the pages that changed since an earlier copy
    /// get the content of that copy, or zeros.
    pub fn lose_pages(&self, earlier: &Path, rng: &mut Rng, percent: usize, lost: LostPage) {
        let mut new = fs::read(self.db()).expect("the database is readable");
        let mut old = fs::read(earlier).expect("the copy is readable");
        old.resize(new.len(), 0);
        let pages = (2..new.len() / PAGE).map(|page| page * PAGE..(page + 1) * PAGE);
        let mut changed: Vec<_> =
            pages.filter(|page| new[page.clone()] != old[page.clone()]).collect();
        for _ in 0..(changed.len() * percent).div_ceil(100) {
            let page = changed.swap_remove(rng.below(changed.len()));
            match lost {
                LostPage::Zeroed => new[page].fill(0),
                LostPage::Stale => new[page.clone()].copy_from_slice(&old[page]),
            }
        }
        fs::write(self.db(), new).expect("the database is writable");
    }
}

pub fn contains(bytes: &[u8], part: impl AsRef<[u8]>) -> bool {
    let part = part.as_ref();
    bytes.windows(part.len()).any(|window| window == part)
}

fn open(path: &Path) -> File {
    File::options().read(true).write(true).open(path).expect("the file is writable")
}

/// Overwrites a part of a file.
pub fn overwrite(path: &Path, at: usize, bytes: &[u8]) {
    open(path).write_all_at(bytes, at as u64).expect("the file is writable");
}

/// Inverts one byte of a file.
pub fn flip(path: &Path, at: usize) {
    let mut byte = [0];
    open(path).read_exact_at(&mut byte, at as u64).expect("the file has the byte");
    overwrite(path, at, &[!byte[0]]);
}

pub fn truncate(path: &Path, length: usize) {
    open(path).set_len(length as u64).expect("the file is writable");
}

pub fn remove(path: &Path) {
    fs::remove_file(path).expect("the file exists");
}
