//! The owner of a data directory on which etcd has never run. No file there shows etcd's user, so
//! the owner is that of the source, and the report says how to change it.

use std::fs::{self, DirBuilder, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use super::source::RestoreSource;
use super::write::Installed;
use crate::etcd::directory::DataDir;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

/// A data directory that was created for a restore, and then its new parents. They are removed on
/// drop if they are still empty.
pub(super) struct CreatedDirectory(Vec<PathBuf>);

impl CreatedDirectory {
    /// Creates the directory around `member` if there is none, with the owner of `source`.
    pub fn for_member(member: &Path, source: &RestoreSource) -> Result<CreatedDirectory> {
        let Some(directory) = member.parent().filter(|directory| !directory.exists()) else {
            return Ok(CreatedDirectory(Vec::new()));
        };
        let shown = directory.maybe_quote();
        let to_failure = |e: io::Error| {
            let what = format!("{shown} cannot be made: {e}");
            Failure::new(what, "give a directory that you can write to")
        };
        let owner = owner_of(source).map_err(to_failure)?;
        let missing = directory.ancestors().take_while(|path| !path.exists());
        let created = CreatedDirectory(missing.map(Path::to_owned).collect());
        create_parents(directory).map_err(to_failure)?;
        DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(to_failure)?;
        if let Err(e) = chown(directory, Some(owner.uid()), Some(owner.gid())) {
            log::debug!("{shown} keeps its owner: {e}");
        }
        Ok(created)
    }
}

impl Drop for CreatedDirectory {
    fn drop(&mut self) {
        for directory in &self.0 {
            let _ = fs::remove_dir(directory);
        }
    }
}

/// Creates the missing parents of `directory`. etcd's user must pass them, whatever the umask is.
fn create_parents(directory: &Path) -> io::Result<()> {
    let parents: Vec<_> = directory.ancestors().skip(1).collect();
    for parent in parents.into_iter().rev().filter(|parent| !parent.exists()) {
        fs::create_dir_all(parent)?;
        fs::set_permissions(parent, Permissions::from_mode(0o755))?;
    }
    Ok(())
}

/// Returns the metadata of the file in `source` that most likely belongs to etcd's user.
fn owner_of(source: &RestoreSource) -> io::Result<Metadata> {
    match &source.origin {
        Some(origin) => origin.wal().metadata().or_else(|_| origin.member().metadata()),
        None => source.opened.file.file().metadata(),
    }
}

/// Adds the command that gives the new `target` to etcd's user. That is a warning if `target` has
/// not got the owner of `source`.
pub(super) fn advise_chown(target: &DataDir, source: &RestoreSource, installed: &mut Installed) {
    let mut command = format!("chown -R USER: {}", target.root().maybe_quote());
    if let Some(wal) = &installed.layout.separate_wal {
        command.push_str(&format!(" {}", wal.maybe_quote()));
    }
    let text = "if etcd runs as a user who does not own the new files, run";
    match (owner_of(source), target.member().metadata()) {
        (Ok(old), Ok(new)) if old.uid() == new.uid() => {
            installed.message.notes.push(Note::fact(text).run(command));
        }
        _ => installed.warn([Note::warning(text).run(command)]),
    }
}
