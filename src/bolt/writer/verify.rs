//! Verifies, for a corrupted base, that the new B+tree does not reach pages that it replaced.
//!
//! A page with a link back to one of its ancestors is kept by reference like any other. If that
//! ancestor was rewritten, its old content would reappear below the new. A replaced page that also
//! belongs to an untouched bucket is harmless: it stays unchanged there.

use std::collections::HashSet;

use super::transaction::Transaction;
use crate::bolt::bucket::{BucketRef, inline_page};
use crate::bolt::error::{Damage, Error, Result};
use crate::bolt::page::{Element, Page};
use crate::bolt::pageset::PageSet;

/// A page to be visited.
struct Visit {
    pgid: u64,
    /// Nesting depth of the page's bucket; 0 for the root bucket.
    depth: usize,
    /// True for the root page of a bucket.
    is_root: bool,
    /// True if the page's bucket was rewritten.
    rewritten: bool,
}

/// Walks everything that the root page `root` of the new tree reaches.
///
/// # Errors
/// [`Damage::Shared`] or [`Damage::BucketCycle`] for a replaced page that is still reachable, or an
/// I/O error while reading back new pages.
pub(super) fn verify(tx: &mut Transaction<'_>, root: u64) -> Result<()> {
    // A page that is harmless in an untouched bucket must be visited again in a rewritten one.
    let mut seen_untouched = PageSet::new();
    let mut seen_rewritten = PageSet::new();
    // The old root pages of the buckets from the root bucket down to the current one.
    let mut path: Vec<u64> = Vec::new();
    let mut pending = vec![root_visit(tx, root, 0)];
    while let Some(visit) = pending.pop() {
        let Visit { pgid, depth, .. } = visit;
        let is_new = tx.sink.written().contains(pgid);
        let is_freed = tx.freed().contains(pgid);
        if visit.is_root {
            path.truncate(depth);
            if path.contains(&pgid) {
                return Err(Error::page(pgid, Damage::BucketCycle));
            }
            path.push(tx.replaced.get(&pgid).copied().unwrap_or(pgid));
        }
        if is_freed && visit.rewritten {
            return Err(Error::page(pgid, Damage::Shared));
        }
        let is_page = is_new || pgid < tx.base().meta().hwm;
        let seen = if visit.rewritten { &mut seen_rewritten } else { &mut seen_untouched };
        if !is_page || !seen.insert(pgid) {
            continue;
        }
        if is_new {
            let (header, bytes) = tx.sink.read_back(pgid)?;
            let offset = pgid * tx.page_size() as u64;
            queue_children(tx, &visit, &Page::new(pgid, header, offset, &bytes)?, &mut pending);
        } else if let Ok(page) = tx.base().page(pgid) {
            queue_children(tx, &visit, &page, &mut pending);
        }
    }
    Ok(())
}

fn root_visit(tx: &Transaction<'_>, root: u64, depth: usize) -> Visit {
    Visit { pgid: root, depth, is_root: true, rewritten: tx.replaced.contains_key(&root) }
}

/// Queues the children of this page.
fn queue_children(tx: &Transaction<'_>, visit: &Visit, page: &Page<'_>, pending: &mut Vec<Visit>) {
    if !page.is_leaf() {
        let children = (0..page.count()).filter_map(|i| page.child(i).ok());
        pending.extend(children.map(|child| Visit { pgid: child.pgid, is_root: false, ..*visit }));
        return;
    }
    let elements = (0..page.count()).filter_map(|i| page.leaf(i).ok());
    let mut buckets: Vec<_> = elements.filter(Element::is_bucket).collect();
    // Overlapping elements can share an inline bucket, at each level of nesting.
    let mut seen_values = HashSet::new();
    while let Some(element) = buckets.pop() {
        if !seen_values.insert((element.value_offset, element.value.len())) {
            continue;
        }
        let Ok(at) = BucketRef::read(&element, page.pgid()) else {
            continue;
        };
        if !at.is_inline() {
            pending.push(root_visit(tx, at.root, visit.depth + 1));
        } else if let Ok(image) = inline_page(page.pgid(), element.value, element.value_offset) {
            let inside = (0..image.count()).filter_map(|i| image.leaf(i).ok());
            buckets.extend(inside.filter(Element::is_bucket));
        }
    }
}
