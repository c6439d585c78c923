//! The changes of a recorded commit, as a table: for each place, its entry before and after.
//!
//! A place is a key in a bucket, wherever that bucket is moved. Keys and values stay in the mapped
//! record, so a place takes 40 bytes of memory.

use std::collections::HashMap;
use std::fs::File;
use std::ops::Range;

use super::directory::RecordFile;
use super::format::UndoRecord;
use crate::bolt::Map;
use crate::fs::journal::{BucketMark, DirKey, JournalReader, Op};

/// An index into the buckets of a [`Delta`].
pub(super) type BucketId = u32;
/// An index into [`Delta::places`].
pub(super) type PlaceId = usize;

pub(super) const ROOT: BucketId = 0;

/// A range of the record's bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Span {
    start: u32,
    len: u32,
}

impl Span {
    /// Returns the range that `part` has in `whole`.
    fn of(part: &[u8], whole: &[u8]) -> Option<Span> {
        let start = part.as_ptr().addr().checked_sub(whole.as_ptr().addr())?;
        whole.get(start..)?.get(..part.len())?;
        Some(Span { start: start.try_into().ok()?, len: part.len().try_into().ok()? })
    }

    fn within(self, whole: &[u8]) -> &[u8] {
        &whole[self.start as usize..self.start as usize + self.len as usize]
    }
}

/// The content of a place in one state.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PlaceContent<V> {
    Absent,
    Value(V),
    Bucket(BucketId),
}

impl<V> PlaceContent<V> {
    pub fn bucket(self) -> Option<BucketId> {
        if let PlaceContent::Bucket(id) = self { Some(id) } else { None }
    }

    pub fn is_value(&self) -> bool {
        matches!(self, PlaceContent::Value(_))
    }

    /// Takes over `other`, unless that is absent. Returns false if both are present.
    fn join(&mut self, other: PlaceContent<V>) -> bool {
        if matches!(other, PlaceContent::Absent) {
            return true;
        }
        matches!(std::mem::replace(self, other), PlaceContent::Absent)
    }
}

/// A place that the commit has changed, or that leads to a change.
#[derive(Clone, Copy)]
pub(super) struct ChangedPlace {
    pub parent: BucketId,
    pub key: Span,
    pub before: PlaceContent<Span>,
    /// A value is known only by its [`whole_mark`](crate::fs::journal::whole_mark).
    pub after: PlaceContent<u64>,
}

impl ChangedPlace {
    /// Returns false if the same bucket is here in both states.
    pub fn is_changed(&self) -> bool {
        !matches!(
            (self.before, self.after),
            (PlaceContent::Bucket(a), PlaceContent::Bucket(b)) if a == b
        )
    }
}

/// A bucket that the record mentions.
#[derive(Default)]
pub(super) struct BucketDelta {
    /// The place before the commit; `None` for a created bucket and for the root.
    pub before: Option<PlaceId>,
    /// The place after the commit; `None` for a deleted bucket and for the root.
    pub after: Option<PlaceId>,
    /// The sequence before the commit, if the commit has changed or deleted it.
    pub old_sequence: Option<u64>,
    /// The fingerprint of the bucket after the commit.
    pub mark: Option<BucketMark>,
    /// The places in the bucket.
    pub places: Range<PlaceId>,
}

impl BucketDelta {
    pub fn is_created(&self) -> bool {
        self.before.is_none() && self.after.is_some()
    }

    pub fn is_deleted(&self) -> bool {
        self.before.is_some() && self.after.is_none()
    }

    pub fn is_moved(&self) -> bool {
        self.before.zip(self.after).is_some_and(|(before, after)| before != after)
    }

    /// Returns the place that an undo leaves the bucket at, or removes it from.
    pub fn home(&self) -> Option<PlaceId> {
        self.before.or(self.after)
    }
}

/// The changes of one commit.
///
/// Invariant: the buckets form a tree in both states, so every walk up or down ends. After the
/// commit, a bucket has a higher ID than its parent.
pub struct Delta {
    /// The transaction of the commit.
    pub txid: u64,
    pub(super) record: Map,
    /// Ordered by bucket and key.
    pub(super) places: Vec<ChangedPlace>,
    pub(super) buckets: Vec<BucketDelta>,
    /// All buckets, each after the bucket that has its [home](BucketDelta::home).
    pub(super) top_down: Vec<BucketId>,
}

impl Delta {
    /// Reads `record`. Returns `None` if it is unreadable or damaged.
    pub fn read(record: &RecordFile) -> Option<Delta> {
        Delta::read_with_progress(&record.open().ok()?, &|| {})
    }

    /// Like [`read`](Self::read), for any open file. Calls `tick` for each key of the record.
    pub fn read_with_progress(record: &File, tick: &dyn Fn()) -> Option<Delta> {
        Delta::parse_with_progress(Map::of(record).ok()?, tick)
    }

    /// Parses a record. Returns `None` if it is damaged.
    pub fn parse(record: Map) -> Option<Delta> {
        Delta::parse_with_progress(record, &|| {})
    }

    fn parse_with_progress(record: Map, tick: &dyn Fn()) -> Option<Delta> {
        let UndoRecord { journal, buckets: marks, .. } = UndoRecord::parse(&record)?;
        let mut reader = JournalReader::new(journal)?;
        let mut parser = Parser {
            record: &record,
            places: Vec::new(),
            buckets: vec![BucketDelta::default()],
            numbered: vec![ROOT],
            linked: HashMap::new(),
        };
        reader.try_for_each(|op| {
            let known = parser.places.len();
            parser.apply(&op)?;
            if parser.places.len() > known {
                tick();
            }
            Some(())
        })?;
        if reader.rest() > 0 {
            return None;
        }
        for (number, mark) in marks {
            let id = parser.bucket_of(number)?;
            parser.buckets[id as usize].mark = Some(mark);
        }
        let txid = reader.origin().txid;
        let (places, buckets) = parser.finish()?;
        let mut delta = Delta { txid, record, places, buckets, top_down: vec![ROOT] };
        delta.link_buckets();
        delta.is_tree().then_some(delta)
    }

    fn link_buckets(&mut self) {
        for (at, place) in self.places.iter().enumerate() {
            let range = &mut self.buckets[place.parent as usize].places;
            *range = if range.end == at { range.start } else { at }..at + 1;
            if let PlaceContent::Bucket(id) = place.before {
                self.buckets[id as usize].before = Some(at);
            }
            if let PlaceContent::Bucket(id) = place.after {
                self.buckets[id as usize].after = Some(at);
            }
        }
        // A bucket has one home, so it is added at most once.
        let mut next = 0;
        while let Some(&id) = self.top_down.get(next) {
            for at in self.places_of(id) {
                self.top_down.extend(self.buckets_at(at).into_iter().flatten());
            }
            next += 1;
        }
    }

    fn is_tree(&self) -> bool {
        let has_parent = |place: &ChangedPlace| {
            let parent = self.bucket(place.parent);
            (place.before == PlaceContent::Absent || !parent.is_created())
                && (place.after == PlaceContent::Absent || !parent.is_deleted())
        };
        self.top_down.len() == self.buckets.len() && self.places.iter().all(has_parent)
    }

    /// Returns the number of keys and buckets that the record mentions.
    pub fn place_count(&self) -> u64 {
        self.places.len() as u64
    }

    pub(super) fn bytes(&self, span: Span) -> &[u8] {
        span.within(&self.record)
    }

    pub(super) fn bucket(&self, id: BucketId) -> &BucketDelta {
        &self.buckets[id as usize]
    }

    pub(super) fn places_of(&self, id: BucketId) -> Range<PlaceId> {
        self.bucket(id).places.clone()
    }

    /// Iterates over the places that the commit has changed.
    pub(super) fn changed_places(&self) -> impl Iterator<Item = PlaceId> {
        (0..self.places.len()).filter(|&at| self.places[at].is_changed())
    }

    /// Returns the buckets whose home is `at`: the old one, and one that the commit has created.
    pub(super) fn buckets_at(&self, at: PlaceId) -> [Option<BucketId>; 2] {
        let ChangedPlace { before, after, .. } = self.places[at];
        [before.bucket(), after.bucket().filter(|&id| self.bucket(id).is_created())]
    }

    /// Returns the keys from the root down to `at`, with each bucket at its home.
    pub(super) fn path(&self, at: PlaceId) -> Vec<Vec<u8>> {
        self.path_by(at, BucketDelta::home)
    }

    /// Returns the path to which the commit has moved the bucket `id`; `None` if it has not.
    pub(super) fn moved_to(&self, id: BucketId) -> Option<Vec<Vec<u8>>> {
        let bucket = self.bucket(id);
        Some(self.path_by(bucket.after.filter(|_| bucket.is_moved())?, |bucket| bucket.after))
    }

    fn path_by(&self, at: PlaceId, place_of: fn(&BucketDelta) -> Option<PlaceId>) -> Vec<Vec<u8>> {
        let above = |&at: &PlaceId| place_of(self.bucket(self.places[at].parent));
        let upwards = std::iter::successors(Some(at), above);
        let mut path: Vec<_> = upwards.map(|at| self.bytes(self.places[at].key).to_vec()).collect();
        path.reverse();
        path
    }
}

/// Follows the operations of a record, which lead from the state after the commit to the one before.
struct Parser<'a> {
    record: &'a [u8],
    /// The two entries of a place may still be separate items.
    places: Vec<ChangedPlace>,
    buckets: Vec<BucketDelta>,
    /// The bucket of each directory number.
    numbered: Vec<BucketId>,
    /// The known buckets, by their parent and key after the operations so far.
    linked: HashMap<(BucketId, &'a [u8]), BucketId>,
}

impl<'a> Parser<'a> {
    /// Applies one operation. Returns `None` if no record has such an operation here.
    fn apply(&mut self, op: &Op<'a>) -> Option<()> {
        match op {
            // These only accompany the `Stored` and the `Write` of the same key.
            Op::Create { .. } | Op::Resize { size: 0, .. } | Op::Unlink { .. } => {}
            Op::Stored { at, mark } => {
                self.places
                    .push(ChangedPlace { after: PlaceContent::Value(*mark), ..self.place(at)? });
            }
            Op::Write { at, offset: 0, data } => {
                let before = PlaceContent::Value(Span::of(data, self.record)?);
                let place = ChangedPlace { before, ..self.place(at)? };
                match self.places.last_mut() {
                    Some(last) if name(last, self.record) == name(&place, self.record) => {
                        last.before.join(before).then_some(())?;
                    }
                    _ => self.places.push(place),
                }
            }
            Op::Directory { at, number } if *number == self.numbered.len() as u64 => {
                if !self.linked.contains_key(&self.name(at)?) {
                    let after = PlaceContent::Bucket(self.add_bucket(at)?);
                    self.places.push(ChangedPlace { after, ..self.place(at)? });
                }
                self.numbered.push(*self.linked.get(&self.name(at)?)?);
            }
            Op::Mkdir { at } => {
                self.add_bucket(at)?;
            }
            Op::Rmdir { at } => {
                self.linked.remove(&self.name(at)?)?;
            }
            Op::Rename { from, to, exchange: false } => {
                let id = self.linked.remove(&self.name(from)?)?;
                self.link(to, id)?;
            }
            Op::Sequence { at, sequence } => {
                let id = *self.linked.get(&self.name(at)?)?;
                self.buckets[id as usize].old_sequence = Some(*sequence);
            }
            _ => return None,
        }
        Some(())
    }

    fn bucket_of(&self, number: u64) -> Option<BucketId> {
        self.numbered.get(usize::try_from(number).ok()?).copied()
    }

    fn place(&self, at: &DirKey<'_>) -> Option<ChangedPlace> {
        let (parent, key) = (self.bucket_of(at.dir)?, Span::of(&at.key, self.record)?);
        Some(ChangedPlace {
            parent,
            key,
            before: PlaceContent::Absent,
            after: PlaceContent::Absent,
        })
    }

    fn name(&self, at: &DirKey<'_>) -> Option<(BucketId, &'a [u8])> {
        Some(name(&self.place(at)?, self.record))
    }

    fn add_bucket(&mut self, at: &DirKey<'_>) -> Option<BucketId> {
        let id = self.buckets.len().try_into().ok()?;
        self.buckets.push(BucketDelta::default());
        self.link(at, id).map(|()| id)
    }

    fn link(&mut self, at: &DirKey<'_>, id: BucketId) -> Option<()> {
        self.linked.insert(self.name(at)?, id).is_none().then_some(())
    }

    /// Sorts the places, and joins the two entries of each. The keys of a bucket are already in
    /// order, and a stable sort makes use of that.
    fn finish(self) -> Option<(Vec<ChangedPlace>, Vec<BucketDelta>)> {
        let Parser { record, mut places, buckets, linked, .. } = self;
        for ((parent, key), id) in linked {
            let key = Span::of(key, record)?;
            places.push(ChangedPlace {
                parent,
                key,
                before: PlaceContent::Bucket(id),
                after: PlaceContent::Absent,
            });
        }
        places.sort_by_key(|place| name(place, record));
        let mut is_valid = true;
        places.dedup_by(|next, kept| {
            let is_same = name(next, record) == name(kept, record);
            is_valid &= !is_same || (kept.before.join(next.before) && kept.after.join(next.after));
            is_same
        });
        is_valid.then_some((places, buckets))
    }
}

fn name<'a>(place: &ChangedPlace, record: &'a [u8]) -> (BucketId, &'a [u8]) {
    (place.parent, place.key.within(record))
}
