//! Three-way merge of an exported directory with a database that was changed since the export.

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;
use std::path::Path;

use sha2::{Digest, Sha256};

use super::advice::{export_command, with_view};
use super::changes::ExportChange;
use super::exported::ExportedDir;
use crate::fs::overlay::ChangeKind;
use crate::fs::overlay::three_way::{self, MergeFact, MergeOutcome, UserEdit};
use crate::fs::vfs::{self, Vfs};
use crate::guard::{Consent, rules};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::line;
use crate::ops::direct::compare::{for_each_difference, is_same, is_same_entry};
use crate::ops::direct::path::{PathEntry, for_each_child, lookup, tree_name};
use crate::ops::direct::value::read_value;
use crate::ops::direct::vfs_failure;
use crate::store::Store;

/// A key or bucket that differs between the base copy and the database.
pub struct TheirChange {
    kind: ChangeKind,
    /// A bucket's path ends in `/`.
    path: String,
}

impl TheirChange {
    fn new(old: Option<&PathEntry>, new: Option<&PathEntry>) -> TheirChange {
        let kind = match (old, new) {
            (None, _) => ChangeKind::Added,
            (_, None) => ChangeKind::Deleted,
            _ => ChangeKind::Changed,
        };
        TheirChange { kind, path: old.or(new).map(PathEntry::display_path).unwrap_or_default() }
    }
}

/// Names the first `changes`, each as "added PATH", "changed PATH" or "deleted PATH".
pub fn name_changes(changes: &[TheirChange]) -> String {
    let name = |change: &TheirChange| format!("{} {}", change.kind.name(), line(&change.path));
    plural::names(&changes.iter().map(name).collect::<Vec<_>>())
}

/// A path that was changed differently in the directory and in the database.
pub struct PathConflict {
    /// The path in the directory; a bucket's ends in `/`.
    path: String,
    /// The new path, if the entry was moved in the directory.
    moved_to: Option<String>,
    /// The path of the entry that the database has there.
    theirs: Option<String>,
}

/// The paths of keys by the [`fingerprint`] of their values.
type KeysByValue = HashMap<[u8; 32], String>;

/// Identifies the value of the key `entry`. Empty values are all alike, so the name stands in.
fn fingerprint(vfs: &Vfs, entry: &PathEntry) -> vfs::Result<[u8; 32]> {
    let value = read_value(vfs, entry)?.unwrap_or_default();
    let name = if value.is_empty() { &entry.name[..] } else { &[] };
    let hash = Sha256::new().chain_update([u8::from(value.is_empty())]);
    Ok(hash.chain_update(name).chain_update(value).finalize().into())
}

/// Returns the key among the `deleted` ones whose value `change` stores in `ours`. A scan cannot
/// tell that from a move.
fn source_among<'a>(
    deleted: &'a KeysByValue,
    ours: &Vfs,
    change: &ExportChange,
) -> vfs::Result<Option<&'a String>> {
    if deleted.is_empty() || change.is_bucket || change.kind == ChangeKind::Deleted {
        return Ok(None);
    }
    let Some(entry) = change.entry_in(ours)? else {
        return Ok(None);
    };
    Ok(deleted.get(&fingerprint(ours, &entry)?))
}

/// The three states of a merge.
pub struct Merge<'a> {
    /// Ours: the base copy, with the changes of the directory staged.
    exported: &'a ExportedDir,
    changes: &'a [ExportChange],
    /// The common ancestor: the state that was exported.
    merge_base: Vfs,
    /// Theirs: the current database.
    store: &'a Store,
}

impl<'a> Merge<'a> {
    pub fn new(
        exported: &'a ExportedDir,
        changes: &'a [ExportChange],
        store: &'a Store,
    ) -> Result<Merge<'a>> {
        Ok(Merge { exported, changes, merge_base: exported.exported_view()?, store })
    }

    /// Lists the changes inside the exported buckets in the database.
    pub fn changed_in_database(&self) -> Result<Vec<TheirChange>> {
        let mut changed = Vec::new();
        let buckets = &self.exported.origin.buckets;
        let root_only = [String::new()];
        for path in if buckets.is_empty() { &root_only[..] } else { buckets } {
            self.compare_below(path, &mut changed)
                .map_err(|e| vfs_failure(self.store, path, &e))?;
        }
        Ok(changed)
    }

    /// Adds the database's changes below the bucket at `path` to `changed`.
    fn compare_below(&self, path: &str, changed: &mut Vec<TheirChange>) -> vfs::Result<()> {
        let theirs = self.store.vfs();
        let find = |vfs| lookup(vfs, path.as_ref()).map(|it| it.filter(PathEntry::is_bucket));
        let pair = [find(&self.merge_base)?, find(&theirs)?];
        for_each_difference([&self.merge_base, &theirs], pair, &mut |old, new| {
            changed.push(TheirChange::new(old, new));
            Ok(ControlFlow::Continue(()))
        })
    }

    /// Returns the database's changes that the files lack, and so will still lack after the commit.
    /// `changed` is the result of [`changed_in_database`](Self::changed_in_database).
    pub fn missing_in_files(&self, mut changed: Vec<TheirChange>) -> Result<Vec<TheirChange>> {
        let to_failure = |e| vfs_failure(self.store, "the changes", &e);
        if !self.exported.origin.buckets.is_empty() {
            self.compare_beside_exported(&mut changed).map_err(to_failure)?;
        }
        let our_paths: HashSet<_> = self.changes.iter().map(|change| &change.path).collect();
        let mut missing = Vec::new();
        for change in changed {
            if !our_paths.contains(&change.path)
                && self.differs(&change.path).map_err(to_failure)?
            {
                missing.push(change);
            }
        }
        Ok(missing)
    }

    /// Adds the database's changes to the entries that earlier applies of a partial export have
    /// created outside of the exported buckets.
    fn compare_beside_exported(&self, changed: &mut Vec<TheirChange>) -> vfs::Result<()> {
        let (base, theirs) = (&self.merge_base, self.store.vfs());
        let exported: HashSet<_> = self.exported.origin.buckets.iter().map(Path::new).collect();
        let ancestors: HashSet<_> = exported.iter().flat_map(|path| path.ancestors()).collect();
        let mut todo = Vec::from_iter(lookup(base, "".as_ref())?);
        while let Some(old) = todo.pop() {
            let path = Path::new(&old.path);
            if !ancestors.contains(path) || !old.is_bucket() {
                let new = lookup(&theirs, path.as_os_str())?;
                if !is_same_entry([base, &theirs], [Some(&old), new.as_ref()])? {
                    changed.push(TheirChange::new(Some(&old), new.as_ref()));
                }
                self.compare_below(&old.path, changed)?;
            } else if !exported.contains(path) {
                for_each_child(base, &old, &mut |child| {
                    todo.push(child);
                    ControlFlow::Continue(())
                })?;
            }
        }
        Ok(())
    }

    /// Returns true if the directory and the database have different entries at `path`.
    fn differs(&self, path: &str) -> vfs::Result<bool> {
        let (ours, theirs) = (self.exported.base.vfs(), self.store.vfs());
        let pair = [lookup(&ours, path.as_ref())?, lookup(&theirs, path.as_ref())?];
        Ok(!is_same_entry([&ours, &theirs], pair.each_ref().map(Option::as_ref))?)
    }

    /// Returns true if the database already has all changes of the directory.
    pub fn is_already_applied(&self) -> Result<bool> {
        let (ours, theirs) = (self.exported.base.vfs(), self.store.vfs());
        let agree = |pair: [Option<PathEntry>; 2]| {
            is_same([&ours, &theirs], pair.each_ref().map(Option::as_ref))
        };
        let is_applied = |change: &ExportChange| -> vfs::Result<bool> {
            if let Some(from) = &change.from
                && !agree([lookup(&ours, from.as_ref())?, lookup(&theirs, from.as_ref())?])?
            {
                return Ok(false);
            }
            agree([change.entry_in(&ours)?, change.entry_in(&theirs)?])
        };
        for change in self.changes {
            if !is_applied(change).map_err(|e| vfs_failure(self.store, "the changes", &e))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the paths that were changed in the directory, and where the database matches neither
    /// the export nor the directory.
    pub fn conflicts(&self, consent: Consent) -> Result<Vec<PathConflict>> {
        let ours = self.exported.base.vfs();
        let changes = self.changes;
        let is_new = |change: &&ExportChange| {
            let is_made = matches!(change.kind, ChangeKind::Added | ChangeKind::Moved);
            change.is_bucket && is_made
        };
        let new_buckets: HashSet<&str> =
            changes.iter().filter(is_new).map(|change| change.path.trim_end_matches('/')).collect();
        // Two unrelated keys with one value look like a move, so the user can overrule that.
        let deleted = if consent.overrides(rules::DELETED_MOVE) {
            KeysByValue::new()
        } else {
            self.deleted_on_both_sides().map_err(|e| vfs_failure(self.store, "the changes", &e))?
        };
        let mut conflicts = Vec::new();
        let mut reported_paths = HashSet::new();
        for change in changes {
            let to_failure = |e| vfs_failure(self.store, &change.path, &e);
            let deleted_ancestor = match change.kind {
                ChangeKind::Deleted => None,
                _ => self.find_deleted_ancestor(&change.path, &new_buckets).map_err(to_failure)?,
            };
            let source = source_among(&deleted, &ours, change).map_err(to_failure)?;
            let outcome = self.decide(&ours, change, deleted_ancestor.is_some(), source);
            if !matches!(outcome.map_err(to_failure)?, MergeOutcome::Conflict(_)) {
                continue;
            }
            let (path, moved_to) = match (deleted_ancestor, &change.from) {
                (Some(deleted_ancestor), _) => (deleted_ancestor, None),
                (None, Some(from)) => (format!("{from}/"), Some(change.path.clone())),
                // To move a file back from an existing key would delete that key.
                (None, None) => match source.filter(|_| change.kind == ChangeKind::Added) {
                    Some(source) => (source.clone(), Some(change.path.clone())),
                    None => (change.path.clone(), None),
                },
            };
            if reported_paths.insert(path.clone()) {
                let theirs = change.entry_in(&self.store.vfs()).map_err(to_failure)?;
                let theirs = theirs.as_ref().map(PathEntry::display_path);
                conflicts.push(PathConflict { path, moved_to, theirs });
            }
        }
        Ok(conflicts)
    }

    /// Returns the exported keys that both the directory and the database have deleted.
    fn deleted_on_both_sides(&self) -> vfs::Result<KeysByValue> {
        let (base, theirs) = (&self.merge_base, self.store.vfs());
        let mut deleted = KeysByValue::new();
        let mut add = |current: Option<&PathEntry>, exported: Option<&PathEntry>| {
            if let (None, Some(key)) = (current, exported.filter(|entry| !entry.is_bucket())) {
                deleted.insert(fingerprint(base, key)?, key.path.clone());
            }
            Ok(ControlFlow::Continue(()))
        };
        for change in self.changes.iter().filter(|change| change.kind == ChangeKind::Deleted) {
            let Some(exported) = change.entry_in(base)? else {
                continue;
            };
            let current = change.entry_in(&theirs)?;
            let current = current.filter(|entry| entry.is_bucket() == exported.is_bucket());
            if exported.is_bucket() {
                for_each_difference([&theirs, base], [current, Some(exported)], &mut add)?;
            } else {
                let _ = add(current.as_ref(), Some(&exported))?;
            }
        }
        Ok(deleted)
    }

    /// Returns the paths where the database differs from the directory, and either an interrupted
    /// apply or another program may have changed it.
    pub fn doubtful_paths(&self) -> Result<Vec<String>> {
        let mut doubtful = Vec::new();
        for path in &self.exported.doubtful_paths {
            if self.differs(path).map_err(|e| vfs_failure(self.store, path, &e))? {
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
            let has_bucket = |vfs| {
                lookup(vfs, bucket.as_ref()).map(|found| found.is_some_and(|it| it.is_bucket()))
            };
            if !has_bucket(&theirs)? && has_bucket(&self.merge_base)? {
                return Ok(Some(format!("{bucket}/")));
            }
        }
        Ok(None)
    }

    /// Merges one `change` of the directory, which is staged in `ours`. `deleted_source` is the key
    /// that it may have been moved from, if the database has deleted that key.
    fn decide(
        &self,
        ours: &Vfs,
        change: &ExportChange,
        is_bucket_gone: bool,
        deleted_source: Option<&String>,
    ) -> vfs::Result<MergeOutcome> {
        let edit = match change.kind {
            ChangeKind::Deleted => UserEdit::Delete,
            ChangeKind::Moved => UserEdit::MoveBucket,
            ChangeKind::Added if change.is_bucket => UserEdit::CreateBucket,
            ChangeKind::Changed if change.is_bucket => UserEdit::SetSequence,
            ChangeKind::Added | ChangeKind::Changed => UserEdit::Store,
        };
        let theirs = self.store.vfs();
        let equals_theirs = |other: &Vfs| {
            let pair = [change.entry_in(other)?, change.entry_in(&theirs)?];
            let pair = pair.each_ref().map(Option::as_ref);
            if edit == UserEdit::SetSequence {
                is_same_entry([other, &theirs], pair)
            } else {
                is_same([other, &theirs], pair)
            }
        };
        let merged = three_way::MergeChange {
            edit,
            theirs: change.entry_in(&theirs)?.map(|entry| entry.attr.kind),
            is_bucket_gone,
        };
        three_way::decide(merged, |comparison| match (comparison, &change.from) {
            (MergeFact::TheirsIsBase, _) => equals_theirs(&self.merge_base),
            (MergeFact::TheirsIsOurs, _) => equals_theirs(ours),
            // Edits that cancel each other out are not pending.
            (MergeFact::OursIsBase, _) => Ok(false),
            (MergeFact::SourceIsBase, None) => Ok(deleted_source.is_none()),
            // No other comparison covers the bucket at its old path.
            (MergeFact::SourceIsBase, Some(from)) => {
                let old = lookup(&self.merge_base, from.as_ref())?;
                let new = lookup(&theirs, from.as_ref())?;
                is_same([&self.merge_base, &theirs], [old.as_ref(), new.as_ref()])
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
    let is_moved_key = |it: &PathConflict| it.moved_to.is_some() && !it.path.ends_with('/');
    let overrule = conflicts
        .iter()
        .any(is_moved_key)
        .then(|| Note::hint("if you have moved no file").run(CommandLine::again().flag("--force")));
    let failure = Failure::of(what)
        .with(Note::fact("nothing was changed"))
        .with_all(steps.into_iter().flatten());
    match overrule {
        Some(hint) => store.complete_refusal(failure.with(hint)),
        None => failure,
    }
}

fn steps_to_resolve(store: &Store, directory: &Path, conflict: &PathConflict) -> [Note; 2] {
    let vfs = store.vfs();
    let view = &vfs.options().view;
    let ours = directory.join(&conflict.path);
    let ours = ours.maybe_quote();
    let export = export_command(store.path(), view);
    // A moved entry can never match the database, so the move must be undone.
    if let Some(to) = &conflict.moved_to {
        return [
            Note::step(format!("move {} back to {ours}", directory.join(to).maybe_quote())),
            Note::step("apply, and continue in a new export").run(export),
        ];
    }
    let Some(path) = &conflict.theirs else {
        return [
            Note::step(format!(
                "move {ours} out of the directory, as it was deleted in the database"
            )),
            Note::step("apply, and then put back what you need"),
        ];
    };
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
