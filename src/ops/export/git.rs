//! Guards the buckets of an exported directory that Git manages.
//!
//! Git stores no empty directories. `git clone` leaves them out, `git clean -d` removes them, and
//! `git rm`, `git pull` and `git switch` remove a directory with its last file. The result looks the
//! same as that of `rm -r`, although the user may have meant to delete only keys, or nothing.

use std::fs;
use std::ops::ControlFlow;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use memchr::{memchr, memmem};

use super::changes::ExportChange;
use super::exported::ExportedDir;
use crate::fs::overlay::ChangeKind;
use crate::fs::vfs::Vfs;
use crate::host::file::resolve;
use crate::host::text::quote::Quotable;
use crate::ops::direct::path::{PathEntry, for_each_child};

/// The number of directories in one `mkdir` of the advice. The next refusal names the others.
const MAX_ADVISED: usize = 20;

/// Returns the path and a warning for each bucket that `changes` delete, if Git manages the directory.
/// The `database` must not have the changes yet.
pub fn deleted_bucket_warnings<'c>(
    exported: &ExportedDir,
    database: &Vfs,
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
    let describe = |change| describe_deletion(&exported.directory, database, change);
    deleted.into_iter().map(|change| (change.path.as_str(), describe(change))).collect()
}

/// Returns the warning about the `deletion` of a bucket from the export in `directory`.
fn describe_deletion(directory: &Path, database: &Vfs, deletion: &ExportChange) -> String {
    let bucket = &deletion.path;
    let path = bucket.trim_end_matches('/');
    if directory.join(path).symlink_metadata().is_ok() {
        return format!("{bucket}: this bucket is deleted, and another entry takes its name");
    }
    let innermost = match deletion.entry_in(database) {
        Ok(Some(entry)) => innermost_buckets(database, entry),
        _ => vec![path.to_owned()],
    };
    let quoted = innermost.iter().map(|path| directory.join(path).maybe_quote().to_string());
    format!(
        "{bucket}: this bucket is deleted (Git drops empty directories); to keep it: mkdir -p {}",
        Vec::from_iter(quoted).join(" ")
    )
}

/// Returns the paths of the first buckets at or below `bucket` that have no nested bucket.
fn innermost_buckets(vfs: &Vfs, bucket: PathEntry) -> Vec<String> {
    let mut paths = Vec::new();
    let mut unvisited = vec![bucket];
    while paths.len() < MAX_ADVISED
        && let Some(bucket) = unvisited.pop()
    {
        let mut nested = Vec::new();
        // A damaged bucket counts with its readable entries.
        let _ = for_each_child(vfs, &bucket, &mut |child| {
            nested.extend(child.is_bucket().then_some(child));
            if nested.len() < MAX_ADVISED {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });
        if nested.is_empty() {
            paths.push(bucket.path);
        }
        unvisited.extend(nested.into_iter().rev());
    }
    paths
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
