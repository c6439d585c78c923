//! Inode numbers that encode a node's location, so that no inode table is needed.
//!
//! ```text
//! 0 | tree (1) | decoded (1) | slot (21 bits) | offset of the leaf element (40)   a base node
//! 1 | tree (1) | decoded (1) | serial number (61 bits)                            a staged node
//! ```
//!
//! The `tree` bit is set for nodes in a [key tree](crate::fs::program::tree), not in a bucket.
//!
//! The `decoded` bit is set for a node's mirror in which the value is [decoded](crate::value::decoded).
//!
//! The slot names the directory through which the node was reached (a bucket root shared by two
//! damaged buckets has one offset and two numbers). No element lies below offset 1024, so small
//! numbers are free for the nodes that are always there.

use crate::bolt;

/// The number of a node, stable for the life of the mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Ino(pub u64);

const STAGED: u64 = 1 << 63;
const TREE: u64 = 1 << 62;
const DECODED: u64 = 1 << 61;
const OFFSET_BITS: u32 = 40;
const OFFSET_MASK: u64 = (1 << OFFSET_BITS) - 1;
/// Lower numbers are not elements of the base.
const FIRST_OFFSET: u64 = 1024;

/// The roots of key trees are numbered from here to [`FIRST_OFFSET`].
const FIRST_TREE: u64 = 16;

/// The slot of the root directory.
pub const ROOT_SLOT: u32 = 0;
/// The slot of the root of the tree as it was at mounting.
pub const BASE_ROOT_SLOT: u32 = 1;
/// Maximum number of buckets, and of key tree directories, that one mount can visit.
pub const MAX_SLOTS: u32 = 1 << 21;
/// Maximum number of key trees that one mount can open.
pub const MAX_TREES: usize = (FIRST_OFFSET - FIRST_TREE) as usize;

/// The error for a directory that is visited after [`MAX_SLOTS`] others. The database is not at
/// fault.
#[derive(Debug, thiserror::Error)]
#[error("one mount or command can visit at most 2,097,152 directories")]
pub struct TooManyDirectories;

impl TooManyDirectories {
    /// Returns true if `e` is this error.
    pub fn matches(e: &bolt::Error) -> bool {
        matches!(e, bolt::Error::Other(e) if e.is::<TooManyDirectories>())
    }
}

/// Returns the next slot of a table with `len` slots.
pub fn next_slot(len: usize) -> bolt::Result<u32> {
    let slot = u32::try_from(len).ok().filter(|&slot| slot < MAX_SLOTS);
    slot.ok_or_else(|| bolt::Error::other(TooManyDirectories))
}

impl Ino {
    /// The mount's root directory: the database's root bucket.
    pub const ROOT: Ino = Ino(1);
    /// The root of the tree as it was at mounting.
    pub const BASE_ROOT: Ino = Ino(2);
    /// The root of `.boltfs/decoded`.
    pub const DECODED_ROOT: Ino = Ino(Ino::ROOT.0 | DECODED);
    /// The first of the numbers that are free for other fixed nodes; they end at 15.
    pub const FIRST_FIXED: Ino = Ino(3);

    /// Returns the number of the base node whose element is at `offset` in the directory `slot`;
    /// `None` past 1 TiB or 2^21 directories.
    pub fn of_base(slot: u32, offset: u64) -> Option<Ino> {
        let fits = slot < MAX_SLOTS && (FIRST_OFFSET..=OFFSET_MASK).contains(&offset);
        fits.then_some(Ino(u64::from(slot) << OFFSET_BITS | offset))
    }

    /// Like [`of_base`](Self::of_base), for the key tree node whose record is at `offset`.
    pub fn of_key(slot: u32, offset: u64) -> Option<Ino> {
        Ino::of_base(slot, offset).map(|ino| Ino(ino.0 | TREE))
    }

    /// Returns the root of the key tree with this `index`, which must be below [`MAX_TREES`].
    pub fn of_tree(index: usize) -> Ino {
        Ino(FIRST_TREE + index as u64)
    }

    /// Returns the number of this node's mirror in `.boltfs/decoded`.
    pub fn decoded(self) -> Ino {
        Ino(self.0 | DECODED)
    }

    /// Returns the mirrored node, if this number is in `.boltfs/decoded`.
    pub fn undecoded(self) -> Option<Ino> {
        (self.0 & DECODED != 0).then_some(Ino(self.0 & !DECODED))
    }

    /// Returns true for the root of the mount and for `.boltfs/base`.
    pub fn is_root(self) -> bool {
        self == Ino::ROOT || self == Ino::BASE_ROOT
    }

    /// Returns the index of the key tree whose root this is.
    pub fn tree(self) -> Option<usize> {
        let is_root = (FIRST_TREE..FIRST_OFFSET).contains(&self.0);
        is_root.then(|| (self.0 - FIRST_TREE) as usize)
    }

    /// Returns true for the nodes of a key tree, including its root.
    pub fn is_in_key_tree(self) -> bool {
        self.0 & TREE != 0 || self.tree().is_some()
    }

    /// Returns the number of a staged node, which is in a key tree if `dir` is.
    pub fn of_staged(serial: u64, dir: Ino) -> Ino {
        let tree = if dir.is_in_key_tree() { TREE } else { 0 };
        Ino(STAGED | tree | serial)
    }

    /// Returns true if this mount created the node.
    pub fn is_staged(self) -> bool {
        self.0 & STAGED != 0
    }

    /// Returns the slot and element offset of a base node; `None` for a staged or fixed node.
    pub fn element(self) -> Option<(u32, u64)> {
        let offset = self.0 & OFFSET_MASK;
        let slot = ((self.0 & !TREE) >> OFFSET_BITS) as u32; // at most 22 bits where not staged
        (!self.is_staged() && offset >= FIRST_OFFSET).then_some((slot, offset))
    }
}
