//! Proof that pages are free.
//!
//! The writer may reuse a page only if it is unreachable from the committed state. A mistake
//! destroys data, so the set of free pages has its own type, which only a check of that state can
//! create, or a transaction that started from such a set.

use super::meta::Meta;
use super::pageset::PageSet;
use std::ops::Deref;

/// The pages that are unreachable in one committed state. Can be read like a [`PageSet`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FreePages {
    state: Meta,
    pages: PageSet,
    /// The pages that hold the stored freelist and have no other use.
    list: PageSet,
    /// Leaves in use that the check found to have no overflow pages and no nested buckets.
    plain_leaves: PageSet,
    /// Free pages below this one go into the freelist, but must not be overwritten.
    first_reusable: u64,
}

impl FreePages {
    /// Records that `pages` are unreachable in `state`, and that only its meta page refers to
    /// `list`.
    pub(super) fn proven(state: Meta, pages: PageSet, list: PageSet) -> FreePages {
        FreePages { state, pages, list, plain_leaves: PageSet::new(), first_reusable: 0 }
    }

    /// Adds the leaves of this state that lead to no other page.
    pub(super) fn with_plain_leaves(self, plain_leaves: PageSet) -> FreePages {
        FreePages { plain_leaves, ..self }
    }

    /// Protects the content of all pages of this state, also from the commits that follow.
    pub(crate) fn append_only(self) -> FreePages {
        FreePages { first_reusable: self.state.hwm, ..self }
    }

    /// Drops the pages that are not among `listed`, so that leaked pages stay leaked.
    pub(super) fn without_leaks(self, listed: impl Iterator<Item = u64>) -> FreePages {
        FreePages { pages: listed.filter(|&pgid| self.pages.contains(pgid)).collect(), ..self }
    }

    /// Returns the proof that `pages` are free in `state`, which a commit with this proof wrote.
    pub(super) fn after_commit(&self, state: Meta, pages: PageSet) -> FreePages {
        let proof = FreePages::proven(state, pages, PageSet::new());
        FreePages { first_reusable: self.first_reusable, ..proof }
    }

    /// Returns the pages that a commit may overwrite.
    pub(super) fn reusable(&self) -> PageSet {
        let mut pages = self.pages.clone();
        for pgid in self.pages.iter().take_while(|&pgid| pgid < self.first_reusable) {
            pages.remove(pgid);
        }
        pages
    }

    /// Returns leaves of this state that lead to no other page: a walk need not read them again.
    pub(super) fn plain_leaves(&self) -> &PageSet {
        &self.plain_leaves
    }

    /// Returns the freelist's own pages, which become free when the freelist is replaced.
    pub(super) fn list(&self) -> &PageSet {
        &self.list
    }

    /// Returns true if this proof applies to the state of `meta`.
    pub(super) fn applies_to(&self, meta: &Meta) -> bool {
        self.state == *meta
    }
}

impl Deref for FreePages {
    type Target = PageSet;

    fn deref(&self) -> &PageSet {
        &self.pages
    }
}
