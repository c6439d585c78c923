//! The search of all states in a file that has lost writes: for a complete one, or for the parts of
//! the best mixture.
//!
//! After a lost write, a meta page can be valid while its root page is stale, and holds a part of
//! some other bucket. So the root of the meta page is compared with the roots that the pages
//! themselves suggest ([`roots`]), and is replaced only if it is not among them and lacks the
//! names of the best one. A replacement always sets [`Doubt::NoRoot`].

use super::catalog::Catalog;
use super::pages::Pages;
use super::plan::Salvage;
use super::roots;
pub(in crate::bolt) use super::roots::Root;
use super::start::{Doubt, Start};
use super::versions::Versions;
use crate::bolt::map::Map;
use crate::bolt::meta::{Meta, Metas};
use crate::bolt::page::NO_PAGE;
use crate::bolt::snapshot::Snapshot;

/// Number of pages past the high-water marks that are searched. If meta pages were lost, the last
/// states lie there.
const PAST_THE_END: u64 = 4096;

/// Returns the root pages in the file of `state`, best first, in time linear in its size.
pub(in crate::bolt) fn all_roots(state: &Snapshot, tick: &dyn Fn()) -> Vec<Root> {
    let metas: Vec<Meta> = state.metas().slots.into_iter().flatten().collect();
    let hwm = metas.iter().map(|meta| meta.hwm).max().unwrap_or(0);
    let mut pages = Pages::of(state);
    pages.end = pages.end.min(hwm.saturating_add(PAST_THE_END));
    roots::find(&Catalog::of(pages, tick), &metas)
}

/// All pages of a file, ready to be mixed.
pub struct Search<'a> {
    catalog: Catalog<'a>,
    roots: Vec<Root>,
}

impl<'a> Search<'a> {
    /// Reads the pages of `map` that `start` covers. `tick` is called for each.
    pub fn new(map: &'a Map, start: &Start, tick: &dyn Fn()) -> Search<'a> {
        let metas: Vec<Meta> = match Metas::find(map) {
            Ok(metas) => metas.slots.into_iter().flatten().collect(),
            Err(_) => Vec::new(),
        };
        let catalog = Catalog::of(start.pages(map), tick);
        let roots = roots::find(&catalog, &metas);
        Search { catalog, roots }
    }

    /// Returns true if a freelist page accounts for the faultless tree below `root`.
    pub fn accounts_for(&self, root: u64) -> bool {
        self.roots.iter().any(|found| found.page == root && found.freelist.is_some())
    }

    /// Moves `start` to the best root page if its own does not hold the top-level buckets. If the
    /// file has no root page at all, everything is orphaned.
    pub fn replace_stale_root(&self, start: &mut Start) {
        let tree = self.catalog.get(start.root);
        let is_root = match self.roots.first() {
            Some(best) => {
                self.roots.iter().any(|root| root.page == start.root)
                    || roots::have_similar_names(&self.catalog, start.root, best.page)
            }
            None => tree.is_none_or(|tree| tree.has_only_buckets),
        };
        if !is_root {
            start.switch_root(self.roots.first().map_or(NO_PAGE, |best| best.page));
            start.doubt = Some(Doubt::NoRoot);
        }
    }

    /// Plans the best mixture, and hands it to `then`. `is_accounted` means that the freelist of
    /// `start` agrees with its tree.
    pub fn mix<T>(
        &self,
        start: &Start,
        is_accounted: bool,
        tick: &dyn Fn(),
        then: impl FnOnce(Salvage<'_>) -> T,
    ) -> T {
        // The meta pages name the newest roots.
        let mut roots = self.roots.clone();
        roots.sort_by_key(|root| std::cmp::Reverse(root.txid));
        let others: Vec<_> =
            roots.iter().map(|root| root.page).filter(|&page| page != start.root).collect();
        let versions = Versions::from_roots(&self.catalog, &others, is_accounted);
        let map = self.catalog.pages.map;
        then(map.steady(|| Salvage::plan_mixture(map, start, &versions, tick)))
    }
}
