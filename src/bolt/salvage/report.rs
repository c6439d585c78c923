//! The results of a salvage, and their messages.

use super::fill::Rule;
use crate::bolt::check::{show_key, show_path};
use std::fmt;

/// The name of the bucket for orphaned data.
pub(super) const LOST_AND_FOUND: &[u8] = b"lost+found";

/// Names from the root bucket down to a bucket; none for the root bucket.
pub type Path = Vec<Vec<u8>>;

/// An unreadable part of a bucket.
#[derive(Debug)]
pub struct Missing {
    /// The path of the bucket.
    pub bucket: Path,
    /// Inclusive lower bound of the missing keys.
    pub from: Option<Vec<u8>>,
    /// Exclusive upper bound of the missing keys.
    pub to: Option<Vec<u8>>,
    /// The affected page.
    pub page: u64,
    /// Number of missing keys, if known.
    pub keys: Option<usize>,
    /// The cause, as a clause: "page 9 is all zeros".
    pub why: String,
    /// The orphaned pages that were reattached here, if any.
    pub found: Option<Found>,
    /// Number of keys in this range that were recovered from stale pages.
    pub records: usize,
}

/// The part that a backup has in a salvage.
#[derive(Debug, Default)]
pub(crate) struct BackupUse {
    /// The ranges that come from the backup.
    pub ranges: Vec<FromBackup>,
    /// The buckets with holes that the backup does not fill, because they were created again since.
    pub recreated: Vec<Path>,
}

/// A range of a bucket that comes from a backup.
#[derive(Debug)]
pub(crate) struct FromBackup {
    /// The path of the bucket.
    pub bucket: Path,
    /// The first key or bucket name.
    pub from: Vec<u8>,
    /// Exclusive upper bound of the range.
    pub to: Option<Vec<u8>>,
    /// Number of keys, with those of nested buckets that have no range of their own.
    pub keys: u64,
}

/// Orphaned subtrees that were reattached.
#[derive(Debug, Clone)]
pub struct Found {
    /// Root pages of the trees, in key order.
    pub pages: Vec<u64>,
    /// The evidence that they belong there.
    pub rule: Rule,
}

/// A subtree of intact pages in `lost+found`.
#[derive(Debug)]
pub struct Stray {
    /// The subtree's name in `lost+found`.
    pub name: Vec<u8>,
    /// Its root page.
    pub page: u64,
    /// Its first key.
    pub first_key: Vec<u8>,
    /// Its last key.
    pub last_key: Vec<u8>,
    /// The reason why the subtree is in `lost+found`.
    pub kind: Kind,
}

/// The reason why a subtree is in `lost+found`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The subtree was part of the state, but the link to it is lost.
    InUse,
    /// The page is reachable, but its keys are unsorted, so some may be wrong.
    Doubtful,
    /// The page's header carries the ID of another page. Only data that exists nowhere else is
    /// included.
    Misplaced,
    /// Deleted keys and old values that the salvaged state does not have, from pages that are free
    /// or may be free.
    Free,
}

impl Kind {
    /// Returns the reason as a clause.
    pub fn why(self) -> &'static str {
        match self {
            Kind::InUse => "the page is in use, and what led to it is lost",
            Kind::Doubtful => "its keys are out of order, so some of them may be wrong",
            Kind::Misplaced => "the page carries the number of another one",
            Kind::Free => "deleted keys or other values, from pages that this state does not use",
        }
    }

    /// Returns true if elements that also exist elsewhere are omitted as old versions or copies.
    pub(super) fn omits_duplicates(self) -> bool {
        matches!(self, Kind::Free | Kind::Misplaced)
    }
}

impl Missing {
    /// Describes the range of missing keys.
    fn keys_in_words(&self) -> String {
        let from = self.from.as_deref().map(show_key);
        let to = self.to.as_deref().map(show_key);
        if let Some(count) = self.keys {
            let keys = if count == 1 { "key" } else { "keys" };
            let after = from.map_or(String::new(), |from| format!(" after {from}"));
            let before = to.map_or(String::new(), |to| format!(" before {to}"));
            return format!("{count} {keys}{after}{before}");
        }
        match (from, to) {
            (None, None) => "its keys".to_owned(),
            (Some(from), None) => format!("the keys from {from} on"),
            (None, Some(to)) => format!("the keys before {to}"),
            (Some(from), Some(to)) => format!("the keys from {from} to before {to}"),
        }
    }
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bucket = show_bucket(&self.bucket);
        let keys = self.keys_in_words();
        let why = &self.why;
        match &self.found {
            None => write!(f, "missing: {bucket}: {keys}: {why}")?,
            Some(found) => write!(f, "filled: {bucket}: {keys}: {why}; {found}")?,
        }
        match self.records {
            0 => Ok(()),
            1 => f.write_str("; 1 key of them was found on another page"),
            n => write!(f, "; {n} keys of them were found on other pages"),
        }
    }
}

impl fmt::Display for FromBackup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let content = match self.keys {
            0 => "only buckets,".to_owned(),
            1 => "1 key".to_owned(),
            keys => format!("{keys} keys"),
        };
        let (bucket, from) = (show_bucket(&self.bucket), show_key(&self.from));
        write!(f, "from the backup: {bucket}: {content} from {from} ")?;
        match &self.to {
            Some(to) => write!(f, "to before {}", show_key(to)),
            None => f.write_str("on"),
        }
    }
}

fn show_bucket(path: &[Vec<u8>]) -> String {
    if path.is_empty() { "root bucket".to_owned() } else { format!("bucket {}", show_path(path)) }
}

impl fmt::Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pages: Vec<_> = self.pages.iter().map(u64::to_string).collect();
        let (page, was) = match pages.len() {
            1 => ("page", "was"),
            _ => ("pages", "were"),
        };
        let pages = pages.join(", ");
        write!(f, "{page} {pages} {was} put there: {}", self.rule)
    }
}

impl Stray {
    /// Returns the name, the range of keys, and `reason`.
    pub(crate) fn describe(&self, reason: &str) -> String {
        let name = String::from_utf8_lossy(&self.name);
        let (first, last) = (show_key(&self.first_key), show_key(&self.last_key));
        format!("{name}: keys from {first} to {last}: {reason}")
    }
}

impl fmt::Display for Stray {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(self.kind.why()))
    }
}
