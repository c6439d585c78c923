//! The buckets and keys to which the operands of `boltfs diff` limit it.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use crate::fs::overlay::{ChangeKind, Pending, naming};
use crate::fs::vfs::{self, StagedSnapshot, Vfs};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::ops::direct::finder::{Finder, not_found_failure};
use crate::ops::direct::path::{PathEntry, lookup, resolve_etcd_key};
use crate::store::Store;
use crate::value::glob::WILDCARDS;

/// A set of paths. Each is written as `ls` prints it, without a final slash; the root is empty.
#[derive(Default)]
pub struct SelectedPaths {
    /// The paths that are selected with all their content.
    whole: BTreeSet<String>,
    /// For each bucket above such a path, the names in it that lead to one.
    steps: BTreeMap<String, BTreeSet<String>>,
}

/// The reason why the operands select no pending changes.
#[derive(Debug)]
pub enum PathError {
    /// Neither side has this operand.
    Missing(String),
    /// A bucket on a path is damaged.
    Unreadable(vfs::Error),
}

impl SelectedPaths {
    /// Returns the whole database.
    pub fn everything() -> SelectedPaths {
        SelectedPaths { whole: [String::new()].into(), steps: BTreeMap::new() }
    }

    /// Resolves `operands` in the old and in the new database, as any command does.
    pub fn in_databases(stores: [&Store; 2], operands: &[OsString]) -> Result<SelectedPaths> {
        if operands.is_empty() {
            return Ok(SelectedPaths::everything());
        }
        let [old, new] = stores;
        let mut selected = SelectedPaths::default();
        for operand in operands {
            let mut has_match = false;
            for store in stores {
                for entry in Finder::new(store, operand).all_or_none()? {
                    has_match |= selected.add(&store.vfs(), entry);
                }
            }
            if !has_match {
                let [old_path, new_path] = [old, new].map(|store| store.path().maybe_quote());
                let what =
                    format!("neither {old_path} nor {new_path} has {}", operand.maybe_quote());
                return Err(Failure::of(what)
                    .with_all(not_found_failure(new, operand).notes().iter().cloned()));
            }
        }
        Ok(selected)
    }

    /// Resolves `operands` in the `staged` tree of `store`, and in its last commit. Wildcards are
    /// ordinary characters.
    pub fn in_pending(
        store: &Store,
        staged: &StagedSnapshot,
        operands: &[String],
    ) -> std::result::Result<SelectedPaths, PathError> {
        if operands.is_empty() {
            return Ok(SelectedPaths::everything());
        }
        let vfs = store.vfs();
        let committed = LazyCell::new(|| vfs.committed_view(staged));
        let mut selected = SelectedPaths::default();
        for operand in operands {
            let path = resolve_etcd_key(store, operand.as_ref());
            let mut add_from = |vfs: &Vfs| match lookup(vfs, &path) {
                Ok(entry) => Ok(entry.is_some_and(|entry| selected.add(vfs, entry))),
                Err(e) => Err(PathError::Unreadable(e)),
            };
            if !add_from(&vfs)? && !add_from(&committed)? {
                return Err(PathError::Missing(operand.clone()));
            }
        }
        Ok(selected)
    }

    /// Selects `entry`. Returns false for a part of `.boltfs`, which is no content of the database.
    fn add(&mut self, vfs: &Vfs, entry: PathEntry) -> bool {
        if entry.path.split('/').next() == Some(".boltfs") {
            return false;
        }
        let is_etcd_key = entry.attr.ino.is_in_key_tree() && entry.attr.ino.tree().is_none();
        let path = entry.with_whole_path(vfs).path;
        // The name of an etcd key ends in `%` on a side where the key is also a prefix.
        if is_etcd_key && !path.ends_with('%') {
            self.add_path(format!("{path}%"));
        }
        self.add_path(path);
        true
    }

    fn add_path(&mut self, path: String) {
        let mut rest = path.as_str();
        while !rest.is_empty() {
            let (parent, name) = rest.rsplit_once('/').unwrap_or(("", rest));
            if !self.steps.entry(parent.to_owned()).or_default().insert(name.to_owned()) {
                break;
            }
            rest = parent;
        }
        self.whole.insert(path);
    }

    /// Returns true if `path` was selected itself.
    pub fn has(&self, path: &str) -> bool {
        self.whole.contains(path)
    }

    /// Returns the names in the bucket `path` that lead to a selected path.
    pub fn names_in(&self, path: &str) -> impl Iterator<Item = &str> {
        self.steps.get(path).into_iter().flatten().map(String::as_str)
    }

    /// Returns true if `change` is at or below a selected path, or deletes or moves a bucket above one.
    pub fn includes(&self, change: &Pending<'_>) -> bool {
        if self.has("") {
            return true;
        }
        let affects_content = matches!(change.kind, ChangeKind::Deleted | ChangeKind::Moved);
        [Some(&*change.path), change.from.as_deref()].into_iter().flatten().any(|keys| {
            let path = naming::exact_path(keys, change.view);
            self.has(&path)
                || path.match_indices('/').any(|(end, _)| self.has(&path[..end]))
                || (change.bucket && affects_content && self.steps.contains_key(&path))
        })
    }
}

/// Returns the failure for an `operand` that a mount or an export has neither before nor after its
/// pending changes.
pub fn missing_path_failure(operand: &str) -> Failure {
    let what = format!("{} exists neither before nor after the changes", operand.maybe_quote());
    let next = if operand.contains(WILDCARDS) {
        "wildcards need two databases; name the bucket, or each key"
    } else {
        "give the path from the root of the database, as `boltfs status` prints it"
    };
    Failure::new(what, Note::hint(next))
}
