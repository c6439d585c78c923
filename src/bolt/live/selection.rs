//! The part of a database that a copy must have, and the pages that lead to it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::bolt::bucket::BucketRef;
use crate::bolt::page::Page;

/// The keys that one component of a path can name.
#[derive(Debug, Clone, Default)]
pub struct Step {
    /// Whole keys. The path continues below each.
    pub keys: Vec<Vec<u8>>,
    /// The starts of keys. Everything below these keys is selected.
    pub prefixes: Vec<Vec<u8>>,
}

/// The part that is selected of a bucket at the end of a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Below {
    /// Only the bucket itself.
    #[default]
    Nothing,
    /// Its keys and values, and the names of its buckets.
    Entries,
    /// All content, at any depth.
    Everything,
}

/// Consecutive entries of a bucket.
#[derive(Debug, Clone, Default)]
pub struct KeyRange {
    /// The lowest key, which need not exist.
    pub from: Option<Vec<u8>>,
    /// The highest key, which need not exist.
    pub to: Option<Vec<u8>>,
    /// The entries are read in descending order.
    pub is_reversed: bool,
    /// The most entries that are read.
    pub limit: Option<usize>,
}

impl KeyRange {
    /// Returns true if `key` is within the bounds.
    pub fn contains(&self, key: &[u8]) -> bool {
        self.from.as_deref().is_none_or(|from| from <= key)
            && self.to.as_deref().is_none_or(|to| key <= to)
    }

    /// Returns the children of `branch` that a cursor can enter.
    ///
    /// Each child has at least one key. The first one may have none in the range, and the cursor
    /// reads one key past the end.
    fn children(&self, branch: &Page<'_>) -> Range<usize> {
        let child_for = |key: &Option<Vec<u8>>| branch.child_for(key.as_ref()?).ok();
        let start = child_for(&self.from).unwrap_or(0);
        let end = child_for(&self.to).map_or(branch.count(), |last| last + 1);
        let most = self.limit.map_or(usize::MAX, |limit| limit.saturating_add(1));
        if self.is_reversed {
            start.saturating_sub(1).max(end.saturating_sub(most)).min(end.saturating_sub(2))..end
        } else {
            start..(end + 1).min(start.saturating_add(most)).max(start + 2).min(branch.count())
        }
    }
}

/// A set of paths, as a tree of scopes.
#[derive(Debug, Clone)]
pub struct Selection {
    /// The scope of the root bucket comes first.
    scopes: Vec<Scope>,
}

/// The part that is selected of one bucket.
#[derive(Debug, Clone, Default)]
struct Scope {
    below: Below,
    /// For each key, the index of the scope of the bucket that it may be.
    keys: BTreeMap<Vec<u8>, u32>,
    prefixes: BTreeSet<Vec<u8>>,
    ranges: Vec<KeyRange>,
}

/// The part that is selected of the subtree at a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Part {
    /// The whole subtree.
    Everything,
    /// The pages that lead to the first leaf. A cursor reads one key past the end of a range.
    FirstLeaf,
    /// The part that the scope with this index selects.
    Scope(u32),
}

impl Selection {
    /// Selects the whole database, with its freelist.
    pub fn everything() -> Selection {
        Selection { scopes: vec![Scope { below: Below::Everything, ..Scope::default() }] }
    }

    /// Selects only the root page.
    pub fn nothing() -> Selection {
        Selection { scopes: vec![Scope::default()] }
    }

    /// Returns true if the whole database is selected.
    pub(crate) fn is_everything(&self) -> bool {
        self.root() == Part::Everything
    }

    /// Adds the keys at `path`, and the part `below` those that are buckets.
    pub fn add(&mut self, path: &[Step], below: Below) {
        for scope in self.add_path(path) {
            let scope = &mut self.scopes[scope as usize];
            scope.below = scope.below.max(below);
        }
    }

    /// Adds the keys at `path`, and the entries in `range` of those that are buckets.
    pub(crate) fn add_range(&mut self, path: &[Step], range: &KeyRange) {
        for scope in self.add_path(path) {
            self.scopes[scope as usize].ranges.push(range.clone());
        }
    }

    /// Adds the keys at `path`, and returns the indexes of their scopes.
    fn add_path(&mut self, path: &[Step]) -> Vec<u32> {
        let mut parents = vec![0];
        for step in path {
            // One new scope serves all keys of a step, so their number does not multiply.
            let fresh = self.scopes.len() as u32;
            self.scopes.push(Scope::default());
            let mut children = Vec::new();
            for parent in parents {
                let scope = &mut self.scopes[parent as usize];
                if step.prefixes.iter().any(Vec::is_empty) {
                    scope.below = Below::Everything;
                }
                scope.prefixes.extend(step.prefixes.iter().cloned());
                for key in &step.keys {
                    children.push(*scope.keys.entry(key.clone()).or_insert(fresh));
                }
            }
            children.sort_unstable();
            children.dedup();
            parents = children;
        }
        parents
    }

    pub(super) fn root(&self) -> Part {
        self.part(0)
    }

    fn part(&self, scope: u32) -> Part {
        match self.scopes[scope as usize].below {
            Below::Everything => Part::Everything,
            _ => Part::Scope(scope),
        }
    }

    /// Returns the pages below `page` that `part` needs, in key order: the children of a branch
    /// page, or the roots of the buckets in a leaf. Damaged elements lead nowhere.
    pub(super) fn below(&self, page: &Page<'_>, part: Part) -> Vec<(u64, Part)> {
        if page.is_leaf() {
            let root = |index| {
                let element = page.leaf(index).ok().filter(|element| element.is_bucket())?;
                let bucket = BucketRef::read(&element, page.pgid()).ok()?;
                Some((bucket.root, self.of_bucket(element.key, part)?))
            };
            return (0..page.count()).filter_map(root).collect();
        }
        let children = self.of_children(page, part).into_iter().enumerate();
        children.filter_map(|(index, part)| Some((page.child(index).ok()?.pgid, part?))).collect()
    }

    /// Returns the selected part of the bucket `key`, which is on a leaf in `part`.
    fn of_bucket(&self, key: &[u8], part: Part) -> Option<Part> {
        let scope = match part {
            Part::Everything => return Some(part),
            Part::FirstLeaf => return None,
            Part::Scope(scope) => &self.scopes[scope as usize],
        };
        if scope.prefixes.iter().any(|prefix| key.starts_with(prefix)) {
            return Some(Part::Everything);
        }
        scope.keys.get(key).map(|&scope| self.part(scope))
    }

    /// Returns the selected part of each child of `branch`.
    fn of_children(&self, branch: &Page<'_>, part: Part) -> Vec<Option<Part>> {
        let scope = match part {
            Part::FirstLeaf => return vec![Some(part)],
            Part::Scope(scope) if self.scopes[scope as usize].below == Below::Nothing => {
                &self.scopes[scope as usize]
            }
            _ => return vec![Some(part); branch.count()],
        };
        let mut parts = vec![None; branch.count()];
        for index in scope.keys.keys().filter_map(|key| branch.child_for(key).ok()) {
            parts[index] = Some(part);
        }
        for index in scope.ranges.iter().flat_map(|range| range.children(branch)) {
            parts[index] = Some(part);
        }
        for prefix in &scope.prefixes {
            let Ok(first) = branch.child_for(prefix) else {
                continue;
            };
            let is_past = |&index: &usize| !branch.key(index).is_ok_and(|k| k.starts_with(prefix));
            let end = (first + 1..branch.count()).find(is_past).unwrap_or(branch.count());
            parts[first..end].fill(Some(part));
            if let Some(next) = parts.get_mut(end) {
                next.get_or_insert(Part::FirstLeaf);
            }
        }
        // A child that is selected for a later key may also follow the end of a range.
        if !scope.prefixes.is_empty()
            && let Some(first) = parts.first_mut()
        {
            first.get_or_insert(Part::FirstLeaf);
        }
        parts
    }
}
