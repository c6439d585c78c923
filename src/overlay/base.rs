//! The base: the mounted snapshot, by inode number.

pub mod dir_cache;
pub mod key_sample;
pub mod listing_order;
pub mod misplaced_keys;

use super::base::dir_cache::{DirCache, LongNames};
use super::base::listing_order::{Elements, Order};
use super::base::misplaced_keys::MisplacedKeys;
use super::ino::Ino;
use super::key_tree::open_trees::{KeyDir, Trees};
use super::options::ViewOptions;
use crate::bolt::{Bucket, Damage, Element, Error, Result, Snapshot};
use crate::keyspace::{HistorySource, Program};
use crate::programs;
use parking_lot::RwLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// A key after those of all records.
const LAST_RECORD: &[u8] = &[0xff; 17];
/// Of a directory that is none of the buckets.
pub(super) const NO_SLOT: u32 = u32::MAX;

/// The mounted snapshot and the directories of it that were visited.
pub struct Base {
    snapshot: Snapshot,
    view: Arc<ViewOptions>,
    dirs: RwLock<DirCache>,
    /// The program that the database belongs to, and its keys as directories and files.
    pub(super) program: Option<&'static dyn Program>,
    pub(super) trees: Trees,
    pub(super) past: OnceLock<Arc<dyn HistorySource>>,
    /// Pages whose keys are known to be in order, each at its number modulo the length.
    in_order: Box<[AtomicU64; 256]>,
}

/// A directory of the base.
#[derive(Clone, Copy)]
pub struct BaseDir<'a> {
    pub(super) slot: u32,
    /// Its content; for a directory of a tree of keys, the bucket that all records lie in.
    pub bucket: Bucket<'a>,
    /// Which directory of a tree of keys it is, if it is one.
    pub keys: Option<KeyDir<'a>>,
}

impl BaseDir<'_> {
    /// Whether `ino` is the number of an element of this directory.
    pub fn has(&self, ino: Ino) -> bool {
        let own = match self.keys {
            Some(keys) if ino.is_in_tree() => keys.slot,
            None if !ino.is_in_tree() => self.slot,
            _ => return false,
        };
        ino.element().is_some_and(|(slot, _)| slot == own)
    }

    /// The number of the node that `element` of this directory is.
    ///
    /// # Errors
    /// [`Damage::OutOfRange`] for an element past 1 TiB: no inode number can carry it.
    pub fn ino(&self, element: &Element<'_>) -> Result<Ino> {
        let ino = match (self.keys, Ino(element.offset)) {
            (Some(keys), _) => Ino::of_key(keys.slot, element.offset),
            (None, root) if root.tree().is_some() => Some(root),
            (None, _) => Ino::of_base(self.slot, element.offset),
        };
        ino.ok_or_else(|| {
            let snapshot = self.bucket.snapshot();
            let damage = Damage::OutOfRange {
                hwm: snapshot.meta().hwm,
            };
            Error::page(snapshot.pgid_at(element.offset), damage)
        })
    }
}

impl Base {
    /// The base of a mount of `snapshot`, which is shown so.
    pub fn new(snapshot: Snapshot, view: Arc<ViewOptions>) -> Base {
        Base {
            view,
            dirs: RwLock::new(DirCache::new(snapshot.root_ref())),
            program: programs::of(&snapshot),
            snapshot,
            trees: Trees::default(),
            past: OnceLock::new(),
            in_order: Box::new([const { AtomicU64::new(0) }; 256]),
        }
    }

    /// The mounted snapshot.
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// How it is shown.
    pub fn view(&self) -> &ViewOptions {
        &self.view
    }

    /// The base element of `ino`; `None` for a root and for a staged or fixed node.
    ///
    /// # Errors
    /// [`Damage::ElementOutside`] for a number that was never given out.
    pub fn element(&self, ino: Ino) -> Result<Option<Element<'_>>> {
        if ino.is_in_tree() {
            return self.trees.element(&self.snapshot, ino);
        }
        ino.element()
            .map(|(_, offset)| self.snapshot.element_at(offset))
            .transpose()
    }

    /// The content of the directory `ino` in the base; `None` for a staged or fixed node and for
    /// one that is no directory.
    ///
    /// # Errors
    /// What is wrong with the bucket's value, [`Damage::BucketCycle`] for a bucket inside itself.
    pub fn dir(&self, ino: Ino) -> Result<Option<BaseDir<'_>>> {
        if ino.is_in_tree() {
            return self.dir_of_tree(ino);
        }
        let known = {
            let dirs = self.dirs.read();
            let slot = dirs.by_ino.get(&ino).copied();
            slot.and_then(|slot| Some((slot, dirs.slots.get(slot as usize)?.bucket)))
        };
        if let Some((slot, at)) = known {
            return Ok(Some(BaseDir {
                slot,
                bucket: self.snapshot.bucket(at),
                keys: None,
            }));
        }
        let Some((parent, offset)) = ino.element() else {
            return Ok(None);
        };
        let at = self.snapshot.map().steady(|| {
            let element = self.snapshot.element_at(offset)?;
            let bucket = element.is_bucket();
            bucket
                .then(|| self.snapshot.bucket_ref(&element))
                .transpose()
        })?;
        let Some(at) = at else {
            return Ok(None);
        };
        let slot = self.dirs.write().add(ino, parent, at)?;
        Ok(Some(BaseDir {
            slot,
            bucket: self.snapshot.bucket(at),
            keys: None,
        }))
    }

    /// Where the base has `ino`: its directory and its key. `None` for a root and for a staged or
    /// fixed node.
    pub fn origin(&self, ino: Ino) -> Option<(Ino, &[u8])> {
        if ino.is_in_tree() {
            return self.trees.origin(&self.snapshot, ino);
        }
        let (slot, offset) = ino.element()?;
        let parent = self.dirs.read().slots.get(slot as usize)?.ino;
        Some((parent, self.snapshot.element_at(offset).ok()?.key))
    }

    /// Part of the tree as it was at mounting: staged edits do not apply to it.
    pub fn is_pristine(&self, ino: Ino) -> bool {
        if ino.is_in_tree() {
            return !ino.is_staged() && self.trees.is_pristine(ino);
        }
        let Some((slot, _)) = ino.element() else {
            return ino == Ino::BASE_ROOT;
        };
        self.dirs
            .read()
            .slots
            .get(slot as usize)
            .is_some_and(|dir| dir.pristine)
    }

    /// The element of `dir` with this key.
    ///
    /// # Errors
    /// What is wrong with a page on the way; [`Damage::Displaced`] for a key that is known to be in
    /// another place.
    pub fn find<'a>(&'a self, dir: &BaseDir<'a>, key: &[u8]) -> Result<Option<Element<'a>>> {
        if let Some(keys) = &dir.keys {
            return Ok(keys.tree.find(keys.snapshot, keys.directory, key));
        }
        if let Some(root) = self.trees.find(dir.slot, key) {
            return Ok(Some(root));
        }
        let mut visited = Vec::new();
        let found = dir.bucket.get_knowing(key, self.known(&mut visited))?;
        if found.is_none() {
            self.set_known(dir, &visited);
            self.verify_absent(dir, key)?;
        }
        Ok(found)
    }

    /// Verifies that an edit at `key` of `dir` can be written back: the pages on the way to it are
    /// sound and in order. Refusing the edit is better than failing the commit.
    ///
    /// # Errors
    /// What is wrong with the first page that is not sound.
    pub fn verify_editable(&self, dir: &BaseDir<'_>, key: &[u8]) -> Result<()> {
        let mut visited = Vec::new();
        // An edit of a tree of keys is appended to the records.
        let key = if dir.keys.is_some() { LAST_RECORD } else { key };
        dir.bucket.verify_path(key, self.known(&mut visited))?;
        self.set_known(dir, &visited);
        Ok(())
    }

    /// Returns a function that says whether a page is known to be in order, and adds the others to
    /// `visited`.
    fn known<'v>(&'v self, visited: &'v mut Vec<u64>) -> impl FnMut(u64) -> bool + 'v {
        move |pgid| {
            let known = self.place_of(pgid).load(Ordering::Relaxed) == pgid;
            if !known {
                visited.push(pgid);
            }
            known
        }
    }

    /// Notes that the pages `visited` on the way to a key of `dir` were found to be in order.
    fn set_known(&self, dir: &BaseDir<'_>, visited: &[u64]) {
        // The page inside a value has no number of its own.
        if !dir.bucket.at().is_inline() {
            for &pgid in visited {
                self.place_of(pgid).store(pgid, Ordering::Relaxed);
            }
        }
    }

    fn place_of(&self, pgid: u64) -> &AtomicU64 {
        &self.in_order[pgid as usize % self.in_order.len()]
    }

    /// The key of `dir` that is too long for a file name and is shown as `name`: cut, with `hash`
    /// at the end.
    ///
    /// # Errors
    /// What is wrong with the bucket, if the key could be in the damaged part.
    pub fn find_long(&self, dir: &BaseDir<'_>, name: &[u8], hash: u64) -> Result<Option<Vec<u8>>> {
        let known = self
            .dirs
            .read()
            .slots
            .get(dir.slot as usize)
            .and_then(|d| d.long_names.clone());
        let index = match known {
            Some(index) => index,
            None => {
                let index = self
                    .snapshot
                    .map()
                    .steady(|| Arc::new(LongNames::of(dir.bucket, self.view.names)));
                if let Some(d) = self.dirs.write().slots.get_mut(dir.slot as usize) {
                    d.long_names = Some(index.clone());
                }
                index
            }
        };
        let first = index.keys.partition_point(|&(h, _)| h < hash);
        for &(_, offset) in index.keys[first..].iter().take_while(|&&(h, _)| h == hash) {
            let key = self.snapshot.element_at(offset)?.key;
            if self.view.names.encode(key, false) == name {
                return Ok(Some(key.to_owned()));
            }
        }
        // The key may be in a part that cannot be read.
        let damage = || dir.bucket.iter().find_map(Result::err);
        if index.complete {
            Ok(None)
        } else {
            damage().map_or(Ok(None), Err)
        }
    }

    /// The elements of `dir`, in the order of listings.
    pub fn elements<'a>(&'a self, dir: &BaseDir<'a>) -> Elements<'a> {
        match &dir.keys {
            Some(keys) => Elements::Keys(keys.tree.entries(keys.snapshot, keys.directory, None)),
            None => Elements::Walk(dir.bucket.iter()),
        }
    }

    /// The elements after the one at `offset`, which a listing has returned.
    ///
    /// # Errors
    /// For an offset that no listing has returned.
    pub fn elements_after<'a>(&'a self, dir: &BaseDir<'a>, offset: u64) -> Result<Elements<'a>> {
        if let Some(keys) = &dir.keys {
            let after = keys
                .tree
                .entries(keys.snapshot, keys.directory, Some(offset));
            return Ok(Elements::Keys(after));
        }
        let element = self.snapshot.element_at(offset)?;
        let known = {
            let dirs = self.dirs.read();
            let slot = dirs.slots.get(dir.slot as usize);
            slot.filter(|d| d.disordered).map(|d| d.order.clone())
        };
        let order = match known {
            // A seek finds the place again.
            None => return Ok(Elements::Walk(dir.bucket.iter_after(&element))),
            Some(Some(order)) => order,
            Some(None) => {
                let order = Arc::new(self.snapshot.map().steady(|| Order::of(dir.bucket)));
                if let Some(d) = self.dirs.write().slots.get_mut(dir.slot as usize) {
                    d.damaged |= !order.is_complete();
                    d.order = Some(order.clone());
                }
                order
            }
        };
        Ok(Elements::after(&self.snapshot, order, offset))
    }

    /// Notes that a listing of `dir` has met keys out of order.
    pub fn set_disordered(&self, dir: &BaseDir<'_>) {
        if let Some(d) = self.dirs.write().slots.get_mut(dir.slot as usize) {
            d.disordered = true;
        }
    }

    /// Like [`set_disordered`](Self::set_disordered), for the bucket whose value lies at this
    /// offset.
    fn set_value_disordered(&self, value_offset: u64) {
        let dirs = &mut *self.dirs.write();
        dirs.disordered.insert(value_offset);
        let known = dirs.slots.iter_mut();
        for dir in known.filter(|d| d.bucket.value_offset == value_offset) {
            dir.disordered = true;
        }
    }

    /// The element of `dir` with this key that no look-up finds. Returns `None` also if the bucket
    /// is not known to have such keys.
    pub fn displaced<'a>(&'a self, dir: &BaseDir<'a>, key: &[u8]) -> Option<Element<'a>> {
        let known = self.of_disordered(dir, |d| d.clone())?;
        let displaced = match known {
            Some(displaced) => displaced,
            None => {
                let map = self.snapshot().map();
                let found = Arc::new(map.steady(|| MisplacedKeys::of(dir.bucket)));
                self.of_disordered(dir, |d| *d = Some(found.clone()));
                found
            }
        };
        displaced.find(&self.snapshot, key)
    }

    /// Verifies that `key`, which a look-up in `dir` has not found, is not in another place there.
    ///
    /// # Errors
    /// [`Damage::Displaced`].
    pub fn verify_absent(&self, dir: &BaseDir<'_>, key: &[u8]) -> Result<()> {
        match self.displaced(dir, key) {
            Some(element) => {
                let page = self.snapshot().pgid_at(element.offset);
                Err(Error::page(page, Damage::Displaced))
            }
            None => Ok(()),
        }
    }

    /// Notes that a check has found keys out of order in the bucket at the end of this path from
    /// the root.
    pub fn note_disordered(&self, path: &[Vec<u8>]) {
        let mut bucket = self.snapshot().root();
        for name in path {
            let below = bucket.get(name).ok().flatten();
            match below.and_then(|element| bucket.sub_bucket(&element).ok()) {
                Some(below) => bucket = below,
                None => return, // no look-up will come to it either
            }
        }
        self.set_value_disordered(bucket.at().value_offset);
    }

    /// Calls `read` with the known keys of `dir` that no look-up finds, if the bucket has keys out
    /// of order.
    fn of_disordered<T>(
        &self,
        dir: &BaseDir<'_>,
        read: impl FnOnce(&mut Option<Arc<MisplacedKeys>>) -> T,
    ) -> Option<T> {
        let slot = dir.slot as usize;
        if !self.dirs.read().slots.get(slot)?.disordered {
            return None;
        }
        Some(read(&mut self.dirs.write().slots.get_mut(slot)?.displaced))
    }

    /// Notes that damage has kept something in `dir` from being removed.
    pub fn set_refused(&self, dir: &BaseDir<'_>) {
        if let Some(dir) = self.dirs.write().slots.get_mut(dir.slot as usize) {
            dir.refused = true;
        }
    }

    /// Damage has kept something in `dir` from being removed.
    pub fn has_refused(&self, dir: &BaseDir<'_>) -> bool {
        let dirs = self.dirs.read();
        dirs.slots.get(dir.slot as usize).is_some_and(|d| d.refused)
    }

    /// Notes that a listing of `dir` has met damage.
    pub fn set_damaged(&self, dir: &BaseDir<'_>) {
        if let Some(dir) = self.dirs.write().slots.get_mut(dir.slot as usize) {
            dir.damaged = true;
        }
    }

    /// A listing of `dir` has met damage: it cannot be complete.
    pub fn is_damaged(&self, dir: &BaseDir<'_>) -> bool {
        self.dirs
            .read()
            .slots
            .get(dir.slot as usize)
            .is_some_and(|d| d.damaged)
    }
}
