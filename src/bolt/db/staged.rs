//! The uncommitted changes of a write transaction.
//!
//! The buckets are in one list and refer to each other by index. Any number of handles can
//! therefore name the same bucket, and no depth of nesting needs recursion.

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::bolt::edit::{BucketEdit, Edit, Edits, Source};
use crate::bolt::error::{EditError, Error, Result};

/// A bucket that the transaction has opened or created. An ID is never reused, so the handle of a
/// deleted bucket cannot reach a new bucket of the same name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct BucketId(usize);

impl BucketId {
    pub const ROOT: BucketId = BucketId(0);
}

/// The staged entries of one bucket. Each hides the committed element with the same key.
pub(super) type Entries = BTreeMap<Vec<u8>, Entry>;

pub(super) enum Entry {
    Deleted,
    Value(Vec<u8>),
    Bucket(BucketId),
}

/// The uncommitted changes of all buckets.
pub(super) struct TxChanges {
    buckets: Vec<StagedBucket>,
}

struct StagedBucket {
    name: Vec<u8>,
    /// The root bucket is its own parent.
    parent: BucketId,
    state: State,
    sequence: Option<u64>,
    entries: Entries,
}

/// Invariant: all buckets below an unchanged bucket are unchanged, and all below a deleted bucket
/// are deleted.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Unchanged,
    Changed,
    /// The bucket replaces whatever was at its key.
    New,
    Deleted,
}

impl TxChanges {
    pub fn new() -> TxChanges {
        let mut staged = TxChanges { buckets: Vec::new() };
        staged.add(BucketId::ROOT, b"", State::Unchanged);
        staged
    }

    /// Returns true if a commit has nothing to write.
    pub fn is_unchanged(&self) -> bool {
        self.bucket(BucketId::ROOT).state == State::Unchanged
    }

    /// Fails if the transaction has deleted the bucket, or a bucket above it.
    pub fn verify_exists(&self, id: BucketId) -> Result<()> {
        let bucket = self.bucket(id);
        if bucket.state == State::Deleted {
            return Err(Error::edit(&bucket.name, EditError::NoBucket));
        }
        Ok(())
    }

    /// Returns true if the transaction has created the bucket.
    pub fn is_new(&self, id: BucketId) -> bool {
        self.bucket(id).state == State::New
    }

    pub fn entries(&self, id: BucketId) -> &Entries {
        &self.bucket(id).entries
    }

    /// Returns the sequence number, if the transaction has set it.
    pub fn sequence(&self, id: BucketId) -> Option<u64> {
        self.bucket(id).sequence
    }

    pub fn set_sequence(&mut self, id: BucketId, sequence: u64) {
        self.change(id).sequence = Some(sequence);
    }

    /// Replaces whatever is at `key` in the bucket `id`.
    pub fn set(&mut self, id: BucketId, key: &[u8], entry: Entry) {
        if let Some(Entry::Bucket(replaced)) = self.change(id).entries.insert(key.to_vec(), entry) {
            self.discard(replaced);
        }
    }

    /// Returns the sub-bucket `name` of `parent`. The caller has verified that it exists.
    pub fn open(&mut self, parent: BucketId, name: &[u8]) -> BucketId {
        if let Some(&Entry::Bucket(id)) = self.entries(parent).get(name) {
            return id;
        }
        let id = self.add(parent, name, State::Unchanged);
        self.buckets[parent.0].entries.insert(name.to_vec(), Entry::Bucket(id));
        id
    }

    /// Creates the empty sub-bucket `name` in `parent`.
    pub fn create(&mut self, parent: BucketId, name: &[u8]) -> BucketId {
        let id = self.add(parent, name, State::New);
        self.set(parent, name, Entry::Bucket(id));
        id
    }

    /// Returns the changes of a bucket as the input of a commit.
    pub fn edits(&self, id: BucketId) -> Edits<'_> {
        let edits = self.entries(id).iter().filter_map(|(key, entry)| {
            let edit = match *entry {
                Entry::Deleted => Edit::Delete,
                Entry::Value(ref value) => Edit::Put(Cow::Borrowed(value)),
                Entry::Bucket(id) if self.bucket(id).state == State::Unchanged => return None,
                Entry::Bucket(id) => Edit::Bucket(BucketEdit {
                    source: if self.is_new(id) { Source::New } else { Source::Existing },
                    sequence: self.sequence(id),
                    edits: self.edits(id),
                }),
            };
            Some(Ok((Cow::Borrowed(&key[..]), edit)))
        });
        Box::new(edits)
    }

    fn bucket(&self, id: BucketId) -> &StagedBucket {
        &self.buckets[id.0]
    }

    fn add(&mut self, parent: BucketId, name: &[u8], state: State) -> BucketId {
        let name = name.to_vec();
        let entries = Entries::new();
        self.buckets.push(StagedBucket { name, parent, state, sequence: None, entries });
        BucketId(self.buckets.len() - 1)
    }

    /// Marks a bucket and those above it as changed, and returns the bucket.
    fn change(&mut self, id: BucketId) -> &mut StagedBucket {
        let mut next = id;
        while self.bucket(next).state == State::Unchanged {
            self.buckets[next.0].state = State::Changed;
            next = self.bucket(next).parent;
        }
        &mut self.buckets[id.0]
    }

    /// Marks a bucket and those below it as deleted, and frees their entries.
    fn discard(&mut self, id: BucketId) {
        let mut pending = vec![id];
        while let Some(id) = pending.pop() {
            let bucket = &mut self.buckets[id.0];
            bucket.state = State::Deleted;
            for entry in std::mem::take(&mut bucket.entries).into_values() {
                if let Entry::Bucket(inner) = entry {
                    pending.push(inner);
                }
            }
        }
    }
}
