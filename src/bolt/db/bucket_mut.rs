//! The operations on a bucket in a write transaction, and the rules that refuse an edit.

use super::staged::{BucketId, Entry, TxChanges};
use crate::bolt::error::{EditError, Error, Result};
use crate::bolt::limits::{self, LongKey};
use crate::bolt::snapshot::Bucket;

/// A bucket with exclusive access to the staged changes, for one operation of a
/// [`WriteBucket`](super::WriteBucket). That type documents the errors.
pub(super) struct BucketMut<'t, 'a> {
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

    /// Sets the value of a key.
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
    pub fn create_bucket_if_missing(&mut self, name: &[u8]) -> Result<BucketMut<'_, 'a>> {
        if !matches!(self.look_up(name)?, Lookup::Bucket) {
            return self.create_bucket(name);
        }
        self.bucket(name)?.ok_or_else(|| Error::edit(name, EditError::NoBucket))
    }

    /// Deletes a sub-bucket and all its content.
    pub fn delete_bucket(&mut self, name: &[u8]) -> Result<()> {
        if !matches!(self.look_up(name)?, Lookup::Bucket) {
            return Err(Error::edit(name, EditError::NoBucket));
        }
        self.staged.set(self.id, name, Entry::Deleted);
        Ok(())
    }

    /// Returns the bucket's sequence number.
    pub fn sequence(&self) -> u64 {
        let base = self.base.map_or(0, |base| base.sequence());
        self.staged.sequence(self.id).unwrap_or(base)
    }

    /// Sets the bucket's sequence number.
    pub fn set_sequence(&mut self, sequence: u64) {
        self.staged.set_sequence(self.id, sequence);
    }

    /// Increments the sequence number and returns it (bbolt's `NextSequence`). Wraps after 2^64-1.
    pub fn next_sequence(&mut self) -> u64 {
        let next = self.sequence().wrapping_add(1);
        self.set_sequence(next);
        next
    }
}
