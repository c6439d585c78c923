//! Tests `Whiteouts` against a `BTreeSet`.

use std::collections::BTreeSet;

use super::*;
use crate::splitmix::Rng;

impl Whiteouts {
    /// Asserts the invariants of the blocks and returns their size in bytes.
    fn verify(&self) -> usize {
        let mut bytes = 0;
        let mut previous_last: Option<Vec<u8>> = None;
        for (first, block) in &self.blocks {
            let keys: Vec<_> = block.keys(first).collect();
            assert_eq!(keys[0], **first);
            assert_eq!(keys.last(), Some(&block.last_key));
            assert_eq!(keys.len(), block.count);
            assert!(block.count <= MAX_KEYS);
            assert!(keys.is_sorted_by(|a, b| a < b));
            assert!(previous_last.is_none_or(|last| last < keys[0]));
            previous_last = Some(block.last_key.clone());
            let own = first.len() + block.rest.capacity() + block.last_key.capacity();
            bytes += own + size_of::<(Box<[u8]>, Block)>();
        }
        bytes
    }
}

/// Returns a random key: sequential, with a long shared prefix, or unrelated to the others.
fn key(rng: &mut Rng) -> Vec<u8> {
    let n = rng.below(700);
    match rng.below(4) {
        0 => format!("key-{n:08}").into_bytes(),
        1 => vec![b'a'; n],
        2 => [&[b'z'; 3000][..], &n.to_be_bytes()].concat(),
        _ => (0..1 + rng.below(3)).map(|_| rng.below(256) as u8).collect(),
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn whiteouts_behave_like_a_btree_set() {
    for seed in 0..6 {
        let mut rng = Rng::new(seed + 1);
        let mut set = Whiteouts::default();
        let mut model = BTreeSet::new();
        for step in 0..1500 {
            let key = key(&mut rng);
            // Insertions dominate at first, and removals later.
            if rng.below(1500) > step {
                set.insert(&key);
                model.insert(key);
            } else {
                set.remove(&key);
                model.remove(&key);
            }
            let probe = self::key(&mut rng);
            assert_eq!(set.contains(&probe), model.contains(&probe), "seed {seed}");
            if step % 50 != 0 {
                continue;
            }
            set.verify();
            let ends = [Bound::Included(&probe[..]), Bound::Excluded(&probe)];
            for from in ends.into_iter().chain([Bound::Unbounded]) {
                let expected = model.range::<[u8], _>((from, Bound::Unbounded));
                assert!(set.range(from).eq(expected.cloned()), "seed {seed}");
            }
        }
    }
}

#[test]
fn removed_keys_are_absent() {
    let keys: Vec<_> = (0..1000_u32).map(u32::to_be_bytes).collect();
    let mut set = Whiteouts::default();
    keys.iter().for_each(|key| set.insert(key));
    for (n, key) in keys.iter().enumerate() {
        assert!(set.contains(key));
        set.remove(key);
        set.remove(key);
        assert!(!set.contains(key));
        assert_eq!(set.range(Bound::Unbounded).count(), keys.len() - n - 1);
        set.verify();
    }
    assert!(set.blocks.is_empty());
}

/// Adjacent keys share their blocks, in any order of insertion.
#[test]
#[ignore = "slow: scripts/test --all"]
fn keys_take_little_memory() {
    let keys: Vec<_> = (0..20_000).map(|n| format!("key-{n:08}")).collect();
    let scattered = (0..keys.len()).map(|n| n * 7919 % keys.len());
    let orders: [(&str, Box<dyn Iterator<Item = usize>>, usize); 3] = [
        ("a listing's", Box::new(0..keys.len()), 8),
        ("backwards", Box::new((0..keys.len()).rev()), 16),
        ("none", Box::new(scattered), 16),
    ];
    for (what, order, max_bytes) in orders {
        let mut set = Whiteouts::default();
        order.for_each(|n| set.insert(keys[n].as_bytes()));
        let each = set.verify() as f64 / keys.len() as f64;
        assert!(each < max_bytes as f64, "{what}: {each} bytes a key");
    }
}
