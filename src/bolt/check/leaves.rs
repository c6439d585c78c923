//! Reads the leaves of a checked state in file order. For a file that is not in the page cache, this
//! is far faster than a cursor, which reads them in key order.

use crate::bolt::page::{FIRST_DATA_PAGE, Page};
use crate::bolt::pageset::PageSet;
use crate::bolt::readahead::Scan;
use crate::bolt::snapshot::Snapshot;

/// Returns the readable leaves among `reachable`, the pages that the check of `state` has reached.
/// An inline bucket is a value on such a leaf.
pub(crate) fn in_file_order<'a>(
    state: &'a Snapshot,
    reachable: &'a PageSet,
) -> impl Iterator<Item = Page<'a>> {
    let mut scan = Scan::new(state.pager());
    let mut next = FIRST_DATA_PAGE;
    std::iter::from_fn(move || {
        loop {
            let pgid = reachable.next_from(next)?;
            next = pgid + 1;
            scan.advance(pgid, |pgid| reachable.contains(pgid));
            let Ok(page) = state.page(pgid) else {
                continue;
            };
            next += u64::from(page.overflow());
            if page.is_leaf() {
                return Some(page);
            }
        }
    })
}
