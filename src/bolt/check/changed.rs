//! Incremental check of the pages that one transaction has changed.
//!
//! A copy-on-write commit shares most pages with its base. If the base is consistent, the new state
//! is consistent when its new pages are and each shared page is referenced exactly once: the
//! subtrees below shared pages were checked with the base. Both B+trees are walked from the root
//! only as far as they differ.

use super::preflight::{StoredFreelist, WalkContext};
use super::report::{Findings, Severity, show_pages};
use super::walk::Walker;
use super::{MIN_PAGES_FOR_THREADS, Report, cpu_count, walk_in_parallel, walk_serially};
use crate::bolt::free::FreePages;
use crate::bolt::pageset::PageSet;
use crate::bolt::snapshot::Snapshot;

/// Checks the state `now`, which a transaction produced from `base`. `known` holds the pages
/// reachable in `base`, which must have passed a check. `pages_written` is the number of pages that
/// the transaction wrote. Reads only pages that the two states do not share.
///
/// # Returns
/// The pages reachable in `now`.
///
/// # Errors
/// A description of the inconsistency.
pub fn check_changed(
    now: &Snapshot,
    base: &Snapshot,
    known: &PageSet,
    pages_written: u64,
) -> Result<PageSet, String> {
    check(now, base, known, None, pages_written)
}

/// Like [`check_changed`], with the `report` of the check that found `base` sound. Faster, because
/// with the report the replaced leaves of `base` need not be read again.
///
/// # Errors
/// As [`check_changed`].
pub fn check_changed_since(
    now: &Snapshot,
    base: &Snapshot,
    report: &Report,
    pages_written: u64,
) -> Result<PageSet, String> {
    let proof = report.free.as_ref().filter(|free| free.applies_to(base.meta()));
    let leaves = proof.map(FreePages::plain_leaves);
    check(now, base, &report.reachable, leaves, pages_written)
}

fn check(
    now: &Snapshot,
    base: &Snapshot,
    known: &PageSet,
    leaves_of_base: Option<&PageSet>,
    pages_written: u64,
) -> Result<PageSet, String> {
    let mut findings = Findings::default();
    let list = StoredFreelist::read(now, &mut findings);
    fail_on_error(&findings)?;
    let threads = if pages_written < MIN_PAGES_FOR_THREADS { 1 } else { cpu_count() };
    let in_now = walk(now, &list, known, None, threads)?;
    let no_list = StoredFreelist::default();
    let in_base = walk(base, &no_list, &in_now.skipped_roots, leaves_of_base, threads)?;
    // The walk of `base` stops at the subtrees that `now` keeps. If it misses one, that one lies
    // inside another, and `now` reaches it twice: directly, and through the other.
    let twice = difference(&in_now.skipped_roots, &in_base.skipped_roots);
    if !twice.is_empty() {
        return Err(format!("used in two places: {}", show_pages(&twice)));
    }
    // Below the kept subtrees nothing has changed. Above them, new pages replace the old ones.
    let mut used = known.clone();
    for (first, pages) in in_base.pages.runs() {
        used.remove_run(first, pages);
    }
    used.extend(in_now.pages.iter());
    if list.listed.intersects(&used) {
        let in_use = list.listed.iter().filter(|&pgid| used.contains(pgid));
        let free: PageSet = in_use.collect();
        return Err(format!("in use and listed as free: {}", show_pages(&free)));
    }
    Ok(used)
}

/// The pages that a walk has reached.
struct Reached {
    pages: PageSet,
    /// The pages at which the walk stopped, because they were known.
    skipped_roots: PageSet,
}

/// Walks the tree of `snapshot`, stopping at pages in `known`.
fn walk(
    snapshot: &Snapshot,
    list: &StoredFreelist,
    known: &PageSet,
    checked_leaves: Option<&PageSet>,
    threads: usize,
) -> Result<Reached, String> {
    let new_context =
        || WalkContext { checked_leaves, ..WalkContext::skipping(snapshot, list, Some(known)) };
    let mut context = new_context();
    if threads == 1 || walk_in_parallel(&context, threads, &mut |_| {}).is_none() {
        context = new_context();
        let mut walker = Walker::new(&context);
        walk_serially(&mut walker, &mut |_| {});
        fail_on_error(&walker.findings)?;
    }
    Ok(Reached {
        pages: context.reached_pages.to_set(),
        skipped_roots: context.reached_checked_roots.to_set(),
    })
}

fn fail_on_error(findings: &Findings) -> Result<(), String> {
    findings
        .iter()
        .find(|found| found.severity() == Severity::Error)
        .map_or(Ok(()), |found| Err(found.to_string()))
}

/// Returns the pages of `one` that are not in `other`.
fn difference(one: &PageSet, other: &PageSet) -> PageSet {
    one.iter().filter(|&page| !other.contains(page)).collect()
}
