//! Compares two states of one file, either of which may be damaged. Pages that both states have at
//! the same place are not read.

use std::cmp::Ordering;

use crate::bolt::page::{Element, Page};
use crate::bolt::pageset::PageSet;
use crate::bolt::salvage::Path;
use crate::bolt::salvage::pages::Pages;
use crate::bolt::salvage::tree::{Item, Items, top_page};
use crate::bolt::snapshot::Snapshot;

/// Maximum number of bucket paths that a [`Difference`] lists.
const MAX_LISTED: usize = 1000;
/// Maximum number of names in a listed path.
const MAX_DEPTH: usize = 64;

/// Index of the root bucket in [`Comparison::buckets`]. The root bucket is its own parent.
const ROOT_BUCKET: usize = 0;

/// One step through two versions of a bucket.
pub(super) enum Pair<'a> {
    /// A subtree that both versions share.
    Shared,
    /// The elements with one key; at least one of them is `Some`.
    Elements { old: Option<Element<'a>>, new: Option<Element<'a>> },
}

/// One state of a comparison. Each of its pages is read at most once, so that a comparison ends.
struct Side<'a> {
    items: Items<'a>,
    opened: PageSet,
}

impl<'a> Side<'a> {
    fn start(&mut self, pages: &Pages<'a>, top: Option<Page<'a>>) {
        let is_new = |top: &Page<'a>| pages.is_inline(top) || self.opened.insert(top.pgid());
        self.items = Items::of(top.filter(is_new));
    }

    /// Opens the next item if it is a subtree, and returns true then.
    fn descend(&mut self, pages: &Pages<'a>) -> bool {
        let Some(Item::Subtree(link)) = self.items.peek() else {
            return false;
        };
        self.items.pop();
        let is_new = !self.opened.contains(link.pgid);
        if is_new && self.items.open(pages, &link) {
            self.opened.insert(link.pgid);
        }
        true
    }

    fn next_key(&self) -> Option<&'a [u8]> {
        match self.items.peek()? {
            Item::Element(element) => Some(element.key),
            Item::Subtree(link) => link.branch_key(),
        }
    }

    fn pop_element(&mut self) -> Option<Element<'a>> {
        match self.items.pop()? {
            Item::Element(element) => Some(element),
            Item::Subtree(_) => None,
        }
    }
}

/// Two versions of a bucket.
#[derive(Clone, Copy)]
pub(super) struct BucketPair<'a> {
    /// Index of the parent in [`Comparison::buckets`].
    parent: usize,
    name: &'a [u8],
    pub old: Option<Page<'a>>,
    pub new: Option<Page<'a>>,
}

/// A walk over two states, bucket by bucket.
pub(super) struct Comparison<'a> {
    pages: Pages<'a>,
    old: Side<'a>,
    new: Side<'a>,
    /// The buckets that were found to differ; the root bucket is the first.
    buckets: Vec<BucketPair<'a>>,
    /// Number of buckets that were started. The last of them is the current bucket.
    started_count: usize,
}

impl<'a> Comparison<'a> {
    /// Compares the tree below the page `old_root` with the state `new`.
    pub fn new(old_root: u64, new: &'a Snapshot) -> Comparison<'a> {
        let pages = Pages::of(new);
        let side = || Side { items: Items::default(), opened: PageSet::new() };
        let root = BucketPair {
            parent: ROOT_BUCKET,
            name: &[],
            old: pages.page(old_root).ok(),
            new: pages.page(new.meta().root).ok(),
        };
        let differs = old_root != new.meta().root;
        Comparison {
            pages,
            old: side(),
            new: side(),
            buckets: if differs { vec![root] } else { Vec::new() },
            started_count: 0,
        }
    }

    /// Moves on to the next bucket, whose pairs [`next_pair`](Self::next_pair) then returns.
    pub fn next_bucket(&mut self) -> Option<BucketPair<'a>> {
        let bucket = *self.buckets.get(self.started_count)?;
        self.started_count += 1;
        self.old.start(&self.pages, bucket.old);
        self.new.start(&self.pages, bucket.new);
        Some(bucket)
    }

    /// Returns the next step through the current bucket, in key order.
    pub fn next_pair(&mut self) -> Option<Pair<'a>> {
        loop {
            if let (Some(Item::Subtree(old)), Some(Item::Subtree(new))) =
                (self.old.items.peek(), self.new.items.peek())
                && (old.pgid, old.branch_key()) == (new.pgid, new.branch_key())
            {
                self.old.items.pop();
                self.new.items.pop();
                return Some(Pair::Shared);
            }
            let order = match (self.old.next_key(), self.new.next_key()) {
                (None, None) => return None,
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(old), Some(new)) => old.cmp(new),
            };
            // Only the side with the lower key advances, or both if the keys are equal.
            let old_descends = order.is_le() && self.old.descend(&self.pages);
            let new_descends = order.is_ge() && self.new.descend(&self.pages);
            if !old_descends && !new_descends {
                let old = if order.is_le() { self.old.pop_element() } else { None };
                let new = if order.is_ge() { self.new.pop_element() } else { None };
                return Some(Pair::Elements { old, new });
            }
        }
    }

    /// Queues the nested bucket in `old`, `new` or both, unless the two are the same.
    pub fn follow(&mut self, old: Option<Element<'a>>, new: Option<Element<'a>>) {
        let old = old.filter(Element::is_bucket);
        let new = new.filter(Element::is_bucket);
        let Some(name) = old.or(new).map(|element| element.key) else {
            return;
        };
        if old.map(|old| old.value) != new.map(|new| new.value) {
            self.buckets.push(BucketPair {
                parent: self.started_count - 1,
                name,
                old: old.and_then(|old| top_page(&self.pages, &old)),
                new: new.and_then(|new| top_page(&self.pages, &new)),
            });
        }
    }

    /// Returns the path of the current bucket. A very deep path keeps only its last names.
    pub fn path(&self) -> Path {
        let indexes = std::iter::successors(self.started_count.checked_sub(1), |&index| {
            self.buckets.get(index).map(|bucket| bucket.parent)
        });
        let indexes = indexes.take_while(|&index| index != ROOT_BUCKET).take(MAX_DEPTH);
        let mut path: Path = indexes.map(|at| self.buckets[at].name.to_vec()).collect();
        path.reverse();
        path
    }
}

/// The readable keys in which a second state differs from a first one.
#[derive(Debug, Clone, Default)]
pub struct Difference {
    /// Keys that only the first state has.
    pub removed: u64,
    /// The `removed` keys in and below buckets whose two versions have keys, but none in common. In
    /// a damaged state, the top page of such a bucket is stale, and belongs to another bucket.
    pub unrelated: u64,
    /// Keys that only the second state has.
    pub added: u64,
    /// Keys with another value.
    pub changed: u64,
    /// The first buckets that differ. A bucket that only one state has counts for its parent.
    pub buckets: Vec<Path>,
    /// The number of all such buckets.
    pub bucket_count: u64,
}

impl Difference {
    /// Compares two states of one file.
    pub fn between(first: &Snapshot, second: &Snapshot) -> Difference {
        let mut difference = Difference::default();
        let mut comparison = Comparison::new(first.meta().root, second);
        // Whether each bucket so far is unrelated. A parent comes before its children.
        let mut are_unrelated = Vec::new();
        while let Some(bucket) = comparison.next_bucket() {
            let mut differs = false;
            let mut has_common_key = false;
            let removed_before = difference.removed;
            while let Some(pair) = comparison.next_pair() {
                has_common_key |=
                    matches!(pair, Pair::Shared | Pair::Elements { old: Some(_), new: Some(_) });
                if let Pair::Elements { old, new } = pair {
                    differs |= difference.count(old, new);
                    comparison.follow(old, new);
                }
            }
            // An inline bucket has no page that could be stale.
            let is_replaced = !has_common_key
                && bucket.old.is_some_and(|top| !comparison.pages.is_inline(&top))
                && bucket.new.is_some_and(|top| top.count() > 0);
            let is_unrelated = is_replaced || are_unrelated.get(bucket.parent) == Some(&true);
            are_unrelated.push(is_unrelated);
            if is_unrelated {
                difference.unrelated += difference.removed - removed_before;
            }
            let is_in_both = bucket.old.is_some() && bucket.new.is_some();
            if differs && (is_in_both || bucket.parent == ROOT_BUCKET) {
                difference.bucket_count += 1;
                if difference.buckets.len() < MAX_LISTED {
                    difference.buckets.push(comparison.path());
                }
            }
        }
        difference
    }

    /// Counts one pair of elements. Returns true if the pair makes its own bucket differ.
    fn count(&mut self, old: Option<Element<'_>>, new: Option<Element<'_>>) -> bool {
        let old_key = old.filter(|element| !element.is_bucket());
        let new_key = new.filter(|element| !element.is_bucket());
        match (old_key, new_key) {
            (Some(old), Some(new)) if old.value == new.value => return false,
            (Some(_), Some(_)) => self.changed += 1,
            (Some(_), None) => self.removed += 1,
            (None, Some(_)) => self.added += 1,
            // A sub-bucket makes its parent differ only if one state lacks it.
            (None, None) => return old.is_none() || new.is_none(),
        }
        true
    }
}
