//! Three-way merge of an exported directory with a database that was changed since the export.

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::path::Path;

use super::advice::{export_command, with_view};
use super::exported::ExportedDir;
use crate::fs::overlay::three_way::{self, MergeFact, MergeOutcome, UserEdit};
use crate::fs::overlay::{ChangeKind, Selection, naming};
use crate::fs::store::Store;
use crate::fs::vfs::{self, Vfs};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::line;
use crate::ops::direct::compare::{for_each_difference, is_same, is_same_entry};
use crate::ops::direct::path::{PathEntry, lookup, tree_name};
use crate::ops::direct::vfs_failure;

/// A change in the directory.
struct Change {
    kind: ChangeKind,
    is_bucket: bool,
    path: String,
    from: Option<String>,
}

/// A path that was changed differently in the directory and in the database.
pub struct PathConflict {
    /// The path in the database; a bucket's ends in `/`.
    path: String,
    /// The new path, if the bucket was moved in the directory.
    moved_to: Option<String>,
}

/// The three states of a merge.
pub struct Merge<'a> {
    /// Ours: the base copy, with the changes of the directory staged.
    exported: &'a ExportedDir,
    /// The common ancestor: the state that was exported.
    merge_base: Vfs,
    /// Theirs: the current database.
    store: &'a Store,
}

impl<'a> Merge<'a> {
    pub fn new(exported: &'a ExportedDir, store: &'a Store) -> Result<Merge<'a>> {
        Ok(Merge { exported, merge_base: exported.exported_view()?, store })
    }

    /// Lists the changes to the exported buckets in the database, each as "added PATH", "changed
    /// PATH" or "deleted PATH".
    ///
    /// # Errors
    /// The database or the base copy is damaged.
    pub fn changed_in_database(&self) -> Result<Vec<String>> {
        let theirs = self.store.vfs();
        let mut changed = Vec::new();
        let mut compare = |path: &str| -> vfs::Result<()> {
            let pair = [lookup(&self.merge_base, path.as_ref())?, lookup(&theirs, path.as_ref())?];
            for_each_difference([&self.merge_base, &theirs], pair, &mut |old, new| {
                let word = match (old, new) {
                    (None, _) => "added",
                    (_, None) => "deleted",
                    _ => "changed",
                };
                let path = old.or(new).map(PathEntry::display_path).unwrap_or_default();
                changed.push(format!("{word} {}", line(&path)));
                Ok(ControlFlow::Continue(()))
            })
        };
        let buckets = &self.exported.origin.buckets;
        let root_only = [String::new()];
        let buckets = if buckets.is_empty() { &root_only[..] } else { buckets };
        for path in buckets {
            compare(path).map_err(|e| vfs_failure(self.store, path, &e))?;
        }
        Ok(changed)
    }

    /// Returns true if the database already has all changes of the directory.
    ///
    /// # Errors
    /// The database or the base copy is damaged.
    pub fn is_already_applied(&self) -> Result<bool> {
        let ours = self.exported.base.vfs();
        let theirs = self.store.vfs();
        let mut are_all_applied = true;
        let changes = self.changes()?;
        let paths = changes.iter().flat_map(|change| [Some(&change.path), change.from.as_ref()]);
        for path in paths.flatten().map(String::as_ref) {
            let is_applied = || -> vfs::Result<bool> {
                let pair = [lookup(&ours, path)?, lookup(&theirs, path)?];
                is_same([&ours, &theirs], pair.each_ref().map(Option::as_ref))
            };
            are_all_applied &=
                is_applied().map_err(|e| vfs_failure(self.store, "the changes", &e))?;
        }
        Ok(are_all_applied)
    }

    /// Lists the changes in the directory.
    fn changes(&self) -> Result<Vec<Change>> {
        let mut changes = Vec::new();
        let ours = self.exported.base.vfs();
        let listed = ours.pending(Selection::All, &mut |change| {
            let pending = &change.pending;
            let path_of = |keys: &[Vec<u8>]| naming::path_in_mount(keys, pending.view);
            let slash = if pending.bucket { "/" } else { "" };
            changes.push(Change {
                kind: pending.kind,
                is_bucket: pending.bucket,
                path: path_of(&pending.path) + slash,
                from: pending.from.as_deref().map(path_of),
            });
        });
        listed.map_err(|e| vfs_failure(self.store, "the changes", &e.into()))?;
        Ok(changes)
    }

    /// Returns the paths that were changed in the directory, and where the database matches neither
    /// the export nor the directory.
    ///
    /// # Errors
    /// The database or the base copy is damaged.
    pub fn conflicts(&self) -> Result<Vec<PathConflict>> {
        let ours = self.exported.base.vfs();
        let changes = self.changes()?;
        let is_new = |change: &&Change| {
            let is_made = matches!(change.kind, ChangeKind::Added | ChangeKind::Moved);
            change.is_bucket && is_made
        };
        let new_buckets: HashSet<&str> =
            changes.iter().filter(is_new).map(|change| change.path.trim_end_matches('/')).collect();
        let mut conflicts = Vec::new();
        let mut reported_paths = HashSet::new();
        for change in &changes {
            let to_failure = |e| vfs_failure(self.store, &change.path, &e);
            let deleted_ancestor = match change.kind {
                ChangeKind::Deleted => None,
                _ => self.find_deleted_ancestor(&change.path, &new_buckets).map_err(to_failure)?,
            };
            let outcome = self.decide(&ours, change, deleted_ancestor.is_some());
            if !matches!(outcome.map_err(to_failure)?, MergeOutcome::Conflict(_)) {
                continue;
            }
            let (path, moved_to) = match (deleted_ancestor, &change.from) {
                (Some(deleted_ancestor), _) => (deleted_ancestor, None),
                (None, Some(from)) => (format!("{from}/"), Some(change.path.clone())),
                (None, None) => (change.path.clone(), None),
            };
            if reported_paths.insert(path.clone()) {
                conflicts.push(PathConflict { path, moved_to });
            }
        }
        Ok(conflicts)
    }

    /// Returns the paths where the database differs from the directory, and either an interrupted
    /// apply or another program may have changed it.
    ///
    /// # Errors
    /// The database or the base copy is damaged.
    pub fn doubtful_paths(&self) -> Result<Vec<String>> {
        let ours = self.exported.base.vfs();
        let theirs = self.store.vfs();
        let differs = |path: &str| -> vfs::Result<bool> {
            let pair = [lookup(&ours, path.as_ref())?, lookup(&theirs, path.as_ref())?];
            Ok(!is_same_entry([&*ours, &*theirs], pair.each_ref().map(Option::as_ref))?)
        };
        let mut doubtful = Vec::new();
        for path in &self.exported.doubtful_paths {
            if differs(path).map_err(|e| vfs_failure(self.store, path, &e))? {
                doubtful.push(line(path).into_owned());
            }
        }
        Ok(doubtful)
    }

    /// Returns the first ancestor of `path` that was deleted in the database, unless the directory
    /// has one of its `new_buckets` there.
    fn find_deleted_ancestor(
        &self,
        path: &str,
        new_buckets: &HashSet<&str>,
    ) -> vfs::Result<Option<String>> {
        let theirs = self.store.vfs();
        let inner = path.trim_end_matches('/');
        for (end, _) in inner.match_indices('/') {
            let bucket = inner.get(..end).unwrap_or_default();
            if new_buckets.contains(bucket) {
                return Ok(None);
            }
            let is_there = lookup(&theirs, bucket.as_ref())?.is_some_and(|there| there.is_bucket());
            if !is_there && lookup(&self.merge_base, bucket.as_ref())?.is_some() {
                return Ok(Some(format!("{bucket}/")));
            }
        }
        Ok(None)
    }

    /// Merges one `change` of the directory, which is staged in `ours`.
    fn decide(
        &self,
        ours: &Vfs,
        change: &Change,
        is_bucket_gone: bool,
    ) -> vfs::Result<MergeOutcome> {
        let edit = match change.kind {
            ChangeKind::Deleted => UserEdit::Delete,
            ChangeKind::Moved => UserEdit::MoveBucket,
            ChangeKind::Added if change.is_bucket => UserEdit::CreateBucket,
            ChangeKind::Changed if change.is_bucket => UserEdit::SetSequence,
            ChangeKind::Added | ChangeKind::Changed => UserEdit::Store,
        };
        let theirs = self.store.vfs();
        let equals_theirs = |other: &Vfs, path: &str| {
            let pair = [lookup(other, path.as_ref())?, lookup(&theirs, path.as_ref())?];
            let pair = pair.each_ref().map(Option::as_ref);
            if edit == UserEdit::SetSequence {
                is_same_entry([other, &theirs], pair)
            } else {
                is_same([other, &theirs], pair)
            }
        };
        let merged = three_way::MergeChange {
            edit,
            theirs: lookup(&theirs, change.path.as_ref())?.map(|entry| entry.attr.kind),
            is_bucket_gone,
        };
        three_way::decide(merged, |comparison| match (comparison, &change.from) {
            (MergeFact::TheirsIsBase, _) => equals_theirs(&self.merge_base, &change.path),
            (MergeFact::TheirsIsOurs, _) => equals_theirs(ours, &change.path),
            // Edits that cancel each other out are not pending.
            (MergeFact::OursIsBase, _) => Ok(false),
            (MergeFact::SourceIsBase, None) => Ok(true),
            // No other comparison covers the bucket at its old path.
            (MergeFact::SourceIsBase, Some(from)) => {
                Ok(lookup(&theirs, from.as_ref())?.is_some()
                    && equals_theirs(&self.merge_base, from)?)
            }
        })
    }
}

/// Returns the failure for `conflicts`, with advice on the first one.
pub fn conflict_failure(store: &Store, directory: &Path, conflicts: &[PathConflict]) -> Failure {
    let paths: Vec<_> = conflicts.iter().map(|conflict| conflict.path.clone()).collect();
    let what = format!(
        "{} and {} have conflicting changes: {}",
        store.path().maybe_quote(),
        directory.maybe_quote(),
        line(&plural::names(&paths))
    );
    let steps = conflicts.first().map(|conflict| steps_to_resolve(store, directory, conflict));
    Failure::of(what).with(Note::fact("nothing was changed")).with_all(steps.into_iter().flatten())
}

fn steps_to_resolve(store: &Store, directory: &Path, conflict: &PathConflict) -> [Note; 2] {
    let vfs = store.vfs();
    let view = &vfs.options().view;
    let path = &conflict.path;
    let ours = directory.join(path);
    let ours = ours.maybe_quote();
    let export = export_command(store.path(), view);
    // A moved bucket can never match the database, so the move must be undone.
    if let Some(to) = &conflict.moved_to {
        return [
            Note::step(format!("move {} back to {ours}", directory.join(to).maybe_quote())),
            Note::step("apply, and continue in a new export").run(export),
        ];
    }
    if !lookup(&vfs, path.as_ref()).is_ok_and(|found| found.is_some()) {
        return [
            Note::step(format!(
                "move {ours} out of the directory, as it was deleted in the database"
            )),
            Note::step("apply, and then put back what you need"),
        ];
    }
    let cat = || with_view(CommandLine::on("cat", store.path()), view);
    let show = match (path.ends_with('/'), tree_name(store).filter(|_| view.keys_only)) {
        (false, Some(tree)) => cat().arg(format!("{tree}/{path}")),
        (false, None) => cat().arg(path),
        (true, Some(_)) => export,
        (true, None) => export.arg(path),
    };
    [
        Note::step(format!("make {ours} match the database, as shown by")).run(show),
        Note::step("apply, and then edit it again"),
    ]
}
