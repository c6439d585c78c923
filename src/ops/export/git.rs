//! Detects the empty buckets that Git has dropped from an exported directory.
//!
//! Git stores no empty directories, so `git clone` leaves them out and `git clean -d` removes them.
//! The result looks the same as that of `rmdir`.

use std::ffi::OsStr;
use std::fs;
use std::ops::ControlFlow;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::changes::ExportChange;
use super::exported::ExportedDir;
use crate::fs::overlay::{ChangeKind, Ino, NodeKind};
use crate::fs::vfs::Vfs;
use crate::host::failure::Result;
use crate::host::file::resolve;
use crate::host::text::quote::Quotable;
use crate::ops::direct::path::path_components;

/// Returns a warning for each empty bucket that `changes` delete, if Git manages the directory.
pub fn lost_bucket_warnings(
    exported: &ExportedDir,
    changes: &[ExportChange],
) -> Result<Vec<String>> {
    let removed_paths: Vec<_> = changes
        .iter()
        .filter(|change| change.is_bucket && change.kind == ChangeKind::Deleted)
        .map(|change| Path::new(change.path.trim_end_matches('/')))
        .collect();
    if removed_paths.is_empty() || !is_managed(&exported.directory) {
        return Ok(Vec::new());
    }
    let exported_view = exported.exported_view()?;
    let mut warnings = Vec::new();
    for path in removed_paths {
        if exported.directory.join(path).symlink_metadata().is_ok() {
            continue;
        }
        for bucket in innermost_empty_buckets(&exported_view, path).unwrap_or_default() {
            warnings.push(format!(
                "{}/: this empty bucket is missing (Git drops empty directories); to keep it: \
                 mkdir -p {}",
                bucket.display(),
                exported.directory.join(&bucket).maybe_quote()
            ));
        }
    }
    Ok(warnings)
}

/// Returns the innermost buckets at `path`, if it is a bucket without a key at any depth.
fn innermost_empty_buckets(vfs: &Vfs, path: &Path) -> Option<Vec<PathBuf>> {
    let mut ino = Ino::ROOT;
    for name in path_components(path.as_os_str()) {
        let attr = vfs.lookup(ino, name).ok()?;
        if attr.kind != NodeKind::Directory {
            return None;
        }
        ino = attr.ino;
    }
    let mut innermost = Vec::new();
    let mut stack = vec![(ino, path.to_owned())];
    while let Some((ino, path)) = stack.pop() {
        let len_before = stack.len();
        let mut has_key = false;
        let listed = vfs.readdir(ino, 0, &mut |entry| {
            if entry.attr.kind == NodeKind::File {
                has_key = true;
                return ControlFlow::Break(());
            }
            if entry.name != b"." && entry.name != b".." {
                stack.push((entry.attr.ino, path.join(OsStr::from_bytes(entry.name))));
            }
            ControlFlow::Continue(())
        });
        if has_key || listed.is_err() {
            return None;
        }
        if stack.len() == len_before {
            innermost.push(path);
        }
    }
    Some(innermost)
}

/// Returns true if `directory` is the root of a Git work tree, or has files that Git tracks.
pub fn is_managed(directory: &Path) -> bool {
    let Ok(directory) = resolve::canonical(directory) else {
        return false;
    };
    let root = directory.ancestors().find(|dir| dir.join(".git").exists());
    root.is_some_and(|root| root == directory || is_tracked(root, &directory).unwrap_or(false))
}

/// Searches the index of the work tree at `root`, which lists the tracked paths, for `directory`.
fn is_tracked(root: &Path, directory: &Path) -> Option<bool> {
    let mut git_dir = root.join(".git");
    // In a linked work tree or a submodule, a file names the real directory.
    if let Ok(link) = fs::read_to_string(&git_dir) {
        git_dir = root.join(link.strip_prefix("gitdir:")?.trim());
    }
    let index = fs::read(git_dir.join("index")).ok()?;
    let prefix = directory.strip_prefix(root).ok()?.join("");
    let prefix = prefix.as_os_str().as_bytes();
    Some(index.windows(prefix.len()).any(|bytes| bytes == prefix))
}
