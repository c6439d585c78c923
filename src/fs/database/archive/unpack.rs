//! Writes the one database of an archive to an unnamed file in the temporary directory.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

use os_display::Quotable;
use parking_lot::Mutex;

use super::members::{Archive, ArchiveFile, LIMIT, database_size, is_wal_segment};
use super::{ArchiveFormat, Problem, by_hand, has_archive_name};
use crate::fs::database::last_write::LastWrite;
use crate::host::failure::Result;
use crate::host::file::new_file::NewFile;
use crate::host::process::signals;
use crate::host::text::visible;

/// The unit of writing, in bytes. The first chunk has both meta pages of any usual page size.
const CHUNK: u64 = 256 << 10;

/// The archive that was unpacked last, and its database. A command may open its database more than
/// once, and nothing writes to the unpacked file.
static LAST_UNPACKED: Mutex<Option<(LastWrite, File)>> = Mutex::new(None);

/// Unpacks the database in `archive`, which was opened at `path`, to an unnamed file with mode
/// 0600. The member is recognized by its content, whatever its name.
///
/// # Errors
/// The archive is truncated or corrupted, has no database or several, has a data directory, or
/// exceeds the size limit or the space of the temporary directory.
pub fn unpack(archive: &File, format: ArchiveFormat, path: &Path) -> Result<File> {
    let stamp = LastWrite::of(archive);
    let cached = LAST_UNPACKED
        .lock()
        .take()
        .filter(|(cached_stamp, _)| Some(*cached_stamp) == stamp);
    let mut walker = Archive::new(archive, format);
    let database = match cached {
        Some((_, file)) => file,
        None => find_database(&mut walker, path)
            .map_err(|e| e.explain(path, &by_hand::command(&walker, path, &e)))?,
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
    archive.walk(&mut |member| search.visit(member))?;
    let (name, file) = search.extracted.ok_or(Problem::NoDatabase)?;
    if let Some(nested) = search.nested_archive {
        log::warn!(
            "reading {} in {}. Archives inside it, such as {}, are not searched for a database",
            visible::line(&name),
            path.maybe_quote(),
            visible::line(&nested)
        );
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
    let file = create_unnamed_file().map_err(Problem::Unwritable)?;
    let disk = rustix::fs::fstatvfs(&file);
    let free = disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
    if needed > free {
        return Err(Problem::NoSpace { needed, free });
    }
    let zeros = vec![0; CHUNK as usize];
    let mut len = 0;
    while !chunk.is_empty() {
        if chunk != zeros {
            file.write_all_at(&chunk, len)
                .map_err(Problem::Unwritable)?;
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
fn create_unnamed_file() -> io::Result<File> {
    let place = std::env::temp_dir().join(format!("boltfs-unpacked-{}", std::process::id()));
    NewFile::start(&place)?.file().try_clone()
}
