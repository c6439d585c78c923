//! The read transaction and its buckets.

use std::fmt;

use super::bounds::KeyBounds;
use super::lost_bytes::{real_cause, verify_no_loss_since};
use super::scan::{KeyValue, key_and_value};
use crate::bolt::error::{EditError, Error, Result};
use crate::bolt::example::example;
use crate::bolt::snapshot::{Bucket, Snapshot};

/// A read-only transaction, from [`Db::begin_read`](crate::bolt::Db::begin_read).
///
/// Keys and values are slices of the mapped file, so nothing is copied. Any number of read
/// transactions can be open at once, in any number of threads.
pub struct ReadTransaction<'db> {
    snapshot: &'db Snapshot,
    /// The map's count of losses at the start.
    losses: usize,
}

impl<'db> ReadTransaction<'db> {
    pub(super) fn begin(snapshot: &'db Snapshot) -> ReadTransaction<'db> {
        ReadTransaction { snapshot, losses: snapshot.map().losses() }
    }

    /// Returns the top-level bucket with this name, if it exists.
    ///
    #[doc = example!(read)]
    /// assert!(tx.bucket("users")?.is_some());
    /// assert!(tx.bucket("orders")?.is_none());
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Page`] on corruption.
    pub fn bucket(&self, name: impl AsRef<[u8]>) -> Result<Option<ReadBucket<'db>>> {
        self.root().bucket(name)
    }

    /// Returns the top-level bucket with this name, which must exist.
    ///
    #[doc = example!(read)]
    /// let role = tx.open_bucket("users")?.get("alice")?;
    /// assert_eq!(role, Some("admin".as_bytes()));
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Edit`] with [`EditError::NoBucket`] if there is no such bucket. [`Error::Page`] on
    /// corruption.
    pub fn open_bucket(&self, name: impl AsRef<[u8]>) -> Result<ReadBucket<'db>> {
        self.root().open_bucket(name)
    }

    /// Returns the root bucket, which holds the top-level buckets.
    ///
    #[doc = example!(read)]
    /// for item in tx.root().iter() {
    ///     let (name, _) = item?;
    ///     println!("{}", name.escape_ascii());
    /// }
    #[doc = example!(end)]
    pub fn root(&self) -> ReadBucket<'db> {
        ReadBucket(self.snapshot.root())
    }

    /// Ends the transaction, and verifies that the file has lost no bytes since it began. Dropping
    /// the transaction ends it without this check.
    ///
    /// If a program that ignores the lock truncates the file, values that were already returned can
    /// turn into zeros. To rule that out, call this method after the last use of the values.
    ///
    #[doc = example!(read)]
    /// let role = tx.open_bucket("users")?.get("alice")?.map(<[u8]>::to_vec);
    /// tx.finish()?;
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Io`] if the file was truncated, or a part of it was unreadable.
    pub fn finish(self) -> Result<()> {
        verify_no_loss_since(self.snapshot, self.losses)
    }
}

impl fmt::Debug for ReadTransaction<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let txid = self.snapshot.meta().txid;
        f.debug_struct("ReadTransaction").field("txid", &txid).finish_non_exhaustive()
    }
}

/// A bucket in a [`ReadTransaction`].
#[derive(Debug, Clone, Copy)]
pub struct ReadBucket<'db>(Bucket<'db>);

impl<'db> ReadBucket<'db> {
    /// Returns the value of a key, or `None` if the key is missing or is a bucket.
    ///
    #[doc = example!(read)]
    /// let role = users.get("alice")?.ok_or("there is no such user")?;
    /// assert_eq!(str::from_utf8(role)?, "admin");
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Page`] if a page on the path to the key is corrupted.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<&'db [u8]>> {
        self.0.value(key.as_ref()).map_err(|e| real_cause(self.0.state(), e))
    }

    /// Iterates over all keys in order, with their values. Use [`rev`](Iterator::rev) for
    /// descending order. The value of a sub-bucket is `None`.
    ///
    #[doc = example!(read)]
    /// for item in users.iter() {
    ///     match item? {
    ///         (key, Some(value)) => println!("{} = {}", key.escape_ascii(), value.escape_ascii()),
    ///         (name, None) => println!("{} is a bucket", name.escape_ascii()),
    ///     }
    /// }
    #[doc = example!(end)]
    ///
    /// # Errors
    /// An item is an error where a page is corrupted. Iteration continues after it.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Result<KeyValue<&'db [u8]>>> + use<'db> {
        self.range(..)
    }

    /// Iterates like [`iter`](Self::iter), over the keys within `keys`. Finding either end takes
    /// logarithmic time.
    ///
    #[doc = example!(read)]
    /// assert_eq!(users.range("b"..).count(), 2);
    /// let (last, _) = users.range(.."c").next_back().unwrap()?;
    /// assert_eq!(last, b"bob");
    #[doc = example!(end)]
    ///
    /// # Errors
    /// An item is an error where a page is corrupted. Iteration continues after it.
    pub fn range<R: KeyBounds>(
        &self,
        keys: R,
    ) -> impl DoubleEndedIterator<Item = Result<KeyValue<&'db [u8]>>> + use<'db, R> {
        let snapshot = self.0.state();
        self.0.range(keys.key_bounds()).map(move |element| match element {
            Ok(element) => Ok(key_and_value(element)),
            Err(e) => Err(real_cause(snapshot, e)),
        })
    }

    /// Returns the sub-bucket with this name, if it exists.
    ///
    #[doc = example!(read)]
    /// assert!(teams.bucket("red")?.is_some());
    /// assert!(teams.bucket("blue")?.is_none());
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Page`] on corruption.
    pub fn bucket(&self, name: impl AsRef<[u8]>) -> Result<Option<ReadBucket<'db>>> {
        let bucket = self.0.bucket(name.as_ref()).map_err(|e| real_cause(self.0.state(), e))?;
        Ok(bucket.map(ReadBucket))
    }

    /// Returns the sub-bucket with this name, which must exist.
    ///
    #[doc = example!(read)]
    /// let red = tx.open_bucket("teams")?.open_bucket("red")?;
    /// assert!(red.get("alice")?.is_none());
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Edit`] with [`EditError::NoBucket`] if there is no such bucket. [`Error::Page`] on
    /// corruption.
    pub fn open_bucket(&self, name: impl AsRef<[u8]>) -> Result<ReadBucket<'db>> {
        let name = name.as_ref();
        self.bucket(name)?.ok_or_else(|| Error::edit(name, EditError::NoBucket))
    }

    /// Returns the bucket's sequence number.
    ///
    #[doc = example!(read)]
    /// assert_eq!(users.sequence(), 0);
    #[doc = example!(end)]
    pub fn sequence(&self) -> u64 {
        self.0.sequence()
    }
}
