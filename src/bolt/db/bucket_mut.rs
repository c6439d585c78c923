//! The operations on a bucket in a write transaction, and the rules that refuse an edit.

use std::fmt;

use super::bounds::KeyBounds;
use super::scan::{BothWays, End, Item, KeyValue, Scan};
use super::staged::{BucketId, Entry, TxChanges};
use crate::bolt::error::{EditError, Error, Result};
use crate::bolt::example::example;
use crate::bolt::limits::{self, LongKey};
use crate::bolt::range::Direction;
use crate::bolt::snapshot::Bucket;

/// A bucket in the closure of [`Db::update`](crate::bolt::Db::update).
///
/// Reads see the transaction's own changes. A sub-bucket borrows its parent, so only one bucket is
/// usable at a time. A [`WriteBucket`](crate::bolt::WriteBucket) has no such limit.
pub struct BucketMut<'t, 'a> {
    /// The bucket before the transaction; `None` for a new bucket.
    pub(super) base: Option<Bucket<'a>>,
    pub(super) staged: &'t mut TxChanges,
    pub(super) id: BucketId,
}

/// The result of looking up a key, in the file (`'a`) or among the staged entries (`'s`).
pub(super) enum Lookup<'a, 's> {
    Nothing,
    Committed(&'a [u8]),
    Staged(&'s [u8]),
    Bucket,
}

impl<'a> BucketMut<'_, 'a> {
    pub(super) fn look_up(&self, key: &[u8]) -> Result<Lookup<'a, '_>> {
        match self.staged.entries(self.id).get(key) {
            Some(Entry::Deleted) => return Ok(Lookup::Nothing),
            Some(Entry::Value(value)) => return Ok(Lookup::Staged(value)),
            Some(Entry::Bucket(_)) => return Ok(Lookup::Bucket),
            None => {}
        }
        let Some(base) = self.base else {
            return Ok(Lookup::Nothing);
        };
        Ok(match base.get(key)? {
            None => Lookup::Nothing,
            Some(element) if element.is_bucket() => Lookup::Bucket,
            Some(element) => Lookup::Committed(element.value),
        })
    }

    /// Returns the value of a key, or `None` if the key is missing or is a bucket.
    ///
    #[doc = example!(update)]
    /// assert_eq!(users.value(b"alice")?, Some("admin".as_bytes()));
    #[doc = example!(end_closure)]
    ///
    /// # Errors
    /// [`Error::Page`] if a page on the path to the key is corrupted.
    pub fn value(&self, key: &[u8]) -> Result<Option<&[u8]>> {
        Ok(match self.look_up(key)? {
            Lookup::Committed(value) => Some(value),
            Lookup::Staged(value) => Some(value),
            Lookup::Nothing | Lookup::Bucket => None,
        })
    }

    /// Sets the value of a key.
    ///
    #[doc = example!(update)]
    /// users.put(b"dave", b"guest")?;
    /// assert!(users.value(b"dave")?.is_some());
    #[doc = example!(end_closure)]
    ///
    /// # Errors
    /// [`Error::Edit`] if the key is empty, too long or a bucket, if the value is too long, or if
    /// this is the root bucket, which holds only buckets. [`Error::Page`] on corruption.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        if self.id == BucketId::ROOT {
            return Err(Error::edit(key, EditError::KeyInRoot));
        }
        limits::verify(key, value.len(), LongKey::Refuse).map_err(|why| Error::edit(key, why))?;
        if let Lookup::Bucket = self.look_up(key)? {
            return Err(Error::edit(key, EditError::IsBucket));
        }
        self.staged.set(self.id, key, Entry::Value(value.to_vec()));
        Ok(())
    }

    /// Deletes a key. Does nothing if the key does not exist.
    ///
    #[doc = example!(update)]
    /// users.delete(b"bob")?;
    /// assert!(users.value(b"bob")?.is_none());
    #[doc = example!(end_closure)]
    ///
    /// # Errors
    /// [`Error::Edit`] if the key is a bucket. [`Error::Page`] on corruption.
    pub fn delete(&mut self, key: &[u8]) -> Result<()> {
        match self.look_up(key)? {
            Lookup::Bucket => return Err(Error::edit(key, EditError::IsBucket)),
            Lookup::Nothing => return Ok(()),
            Lookup::Committed(_) | Lookup::Staged(_) => {}
        }
        self.staged.set(self.id, key, Entry::Deleted);
        Ok(())
    }

    /// Returns the sub-bucket with this name, if it exists.
    ///
    #[doc = example!(update)]
    /// if let Some(mut users) = root.bucket(b"users")? {
    ///     users.delete(b"bob")?;
    /// }
    #[doc = example!(end_closure)]
    ///
    /// # Errors
    /// [`Error::Page`] on corruption.
    pub fn bucket(&mut self, name: &[u8]) -> Result<Option<BucketMut<'_, 'a>>> {
        if !matches!(self.look_up(name)?, Lookup::Bucket) {
            return Ok(None);
        }
        let id = self.staged.open(self.id, name);
        let base = match self.base {
            Some(base) if !self.staged.is_new(id) => base.bucket(name)?,
            _ => None,
        };
        Ok(Some(BucketMut { base, staged: self.staged, id }))
    }

    /// Creates a sub-bucket.
    ///
    #[doc = example!(update)]
    /// root.create_bucket(b"settings")?.put(b"theme", b"dark")?;
    /// assert!(root.create_bucket(b"settings").is_err());
    #[doc = example!(end_closure)]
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
        let id = self.staged.create(self.id, name);
        Ok(BucketMut { base: None, staged: self.staged, id })
    }

    /// Returns the sub-bucket with this name, creating it if it does not exist.
    ///
    #[doc = example!(update)]
    /// root.create_bucket_if_missing(b"users")?.put(b"dave", b"guest")?;
    #[doc = example!(end_closure)]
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
    #[doc = example!(update)]
    /// root.delete_bucket(b"teams")?;
    /// assert!(root.bucket(b"teams")?.is_none());
    #[doc = example!(end_closure)]
    ///
    /// # Errors
    /// [`Error::Edit`] if there is no such bucket. [`Error::Page`] on corruption.
    pub fn delete_bucket(&mut self, name: &[u8]) -> Result<()> {
        if !matches!(self.look_up(name)?, Lookup::Bucket) {
            return Err(Error::edit(name, EditError::NoBucket));
        }
        self.staged.set(self.id, name, Entry::Deleted);
        Ok(())
    }

    /// Returns the bucket's sequence number.
    ///
    #[doc = example!(update)]
    /// assert_eq!(users.sequence(), 0);
    #[doc = example!(end_closure)]
    pub fn sequence(&self) -> u64 {
        let base = self.base.map_or(0, |base| base.sequence());
        self.staged.sequence(self.id).unwrap_or(base)
    }

    /// Sets the bucket's sequence number. The root bucket's sequence number is not stored.
    ///
    #[doc = example!(update)]
    /// users.set_sequence(1000);
    /// assert_eq!(users.next_sequence(), 1001);
    #[doc = example!(end_closure)]
    pub fn set_sequence(&mut self, sequence: u64) {
        if self.id != BucketId::ROOT {
            self.staged.set_sequence(self.id, sequence);
        }
    }

    /// Increments the sequence number and returns it (bbolt's `NextSequence`). Wraps after 2^64-1.
    ///
    #[doc = example!(update)]
    /// let id = users.next_sequence();
    /// users.put(&id.to_be_bytes(), b"guest")?;
    #[doc = example!(end_closure)]
    pub fn next_sequence(&mut self) -> u64 {
        let next = self.sequence().wrapping_add(1);
        self.set_sequence(next);
        next
    }

    /// Iterates over all keys in order, with their values. The value of a sub-bucket is `None`.
    ///
    #[doc = example!(update)]
    /// for item in users.iter() {
    ///     let (name, role) = item?;
    ///     println!("{}: {role:?}", name.escape_ascii());
    /// }
    #[doc = example!(end_closure)]
    ///
    /// # Errors
    /// An item is an error where a page is corrupted. Iteration continues after it.
    pub fn iter(&self) -> impl Iterator<Item = Result<(&[u8], Option<&[u8]>)>> {
        // The entries cannot change meanwhile, so no step needs to search them.
        let mut entries = self.staged.entries(self.id).iter().peekable();
        let mut committed = self.base.map(|base| base.iter());
        let mut scan = Scan::new((..).key_bounds());
        std::iter::from_fn(move || {
            let staged = |end: &End<'_>| {
                entries.next_if(|(key, _)| !end.is_ahead(key));
                entries.peek().copied()
            };
            let item = scan.step(Direction::Ascending, staged, || committed.as_mut()?.next())?;
            Some(item.map(Item::borrowed))
        })
    }

    /// Iterates over the keys within `keys`, with their values. Use [`rev`](Iterator::rev) for
    /// descending order. The value of a sub-bucket is `None`.
    ///
    #[doc = example!(update)]
    /// users.put(b"dave", b"guest")?;
    /// let (last, _) = users.range("b"..).next_back().unwrap()?;
    /// assert_eq!(last, b"dave");
    #[doc = example!(end_closure)]
    ///
    /// # Errors
    /// An item is an error where a page is corrupted. Iteration continues after it.
    pub fn range<'s, R: KeyBounds>(
        &'s self,
        keys: R,
    ) -> impl DoubleEndedIterator<Item = Result<KeyValue<&'s [u8]>>> + use<'s, R> {
        let entries = self.staged.entries(self.id);
        let base: Option<Bucket<'s>> = self.base;
        let mut committed = base.map(|base| base.range(keys.key_bounds()));
        let mut scan = Scan::new(keys.key_bounds());
        BothWays(move |direction| {
            let staged = |end: &End<'_>| end.next_entry(entries);
            let item = scan.step(direction, staged, || committed.as_mut()?.step(direction))?;
            Some(item.map(Item::borrowed))
        })
    }
}

impl fmt::Debug for BucketMut<'_, '_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BucketMut").field("base", &self.base).finish_non_exhaustive()
    }
}
