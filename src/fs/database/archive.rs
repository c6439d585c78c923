//! Reads backups that are compressed, in an archive, or in OpenShift's backup folder.
//!
//! | module | contents |
//! | --- | --- |
//! | `stream` | gzip and Zstandard, with their checksums |
//! | `members` | the files of a tar or zip archive, within the size limit |
//! | `by_hand` | the command that unpacks an archive which boltfs cannot read |
//! | `unpack` | the one database of an archive, written to an unnamed file |
//! | [`openshift`] | the snapshot and the key file of a backup folder |
//!
//! The name of a member is only compared and shown, and never opened. An archive is always read to
//! its end, so that no byte of it is used before every checksum has been verified.

mod by_hand;
mod members;
pub mod openshift;
mod stream;
pub mod unpack;

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use os_display::Quotable;

use crate::bolt::DbFile;
use crate::host::failure::Failure;
use crate::host::text::visible;
pub use unpack::unpack;

/// The most bytes that an archive may unpack to, in GiB: twice etcd's largest recommended quota.
const LIMIT_GIB: u64 = 16;
const MIB: u64 = 1 << 20;

/// The outer format of an archive. A gzip or Zstandard stream holds one file, or a tar archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ArchiveFormat {
    /// `.gz` and `.tar.gz`
    Gzip,
    /// `.zst`
    Zstd,
    /// `.zip`
    Zip,
}

impl ArchiveFormat {
    /// Recognizes an archive by its magic number.
    pub fn of(file: &File) -> Option<ArchiveFormat> {
        let mut magic = [0; 4];
        file.read_exact_at(&mut magic, 0).ok()?;
        ArchiveFormat::from_magic(&magic)
    }

    fn from_magic(bytes: &[u8]) -> Option<ArchiveFormat> {
        match *bytes.first_chunk::<4>()? {
            [0x1f, 0x8b, 8, _] => Some(ArchiveFormat::Gzip),
            // pzstd starts with a skippable frame.
            [0x28, 0xb5, 0x2f, 0xfd] | [0x50..=0x5f, 0x2a, 0x4d, 0x18] => Some(ArchiveFormat::Zstd),
            [b'P', b'K', 3, 4] => Some(ArchiveFormat::Zip),
            _ => None,
        }
    }
}

/// Returns true if the extension of `name` is that of an archive or a compressed file.
pub fn has_archive_name(name: &Path) -> bool {
    const EXTENSIONS: [&str; 9] = ["gz", "tgz", "zst", "zip", "tar", "xz", "bz2", "lz4", "7z"];
    let extension = name.extension().unwrap_or_default();
    EXTENSIONS
        .iter()
        .any(|known| extension.eq_ignore_ascii_case(known))
}

/// The reason why an archive yields no database.
#[derive(Debug)]
enum Problem {
    /// The archive is truncated or corrupted, or cannot be read.
    Damaged(io::Error),
    /// The archive may be sound, but uses a feature that boltfs lacks: the rest of a sentence.
    Unsupported(String),
    /// The content exceeds [`LIMIT_GIB`].
    TooLarge,
    /// The temporary directory has fewer `free` bytes than are `needed`.
    NoSpace { needed: u64, free: u64 },
    /// The temporary file cannot be created or written.
    Unwritable(io::Error),
    /// No member is a database.
    NoDatabase,
    /// These two members, and possibly more, are databases.
    Several([String; 2]),
    /// A member is a segment of etcd's WAL, which may have writes that the database lacks.
    DataDirectory,
}

impl From<io::Error> for Problem {
    fn from(e: io::Error) -> Problem {
        if e.kind() == io::ErrorKind::Unsupported {
            Problem::Unsupported(e.to_string())
        } else {
            Problem::Damaged(e)
        }
    }
}

impl Problem {
    /// Explains the problem with the archive at `path`. `command` unpacks it by hand.
    fn explain(&self, path: &Path, command: &str) -> Failure {
        let shown = path.maybe_quote();
        let temp_dir = std::env::temp_dir();
        let temporary = temp_dir.maybe_quote();
        let elsewhere = "Use another directory: TMPDIR=DIRECTORY boltfs …".to_owned();
        let unreadable = |reason: String| {
            let next = format!("Unpack what there is, and check the result: {command}");
            (format!("{shown} {reason}"), next)
        };
        let (what, next) = match self {
            Problem::Damaged(e) => unreadable(format!("is truncated or corrupted: {e}")),
            Problem::Unsupported(reason) => unreadable(reason.clone()),
            Problem::TooLarge => unreadable(format!(
                "holds more than {LIMIT_GIB} GiB, the most that boltfs unpacks"
            )),
            Problem::NoSpace { needed, free } => (
                format!(
                    "the database in {shown} needs {} MiB, and {temporary} has {} MiB free",
                    needed.div_ceil(MIB),
                    free / MIB
                ),
                elsewhere,
            ),
            Problem::Unwritable(e) => (
                format!("{shown} cannot be unpacked in {temporary}: {e}"),
                elsewhere,
            ),
            Problem::NoDatabase => (
                format!("{shown} holds no bbolt database"),
                format!("To see what it holds: {command}"),
            ),
            Problem::Several([first, second]) => (
                format!(
                    "{shown} holds several databases, such as {} and {}",
                    visible::line(first),
                    visible::line(second)
                ),
                format!("Unpack it, and give one of them: {command}"),
            ),
            Problem::DataDirectory => (
                format!(
                    "{shown} holds an etcd data directory, whose last writes may be only in its WAL"
                ),
                format!("Unpack it, and give the data directory: {command}"),
            ),
        };
        Failure::new(what, next)
    }
}

/// Returns the refusal to write to the archive or backup folder at `path`.
pub fn write_refusal(path: &Path) -> Failure {
    let shown = path.maybe_quote();
    Failure::new(
        format!("{shown} is an archived backup, which boltfs never changes"),
        format!(
            "An edit needs --output FILE, and a mount needs that or -r. For a plain copy of the \
             database: boltfs snapshot {shown} copy.db"
        ),
    )
}

/// Warns that a dry run on `file` would be refused without `--dry-run`, if `file` is from a backup.
pub fn warn_of_dry_run(file: &DbFile) {
    if file.is_contained() {
        log::warn!(
            "without --dry-run this is refused: {}",
            write_refusal(file.path())
        );
    }
}
