//! Explains leaked pages: pages that are neither in the tree nor in the stored freelist.
//!
//! A stale page cuts off the pages that its true version leads to, and these then look leaked. But
//! old releases of boltdb leaked pages, too. The previous state tells the two apart.

use super::compare::{Comparison, Difference, Pair};
use crate::bolt::check::{self, Report, Severity};
use crate::bolt::page::FIRST_DATA_PAGE;
use crate::bolt::pageset::PageSet;
use crate::bolt::salvage::Path;
use crate::bolt::salvage::search::all_roots;
use crate::bolt::snapshot::Snapshot;

/// The cause of leaked pages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Leak {
    /// The current state lacks keys of an earlier state, and these keys are on leaked pages.
    /// `bucket` is the first bucket that lacks keys.
    CutOff { bucket: Path, keys: u64 },
    /// The last transaction allocated leaked pages, and its tree does not lead to them.
    Unlinked { pages: u64 },
    /// The last transaction replaced all leaked pages, and has every key of the one before.
    Replaced,
    /// The last transaction removed a damaged part of the tree.
    Abandoned,
    /// The file does not show the cause.
    Unexplained,
}

/// Explains the leak in `report`, the check of `state`.
pub(super) fn explain(state: &Snapshot, report: &Report, previous: Option<&Snapshot>) -> Leak {
    let (Some(previous), Some(leaked)) = (previous, leaked_pages(state, report)) else {
        return Leak::Unexplained;
    };
    let previous_report = check::check(previous, check::Options::default(), &mut |_| ());
    // A commit of boltfs to a damaged database only appends, so none of its pages can be stale. It
    // frees no page that is damaged or may be shared.
    let is_kept_or_appended =
        |pgid| pgid >= previous.meta().hwm || previous_report.reachable.contains(pgid);
    if previous_report.free.is_none()
        && state.meta().root >= previous.meta().hwm
        && report.reachable.iter().all(is_kept_or_appended)
    {
        return Leak::Abandoned;
    }
    // A deletion frees the pages of its keys. Keys that vanish onto leaked pages were cut off.
    if let Some(cut_off) = find_cut_off(previous.meta().root, state, &leaked) {
        return cut_off;
    }
    // The leaked pages are old versions, and no key is missing: the writer only failed to free them.
    if previous_report.findings.count(Severity::Error) == 0
        && are_whole_runs(previous, &previous_report, &leaked)
        && Difference::between(previous, state).removed == 0
    {
        return Leak::Replaced;
    }
    // A transaction allocates a page only to link it, so a new page without a link has a stale parent.
    // An older leak can be a stale page that the previous state had too, or a leak of boltdb.
    let previous_leak = leaked_pages(previous, &previous_report);
    let is_new = |pgid: &u64| {
        let was_free = previous_leak.as_ref().is_some_and(|old| !old.contains(*pgid));
        *pgid >= previous.meta().hwm || (was_free && !previous_report.reachable.contains(*pgid))
    };
    match leaked.iter().filter(is_new).count() as u64 {
        0 => find_cut_off_earlier(state, &leaked).unwrap_or(Leak::Unexplained),
        pages => Leak::Unlinked { pages },
    }
}

/// Returns true if `leaked` consists of whole runs that are in use in `previous`. `report` is the
/// check of `previous`.
fn are_whole_runs(previous: &Snapshot, report: &Report, leaked: &PageSet) -> bool {
    let mut next = 0;
    while let Some(first) = leaked.next_from(next) {
        let is_used = report.reachable.contains(first) || first == previous.meta().freelist;
        if !is_used {
            return false;
        }
        let Ok((header, _)) = previous.run(first) else {
            return false;
        };
        next = first + 1 + u64::from(header.overflow);
        if !(first..next).all(|pgid| leaked.contains(pgid)) {
            return false;
        }
    }
    true
}

/// Returns the leaked pages of `state`; `None` if it has no readable freelist.
fn leaked_pages(state: &Snapshot, report: &Report) -> Option<PageSet> {
    let pages = state.file_len() / state.page_size() as u64;
    let mut leaked = report.reachable.absent_in(FIRST_DATA_PAGE, state.meta().hwm.min(pages));
    let Ok(Some(listed)) = state.freelist() else {
        return None;
    };
    for pgid in listed {
        leaked.remove(pgid);
    }
    leaked.remove_run(state.meta().freelist, report.counts.freelist);
    Some(leaked)
}

/// Looks for keys on leaked pages in the faultless trees of the file. The previous state may have
/// the same stale page. An old leak is in no such tree: its root page has been reused.
fn find_cut_off_earlier(state: &Snapshot, leaked: &PageSet) -> Option<Leak> {
    const MAX_COMPARED: usize = 3;
    all_roots(state, &|| ())
        .into_iter()
        .filter(|root| root.is_faultless && root.txid.is_none())
        .take(MAX_COMPARED)
        .find_map(|root| find_cut_off(root.page, state, leaked))
}

/// Returns the keys on `leaked` pages that the tree below `earlier_root` has, and `state` lacks.
fn find_cut_off(earlier_root: u64, state: &Snapshot, leaked: &PageSet) -> Option<Leak> {
    let mut comparison = Comparison::new(earlier_root, state);
    let mut first_bucket = None;
    let mut keys = 0;
    while comparison.next_bucket().is_some() {
        while let Some(pair) = comparison.next_pair() {
            let Pair::Elements { old, new } = pair else {
                continue;
            };
            if let (Some(old), None) = (old, new) {
                first_bucket.get_or_insert_with(|| comparison.path());
                keys += u64::from(leaked.contains(state.pgid_at(old.offset)));
            }
            if old.is_some() {
                comparison.follow(old, new);
            }
        }
    }
    if keys == 0 {
        return None;
    }
    let bucket = first_bucket?;
    Some(Leak::CutOff { bucket, keys })
}
