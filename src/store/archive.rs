//! Reads backups that are compressed, in an archive, or in OpenShift's backup folder.
//!
//! | module | contents |
//! | --- | --- |
//! | `stream` | gzip and Zstandard, with their checksums |
//! | `members` | the files of a tar or zip archive, within the size limit |
//! | `unpack` | the one database of an archive, written to an unnamed file |
//! | [`openshift`] | the snapshot and the key file of a backup folder |
//!
//! The name of a member is only compared and shown, and never opened. An archive is always read to
//! its end, so that no byte of it is used before every checksum has been verified.

mod members;
pub mod openshift;
mod stream;
mod unpack;

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use os_display::Quotable;

use crate::bolt::DbFile;
use crate::host::failure::Failure;
use crate::view::visible;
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
    Unreadable(io::Error),
    /// As `Unreadable`, but the start of a database was read. Other tools can unpack that part.
    PartlyReadable(io::Error),
    /// A member of a zip archive is encrypted, or compressed with another method than deflate.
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
        Problem::Unreadable(e)
    }
}

/// Returns the command that unpacks the archive at `path` into the new directory `unpacked`.
fn unpack_command(path: &Path, format: ArchiveFormat, is_tar: bool) -> String {
    let path = path.maybe_quote();
    let command = if is_tar {
        format!("tar -xf {path} -C unpacked")
    } else {
        match format {
            ArchiveFormat::Zip => format!("unzip {path} -d unpacked"),
            ArchiveFormat::Gzip => format!("gzip -dc {path} >unpacked/db"),
            ArchiveFormat::Zstd => format!("zstd -dc {path} >unpacked/db"),
        }
    };
    format!("mkdir unpacked && {command}")
}

impl Problem {
    /// Explains the problem with the archive at `path`. `command` unpacks it by hand.
    fn explain(&self, path: &Path, command: &str) -> Failure {
        let shown = path.maybe_quote();
        let temp_dir = std::env::temp_dir();
        let temporary = temp_dir.maybe_quote();
        let elsewhere = "Use another directory: TMPDIR=DIRECTORY boltfs …".to_owned();
        let (what, next) = match self {
            Problem::Unreadable(e) => (
                format!("{shown} is truncated or corrupted: {e}"),
                "Take another copy of the backup.".to_owned(),
            ),
            Problem::PartlyReadable(e) => (
                format!("{shown} is truncated or corrupted: {e}"),
                format!(
                    "Take another copy of the backup. If there is none, unpack the readable part \
                     for boltfs salvage: {command}"
                ),
            ),
            Problem::Unsupported(name) => (
                format!(
                    "{} in {shown} is encrypted, or compressed with another method than deflate",
                    visible::line(name)
                ),
                format!("Unpack it first: {command}"),
            ),
            Problem::TooLarge => (
                format!("{shown} holds more than {LIMIT_GIB} GiB, the most that boltfs unpacks"),
                format!("Unpack it first: {command}"),
            ),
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
