//! Proof that pages are free.
//!
//! The writer may use a page again only if nothing of the committed state reaches it. A wrong
//! answer destroys data, so the set of these pages is a type of its own: only a check of that state
//! makes one, or a transaction that started from one.

use super::meta::Meta;
use super::pageset::PageSet;
use std::ops::Deref;

/// The pages of one committed state that nothing reaches. It can be read like any [`PageSet`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FreePages {
    state: Meta,
    pages: PageSet,
    /// The pages that the stored list is on and that nothing else reaches.
    list: PageSet,
    /// Leaves in use that the check found to have no overflow pages and no nested buckets.
    plain_leaves: PageSet,
}

impl FreePages {
    /// States that nothing of the state of `meta` reaches `pages`, and nothing but the meta `list`.
    pub(super) fn proven(state: Meta, pages: PageSet, list: PageSet) -> FreePages {
        FreePages {
            state,
            pages,
            list,
            plain_leaves: PageSet::new(),
        }
    }

    /// Adds the leaves of this state that lead to no other page.
    pub(super) fn with_plain_leaves(self, plain_leaves: PageSet) -> FreePages {
        FreePages {
            plain_leaves,
            ..self
        }
    }

    /// Returns leaves of this state that lead to no other page: a walk need not read them again.
    pub(super) fn plain_leaves(&self) -> &PageSet {
        &self.plain_leaves
    }

    /// Pages that are free as soon as the stored list is not needed any more.
    pub(super) fn list(&self) -> &PageSet {
        &self.list
    }

    /// Whether this is about the state of `meta`.
    pub(super) fn is_of(&self, meta: &Meta) -> bool {
        self.state == *meta
    }
}

impl Deref for FreePages {
    type Target = PageSet;

    fn deref(&self) -> &PageSet {
        &self.pages
    }
}
