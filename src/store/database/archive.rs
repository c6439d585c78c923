//! Reads backups that are compressed, in an archive, or in OpenShift's backup folder.
//!
//! The name of a member is only compared and shown, and never opened. An archive is always read to
//! its end, so that no byte of it is used before every checksum has been verified.

pub mod openshift;

use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use flate2::bufread::{self, GzDecoder};
use flate2::read::DeflateDecoder;
use parking_lot::Mutex;
use rawzip::{CompressionMethod, RECOMMENDED_BUFFER_SIZE, ZipArchive};
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

use super::last_write::LastWrite;
use super::marked_archive::{first_mark, pipe_start};
use crate::bolt::{DbFile, Disk, Metas, OpenError};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, FailureKind, Result};
use crate::host::file::new_file::NewFile;
use crate::host::file::space::Room;
use crate::host::process::signals;
use crate::host::terminal::logging;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::host::text::visible;
use crate::store::database::advice::{other_temp_dir, warn_of_dry_run_refusal};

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
    EXTENSIONS.iter().any(|known| extension.eq_ignore_ascii_case(known))
}

/// The reason why an archive yields no database.
#[derive(Debug)]
enum Problem {
    /// The archive is truncated or corrupted, or cannot be read.
    Damaged(io::Error),
    /// The archive is a rescue copy, whose first mark is at this offset.
    Marked(u64),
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

        let unreadable = |reason: String| {
            let next = Note::hint("unpack what there is, and check the result").run(command);
            (format!("{shown} {reason}"), next)
        };
        let (what, next) = match self {
            Problem::Damaged(e) => unreadable(format!("is truncated or corrupted: {e}")),
            Problem::Marked(offset) => unreadable(format!(
                "is a rescue copy of an archive, and is usable only up to byte {offset}"
            )),
            Problem::Unsupported(reason) => unreadable(reason.clone()),
            Problem::TooLarge => {
                unreadable(format!("holds more than {LIMIT_GIB} GiB, the most that boltfs unpacks"))
            }
            Problem::NoSpace { needed, free } => (
                format!(
                    "the database in {shown} needs {} MiB, and {temporary} has {} MiB free",
                    needed.div_ceil(MIB),
                    free / MIB
                ),
                other_temp_dir(),
            ),
            Problem::Unwritable(e) => {
                (format!("{shown} cannot be unpacked in {temporary}: {e}"), other_temp_dir())
            }
            Problem::NoDatabase => (
                format!("{shown} holds no bbolt database"),
                Note::hint("to see what it holds").run(command),
            ),
            Problem::Several([first, second]) => (
                format!(
                    "{shown} holds several databases, such as {} and {}",
                    visible::line(first),
                    visible::line(second)
                ),
                Note::hint("unpack it, and give one of them").run(command),
            ),
            Problem::DataDirectory => (
                format!(
                    "{shown} holds an etcd data directory, whose last writes may be only in its WAL"
                ),
                Note::hint("unpack it, and give the data directory").run(command),
            ),
        };
        let failure = Failure::new(what, next);
        match self {
            Problem::NoDatabase => failure.with_kind(FailureKind::NoDatabaseInArchive),
            _ => failure,
        }
    }
}

/// Returns the refusal to write to the archive or backup folder at `path`.
pub fn write_refusal(path: &Path) -> Failure {
    let shown = path.maybe_quote();
    Failure::new(
        format!("{shown} is an archived backup, which boltfs never changes"),
        "an edit needs --output FILE, and a mount needs that or -r",
    )
    .with(
        Note::hint("for a plain copy of the database")
            .run(CommandLine::on("snapshot", path).arg("copy.db")),
    )
}

/// Warns that a dry run on `file` would be refused without `--dry-run`, if `file` is from a backup.
pub fn warn_of_dry_run(file: &DbFile) {
    if file.is_contained() {
        warn_of_dry_run_refusal(&write_refusal(file.path()));
    }
}

// Decompresses gzip and Zstandard. A file is a sequence of frames (gzip calls them members), each
// with its own checksum: bgzip, pzstd and `cat` produce several.

/// The content of a gzip file. A read returns 0 only after the last checksum has matched.
pub struct Gzip<R> {
    /// The decoder of the current member; `None` at the end of the file.
    member: Option<GzDecoder<R>>,
}

impl<R: BufRead> Gzip<R> {
    pub fn new(source: R) -> Gzip<R> {
        Gzip { member: Some(GzDecoder::new(source)) }
    }
}

impl<R: BufRead> Read for Gzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.member {
            let len = member.read(buffer)?;
            if len > 0 || buffer.is_empty() {
                return Ok(len);
            }
            let is_last = skip_padding(member.get_mut())?;
            if is_last {
                self.member = None;
            } else if let Some(ended) = self.member.take() {
                self.member = Some(GzDecoder::new(ended.into_inner()));
            }
        }
        Ok(0)
    }
}

/// Skips zeros, with which bsdtar fills its last block. Returns true at the end of the file.
fn skip_padding(source: &mut impl BufRead) -> io::Result<bool> {
    loop {
        let bytes = source.fill_buf()?;
        let zeros = bytes.iter().take_while(|&&byte| byte == 0).count();
        if zeros == 0 {
            return Ok(bytes.is_empty());
        }
        source.consume(zeros);
    }
}

/// The content of a Zstandard file. A read returns 0 only after the last checksum has matched.
pub struct Zstd<R> {
    source: R,
    frame: FrameDecoder,
    /// The number of bytes that the current frame has yielded; `None` between frames.
    decoded_len: Option<u64>,
}

impl<R: BufRead> Zstd<R> {
    pub fn new(source: R) -> Zstd<R> {
        Zstd { source, frame: FrameDecoder::new(), decoded_len: None }
    }

    /// Reads the header of the next frame. Returns the size of its content, which is 0 if the
    /// header omits it, or `None` at the end of the file.
    fn start_frame(&mut self) -> io::Result<Option<u64>> {
        while !self.source.fill_buf()?.is_empty() {
            match self.frame.reset(&mut self.source) {
                Ok(()) => {
                    self.decoded_len = Some(0);
                    return Ok(Some(self.frame.content_size()));
                }
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => {
                    let mut skipped = self.source.by_ref().take(length.into());
                    if io::copy(&mut skipped, &mut io::sink())? < length.into() {
                        return Err(io::ErrorKind::UnexpectedEof.into());
                    }
                }
                Err(FrameDecoderError::WindowSizeTooBig { requested, max }) => {
                    let reason = format!(
                        "needs a Zstandard window of {} MiB, and boltfs allows {} MiB",
                        requested >> 20,
                        max >> 20
                    );
                    return Err(io::Error::new(io::ErrorKind::Unsupported, reason));
                }
                Err(FrameDecoderError::DictNotProvided { .. }) => {
                    let reason = "needs a Zstandard dictionary, which zstd takes with -D FILE";
                    return Err(io::Error::new(io::ErrorKind::Unsupported, reason));
                }
                Err(e) => return Err(io::Error::other(e)),
            }
        }
        Ok(None)
    }

    /// Compares a finished frame with its size and checksum. The decoder leaves that to its caller.
    fn verify_frame(&self, decoded_len: u64) -> io::Result<()> {
        let stored_checksum = self.frame.get_checksum_from_data();
        if stored_checksum.is_some() && stored_checksum != self.frame.get_calculated_checksum() {
            return Err(io::Error::other("the checksum does not match"));
        }
        // A size of 0 means that the header omits it.
        let declared_len = self.frame.content_size();
        if declared_len != 0 && declared_len != decoded_len {
            return Err(io::Error::other("the size does not match"));
        }
        Ok(())
    }
}

impl<R: BufRead> Read for Zstd<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let Some(decoded_len) = self.decoded_len else {
                if self.start_frame()?.is_none() {
                    return Ok(0);
                }
                continue;
            };
            if self.frame.can_collect() > 0 {
                let len = self.frame.read(buffer)?;
                self.decoded_len = Some(decoded_len + len as u64);
                return Ok(len);
            }
            if self.frame.is_finished() {
                self.verify_frame(decoded_len)?;
                self.decoded_len = None;
            } else {
                self.frame
                    .decode_blocks(&mut self.source, BlockDecodingStrategy::UptoBlocks(1))
                    .map_err(io::Error::other)?;
            }
        }
    }
}

// Walks the files of an archive, and reads each to its end, so that its checksum is verified.

/// The most bytes that an archive may unpack to.
const LIMIT: u64 = LIMIT_GIB << 30;
/// The size of a tar header, in bytes.
const TAR_HEADER: u64 = 512;
/// The position of the magic number in a tar header.
const TAR_MAGIC: Range<usize> = 257..262;
/// The size of the read buffer, in bytes.
const BUFFER_LEN: usize = 128 << 10;
/// The most bytes of a tar archive between the contents of two files, and after the last one. The
/// `tar` crate holds long names and extended headers in memory.
const MAX_TAR_HEADERS: u64 = 16 << 20;

/// A regular file in an archive.
struct ArchiveFile<'a> {
    /// The path in the archive; empty for the only file of a gzip or Zstandard stream.
    pub name: String,
    /// A lower bound of the size in bytes, at most [`LIMIT`].
    pub min_len: u64,
    /// The content. The part that a visitor leaves is skipped.
    pub content: &'a mut dyn Read,
}

/// A function that is called for each member.
type Visitor<'v> = dyn FnMut(ArchiveFile<'_>) -> Result<(), Problem> + 'v;

/// An archive that is open for one walk.
pub struct Archive<'f> {
    pub file: &'f File,
    pub format: ArchiveFormat,
    /// The walk has found a tar archive in the stream.
    pub is_tar: bool,
    /// The sum of the sizes that the members so far declare.
    declared_bytes: u64,
}

impl<'f> Archive<'f> {
    pub fn new(file: &'f File, format: ArchiveFormat) -> Archive<'f> {
        Archive { file, format, is_tar: false, declared_bytes: 0 }
    }

    /// Calls `visit` for each regular file. Only a return without an error vouches for the content
    /// that `visit` has seen. `visit` must consume or refuse the only file of a plain stream,
    /// whose size no header limits.
    fn walk(&mut self, visit: &mut Visitor<'_>) -> Result<(), Problem> {
        let mut file = self.file;
        file.rewind()?;
        let source = BufReader::with_capacity(BUFFER_LEN, file);
        match self.format {
            ArchiveFormat::Zip => self.walk_zip(visit),
            ArchiveFormat::Gzip => {
                // A gzip header does not state the size.
                self.walk_stream(Gzip::new(source), 0, visit)
            }
            ArchiveFormat::Zstd => {
                let mut stream = Zstd::new(source);
                let min_len = stream.start_frame()?.unwrap_or(0);
                self.walk_stream(stream, min_len, visit)
            }
        }
    }

    /// Counts a member of `len` bytes against the limit, before it is read.
    fn count_toward_limit(&mut self, len: u64) -> Result<(), Problem> {
        // The header is added so that empty members count too.
        self.declared_bytes = self.declared_bytes.saturating_add(len).saturating_add(TAR_HEADER);
        if self.declared_bytes > LIMIT {
            return Err(Problem::TooLarge);
        }
        Ok(())
    }

    fn walk_stream(
        &mut self,
        mut stream: impl Read,
        min_len: u64,
        visit: &mut Visitor<'_>,
    ) -> Result<(), Problem> {
        let mut head = Vec::new();
        stream.by_ref().take(TAR_HEADER).read_to_end(&mut head)?;
        self.is_tar = head.get(TAR_MAGIC) == Some(b"ustar");
        let mut content = head.as_slice().chain(stream);
        if self.is_tar {
            return self.walk_tar(content, visit);
        }
        self.count_toward_limit(min_len)?;
        visit(ArchiveFile { name: String::new(), min_len, content: &mut content })
    }

    fn walk_tar(&mut self, stream: impl Read, visit: &mut Visitor<'_>) -> Result<(), Problem> {
        let bytes_left = &Cell::new(MAX_TAR_HEADERS);
        let mut archive = tar::Archive::new(Budgeted { stream, bytes_left });
        for entry in archive.entries()? {
            let mut entry = entry?;
            let len = entry.size();
            let kind = entry.header().entry_type();
            let headers_len = MAX_TAR_HEADERS - bytes_left.get();
            self.count_toward_limit(len.saturating_add(headers_len))?;

            // The budget is for headers only: `take` limits the content.
            bytes_left.set(u64::MAX);
            let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
            let mut content = entry.by_ref().take(len);
            if kind.is_file() || kind.is_gnu_sparse() {
                visit(ArchiveFile { name, min_len: len, content: &mut content })?;
            }
            read_to_sink(&mut content)?;
            if content.limit() > 0 {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
            bytes_left.set(MAX_TAR_HEADERS);
        }
        // The checksum of the stream follows the end of the archive.
        read_to_sink(&mut archive.into_inner())
    }

    fn walk_zip(&mut self, visit: &mut Visitor<'_>) -> Result<(), Problem> {
        let mut buffer = vec![0; RECOMMENDED_BUFFER_SIZE];
        let archive =
            ZipArchive::from_file(self.file.try_clone()?, &mut buffer).map_err(io::Error::other)?;
        let mut records = archive.entries(&mut buffer);
        let mut count = 0;
        while let Some(record) = records.next_entry().map_err(io::Error::other)? {
            count += 1;
            let name = String::from_utf8_lossy(record.file_path().as_ref()).into_owned();
            let min_len = record.uncompressed_size_hint();
            self.count_toward_limit(min_len.max(record.compressed_size_hint()))?;
            if record.is_dir() {
                continue;
            }
            let entry = archive.get_entry(record.wayfinder()).map_err(io::Error::other)?;
            let unsupported = |how: &str| {
                Problem::Unsupported(format!("has {}, which is {how}", visible::line(&name)))
            };
            if record.flags().is_encrypted() {
                return Err(unsupported("encrypted"));
            }
            let decoded: Box<dyn Read> = match record.compression_method() {
                CompressionMethod::STORE => Box::new(entry.reader()),
                CompressionMethod::DEFLATE => Box::new(DeflateDecoder::new(entry.reader())),
                _ => return Err(unsupported("compressed with another method than deflate")),
            };
            // This reader fails as soon as the content exceeds its declared size.
            let mut content = entry.verifying_reader(decoded);
            visit(ArchiveFile { name, min_len, content: &mut content })?;
            read_to_sink(&mut content)?;
        }
        if count < archive.entries_hint() {
            return Err(io::Error::other("files are missing from its directory").into());
        }
        Ok(())
    }
}

/// Returns true for a name such as `member/wal/0000000000000000-0000000000000000.wal`.
fn is_wal_segment(name: &str) -> bool {
    let file = name.rsplit('/').next().unwrap_or_default();
    file.strip_suffix(".wal")
        .and_then(|stem| stem.split_once('-'))
        .is_some_and(|(sequence, index)| sequence.len() == 16 && index.len() == 16)
}

/// Returns the bytes in use of the database that starts with `head`, which is 0 if its meta pages
/// are damaged. Returns `None` for another kind of file.
fn database_size(head: &[u8]) -> Option<u64> {
    match Metas::find(head) {
        Ok(metas) => {
            let current = metas.current().and_then(|slot| metas.get(slot));
            Some(current.and_then(|meta| meta.bytes_in_use()).unwrap_or(0))
        }
        Err(
            OpenError::Empty
            | OpenError::NotBolt
            | OpenError::NeverInitialised
            | OpenError::MetasLost { .. },
        ) => None,
        Err(_) => Some(0),
    }
}

fn read_to_sink(content: &mut impl Read) -> Result<(), Problem> {
    io::copy(content, &mut io::sink())?;
    Ok(())
}

/// A stream that fails after a number of bytes, which its owner can change while it is read.
struct Budgeted<'a, R> {
    stream: R,
    bytes_left: &'a Cell<u64>,
}

impl<R: Read> Read for Budgeted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.stream.read(buffer)?;
        let bytes_left = self.bytes_left.get().checked_sub(len as u64).ok_or_else(|| {
            let reason = format!(
                "has more than {} MiB outside of its files, the most that boltfs skips",
                MAX_TAR_HEADERS >> 20
            );
            io::Error::new(io::ErrorKind::Unsupported, reason)
        })?;
        self.bytes_left.set(bytes_left);
        Ok(len)
    }
}

// Writes the one database of an archive to an unnamed file in the temporary directory.

/// The unit of writing, in bytes. The first chunk has both meta pages of any usual page size.
const CHUNK: u64 = 256 << 10;

/// The archive that was unpacked last, and its database. A command may open its database more than
/// once, and nothing writes to the unpacked file.
static LAST_UNPACKED: Mutex<Option<(LastWrite, File)>> = Mutex::new(None);

/// Unpacks the database in `archive`, which was opened at `path`, to an unnamed file with mode
/// 0600. The member is recognized by its content, whatever its name.
pub fn unpack(archive: &File, format: ArchiveFormat, path: &Path) -> Result<File> {
    let stamp = LastWrite::of(archive);
    let cached =
        LAST_UNPACKED.lock().take().filter(|(cached_stamp, _)| Some(*cached_stamp) == stamp);
    let mut walker = Archive::new(archive, format);
    let database = match cached {
        Some((_, file)) => file,
        None => find_database(&mut walker, path).map_err(|e| {
            if matches!(e, Problem::Damaged(_)) {
                super::read_errors::probe(archive);
            }
            e.explain(path, &unpack_command(&walker, path, &e))
        })?,
    };
    // A mount shows the time of its database.
    if let Ok(time) = archive.metadata().and_then(|metadata| metadata.modified()) {
        let _ = database.set_modified(time);
    }
    *LAST_UNPACKED.lock() = stamp.zip(database.try_clone().ok());
    Ok(database)
}

/// The findings in the members of an archive that were visited so far.
#[derive(Default)]
struct DatabaseSearch {
    /// The name and the unpacked file of the database.
    extracted: Option<(String, File)>,
    /// The name of the first member that is an archive itself.
    nested_archive: Option<String>,
}

impl DatabaseSearch {
    fn visit(&mut self, member: ArchiveFile<'_>) -> Result<(), Problem> {
        if is_wal_segment(&member.name) {
            return Err(Problem::DataDirectory);
        }

        let mut head = Vec::new();
        member.content.take(CHUNK).read_to_end(&mut head)?;
        let Some(bytes_in_use) = database_size(&head) else {
            if ArchiveFormat::from_magic(&head).is_some()
                || has_archive_name(Path::new(&member.name))
            {
                self.nested_archive.get_or_insert(member.name);
            }
            return Ok(());
        };
        if let Some((first_name, _)) = self.extracted.take() {
            return Err(Problem::Several([first_name, member.name]));
        }
        let name = member.name.clone();
        let file = extract_member(head, member, bytes_in_use)?;
        self.extracted = Some((name, file));
        Ok(())
    }
}

fn find_database(archive: &mut Archive<'_>, path: &Path) -> Result<File, Problem> {
    let mut search = DatabaseSearch::default();
    let walked = archive.walk(&mut |member| search.visit(member));
    // A Zstandard frame need not have a checksum, so even a successful walk can have read a mark.
    if let Some(offset) = first_mark(archive.file) {
        return Err(Problem::Marked(offset));
    }
    walked?;
    let (name, file) = search.extracted.ok_or(Problem::NoDatabase)?;
    if let Some(nested) = search.nested_archive {
        logging::warn(format!(
            "reading {} in {}; archives inside it, such as {}, are not searched",
            visible::line(&name),
            path.maybe_quote(),
            visible::line(&nested)
        ));
    }
    Ok(file)
}

/// Writes `chunk` and the rest of `member` to an unnamed file. Chunks of zeros become holes.
fn extract_member(
    mut chunk: Vec<u8>,
    member: ArchiveFile<'_>,
    bytes_in_use: u64,
) -> Result<File, Problem> {
    let needed = member.min_len.max(bytes_in_use);
    if needed > LIMIT {
        return Err(Problem::TooLarge);
    }
    signals::survive_limits();
    let place = std::env::temp_dir().join(format!("boltfs-unpacked-{}", std::process::id()));
    let file = create_unnamed_file(&place).map_err(Problem::Unwritable)?;
    let disk = rustix::fs::fstatvfs(&file);
    let free = disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
    if needed > free {
        return Err(Problem::NoSpace { needed, free });
    }
    let room = Room::within_memory(&place);
    room.verify(bytes_in_use).map_err(Problem::Unwritable)?;
    let zeros = vec![0; CHUNK as usize];
    let mut len = 0;
    while !chunk.is_empty() {
        if chunk != zeros {
            room.take(chunk.len() as u64).map_err(Problem::Unwritable)?;
            file.write_all_at(&chunk, len).map_err(Problem::Unwritable)?;
        }
        len += chunk.len() as u64;
        if len > LIMIT {
            return Err(Problem::TooLarge);
        }
        chunk.clear();
        member.content.take(CHUNK).read_to_end(&mut chunk)?;
    }
    file.set_len(len).map_err(Problem::Unwritable)?;
    Ok(file)
}

/// Creates a file with mode 0600. On a file system without `O_TMPFILE` it loses its name at once.
fn create_unnamed_file(place: &Path) -> io::Result<File> {
    NewFile::start(place)?.file().try_clone()
}

// The shell command that unpacks an archive, also a truncated one, as far as possible.

/// The start of the header before each member of a zip archive.
const LOCAL_HEADER: &[u8] = b"PK\x03\x04";
/// The size of that header without the name and the extra field, in bytes.
const LOCAL_HEADER_LEN: usize = 30;
/// The compression methods of zip.
const STORED: usize = 0;
const DEFLATED: usize = 8;
/// The number of bytes by which a member is recognized as a database: one meta page.
const HEAD_LEN: usize = 512;

/// Returns the command that unpacks `archive`, which is at `path` and has `problem`, into the new
/// directory `unpacked`.
fn unpack_command(archive: &Archive<'_>, path: &Path, problem: &Problem) -> String {
    let shown = path.maybe_quote();
    let mark = if let Problem::Marked(offset) = problem { Some(*offset) } else { None };
    let read_by = |filter: &str| match mark {
        Some(mark) => pipe_start(path, mark, filter),
        None => format!("{filter} <{shown}"),
    };
    // Without --long, zstd has the same limit on the window as boltfs.
    let zstd = read_by("zstd -dc --long=31");
    // The decoder yields nothing before its window is full, so the content may be unknown.
    let name = path.to_string_lossy();
    let has_tar_name = name.ends_with(".tar.zst") || name.ends_with(".tzst");
    let command = match archive.format {
        ArchiveFormat::Gzip if archive.is_tar => read_by("tar -xzf - -C unpacked"),
        ArchiveFormat::Gzip => format!("{} >unpacked/db", read_by("gzip -dc")),
        ArchiveFormat::Zstd if archive.is_tar || has_tar_name => {
            format!("{zstd} | tar -xf - -C unpacked")
        }
        ArchiveFormat::Zstd => format!("{zstd} >unpacked/db"),
        // unzip needs the directory at the end of the file. bsdtar does not, but is rarely there.
        ArchiveFormat::Zip if matches!(problem, Problem::Damaged(_) | Problem::Marked(_)) => {
            zip_database_command(archive, path, read_by)
                .unwrap_or_else(|| read_by("bsdtar -xf - -C unpacked"))
        }
        ArchiveFormat::Zip => format!("unzip {shown} -d unpacked"),
    };
    format!("mkdir unpacked && {command}")
}

/// Returns the command that cuts the database out of a zip archive. Returns `None` if the archive
/// has no database, several, or a WAL. `read_by` makes the archive the input of a command.
fn zip_database_command(
    archive: &Archive<'_>,
    path: &Path,
    read_by: impl Fn(&str) -> String,
) -> Option<String> {
    let file = DbFile::from_file(archive.file.try_clone().ok()?, path);
    let bytes = file.map().ok()?;
    let mut database = None;
    let mut from = 0;
    while let Some(member) = ZipMember::next(&bytes, from) {
        from = member.data.saturating_add(member.len);
        let is_database = member.is_database(&bytes);
        if member.is_wal || (is_database && database.is_some()) {
            return None;
        }
        if is_database {
            database = Some(member);
        }
    }
    let member = database?;
    // gzip reads a deflated member of a zip archive, if the input starts with its header.
    let (start, filter) = match (member.method, member.len) {
        (DEFLATED, _) => (member.header, " | gzip -dc".to_owned()),
        (_, 0) => (member.data, String::new()),
        (_, len) => (member.data, format!(" | head -c {len}")),
    };
    let tail = read_by(&format!("tail -c +{}", start + 1));
    Some(format!("{tail}{filter} >unpacked/db"))
}

/// A member of a zip archive, as its own header describes it. Offsets are in the archive.
struct ZipMember {
    header: usize,
    data: usize,
    /// The compressed size; 0 if the header omits it.
    len: usize,
    method: usize,
    is_wal: bool,
}

impl ZipMember {
    /// Finds the first header at or after the offset `from`.
    fn next(archive: &[u8], from: usize) -> Option<ZipMember> {
        let mut windows = archive.get(from..)?.windows(LOCAL_HEADER.len());
        let header = from + windows.position(|bytes| bytes == LOCAL_HEADER)?;
        let (fields, rest) = archive.get(header..)?.split_first_chunk::<LOCAL_HEADER_LEN>()?;
        let field = |at: usize| usize::from(u16::from_le_bytes([fields[at], fields[at + 1]]));
        let (method, name_len, extra_len) = (field(8), field(26), field(28));
        let len = field(18) | field(20) << 16;
        let name = rest.get(..name_len).unwrap_or_default();
        Some(ZipMember {
            header,
            data: header + LOCAL_HEADER_LEN + name_len + extra_len,
            // The highest value refers to the extra field.
            len: if len == u32::MAX as usize { 0 } else { len },
            method,
            is_wal: str::from_utf8(name).is_ok_and(is_wal_segment),
        })
    }

    fn is_database(&self, archive: &[u8]) -> bool {
        let data = archive.get(self.data..).unwrap_or_default();
        let mut head = [0; HEAD_LEN];
        let read = match self.method {
            STORED => { data }.read_exact(&mut head),
            DEFLATED => bufread::DeflateDecoder::new(data).read_exact(&mut head),
            _ => return false,
        };
        read.is_ok() && database_size(&head).is_some()
    }
}
