//! The net result of a journal, computed without the database: for each place that the journal
//! touches, the entry that the base had there and the entry that is there in the end.
//!
//! A place is a key in a bucket, wherever that bucket is moved. A key tree counts as one bucket
//! with the application's whole keys, since its directories are not stored.

use std::collections::{BTreeMap, HashMap};
use std::mem;

use crate::fs::journal::{self, DirKey, JournalReader, Op};
use crate::fs::overlay::NodeKind;
use crate::fs::program::step::{self, TreeLevel};

/// An index into [`NetResult::nodes`]. A node of the base has a higher index than its bucket.
pub type NodeId = usize;
/// An index into [`NetResult::slots`].
pub type SlotId = usize;

/// The root bucket.
pub const ROOT: NodeId = 0;

/// A key or a bucket.
pub struct NetNode<'a> {
    /// The kind. An entry of the base counts as a bucket unless an operation shows otherwise.
    pub kind: NodeKind,
    /// The node's place in the base; `None` for a new node and for the root.
    pub origin: Option<SlotId>,
    /// The node's place in the end; `None` for a removed node and for the root.
    pub place: Option<SlotId>,
    /// The fingerprint of the value in the base, from [`Op::Stored`].
    pub mark: Option<u64>,
    /// The writes and truncations, in order.
    pub edits: Vec<Op<'a>>,
    /// The new sequence of a bucket, or the lease of a key in a key tree.
    pub sequence: Option<u64>,
    /// The files of a key tree that this file has replaced. If it has no lease, it inherits the
    /// first lease among them.
    pub lease_donors: Vec<NodeId>,
    /// The touched places of a bucket.
    pub slots: BTreeMap<Vec<u8>, SlotId>,
}

/// A place that the journal touches.
pub struct Slot {
    /// The bucket.
    pub dir: NodeId,
    /// The key in the bucket.
    pub key: Vec<u8>,
    /// The entry in the base.
    pub before: Option<NodeId>,
    /// The entry in the end.
    pub after: Option<NodeId>,
    /// All entries that have been here.
    pub history: Vec<NodeId>,
}

/// A directory that has a number in the journal.
enum NumberedDir {
    Bucket(NodeId),
    InTree { prefix: Vec<u8>, level: TreeLevel },
}

/// The net result of a journal.
pub struct NetResult<'a> {
    /// All nodes that the journal mentions.
    pub nodes: Vec<NetNode<'a>>,
    /// All places that the journal mentions.
    pub slots: Vec<Slot>,
    /// The places in the buckets that exist in the end, each after the place of its bucket.
    pub top_down: Vec<SlotId>,
    /// The root of the key tree.
    pub tree: Option<NodeId>,
    /// The number of operations that contradict the ones before them.
    pub invalid_ops: u64,
    /// The untouched places to which a bucket was renamed. A journal does not record whether that
    /// has replaced an empty bucket of the base.
    pub maybe_replaced: Vec<SlotId>,
    dirs_by_number: HashMap<u64, NumberedDir>,
}

impl<'a> NetResult<'a> {
    /// Reduces the operations of `journal`. `tree_name` is the name of the database's key tree.
    /// [`finish`](Self::finish) completes the result.
    pub fn from_journal(journal: JournalReader<'a>, tree_name: Option<&[u8]>) -> NetResult<'a> {
        let mut net = NetResult {
            nodes: Vec::new(),
            slots: Vec::new(),
            top_down: Vec::new(),
            tree: None,
            invalid_ops: 0,
            maybe_replaced: Vec::new(),
            dirs_by_number: HashMap::from([(journal::ROOT, NumberedDir::Bucket(ROOT))]),
        };
        net.add_node(NodeKind::Directory, None);
        for op in journal {
            if net.apply(op, tree_name).is_none() {
                net.invalid_ops += 1;
            }
        }
        net
    }

    /// Completes the result. The base had an empty bucket at each of the `replaced` places.
    pub fn finish(&mut self, replaced: Vec<SlotId>) {
        for slot in replaced {
            self.slots[slot].before = Some(self.add_node(NodeKind::Directory, Some(slot)));
        }
        self.place_nodes();
        self.join_recreated_buckets();
    }

    /// Returns true if the entry at `slot` differs from the base. Sequences do not count.
    pub fn is_changed(&self, slot: SlotId) -> bool {
        let Slot { before, after, .. } = self.slots[slot];
        before != after || after.is_some_and(|node| !self.nodes[node].edits.is_empty())
    }

    /// Returns the place in the base of the node that was moved to `slot`.
    pub fn moved_from(&self, slot: SlotId) -> Option<SlotId> {
        let node = self.slots[slot].after?;
        self.nodes[node].origin.filter(|&origin| origin != slot)
    }

    /// Returns the final place of the node that was moved away from `slot`.
    pub fn moved_to(&self, slot: SlotId) -> Option<SlotId> {
        let node = self.slots[slot].before?;
        self.nodes[node].place.filter(|&place| place != slot)
    }

    /// Returns true if `node` is a bucket that does not exist in the end.
    pub fn is_removed_bucket(&self, node: NodeId) -> bool {
        let NetNode { kind, place, .. } = self.nodes[node];
        node != ROOT && kind == NodeKind::Directory && place.is_none()
    }

    /// Applies one operation. Returns `None` if it contradicts the ones before it.
    fn apply(&mut self, op: Op<'a>, tree_name: Option<&[u8]>) -> Option<()> {
        match &op {
            Op::Directory { at, number } => {
                let dir = self.resolve_directory(at, tree_name)?;
                self.dirs_by_number.insert(*number, dir);
            }
            // The directories of a key tree are not stored.
            Op::Mkdir { at } | Op::Rmdir { at } if self.is_in_key_tree(at) => {}
            Op::Create { at } => self.create(at, NodeKind::File)?,
            Op::Mkdir { at } => self.create(at, NodeKind::Directory)?,
            Op::Unlink { at } | Op::Rmdir { at } => {
                if matches!(op, Op::Unlink { .. }) {
                    self.resolve_file(at)?;
                }
                let (slot, _) = self.resolve_entry(at)?;
                self.slots[slot].after = None;
            }
            Op::Rename { from, to, exchange } => {
                let (from, moved_node) = self.resolve_entry(from)?;
                let exchanged_node = if *exchange {
                    let (_, node) = self.resolve_entry(to)?;
                    Some(node)
                } else {
                    None
                };
                let to = self.resolve_slot(to)?;
                if !exchange && from != to {
                    self.inherit_lease(moved_node, to);
                    let is_bucket = self.nodes[moved_node].kind == NodeKind::Directory;
                    if is_bucket && self.slots[to].history.is_empty() {
                        self.maybe_replaced.push(to);
                    }
                }
                self.set_entry(from, exchanged_node);
                self.set_entry(to, Some(moved_node));
            }
            Op::Write { at, .. } | Op::Resize { at, .. } => self.resolve_file(at)?.edits.push(op),
            Op::Sequence { at, sequence } => {
                let (_, node) = self.resolve_entry(at)?;
                self.nodes[node].sequence = Some(*sequence);
                self.nodes[node].lease_donors.clear();
            }
            Op::Stored { at, mark } => {
                self.resolve_file(at)?.mark.get_or_insert(*mark);
            }
            Op::Commit { .. } | Op::Bytes { .. } => {}
        }
        Some(())
    }

    /// Resolves the directory at `at`, which an operation gives a number.
    fn resolve_directory(
        &mut self,
        at: &DirKey<'_>,
        tree_name: Option<&[u8]>,
    ) -> Option<NumberedDir> {
        if let NumberedDir::InTree { prefix, level } = self.dirs_by_number.get(&at.dir)? {
            return Some(NumberedDir::InTree {
                prefix: step::target(prefix, &at.key, *level)?.key,
                level: level.after(&at.key),
            });
        }
        let (_, node) = self.resolve_entry(at)?;
        if at.dir == journal::ROOT && tree_name == Some(&*at.key) {
            self.tree = Some(node);
            return Some(NumberedDir::InTree { prefix: Vec::new(), level: TreeLevel::Root });
        }
        Some(NumberedDir::Bucket(node))
    }

    fn is_in_key_tree(&self, at: &DirKey<'_>) -> bool {
        matches!(self.dirs_by_number.get(&at.dir), Some(NumberedDir::InTree { .. }))
    }

    /// Returns the slot of `at`. Both names of a key in a key tree (`p`, `p%`) have the same one.
    fn resolve_slot(&mut self, at: &DirKey<'_>) -> Option<SlotId> {
        let (dir, key) = match self.dirs_by_number.get(&at.dir)? {
            NumberedDir::Bucket(dir) => (*dir, at.key.to_vec()),
            NumberedDir::InTree { prefix, level } => {
                let target = step::target(prefix, &at.key, *level)?;
                if target.is_directory {
                    return None;
                }
                (self.tree?, target.key)
            }
        };
        if let Some(&slot) = self.nodes[dir].slots.get(&key) {
            return Some(slot);
        }
        self.nodes[dir].slots.insert(key.clone(), self.slots.len());
        self.slots.push(Slot { dir, key, before: None, after: None, history: Vec::new() });
        Some(self.slots.len() - 1)
    }

    /// Returns the slot of `at` and its node. An entry that no operation has put there is the
    /// base's.
    fn resolve_entry(&mut self, at: &DirKey<'_>) -> Option<(SlotId, NodeId)> {
        let slot = self.resolve_slot(at)?;
        let dir = self.slots[slot].dir;
        let is_in_base = dir == ROOT || self.nodes[dir].origin.is_some();
        if is_in_base && self.slots[slot].history.is_empty() {
            let kind = if self.tree == Some(dir) { NodeKind::File } else { NodeKind::Directory };
            let node = self.add_node(kind, Some(slot));
            self.slots[slot].before = Some(node);
            self.set_entry(slot, Some(node));
        }
        self.slots[slot].after.map(|node| (slot, node))
    }

    /// Returns the node at `at` for an operation that applies only to files, and marks it as one.
    fn resolve_file(&mut self, at: &DirKey<'_>) -> Option<&mut NetNode<'a>> {
        let (_, node) = self.resolve_entry(at)?;
        let node = &mut self.nodes[node];
        node.kind = NodeKind::File;
        Some(node)
    }

    fn create(&mut self, at: &DirKey<'_>, kind: NodeKind) -> Option<()> {
        let slot = self.resolve_slot(at)?;
        let node = self.add_node(kind, None);
        self.inherit_lease(node, slot);
        self.set_entry(slot, Some(node));
        Some(())
    }

    /// Passes the lease of the file at `slot` to `node`, which replaces the file.
    fn inherit_lease(&mut self, node: NodeId, slot: SlotId) {
        let Slot { dir, after, .. } = self.slots[slot];
        if self.tree != Some(dir) {
            return;
        }
        let Some(old) = after else {
            return;
        };
        let replaced = &mut self.nodes[old];
        let may_have_lease = replaced.origin.is_some() || replaced.sequence.is_some();
        let earlier_donors = mem::take(&mut replaced.lease_donors);
        let donors = &mut self.nodes[node].lease_donors;
        if may_have_lease {
            donors.push(old);
        }
        donors.extend(earlier_donors);
    }

    fn add_node(&mut self, kind: NodeKind, origin: Option<SlotId>) -> NodeId {
        self.nodes.push(NetNode {
            kind,
            origin,
            place: None,
            mark: None,
            edits: Vec::new(),
            sequence: None,
            lease_donors: Vec::new(),
            slots: BTreeMap::new(),
        });
        self.nodes.len() - 1
    }

    fn set_entry(&mut self, slot: SlotId, node: Option<NodeId>) {
        self.slots[slot].after = node;
        if let Some(node) = node {
            self.slots[slot].history.push(node);
        }
    }

    /// Sets the place of each node that can be reached from the root, and empties all other
    /// buckets. A node is the `after` of at most one slot, so the walk ends.
    fn place_nodes(&mut self) {
        let mut todo: Vec<SlotId> = self.nodes[ROOT].slots.values().copied().collect();
        while let Some(slot) = todo.pop() {
            if let Some(node) = self.slots[slot].after {
                self.nodes[node].place = Some(slot);
                todo.extend(self.nodes[node].slots.values());
            }
        }
        for slot in &mut self.slots {
            if slot.dir != ROOT && self.nodes[slot.dir].place.is_none() {
                slot.after = None;
            }
        }
    }

    /// Makes one bucket of a removed bucket and a new one at its place, and fills `top_down`.
    fn join_recreated_buckets(&mut self) {
        let mut todo: Vec<SlotId> = self.nodes[ROOT].slots.values().copied().collect();
        while let Some(slot) = todo.pop() {
            if let (Some(old), Some(new)) = (self.slots[slot].before, self.slots[slot].after)
                && self.is_removed_bucket(old)
                && self.nodes[new].kind == NodeKind::Directory
                && self.nodes[new].origin.is_none()
            {
                self.move_entries(new, old);
                self.nodes[old].sequence = self.nodes[new].sequence;
                self.nodes[old].place = self.nodes[new].place.take();
                self.slots[slot].after = Some(old);
            }
            self.top_down.push(slot);
            if let Some(node) = self.slots[slot].after {
                todo.extend(self.nodes[node].slots.values());
            }
        }
    }

    /// Moves the entries of the new bucket `from` to the emptied bucket `to`.
    fn move_entries(&mut self, from: NodeId, to: NodeId) {
        for (key, slot) in mem::take(&mut self.nodes[from].slots) {
            let joined_slot = *self.nodes[to].slots.entry(key).or_insert(slot);
            let after = self.slots[slot].after.take();
            let history = mem::take(&mut self.slots[slot].history);
            self.slots[joined_slot].dir = to;
            self.slots[joined_slot].after = after;
            self.slots[joined_slot].history.extend(history);
            if let Some(node) = after {
                self.nodes[node].place = Some(joined_slot);
            }
        }
    }
}
