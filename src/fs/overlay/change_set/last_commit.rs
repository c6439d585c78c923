//! The database state after this mount's last commit.
//!
//! Staged edits remain relative to the mounted tree. But the value that the database holds now
//! determines how saved content is stored, as it would in a new mount. So the committed state stays
//! open as a second snapshot next to the base, and values are looked up in it.
//!
//! The writer does not overwrite that snapshot's pages during the next commit, or while
//! [`Committed::pages`] is held. Values are copied, since the map may lose bytes at any time.

use std::borrow::Cow;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use super::encoded::EncodedFiles;
use super::templates::{Templates, nearest_value, siblings};
use crate::bolt::writer::Committed;
use crate::bolt::{BucketRef, Disk, Error, OpenOptions, PageSet, Result, Snapshot};
use crate::fs::overlay::base::Base;
use crate::fs::overlay::ino::Ino;
use crate::fs::overlay::merged::Merged;
use crate::fs::overlay::staged::content::Content;
use crate::fs::overlay::staged::{Entry, NodeKind, Staged};
use crate::fs::program::TREE;
use crate::fs::program::tree::{Appended, Tree};
use crate::value::editable::{Lookup, Neighbors, Search, TemplateQuery};
use crate::value::int::{Reach, Siblings};
use crate::value::text::{Stored, is_text};

/// The last commit of a mount. Before the first one it is empty.
#[derive(Default)]
pub struct LastCommit {
    /// The staged tree at commit time, which locates each node in the committed state.
    staged: Arc<Staged>,
    state: State,
    /// The records that all commits have appended for a key tree.
    appended: Option<Arc<dyn Appended>>,
    /// Where the directories that were looked up are in the committed state; `None` if it does not
    /// have the directory.
    buckets: Mutex<HashMap<Ino, Option<BucketRef>>>,
    templates: Templates,
    encoded: EncodedFiles,
    /// During a recovery, the state that the killed mount had mounted before it committed the base.
    earlier: Option<Base>,
    /// After a recovery, the values that were derived from that state.
    recovered: HashMap<Ino, RecoveredValue>,
}

/// The value that a file stands for while it has this content.
struct RecoveredValue {
    content: Arc<Content>,
    value: Stored<'static>,
}

/// The state of a key after the last commit.
pub enum CommittedValue {
    /// The commit did not touch the key: the base has the value, if there is one.
    SameAsBase,
    /// No value.
    Absent,
    /// This value.
    Value(Vec<u8>),
}

/// The committed state of the database.
#[derive(Clone, Default)]
enum State {
    /// There was no commit yet: the state is the mounted one.
    #[default]
    Mounted,
    /// The state that the last commit has written.
    Written {
        snapshot: Arc<Snapshot>,
        /// Keeps the writer from reusing the snapshot's pages.
        _pages: Arc<PageSet>,
    },
    /// The last commit cannot be read back.
    Unreadable,
}

impl LastCommit {
    /// Opens the state `committed`, which a commit of `staged` has just written to `disk`.
    pub fn new<D: Disk + ?Sized>(
        staged: Arc<Staged>,
        appended: Option<Box<dyn Appended>>,
        committed: &Committed,
        disk: &D,
    ) -> Result<LastCommit> {
        let map = disk.map().map_err(|e| Error::io("map the committed state", e))?;
        let options = OpenOptions { meta: Some(committed.slot), ..OpenOptions::default() };
        let snapshot = Snapshot::open(map, options)?;
        if *snapshot.meta() != committed.meta {
            return Err(Error::lost());
        }
        Ok(LastCommit {
            staged,
            appended: appended.map(Arc::from),
            state: State::Written {
                snapshot: Arc::new(snapshot),
                _pages: Arc::clone(committed.pages()),
            },
            ..LastCommit::default()
        })
    }

    /// Represents the commit with which a killed mount of the state `earlier` has written the base.
    pub fn after(earlier: Base) -> LastCommit {
        LastCommit { earlier: Some(earlier), ..LastCommit::default() }
    }

    /// Records that the file `ino` stands for `value` until its `content` is written to.
    pub fn keep_value(&mut self, ino: Ino, content: &Arc<Content>, value: Stored<'_>) {
        let value = value.into_owned();
        let content = Arc::clone(content);
        self.recovered.insert(ino, RecoveredValue { content, value });
    }

    /// Returns the value that was [kept](Self::keep_value) for the file `ino` with this `content`.
    pub fn kept_value(&self, ino: Ino, content: &Arc<Content>) -> Option<&Stored<'static>> {
        let kept = self.recovered.get(&ino)?;
        Arc::ptr_eq(&kept.content, content).then_some(&kept.value)
    }

    /// Represents a commit of `staged` that cannot be read back. No edit may follow.
    pub fn unreadable(staged: Arc<Staged>) -> LastCommit {
        LastCommit { staged, state: State::Unreadable, ..LastCommit::default() }
    }

    /// Returns the same commit as seen from `staged`, a later tree that has the same keys and
    /// values.
    pub fn with_staged(&self, staged: Arc<Staged>) -> LastCommit {
        LastCommit {
            staged,
            state: self.state.clone(),
            appended: self.appended.clone(),
            ..LastCommit::default()
        }
    }

    /// Returns the mounted state, if a commit has superseded it.
    pub fn superseded<'a>(&'a self, base: &'a Base) -> Option<&'a Base> {
        match self.state {
            State::Written { .. } => Some(base),
            State::Mounted | State::Unreadable => self.earlier.as_ref(),
        }
    }

    /// Returns the records that all commits of this mount have appended for a key tree.
    pub fn appended(&self) -> Option<&dyn Appended> {
        self.appended.as_deref()
    }

    /// Returns the value of `key` in the appended records, as [`Appended::value`] does.
    pub fn appended_value(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        self.appended.as_ref()?.value(key)
    }

    /// Returns the staged tree at commit time.
    pub fn staged(&self) -> &Arc<Staged> {
        &self.staged
    }

    /// Returns true if the file `ino` had `content` at commit time and was not written to since.
    pub fn has_same_content(&self, ino: Ino, content: &Arc<Content>) -> bool {
        self.content(ino).is_some_and(|committed| Arc::ptr_eq(committed, content))
    }

    /// Returns true if the file at `key` of `dir` held `bytes` at commit time. Returns `false` if
    /// its content cannot be read back any more.
    pub fn had_content(&self, dir: Ino, key: &[u8], bytes: &[u8]) -> bool {
        let Some(Entry::Node { ino, .. }) = self.staged.entry(dir, key) else {
            return false;
        };
        self.content(ino).is_some_and(|content| content.equals(bytes).unwrap_or(false))
    }

    fn content(&self, ino: Ino) -> Option<&Arc<Content>> {
        self.staged.node(ino)?.content.as_ref()
    }

    /// Returns the committed state of `key` in `dir`.
    pub fn value_at(&self, base: &Base, dir: Ino, key: &[u8]) -> Result<CommittedValue> {
        let ino = match self.staged.entry(dir, key) {
            None => return Ok(CommittedValue::SameAsBase),
            Some(Entry::Whiteout) => return Ok(CommittedValue::Absent),
            Some(Entry::Node { ino, .. }) => ino,
        };
        let value = match self.tree(base).kind(ino)? {
            Some(NodeKind::File) => self.value(base, dir, key)?,
            _ => None,
        };
        Ok(value.map_or(CommittedValue::Absent, CommittedValue::Value))
    }

    /// Returns the committed value of the file `ino`, if its content was staged.
    pub fn value_of(&self, base: &Base, ino: Ino) -> Result<Option<Vec<u8>>> {
        if self.content(ino).is_none() || !self.tree(base).is_linked(ino) {
            return Ok(None);
        }
        match self.tree(base).place(ino) {
            Some((dir, key)) => self.value(base, dir, &key),
            None => Ok(None),
        }
    }

    /// Returns the committed bucket at `path`; `None` if it is missing or damage hides it.
    pub fn bucket_at(&self, base: &Base, path: &[Cow<'_, [u8]>]) -> Option<BucketRef> {
        find_bucket(self.snapshot(base), path).ok().flatten()
    }

    /// Returns the value at `key` of `bucket`, which comes from [`bucket_at`](Self::bucket_at);
    /// `None` if it is missing or damage hides it.
    pub fn value_in(&self, base: &Base, bucket: BucketRef, key: &[u8]) -> Option<Vec<u8>> {
        find_value(self.snapshot(base), bucket, key).ok().flatten()
    }

    /// Checks whether any text value near `key` in `dir` ends in a newline. Returns `None` if there
    /// is no text value.
    pub fn has_newlines_near(&self, base: &Base, dir: Ino, key: &[u8]) -> Option<bool> {
        /// The number of neighboring elements to examine.
        const NEIGHBORS: usize = 8;
        let bucket = self.bucket_at(base, &self.tree(base).path(dir)?)?;
        let snapshot = self.snapshot(base);
        snapshot.map().steady(|| {
            let bucket = snapshot.bucket(bucket);
            let neighbors = bucket.iter_from(key).chain(bucket.iter()).take(NEIGHBORS);
            let mut texts = neighbors
                .flatten()
                .filter(|e| !e.is_bucket() && !e.value.is_empty() && is_text(e.value))
                .peekable();
            let has_text = texts.peek().is_some();
            has_text.then(|| texts.any(|e| e.value.ends_with(b"\n")))
        })
    }

    /// Returns the search for the encoding of the file at `key` of the directory `dir` of `tree`.
    pub fn search<'a>(&'a self, tree: Merged<'a>, dir: Ino, key: &'a [u8]) -> impl Search {
        SearchAt { last_commit: self, tree, dir, key }
    }

    /// Returns the files that were encoded since this commit.
    pub(super) fn encoded(&self) -> &EncodedFiles {
        &self.encoded
    }

    fn tree<'a>(&'a self, base: &'a Base) -> Merged<'a> {
        Merged { base, staged: &self.staged }
    }

    /// Returns the committed state, or before the first commit the mounted one.
    pub(in crate::fs) fn snapshot<'a>(&'a self, base: &'a Base) -> &'a Snapshot {
        match &self.state {
            State::Written { snapshot, .. } => snapshot,
            State::Mounted | State::Unreadable => base.snapshot(),
        }
    }

    /// Returns the committed value at `key` of the directory `dir`.
    fn value(&self, base: &Base, dir: Ino, key: &[u8]) -> Result<Option<Vec<u8>>> {
        if matches!(self.state, State::Unreadable) {
            return Err(Error::lost());
        }
        if dir.is_in_key_tree() {
            let key = self.tree(base).key_of(dir, key);
            return Ok(match (self.appended_value(&key), base.latest_tree()) {
                (Some(value), _) => value.map(<[u8]>::to_vec),
                (None, Some((_, keys))) => keys.value(base.snapshot(), &key).map(<[u8]>::to_vec),
                (None, None) => None,
            });
        }
        let cached = self.buckets.lock().get(&dir).copied();
        let bucket = match cached {
            Some(bucket) => bucket,
            None => {
                let bucket = match self.tree(base).path(dir) {
                    Some(path) => find_bucket(self.snapshot(base), &path)?,
                    None => None,
                };
                self.buckets.lock().insert(dir, bucket);
                bucket
            }
        };
        match bucket {
            Some(bucket) => find_value(self.snapshot(base), bucket, key),
            None => Ok(None),
        }
    }
}

/// The committed values, as seen from the file at `key` of the directory `dir` of `tree`.
struct SearchAt<'a> {
    last_commit: &'a LastCommit,
    tree: Merged<'a>,
    dir: Ino,
    key: &'a [u8],
}

impl<'a> SearchAt<'a> {
    /// Returns the path of the directory in the committed state. A new directory stands for the
    /// bucket that it replaces.
    fn path(&self) -> Option<Vec<Cow<'a, [u8]>>> {
        let committed = self.last_commit.tree(self.tree.base);
        committed.path(self.dir).or_else(|| self.tree.path(self.dir))
    }

    /// Returns the mounted key tree with its snapshot, and the full key of the file.
    fn in_key_tree(&self) -> Option<(&'a dyn Tree, &'a Snapshot, Vec<u8>)> {
        let base = self.tree.base;
        let mounted = self.last_commit.superseded(base).unwrap_or(base);
        Some((open_key_tree(mounted)?, mounted.snapshot(), self.tree.key_of(self.dir, self.key)))
    }
}

impl Search for SearchAt<'_> {
    fn neighbors(&self) -> Arc<Neighbors> {
        let SearchAt { last_commit, tree: Merged { base, .. }, .. } = *self;
        let (templates, values) = (&last_commit.templates, base.view().values);
        let found = if self.dir.is_in_key_tree() {
            self.in_key_tree().map(|(tree, snapshot, key)| {
                templates.neighbors_in_key_tree(tree, snapshot, &key, values)
            })
        } else {
            let bucket = self.path().and_then(|path| last_commit.bucket_at(base, &path));
            bucket.map(|at| templates.neighbors_in_bucket(last_commit.snapshot(base), at, values))
        };
        found.unwrap_or_default()
    }

    fn nearest(&self) -> Option<Vec<u8>> {
        if self.dir.is_in_key_tree() {
            return None;
        }
        let bucket = self.last_commit.bucket_at(self.tree.base, &self.path()?)?;
        nearest_value(self.last_commit.snapshot(self.tree.base), bucket, self.key)
    }

    fn siblings(&self, reach: Reach) -> Siblings {
        let base = self.tree.base;
        if base.view().exact {
            return Siblings::default();
        }
        let bucket = self.path().and_then(|path| self.last_commit.bucket_at(base, &path));
        bucket
            .map(|at| siblings(self.last_commit.snapshot(base), at, self.key, reach))
            .unwrap_or_default()
    }

    /// An unedited file still shows its mounted value after a commit. So the search covers both the
    /// mounted and the committed state.
    fn lookup(&self, query: TemplateQuery<'_>) -> Lookup<Vec<u8>> {
        let SearchAt { last_commit, tree: Merged { base, .. }, .. } = *self;
        let (templates, values) = (&last_commit.templates, base.view().values);
        if self.dir.is_in_key_tree() {
            return self.in_key_tree().map_or(Lookup::Unknown, |(tree, snapshot, key)| {
                templates.in_key_tree(tree, snapshot, &key, values, query)
            });
        }
        let states: &[&Snapshot] = match last_commit.superseded(base) {
            Some(mounted) => &[mounted.snapshot(), last_commit.snapshot(base)],
            None => &[base.snapshot()],
        };
        templates.in_buckets(states, self.path().as_deref(), self.key, values, query)
    }
}

/// Returns the key tree of `state`. Only the state of a killed mount has not opened it yet.
fn open_key_tree(state: &Base) -> Option<&dyn Tree> {
    if state.latest_tree().is_none() {
        state.open_tree(Ino::ROOT, TREE.as_bytes()).ok()?;
    }
    state.latest_tree().map(|(_, tree)| tree)
}

/// Finds the bucket at `path`.
pub(in crate::fs) fn find_bucket(
    snapshot: &Snapshot,
    path: &[Cow<'_, [u8]>],
) -> Result<Option<BucketRef>> {
    snapshot.map().steady(|| {
        let mut at = snapshot.root_ref();
        for name in path {
            match snapshot.bucket(at).get(name)? {
                Some(element) if element.is_bucket() => at = snapshot.bucket_ref(&element)?,
                _ => return Ok(None),
            }
        }
        Ok(Some(at))
    })
}

/// Returns a copy of the value at `key` of `bucket`.
pub(in crate::fs::overlay) fn find_value(
    snapshot: &Snapshot,
    bucket: BucketRef,
    key: &[u8],
) -> Result<Option<Vec<u8>>> {
    snapshot.map().steady(|| {
        let element = snapshot.bucket(bucket).get(key)?;
        let Some(element) = element.filter(|element| !element.is_bucket()) else {
            return Ok(None);
        };
        let mut value = Vec::new();
        value
            .try_reserve_exact(element.value.len())
            .map_err(|e| Error::io("read a value of the last commit", io::Error::from(e)))?;
        value.extend_from_slice(element.value);
        Ok(Some(value))
    })
}
