//! The high-level API: open a database, then read and update it in transactions.

use super::check::{Report, check};
use super::create::create_file;
use super::edit::{BucketEdit, Changes, Edit, Edits, Source};
use super::error::{EditError, Error, Result};
use super::file::{DbFile, Disk};
use super::free::FreePages;
use super::limits::{self, LongKey};
use super::map::Map;
use super::page::Element;
use super::snapshot::{Bucket, OpenOptions, Snapshot};
use super::writer::{CommitError, CommitOptions, Committed, commit};
use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::io;
use std::path::Path;

/// An open database. Holds bbolt's file lock until it is dropped.
///
/// Values that a transaction reads are slices of the mapped file, so nothing is copied.
pub struct Db {
    file: DbFile,
    snapshot: Snapshot,
    proof: Option<Proof>,
    /// True if the outcome of the last commit is unknown. No further transaction may follow.
    must_reopen: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    ReadOnly,
    ReadWrite,
}

/// The source of the proof of which pages are free in the current state.
enum Proof {
    /// A check of the current state.
    Checked(Box<Report>),
    /// The transaction that wrote the current state, which itself started from a proof.
    Inherited(FreePages),
}

impl Db {
    /// Creates an empty database, and opens it for reading and writing. As in bbolt, the page size
    /// is that of the system. Only the owner can read the file (mode 0600).
    ///
    /// # Errors
    /// [`Error::Io`] if the file cannot be created, with [`io::ErrorKind::AlreadyExists`] if `path`
    /// exists. An existing file is never changed.
    pub fn create(path: impl AsRef<Path>) -> Result<Db> {
        let path = path.as_ref();
        let io_error = |e| Error::io(format!("create {}", path.display()), e);
        let file = create_file(path).map_err(io_error)?;
        let map = file.map().map_err(io_error)?;
        Db::from_map(file, map)
    }

    /// Opens a database for reading and writing.
    ///
    /// # Errors
    /// [`Error::Io`] if the file cannot be opened, with [`io::ErrorKind::WouldBlock`] if another
    /// program holds the lock; [`Error::Open`] if the file is not a usable bbolt database.
    pub fn open(path: impl AsRef<Path>) -> Result<Db> {
        Db::open_as(path.as_ref(), Access::ReadWrite)
    }

    /// Opens a database read-only, with a shared lock.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_read_only(path: impl AsRef<Path>) -> Result<Db> {
        Db::open_as(path.as_ref(), Access::ReadOnly)
    }

    fn open_as(path: &Path, access: Access) -> Result<Db> {
        let io_error = |e| Error::io(format!("open {}", path.display()), e);
        let file = DbFile::open(path, access == Access::ReadWrite).map_err(io_error)?;
        if !file.try_lock().map_err(io_error)? {
            return Err(io_error(io::ErrorKind::WouldBlock.into()));
        }
        let map = file.map().map_err(io_error)?;
        Db::from_map(file, map)
    }

    /// Opens the current state in `map`, the content of the locked `file`.
    fn from_map(file: DbFile, map: Map) -> Result<Db> {
        let snapshot = Snapshot::open(map, OpenOptions::default())?;
        Ok(Db { file, snapshot, proof: None, must_reopen: false })
    }

    /// Returns the current state, for use with the lower-level API.
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// Checks the database for corruption.
    pub fn check(&self) -> Report {
        check(&self.snapshot, Default::default(), &mut |_| ())
    }

    /// Runs a read-only transaction. `read` receives the root bucket.
    ///
    /// # Errors
    /// Any error from `read`, or an I/O error if the file was truncated or unreadable meanwhile.
    pub fn view<T>(&self, read: impl for<'t> FnOnce(Bucket<'t>) -> Result<T>) -> Result<T> {
        let map = self.snapshot.map();
        let losses = map.losses();
        let result = read(self.snapshot.root());
        if map.has_lost_since(losses) { Err(Error::lost()) } else { result }
    }

    /// Runs a read-write transaction and commits it durably. `change` receives the root bucket. If
    /// it returns an error, nothing is written. Changes are held in memory until the commit.
    ///
    /// The first transaction reads the whole tree, to find out which pages are free.
    ///
    /// # Errors
    /// Any error from `change`, or a failed commit. After [`CommitError::Unknown`] the database
    /// must be reopened. If [`CommitError::is_committed`] returns true, the transaction is durable
    /// despite the error and must not be repeated.
    pub fn update<T>(
        &mut self,
        change: impl for<'t, 'a> FnOnce(&mut BucketMut<'t, 'a>) -> Result<T>,
    ) -> Result<T, CommitError> {
        if self.must_reopen {
            let why = io::Error::other("after the last transaction it has to be opened again");
            return Err(Error::io("change the database", why).into());
        }
        let losses = self.snapshot.map().losses();
        let mut staged = Staged::default();
        let result = change(&mut BucketMut {
            base: Some(self.snapshot.root()),
            staged: &mut staged,
            is_root: true,
        })?;
        if self.snapshot.map().has_lost_since(losses) {
            return Err(Error::lost().into());
        }
        if staged.is_unchanged() {
            return Ok(result);
        }
        let proof = self.proof.take().unwrap_or_else(|| Proof::Checked(Box::new(self.check())));
        let outcome = self.commit(&staged, &proof);
        self.must_reopen = matches!(outcome, Err(CommitError::Unknown { .. }));
        match outcome {
            Ok(committed) => {
                let txid = committed.meta.txid;
                self.switch_to(committed).map_err(|e| CommitError::from(e).after_commit(txid))?;
            }
            Err(e) => {
                self.proof = Some(proof);
                return Err(e);
            }
        }
        Ok(result)
    }

    fn commit(&self, staged: &Staged, proof: &Proof) -> Result<Committed, CommitError> {
        let options = match proof {
            Proof::Checked(report) => CommitOptions::proven_by(report),
            Proof::Inherited(free) => {
                CommitOptions { free: Some(free), ..CommitOptions::default() }
            }
        };
        let changes = Changes { edits: staged.edits(), moved: HashSet::new() };
        commit(&self.file, &self.snapshot, None, changes, &options)
    }

    /// Switches to the newly committed state.
    fn switch_to(&mut self, committed: Committed) -> Result<()> {
        // If a step fails, the snapshot is outdated and no transaction may build on it.
        self.must_reopen = true;
        let map = self.file.map().map_err(|e| Error::io("map the file", e))?;
        self.snapshot = Snapshot::open(map, OpenOptions::default())?;
        self.must_reopen = false;
        self.proof = committed.free.map(Proof::Inherited);
        Ok(())
    }
}

/// The uncommitted changes of a bucket.
#[derive(Default)]
struct Staged {
    /// True if the bucket is new and replaces whatever was at its key.
    is_new: bool,
    sequence: Option<u64>,
    entries: BTreeMap<Vec<u8>, Entry>,
}

enum Entry {
    Deleted,
    Value(Vec<u8>),
    Bucket(Staged),
}

impl Staged {
    /// Returns true if nothing changes.
    fn is_unchanged(&self) -> bool {
        let is_unchanged =
            |entry: &Entry| matches!(entry, Entry::Bucket(staged) if staged.is_unchanged());
        !self.is_new && self.sequence.is_none() && self.entries.values().all(is_unchanged)
    }

    fn edits(&self) -> Edits<'_> {
        let edits = self.entries.iter().filter_map(|(key, entry)| {
            let edit = match entry {
                Entry::Deleted => Edit::Delete,
                Entry::Value(value) => Edit::Put(Cow::Borrowed(value)),
                Entry::Bucket(staged) if staged.is_unchanged() => return None,
                Entry::Bucket(staged) => Edit::Bucket(BucketEdit {
                    source: if staged.is_new { Source::New } else { Source::Existing },
                    sequence: staged.sequence,
                    edits: staged.edits(),
                }),
            };
            Some(Ok((Cow::Borrowed(&key[..]), edit)))
        });
        Box::new(edits)
    }
}

/// A bucket in a read-write transaction. Reads see the transaction's own changes.
pub struct BucketMut<'t, 'a> {
    /// The bucket before the transaction; `None` for a new bucket.
    base: Option<Bucket<'a>>,
    staged: &'t mut Staged,
    is_root: bool,
}

/// The result of looking up a key.
enum Lookup<'s> {
    Nothing,
    Value(&'s [u8]),
    Bucket,
}

/// Returns the key of `element`, and its value unless it is a bucket.
fn key_and_value(element: Element<'_>) -> (&[u8], Option<&[u8]>) {
    (element.key, (!element.is_bucket()).then_some(element.value))
}

impl<'a> BucketMut<'_, 'a> {
    fn look_up(&self, key: &[u8]) -> Result<Lookup<'_>> {
        match self.staged.entries.get(key) {
            Some(Entry::Deleted) => return Ok(Lookup::Nothing),
            Some(Entry::Value(value)) => return Ok(Lookup::Value(value)),
            Some(Entry::Bucket(_)) => return Ok(Lookup::Bucket),
            None => {}
        }
        let Some(base) = self.base else {
            return Ok(Lookup::Nothing);
        };
        Ok(match base.get(key)? {
            None => Lookup::Nothing,
            Some(element) if element.is_bucket() => Lookup::Bucket,
            Some(element) => Lookup::Value(element.value),
        })
    }

    /// Returns the value of a key, or `None` if the key is missing or is a bucket.
    ///
    /// # Errors
    /// [`Error::Page`] if a page on the path to the key is corrupted.
    pub fn value(&self, key: &[u8]) -> Result<Option<&[u8]>> {
        Ok(match self.look_up(key)? {
            Lookup::Value(value) => Some(value),
            Lookup::Nothing | Lookup::Bucket => None,
        })
    }

    /// Sets the value of a key.
    ///
    /// # Errors
    /// [`Error::Edit`] if the key is empty, too long or a bucket, if the value is too long, or if
    /// this is the root bucket, which holds only buckets. [`Error::Page`] on corruption.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        if self.is_root {
            return Err(Error::edit(key, EditError::KeyInRoot));
        }
        limits::verify(key, value.len(), LongKey::Refuse).map_err(|why| Error::edit(key, why))?;
        if let Lookup::Bucket = self.look_up(key)? {
            return Err(Error::edit(key, EditError::IsBucket));
        }
        let entry = Entry::Value(value.to_vec());
        self.staged.entries.insert(key.to_vec(), entry);
        Ok(())
    }

    /// Deletes a key. Does nothing if the key does not exist.
    ///
    /// # Errors
    /// [`Error::Edit`] if the key is a bucket. [`Error::Page`] on corruption.
    pub fn delete(&mut self, key: &[u8]) -> Result<()> {
        match self.look_up(key)? {
            Lookup::Bucket => return Err(Error::edit(key, EditError::IsBucket)),
            Lookup::Nothing => return Ok(()),
            Lookup::Value(_) => {}
        }
        self.staged.entries.insert(key.to_vec(), Entry::Deleted);
        Ok(())
    }

    /// Returns the sub-bucket with this name, if it exists.
    ///
    /// # Errors
    /// [`Error::Page`] on corruption.
    pub fn bucket(&mut self, name: &[u8]) -> Result<Option<BucketMut<'_, 'a>>> {
        if !matches!(self.look_up(name)?, Lookup::Bucket) {
            return Ok(None);
        }
        let entry = self
            .staged
            .entries
            .entry(name.to_vec())
            .or_insert_with(|| Entry::Bucket(Staged::default()));
        let Entry::Bucket(staged) = entry else {
            return Ok(None);
        };
        let base = match self.base {
            Some(base) if !staged.is_new => base.bucket(name)?,
            _ => None,
        };
        Ok(Some(BucketMut { base, staged, is_root: false }))
    }

    /// Creates a sub-bucket.
    ///
    /// # Errors
    /// [`Error::Edit`] if the name exists or is empty. [`Error::Page`] on corruption.
    pub fn create_bucket(&mut self, name: &[u8]) -> Result<BucketMut<'_, 'a>> {
        if name.is_empty() {
            return Err(Error::edit(name, EditError::EmptyKey));
        }
        if !matches!(self.look_up(name)?, Lookup::Nothing) {
            return Err(Error::edit(name, EditError::Exists));
        }
        let entry = Entry::Bucket(Staged { is_new: true, ..Staged::default() });
        self.staged.entries.insert(name.to_vec(), entry);
        self.bucket(name)?.ok_or_else(|| Error::edit(name, EditError::NoBucket))
    }

    /// Returns the sub-bucket with this name, creating it if it does not exist.
    ///
    /// # Errors
    /// [`Error::Edit`] if the name is a plain key or is empty. [`Error::Page`] on corruption.
    pub fn create_bucket_if_missing(&mut self, name: &[u8]) -> Result<BucketMut<'_, 'a>> {
        if !matches!(self.look_up(name)?, Lookup::Bucket) {
            return self.create_bucket(name);
        }
        self.bucket(name)?.ok_or_else(|| Error::edit(name, EditError::NoBucket))
    }

    /// Deletes a sub-bucket and all its content.
    ///
    /// # Errors
    /// [`Error::Edit`] if there is no such bucket. [`Error::Page`] on corruption.
    pub fn delete_bucket(&mut self, name: &[u8]) -> Result<()> {
        if !matches!(self.look_up(name)?, Lookup::Bucket) {
            return Err(Error::edit(name, EditError::NoBucket));
        }
        self.staged.entries.insert(name.to_vec(), Entry::Deleted);
        Ok(())
    }

    /// Returns the bucket's sequence number.
    pub fn sequence(&self) -> u64 {
        let base = self.base.map_or(0, |base| base.sequence());
        self.staged.sequence.unwrap_or(base)
    }

    /// Sets the bucket's sequence number. The root bucket's sequence number is not stored.
    pub fn set_sequence(&mut self, sequence: u64) {
        if !self.is_root {
            self.staged.sequence = Some(sequence);
        }
    }

    /// Increments the sequence number and returns it (bbolt's `NextSequence`). Wraps after 2^64-1.
    pub fn next_sequence(&mut self) -> u64 {
        let next = self.sequence().wrapping_add(1);
        self.set_sequence(next);
        next
    }

    /// Iterates over all keys in order, with their values. The value of a sub-bucket is `None`.
    ///
    /// # Errors
    /// An item is an error where a page is corrupted. Iteration continues after it.
    pub fn iter(&self) -> impl Iterator<Item = Result<(&[u8], Option<&[u8]>)>> {
        let mut base = self.base.map(|base| base.iter()).into_iter().flatten().peekable();
        let mut staged = self.staged.entries.iter().peekable();
        // Merge the two sorted sequences. A staged entry hides the base's element with its key.
        std::iter::from_fn(move || {
            loop {
                let old = match base.peek() {
                    Some(Err(_)) => return base.next().map(|item| item.map(key_and_value)),
                    Some(Ok(element)) => Some(element.key),
                    None => None,
                };
                let new = staged.peek().map(|(key, _)| &key[..]);
                if old.is_some() && old == new {
                    base.next();
                    continue;
                }
                if new.is_none() || old.zip(new).is_some_and(|(old, new)| old < new) {
                    return base.next().map(|item| item.map(key_and_value));
                }
                match staged.next()? {
                    (_, Entry::Deleted) => {}
                    (key, Entry::Value(value)) => return Some(Ok((key, Some(value)))),
                    (key, Entry::Bucket(_)) => return Some(Ok((key, None))),
                }
            }
        })
    }
}
