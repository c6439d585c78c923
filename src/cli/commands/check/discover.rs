//! Finds the bbolt files below a directory by their content.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use crate::bolt::meta::{META_LEN, MIN_PAGE_SIZE, Meta};
use crate::bolt::page::{BRANCH, FREELIST, HEADER, Header, LEAF};
use crate::etcd::directory::database_in;
use crate::store::database::archive::{ArchiveFormat, has_archive_name};
use crate::store::database::read_errors;

/// The page sizes at which a file without a first meta page is recognized.
const PAGE_SIZES: [u64; 3] = [4096, 16384, 65536];
/// Number of pages after the meta pages whose headers are read.
const PROBED_PAGES: u64 = 4;
/// Number of those pages that must have a valid header with their own page ID.
const MIN_VALID_HEADERS: u32 = 2;

/// A result of the search.
#[derive(Debug)]
pub enum Discovered {
    /// A file with a valid meta page, a `*.db` or `*.bolt` that starts with zeros, or a file that
    /// the user has named.
    Database(PathBuf),
    /// A file with bbolt's pages, and no valid meta page.
    WithoutMetaPages(PathBuf),
    /// A compressed file or an archive in a directory, which may hold no database.
    Archive(PathBuf),
    /// An etcd data directory.
    DataDirectory(PathBuf),
    /// A file or directory that may hide a database.
    Unreadable(PathBuf, io::Error),
}

/// Returns the files among `paths`, and the databases below the directories, in the order of their
/// names. Symbolic links in directories are not followed. The copies that a repair has kept
/// (`NAME.old-DATE`) are left out.
pub fn databases(paths: &[PathBuf]) -> Vec<Discovered> {
    let mut discovered = Vec::new();
    let mut seen_dirs = HashSet::new();
    for path in paths {
        if !path.is_dir() {
            let classified = classify(path).ok().flatten();
            discovered.push(classified.unwrap_or_else(|| Discovered::Database(path.clone())));
            continue;
        }
        // With the trailing slash, a symbolic link that the user has named is followed.
        let mut to_visit = vec![path.join("")];
        while let Some(path) = to_visit.pop() {
            match visit(&path, &mut seen_dirs, &mut to_visit) {
                Ok(Some(result)) => discovered.push(result),
                Ok(None) => {}
                // A running application removes files at any time.
                Err(e) if e.kind() == io::ErrorKind::NotFound => {}
                Err(e) => discovered.push(Discovered::Unreadable(path, e)),
            }
        }
    }
    discovered
}

/// Classifies the file at `path`, or adds the entries of the directory to `to_visit`. `seen_dirs`
/// has the device and inode number of each visited directory.
fn visit(
    path: &Path,
    seen_dirs: &mut HashSet<(u64, u64)>,
    to_visit: &mut Vec<PathBuf>,
) -> io::Result<Option<Discovered>> {
    let metadata = path.symlink_metadata()?;
    let is_archive = || File::open(path).is_ok_and(|file| ArchiveFormat::of(&file).is_some());
    if metadata.is_file() && is_archive() {
        return Ok(Some(Discovered::Archive(path.to_owned())));
    }
    // The check says why `backup.db.xz`, or an empty `backup.db.gz`, cannot be read.
    if metadata.is_file()
        && has_archive_name(path)
        && has_database_extension(&path.with_extension(""))
    {
        return Ok(Some(Discovered::Database(path.to_owned())));
    }
    if metadata.is_file() && metadata.len() >= u64::from(MIN_PAGE_SIZE) {
        return classify(path);
    }
    // A bind mount can lead to a directory a second time.
    if !metadata.is_dir() || !seen_dirs.insert((metadata.dev(), metadata.ino())) {
        return Ok(None);
    }
    if database_in(path).is_some() {
        return Ok(Some(Discovered::DataDirectory(path.to_owned())));
    }
    let mut entries = fs::read_dir(path)?
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<io::Result<Vec<_>>>()?;
    entries.retain(|entry| !is_kept_original(entry));
    // Descending, because `to_visit` is a stack.
    entries.sort_unstable_by(|a, b| b.cmp(a));
    to_visit.extend(entries);
    Ok(None)
}

fn has_database_extension(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "db" || end == "bolt")
}

fn is_kept_original(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let date = name.rsplit_once(".old-").map(|(_, date)| date);
    date.is_some_and(|date| date.starts_with(|c: char| c.is_ascii_digit()) && date.contains('T'))
}

/// Returns `None` if the file at `path` is not a bbolt database.
fn classify(path: &Path) -> io::Result<Option<Discovered>> {
    if !path.is_file() {
        return Ok(None);
    }
    read_errors::read_with(path, |file| classify_file(path, file))
}

fn classify_file(path: &Path, file: &File) -> io::Result<Option<Discovered>> {
    let len = file.metadata()?.len();
    if Meta::read(&read_head(file, len, 0)?).is_ok() {
        return Ok(Some(Discovered::Database(path.to_owned())));
    }
    // Without the first meta page, the page size is unknown.
    for page_size in PAGE_SIZES.into_iter().filter(|&page_size| len.is_multiple_of(page_size)) {
        if let Ok(second_meta) = Meta::read(&read_head(file, len, page_size)?)
            && u64::from(second_meta.page_size) == page_size
        {
            return Ok(Some(Discovered::Database(path.to_owned())));
        }
        if has_page_headers(file, len, page_size)? {
            return Ok(Some(Discovered::WithoutMetaPages(path.to_owned())));
        }
    }
    if has_database_extension(path) && read_head(file, len, 0)?.iter().all(|&byte| byte == 0) {
        // A power failure can leave nothing but the name and the length.
        return Ok(Some(Discovered::Database(path.to_owned())));
    }
    Ok(None)
}

/// Returns true if the first pages after the meta pages look like bbolt's. `file` has `len` bytes.
///
/// For example, leaf headers with the IDs 2 and 3 at the offsets 8,192 and 12,288 show a database
/// with pages of 4,096 bytes. The test misses a database in which one large value fills the pages
/// 2 to 5, because overflow pages have no header.
fn has_page_headers(file: &File, len: u64, page_size: u64) -> io::Result<bool> {
    let mut valid_headers = 0;
    for pgid in 2..2 + PROBED_PAGES {
        if let Some(header) = Header::read(&read_head(file, len, pgid * page_size)?)
            && header.id == pgid
            && [BRANCH, LEAF, FREELIST].contains(&header.flags)
        {
            valid_headers += 1;
        }
    }
    Ok(valid_headers >= MIN_VALID_HEADERS)
}

/// Reads the start of the page at `offset`. Returns zeros if `file`, of `len` bytes, is too short.
fn read_head(file: &File, len: u64, offset: u64) -> io::Result<[u8; HEADER + META_LEN]> {
    let mut head = [0; HEADER + META_LEN];
    if offset + head.len() as u64 <= len {
        file.read_exact_at(&mut head, offset)?;
    }
    Ok(head)
}
