//! The readable part of a malformed page that still has its own ID. One bad sector leaves most of a
//! page intact, and that content is newer than any guess or backup.
//!
//! A well-formed page that does not fit its link has no remains: a lost write leaves such pages, and
//! their keys are outdated or belong to another bucket.

use std::ops::RangeInclusive;

use super::orphans::tree;
use super::pages::IntactElements;
use super::ranges::{KeyRange, KeyRanges};
use super::survey::{Hole, Survey};
use super::walk::index_in;
use crate::bolt::page::{Element, Page, element_offset, u64_at};

/// The smallest unit that a disk damages, in bytes.
const SECTOR: u64 = 512;
/// Offset of the child's page ID in the header of a branch element.
const CHILD_OFFSET: usize = 8;

/// The content that a malformed page keeps.
pub(super) struct Remains<'a> {
    pub page: Page<'a>,
    /// The children of a branch page, in key order.
    pub children: Vec<u64>,
    /// The elements of a leaf, in key order.
    pub elements: Vec<Element<'a>>,
    /// The keys that the rest of the page may have had.
    pub lost: KeyRanges<'a>,
}

/// An element or a child that is kept.
struct Part<'a> {
    /// The index in its page.
    index: usize,
    keys: KeyRange<'a>,
}

impl<'a> Remains<'a> {
    /// Returns the remains of the page that `hole` links to, if there are any.
    ///
    /// A branch page keeps its intact children, and a leaf without overflow pages keeps its
    /// undamaged elements.
    pub fn of(survey: &Survey<'a>, hole: &Hole<'a>) -> Option<Remains<'a>> {
        let (pages, pgid) = (survey.pages, hole.link.pgid);
        let page = pages.page(pgid).ok()?;
        if !survey.is_unclaimed(pgid) || pages.well_formed_page(pgid).is_some() {
            return None;
        }
        let range = KeyRange::of_link(&hole.link);
        // A lost write of an overflow page makes a run malformed, too, and is not limited to a sector.
        let remains = if page.is_leaf() && page.overflow() == 0 {
            Remains::of_leaf(page, range, undamaged_elements(page, range))
        } else if !page.is_leaf() && pages.lost_overflow(&page).is_none() {
            Remains::of_branch(survey, hole.bucket, page, range)
        } else {
            return None;
        };
        (!remains.children.is_empty() || !remains.elements.is_empty()).then_some(remains)
    }

    /// Describes the leaf `page` with keys in `range`, of which only `elements` are readable.
    pub fn of_leaf(page: Page<'a>, range: KeyRange<'a>, elements: Vec<Element<'a>>) -> Remains<'a> {
        let parts = elements.iter().filter_map(|element| {
            Some(Part {
                index: index_in(page, element.offset)?,
                keys: KeyRange::inclusive(element.key, element.key),
            })
        });
        let lost = lost_ranges(page, range, parts);
        Remains { page, children: Vec::new(), elements, lost }
    }

    /// Keeps the well-formed and unreached children of `page` that lie in `range`, and do not overlap.
    ///
    /// A bad sector among the keys leaves all page IDs intact, so a child need not start with its key.
    /// But the sector may as well hold the page IDs of another branch page. So the children that do start
    /// with their key come first, and a backup can rule out the others.
    fn of_branch(
        survey: &Survey<'a>,
        bucket: usize,
        page: Page<'a>,
        range: KeyRange<'a>,
    ) -> Remains<'a> {
        let children = (0..page.count()).filter_map(|index| {
            let pgid = u64_at(page.bytes(), element_offset(index) + CHILD_OFFSET)?;
            survey.pages.well_formed_page(pgid).filter(|_| survey.is_unclaimed(pgid))?;
            Some((index, tree(&survey.pages, pgid)?))
        });
        let (linked, mut others): (Vec<_>, Vec<_>) = children
            .partition(|(index, child)| page.key(*index).is_ok_and(|key| key == child.first));
        others.retain(|(_, child)| !survey.is_foreign(bucket, child.page.pgid()));

        let mut vacant = KeyRanges::of(range);
        let mut kept = Vec::new();
        for (index, child) in linked.into_iter().chain(others) {
            let keys = KeyRange::inclusive(child.first, child.last);
            if vacant.covers(keys) {
                vacant.remove(keys);
                kept.push((Part { index, keys }, child.page.pgid()));
            }
        }
        kept.sort_by_key(|(part, _)| part.keys.start);
        let (parts, children): (Vec<_>, Vec<_>) = kept.into_iter().unzip();
        let lost = lost_ranges(page, range, parts.into_iter());
        Remains { page, children, elements: Vec::new(), lost }
    }
}

/// Returns the ranges in which `page` had something besides `parts`, which are in key order. No key
/// lay between two neighbours in the page.
fn lost_ranges<'a>(
    page: Page<'a>,
    range: KeyRange<'a>,
    parts: impl Iterator<Item = Part<'a>>,
) -> KeyRanges<'a> {
    let end = Part { index: page.count(), keys: KeyRange { start: range.end, end: range.end } };
    let (mut next_index, mut start) = (0, range.start);
    let mut lost = Vec::new();
    for part in parts.chain([end]) {
        if part.index != next_index {
            lost.push(KeyRange { start, end: part.keys.start });
        }
        (next_index, start) = (part.index + 1, part.keys.end);
    }
    lost.into_iter().collect()
}

/// Returns the elements of the leaf `page` that touch no sector with a misordered key, or with a key
/// outside of `range`.
///
/// The third sector is filled with 0xFF, and holds the keys 153 and 154, and the end of the value of 152.
/// The two keys are now out of order, which condemns the sector, and with it 152. Either key of a
/// misordered pair may be the wrong one, so the sector with the key 155 counts as bad too.
fn undamaged_elements<'a>(page: Page<'a>, range: KeyRange<'a>) -> Vec<Element<'a>> {
    let all = (0..page.count()).filter_map(|index| page.leaf(index).ok());
    let (inside, mut wrong): (Vec<_>, Vec<_>) = all.partition(|it| range.contains(it.key));
    wrong.extend(inside.windows(2).filter(|pair| pair[0].key >= pair[1].key).flatten());
    let mut bad_sectors: Vec<u64> = wrong.iter().flat_map(|it| sectors(it, 0)).collect();
    bad_sectors.sort_unstable();

    let intact = IntactElements::of(&page);
    let indexes = (0..page.count()).map_while(|place| intact.index(&page, place));
    let is_undamaged = |element: &Element<'a>| {
        sectors(element, element.value.len()).all(|it| bad_sectors.binary_search(&it).is_err())
    };
    let kept: Vec<_> =
        indexes.filter_map(|index| page.leaf(index).ok()).filter(is_undamaged).collect();
    // `kept` is in key order. If that is not the stored order, a bad sector has gone unnoticed.
    if kept.is_sorted_by_key(|element| element.offset) { kept } else { Vec::new() }
}

/// Returns the sectors with the key of `element`, and the first `value_len` bytes of its value.
fn sectors(element: &Element<'_>, value_len: usize) -> RangeInclusive<u64> {
    let first_byte = element.value_offset - element.key.len() as u64;
    // A key is never empty.
    let last_byte = element.value_offset + value_len as u64 - 1;
    first_byte / SECTOR..=last_byte / SECTOR
}
