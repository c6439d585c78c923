//! Finds the places of a journal's net result in the database as it is now.

use super::net::{NetResult, NodeId, ROOT, SlotId};
use super::skipped::SkipReason;
use crate::fs::overlay::{FoundNode, Ino, Merged, NodeKind, Position, Staged};
use crate::fs::program::names::KeyKind;
use crate::fs::program::step;
use crate::fs::vfs::{Result, Vfs};

/// The counterpart in the database of a bucket of the journal.
#[derive(Clone)]
pub enum StoredBucket {
    /// This directory.
    At(Ino),
    /// None, because the journal creates the bucket.
    New,
    /// None: the database no longer has the bucket.
    Gone,
    /// Unknown, because the database cannot be read there.
    Unreadable(SkipReason),
}

/// The database, addressed by the places of a net result.
pub struct Database<'m> {
    vfs: &'m Vfs,
    net: &'m NetResult<'m>,
    /// An empty tree, so that lookups never see the edits of a trial.
    empty_staged: Staged,
    /// The counterpart of each node that is a bucket, indexed by [`NodeId`].
    pub buckets: Vec<StoredBucket>,
}

impl<'m> Database<'m> {
    /// Looks up each bucket of the base at its original path.
    pub fn new(vfs: &'m Vfs, net: &'m NetResult<'m>) -> Database<'m> {
        let mut database = Database {
            vfs,
            net,
            empty_staged: Staged::default(),
            buckets: vec![StoredBucket::New; net.nodes.len()],
        };
        database.buckets[ROOT] = StoredBucket::At(Ino::ROOT);
        for (id, node) in net.nodes.iter().enumerate() {
            if let Some(origin) = node.origin
                && node.kind == NodeKind::Directory
            {
                database.buckets[id] = match database.entry(origin) {
                    Ok(Some(found)) if found.kind == NodeKind::Directory => {
                        StoredBucket::At(found.ino)
                    }
                    Ok(_) => StoredBucket::Gone,
                    Err(reason) => StoredBucket::Unreadable(reason),
                };
            }
        }
        database
    }

    /// Returns the entry at `slot`.
    ///
    /// # Errors
    /// The database cannot be read there.
    pub fn entry(&self, slot: SlotId) -> Result<Option<FoundNode<'_>>, SkipReason> {
        let slot = &self.net.slots[slot];
        match &self.buckets[slot.dir] {
            StoredBucket::At(dir) => Ok(self.find(*dir, &slot.key)?),
            StoredBucket::New | StoredBucket::Gone => Ok(None),
            StoredBucket::Unreadable(reason) => Err(reason.clone()),
        }
    }

    fn find(&self, dir: Ino, key: &[u8]) -> Result<Option<FoundNode<'_>>> {
        let tree = self.vfs.merged(&self.empty_staged);
        if dir.is_in_key_tree() {
            return walk(tree, dir, &steps_to(tree, dir, key)?);
        }
        self.vfs.open_tree(dir, key)?;
        Ok(tree.find(dir, key)?)
    }

    /// Returns the `slots` at which the database has an empty bucket.
    pub fn empty_buckets(&self, slots: &[SlotId]) -> Vec<SlotId> {
        let tree = self.vfs.merged(&self.empty_staged);
        let is_empty_bucket = |&slot: &SlotId| match self.entry(slot) {
            Ok(Some(found)) if found.kind == NodeKind::Directory => tree
                .list(found.ino, Position::Start)
                .is_ok_and(|mut entries| entries.next().is_none()),
            _ => false,
        };
        slots.iter().copied().filter(is_empty_bucket).collect()
    }

    /// Returns the lease that the file `node` of a key tree has in the end; 0 for none.
    pub fn lease(&self, node: NodeId) -> u64 {
        std::iter::once(&node)
            .chain(&self.net.nodes[node].lease_donors)
            .filter_map(|&node| self.own_lease(node))
            .find(|&lease| lease != 0)
            .unwrap_or(0)
    }

    /// Returns the lease that the journal gives to the file `node`, or else its stored lease.
    fn own_lease(&self, node: NodeId) -> Option<u64> {
        let node = &self.net.nodes[node];
        if let Some(lease) = node.sequence {
            return Some(lease);
        }
        let origin = node.origin?;
        let stored = self.entry(origin).ok().flatten()?;
        let lease = self.vfs.merged(&self.empty_staged).lease(stored.ino);
        Some(lease.cast_unsigned())
    }

    /// Returns true if the bucket `node` has gained no key: the journal knows each of its current
    /// keys as an entry of the base.
    ///
    /// # Errors
    /// The bucket is damaged.
    pub fn has_only_known_keys(&self, node: NodeId) -> Result<bool> {
        let StoredBucket::At(dir) = self.buckets[node] else {
            return Ok(false);
        };
        let slots = &self.net.nodes[node].slots;
        let tree = self.vfs.merged(&self.empty_staged);
        for entry in tree.list(dir, Position::Start)? {
            let slot = slots.get(entry?.key);
            if slot.is_none_or(|&slot| self.net.slots[slot].before.is_none()) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the keys from the root down to `slot`, in the final state of the journal. A removed
    /// bucket has its path in the base.
    pub fn path(&self, slot: SlotId) -> Vec<Vec<u8>> {
        self.path_by(slot, |dir| {
            let dir = &self.net.nodes[dir];
            dir.place.or(dir.origin)
        })
    }

    /// Like [`path`](Self::path), in the base.
    pub fn path_in_base(&self, slot: SlotId) -> Vec<Vec<u8>> {
        self.path_by(slot, |dir| self.net.nodes[dir].origin)
    }

    fn path_by(&self, slot: SlotId, slot_of: impl Fn(NodeId) -> Option<SlotId>) -> Vec<Vec<u8>> {
        let mut path = Vec::new();
        let mut next = Some(slot);
        while let Some(slot) = next.map(|slot| &self.net.slots[slot]) {
            if self.net.tree == Some(slot.dir) {
                path.extend(self.steps(slot.dir, &slot.key).into_iter().rev());
            } else {
                path.push(slot.key.clone());
            }
            next = slot_of(slot.dir);
        }
        path.reverse();
        path
    }

    fn steps(&self, tree: NodeId, key: &[u8]) -> Vec<Vec<u8>> {
        let current = match self.buckets[tree] {
            StoredBucket::At(root) => steps_to(self.vfs.merged(&self.empty_staged), root, key).ok(),
            _ => None,
        };
        current.unwrap_or_else(|| step::to_key(key, KeyKind::Leaf, self.vfs.options.view.names))
    }
}

/// Returns the steps from `root` to the file that `key` has in a key tree, or would get. The file
/// is named `p`, or `p%` if a directory `p` exists.
///
/// # Errors
/// Damage on the way.
pub fn steps_to(tree: Merged<'_>, root: Ino, key: &[u8]) -> Result<Vec<Vec<u8>>> {
    let style = tree.base.view().names;
    let leaf_steps = step::to_key(key, KeyKind::Leaf, style);
    if walk(tree, root, &leaf_steps)?.is_some() {
        return Ok(leaf_steps);
    }
    let prefix_steps = step::to_key(key, KeyKind::Prefix, style);
    let mut directory_steps = leaf_steps.clone();
    if let Some(last) = directory_steps.last_mut() {
        last.push(b'/');
    }
    if walk(tree, root, &directory_steps)?.is_some() || walk(tree, root, &prefix_steps)?.is_some() {
        return Ok(prefix_steps);
    }
    Ok(leaf_steps)
}

/// Follows `steps` from `root`. Returns `None` if one of them is missing.
fn walk<'t>(tree: Merged<'t>, root: Ino, steps: &[Vec<u8>]) -> Result<Option<FoundNode<'t>>> {
    let mut found: Option<FoundNode<'t>> = None;
    for step in steps {
        found = tree.find(found.map_or(root, |dir| dir.ino), step)?;
        if found.is_none() {
            break;
        }
    }
    Ok(found)
}
