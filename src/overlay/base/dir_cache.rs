//! A cache of the visited directories of the base.

use super::listing_order::Order;
use super::misplaced_keys::MisplacedKeys;
use crate::bolt::meta::fnv1a;
use crate::bolt::{Bucket, BucketRef, Damage, Error, Result};
use crate::overlay::ino::{BASE_ROOT_SLOT, Ino, MAX_SLOTS, ROOT_SLOT};
use crate::view::name::Style;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// The table of directories. A directory gets a slot on first access.
pub(in crate::overlay) struct DirCache {
    pub slots: Vec<Dir>,
    pub by_ino: HashMap<Ino, u32>,
    /// The root pages of the directories in `slots`.
    pub roots: HashSet<u64>,
    /// Buckets in which a check has found keys out of order, by the offset of their value.
    pub disordered: HashSet<u64>,
}

#[derive(Clone)]
pub(in crate::overlay) struct Dir {
    pub ino: Ino,
    pub bucket: BucketRef,
    /// The directory is in `.boltfs/base`, so staged edits do not apply.
    pub pristine: bool,
    /// A listing ran into damage in this bucket.
    pub damaged: bool,
    /// Built on the first lookup of a hashed name.
    pub long_names: Option<Arc<LongNames>>,
    /// A listing or a check found keys out of order.
    pub disordered: bool,
    /// Built when a lookup fails in a bucket whose keys are out of order.
    pub displaced: Option<Arc<MisplacedKeys>>,
    /// Damage prevented a removal in this bucket.
    pub refused: bool,
    /// Built when a listing resumes in a bucket whose keys are out of order.
    pub order: Option<Arc<Order>>,
}

impl Dir {
    fn new(ino: Ino, bucket: BucketRef, pristine: bool) -> Dir {
        Dir {
            ino,
            bucket,
            pristine,
            damaged: false,
            long_names: None,
            disordered: false,
            displaced: None,
            refused: false,
            order: None,
        }
    }
}

impl DirCache {
    /// Creates a cache with two directories for `root`: the editable root and `.boltfs/base`.
    pub fn new(root: BucketRef) -> DirCache {
        DirCache {
            slots: vec![
                Dir::new(Ino::ROOT, root, false),
                Dir::new(Ino::BASE_ROOT, root, true),
            ],
            by_ino: [(Ino::ROOT, ROOT_SLOT), (Ino::BASE_ROOT, BASE_ROOT_SLOT)].into(),
            roots: HashSet::from([root.root]),
            disordered: HashSet::new(),
        }
    }

    /// Assigns a slot to the directory `ino`, which shows `bucket` and is in the slot `parent`.
    ///
    /// # Errors
    /// [`Damage::BucketCycle`]; [`Damage::TooDeep`] if there are no more slots.
    pub fn add(&mut self, ino: Ino, parent: u32, bucket: BucketRef) -> Result<u32> {
        if let Some(&slot) = self.by_ino.get(&ino) {
            return Ok(slot); // another thread was faster
        }
        let error = |damage| Error::page(bucket.root, damage);
        let slot = self.slots.len() as u32;
        let pristine = self.slots.get(parent as usize).map(|dir| dir.pristine);
        let (true, Some(pristine)) = (slot < MAX_SLOTS, pristine) else {
            return Err(error(Damage::TooDeep));
        };
        // A directory can be in a cycle only if it shares its root page with another one. Walking
        // up from every directory would be too slow.
        let is_known = !bucket.is_inline() && !self.roots.insert(bucket.root);
        let mut ancestor = parent;
        while let Some(dir) = self.slots.get(ancestor as usize).filter(|_| is_known) {
            if dir.bucket.root == bucket.root {
                return Err(error(Damage::BucketCycle));
            }
            match dir.ino.element() {
                Some((slot, _)) => ancestor = slot,
                None => break,
            }
        }
        let disordered = self.disordered.contains(&bucket.value_offset);
        self.slots.push(Dir {
            disordered,
            ..Dir::new(ino, bucket, pristine)
        });
        self.by_ino.insert(ino, slot);
        Ok(slot)
    }
}

/// An index of the keys of a bucket that have hashed names.
pub(in crate::overlay) struct LongNames {
    /// (hash, element offset), sorted.
    pub keys: Vec<(u64, u64)>,
    /// True if the whole bucket was readable.
    pub complete: bool,
}

impl LongNames {
    pub fn of(bucket: Bucket<'_>, names: Style) -> LongNames {
        let (mut keys, mut complete) = (Vec::new(), true);
        for element in bucket.iter() {
            match element {
                Ok(element) if names.is_cut(element.key) => {
                    keys.push((fnv1a(element.key), element.offset));
                }
                Ok(_) => {}
                Err(_) => complete = false,
            }
        }
        keys.sort_unstable();
        LongNames { keys, complete }
    }
}
