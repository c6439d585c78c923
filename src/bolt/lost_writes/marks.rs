//! The overflow pages of a state that a rescue copy has marked as unread.
//!
//! The check reads only the first page of a large run, and finds a mark there. Overflow pages have
//! no header, so only this search shows that a value on them is lost.

use crate::bolt::check::{Report, show_key};
use crate::bolt::error::{Damage, Error};
use crate::bolt::page::{FIRST_DATA_PAGE, Page};
use crate::bolt::readahead::Scan;
use crate::bolt::snapshot::Snapshot;
use crate::bolt::unread;

/// The most keys that one finding names.
const MAX_NAMED: usize = 10;

/// Returns the error for the first marked or unreadable run of `state`, whose check gave `report`.
/// Reads every byte range of the tree that a disk can lose on its own.
pub fn find_unread_page(state: &Snapshot, report: &Report) -> Option<Error> {
    /// The smallest unit in which a map loses bytes.
    const MEMORY_PAGE: usize = 4096;
    let plain_leaves = report.free.as_ref().map(|free| free.plain_leaves());
    let is_small = state.page_size() <= MEMORY_PAGE;
    let is_read = |pgid| is_small && plain_leaves.is_some_and(|leaves| leaves.contains(pgid));
    let mut scan = Scan::new(state.pager());
    let mut first = None;
    let mut next = FIRST_DATA_PAGE;
    while let Some(pgid) = report.reachable.next_from(next) {
        next = pgid + 1;
        if is_read(pgid) {
            continue;
        }
        scan.advance(pgid, |pgid| report.reachable.contains(pgid) && !is_read(pgid));
        let page = match state.page(pgid) {
            Ok(page) => page,
            Err(e @ Error::Page { damage: Damage::Unreadable, .. }) => {
                first.get_or_insert(e);
                continue;
            }
            Err(_) => continue,
        };
        next += u64::from(page.overflow());
        let probes = page.bytes().iter().step_by(MEMORY_PAGE);
        std::hint::black_box(probes.fold(0, |sum, byte| sum ^ byte));
        let marked = state.first_marked_page(page.bytes());
        let error = marked.map(|pgid| Error::page(pgid, Damage::Unreadable));
        first = first.or(error).or_else(|| state.page(pgid).err());
    }
    first
}

/// Describes the loss in the run `page` of `state`, whose first marked page is `marked`.
pub(super) fn describe(state: &Snapshot, page: Page<'_>, marked: u64) -> String {
    let error = unread::describe(marked);
    if !page.is_leaf() {
        return format!("{error}; it holds keys of the branch page {}", page.pgid());
    }
    let page = page.without_marked_data(state.page_size());
    let lost: Vec<_> = (0..page.count()).filter(|&index| page.leaf(index).is_err()).collect();
    // A key can be lost together with its value.
    let keys = lost.iter().filter_map(|&index| page.key(index).ok());
    let mut names: Vec<_> = keys.take(MAX_NAMED).map(show_key).collect();
    let unnamed = lost.len() - names.len();
    let keys = if unnamed == 1 { "1 key".to_owned() } else { format!("{unnamed} keys") };
    if names.is_empty() {
        let before = lost.first().and_then(|first| page.key(first.checked_sub(1)?).ok());
        let place = before.map(|key| format!(" after {}", show_key(key))).unwrap_or_default();
        names.push(format!("{keys}{place}"));
    } else if unnamed > 0 {
        names.push(format!("and {keys} more"));
    }
    format!("{error}; it holds a part of {}", names.join(", "))
}
