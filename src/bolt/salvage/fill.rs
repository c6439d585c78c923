//! Reattaches orphaned subtrees to holes in the B+tree. Only provable matches count: a subtree that
//! fits two holes, or none, stays orphaned.
//!
//! The subtrees consist of pages that are not in the freelist. Each was therefore part of the
//! state, and was orphaned by a hole. The rules are:
//!
//! 1. **The previous state** has the bucket's root page, and the page is still in use. With
//!    copy-on-write, a page that stays in use is never modified.
//! 2. **Two links point to one page**, and rule 1 found the real target of the other link.
//! 3. **The link is wrong.** The real target is intact, and its first key equals the link's key in
//!    the parent branch page.
//! 4. **A branch page is lost.** Its children are the subtrees of the right height whose keys lie,
//!    without overlap, in the key range of the lost page.
//! 5. **The root page of a bucket is lost.** If it was a branch page, its children are two or more
//!    subtrees of equal height with disjoint key ranges. If it was a leaf, the subtrees are its
//!    sub-buckets, each with its own style of keys. If both are possible, only an older version of
//!    the branch page, found on a free page, proves that it was a branch.
//!
//! A link to a foreign page may be wrong, so rules 1 to 3 come first. If they find no target, the
//! page is stale: it counts as lost, like a zeroed page, and its content is no evidence.

use super::orphans::{Orphan, height, trees};
use super::survey::{Cause, Survey};
use super::walk::Link;
use crate::bolt::error::{Damage, Error};
use crate::bolt::page::{Child, FIRST_DATA_PAGE};
use crate::bolt::pageset::PageSet;
use std::collections::{HashMap, HashSet};
use std::fmt;

/// The evidence by which orphaned pages were reattached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// Rule 1: the previous state has the page at this position.
    Before,
    /// Rule 2: the other link to the page was wrong.
    Other,
    /// Rule 3: the page's first key equals the key in the parent branch page.
    FirstKey,
    /// Rule 4: the page's keys lie between those of its neighbours.
    Neighbours,
    /// Rule 5: no other orphaned pages have keys that form such a sequence.
    Order,
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Rule::Before => "the state before has it there, and it was not written to since",
            Rule::Other => "the other link that led there was wrong",
            Rule::FirstKey => "its first key is the one that the branch above names",
            Rule::Neighbours => "its keys lie between those of its neighbours",
            Rule::Order => "its pages are in use, of one level, and their keys follow each other",
        })
    }
}

/// The subtrees that fill one hole.
pub(super) struct Filling {
    /// Index of the hole.
    pub hole: usize,
    /// Root pages of trees, in key order.
    pub pages: Vec<u64>,
    pub rule: Rule,
}

/// Matches `orphans`, the subtrees of the pages `intact`, to the holes of `survey`. `previous_root`
/// returns the root page that a bucket, given by its index, had in the previous state.
pub(super) fn find_fillings(
    survey: &Survey<'_>,
    intact: &PageSet,
    orphans: &[Orphan<'_>],
    previous_root: &dyn Fn(usize) -> Option<u64>,
) -> Vec<Filling> {
    let mut search = Search::new(survey, orphans);
    search.fill(|search, hole| search.by_previous_state(hole, previous_root));
    if !search.fillings.is_empty() {
        search.fill(Search::by_other_link);
    }
    search.fill(Search::by_first_key);
    search.count_open_holes_as_lost(intact);
    search.fill(Search::by_children);
    search.fillings
}

/// The state of the search. There may be as many holes as pages, so nothing may compare each hole
/// with all others.
struct Search<'s, 'a> {
    survey: &'s Survey<'a>,
    /// The remaining orphaned subtrees, sorted by first key.
    orphans: Vec<Orphan<'a>>,
    /// Their root pages.
    roots: HashSet<u64>,
    /// For each hole, the height of the missing page, if its neighbours reveal it.
    levels: Vec<Option<usize>>,
    /// Number of lost pages of unknown height.
    lost_of_unknown_height: usize,
    /// Number of lost pages that may have been leaves with buckets.
    lost_with_buckets: usize,
    filled_holes: HashSet<usize>,
    fillings: Vec<Filling>,
}

impl<'s, 'a> Search<'s, 'a> {
    fn new(survey: &'s Survey<'a>, orphans: &[Orphan<'a>]) -> Search<'s, 'a> {
        let mut search = Search {
            survey,
            roots: HashSet::new(),
            orphans: Vec::new(),
            levels: missing_levels(survey),
            lost_of_unknown_height: 0,
            lost_with_buckets: 0,
            filled_holes: HashSet::new(),
            fillings: Vec::new(),
        };
        search.set_orphans(orphans.to_vec());
        search
    }

    fn set_orphans(&mut self, mut orphans: Vec<Orphan<'a>>) {
        orphans.sort_by_key(|orphan| orphan.first);
        self.roots = orphans.iter().map(|orphan| orphan.page.pgid()).collect();
        self.orphans = orphans;
    }

    /// Prepares rules 4 and 5. The subtrees of `intact` are assembled again without the stale
    /// pages: such a page may overlap the real children, or have links to them.
    fn count_open_holes_as_lost(&mut self, intact: &PageSet) {
        let holes = &self.survey.holes;
        let lost: Vec<_> = (0..holes.len())
            .filter(|hole| !self.filled_holes.contains(hole))
            .filter(|&hole| holes[hole].cause != Cause::WrongLink)
            .collect();
        self.lost_of_unknown_height =
            lost.iter().filter(|&&hole| self.levels[hole].is_none()).count();
        self.lost_with_buckets = lost.iter().filter(|&&hole| self.may_hold_buckets(hole)).count();

        let targets = lost.iter().map(|&hole| holes[hole].link.pgid);
        let stale: HashSet<_> = targets.filter(|&pgid| intact.contains(pgid)).collect();
        if stale.is_empty() {
            return;
        }
        let placed: HashSet<_> = self.fillings.iter().flat_map(|filling| &filling.pages).collect();
        let is_kept = |pgid: &u64| placed.contains(pgid) || !stale.contains(pgid);
        let kept: PageSet = intact.iter().filter(is_kept).collect();
        let orphans = trees(self.survey.pages, &kept);
        let orphans = orphans.filter(|tree| !placed.contains(&tree.page.pgid())).collect();
        self.set_orphans(orphans);
    }

    /// Fills each open hole for which `apply_rule` finds subtrees that match no other hole.
    fn fill(&mut self, apply_rule: impl Fn(&Self, usize) -> Option<(Rule, Vec<u64>)>) {
        let open = (0..self.survey.holes.len()).filter(|hole| !self.filled_holes.contains(hole));
        let candidates = open.filter_map(|hole| {
            let (rule, pages) = apply_rule(self, hole)?;
            Some(Filling { hole, pages, rule })
        });
        let mut candidates: Vec<_> = candidates.collect();
        let mut claims: HashMap<u64, usize> = HashMap::new();
        for &page in candidates.iter().flat_map(|filling| &filling.pages) {
            *claims.entry(page).or_default() += 1;
        }
        // A subtree that matches two holes is not certain for either.
        candidates.retain(|filling| filling.pages.iter().all(|page| claims.get(page) == Some(&1)));
        for filling in candidates {
            for page in &filling.pages {
                self.roots.remove(page);
            }
            self.filled_holes.insert(filling.hole);
            self.fillings.push(filling);
        }
        let roots = &self.roots;
        self.orphans.retain(|orphan| roots.contains(&orphan.page.pgid()));
    }

    /// Applies rule 1.
    fn by_previous_state(
        &self,
        hole: usize,
        previous_root: &dyn Fn(usize) -> Option<u64>,
    ) -> Option<(Rule, Vec<u64>)> {
        let hole = self.survey.holes.get(hole)?;
        if !hole.link.is_in_bucket_header() {
            return None;
        }
        let root = previous_root(hole.bucket)?;
        let is_orphaned = self.roots.contains(&root);
        is_orphaned.then(|| (Rule::Before, vec![root]))
    }

    /// Applies rule 2.
    fn by_other_link(&self, hole: usize) -> Option<(Rule, Vec<u64>)> {
        match self.survey.holes.get(hole)?.why {
            Error::Page { damage: Damage::Shared, pgid } if self.roots.contains(&pgid) => {
                Some((Rule::Other, vec![pgid]))
            }
            _ => None,
        }
    }

    /// Applies rule 3.
    fn by_first_key(&self, index: usize) -> Option<(Rule, Vec<u64>)> {
        let hole = self.survey.holes.get(index).filter(|hole| hole.cause != Cause::LostPage)?;
        let level = (*self.levels.get(index)?)?;
        let first = hole.link.branch_key()?;
        let mut trees = self.orphans_between(Some(first), hole.link.high);
        trees.retain(|orphan| orphan.first == first && orphan.height == level);
        (trees.len() == 1).then(|| (Rule::FirstKey, root_pages(&trees)))
    }

    /// Applies rule 4 or 5 to a lost or stale page.
    fn by_children(&self, index: usize) -> Option<(Rule, Vec<u64>)> {
        let hole = self.survey.holes.get(index).filter(|hole| hole.cause != Cause::WrongLink)?;
        let level = *self.levels.get(index)?;
        // An orphaned subtree may be one of the buckets that another lost leaf held.
        let own_count = usize::from(self.may_hold_buckets(index));
        let has_other_lost_leaf = self.lost_with_buckets > own_count;
        if has_other_lost_leaf {
            return None;
        }
        match level {
            Some(level) => self.by_key_range(&hole.link, level),
            None => self.by_order(&hole.link),
        }
    }

    /// Applies rule 4 to a lost page of the height `level`.
    fn by_key_range(&self, link: &Link<'_>, level: usize) -> Option<(Rule, Vec<u64>)> {
        let child_height = level.checked_sub(1)?;
        let mut trees = self.orphans_between(link.low, link.high);
        trees.retain(|orphan| orphan.height == child_height);
        let is_proved = !trees.is_empty() && are_disjoint(&trees);
        is_proved.then(|| (Rule::Neighbours, root_pages(&trees)))
    }

    /// Applies rule 5 to a lost page of unknown height, which must be the only such page.
    fn by_order(&self, link: &Link<'_>) -> Option<(Rule, Vec<u64>)> {
        let survey = self.survey;
        let trees = self.orphans_between(link.low, link.high);
        let is_proved = self.lost_of_unknown_height == 1
            && trees.len() > 1
            && trees.iter().all(|orphan| orphan.height == trees[0].height)
            && are_disjoint(&trees)
            && (!have_distinct_prefixes(&trees) || had_a_branch(survey, &trees))
            && (link.at != Link::IN_META
                || trees.iter().all(|orphan| holds_buckets(survey, orphan)));
        is_proved.then(|| (Rule::Order, root_pages(&trees)))
    }

    /// Returns the subtrees whose keys lie in `[low, high)`, in key order.
    fn orphans_between(&self, low: Option<&[u8]>, high: Option<&[u8]>) -> Vec<Orphan<'a>> {
        let start = match low {
            Some(low) => self.orphans.partition_point(|orphan| orphan.first < low),
            None => 0,
        };
        let Some(high) = high else {
            return self.orphans[start..].to_vec();
        };
        let end = self.orphans.partition_point(|orphan| orphan.first < high);
        if end < start {
            // The bounds come from a damaged file, so `high` may be below `low`.
            return Vec::new();
        }
        // These subtrees start in the range, but some may end after it.
        self.orphans[start..end].iter().filter(|orphan| orphan.last < high).copied().collect()
    }

    /// Returns true if the missing page may have been a leaf with sub-buckets.
    fn may_hold_buckets(&self, index: usize) -> bool {
        let bucket = self.survey.buckets.get(self.survey.holes[index].bucket);
        let holds_buckets = bucket.is_none_or(|bucket| bucket.has_buckets || !bucket.is_read);
        holds_buckets && self.levels[index].is_none_or(|level| level == 0)
    }
}

/// Returns the height of the missing page of each hole, taken from its neighbours.
fn missing_levels(survey: &Survey<'_>) -> Vec<Option<usize>> {
    let mut level_by_parent = HashMap::new();
    let levels = survey.holes.iter().map(|hole| {
        let parent = hole.link.parent?;
        let find_level = || {
            let mut links = (0..parent.count())
                .filter_map(|at| Link::of(parent, at))
                .filter(|link| survey.reached.contains(link.pgid));
            links.find_map(|link| {
                let page = survey.pages.page(link.pgid).ok()?;
                if page.pgid() == parent.pgid() || !link.fits(&page) {
                    return None;
                }
                height(&survey.pages, page)
            })
        };
        *level_by_parent.entry(parent.pgid()).or_insert_with(find_level)
    });
    levels.collect()
}

fn root_pages(trees: &[Orphan<'_>]) -> Vec<u64> {
    trees.iter().map(|tree| tree.page.pgid()).collect()
}

/// Returns true if the key ranges of consecutive subtrees do not overlap.
fn are_disjoint(trees: &[Orphan<'_>]) -> bool {
    trees.windows(2).all(|pair| pair[0].last < pair[1].first)
}

/// Returns true if each subtree's keys have a prefix of their own, as sibling buckets may. Among
/// the pages of one bucket, at least one normally spans the point where the prefixes diverge.
fn have_distinct_prefixes(trees: &[Orphan<'_>]) -> bool {
    let common_len = |a: &[u8], b: &[u8]| a.iter().zip(b).take_while(|(a, b)| a == b).count();
    let (Some(first), Some(last)) = (trees.first(), trees.last()) else {
        return false;
    };
    let shared_prefix = common_len(first.first, last.last);
    trees.iter().all(|tree| common_len(tree.first, tree.last) > shared_prefix)
}

/// Returns true if an unused branch page refers to one of the subtrees by its first key.
fn had_a_branch(survey: &Survey<'_>, trees: &[Orphan<'_>]) -> bool {
    let is_tree = |child: Child<'_>| {
        trees.iter().any(|tree| (tree.page.pgid(), tree.first) == (child.pgid, child.key))
    };
    let free = (FIRST_DATA_PAGE..survey.pages.end).filter(|&pgid| !survey.reached.contains(pgid));
    free.filter_map(|pgid| survey.pages.intact_page(pgid))
        .filter(|page| !page.is_leaf())
        .any(|page| (0..page.count()).any(|index| page.child(index).is_ok_and(is_tree)))
}

/// Returns true if the subtree's first leaf holds only buckets, as the root bucket does.
fn holds_buckets(survey: &Survey<'_>, tree: &Orphan<'_>) -> bool {
    let mut page = tree.page;
    while !page.is_leaf() {
        let child = page.child(0).and_then(|child| survey.pages.page(child.pgid));
        match child {
            Ok(child) if child.pgid() != page.pgid() => page = child,
            _ => return false,
        }
    }
    (0..page.count()).all(|index| page.leaf(index).is_ok_and(|element| element.is_bucket()))
}
