//! Turns the recovered changes into the records of a new journal, and replays each on trial.
//!
//! First the old entries leave their places, from the bottom up. Then the new entries come, from
//! the top down. A moved entry waits under a temporary name in between, so that any permutation
//! works, and is really renamed, so that it keeps its stored bytes, its sequence and its lease.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap};

use super::merge::{
    Merge, MergeDecision, SkipReason, Skipped, SkippedEdit, StoredBucket, first_effective_edit,
    steps_to,
};
use super::net::{NodeId, ROOT, SlotId};
use crate::fs::journal::{self, DirKey, Op};
use crate::fs::overlay::three_way::{
    self, Conflict, MergeChange, MergeFact, MergeOutcome, UserEdit,
};
use crate::fs::overlay::{Ino, NodeKind};
use crate::fs::vfs::{Error, ReplayedJournal, Result, Vfs};

/// The outcome of staging the recovered changes.
#[derive(Default)]
pub struct Trial<'a> {
    /// The records that were replayed. They are valid only if no change was refused.
    pub records: Vec<Vec<Op<'a>>>,
    /// The changes that the file system has refused.
    pub refused_changes: Vec<(SlotId, SkipReason)>,
    /// The sequences that were not set. No other change depends on a sequence.
    pub skipped_sequences: Vec<Skipped>,
}

/// The state of one trial.
struct Staging<'m, 'a> {
    vfs: &'m Vfs,
    merge: &'m Merge<'m, 'a>,
    trial: Trial<'a>,
    replayed: ReplayedJournal,
    /// The number of each directory in the new journal.
    dir_numbers: HashMap<Ino, u64>,
    /// The buckets that were created.
    created_buckets: HashMap<NodeId, Ino>,
    /// The temporary place of each moved node.
    temporary_places: HashMap<NodeId, DirKey<'a>>,
    /// The temporary bucket for moved entries of buckets.
    temporary_bucket: Option<DirKey<'a>>,
    /// The directories of a key tree that have lost a file.
    vacated_dirs: BTreeSet<Ino>,
}

/// Stages the changes that `merge` recovers in `vfs`, which has nothing staged.
pub fn stage<'m, 'a>(vfs: &'m Vfs, merge: &'m Merge<'m, 'a>) -> Trial<'a> {
    let mut staging = Staging {
        vfs,
        merge,
        trial: Trial::default(),
        replayed: ReplayedJournal::default(),
        dir_numbers: HashMap::from([(Ino::ROOT, journal::ROOT)]),
        created_buckets: HashMap::new(),
        temporary_places: HashMap::new(),
        temporary_bucket: None,
        vacated_dirs: BTreeSet::new(),
    };
    let net = merge.net;
    let is_recovered = |slot: &SlotId| merge.decisions[*slot] == MergeDecision::Recover;
    // A node of the base has a higher index than its bucket, so the reverse order is bottom-up.
    let origins = net.nodes.iter().rev().filter_map(|node| node.origin);
    for slot in origins.filter(is_recovered) {
        if let Err(e) = staging.vacate(slot) {
            staging.trial.refused_changes.push((slot, e.into()));
        }
    }
    for slot in net.top_down.iter().copied() {
        if is_recovered(&slot)
            && let Err(e) = staging.fill(slot)
        {
            staging.trial.refused_changes.push((slot, e.into()));
        }
        staging.merge_sequence(slot);
    }
    staging.clean_up();
    staging.trial
}

impl<'a> Staging<'_, 'a> {
    /// Removes the old entry at `slot`, or gives it a temporary name if it is moved. An entry that
    /// is edited in place stays.
    fn vacate(&mut self, slot: SlotId) -> Result<()> {
        let net = self.merge.net;
        let before = net.slots[slot].before;
        let after = net.slots[slot].after;
        if before == after {
            return Ok(());
        }
        let Some(node) = before else {
            return Ok(());
        };
        let at = self.place_of_slot(slot)?;
        let dir = self.replayed.dir(&at)?;
        if dir.is_in_key_tree() {
            self.vacated_dirs.insert(dir);
        }
        let destination_decision = net.moved_to(slot).map(|to| &self.merge.decisions[to]);
        if destination_decision != Some(&MergeDecision::Recover) {
            return self.remove(at);
        }
        let to = self.temporary_place(node)?;
        self.rename(at, to.clone())?;
        self.temporary_places.insert(node, to);
        Ok(())
    }

    /// Puts the new entry at `slot`.
    fn fill(&mut self, slot: SlotId) -> Result<()> {
        let net = self.merge.net;
        let Some(id) = net.slots[slot].after else {
            return Ok(());
        };
        let node = &net.nodes[id];
        let at = self.place_of_slot(slot)?;
        if net.moved_from(slot).is_some() {
            let from = self.temporary_places.remove(&id).ok_or(Error::NotFound)?;
            self.rename(from, at.clone())?;
        } else if node.origin.is_none() {
            // A journal of format 1 does not record that a rename has replaced an entry.
            self.remove(at.clone())?;
            if node.kind == NodeKind::Directory {
                self.replay_and_record(Op::Mkdir { at: at.clone() })?;
                let ino = self.vfs.align_and_find(&at, &self.replayed)?;
                self.created_buckets.insert(id, ino);
            } else {
                self.replay_and_record(Op::Create { at: at.clone() })?;
            }
        }
        for edit in node.edits.iter().skip(first_effective_edit(node)) {
            let mut edit = edit.clone();
            for place in edit.places_mut() {
                place.clone_from(&at);
            }
            self.replay_and_record(edit)?;
        }
        if node.kind == NodeKind::File && (node.sequence.is_some() || !node.lease_donors.is_empty())
        {
            let sequence = self.merge.database.lease(id);
            self.replay_and_record(Op::Sequence { at, sequence })?;
        }
        Ok(())
    }

    /// Sets the sequence that the user has given to the bucket at `slot`, or lists it as skipped.
    fn merge_sequence(&mut self, slot: SlotId) {
        let net = self.merge.net;
        if let Some(node) = net.slots[slot].after
            && net.nodes[node].kind == NodeKind::Directory
            && let Some(sequence) = net.nodes[node].sequence
            && let Err(reason) = self.set_sequence(slot, node, sequence)
        {
            self.trial.skipped_sequences.push(Skipped {
                path: self.merge.database.path(slot),
                edit: SkippedEdit::Sequence(sequence),
                reason,
            });
        }
    }

    fn set_sequence(
        &mut self,
        slot: SlotId,
        node: NodeId,
        sequence: u64,
    ) -> Result<(), SkipReason> {
        if self.merge.blocked_buckets.contains(&node) {
            return Err(SkipReason::InSkippedBucket);
        }
        match &self.merge.database.buckets[node] {
            StoredBucket::Gone => return Err(SkipReason::Conflict(Conflict::BucketGone)),
            StoredBucket::Unreadable(reason) => return Err(reason.clone()),
            StoredBucket::At(_) | StoredBucket::New => {}
        }
        let theirs = self.vfs.sequence(self.directory(node)?)?;
        let theirs = theirs.ok_or(Error::NoAttribute)?;
        let change = MergeChange {
            edit: UserEdit::SetSequence,
            theirs: Some(NodeKind::Directory),
            is_bucket_gone: false,
        };
        // A journal does not record the old sequence, so any lower sequence counts as the base.
        // Raising a sequence loses nothing. Lowering it would make the application reuse IDs.
        let outcome = three_way::decide(change, |comparison| {
            Ok::<_, SkipReason>(match comparison {
                MergeFact::TheirsIsBase => theirs < sequence,
                MergeFact::TheirsIsOurs => theirs == sequence,
                MergeFact::OursIsBase => false,
                MergeFact::SourceIsBase => true,
            })
        })?;
        match outcome {
            MergeOutcome::Ours => {
                let at = self.place_of_slot(slot)?;
                Ok(self.replay_and_record(Op::Sequence { at, sequence })?)
            }
            MergeOutcome::Theirs => Ok(()),
            MergeOutcome::Conflict(_) => Err(SkipReason::HigherSequence),
        }
    }

    /// Removes the temporary bucket, and the directories of a key tree that have become empty.
    fn clean_up(&mut self) {
        if let Some(at) = self.temporary_bucket.take() {
            // The bucket is empty unless a change was refused, and then this trial is void.
            let _ = self.replay_and_record(Op::Rmdir { at });
        }
        while let Some(dir) = self.vacated_dirs.pop_first() {
            if dir.tree().is_none()
                && !self.vfs.read_staged().is_removed(dir)
                && let Ok((parent, key)) = self.parent_of(dir)
                && let Ok(at) = self.dir_key(parent, key)
                && self.replay_and_record(Op::Rmdir { at }).is_ok()
            {
                self.vacated_dirs.insert(parent);
            }
        }
    }

    /// Returns the temporary place for the moved `node`: in the root of its key tree, which it
    /// cannot leave, or else in a new bucket.
    fn temporary_place(&mut self, node: NodeId) -> Result<DirKey<'a>> {
        let net = self.merge.net;
        let dir = net.nodes[node].origin.map(|slot| net.slots[slot].dir);
        if let Some(tree) = net.tree
            && dir == net.tree
        {
            return self.unused_place(tree, format!("/boltfs-recovery-{node}"));
        }
        let temporary_bucket = match self.temporary_bucket.clone() {
            Some(temporary_bucket) => temporary_bucket,
            None => {
                let at = self.unused_place(ROOT, "boltfs-recovery".to_owned())?;
                self.replay_and_record(Op::Mkdir { at: at.clone() })?;
                self.temporary_bucket.insert(at).clone()
            }
        };
        let bucket_ino = self.vfs.align_and_find(&temporary_bucket, &self.replayed)?;
        self.dir_key(bucket_ino, node.to_string().into_bytes())
    }

    /// Returns a place in `dir` that neither the database nor the journal uses.
    fn unused_place(&mut self, dir: NodeId, name: String) -> Result<DirKey<'a>> {
        let ino = self.directory(dir)?;
        let mut key = name.into_bytes();
        loop {
            let is_in_journal = self.merge.net.nodes[dir].slots.contains_key(&key);
            let at = self.dir_key(ino, key.clone())?;
            if !is_in_journal && self.find_existing(&at)?.is_none() {
                return Ok(at);
            }
            key.push(b'+');
        }
    }

    fn directory(&self, node: NodeId) -> Result<Ino> {
        match self.merge.database.buckets[node] {
            StoredBucket::At(ino) => Ok(ino),
            _ => self.created_buckets.get(&node).copied().ok_or(Error::NotFound),
        }
    }

    /// Returns the place of `slot` in the new journal. Creates missing directories of a key tree.
    fn place_of_slot(&mut self, slot: SlotId) -> Result<DirKey<'a>> {
        let slot = &self.merge.net.slots[slot];
        let mut dir = self.directory(slot.dir)?;
        if !dir.is_in_key_tree() {
            return self.dir_key(dir, slot.key.clone());
        }
        let mut steps = steps_to(self.vfs.merged(&self.vfs.read_staged()), dir, &slot.key)?;
        let last = steps.pop().ok_or(Error::Invalid)?;
        for step in steps {
            let at = self.dir_key(dir, step)?;
            if self.find_existing(&at)?.is_none() {
                self.replay_and_record(Op::Mkdir { at: at.clone() })?;
            }
            dir = self.vfs.align_and_find(&at, &self.replayed)?;
        }
        self.dir_key(dir, last)
    }

    /// Returns the place `key` of `dir`, after numbering the directories above it.
    fn dir_key(&mut self, dir: Ino, key: Vec<u8>) -> Result<DirKey<'a>> {
        let mut unnumbered = Vec::new();
        let mut ino = dir;
        let mut number = loop {
            if let Some(&number) = self.dir_numbers.get(&ino) {
                break number;
            }
            let (parent, key) = self.parent_of(ino)?;
            unnumbered.push((ino, Cow::Owned(key)));
            ino = parent;
        };
        for (ino, key) in unnumbered.into_iter().rev() {
            let at = DirKey { dir: number, key };
            // Numbers are consecutive, and the map includes the root with the number 0.
            number = self.dir_numbers.len() as u64;
            self.replay_and_record(Op::Directory { at, number })?;
            self.dir_numbers.insert(ino, number);
        }
        let key = Cow::Owned(key);
        Ok(DirKey { dir: number, key })
    }

    fn parent_of(&self, ino: Ino) -> Result<(Ino, Vec<u8>)> {
        let staged = self.vfs.read_staged();
        let (parent, key) = self.vfs.merged(&staged).place(ino).ok_or(Error::Stale)?;
        Ok((parent, key.into_owned()))
    }

    /// Returns the node at `at`, also if it has the other name of its key.
    fn find_existing(&self, at: &DirKey<'_>) -> Result<Option<(Ino, NodeKind)>> {
        let dir = self.replayed.dir(at)?;
        let staged = self.vfs.read_staged();
        if let Some(found) = self.vfs.merged(&staged).find(dir, &at.key)? {
            return Ok(Some((found.ino, found.kind)));
        }
        let alias = self.vfs.alias(&staged, dir, &at.key)?;
        Ok(alias.map(|alias| (alias.ino, NodeKind::File)))
    }

    fn remove(&mut self, at: DirKey<'a>) -> Result<()> {
        match self.find_existing(&at)? {
            Some((_, NodeKind::File)) => self.replay_and_record(Op::Unlink { at }),
            Some((_, NodeKind::Directory)) => self.replay_and_record(Op::Rmdir { at }),
            None => Ok(()),
        }
    }

    fn rename(&mut self, from: DirKey<'a>, to: DirKey<'a>) -> Result<()> {
        self.replay_and_record(Op::Rename { from, to, exchange: false })
    }

    /// Replays `op` and records it, after the fingerprints of the stored values that it touches.
    /// The new journal needs them if this mount is killed too.
    fn replay_and_record(&mut self, op: Op<'a>) -> Result<()> {
        let mut record = Vec::new();
        for at in op.places() {
            if let Some((ino, NodeKind::File)) = self.find_existing(at)?
                && self.vfs.staged_content(ino).is_none()
                && let Some(mark) = self.vfs.stored_mark(ino)
            {
                let at = at.clone();
                record.push(Op::Stored { at, mark });
            }
        }
        self.vfs.apply(&op, &mut self.replayed)?;
        record.push(op);
        self.trial.records.push(record);
        Ok(())
    }
}
