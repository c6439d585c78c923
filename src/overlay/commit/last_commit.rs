//! What the last commit of this mount has left in the database.
//!
//! The mounted tree stays the base of all that is staged. But the value that the database holds now
//! decides what saved content means, just as in a mount made after the commit. So the committed
//! state stays open beside the base, as a second snapshot, and values are looked up in it.
//!
//! The writer does not write to its pages while the next commit is written, nor as long as anybody
//! holds [`Committed::pages`]. Values are copied, since the map may lose bytes at any time.

use crate::bolt::writer::Committed;
use crate::bolt::{BucketRef, Disk, Error, OpenOptions, PageSet, Result, Snapshot};
use crate::keyspace::tree::{Appended, Earlier};
use crate::overlay::base::Base;
use crate::overlay::ino::Ino;
use crate::overlay::merged::Merged;
use crate::overlay::staged::content::Content;
use crate::overlay::staged::{Entry, Kind, Staged};
use crate::view::text::is_text;
use parking_lot::Mutex;
use std::borrow::Cow;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;

/// The last commit of a mount. Before the first one it is empty.
#[derive(Default)]
pub struct LastCommit {
    /// What was staged then: it says where in the committed state a node is.
    staged: Arc<Staged>,
    state: State,
    /// What was appended to the records of a tree of keys, by all commits.
    appended: Option<Arc<dyn Appended>>,
    /// Where the directories that were looked up are in the committed state; `None` if it does not
    /// have the directory.
    buckets: Mutex<HashMap<Ino, Option<BucketRef>>>,
}

/// What the last commit has left at a key.
pub enum CommittedValue {
    /// It changed nothing there: the base has the value, if there is one.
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
        /// Keeps the writer from using its pages again.
        _pages: Arc<PageSet>,
    },
    /// The last commit cannot be read back.
    Unreadable,
}

impl LastCommit {
    /// The commit of `staged`, which has just put `committed` on `disk`.
    ///
    /// # Errors
    /// What keeps it from being read back.
    pub fn new<D: Disk + ?Sized>(
        staged: Arc<Staged>,
        appended: Option<Box<dyn Appended>>,
        committed: &Committed,
        disk: &D,
    ) -> Result<LastCommit> {
        let map = disk
            .map()
            .map_err(|e| Error::io("map the committed state", e))?;
        let options = OpenOptions {
            meta: Some(committed.slot),
            ..OpenOptions::default()
        };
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
            buckets: Mutex::default(),
        })
    }

    /// The commit of `staged`, if nothing of it can be read back. No edit may follow it.
    pub fn unreadable(staged: Arc<Staged>) -> LastCommit {
        LastCommit {
            staged,
            state: State::Unreadable,
            ..LastCommit::default()
        }
    }

    /// Returns the same commit as seen from `staged`, a later tree that has the same keys and
    /// values.
    pub fn with_staged(&self, staged: Arc<Staged>) -> LastCommit {
        LastCommit {
            staged,
            state: self.state.clone(),
            appended: self.appended.clone(),
            buckets: Mutex::default(),
        }
    }

    /// Returns true if no commit has written a state that can be read.
    pub fn is_none(&self) -> bool {
        !matches!(self.state, State::Written { .. })
    }

    /// What was appended to the records of a tree of keys, by all commits of this mount.
    pub fn appended(&self) -> Earlier<'_> {
        self.appended.as_deref()
    }

    /// The value that `key` has by that: as [`Appended::value`].
    pub fn appended_value(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        self.appended.as_ref()?.value(key)
    }

    /// What was staged then.
    pub fn staged(&self) -> &Arc<Staged> {
        &self.staged
    }

    /// Whether the file `ino` had this content then: nobody has written to it since.
    pub fn has_same_content(&self, ino: Ino, content: &Arc<Content>) -> bool {
        let then = self.content(ino);
        then.is_some_and(|then| Arc::ptr_eq(then, content))
    }

    /// Whether the file at `key` of `dir` held these bytes then, as the mount shows it. Returns
    /// `false` if its content cannot be read back any more.
    pub fn had_content(&self, dir: Ino, key: &[u8], bytes: &[u8]) -> bool {
        let Some(Entry::Node { ino, .. }) = self.staged.entry(dir, key) else {
            return false;
        };
        let content = self.content(ino);
        content.is_some_and(|content| content.is(bytes).unwrap_or(false))
    }

    fn content(&self, ino: Ino) -> Option<&Arc<Content>> {
        self.staged.node(ino)?.content.as_ref()
    }

    /// What it left at `key` of `dir`.
    ///
    /// # Errors
    /// What keeps the value from being read.
    pub fn value_at(&self, base: &Base, dir: Ino, key: &[u8]) -> Result<CommittedValue> {
        let ino = match self.staged.entry(dir, key) {
            None => return Ok(CommittedValue::SameAsBase),
            Some(Entry::Whiteout) => return Ok(CommittedValue::Absent),
            Some(Entry::Node { ino, .. }) => ino,
        };
        let value = match self.tree(base).kind(ino)? {
            Some(Kind::File) => self.value(base, dir, key)?,
            _ => None,
        };
        Ok(value.map_or(CommittedValue::Absent, CommittedValue::Value))
    }

    /// The value that it stored for the file `ino`, if its content was staged.
    ///
    /// # Errors
    /// What keeps the value from being read.
    pub fn value_of(&self, base: &Base, ino: Ino) -> Result<Option<Vec<u8>>> {
        if self.content(ino).is_none() || !self.tree(base).is_linked(ino) {
            return Ok(None);
        }
        match self.tree(base).place(ino) {
            Some((dir, key)) => self.value(base, dir, &key),
            None => Ok(None),
        }
    }

    /// The bucket that the database has at this path. Returns `None` if damage hides it.
    pub fn bucket_at(&self, base: &Base, path: &[Cow<'_, [u8]>]) -> Option<BucketRef> {
        find_bucket(self.snapshot(base), path).ok()?
    }

    /// The value that the database has at `key` of `bucket`, which comes from
    /// [`bucket_at`](Self::bucket_at). Returns `None` if damage hides it.
    pub fn value_in(&self, base: &Base, bucket: BucketRef, key: &[u8]) -> Option<Vec<u8>> {
        find_value(self.snapshot(base), bucket, key).ok()?
    }

    /// Whether any of the texts that the database has around `key` of the directory `dir` ends in a
    /// newline; `None` if there is no text.
    pub fn has_newlines_near(&self, base: &Base, dir: Ino, key: &[u8]) -> Option<bool> {
        /// Neighbours to look at.
        const NEAR: usize = 8;
        let bucket = self.bucket_at(base, &self.tree(base).path(dir)?)?;
        let snapshot = self.snapshot(base);
        snapshot.map().steady(|| {
            let bucket = snapshot.bucket(bucket);
            let near = bucket.iter_from(key).chain(bucket.iter()).take(NEAR);
            let mut texts = near
                .flatten()
                .filter(|e| !e.is_bucket() && !e.value.is_empty() && is_text(e.value))
                .peekable();
            texts.peek()?;
            Some(texts.any(|e| e.value.ends_with(b"\n")))
        })
    }

    fn tree<'a>(&'a self, base: &'a Base) -> Merged<'a> {
        Merged {
            base,
            staged: &self.staged,
        }
    }

    fn snapshot<'a>(&'a self, base: &'a Base) -> &'a Snapshot {
        match &self.state {
            State::Written { snapshot, .. } => snapshot,
            State::Mounted | State::Unreadable => base.snapshot(),
        }
    }

    /// The committed value at `key` of the directory `dir`.
    fn value(&self, base: &Base, dir: Ino, key: &[u8]) -> Result<Option<Vec<u8>>> {
        if matches!(self.state, State::Unreadable) {
            return Err(Error::lost());
        }
        if dir.is_in_tree() {
            let key = self.tree(base).key_of(dir, key);
            return Ok(match (self.appended_value(&key), base.latest_tree()) {
                (Some(value), _) => value.map(<[u8]>::to_vec),
                (None, Some((_, keys))) => keys.value(base.snapshot(), &key).map(<[u8]>::to_vec),
                (None, None) => None,
            });
        }
        let known = self.buckets.lock().get(&dir).copied();
        let bucket = match known {
            Some(bucket) => bucket,
            None => {
                let path = self.tree(base).path(dir);
                let found = path.map(|path| find_bucket(self.snapshot(base), &path));
                let bucket = found.transpose()?.flatten();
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

/// The bucket at this path.
pub(in crate::overlay) fn find_bucket(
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

/// A copy of the value at `key` of `bucket`.
pub(in crate::overlay) fn find_value(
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
