//! Fills the holes that no proof can fill: with the remains of their own pages, and then with older
//! content from other states or from a backup. The result is a mixture of states, which the database
//! never had as a whole.
//!
//! If the only damage is zeroed pages or a truncation, and the top-level buckets of both meta pages
//! have largely the same names, every intact page stays in its bucket. A hole is then filled only
//! from the state of the other meta page. The exceptions are a truncated file, an emptied bucket,
//! and `--likely`.

use std::collections::HashMap;

use super::fill::Rule;
use super::plan::{Damaged, Guess, Salvage};
use super::ranges::{KeyRange, KeyRanges};
use super::remains::Remains;
use super::report::Found;
use super::restore::Restorer;
use super::survey::{Hole, ROOT_BUCKET, Survey};
use super::versions::Versions;
use super::walk::Link;
use crate::bolt::page::{Element, Page};
use crate::bolt::pageset::PageSet;

/// The progress through the holes of a survey. New content brings new holes, but the work ends: a
/// hole comes only from a page or an element that is used for the first time.
struct Mixture<'s, 'a> {
    versions: &'a Versions<'a>,
    /// The holes that a proof has filled, by their index.
    reattached: &'s HashMap<usize, Found>,
    restorer: Option<Restorer<'a>>,
    /// Number of holes that were searched for remains.
    searched: usize,
    /// Number of holes that were filled.
    filled: usize,
    /// The remains of the holes that are still to be filled, by their index.
    remains: HashMap<usize, Remains<'a>>,
    guesses: HashMap<usize, Guess>,
}

impl<'a> Salvage<'a> {
    /// Fills each hole of `survey` that is still open, including the holes of the older content
    /// itself. Returns the guesses by the index of the hole.
    pub(super) fn mix(
        &mut self,
        survey: &mut Survey<'a>,
        damaged: Damaged<'_>,
    ) -> HashMap<usize, Guess> {
        let Some(versions) = survey.versions else {
            return HashMap::new();
        };
        let mut mixture = Mixture {
            versions,
            reattached: damaged.reattached,
            restorer: Restorer::new(versions, damaged.in_use, damaged.own_holes),
            searched: 0,
            filled: 0,
            remains: HashMap::new(),
            guesses: HashMap::new(),
        };
        self.keep_remains(survey, &mut mixture);
        let own_keys = survey.keys;

        // All further links lie on pages whose age is unknown.
        survey.doubts_links = true;
        if let Some(restorer) = mixture.restorer.as_mut().filter(|_| damaged.lacks_more_pages) {
            for index in 0..survey.holes.len() {
                if let Some(found) = damaged.reattached.get(&index)
                    && matches!(found.rule, Rule::Neighbours | Rule::Order)
                {
                    restorer.fill_between(self, survey, index, &found.pages);
                }
            }
        }
        self.fill_open_holes(survey, &mut mixture);
        self.fill_empty_buckets(survey, &mut mixture);
        self.fill_open_holes(survey, &mut mixture);
        self.guessed_keys = survey.keys - own_keys;

        for elements in self.adopted.values_mut() {
            elements.sort_by_key(|element| element.key);
            elements.dedup_by_key(|element| element.key);
        }
        // Orphaned pages are walked as they are.
        survey.versions = None;
        mixture.guesses
    }

    /// Keeps the remains of all new holes, before a guess for another hole can take their pages.
    fn keep_remains(&mut self, survey: &mut Survey<'a>, mixture: &mut Mixture<'_, 'a>) {
        while let Some(hole) = survey.holes.get(mixture.searched) {
            let (index, bucket) = (mixture.searched, hole.bucket);
            mixture.searched += 1;
            if mixture.reattached.contains_key(&index) {
                continue;
            }
            let Some(mut remains) = Remains::of(survey, hole) else {
                continue;
            };
            let count_before = survey.elements;
            let pages = std::mem::take(&mut remains.children);
            survey.reattach(index, &pages);
            self.adopt(survey, bucket, std::mem::take(&mut remains.elements));
            let kept = (survey.elements - count_before) as usize;
            mixture.guesses.insert(index, Guess { pages, elements: 0, kept });
            mixture.remains.insert(index, remains);
        }
    }

    /// Fills all holes that are not filled yet.
    fn fill_open_holes(&mut self, survey: &mut Survey<'a>, mixture: &mut Mixture<'_, 'a>) {
        loop {
            self.keep_remains(survey, mixture);
            if let Some(restorer) = &mut mixture.restorer {
                restorer.fill_gaps(self, survey);
            }
            let index = mixture.filled;
            let Some(&Hole { link, bucket, .. }) = survey.holes.get(index) else {
                return;
            };
            mixture.filled += 1;
            if mixture.reattached.contains_key(&index) {
                continue;
            }
            let count_before = survey.elements;
            let guess = mixture.guesses.entry(index).or_default();
            let restorer =
                mixture.restorer.as_mut().filter(|_| survey.buckets[bucket].twin.is_some());
            match (restorer, mixture.remains.remove(&index)) {
                (Some(restorer), Some(remains)) => {
                    restorer.fill(self, survey, index, &remains.lost)
                }
                (Some(restorer), None) => {
                    let lost = self.keep_own_elements(survey, &link, bucket);
                    restorer.fill(self, survey, index, &lost);
                }
                (None, Some(remains)) => self.complete(survey, mixture.versions, index, &remains),
                (None, None) => {
                    guess.pages.extend(self.fill_hole(survey, mixture.versions, &link, bucket));
                }
            }
            guess.elements = (survey.elements - count_before) as usize;
        }
    }

    /// Fills the buckets that are still empty, because no other state has a version of them, from the
    /// pages that remain unused.
    fn fill_empty_buckets(&self, survey: &mut Survey<'a>, mixture: &mut Mixture<'_, 'a>) {
        let Mixture { versions, guesses, .. } = mixture;
        let is_empty = |index: &usize| {
            let hole = &survey.holes[*index];
            let has_content = survey.buckets[hole.bucket].twin.is_some()
                || guesses.get(index).is_none_or(|guess| guess.elements + guess.kept > 0);
            hole.link.parent.is_none() && hole.bucket != ROOT_BUCKET && !has_content
        };
        let empty_holes: Vec<_> = (0..survey.holes.len()).filter(is_empty).collect();
        for &index in &empty_holes {
            let Hole { link, bucket, .. } = survey.holes[index];
            let is_unused = |pgid| {
                !survey.reached.contains(pgid)
                    && !survey.donors.contains(pgid)
                    && !self.placed.contains(pgid)
            };
            // If most of the database is unused and only one bucket is empty, that bucket gets it.
            let largest_tree = if empty_holes.len() == 1 {
                versions.largest_unused(&is_unused, survey.elements)
            } else {
                None
            };
            let link_target = self.pages.well_formed_page(link.pgid).filter(|page| {
                let is_disputed = survey.disputed.contains(link.pgid);
                is_unused(link.pgid)
                    && !is_disputed
                    && !versions.is_ancestor(page, &survey.names(bucket))
            });
            if let Some(top) = largest_tree.or(link_target.map(|page| page.pgid())) {
                let count_before = survey.elements;
                survey.fill(bucket, &[top]);
                let elements = (survey.elements - count_before) as usize;
                guesses.insert(index, Guess { pages: vec![top], elements, kept: 0 });
            }
        }
    }

    /// Keeps the readable elements of a leaf at `link` that has lost an overflow page. Returns the
    /// ranges of the hole that are still lost.
    fn keep_own_elements(
        &mut self,
        survey: &mut Survey<'a>,
        link: &Link<'a>,
        bucket: usize,
    ) -> KeyRanges<'a> {
        let range = KeyRange::of_link(link);
        let elements = self.elements_before_damage(link, &survey.reached);
        let Some(page) = self.pages.page(link.pgid).ok().filter(|_| !elements.is_empty()) else {
            return KeyRanges::of(range);
        };
        let remains = Remains::of_leaf(page, range, elements);
        self.adopt(survey, bucket, remains.elements);
        remains.lost
    }

    /// Fills the ranges that the `remains` of the hole with this `index` have lost.
    fn complete(
        &mut self,
        survey: &mut Survey<'a>,
        versions: &Versions<'a>,
        index: usize,
        remains: &Remains<'a>,
    ) {
        let Hole { link, bucket, .. } = survey.holes[index];
        let own_top = survey.buckets[bucket].top.filter(|_| link.parent.is_some());
        let own_top = own_top.unwrap_or(remains.page);
        let others = &survey.buckets[bucket].versions;
        let is_unreached = |pgid| !survey.reached.contains(pgid);
        let older = if remains.page.is_leaf() {
            // The few missing keys are not worth the risk of a sibling bucket's values.
            versions.collect_from_versions(&link, own_top, others, &is_unreached)
        } else {
            versions.collect_older(&link, own_top, others, &is_unreached)
        };
        let elements = older.elements.into_values().filter(|it| remains.lost.contains(it.key));
        self.adopt(survey, bucket, elements.collect());
    }

    /// Fills the hole at `link` in `bucket`. Returns the bucket's new root page, if it gets one.
    fn fill_hole(
        &mut self,
        survey: &mut Survey<'a>,
        versions: &Versions<'a>,
        link: &Link<'a>,
        bucket: usize,
    ) -> Option<u64> {
        let is_unused = |pgid| !survey.reached.contains(pgid) && !survey.donors.contains(pgid);
        let other_tops = survey.buckets[bucket].versions.clone();
        let mut elements = self.elements_before_damage(link, &survey.reached);
        if link.parent.is_some() {
            let own_top = survey.buckets[bucket].top?;
            let is_unreached = |pgid| !survey.reached.contains(pgid);
            let older = versions.collect_older(link, own_top, &other_tops, &is_unreached);
            elements.extend(older.elements.into_values());
        } else {
            // The backup lacks this bucket, so a page with a home belongs to another one.
            let has_home = |pgid| versions.evidence.is_some_and(|it| it.homes.of(pgid).is_some());
            let is_free = |top: &Page<'a>| {
                versions.is_inline(top) || (is_unused(top.pgid()) && !has_home(top.pgid()))
            };
            let free_tops: Vec<_> = other_tops.into_iter().filter(is_free).collect();
            match versions.best(&free_tops) {
                Some(top) if elements.is_empty() && !versions.is_inline(&top) => {
                    survey.fill(bucket, &[top.pgid()]);
                    return Some(top.pgid());
                }
                Some(top) if top.is_leaf() => {
                    elements.extend((0..top.count()).flat_map(|index| top.leaf(index)));
                }
                _ => {}
            }
        }
        self.adopt(survey, bucket, elements);
        None
    }

    /// Adds those of `elements` to `bucket` that have no place yet. Of equal keys, the first one wins.
    fn adopt(&mut self, survey: &mut Survey<'a>, bucket: usize, mut elements: Vec<Element<'a>>) {
        elements.sort_by_key(|element| element.key);
        elements.dedup_by_key(|element| element.key);
        elements.retain(|element| !self.adopted_set.contains(element));
        for element in &elements {
            self.adopted_set.insert(element.offset);
        }
        survey.adopt(bucket, &elements);
        let at = survey.buckets[bucket].at;
        self.adopted.entry(at).or_default().extend(elements);
    }

    /// Returns the elements of the leaf at `link` that end before its first lost overflow page.
    fn elements_before_damage(&self, link: &Link<'a>, reached: &PageSet) -> Vec<Element<'a>> {
        let Ok(page) = self.pages.page(link.pgid) else {
            return Vec::new();
        };
        let is_own_leaf = page.is_leaf() && link.fits(&page) && link.matches_first_key(&page);
        if !is_own_leaf || reached.contains(link.pgid) {
            return Vec::new();
        }
        let Some(lost) = self.pages.lost_overflow(&page) else {
            return Vec::new();
        };
        let end = lost * self.pages.page_size as u64;
        let elements = (0..page.count()).flat_map(|index| page.leaf(index));
        let is_intact =
            |element: &Element<'a>| element.value_offset + element.value.len() as u64 <= end;
        elements.take_while(is_intact).collect()
    }
}
