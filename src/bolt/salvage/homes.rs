//! Finds the *home* of each intact page: the bucket of a backup to which its content belongs.
//!
//! A page does not record its bucket, but most of its pairs are usually in the backup too. So a few
//! elements of each leaf are sampled, and the backup is read once to find them. A pair or a bucket
//! name that exactly one bucket has is a vote for that bucket. A branch page sums the votes of its
//! children, and a majority gives a page its home.
//!
//! For example, `alice` and `bob` both have the keys 1 to 300, with different values. A leaf with the
//! keys 290 to 310 has four samples that only `bob` has, and four that are newer than the backup. Its
//! home is `bob`. The conclusion is wrong if the application has moved the keys since the backup.
//!
//! Memory use is about 200 bytes for each leaf, and does not depend on the number of keys.

use std::collections::HashMap;
use std::collections::hash_map::{Entry, RandomState};
use std::hash::BuildHasher;

use super::backup::{Backup, BucketId};
use super::catalog::Catalog;
use super::tree::top_page;
use super::walk::Link;
use crate::bolt::page::{Element, Page};

/// Maximum number of elements that are sampled from a leaf.
const MAX_SAMPLES: usize = 8;

/// Iterates over evenly spaced elements of a leaf. A branch page has none.
pub(super) fn samples(page: Page<'_>) -> impl Iterator<Item = Element<'_>> {
    let count = if page.is_leaf() { page.count() } else { 0 };
    let step = count.div_ceil(MAX_SAMPLES).max(1);
    (0..count).step_by(step).filter_map(move |index| page.leaf(index).ok())
}

/// Iterates over the samples of the inline bucket in `element`, if it is one.
fn inline_samples<'a>(
    catalog: &Catalog<'a>,
    element: &Element<'a>,
) -> impl Iterator<Item = Element<'a>> + use<'a> {
    let page = top_page(&catalog.pages, element).filter(|page| catalog.pages.is_inline(page));
    page.into_iter().flat_map(samples)
}

/// The buckets of the backup that have a sampled pair.
#[derive(Clone, Copy)]
enum Owner {
    None,
    One(BucketId),
    Several,
}

/// The samples of the damaged file, and their places in the backup.
#[derive(Default)]
struct Samples<'a> {
    hasher: RandomState,
    /// By the hash of the pair.
    owners: HashMap<u64, Owner>,
    /// The parent and the name of each bucket of the backup.
    parents: HashMap<BucketId, (BucketId, &'a [u8])>,
    /// Number of different sampled pairs, without bucket names.
    pairs: u64,
    /// Number of those that the backup has.
    shared_pairs: u64,
    /// Number of keys and buckets on all intact pages of the damaged file.
    own_elements: u64,
    /// Number of keys and buckets in the backup.
    backup_elements: u64,
}

impl<'a> Samples<'a> {
    fn of(catalog: &Catalog<'_>, backup: Backup<'a>, tick: &dyn Fn()) -> Samples<'a> {
        let mut all = Samples::default();
        for page in catalog.intact_pages() {
            tick();
            all.own_elements += catalog.get(page.pgid()).map_or(0, |it| u64::from(it.own_elements));
            for element in samples(page) {
                all.add(&element);
                inline_samples(catalog, &element).for_each(|below| all.add(&below));
            }
        }
        backup.visit(BucketId::TOP, |bucket, element| all.add_owner(bucket, element));
        all
    }

    /// Hashes a key with its value, or the name of a bucket.
    fn hash(&self, element: &Element<'_>) -> u64 {
        self.hasher.hash_one((element.key, (!element.is_bucket()).then_some(element.value)))
    }

    fn add(&mut self, element: &Element<'_>) {
        let is_new = self.owners.insert(self.hash(element), Owner::None).is_none();
        self.pairs += u64::from(is_new && !element.is_bucket());
    }

    /// Records that `bucket` of the backup has `element`.
    fn add_owner(&mut self, bucket: BucketId, element: &Element<'a>) {
        self.backup_elements += 1;
        if element.is_bucket() {
            self.parents.insert(BucketId::at(element.offset), (bucket, element.key));
        }
        let hash = self.hash(element);
        match self.owners.get_mut(&hash) {
            Some(owner @ Owner::None) => {
                *owner = Owner::One(bucket);
                self.shared_pairs += u64::from(!element.is_bucket());
            }
            Some(owner) => *owner = Owner::Several,
            None => {}
        }
    }

    fn sole_owner(&self, element: &Element<'_>) -> Option<BucketId> {
        match self.owners.get(&self.hash(element))? {
            Owner::One(bucket) => Some(*bucket),
            Owner::None | Owner::Several => None,
        }
    }

    /// Returns the bucket for which a sampled `element` votes. Each tenant may have an inline bucket
    /// `settings`, so if the name tells nothing, the content of such a bucket votes for its parent.
    fn vote<'c>(&self, catalog: &Catalog<'c>, element: &Element<'c>) -> Option<BucketId> {
        self.sole_owner(element).or_else(|| {
            let bucket = inline_samples(catalog, element).find_map(|it| self.sole_owner(&it))?;
            let &(parent, name) = self.parents.get(&bucket)?;
            (name == element.key).then_some(parent)
        })
    }

    /// Estimates the percentage of the smaller file's pairs that the other file has too.
    fn shared_percent(&self) -> u64 {
        if self.pairs == 0 {
            // Nothing is left that could contradict the backup.
            return 100;
        }
        let shared = self.own_elements as f64 * self.shared_pairs as f64 / self.pairs as f64;
        let smaller = self.own_elements.min(self.backup_elements).max(1);
        (100.0 * shared / smaller as f64).min(100.0) as u64
    }
}

/// A bucket, and the number of samples that vote for it.
#[derive(Clone, Copy)]
struct Votes {
    bucket: BucketId,
    count: u64,
}

/// Returns the bucket with more than half of all `votes`.
fn majority(votes: impl Iterator<Item = Votes>) -> Option<Votes> {
    let (mut counts, mut total) = (HashMap::<BucketId, u64>::new(), 0_u64);
    for Votes { bucket, count } in votes {
        let sum = counts.entry(bucket).or_default();
        *sum = sum.saturating_add(count);
        total = total.saturating_add(count);
    }
    let (bucket, count) = counts.into_iter().find(|&(_, count)| count > total / 2)?;
    Some(Votes { bucket, count })
}

/// The homes of all intact pages of a file.
pub(super) struct Homes<'a> {
    pub backup: Backup<'a>,
    /// The estimated percentage of the smaller file's pairs that the other file has too.
    pub shared_percent: u64,
    /// The winner of each page's vote, by page ID.
    winners: HashMap<u64, Votes>,
    /// The pages at home in each bucket. Every ancestor of such a bucket has an entry too.
    pages: HashMap<BucketId, Vec<u64>>,
}

impl<'a> Homes<'a> {
    /// Compares the pages of `catalog` with `backup`. `tick` is called for each page.
    pub fn find(catalog: &Catalog<'_>, backup: Backup<'a>, tick: &dyn Fn()) -> Homes<'a> {
        let all = Samples::of(catalog, backup, tick);
        let mut homes = Homes {
            backup,
            shared_percent: all.shared_percent(),
            winners: HashMap::new(),
            pages: HashMap::new(),
        };
        let mut branches = Vec::new();
        for page in catalog.intact_pages() {
            if page.is_leaf() {
                let buckets = samples(page).filter_map(|element| all.vote(catalog, &element));
                let winner = majority(buckets.map(|bucket| Votes { bucket, count: 1 }));
                homes.add(page.pgid(), winner, &all);
            } else {
                branches.push(page);
            }
        }
        // The children of a page vote before it.
        branches.sort_by_key(|page| catalog.get(page.pgid()).map(|tree| tree.height));
        for page in branches {
            let links = Link::all_of(page).filter(|link| catalog.fits(link));
            let winner = majority(links.filter_map(|link| homes.winners.get(&link.pgid).copied()));
            homes.add(page.pgid(), winner, &all);
        }
        homes
    }

    fn add(&mut self, pgid: u64, winner: Option<Votes>, all: &Samples<'a>) {
        let Some(winner) = winner else {
            return;
        };
        self.winners.insert(pgid, winner);
        self.pages.entry(winner.bucket).or_default().push(pgid);
        let mut bucket = winner.bucket;
        while let Some(&(parent, _)) = all.parents.get(&bucket)
            && let Entry::Vacant(entry) = self.pages.entry(parent)
        {
            entry.insert(Vec::new());
            bucket = parent;
        }
    }

    /// Returns the home of page `pgid`.
    ///
    /// An orphaned or stale page goes to its home even if the top level is lost.
    pub fn of(&self, pgid: u64) -> Option<BucketId> {
        self.winners.get(&pgid).map(|winner| winner.bucket)
    }

    /// Returns the pages at home in `bucket`.
    pub fn pages_in(&self, bucket: BucketId) -> &[u64] {
        self.pages.get(&bucket).map_or(&[], Vec::as_slice)
    }

    /// Returns true if a page is at home in `bucket`, or in a bucket below it.
    pub fn has_pages_in_or_below(&self, bucket: BucketId) -> bool {
        self.pages.contains_key(&bucket)
    }
}
