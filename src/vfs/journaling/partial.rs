//! Selects the edits of a journal that fit the database, for a partial recovery.
//!
//! A save takes several operations: an editor writes a temporary file, renames it, and removes a
//! backup. Half of a save must not be recovered. So the records that touch the same file form a
//! group, and a group is taken or left out as a whole. Edits inside a directory are left out if the
//! directory is not where the journal expects it.
//!
//! The journal is replayed on trial until no further group fails.

use crate::journal::{self, DirKey, Op, Reader};
use crate::keyspace::step;
use crate::overlay::{Ino, Kind};
use crate::programs;
use crate::vfs::ops::dir::EntryRef;
use crate::vfs::ops::xattr::SEQUENCE;
use crate::vfs::{Error, Replayed, Result, Vfs};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// The edits of a journal, divided into those that fit the database and those that do not.
pub struct Selected<'a> {
    /// The records that fit, renumbered to form a journal of their own.
    pub records: Vec<Vec<Op<'a>>>,
    /// The record that failed in each group that is left out, by its index from 0, and the reason.
    pub misfits: Vec<(usize, Error)>,
}

/// A directory's number and a key in it. Both names of a key of a tree (`p`, `p%`) are one slot.
type Slot = (u64, Vec<u8>);

/// The groups of journal records that belong together.
#[derive(Default)]
struct Groups {
    /// A union-find forest over the indexes of records.
    parent: Vec<usize>,
    /// The directories of a key tree.
    in_tree: HashSet<u64>,
}

impl Groups {
    fn of(mut journal: Reader<'_>) -> Groups {
        let mut groups = Groups::default();
        // The last record at each slot, and whether the journal has created the entry there.
        let mut last: HashMap<Slot, (usize, bool)> = HashMap::new();
        while let Some(record) = journal.next_record() {
            let index = groups.parent.len();
            groups.parent.push(index);
            for op in &record {
                if let Op::Directory { at, number } = op {
                    let is_root = at.dir == journal::ROOT && programs::is_tree(&at.key);
                    if is_root || groups.in_tree.contains(&at.dir) {
                        groups.in_tree.insert(*number);
                    }
                    continue;
                }
                let (created, vacated) = created_and_vacated(op);
                for place in op.places() {
                    let new = (index, created == Some(place));
                    let (earlier, _) = last.entry(groups.slot(place)).or_insert(new);
                    let root = groups.root(std::mem::replace(earlier, index));
                    groups.parent[root] = index;
                }
                // The next temporary file of this name has nothing to do with this one.
                if let Some(slot) = vacated.map(|place| groups.slot(place))
                    && last.get(&slot).is_some_and(|&(_, is_new)| is_new)
                {
                    last.remove(&slot);
                }
            }
        }
        groups
    }

    /// Returns the record that stands for the group of record `index`.
    fn root(&mut self, mut index: usize) -> usize {
        while self.parent[index] != index {
            self.parent[index] = self.parent[self.parent[index]];
            index = self.parent[index];
        }
        index
    }

    fn slot(&self, place: &DirKey<'_>) -> Slot {
        let other = step::other(&place.key).filter(|_| self.in_tree.contains(&place.dir));
        let shorter = other.filter(|other| other.len() < place.key.len());
        (place.dir, shorter.unwrap_or_else(|| place.key.to_vec()))
    }
}

/// Returns the entry that an operation creates and the entry that it removes.
fn created_and_vacated<'o, 'a>(op: &'o Op<'a>) -> (Option<&'o DirKey<'a>>, Option<&'o DirKey<'a>>) {
    match op {
        Op::Create { at } | Op::Mkdir { at } => (Some(at), None),
        Op::Unlink { at } | Op::Rmdir { at } => (None, Some(at)),
        Op::Rename { from, to, exchange } if !exchange => (Some(to), Some(from)),
        _ => (None, None),
    }
}

/// The state of one trial replay.
#[derive(Default)]
struct Trial<'a> {
    replayed: Replayed,
    /// The records that were replayed.
    records: Vec<Vec<Op<'a>>>,
    /// The number that each directory has in these records.
    numbers: HashMap<u64, u64>,
    /// Slots whose entry is not the one that the journal means, because a record was left out.
    diverged: HashSet<Slot>,
    /// Files of the database whose value is the one that was edited.
    verified: HashSet<Ino>,
}

impl<'a> Trial<'a> {
    /// Returns `op` with the directory numbers of the selected records.
    fn renumbered(&self, op: &Op<'a>) -> Result<Op<'a>> {
        let mut op = op.clone();
        for place in op.places_mut().filter(|place| place.dir != journal::ROOT) {
            place.dir = *self.numbers.get(&place.dir).ok_or(Error::NotFound)?;
        }
        Ok(op)
    }
}

impl Vfs {
    /// Selects the edits of `journal` that fit the database. Nothing may be staged before, and
    /// nothing is staged afterwards.
    ///
    /// If the database `has_changed` since the journal began, or turns out to have, an edit of an
    /// existing value fits only if the journal proves that it is the value that was edited.
    pub fn select_fitting<'a>(&self, journal: &Reader<'a>, mut has_changed: bool) -> Selected<'a> {
        let mut groups = Groups::of(journal.again());
        let (mut failed, mut misfits) = (HashSet::new(), Vec::new());
        loop {
            let (mut trial, mut reader) = (Trial::default(), journal.again());
            let known = misfits.len();
            for (index, record) in std::iter::from_fn(|| reader.next_record()).enumerate() {
                if let [Op::Directory { at, number }] = &record[..] {
                    if !trial.diverged.contains(&groups.slot(at)) {
                        self.try_directory(at, *number, &mut trial);
                    }
                    continue;
                }
                let group = groups.root(index);
                if !failed.contains(&group)
                    && let Err(e) = self.try_record(&record, &mut trial, has_changed)
                {
                    has_changed |= matches!(e, Error::OtherValue);
                    self.remove_new_files(&record, &trial);
                    failed.insert(group);
                    misfits.push((index, e));
                }
                let moves = record
                    .iter()
                    .filter(|op| !matches!(op, Op::Sequence { .. }));
                for slot in moves.flat_map(Op::places).map(|place| groups.slot(place)) {
                    match failed.contains(&group) {
                        true => trial.diverged.insert(slot),
                        false => trial.diverged.remove(&slot),
                    };
                }
            }
            self.staged.replace(Arc::default());
            if misfits.len() == known {
                misfits.sort_by_key(|&(index, _)| index);
                let records = trial.records;
                return Selected { records, misfits };
            }
        }
    }

    /// Gives a directory its number, if it is there. Otherwise the edits in it will fail.
    fn try_directory<'a>(&self, at: &DirKey<'a>, old: u64, trial: &mut Trial<'a>) {
        let (at, number) = (at.clone(), trial.replayed.dirs.len() as u64 + 1);
        if let Ok(op) = trial.renumbered(&Op::Directory { at, number })
            && self.apply(&op, &mut trial.replayed).is_ok()
        {
            trial.numbers.insert(old, number);
            trial.records.push(vec![op]);
        }
    }

    fn try_record<'a>(&self, record: &[Op<'a>], trial: &mut Trial<'a>, strict: bool) -> Result<()> {
        let mut ops = Vec::new();
        for op in record {
            let op = trial.renumbered(op)?;
            match &op {
                // These name a commit that the database does not have.
                Op::Commit { .. } | Op::Bytes { .. } => continue,
                Op::Stored { at, .. } => {
                    self.apply(&op, &mut trial.replayed)?;
                    trial.verified.extend(self.file_at(at, trial)?);
                }
                _ => {
                    if strict {
                        self.must_be_unchanged(&op, trial)?;
                    }
                    self.apply(&op, &mut trial.replayed)?;
                }
            }
            ops.push(op);
        }
        trial.records.extend((!ops.is_empty()).then_some(ops));
        Ok(())
    }

    /// Refuses an operation that could undo a change that the earlier mount has not seen.
    fn must_be_unchanged(&self, op: &Op<'_>, trial: &Trial<'_>) -> Result<()> {
        for place in op.places() {
            let file = self.file_at(place, trial)?;
            if file.is_some_and(|ino| !ino.is_staged() && !trial.verified.contains(&ino)) {
                return Err(Error::OtherValue);
            }
        }
        // A lower sequence number would make the application hand out IDs again.
        if let Op::Sequence { at, sequence } = op {
            let ino = self.node_at(at, &trial.replayed)?;
            let now = self.getxattr(ino, SEQUENCE).unwrap_or_default();
            let now = String::from_utf8_lossy(&now).parse::<u64>();
            if !ino.is_staged() && now.is_ok_and(|now| now > *sequence) {
                return Err(Error::OtherValue);
            }
        }
        Ok(())
    }

    /// Returns the file that has the key of `place`, under either of its names.
    fn file_at(&self, place: &DirKey<'_>, trial: &Trial<'_>) -> Result<Option<Ino>> {
        let (dir, staged) = (trial.replayed.dir(place)?, self.read_staged());
        Ok(match self.merged(&staged).find(dir, &place.key)? {
            Some(found) => (found.kind == Kind::File).then_some(found.ino),
            None => self.alias(&staged, dir, &place.key)?.map(|alias| alias.ino),
        })
    }

    /// Removes the new files that a failed record leaves behind, so that the next save with the
    /// same temporary name does not fail as well.
    fn remove_new_files(&self, record: &[Op<'_>], trial: &Trial<'_>) {
        for op in record.iter().filter_map(|op| trial.renumbered(op).ok()) {
            for place in op.places() {
                if let Ok(Some(file)) = self.file_at(place, trial)
                    && let Ok(dir) = trial.replayed.dir(place)
                    && file.is_staged()
                {
                    // If this fails, a later group is left out that would have fitted.
                    let _ = self.remove(dir, EntryRef::Key(&place.key), Kind::File);
                }
            }
        }
    }
}
