//! Walks the files of an archive, and reads each to its end, so that its checksum is verified.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek};
use std::ops::Range;

use flate2::read::DeflateDecoder;
use rawzip::{CompressionMethod, RECOMMENDED_BUFFER_SIZE, ZipArchive};

use super::stream::{Gzip, Zstd};
use super::{ArchiveFormat, LIMIT_GIB, Problem};
use crate::bolt::{Metas, OpenError};
use crate::host::text::visible;

/// The most bytes that an archive may unpack to.
pub const LIMIT: u64 = LIMIT_GIB << 30;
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
pub struct ArchiveFile<'a> {
    /// The path in the archive; empty for the only file of a gzip or Zstandard stream.
    pub name: String,
    /// A lower bound of the size in bytes, at most [`LIMIT`].
    pub min_len: u64,
    /// The content. The part that a visitor leaves is skipped.
    pub content: &'a mut dyn Read,
}

/// A function that is called for each member.
pub type Visitor<'v> = dyn FnMut(ArchiveFile<'_>) -> Result<(), Problem> + 'v;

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
        Archive {
            file,
            format,
            is_tar: false,
            declared_bytes: 0,
        }
    }

    /// Calls `visit` for each regular file. Only a return without an error vouches for the content
    /// that `visit` has seen. `visit` must consume or refuse the only file of a plain stream,
    /// whose size no header limits.
    pub fn walk(&mut self, visit: &mut Visitor<'_>) -> Result<(), Problem> {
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
        self.declared_bytes = self
            .declared_bytes
            .saturating_add(len)
            .saturating_add(TAR_HEADER);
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
        visit(ArchiveFile {
            name: String::new(),
            min_len,
            content: &mut content,
        })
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
                visit(ArchiveFile {
                    name,
                    min_len: len,
                    content: &mut content,
                })?;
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
            let entry = archive
                .get_entry(record.wayfinder())
                .map_err(io::Error::other)?;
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
            visit(ArchiveFile {
                name,
                min_len,
                content: &mut content,
            })?;
            read_to_sink(&mut content)?;
        }
        if count < archive.entries_hint() {
            return Err(io::Error::other("files are missing from its directory").into());
        }
        Ok(())
    }
}

/// Returns true for a name such as `member/wal/0000000000000000-0000000000000000.wal`.
pub fn is_wal_segment(name: &str) -> bool {
    let file = name.rsplit('/').next().unwrap_or_default();
    file.strip_suffix(".wal")
        .and_then(|stem| stem.split_once('-'))
        .is_some_and(|(sequence, index)| sequence.len() == 16 && index.len() == 16)
}

/// Returns the bytes in use of the database that starts with `head`, which is 0 if its meta pages
/// are damaged. Returns `None` for another kind of file.
pub fn database_size(head: &[u8]) -> Option<u64> {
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
        let bytes_left = self
            .bytes_left
            .get()
            .checked_sub(len as u64)
            .ok_or_else(|| {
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
