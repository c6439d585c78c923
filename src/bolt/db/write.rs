//! The write transaction, and handles to its buckets. A handle locks the staged changes for one
//! operation, which `BucketMut` performs. No code of the caller runs under that lock.

use std::borrow::Cow;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::bounds::KeyBounds;
use super::bucket_mut::{BucketMut, Lookup};
use super::lost_bytes::{real_cause, verify_no_loss_since};
use super::scan::{BothWays, End, Item, KeyValue, Scan};
use super::staged::{BucketId, TxChanges};
use super::store::LockedDb;
use crate::bolt::error::{EditError, Error, Result};
use crate::bolt::example::example;
use crate::bolt::snapshot::Bucket;

/// A read-write transaction, from [`Db::begin_write`](crate::bolt::Db::begin_write).
///
/// The changes stay in memory until [`commit`](Self::commit). A transaction that is dropped, for
/// example by `?` or by a panic, is rolled back.
#[must_use = "a write transaction is rolled back unless `commit` is called"]
pub struct WriteTransaction<'db> {
    store: &'db mut LockedDb,
    staged: Mutex<TxChanges>,
    /// The map's count of losses at the start.
    losses: usize,
}

impl<'db> WriteTransaction<'db> {
    pub(super) fn begin(store: &'db mut LockedDb) -> Result<WriteTransaction<'db>> {
        store.verify_current("change the database")?;
        let losses = store.snapshot().map().losses();
        Ok(WriteTransaction { store, staged: Mutex::new(TxChanges::new()), losses })
    }

    /// Returns the top-level bucket with this name, if it exists.
    ///
    #[doc = example!(write)]
    /// if let Some(users) = tx.bucket("users")? {
    ///     users.delete("bob")?;
    /// }
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Page`] on corruption.
    pub fn bucket(&self, name: impl AsRef<[u8]>) -> Result<Option<WriteBucket<'_>>> {
        self.root().bucket(name)
    }

    /// Returns the top-level bucket with this name, which must exist.
    ///
    #[doc = example!(write)]
    /// tx.open_bucket("users")?.put("dave", "guest")?;
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Edit`] with [`EditError::NoBucket`] if there is no such bucket. [`Error::Page`] on
    /// corruption.
    pub fn open_bucket(&self, name: impl AsRef<[u8]>) -> Result<WriteBucket<'_>> {
        self.root().open_bucket(name)
    }

    /// Creates a top-level bucket.
    ///
    #[doc = example!(write)]
    /// tx.create_bucket("settings")?.put("theme", "dark")?;
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Edit`] if the name exists or is empty. [`Error::Page`] on corruption.
    pub fn create_bucket(&self, name: impl AsRef<[u8]>) -> Result<WriteBucket<'_>> {
        self.root().create_bucket(name)
    }

    /// Returns the top-level bucket with this name, creating it if it does not exist.
    ///
    #[doc = example!(write)]
    /// tx.create_bucket_if_missing("users")?.put("dave", "guest")?;
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Edit`] if the name is empty. [`Error::Page`] on corruption.
    pub fn create_bucket_if_missing(&self, name: impl AsRef<[u8]>) -> Result<WriteBucket<'_>> {
        self.root().create_bucket_if_missing(name)
    }

    /// Deletes a top-level bucket and all its content.
    ///
    #[doc = example!(write)]
    /// tx.delete_bucket("teams")?;
    /// assert!(tx.bucket("teams")?.is_none());
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Edit`] if there is no such bucket. [`Error::Page`] on corruption.
    pub fn delete_bucket(&self, name: impl AsRef<[u8]>) -> Result<()> {
        self.root().delete_bucket(name)
    }

    /// Returns the root bucket, which holds the top-level buckets and no plain keys.
    ///
    #[doc = example!(write)]
    /// for item in tx.root().iter() {
    ///     let (name, _) = item?;
    ///     tx.delete_bucket(name)?;
    /// }
    #[doc = example!(end)]
    pub fn root(&self) -> WriteBucket<'_> {
        let base = Some(self.store.snapshot().root());
        WriteBucket { staged: &self.staged, base, id: BucketId::ROOT }
    }

    /// Writes all changes atomically, and returns when they are durable. Writes nothing if there
    /// are no changes.
    ///
    /// The first commit of a `Db` reads the whole tree, to find out which pages are free. If the
    /// file is not [sound](crate::bolt::check::Report::is_sound), the commit only appends, because
    /// pages that appear free may hold lost data.
    ///
    #[doc = example!(write)]
    /// tx.open_bucket("users")?.put("dave", "guest")?;
    /// tx.commit()?;
    #[doc = example!(end)]
    ///
    /// # Errors
    /// An I/O error, or corruption in a page that the changes touch. Nothing was committed, unless
    /// [`Error::as_commit_error`] returns [`CommitError::Unknown`](crate::bolt::CommitError::Unknown).
    /// In that case the database must be opened again.
    ///
    /// [`Error::Io`] with [`InvalidData`](std::io::ErrorKind::InvalidData) if the file is not sound,
    /// and a rollback would repair it. See
    /// [`Db::allow_commit_after_lost_write`](crate::bolt::Db::allow_commit_after_lost_write).
    pub fn commit(self) -> Result<()> {
        // The changes may be based on zeros that were read in place of the lost bytes.
        verify_no_loss_since(self.store.snapshot(), self.losses)?;
        let staged = self.staged.into_inner().unwrap_or_else(PoisonError::into_inner);
        Ok(self.store.commit(&staged)?)
    }

    /// Discards all changes, as dropping the transaction does.
    ///
    #[doc = example!(write)]
    /// tx.delete_bucket("users")?;
    /// tx.rollback();
    /// assert!(db.begin_read()?.bucket("users")?.is_some());
    #[doc = example!(end)]
    pub fn rollback(self) {}
}

impl fmt::Debug for WriteTransaction<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let txid = self.store.snapshot().meta().txid;
        f.debug_struct("WriteTransaction").field("base_txid", &txid).finish_non_exhaustive()
    }
}

/// A bucket in a [`WriteTransaction`].
///
/// Any number of buckets can be open at once, also the same one twice. Every read sees all changes
/// that the transaction has made so far. Once a bucket or one above it is deleted, every method of
/// its handle fails with [`EditError::NoBucket`], even if the name is given to a new bucket.
///
/// Keys and values are returned as [`Cow`]: slices of the mapped file, or copies of data that this
/// transaction has written. Later changes do not affect them.
///
#[doc = example!(write)]
/// let users = tx.open_bucket("users")?;
/// let former = tx.create_bucket("former users")?;
/// if let Some(role) = users.get("bob")? {
///     users.delete("bob")?;
///     former.put("bob", role)?;
/// }
/// tx.commit()?;
#[doc = example!(end)]
#[derive(Clone, Copy)]
pub struct WriteBucket<'tx> {
    staged: &'tx Mutex<TxChanges>,
    /// The bucket before the transaction; `None` for a new bucket.
    base: Option<Bucket<'tx>>,
    id: BucketId,
}

impl<'tx> WriteBucket<'tx> {
    /// Returns the value of a key, or `None` if the key is missing or is a bucket.
    ///
    #[doc = example!(write)]
    /// let role = users.get("alice")?.ok_or("there is no such user")?;
    /// assert_eq!(str::from_utf8(&role)?, "admin");
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Page`] if a page on the path to the key is corrupted.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Cow<'tx, [u8]>>> {
        let key = key.as_ref();
        self.with(|bucket| {
            Ok(match bucket.look_up(key)? {
                Lookup::Committed(value) => Some(Cow::Borrowed(value)),
                Lookup::Staged(value) => Some(Cow::Owned(value.to_vec())),
                Lookup::Nothing | Lookup::Bucket => None,
            })
        })
    }

    /// Sets the value of a key. A key has 1 to 32,768 bytes, and a value has less than 2 GiB.
    ///
    #[doc = example!(write)]
    /// users.put("dave", "guest")?;
    /// users.put(7u64.to_be_bytes(), vec![0xff; 16])?;
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Edit`] if the key is empty, too long or a bucket, if the value is too long, or if
    /// this is the root bucket, which holds only buckets. [`Error::Page`] on corruption.
    pub fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<()> {
        let key = key.as_ref();
        let value = value.as_ref();
        self.with(|mut bucket| bucket.put(key, value))
    }

    /// Deletes a key. Does nothing if the key does not exist.
    ///
    #[doc = example!(write)]
    /// users.delete("bob")?;
    /// assert!(users.get("bob")?.is_none());
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Edit`] if the key is a bucket. [`Error::Page`] on corruption.
    pub fn delete(&self, key: impl AsRef<[u8]>) -> Result<()> {
        let key = key.as_ref();
        self.with(|mut bucket| bucket.delete(key))
    }

    /// Iterates over all keys in order, with their values. Use [`rev`](Iterator::rev) for
    /// descending order. The value of a sub-bucket is `None`.
    ///
    /// The bucket may be changed during the iteration. Each step returns the next key that exists
    /// at that moment, so a key that is added ahead of the iterator is returned too.
    ///
    /// An iterator passes over the keys that this transaction has deleted one by one. To delete
    /// many keys, use one loop instead of a new iterator for each key.
    ///
    #[doc = example!(write)]
    /// for item in users.iter() {
    ///     let (name, role) = item?;
    ///     if role.as_deref() == Some(b"guest") {
    ///         users.delete(name)?;
    ///     }
    /// }
    /// assert_eq!(users.iter().count(), 2);
    #[doc = example!(end)]
    ///
    /// # Errors
    /// An item is an error where a page is corrupted. Iteration continues after it. If the bucket
    /// has been deleted, the iterator returns one error and ends.
    pub fn iter(
        &self,
    ) -> impl DoubleEndedIterator<Item = Result<KeyValue<Cow<'tx, [u8]>>>> + use<'tx> {
        self.range(..)
    }

    /// Iterates like [`iter`](Self::iter), over the keys within `keys`.
    ///
    #[doc = example!(write)]
    /// for item in users.range("b".."d").rev() {
    ///     let (name, _) = item?;
    ///     users.put(name, "suspended")?;
    /// }
    #[doc = example!(end)]
    ///
    /// # Errors
    /// As [`iter`](Self::iter).
    pub fn range<R: KeyBounds>(
        &self,
        keys: R,
    ) -> impl DoubleEndedIterator<Item = Result<KeyValue<Cow<'tx, [u8]>>>> + use<'tx, R> {
        let mut committed = self.base.map(|base| base.range(keys.key_bounds()));
        let mut scan = Scan::new(keys.key_bounds());
        let mut handle = Some(*self);
        BothWays(move |direction| {
            let bucket = handle?;
            let locked = match bucket.lock() {
                Ok(locked) => locked,
                Err(deleted) => {
                    handle = None;
                    return Some(Err(deleted));
                }
            };
            let entries = locked.entries(bucket.id);
            let staged = |end: &End<'_>| end.next_entry(entries);
            let item = scan.step(direction, staged, || committed.as_mut()?.step(direction))?;
            Some(item.map(Item::detached).map_err(|e| bucket.real_cause(e)))
        })
    }

    /// Returns the sub-bucket with this name, if it exists.
    ///
    #[doc = example!(write)]
    /// if let Some(red) = teams.bucket("red")? {
    ///     red.put("alice", "captain")?;
    /// }
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Page`] on corruption.
    pub fn bucket(&self, name: impl AsRef<[u8]>) -> Result<Option<WriteBucket<'tx>>> {
        let name = name.as_ref();
        self.with(|mut bucket| Ok(bucket.bucket(name)?.map(|inner| self.handle_of(&inner))))
    }

    /// Returns the sub-bucket with this name, which must exist.
    ///
    #[doc = example!(write)]
    /// teams.open_bucket("red")?.put("alice", "captain")?;
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Edit`] with [`EditError::NoBucket`] if there is no such bucket. [`Error::Page`] on
    /// corruption.
    pub fn open_bucket(&self, name: impl AsRef<[u8]>) -> Result<WriteBucket<'tx>> {
        let name = name.as_ref();
        self.bucket(name)?.ok_or_else(|| Error::edit(name, EditError::NoBucket))
    }

    /// Creates a sub-bucket.
    ///
    #[doc = example!(write)]
    /// teams.create_bucket("blue")?.put("bob", "captain")?;
    /// assert!(teams.create_bucket("blue").is_err());
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Edit`] if the name exists or is empty. [`Error::Page`] on corruption.
    pub fn create_bucket(&self, name: impl AsRef<[u8]>) -> Result<WriteBucket<'tx>> {
        let name = name.as_ref();
        self.with(|mut bucket| Ok(self.handle_of(&bucket.create_bucket(name)?)))
    }

    /// Returns the sub-bucket with this name, creating it if it does not exist.
    ///
    #[doc = example!(write)]
    /// teams.create_bucket_if_missing("red")?.put("alice", "captain")?;
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Edit`] if the name is a plain key or is empty. [`Error::Page`] on corruption.
    pub fn create_bucket_if_missing(&self, name: impl AsRef<[u8]>) -> Result<WriteBucket<'tx>> {
        let name = name.as_ref();
        self.with(|mut bucket| Ok(self.handle_of(&bucket.create_bucket_if_missing(name)?)))
    }

    /// Deletes a sub-bucket and all its content.
    ///
    #[doc = example!(write)]
    /// let red = teams.open_bucket("red")?;
    /// teams.delete_bucket("red")?;
    /// assert!(red.put("alice", "captain").is_err());
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Edit`] if there is no such bucket. [`Error::Page`] on corruption.
    pub fn delete_bucket(&self, name: impl AsRef<[u8]>) -> Result<()> {
        let name = name.as_ref();
        self.with(|mut bucket| bucket.delete_bucket(name))
    }

    /// Returns the bucket's sequence number.
    ///
    #[doc = example!(write)]
    /// assert_eq!(users.sequence()?, 0);
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Edit`] if the bucket has been deleted.
    pub fn sequence(&self) -> Result<u64> {
        self.with(|bucket| Ok(bucket.sequence()))
    }

    /// Sets the bucket's sequence number.
    ///
    #[doc = example!(write)]
    /// users.set_sequence(1000)?;
    /// assert_eq!(users.next_sequence()?, 1001);
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Edit`] if this is the root bucket, whose sequence number is not stored.
    pub fn set_sequence(&self, sequence: u64) -> Result<()> {
        self.verify_not_root()?;
        self.with(|mut bucket| {
            bucket.set_sequence(sequence);
            Ok(())
        })
    }

    /// Increments the sequence number and returns it (bbolt's `NextSequence`). Wraps after 2^64-1.
    ///
    #[doc = example!(write)]
    /// let orders = tx.create_bucket("orders")?;
    /// orders.put(orders.next_sequence()?.to_be_bytes(), "3 apples")?;
    #[doc = example!(end)]
    ///
    /// # Errors
    /// As [`set_sequence`](Self::set_sequence).
    pub fn next_sequence(&self) -> Result<u64> {
        self.verify_not_root()?;
        self.with(|mut bucket| Ok(bucket.next_sequence()))
    }

    fn verify_not_root(&self) -> Result<()> {
        if self.id == BucketId::ROOT {
            return Err(Error::edit(b"", EditError::KeyInRoot));
        }
        Ok(())
    }

    /// Locks the staged changes. Fails if this bucket has been deleted.
    fn lock(&self) -> Result<MutexGuard<'tx, TxChanges>> {
        let staged = self.staged.lock().unwrap_or_else(PoisonError::into_inner);
        staged.verify_exists(self.id)?;
        Ok(staged)
    }

    /// Runs `operation` on this bucket, under the lock.
    fn with<T>(&self, operation: impl FnOnce(BucketMut<'_, 'tx>) -> Result<T>) -> Result<T> {
        let mut staged = self.lock()?;
        operation(BucketMut { base: self.base, staged: &mut staged, id: self.id })
            .map_err(|e| self.real_cause(e))
    }

    /// Applies [`real_cause`] to an error of this bucket.
    fn real_cause(&self, error: Error) -> Error {
        match self.base {
            Some(base) => real_cause(base.state(), error),
            // A new bucket reads no page.
            None => error,
        }
    }

    /// Returns a handle to `bucket`, which belongs to the same transaction.
    fn handle_of(&self, bucket: &BucketMut<'_, 'tx>) -> WriteBucket<'tx> {
        WriteBucket { staged: self.staged, base: bucket.base, id: bucket.id }
    }
}

impl fmt::Debug for WriteBucket<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WriteBucket").field("base", &self.base).finish_non_exhaustive()
    }
}
