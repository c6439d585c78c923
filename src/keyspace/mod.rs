//! What edits a database asks the program that the database belongs to, and nothing else of it.
//!
//! A program can keep keys of its own in the records of a bucket. Where it does, a mount shows them
//! as directories and files. The layers above know such a program by this room alone; which ones
//! there are stands in `programs`.
//!
//! - [`Program`]: what a database is to it, how its keys are opened, and what it could not live
//!   with.
//! - [`tree`]: its keys, as a mount shows and edits them.
//! - [`objects`], [`keyring`]: objects that it stores in a form of its own, or encrypted.
//! - [`HistorySource`]: revisions that its database has dropped.
//! - [`names`]: keys as paths, and back; each key has one path.
//! - [`step`]: what leads from a directory to an entry in it: part of the key, and a name.

mod history;
pub mod keyring;
pub mod names;
pub mod objects;
pub mod step;
pub mod tree;
pub mod wal;

use std::fmt;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::Value;

use crate::bolt::salvage::Log;
use crate::bolt::{Element, Error, Snapshot};
use crate::view::name::Style;
pub use history::HistorySource;
use keyring::Keyring;
use objects::{ObjectFormat, Saved};
use tree::Tree;

/// A program with keys of its own in its database.
pub trait Program: Sync {
    /// Its name, for messages.
    fn title(&self) -> &'static str;

    /// What its keys are called.
    fn names(&self) -> &'static WellKnownNames;

    /// Whether the database is one of its own. Takes the same short time for every database.
    fn owns(&self, snapshot: &Snapshot) -> bool;

    /// The database in `directory`, if that is a data directory of its own.
    fn database_in(&self, directory: &Path) -> Option<PathBuf>;

    /// The latest revision of its keys. Takes a moment, however many there are.
    fn latest_revision(&self, snapshot: &Snapshot) -> Option<i64>;

    /// Opens its keys as they were at `revision`, or as they are, with their segments named so.
    /// Reads all records, which takes up to a second for a million of them.
    ///
    /// # Errors
    /// Why they cannot be shown.
    fn open(
        &self,
        snapshot: &Snapshot,
        revision: Option<i64>,
        keyring: Option<Arc<dyn Keyring>>,
        style: Style,
    ) -> Result<Arc<dyn Tree>, OpenError>;

    /// `value` as text, if it is an object of a form that the program has.
    fn shown(&self, value: &[u8], objects: ObjectFormat) -> Option<Vec<u8>>;

    /// What `content` means, saved over `stored`; `None` if a server would not read it.
    fn save(&self, content: &[u8], stored: Option<&[u8]>) -> Option<Saved>;

    /// Whether [`Tree::review`] says all that there is to be said of `new` in the place of `old`.
    fn reviews(&self, old: Option<&[u8]>, new: &[u8]) -> bool;

    /// Whether the member with this value in the bucket of [members](WellKnownNames::members) has
    /// started: before that it holds no data.
    fn has_started(&self, member: &[u8]) -> bool;

    /// What the database says of the cluster that it is from, for `.boltfs/info`. `None` if it is
    /// not known which revision it has.
    fn about(&self, snapshot: &Snapshot, keys: &TreeInfo<'_>) -> Option<Value>;

    /// Why the program would not start with `element` in this bucket of the root.
    fn refusal(&self, bucket: &[u8], element: &Element<'_>) -> Option<String>;

    /// Whether it does not start without this bucket of the root.
    fn needs(&self, bucket: &[u8]) -> bool;

    /// The first thing beside the records of its keys that keeps it from starting.
    fn end(&self, snapshot: &Snapshot) -> Option<StartupError>;

    /// What a salvage may rely on in the records of `state`, which may be damaged. `before`: the
    /// state before, if it can be read. `likely`: put back records that were probably kept.
    fn log(&self, state: &Snapshot, before: Option<&Snapshot>, likely: bool) -> Option<Log>;

    /// The revisions that have no record, or not all. What they changed is as it was before.
    fn missing_revisions(&self, snapshot: &Snapshot) -> Vec<RangeInclusive<i64>>;
}

/// What the keys of a program are called in a mount.
#[derive(Debug)]
pub struct WellKnownNames {
    /// Their tree in the root. As it was at an older revision it is `TREE@REVISION`.
    pub tree: &'static str,
    /// The bucket of the root that their records lie in. It and the tree are two views of the same:
    /// one of them can be edited in a mount.
    pub records: &'static str,
    /// The bucket of the root with a key for each member of the cluster.
    pub members: &'static str,
    /// What the extended attributes of their files start with.
    pub attributes: &'static str,
    /// That with the whole key.
    pub key: &'static str,
    /// That with the lease, in hex.
    pub lease: &'static str,
}

impl WellKnownNames {
    /// The revision that a name in the root asks for: `Some(None)` for the latest, `None` if it is
    /// not that of a tree.
    pub fn revision(&self, name: &[u8]) -> Option<Option<i64>> {
        match name.strip_prefix(self.tree.as_bytes())? {
            [] => Some(None),
            [b'@', digits @ ..] => {
                let text = std::str::from_utf8(digits).ok()?;
                let revision: i64 = text.parse().ok()?;
                // Each revision has one name.
                (revision > 0 && revision.to_string() == text).then_some(Some(revision))
            }
            _ => None,
        }
    }
}

/// What a mount knows of the keys that it shows.
pub struct TreeInfo<'a> {
    /// Where they are in the mount.
    pub directory: &'a str,
    /// How many there are, if they were counted.
    pub count: Option<usize>,
    /// How many revisions the next commit leaves out.
    pub bump: Option<i64>,
    /// The oldest revision that can be shown, if the database itself has dropped it.
    pub oldest: Option<i64>,
}

/// What keeps a program from starting.
pub struct StartupError {
    /// The keys from the root down to it.
    pub path: Vec<Vec<u8>>,
    /// What is wrong with it.
    pub why: String,
}

/// Why a tree of keys cannot be opened.
#[derive(Debug)]
pub enum OpenError {
    /// The database has none of this name.
    None,
    /// So many trees are open in this mount that another one would take too much memory.
    TooMany,
    /// The revision cannot be shown, or the keys cannot be read.
    Refused {
        /// Why.
        why: String,
        /// The damage that the records cannot be reached for.
        damage: Option<Error>,
    },
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            OpenError::None => "there is no such tree",
            OpenError::TooMany => "too many revisions are open; look at this one in another mount",
            OpenError::Refused { why, .. } => why,
        })
    }
}
