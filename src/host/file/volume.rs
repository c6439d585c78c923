//! Volumes: the sets of files that are stored, encrypted and discarded together.

use std::ffi::OsStr;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::space::{is_file_on_overlay, is_on_overlay};

/// A file system, or its part that fscrypt encrypts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Volume {
    /// The device number, as in `st_dev`.
    pub device: u64,
    is_encrypted: bool,
}

impl Volume {
    /// Returns the volume of the absolute `path`. A path that does not exist has the volume of its
    /// nearest ancestor that does.
    pub fn of(path: &Path) -> Option<Volume> {
        let (path, metadata) = path.ancestors().find_map(|it| Some((it, it.metadata().ok()?)))?;
        // On overlayfs, only directories are sure to have the device number of the overlay.
        if !metadata.is_dir() && is_on_overlay(path) {
            return Volume::of(path.parent()?);
        }
        Some(Volume { device: metadata.dev(), is_encrypted: is_encrypted(rustix::fs::CWD, path) })
    }

    /// Returns the volume of the open `file`, which is at `path` or was deleted from there.
    pub fn of_open(file: &File, path: &Path) -> Option<Volume> {
        let metadata = file.metadata().ok()?;
        if !metadata.is_dir() && is_file_on_overlay(file) {
            return Volume::of(path.parent()?);
        }
        Some(Volume { device: metadata.dev(), is_encrypted: is_encrypted(file, Path::new("")) })
    }
}

/// Returns true if fscrypt encrypts `path`, which is relative to `start`. An empty path means `start`.
#[cfg(target_os = "linux")]
fn is_encrypted(start: impl std::os::fd::AsFd, path: &Path) -> bool {
    use rustix::fs::{AtFlags, StatxAttributes, StatxFlags, statx};

    statx(start, path, AtFlags::EMPTY_PATH, StatxFlags::empty())
        .is_ok_and(|status| status.stx_attributes.contains(StatxAttributes::ENCRYPTED))
}

/// Only Linux has fscrypt.
#[cfg(not(target_os = "linux"))]
fn is_encrypted(_start: impl std::os::fd::AsFd, _path: &Path) -> bool {
    false
}

/// The name of a user's directory of undo records on a volume, without the user ID at its end.
pub const UNDO_DIRECTORY: &str = ".boltfs-undo-";

/// Returns true if `name` belongs to the volume, and not to the application whose data is at its top.
pub fn is_housekeeping(name: &OsStr) -> bool {
    name == "lost+found" || name.as_encoded_bytes().starts_with(UNDO_DIRECTORY.as_bytes())
}
