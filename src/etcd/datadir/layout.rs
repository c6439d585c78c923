//! The locations of the parts of a new `member`. Each stays on the disk of the part it replaces.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use os_display::Quotable;

use super::wal_files::WalFiles;
use crate::etcd::directory::{DEBIAN_NAME, DataDir};
use crate::fs::database::directory::verify_writable;
use crate::host::failure::{Failure, Result};
use crate::host::mount::mountinfo;

const WORK_ON_COPY_ADVICE: &str = "To look only, add -r. To edit, work on a copy of the data \
    directory (cp -aL), or add --output FILE.";

/// The directories that a commit or a restore replaces.
#[derive(Debug, Clone)]
pub struct Layout {
    /// The directory `member`, without symbolic links.
    pub member: PathBuf,
    /// The WAL directory, without symbolic links, if it lies outside of `member`.
    pub separate_wal: Option<PathBuf>,
    /// The content of `member/wal`, if that is a symbolic link to the separate WAL directory.
    pub wal_link: Option<PathBuf>,
}

impl Layout {
    /// Resolves the parts of `directory`, and verifies that they can be replaced. Neither `member`
    /// nor the WAL need exist yet.
    ///
    /// # Errors
    /// A part is a mount point, an unsupported link, in use, or in a read-only directory.
    pub fn of(directory: &DataDir) -> Result<Layout> {
        directory.refuse_deleted_files()?;
        let member = directory.member().to_owned();
        let wal = resolve_wal_dir(directory.wal(), &member)?;
        let separate_wal = (!wal.starts_with(&member)).then(|| wal.clone());

        if member.starts_with(&wal) {
            return Err(Failure::new(
                format!("the WAL directory {} contains member", wal.maybe_quote()),
                "Give a directory that holds the *.wal files alone, as etcd's --wal-dir.",
            ));
        }
        for link in [&member, &directory.snap(), &directory.database()] {
            if link.is_symlink() {
                let link = link.maybe_quote();
                let what = format!("{link} is a symbolic link, which a new member would not keep");
                return Err(Failure::new(what, WORK_ON_COPY_ADVICE));
            }
        }
        for part in [&member, &directory.snap(), &directory.database(), &wal] {
            if is_mount_point(part) {
                let part = part.maybe_quote();
                let what = format!("{part} is a mount point, so it cannot be replaced in one step");
                return Err(Failure::new(what, WORK_ON_COPY_ADVICE));
            }
        }
        for replaced in separate_wal.iter().chain([&member]) {
            verify_replaceable(replaced)?;
        }

        let files = WalFiles::open(&wal).ok();
        if files.as_ref().is_some_and(|files| files.is_in_use) {
            return Err(directory.in_use());
        }
        let mut wal_link = None;
        if separate_wal.is_some() {
            verify_not_shared(directory, &wal, files.and_then(|files| files.changed))?;
            let link = member.join("wal");
            if let Ok(content) = fs::read_link(&link) {
                let points_to_wal = link.canonicalize().is_ok_and(|target| target == wal);
                wal_link = Some(if points_to_wal { content } else { wal });
            }
        }
        Ok(Layout {
            wal_link,
            member,
            separate_wal,
        })
    }
}

impl DataDir {
    /// Refuses to create a `member` in Debian's `/var/lib/etcd`, where etcd would ignore it.
    ///
    /// # Errors
    /// This directory has no `member`, and contains the data directory `default`.
    pub fn refuse_debian_parent(&self) -> Result<()> {
        let root = self.root();
        let inner = root.join(DEBIAN_NAME);
        if self.member().exists() || DataDir::find(&inner).is_none() {
            return Ok(());
        }
        Err(Failure::new(
            format!(
                "{} is not an etcd data directory, but contains one",
                root.maybe_quote()
            ),
            format!(
                "To create a second one there, add --force. Otherwise give: {}",
                inner.maybe_quote()
            ),
        ))
    }
}

/// Protects the WAL of the original when a copy of a data directory is edited: `cp -a` copies the
/// link `member/wal`, not its target. A `member` that was created after the last write to its WAL
/// is a copy, or was moved to another disk.
fn verify_not_shared(
    directory: &DataDir,
    wal: &Path,
    wal_modified: Option<SystemTime>,
) -> Result<()> {
    let member = directory.member();
    let member_created = fs::metadata(member).and_then(|metadata| metadata.created());
    let looks_like_copy = match (member_created, wal_modified) {
        (Ok(created), Some(modified)) => created > modified,
        _ => false,
    };
    if !looks_like_copy {
        return Ok(());
    }
    let shown = member.maybe_quote();
    let wal = wal.maybe_quote();
    let what = format!(
        "{shown} looks like a copy, and the WAL in {wal}, which a commit replaces, may still be \
         that of the original"
    );
    if directory.wal() != member.join("wal") {
        log::warn!("{what}. If so, copy the WAL too, and give that copy as --wal-dir");
        return Ok(());
    }
    Err(Failure::new(
        what,
        format!(
            "Copy the data directory with its WAL: cp -aL. If no other directory uses that WAL, \
             add --wal-dir {wal}"
        ),
    ))
}

/// Returns the WAL directory without symbolic links. Its last component need not exist.
fn resolve_wal_dir(wal: &Path, member: &Path) -> Result<PathBuf> {
    let to_failure = |error: std::io::Error| {
        Failure::new(
            format!("the WAL directory {}: {error}", wal.maybe_quote()),
            "Mount its disk or create it, and try again.",
        )
    };
    match wal.canonicalize() {
        Ok(resolved) if resolved.is_dir() => Ok(resolved),
        Ok(_) => Err(to_failure(std::io::ErrorKind::NotADirectory.into())),
        Err(e) if wal.is_symlink() => Err(to_failure(e)),
        Err(_) if wal.starts_with(member) => Ok(wal.to_owned()),
        Err(e) => match (wal.parent().map(Path::canonicalize), wal.file_name()) {
            (Some(Ok(parent)), Some(name)) => Ok(parent.join(name)),
            _ => Err(to_failure(e)),
        },
    }
}

fn is_mount_point(path: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).ok().map(|metadata| metadata.dev());
    match mountinfo::at(path) {
        Ok(mount) => mount.is_some(),
        // Without the mount table a bind mount goes unnoticed; the rename then fails.
        Err(_) => path.is_dir() && device(path) != path.parent().and_then(device),
    }
}

fn verify_replaceable(path: &Path) -> Result<()> {
    let Some(parent) = path.parent().filter(|parent| parent.exists()) else {
        return Ok(());
    };
    verify_writable(parent).map_err(|e| {
        Failure::new(
            format!(
                "{} is replaced by a new directory, and none can be made in {}: {e}",
                path.maybe_quote(),
                parent.maybe_quote(),
            ),
            "To look only, add -r. To edit, work as a user who may, or add --output FILE.",
        )
    })
}
