//! Stages the edits of `boltfs put`, `mv` and `rm`.

use std::ffi::{OsStr, OsString};
use std::sync::Arc;

use super::path::{
    PathEntry, creation_failure, encoded_name_advice, find, find_matches, find_one, list_advice,
    lookup_child, path_components, resolve_etcd_key, root, tree_name,
};
use super::steps::{copy_all, make_bucket, remove_all, store_value};
use super::vfs_failure;
use crate::fs::store::Store;
use crate::fs::vfs::{Error, RenameMode};
use crate::host::failure::{Failure, Result};
use crate::host::text::visible::line;

/// The treatment of a missing bucket on the way to a new key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissingBucket {
    /// Create it.
    Create,
    /// Fail, and name the option `--parents`.
    SuggestParents,
    /// Fail; the command has no option that creates it.
    Refuse,
}

/// The options of `boltfs rm`.
#[derive(Debug, Clone, Copy)]
pub struct RemoveOptions {
    /// Also delete buckets, with their contents.
    pub recursive: bool,
    /// Accept a path that matches nothing.
    pub ignore_missing: bool,
}

/// Stages `value` under `path`.
///
/// # Errors
/// A bucket is missing or damaged, or `path` cannot be the path of a key.
pub fn put(store: &Store, path: &OsStr, value: Vec<u8>, if_missing: MissingBucket) -> Result<()> {
    let vfs = store.vfs();
    let path = resolve_etcd_key(store, path);
    let shown = path.to_string_lossy();
    let to_failure = |e: Error| creation_failure(store, &shown, &e);
    let names = path_components(&path);
    let if_missing = if is_in_key_tree(store, &names) { MissingBucket::Create } else { if_missing };
    let Some((name, parents)) = names.split_last() else {
        return Err(to_failure(Error::IsDirectory));
    };
    let with_name_advice = |failure: Failure| match encoded_name_advice(store, &path) {
        Some(next) => Failure::new(failure.what(), next),
        None => failure,
    };
    let bucket = walk_to_bucket(store, parents, if_missing).map_err(with_name_advice)?;
    let existing = lookup_child(&vfs, &bucket, name);
    let name = existing.as_ref().map_or(*name, |entry| &entry.name);
    store_value(&vfs, bucket.attr.ino, name, Arc::new(value.into())).map_err(to_failure)
}

/// Returns true for a path in the key tree, whose directories are implicit and created on demand.
fn is_in_key_tree(store: &Store, names: &[&[u8]]) -> bool {
    tree_name(store).is_some_and(|tree| names.first() == Some(&tree.as_bytes()))
}

/// Returns the bucket at this path.
fn walk_to_bucket(store: &Store, names: &[&[u8]], if_missing: MissingBucket) -> Result<PathEntry> {
    let vfs = store.vfs();
    let mut bucket = root(store)?;
    for name in names {
        let found = match lookup_child(&vfs, &bucket, name) {
            Err(Error::NotFound) if if_missing == MissingBucket::Create => {
                make_bucket(&vfs, bucket.attr.ino, name).map(|attr| bucket.child(name, attr))
            }
            found => found,
        };
        let shown = bucket.path_of(name);
        bucket = match found {
            Ok(child) => child,
            Err(Error::NotFound) => {
                let what = format!("there is no bucket {}", line(&shown));
                let next = match if_missing {
                    MissingBucket::Create | MissingBucket::SuggestParents => {
                        "Create it with the option --parents.".to_owned()
                    }
                    MissingBucket::Refuse => list_advice(store),
                };
                return Err(Failure::new(what, next));
            }
            Err(e) => return Err(creation_failure(store, &shown, &e)),
        };
        if !bucket.is_bucket() {
            return Err(vfs_failure(store, &shown, &Error::NotDirectory));
        }
    }
    Ok(bucket)
}

/// Stages the move of a key or bucket, with the rules of mv(1): an existing key `to` is replaced.
///
/// # Errors
/// `from` does not match exactly one entry, or that entry cannot be moved to `to`.
pub fn rename(store: &Store, from: &OsStr, to: &OsStr) -> Result<()> {
    let vfs = store.vfs();
    let entry = find_one(store, from)?;
    let to = resolve_etcd_key(store, to);
    let names = path_components(&to);
    let to_failure = |e: Error| creation_failure(store, &to.to_string_lossy(), &e);
    // Move into an existing bucket, as mv(1) does.
    let (bucket, name) = match names.split_last() {
        None => (root(store)?, entry.name.clone()),
        Some((name, parents)) => {
            let if_missing = if is_in_key_tree(store, &names) {
                MissingBucket::Create
            } else {
                MissingBucket::Refuse
            };
            let parent = walk_to_bucket(store, parents, if_missing)?;
            match lookup_child(&vfs, &parent, name) {
                Ok(existing) if existing.is_bucket() => (existing, entry.name.clone()),
                Ok(existing) => (parent, existing.name),
                Err(Error::NotFound) => (parent, name.to_vec()),
                Err(e) => return Err(to_failure(e)),
            }
        }
    };
    let is_root = entry.name.is_empty();
    if is_root || (entry.is_bucket() && bucket.display_path().starts_with(&entry.display_path())) {
        let shown = entry.display_path();
        let what = format!("{} cannot be moved into itself", line(&shown));
        return Err(Failure::new(what, "Give another destination."));
    }
    let dir = bucket.attr.ino;
    match vfs.rename(entry.dir, &entry.name, dir, &name, RenameMode::Replace) {
        // Copy and delete, as mv(1) does between file systems.
        Err(Error::OtherTree) => copy_all(&vfs, &entry, dir, &name)
            .and_then(|()| remove_all(store, entry))
            .map_err(to_failure),
        renamed => renamed.map_err(to_failure),
    }
}

/// Stages the deletion of all entries that `paths` match.
///
/// # Errors
/// A path matches nothing, the root, damaged content, or a bucket without `recursive`.
pub fn remove(store: &Store, paths: &[OsString], options: RemoveOptions) -> Result<()> {
    let mut entries: Vec<PathEntry> = Vec::new();
    for path in paths {
        entries.extend(if options.ignore_missing {
            find_matches(store, path)?
        } else {
            find(store, path)?
        });
    }
    for entry in entries {
        let shown = entry.display_path();
        let shown = line(&shown);
        if entry.name.is_empty() {
            return Err(Failure::new(
                "the root cannot be deleted",
                "Name the buckets: '*' matches all of them.",
            ));
        }
        if entry.is_bucket() && !options.recursive {
            let what = format!("{shown} is a bucket");
            let next = "To delete it with its contents, add --recursive.";
            return Err(Failure::new(what, next));
        }
        match remove_all(store, entry) {
            // An earlier path has already deleted the entry.
            Ok(()) | Err(Error::NotFound | Error::Stale) => {}
            Err(e) => return Err(vfs_failure(store, &shown, &e)),
        }
    }
    Ok(())
}
