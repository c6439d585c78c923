//! The deleted keys of a directory: a prefix-compressed sorted set.
//!
//! Keys that are deleted together are usually adjacent and share a prefix. They are stored in
//! blocks, in which each key after the first is front-coded: the length of the prefix shared with
//! the previous key, the length of the suffix (both as `varint`), and the suffix. A key takes about
//! 10 bytes instead of 130 in a `BTreeSet`. Only the keys come from a database, so the encoding is
//! trusted.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::value::codec::varint;

/// The maximum number of keys in a block. A lookup reads all of them.
const MAX_KEYS: usize = 64;
/// A block with this many bytes after its first key is full. This matters for long keys.
const MAX_BYTES: usize = 4096;

/// A set of keys.
#[derive(Debug, Clone, Default)]
pub struct Whiteouts {
    /// The blocks, by their first keys. All keys of a block come before the first of the next.
    blocks: BTreeMap<Box<[u8]>, Block>,
}

#[derive(Debug, Clone)]
struct Block {
    /// The keys after the first.
    rest: Vec<u8>,
    /// The number of keys, including the first.
    count: usize,
    last_key: Vec<u8>,
}

impl Whiteouts {
    /// Returns true if the set is empty.
    pub fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    /// Returns true if the set contains `key`.
    pub fn contains(&self, key: &[u8]) -> bool {
        let Some((first, block)) = self.block_of(key) else {
            return false;
        };
        let mut keys = block.keys(first);
        while let Some(candidate) = keys.advance() {
            if candidate >= key {
                return candidate == key;
            }
        }
        false
    }

    /// Returns the block whose key range includes `key`.
    fn block_of(&self, key: &[u8]) -> Option<(&[u8], &Block)> {
        // Bulk deletions come in key order, and need no search.
        if key > &self.blocks.last_key_value()?.1.last_key[..] {
            return None;
        }
        let (first, block) = self.blocks.range::<[u8], _>(up_to(key)).next_back()?;
        (key <= &block.last_key[..]).then_some((first, block))
    }

    /// Adds `key`, if it is not there.
    pub fn insert(&mut self, key: &[u8]) {
        if let Some(last) = self.blocks.values_mut().next_back()
            && key > &last.last_key[..]
            && !last.is_full()
        {
            return last.push(key);
        }
        // The key goes into the block whose range includes it; otherwise into the previous or the
        // next block, if that is not full; otherwise into a new block.
        let previous_block = self.blocks.range_mut::<[u8], _>(up_to(key)).next_back();
        let mut target = None;
        if let Some((first, block)) = previous_block {
            if key <= &block.last_key[..] {
                target = Some(first.clone());
            } else if !block.is_full() {
                return block.push(key);
            } else {
                block.rest.shrink_to_fit();
            }
        }
        if target.is_none() {
            let next =
                self.blocks.range::<[u8], _>((Bound::Excluded(key), Bound::Unbounded)).next();
            target = next.filter(|(_, block)| !block.is_full()).map(|(first, _)| first.clone());
        }
        match target {
            Some(first) => self.rebuild_block(&first, |keys| {
                if let Err(at) = keys.binary_search_by(|candidate| candidate[..].cmp(key)) {
                    keys.insert(at, key.to_vec());
                }
            }),
            None => {
                self.blocks.insert(key.into(), Block::of(key));
            }
        }
    }

    /// Removes `key`, if it is there.
    pub fn remove(&mut self, key: &[u8]) {
        if let Some((first, _)) = self.block_of(key) {
            let first = first.to_owned();
            self.rebuild_block(&first, |keys| keys.retain(|candidate| candidate != key));
        }
    }

    /// Rebuilds the block with this first key. `change` must leave its keys in order, and between
    /// the keys of the neighbouring blocks. A full block becomes two.
    fn rebuild_block(&mut self, first: &[u8], change: impl FnOnce(&mut Vec<Vec<u8>>)) {
        let Some(block) = self.blocks.remove(first) else {
            return;
        };
        let mut keys = block.keys(first).collect();
        change(&mut keys);
        if keys.is_empty() {
            return;
        }
        let block_len = if block.is_full() { keys.len().div_ceil(2) } else { keys.len() };
        for part in keys.chunks(block_len) {
            let mut keys = part.iter();
            if let Some(first) = keys.next() {
                let mut block = Block::of(first);
                for key in keys {
                    block.push(key);
                }
                self.blocks.insert(first[..].into(), block);
            }
        }
    }

    /// Returns the keys from `from` on, in order.
    pub fn range<'a>(&'a self, from: Bound<&[u8]>) -> impl Iterator<Item = Vec<u8>> + use<'a> {
        let start = match from {
            Bound::Included(key) | Bound::Excluded(key) => self.block_of(key),
            Bound::Unbounded => None,
        };
        let blocks = match start {
            Some((first, _)) => (Bound::Included(first), Bound::Unbounded),
            None => (from, Bound::Unbounded),
        };
        let blocks = self.blocks.range::<[u8], _>(blocks);
        let from = from.map(<[u8]>::to_vec);
        blocks.flat_map(|(first, block)| block.keys(first)).skip_while(move |key| match &from {
            Bound::Included(from) => key < from,
            Bound::Excluded(from) => key <= from,
            Bound::Unbounded => false,
        })
    }
}

impl Block {
    fn of(first: &[u8]) -> Block {
        Block { rest: Vec::new(), count: 1, last_key: first.to_vec() }
    }

    fn is_full(&self) -> bool {
        self.count >= MAX_KEYS || self.rest.len() >= MAX_BYTES
    }

    /// Adds `key`, which comes after all others.
    fn push(&mut self, key: &[u8]) {
        let shared_len = self.last_key.iter().zip(key).take_while(|(a, b)| a == b).count();
        let suffix = &key[shared_len..];
        varint::put(&mut self.rest, shared_len as u64);
        varint::put(&mut self.rest, suffix.len() as u64);
        self.rest.extend_from_slice(suffix);
        self.last_key.truncate(shared_len);
        self.last_key.extend_from_slice(suffix);
        self.count += 1;
    }

    /// Iterates over the keys of this block, whose first key is `first`.
    fn keys(&self, first: &[u8]) -> Keys<'_> {
        Keys { key: first.to_vec(), rest: &self.rest, started: false }
    }
}

/// The keys of a block.
struct Keys<'a> {
    key: Vec<u8>,
    /// The encoded keys after `key`.
    rest: &'a [u8],
    /// True once the first key was returned.
    started: bool,
}

impl Keys<'_> {
    /// Like `next`, without a copy.
    fn advance(&mut self) -> Option<&[u8]> {
        if self.started {
            if self.rest.is_empty() {
                return None;
            }
            let shared_len = varint::take(&mut self.rest).unwrap_or(0) as usize;
            let len = varint::take(&mut self.rest).unwrap_or(0) as usize;
            let (suffix, rest) = self.rest.split_at(len);
            self.key.truncate(shared_len);
            self.key.extend_from_slice(suffix);
            self.rest = rest;
        }
        self.started = true;
        Some(&self.key)
    }
}

impl Iterator for Keys<'_> {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        self.advance().map(<[u8]>::to_vec)
    }
}

fn up_to(key: &[u8]) -> (Bound<&[u8]>, Bound<&[u8]>) {
    (Bound::Unbounded, Bound::Included(key))
}

#[cfg(test)]
mod tests;
