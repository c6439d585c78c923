//! The tree of keys of a program, for whoever shows and edits it.
//!
//! Each entry of a directory is a record of the snapshot, seen from there: its key is the
//! [step](super::step) that leads to it, its value what the program stores. So all that works on
//! buckets works on it too.

use std::any::Any;
use std::collections::{BTreeMap, HashMap};

use super::step::Level;
use crate::bolt::{Bucket, Edits, Element, Result, Snapshot};
use crate::view::remark::Remark;

/// The keys of a program at one revision, as directories and files.
///
/// All of it is read from the snapshot that it was opened over, which every call gets.
pub trait Tree: Send + Sync {
    /// Number of keys.
    fn count(&self) -> usize;

    /// Whether some of the records cannot be read: keys may be missing.
    fn is_damaged(&self) -> bool;

    /// The bucket that the records lie in.
    ///
    /// # Errors
    /// Damage on the way to it.
    fn bucket<'a>(&self, snapshot: &'a Snapshot) -> Result<Bucket<'a>>;

    /// The entry of `directory` whose record, or whose first one, lies at `offset`.
    ///
    /// # Errors
    /// The record cannot be read.
    fn entry<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        directory: Directory,
        offset: u64,
    ) -> Result<Element<'a>>;

    /// The entries of `directory`, in the order of keys: all, or those after the one at offset
    /// `after`.
    fn entries<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        directory: Directory,
        after: Option<u64>,
    ) -> Entries<'a>;

    /// The entry of `directory` that `step` leads to.
    fn find<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        directory: Directory,
        step: &[u8],
    ) -> Option<Element<'a>>;

    /// The entry of `directory` that is called `name`.
    fn find_name<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        directory: Directory,
        name: &[u8],
    ) -> Option<Element<'a>>;

    /// The directory that `entry` of `directory` is.
    fn directory(
        &self,
        snapshot: &Snapshot,
        directory: Directory,
        entry: &Element<'_>,
    ) -> Option<Directory>;

    /// The value of `key`; `None` if it is not live.
    fn value<'a>(&'a self, snapshot: &'a Snapshot, key: &[u8]) -> Option<&'a [u8]>;

    /// The keys below the directory of those that start with `above`, at any depth. That of the
    /// directory itself is among them if its file lies inside.
    fn keys_below<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        above: &[u8],
    ) -> Box<dyn Iterator<Item = &'a [u8]> + 'a>;

    /// The steps from the root of the tree to the file of `key`.
    fn steps(&self, snapshot: &Snapshot, key: &[u8]) -> Vec<Vec<u8>>;

    /// What is kept beside the value whose record lies at `offset`, by the names of extended
    /// attributes. The lease is another one.
    fn attributes(&self, snapshot: &Snapshot, offset: u64) -> Vec<(&'static str, String)>;

    /// The lease of the key whose record lies at `offset`; 0 for none.
    fn lease(&self, snapshot: &Snapshot, offset: u64) -> i64;

    /// Returns the lease that `key` has after the commits `earlier`: 0 for none, `None` if the key
    /// is not live.
    fn lease_of(&self, snapshot: &Snapshot, earlier: Earlier<'_>, key: &[u8]) -> Option<i64>;

    /// The keys from the root of the database to what it has of `lease`.
    fn path_of_lease(&self, lease: i64) -> [Vec<u8>; 2];

    /// Why objects cannot be read, if some are encrypted, and what to do: whole sentences.
    fn undecryptable(&self, snapshot: &Snapshot) -> Option<String>;

    /// What is to be said of changes that are right one by one: the remarks on each key. `values`
    /// are the new ones.
    fn review(
        &self,
        snapshot: &Snapshot,
        values: &mut dyn Iterator<Item = (&[u8], &[u8])>,
    ) -> HashMap<Vec<u8>, Vec<Remark>>;

    /// What new keys are copies of, by these keys: `texts` has what was saved for them, as it is
    /// shown. Reads all records.
    fn originals(
        &self,
        snapshot: &Snapshot,
        earlier: Earlier<'_>,
        texts: &BTreeMap<&[u8], &[u8]>,
    ) -> HashMap<Vec<u8>, Original>;

    /// What a key is a copy of; `None` if it cannot be read any more.
    fn original<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        earlier: Earlier<'a>,
        original: &Original,
    ) -> Option<Record<'a>>;

    /// What becomes of `value`, written to `key`, where `before` was.
    fn finish(
        &self,
        snapshot: &Snapshot,
        key: &[u8],
        value: &[u8],
        before: Option<&[u8]>,
    ) -> Finished;

    /// What a commit appends to the records so that these keys have these values, and new ones
    /// these leases; those with `None` are deleted. Values are encrypted where the program's own
    /// servers do so. The first commit leaves `bump` revisions out, if given, and has the program
    /// compact up to the last.
    ///
    /// # Errors
    /// The end of the records is damaged, or there is no revision left.
    fn append<'a>(
        &self,
        snapshot: &'a Snapshot,
        values: &mut NewValues<'a>,
        earlier: Earlier<'a>,
        bump: Option<i64>,
    ) -> Result<Box<dyn Appended>>;
}

/// A directory of a tree of keys. In the order of keys everything below it lies together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Directory {
    /// The root: keys with a leading `/`, and the directory of all others.
    Root,
    /// The keys without a leading `/`.
    NoSlash,
    /// The keys that start as the one at `first` does, up to a `/`.
    Inner {
        /// Position of the first of them in the order of keys.
        first: usize,
        /// Length of what they have in common, the `/` at its end counted.
        prefix: usize,
    },
}

impl Directory {
    /// Where in the tree it is.
    pub fn level(self) -> Level {
        match self {
            Directory::Root => Level::Root,
            Directory::NoSlash => Level::NoSlash,
            Directory::Inner { .. } => Level::Inner,
        }
    }
}

/// Entries of a directory, in the order of keys.
pub type Entries<'a> = Box<dyn Iterator<Item = Result<Element<'a>>> + 'a>;

/// Keys, and the value and the lease that each gets.
pub type NewValues<'a> = dyn Iterator<Item = (&'a [u8], Option<(&'a [u8], i64)>)> + 'a;

/// What the commits of this mount have appended to the records so far.
pub type Earlier<'a> = Option<&'a dyn Appended>;

/// What the commits of a mount have appended to the records of a tree.
pub trait Appended: Any + Send + Sync {
    /// The value that `key` has by it: `None` if it has no record of the key, `Some(None)` if that
    /// is a deletion. Of an encrypted value it is the text.
    fn value(&self, key: &[u8]) -> Option<Option<&[u8]>>;

    /// What it has more than `earlier`, which it contains; `None` if that is nothing.
    fn since(&self, earlier: Earlier<'_>) -> Option<KeyStats>;

    /// As edits of the root bucket, in the order of its keys.
    fn edits(&self) -> Edits<'_>;
}

/// What a commit has changed in a tree of keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct KeyStats {
    /// The name of the program.
    pub program: &'static str,
    /// Keys that are new.
    pub added: u64,
    /// Keys that have another value.
    pub changed: u64,
    /// Keys that are deleted.
    pub deleted: u64,
    /// The first and the last revision that it has made.
    pub revisions: (i64, i64),
    /// The program compacts up to the last of them when it starts.
    pub compacts: bool,
    /// Elements of buckets that were added for all this.
    pub elements_added: u64,
    /// Elements of buckets that were changed for it.
    pub elements_changed: u64,
}

/// The record that a key is a copy of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Original {
    /// Where it is.
    pub place: RecordLocation,
    /// It is a record of the same key.
    pub is_own: bool,
}

/// Where a record is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordLocation {
    /// At this offset of the file.
    Base(u64),
    /// The one with this index among those that earlier commits have appended.
    Appended(usize),
}

/// What a record says of its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record<'a> {
    /// The value.
    pub value: &'a [u8],
    /// The lease; 0 for none.
    pub lease: i64,
}

/// What becomes of an object that somebody has written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finished {
    /// It is stored as it is.
    AsWritten,
    /// It is stored so.
    Value(Vec<u8>),
    /// It was being deleted, and nothing holds it any more.
    Removed,
}
