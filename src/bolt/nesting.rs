//! The rule that ends a walk through nested buckets, whatever the file holds.
//!
//! In a sound file one element leads to each bucket. Damage can put a bucket inside itself, or give
//! it several parents; a chain of such buckets has exponentially many paths. A walk that shows or
//! copies content therefore never enters a bucket from inside itself, and enters no bucket more
//! than [`MAX_VISITS`] times. Depth alone is never an error. (A check, a salvage and the statistics
//! read each page once, which implies both.)

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;

use super::bucket::BucketRef;
use super::error::{Damage, Error, Result};
use super::page::Element;
use super::snapshot::Bucket;

/// The number of places in which one bucket is shown. A stale root page repeats every bucket once,
/// and a mount has several views of the same tree.
const MAX_VISITS: u8 = 16;

/// The identity of a bucket's content.
#[derive(PartialEq, Eq, Hash)]
enum Content {
    RootPage(u64),
    /// The file offset of an inline bucket.
    Inline(u64),
}

/// The buckets that a walk has entered.
pub(crate) struct Visits {
    counts: HashMap<Content, u8>,
}

impl Visits {
    /// Starts a walk in the bucket `top`.
    pub(crate) fn starting_in(top: BucketRef) -> Visits {
        Visits { counts: HashMap::from([(Content::RootPage(top.root), 1)]) }
    }

    /// Counts a visit to `bucket`. `ancestors` are the buckets around it, the innermost first.
    ///
    /// # Errors
    /// [`Damage::BucketCycle`], or [`Damage::Shared`] after [`MAX_VISITS`].
    pub fn enter(
        &mut self,
        bucket: BucketRef,
        ancestors: impl Iterator<Item = BucketRef>,
    ) -> Result<()> {
        let mut ancestors = ancestors.peekable();
        let content = if !bucket.is_inline() {
            Content::RootPage(bucket.root)
        } else if ancestors.peek().is_some_and(BucketRef::is_inline) {
            Content::Inline(bucket.value_offset)
        } else {
            // Inline buckets can be millions, and multiply only if they are nested in each other.
            return Ok(());
        };
        let count = self.counts.entry(content).or_default();
        // Only a repeated bucket can be its own ancestor. Searching for each would be quadratic.
        if *count > 0 {
            let mut roots = ancestors.map(|at| at.root).filter(|&root| root != 0);
            let page = if bucket.is_inline() {
                roots.next().unwrap_or_default()
            } else if roots.any(|root| root == bucket.root) {
                return Err(Error::page(bucket.root, Damage::BucketCycle));
            } else {
                bucket.root
            };
            if *count == MAX_VISITS {
                return Err(Error::page(page, Damage::Shared));
            }
        }
        *count += 1;
        Ok(())
    }
}

/// A bucket in a depth-first walk.
#[derive(Clone)]
pub(crate) struct Descent<'a> {
    pub bucket: Bucket<'a>,
    /// The number of buckets above this one.
    depth: usize,
    walk: Rc<RefCell<Walk>>,
}

struct Walk {
    visits: Visits,
    /// The ancestors of the bucket that was entered last, the outermost first.
    ancestors: Vec<BucketRef>,
}

impl<'a> Descent<'a> {
    /// Starts a walk in `bucket`.
    pub fn new(bucket: Bucket<'a>) -> Descent<'a> {
        let walk = Walk { visits: Visits::starting_in(bucket.at()), ancestors: Vec::new() };
        Descent { bucket, depth: 0, walk: Rc::new(RefCell::new(walk)) }
    }

    /// Enters the sub-bucket in `element`.
    ///
    /// # Errors
    /// The bucket's header is damaged, or as [`Visits::enter`].
    pub fn enter(&self, element: &Element<'_>) -> Result<Descent<'a>> {
        let bucket = self.bucket.sub_bucket(element)?;
        let Walk { visits, ancestors } = &mut *self.walk.borrow_mut();
        ancestors.truncate(self.depth);
        ancestors.push(self.bucket.at());
        visits.enter(bucket.at(), ancestors.iter().rev().copied())?;
        Ok(Descent { bucket, depth: self.depth + 1, walk: Rc::clone(&self.walk) })
    }
}
