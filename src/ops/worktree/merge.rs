//! What becomes of the changes in an exported directory if the database was changed as well.

use std::collections::HashSet;
use std::path::Path;

use os_display::Quotable;

use super::exported::Worktree;
use crate::host::failure::{Failure, Result};
use crate::ops::direct::compare::{differences, is_same, is_same_entry, sequence};
use crate::ops::direct::path::{PathEntry, lookup, tree_name};
use crate::ops::direct::refused;
use crate::overlay::{PendingKind, Selection, naming};
use crate::store::open_store::Store;
use crate::vfs::{self, Vfs};
use crate::view::plural;
use crate::view::visible::line;

/// A change in the directory.
struct Change {
    kind: PendingKind,
    is_bucket: bool,
    path: String,
    from: Option<String>,
}

/// A place that was changed in the directory and in the database.
pub struct Conflict {
    /// Its path there; that of a bucket ends in `/`.
    path: String,
    /// The directory has a bucket here that was there.
    moved_to: Option<String>,
}

/// The three states that a merge is about.
pub struct Merge<'a> {
    /// With what was changed in the directory staged.
    exported: &'a Worktree,
    /// As it was exported.
    before: Vfs,
    /// The database as it is.
    store: &'a Store,
}

impl<'a> Merge<'a> {
    pub fn new(exported: &'a Worktree, store: &'a Store) -> Result<Merge<'a>> {
        Ok(Merge {
            exported,
            before: exported.before()?,
            store,
        })
    }

    /// What was changed in the database since the export, of what was exported: each with a word.
    ///
    /// # Errors
    /// Damage.
    pub fn changed_in_database(&self) -> Result<Vec<String>> {
        let now = self.store.vfs();
        let mut changed = Vec::new();
        let mut compare = |path: &str| -> vfs::Result<()> {
            let pair = [
                lookup(&self.before, path.as_ref())?,
                lookup(&now, path.as_ref())?,
            ];
            differences([&self.before, &now], pair, &mut |old, new| {
                let word = match (old, new) {
                    (None, _) => "added",
                    (_, None) => "deleted",
                    _ => "changed",
                };
                let path = old.or(new).map(PathEntry::shown).unwrap_or_default();
                changed.push(format!("{word} {}", line(&path)));
                Ok(true)
            })
        };
        let buckets = &self.exported.origin.buckets;
        let all = [String::new()];
        let buckets = if buckets.is_empty() {
            &all[..]
        } else {
            buckets
        };
        for path in buckets {
            compare(path).map_err(|e| refused(self.store, path, &e))?;
        }
        Ok(changed)
    }

    /// Whether the database has all that was changed in the directory.
    ///
    /// # Errors
    /// Damage.
    pub fn is_done(&self) -> Result<bool> {
        let (ours, now) = (self.exported.base.vfs(), self.store.vfs());
        let mut is_done = true;
        let changes = self.changes()?;
        let places = changes
            .iter()
            .flat_map(|change| [Some(&change.path), change.from.as_ref()]);
        for path in places.flatten().map(String::as_ref) {
            let has = || -> vfs::Result<bool> {
                let pair = [lookup(&ours, path)?, lookup(&now, path)?];
                is_same([&ours, &now], pair.each_ref().map(Option::as_ref))
            };
            is_done &= has().map_err(|e| refused(self.store, "the changes", &e))?;
        }
        Ok(is_done)
    }

    /// What was changed in the directory.
    fn changes(&self) -> Result<Vec<Change>> {
        let mut changes = Vec::new();
        let ours = self.exported.base.vfs();
        let listed = ours.pending(Selection::All, &mut |change| {
            let pending = &change.pending;
            changes.push(Change {
                kind: pending.kind,
                is_bucket: pending.bucket,
                path: pending.shown_path(),
                from: pending
                    .from
                    .as_ref()
                    .map(|keys| naming::path(keys, pending.view.names)),
            });
        });
        listed.map_err(|e| refused(self.store, "the changes", &e.into()))?;
        Ok(changes)
    }

    /// The places that were changed in the directory and have something else in the database than
    /// they had at the export, and than they are to have.
    ///
    /// # Errors
    /// Damage.
    pub fn conflicts(&self) -> Result<Vec<Conflict>> {
        let ours = self.exported.base.vfs();
        let changes = self.changes()?;
        let is_new = |change: &&Change| {
            let is_made = matches!(change.kind, PendingKind::Added | PendingKind::Moved);
            change.is_bucket && is_made
        };
        let new = changes.iter().filter(is_new);
        let new: HashSet<&str> = new
            .map(|change| change.path.trim_end_matches('/'))
            .collect();
        let (mut conflicts, mut reported) = (Vec::new(), HashSet::new());
        for change in &changes {
            let damaged = |e| refused(self.store, &change.path, &e);
            let gone = match change.kind {
                PendingKind::Deleted => None,
                _ => self.gone_bucket(&change.path, &new).map_err(damaged)?,
            };
            let (path, moved_to) = match (gone, &change.from) {
                (Some(gone), _) => (gone, None),
                (None, _) if self.is_free(&ours, change).map_err(damaged)? => continue,
                (None, Some(from)) => (format!("{from}/"), Some(change.path.clone())),
                (None, None) => (change.path.clone(), None),
            };
            if reported.insert(path.clone()) {
                conflicts.push(Conflict { path, moved_to });
            }
        }
        Ok(conflicts)
    }

    /// The places that an apply which has not come to its end may have changed, or others, and
    /// where the directory has something else than the database.
    ///
    /// # Errors
    /// Damage.
    pub fn doubtful(&self) -> Result<Vec<String>> {
        let (ours, now) = (self.exported.base.vfs(), self.store.vfs());
        let is_other = |path: &str| -> vfs::Result<bool> {
            let pair = [lookup(&ours, path.as_ref())?, lookup(&now, path.as_ref())?];
            Ok(!is_same_entry(
                [&*ours, &*now],
                pair.each_ref().map(Option::as_ref),
            )?)
        };
        let mut doubtful = Vec::new();
        for path in &self.exported.doubtful {
            if is_other(path).map_err(|e| refused(self.store, path, &e))? {
                doubtful.push(line(path).into_owned());
            }
        }
        Ok(doubtful)
    }

    /// The first bucket on the way to `path` that the database has deleted, if the directory has
    /// not put a `new` one there.
    fn gone_bucket(&self, path: &str, new: &HashSet<&str>) -> vfs::Result<Option<String>> {
        let now = self.store.vfs();
        let inner = path.trim_end_matches('/');
        for (end, _) in inner.match_indices('/') {
            let bucket = inner.get(..end).unwrap_or_default();
            if new.contains(bucket) {
                return Ok(None);
            }
            let is_there = lookup(&now, bucket.as_ref())?.is_some_and(|there| there.is_bucket());
            if !is_there && lookup(&self.before, bucket.as_ref())?.is_some() {
                return Ok(Some(format!("{bucket}/")));
            }
        }
        Ok(None)
    }

    /// Whether a change can be made without a loss.
    fn is_free(&self, ours: &Vfs, change: &Change) -> vfs::Result<bool> {
        let now = self.store.vfs();
        let path = change.path.as_ref();
        let there = lookup(&now, path)?;
        let before = lookup(&self.before, path)?;
        match change.kind {
            // So deep that its path is cut short: nothing can be looked up by it.
            _ if change.path.starts_with('…') => Ok(false),
            // Also where the directory has something new in its place.
            PendingKind::Deleted if there.is_none() => Ok(true),
            PendingKind::Added if change.is_bucket => {
                let is_replaced = || {
                    let trees = [&self.before, &*now];
                    is_same(trees, [before.as_ref(), there.as_ref()])
                };
                Ok(there.as_ref().is_none_or(PathEntry::is_bucket) || is_replaced()?)
            }
            PendingKind::Changed if change.is_bucket => {
                let known = [lookup(&self.before, path)?, lookup(ours, path)?];
                let number = |vfs, entry: &Option<PathEntry>| match entry {
                    Some(entry) => sequence(vfs, entry),
                    None => Ok(None),
                };
                let is = number(&now, &there)?;
                Ok(is == number(&self.before, &known[0])? || is == number(ours, &known[1])?)
            }
            PendingKind::Moved => {
                let from = change.from.as_deref().unwrap_or_default();
                // No other comparison looks into the bucket where it was.
                let [was, is] = [
                    lookup(&self.before, from.as_ref())?,
                    lookup(&now, from.as_ref())?,
                ];
                let trees = [&self.before, &*now];
                let is_untouched = was.is_some() && is_same(trees, [was.as_ref(), is.as_ref()])?;
                let is_place_free =
                    there.is_none() || is_same(trees, [before.as_ref(), there.as_ref()])?;
                Ok(is_untouched && is_place_free)
            }
            _ => {
                let is_untouched =
                    is_same([&self.before, &now], [before.as_ref(), there.as_ref()])?;
                let wanted = lookup(ours, path)?;
                Ok(is_untouched || is_same([ours, &now], [wanted.as_ref(), there.as_ref()])?)
            }
        }
    }
}

/// Refuses to commit `directory`.
pub fn conflict(store: &Store, directory: &Path, conflicts: &[Conflict]) -> Failure {
    let database = store.path().maybe_quote();
    let first = conflicts.first();
    let moved_to = first.and_then(|first| first.moved_to.as_ref());
    let first = first.map_or("", |first| &first.path);
    let places: Vec<_> = conflicts.iter().map(|one| one.path.clone()).collect();
    let keys_alone = store.vfs().options().view.keys_alone;
    let shown = match tree_name(store).filter(|_| keys_alone) {
        Some(tree) => format!("{tree}/{first}"),
        None => first.to_owned(),
    };
    let shown = shown.maybe_quote();
    let is_there = lookup(&store.vfs(), first.as_ref()).is_ok_and(|found| found.is_some());
    let see = match first.ends_with('/') {
        true if keys_alone => format!("boltfs export --etcd {database} NEW"),
        true => format!("boltfs export {database} NEW {shown}"),
        false => format!("boltfs cat {database} {shown}"),
    };
    let ours = directory.join(first);
    let ours = ours.maybe_quote();
    let next = match (moved_to, is_there) {
        // Where it is now, nothing that it has can be the same.
        (Some(to), _) => format!(
            "Move {} back to {ours}, apply, and go on in a new export: boltfs export \
             {database} NEW",
            directory.join(to).maybe_quote()
        ),
        (None, true) => format!(
            "Make {ours} what the database has (see {see}), apply, and change it after that"
        ),
        (None, false) => format!(
            "Move {ours} out of the directory, as it was deleted in the database, apply, and put \
             back what you need after that"
        ),
    };
    Failure::new(
        format!(
            "{database} and {} have different changes of the same: {}",
            directory.maybe_quote(),
            line(&plural::names(&places))
        ),
        format!("Nothing was changed. {next}."),
    )
}
