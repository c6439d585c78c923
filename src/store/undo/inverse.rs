//! Computes the inverse of a commit from the states before and after it.
//!
//! Both states are intact until the next commit, and share all pages that the commit has not
//! changed. Shared subtrees are skipped. Only the moves of buckets come from the staged edits:
//! each moved bucket first gets a temporary name, so that any permutation can be reversed.

use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};
use std::{io, iter};

use super::format::RecordWriter;
use crate::bolt::nesting::Visits;
use crate::bolt::{self, Bucket, Cursor, Element, Snapshot};
use crate::fs::journal::{BucketMark, BucketMarks, DirKey, Op, ROOT, whole_mark};
use crate::fs::program::Program;
use crate::fs::vfs::BucketMove;

/// The reason why a commit gets no record.
#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    #[error("the database is damaged")]
    Damaged,
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<bolt::Error> for RecordError {
    fn from(_: bolt::Error) -> RecordError {
        RecordError::Damaged
    }
}

type Result<T> = std::result::Result<T, RecordError>;

/// A key or bucket of one state.
#[derive(Clone, Copy)]
struct Entry<'a> {
    parent: Bucket<'a>,
    element: Element<'a>,
}

/// A postponed step. Buckets can be nested too deeply for recursion.
enum Task<'a> {
    Compare { dir: u64, old: Option<Bucket<'a>>, new: Option<Bucket<'a>> },
    RemoveBucket(DirKey<'a>),
    Restore(DirKey<'a>, Entry<'a>),
}

/// A moved bucket under its temporary name.
struct Parked<'a> {
    at: DirKey<'a>,
    new: Bucket<'a>,
}

struct Inverse<'a, 'r, 'w> {
    out: &'r mut RecordWriter<'w>,
    marks: BucketMarks,
    last_number: u64,
    visits: Visits,
    tasks: Vec<Task<'a>>,
    /// The moved buckets that are not back yet, by their element's offset in the old state.
    parked: HashMap<u64, Parked<'a>>,
    /// The offsets of the moved buckets' elements in the new state.
    vacated: HashSet<u64>,
}

/// Writes the operations that turn `new` into `old`. Returns the fingerprints of their buckets.
pub fn write_inverse(
    old: &Snapshot,
    new: &Snapshot,
    moves: &[BucketMove],
    out: &mut RecordWriter<'_>,
) -> Result<BucketMarks> {
    let mut inverse = Inverse {
        out,
        marks: BucketMarks::new(),
        last_number: ROOT,
        visits: Visits::starting_in(new.root_ref()),
        tasks: vec![Task::Compare { dir: ROOT, old: Some(old.root()), new: Some(new.root()) }],
        parked: HashMap::new(),
        vacated: HashSet::new(),
    };
    // A bucket leaves before the buckets around it, while its path is still valid.
    let mut moves: Vec<_> = moves.iter().collect();
    moves.sort_by(|a, b| b.to.cmp(&a.to));
    for moved in moves {
        inverse.park(old, new, moved)?;
    }
    while let Some(task) = inverse.tasks.pop() {
        match task {
            Task::Compare { dir, old, new } => inverse.compare(dir, old, new)?,
            Task::RemoveBucket(at) => inverse.out.push(Op::Rmdir { at })?,
            Task::Restore(at, old) => inverse.restore(at, old)?,
        }
    }
    if !inverse.parked.is_empty() || old.map().has_lost_any() || new.map().has_lost_any() {
        return Err(RecordError::Damaged);
    }
    Ok(inverse.marks)
}

/// Returns true if the bucket with the keys of `program` differs between `old` and `new`.
pub fn changes_key_space(program: &dyn Program, old: &Snapshot, new: &Snapshot) -> Result<bool> {
    let name = program.names().records.as_bytes();
    let mut old = Side::start(old.root().bucket(name)?)?;
    let mut new = Side::start(new.root().bucket(name)?)?;
    old.skip_unchanged(&mut new)?;
    Ok(old.current.is_some() || new.current.is_some())
}

impl<'a> Inverse<'a, '_, '_> {
    /// Gives a moved bucket a name in the root that neither state has.
    fn park(&mut self, old: &'a Snapshot, new: &'a Snapshot, moved: &BucketMove) -> Result<()> {
        let (Some(source), Some(target)) = (find(old, &moved.from)?, find(new, &moved.to)?) else {
            return Ok(());
        };
        let (mut parent, mut dir) = (ROOT, ROOT);
        for key in &moved.to {
            parent = dir;
            dir = self.number(DirKey { dir, key: key.into() })?;
        }
        let mut name = format!("boltfs-undo-{dir}").into_bytes();
        while old.root().get(&name)?.is_some() || new.root().get(&name)?.is_some() {
            name.push(b'+');
        }
        let from = DirKey { dir: parent, key: target.element.key.into() };
        let at = DirKey { dir: ROOT, key: name.into() };
        self.out.push(Op::Rename { from, to: at.clone(), exchange: false })?;
        let new = self.enter(target)?;
        self.marks.insert(dir, BucketMark::of_content(new)?);
        self.vacated.insert(target.element.offset);
        self.parked.insert(source.element.offset, Parked { at, new });
        Ok(())
    }

    /// Reverses the differences between two versions of the bucket `dir`.
    fn compare(
        &mut self,
        dir: u64,
        old: Option<Bucket<'a>>,
        new: Option<Bucket<'a>>,
    ) -> Result<()> {
        let mut old = Side::start(old)?;
        let mut new = Side::start(new)?;
        loop {
            old.skip_unchanged(&mut new)?;
            let order = match (&old.current, &new.current) {
                (None, None) => return Ok(()),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(a), Some(b)) => a.key.cmp(b.key),
            };
            let old_entry = if order.is_le() { old.take()? } else { None };
            let new_entry = if order.is_ge() { new.take()? } else { None };
            self.reverse(dir, old_entry, new_entry)?;
        }
    }

    /// Puts `old` in the place of `new`. Both have the same key.
    fn reverse(&mut self, dir: u64, old: Option<Entry<'a>>, new: Option<Entry<'a>>) -> Result<()> {
        let place = |entry: Entry<'a>| DirKey { dir, key: entry.element.key.into() };
        let Some(new) = new.filter(|new| !self.vacated.contains(&new.element.offset)) else {
            return old.map_or(Ok(()), |old| self.restore(place(old), old));
        };
        let at = place(new);
        if !new.element.is_bucket() {
            self.out.push(Op::Stored { at: at.clone(), mark: whole_mark(new.element.value) })?;
            if let Some(old) = old.filter(|old| !old.element.is_bucket()) {
                self.out.push(Op::Resize { at: at.clone(), size: 0 })?;
                return self.write_value(at, old);
            }
            self.out.push(Op::Unlink { at: at.clone() })?;
            return old.map_or(Ok(()), |old| self.restore(at, old));
        }
        if let Some(old) = old
            && old.element.is_bucket()
            && !self.parked.contains_key(&old.element.offset)
        {
            if old.element.value == new.element.value {
                return Ok(());
            }
            let new = self.enter(new)?;
            let dir = self.restore_content(at, old, Some(new))?;
            // An undo must not bring back IDs above a sequence that was lowered since.
            if new.sequence() > 0 {
                self.marks.entry(dir).or_insert(BucketMark::Sequence(new.sequence()));
            }
            return Ok(());
        }
        let new = self.enter(new)?;
        let dir = self.number(at.clone())?;
        self.marks.insert(dir, BucketMark::Sequence(new.sequence()));
        // The last task runs first.
        self.tasks.extend(old.map(|old| Task::Restore(at.clone(), old)));
        self.tasks.push(Task::RemoveBucket(at));
        self.tasks.push(Task::Compare { dir, old: None, new: Some(new) });
        Ok(())
    }

    /// Puts `old` at the vacant place `at`.
    fn restore(&mut self, at: DirKey<'a>, old: Entry<'a>) -> Result<()> {
        if !old.element.is_bucket() {
            self.out.push(Op::Create { at: at.clone() })?;
            return self.write_value(at, old);
        }
        if let Some(parked) = self.parked.remove(&old.element.offset) {
            self.out.push(Op::Rename { from: parked.at, to: at.clone(), exchange: false })?;
            return self.restore_content(at, old, Some(parked.new)).map(drop);
        }
        self.out.push(Op::Mkdir { at: at.clone() })?;
        self.restore_content(at, old, None).map(drop)
    }

    /// Gives the bucket at `at`, which is `new` or else empty, the sequence and entries of `old`.
    /// Returns its number.
    fn restore_content(
        &mut self,
        at: DirKey<'a>,
        old: Entry<'a>,
        new: Option<Bucket<'a>>,
    ) -> Result<u64> {
        let old = self.enter(old)?;
        let dir = self.number(at.clone())?;
        if old.sequence() != new.map_or(0, |new| new.sequence()) {
            let mark = new.map_or(Ok(BucketMark::Sequence(0)), BucketMark::of_content)?;
            self.marks.insert(dir, mark);
            self.out.push(Op::Sequence { at, sequence: old.sequence() })?;
        }
        self.tasks.push(Task::Compare { dir, old: Some(old), new });
        Ok(dir)
    }

    fn write_value(&mut self, at: DirKey<'a>, old: Entry<'a>) -> Result<()> {
        // An undo would write the mark of a rescue copy to another offset, as data.
        let is_marked = |bytes| old.parent.state().first_marked_page(bytes).is_some();
        if is_marked(old.element.key) || is_marked(old.element.value) {
            return Err(RecordError::Damaged);
        }
        Ok(self.out.push(Op::Write { at, offset: 0, data: old.element.value.into() })?)
    }

    fn number(&mut self, at: DirKey<'_>) -> Result<u64> {
        self.last_number += 1;
        self.out.push(Op::Directory { at, number: self.last_number })?;
        Ok(self.last_number)
    }

    fn enter(&mut self, entry: Entry<'a>) -> Result<Bucket<'a>> {
        let bucket = entry.parent.sub_bucket(&entry.element)?;
        self.visits.enter(bucket.at(), iter::once(entry.parent.at()))?;
        Ok(bucket)
    }
}

/// Returns true for one element on a shared page, and for equal keys with equal values.
fn is_unchanged(old: &Element<'_>, new: &Element<'_>) -> bool {
    let are_keys = !old.is_bucket() && !new.is_bucket();
    old.offset == new.offset || (are_keys && old.key == new.key && old.value == new.value)
}

/// Looks up the bucket at `path`.
fn find<'a>(state: &'a Snapshot, path: &[Vec<u8>]) -> Result<Option<Entry<'a>>> {
    let mut parent = state.root();
    let mut entry = None;
    for key in path {
        let Some(element) = parent.get(key)?.filter(Element::is_bucket) else {
            return Ok(None);
        };
        entry = Some(Entry { parent, element });
        parent = parent.sub_bucket(&element)?;
    }
    Ok(entry)
}

/// A position in one version of a bucket. A missing bucket has no elements.
struct Side<'a> {
    bucket: Option<Bucket<'a>>,
    cursor: Option<Cursor<'a>>,
    current: Option<Element<'a>>,
}

impl<'a> Side<'a> {
    fn start(bucket: Option<Bucket<'a>>) -> Result<Side<'a>> {
        let mut side = Side { bucket, cursor: bucket.map(Cursor::first), current: None };
        side.advance()?;
        Ok(side)
    }

    #[inline]
    fn advance(&mut self) -> Result<()> {
        if let Some(cursor) = &mut self.cursor {
            self.current = cursor.next().transpose()?;
            if cursor.is_disordered() {
                return Err(RecordError::Damaged);
            }
        }
        Ok(())
    }

    /// Advances both sides to their next difference.
    fn skip_unchanged(&mut self, other: &mut Side<'a>) -> Result<()> {
        while matches!((&self.current, &other.current), (Some(a), Some(b)) if is_unchanged(a, b)) {
            if let (Some(own), Some(other)) = (&mut self.cursor, &mut other.cursor) {
                own.skip_shared(other);
            }
            self.advance()?;
            other.advance()?;
        }
        Ok(())
    }

    fn take(&mut self) -> Result<Option<Entry<'a>>> {
        let taken = self.bucket.zip(self.current);
        self.advance()?;
        Ok(taken.map(|(parent, element)| Entry { parent, element }))
    }
}
