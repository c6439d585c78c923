//! Recognises, by magic numbers and file names, formats that users mistake for a bbolt database,
//! and advises how to read them.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::host::text::quote::Quotable;

/// A file format that users mistake for a bbolt database, or that may contain one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileType {
    /// With an article: "a gzip file".
    pub name: &'static str,
    /// The advice; `{}` stands for the file.
    advice: &'static str,
}

impl FileType {
    /// Returns the advice for the file `path` of this type.
    pub fn advice_for(&self, path: &Path) -> String {
        self.advice.replace("{}", &path.maybe_quote().to_string())
    }
}

/// The position of a magic number.
enum Position {
    /// Offset from the start, in bytes.
    Start(u64),
    /// Offset back from the end, in bytes.
    End(u64),
}

const LEVELDB: FileType = FileType {
    name: "a file of LevelDB or RocksDB",
    advice: "boltfs does not read that. The whole directory is the database: open it with \
             leveldbutil or `ldb`.",
};
const BADGER: FileType = FileType {
    name: "a file of Badger",
    advice: "boltfs does not read that. The whole directory is the database: open it with \
             `badger`.",
};
const LMDB: FileType = FileType {
    name: "an LMDB database",
    advice: "boltfs does not read that. Print it with: mdb_dump -a -n {}",
};

/// The advice for the formats that boltfs unpacks everywhere but in a data directory.
const IN_DATA_DIR: &str = "etcd cannot start on it. Move it out of the data directory, and make a \
                           new directory from it: boltfs etcd restore FILE NEW_DIRECTORY";

/// The formats with a magic number. The first ones may contain a bbolt database.
const MAGIC_NUMBERS: &[(Position, &[u8], FileType)] = &[
    (Position::Start(0), b"\x1f\x8b", FileType { name: "a gzip file", advice: IN_DATA_DIR }),
    (Position::Start(0), b"PK\x03\x04", FileType { name: "a zip file", advice: IN_DATA_DIR }),
    (
        Position::Start(0),
        b"\x28\xb5\x2f\xfd",
        FileType { name: "a Zstandard file", advice: IN_DATA_DIR },
    ),
    (
        Position::Start(0),
        b"\xfd7zXZ\0",
        FileType { name: "an xz file", advice: "Unpack it first: xz -dc {} > copy.db" },
    ),
    (
        Position::Start(0),
        b"BZh",
        FileType { name: "a bzip2 file", advice: "Unpack it first: bzip2 -dc {} > copy.db" },
    ),
    (
        Position::Start(257),
        b"ustar",
        FileType { name: "a tar archive", advice: "Unpack it first: tar -xf {}" },
    ),
    (
        Position::Start(0),
        b"SQLite format 3\0",
        FileType {
            name: "an SQLite database",
            advice: "boltfs does not read that. Print it with: sqlite3 {} .dump",
        },
    ),
    // MDB_MAGIC, after the header of the first page.
    (Position::Start(16), b"\xde\xc0\xef\xbe", LMDB),
    (Position::Start(0), b"Bdgr", BADGER),
    // The magic number at the end of a table.
    (Position::End(8), b"\x57\xfb\x80\x8b\x24\x75\x47\xdb", LEVELDB),
    (Position::End(8), b"\xf7\xcf\xf4\x85\xb7\x41\xe2\x88", LEVELDB),
];

/// Returns the type of the file at `path`; `None` if it is not recognised.
pub fn of_file(path: &Path) -> Option<FileType> {
    let file = File::open(path).ok()?;
    let len = file.metadata().ok()?.len();
    let has_magic = |at: &Position, magic: &[u8]| {
        let at = match at {
            Position::Start(at) => Some(*at),
            Position::End(before) => len.checked_sub(*before),
        };
        let mut bytes = vec![0; magic.len()];
        at.is_some_and(|at| file.read_exact_at(&mut bytes, at).is_ok()) && bytes == magic
    };
    MAGIC_NUMBERS.iter().find(|(at, magic, _)| has_magic(at, magic)).map(|&(.., kind)| kind)
}

/// Returns a description and advice if the directory `path` is a database of another engine.
pub fn of_directory(path: &Path) -> Option<(&'static str, String)> {
    let has_entry = |test: &dyn Fn(&str) -> bool| {
        fs::read_dir(path)
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(|entry| entry.file_name().into_string().ok())
            .any(|name| test(&name))
    };
    if has_entry(&|name| name == "data.mdb") {
        return Some((
            "the directory of an LMDB database",
            LMDB.advice_for(&path.join("data.mdb")),
        ));
    }
    if has_entry(&|name| name == "CURRENT") && has_entry(&|name| name.starts_with("MANIFEST-")) {
        return Some(("a database of LevelDB or RocksDB", DIRECTORY_ADVICE.to_owned()));
    }
    let is_badger =
        has_entry(&|name| name == "MANIFEST") && has_entry(&|name| name.ends_with(".vlog"));
    is_badger.then(|| ("a database of Badger", DIRECTORY_ADVICE.to_owned()))
}

const DIRECTORY_ADVICE: &str = "boltfs reads only bbolt databases, which are single files.";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_magic_number_is_found_at_its_offset() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        for (at, magic, kind) in MAGIC_NUMBERS {
            let mut bytes = vec![b'x'; 1000];
            let at = match at {
                Position::Start(at) => *at as usize,
                Position::End(before) => bytes.len() - *before as usize,
            };
            bytes[at..at + magic.len()].copy_from_slice(magic);
            fs::write(&path, &bytes).unwrap();
            assert_eq!(of_file(&path), Some(*kind));
            bytes[at] ^= 1;
            fs::write(&path, &bytes).unwrap();
            assert_eq!(of_file(&path), None, "{}", kind.name);
        }
        for short in [&b""[..], b"P", b"PK\x03"] {
            fs::write(&path, short).unwrap();
            assert_eq!(of_file(&path), None);
        }
    }
}
