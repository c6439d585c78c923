//! Recognizes the buckets of bolthold and storm. Both keep indexes and counters next to the
//! records, which an edit leaves stale.

use std::cell::Cell;

use crate::bolt::Bucket;
use crate::fs::overlay::base::Base;
use crate::fs::overlay::ino::Ino;
use crate::value::format::Format;
use crate::value::warning::Library;

/// The bucket that storm creates inside each of its own.
const STORM_METADATA: &[u8] = b"__storm_metadata";
/// bolthold keeps an index in the bucket `_index:TYPE:FIELD`, next to the bucket `TYPE`.
const BOLTHOLD_INDEX: &[u8] = b"_index:";
/// The number of keys that must be gob in a bucket of bolthold that has no index.
const SAMPLED_KEYS: usize = 8;

/// The library that uses one bucket of the base, and the indexes for the buckets inside.
#[derive(Default)]
pub(super) struct LibraryUse<'a> {
    owner: Option<Library>,
    /// The bucket, if it contains an index of bolthold.
    with_indexes: Option<Bucket<'a>>,
}

/// Remembers a bucket that has no index of bolthold, so that its sub-buckets need not search for theirs.
#[derive(Default)]
pub(super) struct IndexSearch {
    without_indexes: Cell<Option<Ino>>,
}

impl IndexSearch {
    /// Returns true if the bucket `name` of `parent` has an index beside it.
    fn finds(&self, base: &Base, parent: Ino, name: &[u8]) -> bool {
        if self.without_indexes.get() == Some(parent) {
            return false;
        }
        let Some(bucket) = open_bucket(base, parent) else {
            return false;
        };
        let first = bucket.iter_from(BOLTHOLD_INDEX).next();
        if first.is_none_or(|it| it.is_ok_and(|element| !element.key.starts_with(BOLTHOLD_INDEX))) {
            self.without_indexes.set(Some(parent));
            return false;
        }
        has_index(bucket, name)
    }
}

impl<'a> LibraryUse<'a> {
    /// Examines the bucket `dir`. Damage only hides a library.
    pub fn of(base: &'a Base, dir: Ino, indexes: &IndexSearch) -> LibraryUse<'a> {
        let Some(bucket) = open_bucket(base, dir) else {
            return LibraryUse::default();
        };
        let with_indexes = has_bucket_with_prefix(bucket, BOLTHOLD_INDEX).then_some(bucket);
        LibraryUse { owner: find_owner(base, dir, bucket, indexes), with_indexes }
    }

    /// Returns the library whose data a change of the entry `key` leaves stale.
    pub fn affected_by(&self, key: &[u8]) -> Option<Library> {
        let is_indexed_bucket = self.with_indexes.is_some_and(|bucket| has_index(bucket, key));
        self.owner.or(is_indexed_bucket.then_some(Library::Bolthold))
    }
}

fn open_bucket(base: &Base, dir: Ino) -> Option<Bucket<'_>> {
    Some(base.dir(dir).ok()??.bucket)
}

/// Returns the library that keeps its records in `bucket`, which is the directory `dir`.
///
/// For example, the bucket `User` belongs to bolthold if `_index:User:Email` is next to it, or if
/// its first 8 keys are gob. This conclusion is wrong for an application that encodes its keys as
/// gob itself.
fn find_owner(base: &Base, dir: Ino, bucket: Bucket<'_>, indexes: &IndexSearch) -> Option<Library> {
    let (parent, name) = base.origin(dir)?;
    if has_bucket_with_prefix(bucket, STORM_METADATA) {
        return Some(Library::Storm);
    }
    if indexes.finds(base, parent, name) {
        return Some(Library::Bolthold);
    }
    if name.starts_with(BOLTHOLD_INDEX) {
        // An index has gob keys too, but holds no records.
        return None;
    }
    if has_gob_keys(bucket) { Some(Library::Bolthold) } else { None }
}

fn has_index(parent: Bucket<'_>, name: &[u8]) -> bool {
    has_bucket_with_prefix(parent, &[BOLTHOLD_INDEX, name, b":"].concat())
}

fn has_bucket_with_prefix(bucket: Bucket<'_>, prefix: &[u8]) -> bool {
    // bbolt stores a bucket inline only if it contains no other.
    if bucket.at().is_inline() {
        return false;
    }
    let first = bucket.iter_from(prefix).next();
    matches!(first, Some(Ok(element)) if element.is_bucket() && element.key.starts_with(prefix))
}

fn has_gob_keys(bucket: Bucket<'_>) -> bool {
    let mut elements = bucket.iter().take(SAMPLED_KEYS).flatten().peekable();
    elements.peek().is_some() && elements.all(|element| Format::Gob.fits(element.key))
}
