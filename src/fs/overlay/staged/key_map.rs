//! A sorted map for the staged entries of a directory.
//!
//! Bulk edits come in key order. A `BTreeMap` would search from its root for each of them, and leave
//! its nodes half empty. Here they are appended to the last of several sorted blocks.

use std::collections::BTreeMap;
use std::mem;
use std::ops::Bound;

use super::key::Key;

/// The maximum number of entries in a block.
const BLOCK_LEN: usize = 64;

/// Entries in key order.
type Block<V> = Vec<(Key, V)>;

/// A map from keys to values.
///
/// Invariant: a key is in the first block whose limit is not below it, and in `last` if there is no
/// such block. Only `last` can be empty.
#[derive(Debug, Clone)]
pub(super) struct KeyMap<V> {
    by_limit: BTreeMap<Key, Block<V>>,
    last: Block<V>,
}

impl<V> Default for KeyMap<V> {
    fn default() -> Self {
        KeyMap::new()
    }
}

impl<V> KeyMap<V> {
    /// Creates an empty map.
    pub const fn new() -> Self {
        KeyMap { by_limit: BTreeMap::new(), last: Vec::new() }
    }

    /// Returns the value of `key`.
    pub fn get(&self, key: &[u8]) -> Option<&V> {
        let block = self.block_of(key).map_or(&self.last, |(_, block)| block);
        search(block, key).ok().map(|index| &block[index].1)
    }

    /// Sets the value of `key`, and returns the old one.
    pub fn insert(&mut self, key: Key, value: V) -> Option<V> {
        let is_in_last = self.is_in_last(&key);
        let block = self.block_mut(&key);
        let index = match search(block, &key) {
            Ok(index) => return Some(mem::replace(&mut block[index].1, value)),
            Err(index) => index,
        };
        if block.len() < BLOCK_LEN {
            // Most staged directories have one entry.
            if block.is_empty() {
                block.reserve_exact(1);
            }
            block.insert(index, (key, value));
            return None;
        }
        // The upper part keeps the limit of the block. After an append, the lower part stays full.
        let lower_len = if is_in_last && index == BLOCK_LEN { BLOCK_LEN } else { BLOCK_LEN / 2 };
        let lower: Block<V> = block.drain(..lower_len).collect();
        self.by_limit.insert(lower[lower_len - 1].0.clone(), lower);
        self.insert(key, value)
    }

    /// Removes `key`, and returns its value.
    pub fn remove(&mut self, key: &[u8]) -> Option<V> {
        let block = self.block_mut(key);
        let (_, value) = block.remove(search(block, key).ok()?);
        if block.is_empty()
            && let Some((limit, _)) = self.block_of(key)
        {
            self.by_limit.remove(&limit.clone());
        }
        Some(value)
    }

    /// Returns the entries from `from` on, in key order.
    pub fn range<'a>(
        &'a self,
        from: Bound<&[u8]>,
    ) -> impl Iterator<Item = &'a (Key, V)> + use<'a, V> {
        let limited = self.by_limit.range::<[u8], _>((from, Bound::Unbounded));
        let mut blocks = limited.map(|(_, block)| block).chain([&self.last]);
        let first = blocks.next().map_or(&[][..], Vec::as_slice);
        let start = match from {
            Bound::Included(from) => first.partition_point(|(key, _)| **key < *from),
            Bound::Excluded(from) => first.partition_point(|(key, _)| **key <= *from),
            Bound::Unbounded => 0,
        };
        first[start..].iter().chain(blocks.flatten())
    }

    fn is_in_last(&self, key: &[u8]) -> bool {
        self.by_limit.last_key_value().is_none_or(|(limit, _)| *key > **limit)
    }

    /// Returns the block for `key` with its limit, unless that is the last block.
    fn block_of(&self, key: &[u8]) -> Option<(&Key, &Block<V>)> {
        if self.is_in_last(key) {
            return None;
        }
        self.by_limit.range::<[u8], _>(starting_at(key)).next()
    }

    fn block_mut(&mut self, key: &[u8]) -> &mut Block<V> {
        if self.is_in_last(key) {
            return &mut self.last;
        }
        let limited = self.by_limit.range_mut::<[u8], _>(starting_at(key)).next();
        limited.map_or(&mut self.last, |(_, block)| block)
    }
}

fn starting_at(key: &[u8]) -> (Bound<&[u8]>, Bound<&[u8]>) {
    (Bound::Included(key), Bound::Unbounded)
}

/// Returns the index of `key` in `block`, or else the index at which it belongs.
fn search<V>(block: &[(Key, V)], key: &[u8]) -> Result<usize, usize> {
    if block.last().is_none_or(|(last, _)| *key > **last) {
        return Err(block.len());
    }
    block.binary_search_by(|(candidate, _)| (**candidate).cmp(key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::splitmix::Rng;

    /// Returns keys in the order of `number`, with lengths on both sides of the inline limit.
    fn key_of(number: usize) -> Vec<u8> {
        format!("{number:06}{}", "x".repeat(number % 24)).into_bytes()
    }

    #[test]
    fn the_map_behaves_like_a_btree_map() {
        for seed in 0..12 {
            let mut rng = Rng::new(seed);
            let (mut map, mut model) = (KeyMap::default(), BTreeMap::new());
            // Runs in both directions fill and empty whole blocks.
            for run in 0..60 {
                let (start, step) = (rng.below(1500), 1 + rng.below(3));
                let mut numbers: Vec<_> = (start..).step_by(step).take(rng.below(300)).collect();
                if rng.below(3) == 0 {
                    numbers.reverse();
                }
                let is_removal = rng.below(5) < 2;
                for key in numbers.into_iter().map(key_of) {
                    assert_eq!(map.get(&key), model.get(&key));
                    if is_removal {
                        assert_eq!(map.remove(&key), model.remove(&key));
                    } else {
                        assert_eq!(map.insert(key.clone().into(), run), model.insert(key, run));
                    }
                }
                let limits = map.by_limit.keys().map(|limit| limit.to_vec());
                for key in limits.take(3).chain([key_of(rng.below(2500))]) {
                    for from in [Bound::Included(&key[..]), Bound::Excluded(&key), Bound::Unbounded]
                    {
                        let expected = model.range::<[u8], _>((from, Bound::Unbounded));
                        let found = map.range(from).map(|(key, value)| (&key[..], value));
                        assert!(found.eq(expected.map(|(key, value)| (&key[..], value))));
                    }
                }
                assert!(map.by_limit.values().all(|block| (1..=BLOCK_LEN).contains(&block.len())));
            }
        }
    }
}
