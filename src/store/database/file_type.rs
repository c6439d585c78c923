//! Recognises, by magic numbers and file names, formats that users mistake for a bbolt database,
//! and advises how to read them.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::marked_archive::{first_mark, pipe_start};
use crate::host::command_line::CommandLine;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

/// A file format that users mistake for a bbolt database, or that may contain one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileType {
    /// With an article: "a gzip file".
    pub name: &'static str,
    advice: Advice,
}

/// The way to the data in a file of another format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Advice {
    /// An archive that boltfs unpacks everywhere but in a data directory.
    Restore,
    /// This command unpacks the file; `{}` stands for the file.
    Unpack(&'static str),
    /// This command prints the file; `{}` stands for the file.
    Print(&'static str),
    /// This tool opens the directory of the file.
    OpenDirectory(&'static str),
}

impl FileType {
    /// Returns the hint for the file `path` of this type.
    pub fn advice_for(&self, path: &Path) -> Note {
        let on_file = |command: &str| command.replace("{}", &path.maybe_quote().to_string());
        match self.advice {
            Advice::Restore => {
                let restore = CommandLine::new("etcd restore").placeholder("FILE");
                Note::hint(
                    "etcd cannot start on it; move it out of the data directory, and restore it",
                )
                .run(restore.placeholder("NEW_DIRECTORY"))
            }
            Advice::Unpack(command) => match File::open(path).ok().as_ref().and_then(first_mark) {
                Some(mark) => Note::hint("unpack the part before the first unreadable block")
                    .run(pipe_start(path, mark, &command.replace("{}", "-"))),
                None => Note::hint("unpack it first").run(on_file(command)),
            },
            Advice::Print(command) => Note::hint("to print it").run(on_file(command)),
            Advice::OpenDirectory(tool) => {
                Note::hint(format!("the whole directory is the database: open it with {tool}"))
            }
        }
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
    advice: Advice::OpenDirectory("`leveldbutil` or `ldb`"),
};
const BADGER: FileType =
    FileType { name: "a file of Badger", advice: Advice::OpenDirectory("`badger`") };
const LMDB: FileType =
    FileType { name: "an LMDB database", advice: Advice::Print("mdb_dump -a -n {}") };

/// The formats with a magic number. The first ones may contain a bbolt database.
const MAGIC_NUMBERS: &[(Position, &[u8], FileType)] = &[
    (Position::Start(0), b"\x1f\x8b", FileType { name: "a gzip file", advice: Advice::Restore }),
    (Position::Start(0), b"PK\x03\x04", FileType { name: "a zip file", advice: Advice::Restore }),
    (
        Position::Start(0),
        b"\x28\xb5\x2f\xfd",
        FileType { name: "a Zstandard file", advice: Advice::Restore },
    ),
    (
        Position::Start(0),
        b"\xfd7zXZ\0",
        FileType { name: "an xz file", advice: Advice::Unpack("xz -dc {} > copy.db") },
    ),
    (
        Position::Start(0),
        b"BZh",
        FileType { name: "a bzip2 file", advice: Advice::Unpack("bzip2 -dc {} > copy.db") },
    ),
    (
        Position::Start(257),
        b"ustar",
        FileType { name: "a tar archive", advice: Advice::Unpack("tar -xf {}") },
    ),
    (
        Position::Start(0),
        b"SQLite format 3\0",
        FileType { name: "an SQLite database", advice: Advice::Print("sqlite3 {} .dump") },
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
pub fn of_directory(path: &Path) -> Option<(&'static str, Note)> {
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
        return Some(("a database of LevelDB or RocksDB", Note::hint(DIRECTORY_ADVICE)));
    }
    let is_badger =
        has_entry(&|name| name == "MANIFEST") && has_entry(&|name| name.ends_with(".vlog"));
    is_badger.then(|| ("a database of Badger", Note::hint(DIRECTORY_ADVICE)))
}

const DIRECTORY_ADVICE: &str = "give a bbolt database, which is a single file";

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
