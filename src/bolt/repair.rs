//! Structural repair: one transaction that changes no content, after which bbolt can open, check
//! and write the file.
//!
//! A repair fixes the freelist, a meta page, and the shape of a bucket's B+tree. It cannot recover
//! data, so there is no plan if the check found corrupted content.

use super::check::{Kind, Place, Report};
use super::cursor::Cursor;
use super::edit::{BucketEdit, Changes, Edit, Edits, Source};
use super::error::Error;
use super::file::Disk;
use super::meta::Meta;
use super::snapshot::{Bucket, Snapshot};
use super::writer::{CommitError, CommitOptions, Committed, commit};
use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};

/// Buckets nested deeper than this are not rebuilt.
const MAX_NESTING: usize = 512;

/// The steps needed to repair one state.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Plan {
    /// Rebuild the freelist, because the stored one is wrong or incomplete.
    pub freelist: bool,
    /// Rewrite the meta page that is corrupted or has a wrong header.
    pub meta: bool,
    /// Roll back: make this state, the older of the two, the current one.
    pub go_back: bool,
    /// Buckets to rebuild because bbolt's next write would corrupt them, as paths from the root
    /// (empty for the root bucket).
    pub buckets: Vec<Vec<Vec<u8>>>,
}

impl Plan {
    /// Plans the repair of the findings in `report`, the check of `snapshot`.
    ///
    /// # Returns
    /// `None` if content is damaged, or if it is not certain which pages are in use. An
    /// [empty](Plan::is_empty) plan if there is nothing to do.
    pub fn of(snapshot: &Snapshot, report: &Report) -> Option<Plan> {
        // Without a proof of the free pages there is no plan.
        report.free.as_ref()?;
        let mut plan = Plan { go_back: snapshot.newer().is_some(), ..Plan::default() };
        // A rebuilt bucket would lose bytes that may belong to a value.
        let mut untouchable = HashSet::new();
        for finding in report.findings.iter() {
            match finding.kind {
                Kind::Leak => plan.freelist = true,
                Kind::Meta => plan.meta = true,
                Kind::Gaps => {
                    untouchable.insert(finding.path());
                }
                kind => plan.freelist |= kind.condemns_freelist(),
            }
        }
        let mut seen = HashSet::new();
        for finding in report.findings.iter() {
            let Place::Bucket(path) = &finding.place else {
                continue;
            };
            let is_wanted = finding.kind.misshapes_bucket() && path.len() <= MAX_NESTING;
            if is_wanted && !untouchable.contains(&path[..]) && seen.insert(path) {
                plan.buckets.push(path.clone());
            }
        }
        Some(plan)
    }

    /// Returns true if there is nothing to repair.
    pub fn is_empty(&self) -> bool {
        *self == Plan::default()
    }

    /// Executes the plan as one transaction. `report` is the check of `base` that the plan is based
    /// on.
    ///
    /// # Errors
    /// As [`commit`].
    pub fn commit(
        &self,
        disk: &dyn Disk,
        base: &Snapshot,
        report: &Report,
    ) -> Result<Committed, CommitError> {
        let options = CommitOptions {
            renew_freelist: self.freelist || self.go_back,
            ..CommitOptions::proven_by(report)
        };
        let mut rebuild = Rebuild::default();
        for path in &self.buckets {
            rebuild.add(path);
        }
        let changes = Changes { edits: rebuild.edits(base.root()), moved: HashSet::new() };
        let committed = commit(disk, base, None, changes, &options)?;
        // The previous state's meta page is no longer needed. It gets the new tree and the
        // preceding transaction ID, because a gap between the two IDs is a sign of a lost write.
        let previous = Meta { txid: committed.meta.txid - 1, ..committed.meta };
        let page = previous.to_page(base.slot());
        let offset = u64::from(base.slot()) * base.page_size() as u64;
        let written = disk.write_all_at(&page, offset).and_then(|()| disk.sync());
        match written {
            Ok(()) => Ok(committed),
            Err(e) => Err(CommitError::Unknown {
                why: Error::io(format!("write meta page {}", base.slot()), e),
                shows: Some(committed.meta.txid),
                txid: committed.meta.txid,
            }),
        }
    }
}

/// A bucket to rebuild, or one on the path to it.
#[derive(Default, Clone)]
struct Rebuild {
    /// True if this bucket itself is rebuilt.
    whole: bool,
    below: BTreeMap<Vec<u8>, Rebuild>,
}

impl Rebuild {
    fn add(&mut self, path: &[Vec<u8>]) {
        let mut at = self;
        for name in path {
            at = at.below.entry(name.clone()).or_default();
        }
        at.whole = true;
    }

    /// Returns no-op edits of `bucket` that touch each page to be rebuilt.
    fn edits<'a>(self, bucket: Bucket<'a>) -> Edits<'a> {
        if !self.whole {
            let edits = self.below.into_iter().map(move |(name, inner)| {
                let element = bucket.get(&name)?;
                let inner = match element.filter(|e| e.is_bucket()) {
                    Some(element) => inner.edits(bucket.sub_bucket(&element)?),
                    None => no_edits(),
                };
                Ok((Cow::Owned(name), edit_existing(inner)))
            });
            return Box::new(edits);
        }
        let mut elements = bucket.iter().peekable();
        if elements.peek().is_none() {
            // The bucket has only empty leaves. This edit enters one of them, and all are replaced.
            return Box::new(std::iter::once(Ok((Cow::Borrowed(&b"\0"[..]), Edit::Delete))));
        }
        Box::new(NoOpEdits { elements, bucket, below: self.below })
    }
}

/// An iterator that yields a no-op edit for every element of a bucket.
struct NoOpEdits<'a> {
    elements: std::iter::Peekable<Cursor<'a>>,
    bucket: Bucket<'a>,
    below: BTreeMap<Vec<u8>, Rebuild>,
}

impl<'a> Iterator for NoOpEdits<'a> {
    type Item = super::error::Result<(Cow<'a, [u8]>, Edit<'a>)>;

    fn next(&mut self) -> Option<Self::Item> {
        let element = match self.elements.next()? {
            Ok(element) => element,
            Err(e) => return Some(Err(e)),
        };
        let edit = if !element.is_bucket() {
            Ok(Edit::Put(Cow::Borrowed(element.value)))
        } else if let Some(inner) = self.below.remove(element.key) {
            self.bucket.sub_bucket(&element).map(|bucket| edit_existing(inner.edits(bucket)))
        } else {
            Ok(edit_existing(no_edits()))
        };
        Some(edit.map(|edit| (Cow::Borrowed(element.key), edit)))
    }
}

fn no_edits<'a>() -> Edits<'a> {
    Box::new(std::iter::empty())
}

/// Wraps `edits` as an edit of an existing bucket.
fn edit_existing(edits: Edits<'_>) -> Edit<'_> {
    Edit::Bucket(BucketEdit { source: Source::Existing, sequence: None, edits })
}
