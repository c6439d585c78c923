//! Fills the holes that no proof can fill with older content from other states. The result is a
//! mixture of states, which the database never had as a whole.

use std::collections::HashMap;

use super::plan::{Guess, Salvage};
use super::survey::{Hole, ROOT_BUCKET, Survey};
use super::versions::Versions;
use super::walk::Link;
use crate::bolt::page::{Element, Page};
use crate::bolt::pageset::PageSet;

impl<'a> Salvage<'a> {
    /// Fills each hole of `survey` that `is_filled` does not cover, including the holes of the
    /// older content itself. Returns the guesses by the index of the hole.
    pub(super) fn mix(
        &mut self,
        survey: &mut Survey<'a>,
        is_filled: &dyn Fn(usize) -> bool,
    ) -> HashMap<usize, Guess> {
        let mut guesses = HashMap::new();
        let Some(versions) = survey.versions else {
            return guesses;
        };
        self.fill_from(0, survey, versions, is_filled, &mut guesses);

        // Some buckets are still empty, because no other state has a version of them. They are
        // filled last, from the pages that remain unused.
        let is_empty = |index: &usize| {
            let hole = &survey.holes[*index];
            let has_content = guesses.get(index).is_none_or(|guess: &Guess| guess.elements > 0);
            hole.link.parent.is_none() && hole.bucket != ROOT_BUCKET && !has_content
        };
        let empty_holes: Vec<_> = (0..survey.holes.len()).filter(is_empty).collect();
        let first_new_hole = survey.holes.len();
        for &index in &empty_holes {
            let Hole { link, bucket, .. } = survey.holes[index];
            let is_unused = |pgid| !survey.reached.contains(pgid) && !survey.donors.contains(pgid);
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
                guesses.insert(index, Guess { page: Some(top), elements });
            }
        }
        self.fill_from(first_new_hole, survey, versions, is_filled, &mut guesses);

        for elements in self.adopted.values_mut() {
            elements.sort_by_key(|element| element.key);
            elements.dedup_by_key(|element| element.key);
        }
        // Orphaned pages are walked as they are.
        survey.versions = None;
        guesses
    }

    /// Fills the holes from index `first` on. The loop ends: a new hole comes only from a page or
    /// an element that is used for the first time.
    fn fill_from(
        &mut self,
        first: usize,
        survey: &mut Survey<'a>,
        versions: &Versions<'a>,
        is_filled: &dyn Fn(usize) -> bool,
        guesses: &mut HashMap<usize, Guess>,
    ) {
        let mut index = first;
        while let Some(hole) = survey.holes.get(index) {
            let Hole { link, bucket, .. } = *hole;
            let count_before = survey.elements;
            if !is_filled(index) {
                let page = self.fill_hole(survey, versions, &link, bucket);
                let elements = (survey.elements - count_before) as usize;
                guesses.insert(index, Guess { page, elements });
            }
            index += 1;
        }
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
            let is_free = |top: &Page<'a>| versions.is_inline(top) || is_unused(top.pgid());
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
        // The sort is stable, so the bucket's own element comes before an older one.
        elements.sort_by_key(|element| element.key);
        elements.dedup_by_key(|element| element.key);
        elements.retain(|element| !self.adopted_set.contains(element));
        for element in &elements {
            self.adopted_set.insert(element.offset);
        }
        survey.adopt(bucket, &elements);
        let at = survey.buckets[bucket].at;
        self.adopted.entry(at).or_default().extend(elements);
        None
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
