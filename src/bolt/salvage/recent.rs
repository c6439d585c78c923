//! Finds the pages that are no older than a backup, in a file without a freelist.
//!
//! A page does not record its age, and its differences from the backup may be earlier or later
//! writes. But bbolt allocates the lowest free page first. If page 90 was written after the backup,
//! then no lower page was free at that time, so no lower page was freed before the backup. The same
//! holds for the pages that those link to. Page 109 may be from the first day of the database.
//!
//! The conclusion is wrong for a freelist of the type `hashmap`, and for pages that a long read
//! transaction has kept from being reused.

use super::catalog::link_target;
use super::evidence::Evidence;
use super::homes::samples;
use crate::bolt::meta::Metas;
use crate::bolt::page::{FIRST_DATA_PAGE, Page};
use crate::bolt::pageset::PageSet;

/// Returns the pages outside of `reached` that were still in use after the backup. Returns `None`
/// unless `root` is that of a meta page: without a current state, no page is known to be new.
pub(super) fn recent_pages(
    evidence: &Evidence<'_>,
    root: u64,
    reached: &PageSet,
) -> Option<PageSet> {
    let catalog = evidence.catalog;
    let metas = Metas::find(catalog.pages.map).ok()?;
    let mut pending: Vec<_> = metas.slots.into_iter().flatten().map(|meta| meta.root).collect();
    if !pending.contains(&root) || catalog.get(root).is_none() {
        return None;
    }
    let intact_page = |pgid: u64| catalog.get(pgid).and_then(|_| catalog.pages.page(pgid).ok());
    let is_new = |pgid: &u64| {
        reached.contains(*pgid) && intact_page(*pgid).is_some_and(|it| has_new_pair(evidence, it))
    };
    // Every commit writes the root page.
    let last_written = (root..catalog.pages.end).rev().find(is_new).unwrap_or(root);
    pending.extend(FIRST_DATA_PAGE..last_written);

    let mut recent = PageSet::new();
    while let Some(pgid) = pending.pop() {
        if !reached.contains(pgid)
            && let Some(page) = intact_page(pgid)
            && recent.insert(pgid)
        {
            pending.extend((0..page.count()).filter_map(|index| link_target(&page, index)));
        }
    }
    Some(recent)
}

/// Returns true if the home of `page` lacks one of its sampled pairs. A run with overflow pages does
/// not count, because bbolt skips the free pages that are too few for it.
fn has_new_pair(evidence: &Evidence<'_>, page: Page<'_>) -> bool {
    let Some(home) = evidence.homes.of(page.pgid()).filter(|_| page.overflow() == 0) else {
        return false;
    };
    samples(page).filter(|own| !own.is_bucket()).any(|own| {
        evidence.homes.backup.get(home, own.key).is_none_or(|old| old.value != own.value)
    })
}
