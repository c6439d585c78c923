//! Fills the holes of the buckets that a backup has too.
//!
//! Only the lost ranges of keys are filled, so a key that was deleted elsewhere stays deleted. The
//! sources of a range are, newest first:
//!
//! 1. orphaned pages at home in the bucket, which a valid freelist shows to be in use;
//! 2. the bucket's versions in other states of the file;
//! 3. other unreached pages at home in the bucket, the largest tree first;
//! 4. without a freelist, those of 2 and 3 that may be older than the backup (see `recent`);
//! 5. the backup. Each of its nested buckets is a hole again, because its pages may have survived.
//!
//! A leaf closes its whole range to later sources: a key that it lacks was deleted. Nothing is guessed
//! from similar keys.

use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use super::backup::BucketId;
use super::evidence::{Evidence, TopPage};
use super::orphans::tree;
use super::pages::IntactElements;
use super::patch::{Patch, Piece};
use super::plan::{RestoredRange, Salvage};
use super::ranges::{Cut, KeyRange, KeyRanges, RangeIndex};
use super::recent::recent_pages;
use super::survey::{Hole, Survey};
use super::versions::Versions;
use super::walk::Link;
use crate::bolt::page::Page;
use crate::bolt::pageset::PageSet;

/// A page from which a lost range may be filled.
#[derive(Clone, Copy)]
struct Source<'a> {
    page: Page<'a>,
    /// The keys for which the page was responsible in its state, as far as that is known.
    range: KeyRange<'a>,
}

/// The ranges of one bucket that are being filled.
struct Target<'a> {
    /// Index of the bucket in the survey.
    bucket: usize,
    twin: BucketId,
    /// The ranges that no source has closed yet.
    open: KeyRanges<'a>,
}

impl<'a> Target<'a> {
    /// Claims the `lost` ranges of `bucket`. Returns `None` if the bucket has no twin.
    fn claim(
        salvage: &mut Salvage<'a>,
        survey: &Survey<'a>,
        bucket: usize,
        lost: &KeyRanges<'a>,
    ) -> Option<Target<'a>> {
        let twin = survey.buckets[bucket].twin?;
        Some(Target { bucket, twin, open: patch_of(salvage, survey, bucket).claim(lost) })
    }
}

fn patch_of<'s, 'a>(
    salvage: &'s mut Salvage<'a>,
    survey: &Survey<'a>,
    bucket: usize,
) -> &'s mut Patch<'a> {
    salvage.patches.entry(survey.buckets[bucket].at).or_insert_with(Patch::new)
}

/// Returns the range from the first to the last key of `leaf`.
fn keys_of(leaf: Page<'_>) -> Option<KeyRange<'_>> {
    Some(KeyRange::inclusive(leaf.key(0).ok()?, leaf.key(leaf.count().checked_sub(1)?).ok()?))
}

/// Fills lost ranges with the help of a backup.
pub(super) struct Restorer<'a> {
    versions: &'a Versions<'a>,
    evidence: &'a Evidence<'a>,
    /// The pages that are in use, if a valid freelist shows them.
    in_use: Option<PageSet>,
    /// Number of holes that the state's own links lead to. They come first in the survey.
    own_holes: usize,
    /// Number of the survey's gaps that are filled.
    filled_gaps: usize,
    /// The unreached pages at home in each bucket that has had a hole, by their keys.
    unreached: HashMap<BucketId, RangeIndex<'a>>,
    /// The pages that are no older than the backup, if the file shows them.
    recent: OnceCell<Option<PageSet>>,
}

impl<'a> Restorer<'a> {
    /// Returns `None` in a salvage without a backup.
    pub fn new(
        versions: &'a Versions<'a>,
        in_use: Option<PageSet>,
        own_holes: usize,
    ) -> Option<Restorer<'a>> {
        let evidence = versions.evidence?;
        let (unreached, recent) = (HashMap::new(), OnceCell::new());
        Some(Restorer { versions, evidence, in_use, own_holes, filled_gaps: 0, unreached, recent })
    }

    /// Fills the `lost` ranges of the hole with this `index`.
    pub fn fill(
        &mut self,
        salvage: &mut Salvage<'a>,
        survey: &mut Survey<'a>,
        index: usize,
        lost: &KeyRanges<'a>,
    ) {
        let Some(mut target) = Target::claim(salvage, survey, survey.holes[index].bucket, lost)
        else {
            return;
        };
        let (orphans, older) = self.pages_at_home(survey, &target);
        let mut sources = orphans;
        if self.may_have_newer_free_pages(&survey.holes[index], index) {
            sources.extend(self.other_versions(survey, &target));
            sources.extend(older);
        }
        let (mut sources, undated): (Vec<_>, Vec<_>) =
            sources.into_iter().partition(|it| !self.is_undated(salvage, survey, it.page));
        // Old trees share most of their pages.
        let mut visited = HashSet::new();
        sources.reverse();
        while let Some(source) = sources.pop() {
            if self.is_usable(survey, &target, source) && visited.insert(source.page.offset()) {
                sources.extend(self.place(salvage, survey, &mut target, source));
            }
        }
        self.place_undated(salvage, survey, &mut target, undated);
        self.take_from_backup(salvage, survey, &target);
    }

    /// Returns true if `page` may have been freed before the backup, while other pages are known to
    /// be recent.
    fn is_undated(&self, salvage: &Salvage<'a>, survey: &Survey<'a>, page: Page<'a>) -> bool {
        if self.in_use.is_some() {
            return false;
        }
        let find = || recent_pages(self.evidence, salvage.root, &survey.reached);
        self.recent.get_or_init(find).as_ref().is_some_and(|pages| !pages.contains(page.pgid()))
    }

    /// Places the leaves below `sources`, those most like the backup first. A leaf that overlaps a
    /// placed one is another version of that leaf, and fills nothing.
    fn place_undated(
        &self,
        salvage: &mut Salvage<'a>,
        survey: &mut Survey<'a>,
        target: &mut Target<'a>,
        mut sources: Vec<Source<'a>>,
    ) {
        let (mut leaves, mut visited) = (Vec::new(), HashSet::new());
        sources.reverse();
        while let Some(source) = sources.pop() {
            if !self.is_usable(survey, target, source) || !visited.insert(source.page.offset()) {
                continue;
            }
            if source.page.is_leaf() {
                leaves.push(source);
            } else {
                sources.extend(self.children(target, source));
            }
        }
        leaves.sort_by_cached_key(|leaf| self.percent_changed(target.twin, leaf.page));
        for leaf in leaves {
            if keys_of(leaf.page).is_some_and(|keys| target.open.covers(keys)) {
                self.place(salvage, survey, target, leaf);
            }
        }
    }

    /// Returns the percentage of the backup's keys in the range of `leaf` that the leaf lacks, or has
    /// with another value.
    fn percent_changed(&self, twin: BucketId, leaf: Page<'a>) -> usize {
        let backup = self.evidence.homes.backup;
        let count = keys_of(leaf).map_or(0, |keys| backup.elements(twin, keys).count());
        let same = Piece::Leaf(leaf).elements(KeyRange::ALL).filter(|own| {
            backup.get(twin, own.key).is_some_and(|old| old.is_bucket() || old.value == own.value)
        });
        100 * count.saturating_sub(same.count()) / count.max(1)
    }

    /// Fills the ranges between the subtrees `pages`, which were reattached to the hole with this
    /// `index`: some of their siblings may be lost.
    pub fn fill_between(
        &mut self,
        salvage: &mut Salvage<'a>,
        survey: &mut Survey<'a>,
        index: usize,
        pages: &[u64],
    ) {
        let mut lost = KeyRanges::of(KeyRange::of_link(&survey.holes[index].link));
        for subtree in pages.iter().filter_map(|&pgid| tree(&survey.pages, pgid)) {
            lost.remove(KeyRange::inclusive(subtree.first, subtree.last));
        }
        self.fill(salvage, survey, index, &lost);
    }

    /// Takes the rejected elements of readable leaves from the backup, unless an earlier call has.
    pub fn fill_gaps(&mut self, salvage: &mut Salvage<'a>, survey: &mut Survey<'a>) {
        while let Some(gap) = survey.gaps.get(self.filled_gaps) {
            let lost = KeyRanges::of(gap.range());
            if let Some(target) = Target::claim(salvage, survey, gap.bucket, &lost) {
                self.take_from_backup(salvage, survey, &target);
            }
            self.filled_gaps += 1;
        }
    }

    /// Returns true if pages that are not known to be in use are likely to be newer than the backup.
    ///
    /// Every second key was deleted before the backup, and a free leaf still has those keys. That leaf
    /// fits the hole of a zeroed one, and would bring them back. So free pages are taken only if writes
    /// were lost, or if they may be the orphaned children of the lost page.
    fn may_have_newer_free_pages(&self, hole: &Hole<'a>, index: usize) -> bool {
        if self.evidence.doubts_links {
            return true;
        }
        let has_leaves = |branch: Page<'a>| {
            self.evidence.catalog.get(branch.pgid()).is_none_or(|tree| tree.height == 1)
        };
        let is_lost_leaf = index < self.own_holes && hole.link.parent.is_some_and(has_leaves);
        self.in_use.is_none() && !is_lost_leaf
    }

    /// Returns the unreached pages at home in the bucket that overlap its open ranges, the largest
    /// tree first: those that are known to be in use, and the others.
    fn pages_at_home(
        &mut self,
        survey: &Survey<'a>,
        target: &Target<'a>,
    ) -> (Vec<Source<'a>>, Vec<Source<'a>>) {
        let Evidence { catalog, homes, .. } = *self.evidence;
        let keys_below = |pgid: u64| catalog.get(pgid).map(|tree| tree.keys());
        let index = self.unreached.entry(target.twin).or_insert_with(|| {
            let pages = homes.pages_in(target.twin).iter().copied();
            let pages = pages.filter(|&pgid| !survey.reached.contains(pgid));
            RangeIndex::of(pages.filter_map(|pgid| Some((keys_below(pgid)?, pgid))))
        });
        let mut found = target.open.span().map_or(Vec::new(), |span| index.overlapping(span));
        found.sort_by_key(|&pgid| (Reverse(catalog.get(pgid).map(|tree| tree.elements)), pgid));
        let sources = found.into_iter().filter_map(|pgid| {
            Some(Source { page: catalog.pages.page(pgid).ok()?, range: keys_below(pgid)? })
        });
        let is_in_use = |pgid| self.in_use.as_ref().is_some_and(|pages| pages.contains(pgid));
        sources.partition(|source| is_in_use(source.page.pgid()))
    }

    /// Returns the top pages that the bucket has in other states, unless they look stale.
    fn other_versions(&self, survey: &Survey<'a>, target: &Target<'a>) -> Vec<Source<'a>> {
        if target.twin == BucketId::TOP {
            // An old root page is only a page at home in the top level.
            return Vec::new();
        }
        let bucket = &survey.buckets[target.bucket];
        let is_version = |top: &Page<'a>| match self.evidence.judge_top_page(*top, bucket.twin) {
            TopPage::Plausible => true,
            TopPage::Wrong => false,
            TopPage::Unknown => bucket.top.is_none_or(|own| self.versions.share_a_key(own, *top)),
        };
        let tops = bucket.versions.iter().copied().filter(is_version);
        tops.map(|page| Source { page, range: KeyRange::ALL }).collect()
    }

    /// Returns true if `source` may have keys of an open range, and has no other place.
    fn is_usable(&self, survey: &Survey<'a>, target: &Target<'a>, source: Source<'a>) -> bool {
        let pgid = source.page.pgid();
        if !target.open.overlaps(source.range) {
            return false;
        }
        if self.versions.is_inline(&source.page) {
            return matches!(IntactElements::of(&source.page), IntactElements::All);
        }
        self.evidence.catalog.get(pgid).is_some()
            && !survey.reached.contains(pgid)
            && !self.evidence.is_foreign(pgid, Some(target.twin))
    }

    /// Fills the open ranges that a leaf covers. For a branch page, returns its children instead.
    fn place(
        &self,
        salvage: &mut Salvage<'a>,
        survey: &mut Survey<'a>,
        target: &mut Target<'a>,
        Source { page, range }: Source<'a>,
    ) -> Vec<Source<'a>> {
        if !self.versions.is_inline(&page) {
            salvage.placed.insert(page.pgid());
        }
        if page.is_leaf() {
            for part in target.open.within(range) {
                let elements: Vec<_> = Piece::Leaf(page).elements(part).collect();
                if elements.iter().any(|element| salvage.adopted_set.contains(element)) {
                    // A page without a home can be offered to two buckets.
                    continue;
                }
                target.open.remove(part);
                patch_of(salvage, survey, target.bucket).add(part, Piece::Leaf(page));
                elements.iter().for_each(|element| salvage.adopted_set.insert(element.offset));
                survey.adopt(target.bucket, &elements);
            }
            return Vec::new();
        }

        let first = Cut::before(page.key(0).unwrap_or_default());
        target.open.remove(KeyRange { start: range.start, end: first });
        self.children(target, Source { page, range })
    }

    /// Returns the children of a branch page that fit their links, and overlap an open range.
    fn children(&self, target: &Target<'a>, Source { page, range }: Source<'a>) -> Vec<Source<'a>> {
        let catalog = self.evidence.catalog;
        let children = Link::all_of(page).filter_map(|link| {
            let mut own_range = KeyRange::of_link(&link);
            own_range.end = own_range.end.min(range.end);
            if !target.open.overlaps(own_range) || !catalog.fits(&link) {
                return None;
            }
            Some(Source { page: catalog.pages.page(link.pgid).ok()?, range: own_range })
        });
        children.collect()
    }

    /// Takes the open ranges from the backup.
    fn take_from_backup(
        &self,
        salvage: &mut Salvage<'a>,
        survey: &mut Survey<'a>,
        target: &Target<'a>,
    ) {
        let homes = self.evidence.homes;
        let backup = homes.backup;
        for range in target.open.iter() {
            let Some(first) = backup.elements(target.twin, range).next() else {
                continue;
            };
            let mut keys = 0;
            for element in backup.elements(target.twin, range) {
                let nested = BucketId::at(element.offset);
                if !element.is_bucket() {
                    keys += 1;
                } else if homes.has_pages_in_or_below(nested) {
                    survey.add_lost_bucket(target.bucket, &element);
                } else {
                    backup.visit(nested, |_, below| keys += u64::from(!below.is_bucket()));
                }
            }
            patch_of(salvage, survey, target.bucket).add(range, Piece::Backup(backup, target.twin));
            let (bucket, from, to) = (target.bucket, first.key, range.end.key());
            salvage.restored_ranges.push(RestoredRange { bucket, from, to, keys });
        }
    }
}
