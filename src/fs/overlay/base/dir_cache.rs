//! A cache of the visited directories of the base.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::listing_order::Order;
use super::misplaced_keys::MisplacedKeys;
use crate::bolt::meta::fnv1a;
use crate::bolt::nesting::Visits;
use crate::bolt::{Bucket, BucketRef, Result};
use crate::fs::overlay::ino::{BASE_ROOT_SLOT, Ino, ROOT_SLOT, next_slot};
use crate::value::name::NameStyle;

/// The table of directories. A directory gets a slot on first access.
pub(in crate::fs::overlay) struct DirCache {
    pub slots: Vec<Dir>,
    pub by_ino: HashMap<Ino, u32>,
    /// The buckets of the directories in `slots`.
    visits: Visits,
    /// Buckets in which a check has found keys out of order, by the offset of their value.
    pub disordered_buckets: HashSet<u64>,
}

/// A visited directory, and the damage that is known in it.
#[derive(Clone)]
pub(in crate::fs::overlay) struct Dir {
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
    pub misplaced_keys: Option<Arc<MisplacedKeys>>,
    /// Damage prevented a removal in this bucket.
    pub removal_refused: bool,
    /// Built when a listing resumes in a bucket whose keys are out of order.
    pub order: Option<Arc<Order>>,
}

impl Dir {
    fn new(ino: Ino, bucket: BucketRef) -> Dir {
        Dir {
            ino,
            bucket,
            pristine: false,
            damaged: false,
            long_names: None,
            disordered: false,
            misplaced_keys: None,
            removal_refused: false,
            order: None,
        }
    }
}

impl DirCache {
    /// Creates a cache with two directories for `root`: the editable root and `.boltfs/base`.
    pub fn new(root: BucketRef) -> DirCache {
        DirCache {
            slots: vec![
                Dir::new(Ino::ROOT, root),
                Dir {
                    pristine: true,
                    ..Dir::new(Ino::BASE_ROOT, root)
                },
            ],
            by_ino: [(Ino::ROOT, ROOT_SLOT), (Ino::BASE_ROOT, BASE_ROOT_SLOT)].into(),
            visits: Visits::starting_in(root),
            disordered_buckets: HashSet::new(),
        }
    }

    /// Assigns a slot to the directory `ino`, which shows `bucket` and is in the slot `parent`.
    ///
    /// # Errors
    /// As [`Visits::enter`] and [`next_slot`].
    pub fn add(&mut self, ino: Ino, parent: u32, bucket: BucketRef) -> Result<u32> {
        if let Some(&slot) = self.by_ino.get(&ino) {
            return Ok(slot); // another thread was faster
        }
        let slot = next_slot(self.slots.len())?;
        let pristine = self.get(parent).is_some_and(|parent| parent.pristine);
        let slots = &self.slots;
        let above = |dir: &&Dir| slots.get(dir.ino.element()?.0 as usize);
        let ancestors = std::iter::successors(slots.get(parent as usize), above);
        self.visits.enter(bucket, ancestors.map(|dir| dir.bucket))?;
        let disordered = self.disordered_buckets.contains(&bucket.value_offset);
        self.slots.push(Dir {
            disordered,
            pristine,
            ..Dir::new(ino, bucket)
        });
        self.by_ino.insert(ino, slot);
        Ok(slot)
    }

    /// Returns the slot and the bucket of the directory `ino`, if it was visited.
    pub fn find(&self, ino: Ino) -> Option<(u32, BucketRef)> {
        let slot = *self.by_ino.get(&ino)?;
        let dir = self.get(slot)?;
        Some((slot, dir.bucket))
    }

    /// Returns the directory in `slot`.
    pub fn get(&self, slot: u32) -> Option<&Dir> {
        self.slots.get(slot as usize)
    }

    /// Returns the directory in `slot` for modification.
    pub fn get_mut(&mut self, slot: u32) -> Option<&mut Dir> {
        self.slots.get_mut(slot as usize)
    }
}

/// An index of the keys of a bucket that have hashed names.
pub(in crate::fs::overlay) struct LongNames {
    /// Sorted by hash.
    pub keys: Vec<LongName>,
    /// True if the whole bucket was readable.
    pub complete: bool,
}

/// A key that has a hashed name. The derived order compares `hash` first, which lookups rely on.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::fs::overlay) struct LongName {
    pub hash: u64,
    /// The offset of the key's element in the file.
    pub offset: u64,
}

impl LongNames {
    /// Scans all of `bucket`.
    pub fn scan(bucket: Bucket<'_>, names: NameStyle) -> LongNames {
        let mut keys = Vec::new();
        let mut complete = true;
        for element in bucket.iter() {
            match element {
                Ok(element) if names.is_cut(element.key) => {
                    keys.push(LongName {
                        hash: fnv1a(element.key),
                        offset: element.offset,
                    });
                }
                Ok(_) => {}
                Err(_) => complete = false,
            }
        }
        keys.sort_unstable();
        LongNames { keys, complete }
    }
}
