//! Counts the keys and buckets that an older root page leads to, and that the current tree lacks.
//!
//! An old page keeps its links when their targets are reused. So an old root can lead to several
//! versions of one page, under the names of other buckets, and the path of a key proves nothing.
//! A key has *vanished* only if no bucket of the current tree has its name, or if it lies in a
//! bucket that has vanished. Invariant: no key of a committed transaction has vanished from a
//! healthy file in which nothing was ever deleted.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use crate::bolt::pageset::PageSet;
use crate::bolt::salvage::pages::Pages;
use crate::bolt::salvage::tree::{Item, Items, top_page};
use crate::bolt::snapshot::Snapshot;

/// The names and the pages of the current tree.
pub(super) struct CurrentTree<'a> {
    pages: Pages<'a>,
    reachable: PageSet,
    /// The hashes of the names.
    names: HashSet<u64>,
}

impl<'a> CurrentTree<'a> {
    /// Reads all names in `state`.
    pub fn of(state: &'a Snapshot) -> CurrentTree<'a> {
        let pages = Pages::of(state);
        let mut reachable = PageSet::new();
        let mut names = HashSet::new();
        walk(&pages, state.meta().root, &mut reachable, |_, name| {
            names.insert(hash(None, name));
            Visit::Continue(None)
        });
        CurrentTree { pages, reachable, names }
    }

    /// Returns true if more than `limit` different keys and buckets below `root` have vanished.
    pub fn lacks_more_than(&self, limit: u64, root: u64) -> bool {
        let mut vanished = HashSet::new();
        walk(&self.pages, root, &mut self.reachable.clone(), |vanished_bucket, name| {
            let id = hash(vanished_bucket, name);
            if self.names.contains(&id) {
                return Visit::Continue(None);
            }
            vanished.insert(id);
            if vanished.len() as u64 > limit { Visit::Stop } else { Visit::Continue(Some(id)) }
        });
        vanished.len() as u64 > limit
    }
}

fn hash(vanished_bucket: Option<u64>, name: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    (vanished_bucket, name).hash(&mut hasher);
    hasher.finish()
}

/// The next step of a [`walk`].
enum Visit {
    /// Goes on. If the element is a bucket, its own elements are visited with this tag.
    Continue(Option<u64>),
    Stop,
}

/// Calls `visit` with the tag of its bucket and the name of each element below `root`. Skips the
/// pages in `seen`, and adds the others.
fn walk(
    pages: &Pages<'_>,
    root: u64,
    seen: &mut PageSet,
    mut visit: impl FnMut(Option<u64>, &[u8]) -> Visit,
) {
    let mut buckets = Vec::from_iter(pages.page(root).ok().map(|top| (top, None)));
    while let Some((top, tag)) = buckets.pop() {
        let is_inline = pages.is_inline(&top);
        if !is_inline && !seen.insert(top.pgid()) {
            continue;
        }
        let mut items = Items::of(Some(top));
        while let Some(item) = items.pop() {
            match item {
                Item::Subtree(link) => {
                    if !seen.contains(link.pgid) && items.open(pages, &link) {
                        seen.insert(link.pgid);
                    }
                }
                Item::Element(element) => {
                    let Visit::Continue(tag) = visit(tag, element.key) else {
                        return;
                    };
                    // bbolt nests nothing in an inline bucket, and `seen` would not bound that.
                    let below = top_page(pages, &element).filter(|_| !is_inline);
                    buckets.extend(below.map(|top| (top, tag)));
                }
            }
        }
    }
}
