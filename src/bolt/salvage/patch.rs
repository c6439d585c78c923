//! The content of a bucket's holes in a salvage with a backup. A patch lists ranges of keys with
//! their sources, and the keys are read only when the new database is written.

use std::collections::BTreeMap;

use super::backup::{Backup, BucketId};
use super::ranges::{Cut, KeyRange, KeyRanges};
use crate::bolt::page::{Element, Page};

/// The source of a range of keys.
#[derive(Clone, Copy)]
pub(super) enum Piece<'a> {
    /// A well-formed leaf of the damaged file.
    Leaf(Page<'a>),
    /// A bucket of the backup.
    Backup(Backup<'a>, BucketId),
}

impl<'a> Piece<'a> {
    /// Iterates over the elements in `range`.
    pub fn elements(self, range: KeyRange<'a>) -> Box<dyn Iterator<Item = Element<'a>> + 'a> {
        match self {
            Piece::Leaf(page) => {
                let elements = (0..page.count()).filter_map(move |index| page.leaf(index).ok());
                Box::new(elements.filter(move |element| range.contains(element.key)))
            }
            Piece::Backup(backup, bucket) => Box::new(backup.elements(bucket, range)),
        }
    }
}

/// The pieces that fill the holes of one bucket.
///
/// Invariant: the pieces do not overlap, although the holes of a damaged file may. Each piece lies in
/// a range that [`claim`](Self::claim) has returned, and no key is claimed twice.
pub(super) struct Patch<'a> {
    unclaimed: KeyRanges<'a>,
    /// The end and the source of each range, by its start.
    pieces: BTreeMap<Cut<'a>, (Cut<'a>, Piece<'a>)>,
}

impl<'a> Patch<'a> {
    pub fn new() -> Patch<'a> {
        Patch { unclaimed: KeyRanges::of(KeyRange::ALL), pieces: BTreeMap::new() }
    }

    /// Returns the part of `lost` that no earlier call has returned.
    pub fn claim(&mut self, lost: &KeyRanges<'a>) -> KeyRanges<'a> {
        let claimed = lost.iter().flat_map(|range| self.unclaimed.within(range)).collect();
        lost.iter().for_each(|range| self.unclaimed.remove(range));
        claimed
    }

    pub fn add(&mut self, range: KeyRange<'a>, piece: Piece<'a>) {
        self.pieces.insert(range.start, (range.end, piece));
    }

    pub fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    /// Iterates over all elements in key order.
    pub fn elements(&self) -> impl Iterator<Item = Element<'a>> {
        self.pieces
            .iter()
            .flat_map(|(&start, &(end, piece))| piece.elements(KeyRange { start, end }))
    }
}
