//! The shell command that unpacks an archive, also a truncated one, as far as possible.

use std::io::Read;
use std::path::Path;

use flate2::bufread::DeflateDecoder;
use os_display::Quotable;

use super::members::{Archive, database_size, is_wal_segment};
use super::{ArchiveFormat, Problem};
use crate::bolt::{DbFile, Disk};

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
pub fn command(archive: &Archive<'_>, path: &Path, problem: &Problem) -> String {
    let shown = path.maybe_quote();
    // Without --long, zstd has the same limit on the window as boltfs.
    let zstd = format!("zstd -dc --long=31 {shown}");
    // The decoder yields nothing before its window is full, so the content may be unknown.
    let name = path.to_string_lossy();
    let has_tar_name = name.ends_with(".tar.zst") || name.ends_with(".tzst");
    let command = match archive.format {
        ArchiveFormat::Gzip if archive.is_tar => format!("tar -xf {shown} -C unpacked"),
        ArchiveFormat::Gzip => format!("gzip -dc <{shown} >unpacked/db"),
        ArchiveFormat::Zstd if archive.is_tar || has_tar_name => {
            format!("{zstd} | tar -xf - -C unpacked")
        }
        ArchiveFormat::Zstd => format!("{zstd} >unpacked/db"),
        // unzip needs the directory at the end of the file. bsdtar does not, but is rarely there.
        ArchiveFormat::Zip if matches!(problem, Problem::Damaged(_)) => {
            zip_database_command(archive, path)
                .unwrap_or_else(|| format!("bsdtar -xf - -C unpacked <{shown}"))
        }
        ArchiveFormat::Zip => format!("unzip {shown} -d unpacked"),
    };
    format!("mkdir unpacked && {command}")
}

/// Returns the command that cuts the database out of a zip archive. Returns `None` if the archive
/// has no database, several, or a WAL.
fn zip_database_command(archive: &Archive<'_>, path: &Path) -> Option<String> {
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
    let shown = path.maybe_quote();
    let first_byte = start + 1;
    Some(format!(
        "tail -c +{first_byte} {shown}{filter} >unpacked/db"
    ))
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
        let (fields, rest) = archive
            .get(header..)?
            .split_first_chunk::<LOCAL_HEADER_LEN>()?;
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
            DEFLATED => DeflateDecoder::new(data).read_exact(&mut head),
            _ => return false,
        };
        read.is_ok() && database_size(&head).is_some()
    }
}
