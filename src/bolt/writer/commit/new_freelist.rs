//! Decides which pages the freelist of a commit lists, and counts those that it leaks.

use super::Commit;
use crate::bolt::meta::NO_FREELIST;
use crate::bolt::page::FIRST_DATA_PAGE;
use crate::bolt::pageset::PageSet;
use crate::bolt::writer::transaction::Transaction;

impl Commit<'_, '_> {
    /// Returns true if the freelist is rebuilt from the proof. An older state's list may be wrong.
    fn renews_freelist(&self) -> bool {
        let is_stored = self.base.meta().freelist != NO_FREELIST;
        let is_old = is_stored && !self.options.abandon_freelist && self.base.newer().is_some();
        self.options.free.is_some() && (self.options.renew_freelist || is_old)
    }

    /// Returns the pages for the new freelist, or `None` if no freelist is to be stored or none can
    /// be trusted.
    pub(super) fn free_pages(&self, tx: &Transaction<'_>) -> Option<PageSet> {
        let base = self.base.meta();
        let renew = self.renews_freelist();
        let is_abandoned = self.options.abandon_freelist || self.base.newer().is_some();
        let has_usable_list = base.freelist != NO_FREELIST && !is_abandoned;
        if !(renew || has_usable_list) || tx.is_shared() {
            return None;
        }

        let mut free = match self.options.free {
            Some(free) => PageSet::clone(free),
            None => self.stored_free_pages()?,
        };
        if renew && let Some(proven) = self.options.free {
            free.extend(proven.list().iter());
        }
        if free.intersects(tx.freed()) || free.intersects(tx.kept()) {
            return None;
        }

        // If pages are reached twice, a page that is replaced may have another use, and a damaged
        // reference may lead to the freelist. These pages are not freed, which costs space.
        if !self.options.damaged || self.options.unshared {
            free.extend(tx.freed().iter());
            if let Some((first, pages)) = self.old_freelist_run()
                && !renew
            {
                free.insert_run(first, pages);
            }
        }

        // Add the pages by which the file has grown, then remove all that must not be reused.
        let hwm = tx.sink.allocator().hwm();
        free.insert_run(base.hwm, hwm.saturating_sub(base.hwm));
        for (first, pages) in tx.sink.written().runs() {
            free.remove_run(first, pages);
        }
        for (first, pages) in self.options.avoid.iter().flat_map(|avoid| avoid.runs()) {
            free.remove_run(first, pages);
        }
        free.remove_run(0, FIRST_DATA_PAGE);
        Some(free)
    }

    /// Counts the pages that are unused after `tx` but missing from the freelist `free`.
    pub(super) fn count_unlisted(&self, tx: &Transaction<'_>, free: &PageSet) -> u64 {
        let mut out_of_use = tx.leaked();
        out_of_use.extend(tx.freed().iter());
        if let Some((first, pages)) = self.old_freelist_run()
            && !self.renews_freelist()
        {
            out_of_use.insert_run(first, pages);
        }
        let appended = self.base.meta().hwm..tx.sink.allocator().hwm();
        let avoided = self.options.avoid.iter().flat_map(|avoid| avoid.iter());
        out_of_use.extend(avoided.filter(|pgid| appended.contains(pgid)));
        let is_unlisted = |pgid: &u64| !free.contains(*pgid) && !tx.sink.written().contains(*pgid);
        out_of_use.iter().filter(is_unlisted).count() as u64
    }

    /// Returns the base's freelist, unless it is visibly corrupted: it must have no duplicates, no
    /// pages out of range, and none of its own pages.
    fn stored_free_pages(&self) -> Option<PageSet> {
        let hwm = self.base.meta().hwm;
        let Ok(Some(ids)) = self.base.freelist() else {
            return None;
        };
        let mut free = PageSet::new();
        for pgid in ids {
            if !(FIRST_DATA_PAGE..hwm).contains(&pgid) || !free.insert(pgid) {
                return None;
            }
        }
        let (header, _) = self.base.run(self.base.meta().freelist).ok()?;
        let first = self.base.meta().freelist;
        let last = first + u64::from(header.overflow);
        if (first..=last).any(|pgid| free.contains(pgid)) {
            return None;
        }
        Some(free)
    }
}
