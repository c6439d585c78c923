//! Guards the buckets of an exported directory that Git manages.
//!
//! Git stores no empty directories. `git clone` leaves them out, `git clean -d` removes them, and
//! `git rm`, `git pull` and `git switch` remove a directory with its last file. The result looks the
//! same as that of `rm -r`, although the user may have meant to delete only keys, or nothing.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use memchr::{memchr, memmem};

use super::changes::ExportChange;
use super::exported::ExportedDir;
use crate::fs::overlay::ChangeKind;
use crate::host::file::resolve;
use crate::host::text::quote::Quotable;

/// Returns the path and a warning for each bucket that `changes` delete, if Git manages the directory.
pub fn deleted_bucket_warnings<'c>(
    exported: &ExportedDir,
    changes: &'c [ExportChange],
) -> Vec<(&'c str, String)> {
    // A directory of etcd's keys is only their prefix.
    if exported.origin.view.keys_only {
        return Vec::new();
    }
    let deleted: Vec<_> = changes
        .iter()
        .filter(|change| change.is_bucket && change.kind == ChangeKind::Deleted)
        .collect();
    if deleted.is_empty() || !is_managed(&exported.directory) {
        return Vec::new();
    }
    let buckets = deleted.into_iter().map(|change| change.path.as_str());
    buckets.map(|bucket| (bucket, describe_deletion(&exported.directory, bucket))).collect()
}

/// Returns the warning about the deleted `bucket` of the export in `directory`.
fn describe_deletion(directory: &Path, bucket: &str) -> String {
    let path = directory.join(bucket.trim_end_matches('/'));
    if path.symlink_metadata().is_ok() {
        return format!("{bucket}: this bucket is deleted, and another entry takes its name");
    }
    format!(
        "{bucket}: this bucket is deleted (Git drops empty directories); to keep it: mkdir -p {}",
        path.maybe_quote()
    )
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
    let mut matches = memmem::find_iter(&index, prefix.as_os_str().as_bytes());
    Some(matches.any(|at| may_start_path(&index, at)))
}

/// Returns false if the offset `at` of Git's `index` lies inside a path, as `files/` does in
/// `old/files/a`. This is known only for version 2, Git's default: there the length of a path is in
/// the last 12 bits before it.
fn may_start_path(index: &[u8], at: usize) -> bool {
    const VERSION_2: &[u8] = b"DIRC\0\0\0\x02";
    const MAX_LEN: u16 = 0xfff;
    if !index.starts_with(VERSION_2) {
        return true;
    }
    let (before, path) = index.split_at(at);
    let stated_len = before.last_chunk().map(|flags| u16::from_be_bytes(*flags) & MAX_LEN);
    stated_len.map(usize::from) == memchr(0, path).map(|len| len.min(MAX_LEN.into()))
}
