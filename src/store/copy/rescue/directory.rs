//! The rescue copy of a directory.
//!
//! A failing disk can drop out at any moment, and a read may have been its last good one. So all
//! entries are examined before the first file is read, and only that pass refuses a source that
//! cannot be opened. Later, such a file is a loss, and the files that are already copied stay.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{
    DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown, symlink,
};
use std::path::{Path, PathBuf};

use super::{
    BLOCK, FileKind, Loss, LostPart, Reader, allocated_len, copy_opened, mark_lost_blocks,
    not_durable, unreadable, unwritable, verify_room,
};
use crate::guard::{self, Consent, rules};
use crate::host::failure::Result;
use crate::host::file::{new_file, rename};

/// The kind of an entry that is copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryKind {
    /// A directory, without its content.
    Directory,
    /// A regular file.
    File(FileKind),
    /// A symbolic link that is not followed.
    Link,
}

/// An entry of a directory that is copied.
#[derive(Debug)]
pub struct Entry {
    /// The path of the original.
    pub source: PathBuf,
    /// The path in the copy; empty for the copy itself.
    pub name: PathBuf,
    /// The way in which the entry is copied.
    pub kind: EntryKind,
}

/// The facts about an [`Entry`] that are read before the content of any file.
enum Examined {
    /// A directory, with its mode and owner.
    Directory(Metadata),
    /// A file with this number of `allocated` bytes.
    File { kind: FileKind, allocated: u64 },
    /// A link to this path.
    Link(PathBuf),
    /// A file or a link that cannot be opened.
    Lost(io::Error),
}

/// Returns true if `error` says that a file is missing or closed to the user. Any other failure to
/// open it is taken for damage.
pub fn is_missing_or_denied(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied)
}

/// Copies the directory that `entries` list, parents first, to the new directory `target`. It gets
/// its name when it is complete and durable.
///
/// # Errors
/// An entry is missing or may not be read, or the copy cannot be written. Without `consent`, the
/// databases must fit before the first read. Nothing is left of the copy.
pub fn copy(entries: &[Entry], target: &Path, consent: Consent) -> Result<Vec<Loss>> {
    let examined = entries.iter().map(|entry| Ok((entry, examine(entry)?)));
    let examined: Vec<_> = examined.collect::<Result<_>>()?;
    guard::verify(rules::NO_ROOM_TO_RESCUE, consent, || {
        // A WAL segment is preallocated, so its copy may need far fewer blocks than it has.
        let database_len = |(_, facts): &(&Entry, Examined)| match facts {
            Examined::File { kind: FileKind::Database, allocated } => *allocated,
            _ => 0,
        };
        verify_room(examined.iter().map(database_len).fold(0, u64::saturating_add), target)
    })?;

    let failed = |e| unwritable(target, &e);
    let partial = new_file::hidden_name(target).map_err(failed)?;
    let _locked = new_file::create_locked_directory(&partial).map_err(failed)?;
    let losses = copy_entries(examined, &partial).and_then(|losses| {
        rename::without_replacing(&partial, target).map_err(failed)?;
        Ok(losses)
    });
    if losses.is_err() {
        let _ = fs::remove_dir_all(&partial);
        return losses;
    }
    let parent = File::open(target.parent().unwrap_or(target));
    parent.and_then(|parent| parent.sync_all()).map_err(|e| not_durable(target, &e))?;
    losses
}

fn examine(entry: &Entry) -> Result<Examined> {
    let source = &entry.source;
    let examined = match entry.kind {
        EntryKind::Directory => fs::metadata(source).map(Examined::Directory),
        EntryKind::Link => fs::read_link(source).map(Examined::Link),
        EntryKind::File(kind) => File::open(source)
            .and_then(|file| file.metadata())
            .map(|metadata| Examined::File { kind, allocated: allocated_len(&metadata) }),
    };
    match examined {
        Ok(examined) => Ok(examined),
        Err(e) if entry.kind == EntryKind::Directory || is_missing_or_denied(&e) => {
            Err(unreadable(source, &e))
        }
        Err(e) => Ok(Examined::Lost(e)),
    }
}

fn copy_entries(entries: Vec<(&Entry, Examined)>, partial: &Path) -> Result<Vec<Loss>> {
    let mut directories: Vec<(PathBuf, Metadata)> = Vec::new();
    let mut losses = Vec::new();
    for (Entry { source, name, .. }, examined) in entries {
        let target = partial.join(name);
        let failed = |e| unwritable(&target, &e);
        let lose = |error| -> Result<Loss> {
            let parent = directories.iter().find(|(path, _)| Some(&**path) == target.parent());
            mark_lost_file(&target, parent.map(|(_, model)| model)).map_err(failed)?;
            Ok(Loss { file: source.clone(), part: LostPart::WholeFile, error })
        };
        match examined {
            Examined::Directory(model) => {
                fs::DirBuilder::new()
                    .recursive(true)
                    .mode(0o700)
                    .create(&target)
                    .map_err(failed)?;
                directories.push((target, model));
            }
            Examined::Link(link) => symlink(link, &target).map_err(failed)?,
            Examined::File { kind, .. } => match Reader::open(source) {
                Ok(reader) => losses.extend(copy_opened(reader, source, kind, &target)?),
                Err(error) => losses.push(lose(error)?),
            },
            Examined::Lost(error) => losses.push(lose(error)?),
        }
    }
    // The mode of a directory may forbid the creation of its files, so it comes last.
    for (target, model) in directories.iter().rev() {
        finish_directory(target, model).map_err(|e| unwritable(target, &e))?;
    }
    Ok(losses)
}

/// Writes one marked block in place of a file that cannot be opened, with the owner of its `parent`
/// if permitted. The file is never omitted: without its last segment, a WAL passes for a complete one.
fn mark_lost_file(target: &Path, parent: Option<&Metadata>) -> io::Result<()> {
    let file = File::options().write(true).create_new(true).mode(0o600).open(target)?;
    file.set_len(BLOCK as u64)?;
    mark_lost_blocks(&file, FileKind::Other, &[0])?;
    let _ = fchown(&file, parent.map(Metadata::uid), parent.map(Metadata::gid));
    file.sync_all()
}

/// Gives `target` the mode and, if permitted, the owner of `model`, and syncs it.
fn finish_directory(target: &Path, model: &Metadata) -> io::Result<()> {
    let directory = File::open(target)?;
    let _ = fchown(&directory, Some(model.uid()), Some(model.gid()));
    directory.set_permissions(fs::Permissions::from_mode(model.mode() & 0o7777))?;
    directory.sync_all()
}
