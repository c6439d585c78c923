//! Random histories with a backup, and random losses.

use std::collections::BTreeSet;
use std::fs;

use super::super::workloads::distance;
use super::super::{Database, PAGE, bucket, put, split_path};
use super::id;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::{Edit, Node, Oracle, Rng, Tree};

/// The buckets have the same IDs, so that only the values tell their pages apart.
const BUCKETS: [&str; 4] = ["orders", "tenants/a", "tenants/b", "users"];
const MAX_ID: usize = 150;

/// A database with a backup, before its damage.
struct History {
    db: Database,
    backup: Tree,
    truth: Tree,
    /// The path of a bucket, a key and a value, for each value that was ever stored.
    stored: BTreeSet<[Vec<Vec<u8>>; 2]>,
}

/// Returns a transaction on a single bucket, whose pages do not depend on the order of a Go map.
fn transaction(path: &str, ids: impl Iterator<Item = usize>, rng: &mut Rng) -> Vec<Edit> {
    let edit = |number: usize| {
        let key = id(number as u64);
        if rng.one_in(4) {
            return Edit::Delete { path: split_path(path), key: key.into() };
        }
        let width = rng.range(20, 90);
        put(path, &key, &format!("{:width$}", rng.next()))
    };
    ids.map(edit).collect()
}

fn random_transactions(count: usize, rng: &mut Rng) -> Vec<Vec<Edit>> {
    let one = |_| {
        let (path, first, len) = (*rng.pick(&BUCKETS), rng.below(MAX_ID + 20), rng.range(1, 6));
        transaction(path, first..first + len, rng)
    };
    (0..count).map(one).collect()
}

impl History {
    fn new(rng: &mut Rng) -> History {
        let db = if rng.one_in(2) { Database::new() } else { Database::without_freelist() };
        History::of(db, rng)
    }

    fn of(db: Database, rng: &mut Rng) -> History {
        let commit = |script: &[Vec<Edit>]| {
            Oracle::shared().edit(&db.directory.join("db"), script, db.options).unwrap();
        };
        let mut early = vec![vec![bucket("tenants")]];
        for path in BUCKETS {
            early.push([vec![bucket(path)], transaction(path, 0..MAX_ID, rng)].concat());
        }
        early.extend(random_transactions(20, rng));
        commit(&early);
        if rng.one_in(2) {
            db.back_up();
        } else {
            db.back_up_compacted();
        }
        let late = random_transactions(20, rng);
        commit(&late);

        let stored = early.iter().chain(&late).flatten().filter_map(|edit| match edit {
            Edit::Put { path, key, value } => {
                Some([path.clone(), vec![key.clone(), value.clone()]])
            }
            _ => None,
        });
        let (backup, truth) = (db.content("backup"), db.content("db"));
        History { backup, truth, stored: stored.collect(), db }
    }

    /// Returns the first key and the page of each leaf of the bucket at `path`.
    fn leaves(&self, path: &str) -> Vec<(Vec<u8>, u64)> {
        let state = self.db.state();
        let mut bucket = state.root();
        for name in split_path(path) {
            bucket = bucket.bucket(&name).unwrap().unwrap();
        }
        let elements = bucket.iter().map(Result::unwrap);
        let mut leaves: Vec<_> =
            elements.map(|it| (it.key.to_vec(), state.pgid_at(it.offset))).collect();
        leaves.dedup_by_key(|(_, pgid)| *pgid);
        leaves
    }
}

// Proves R720, R721.
#[test]
fn lost_leaves_get_exactly_the_keys_of_the_backup() {
    let mut differing = 0;
    seeded(0x6261_636b_7570, 40, |_, rng| {
        let history = History::new(rng);
        let mut expected = history.truth.clone();
        let (mut lost_pages, mut restored_keys) = (Vec::new(), 0);
        for path in BUCKETS {
            let leaves = history.leaves(path);
            let old = &history.backup.bucket(&split_path(path)).unwrap().nodes;
            let new = &mut expected.bucket_mut(&split_path(path)).unwrap().nodes;
            let chosen = rng.below(leaves.len());
            for index in (0..leaves.len()).filter(|&index| index == chosen || rng.one_in(10)) {
                let is_lost = |key: &Vec<u8>| {
                    *key >= leaves[index].0 && leaves.get(index + 1).is_none_or(|it| *key < it.0)
                };
                new.retain(|key, _| !is_lost(key));
                for (key, node) in old.iter().filter(|(key, _)| is_lost(key)) {
                    new.insert(key.clone(), node.clone());
                    restored_keys += 1;
                }
                lost_pages.push(leaves[index].1);
            }
        }
        lost_pages.into_iter().for_each(|pgid| history.db.lose(pgid));

        let (output, saved) = history.db.salvage_with_backup();
        expected.assert_same(&saved, "the salvage");
        assert!(output.text().contains(&format!(" {restored_keys} from the backup,")), "{output}");
        let ranges = history.db.ranges_from_backup();
        assert_eq!(ranges.iter().flat_map(|it| it["keys"].as_u64()).sum::<u64>(), restored_keys);
        differing += usize::from(distance(&expected, &history.truth) > 0);
    });
    assert_floor("backups that differ in a lost range", differing, Floor { quick: 2, full: 20 });
}

#[test]
fn moved_keys_do_not_let_the_backup_spoil_an_exact_salvage() {
    let mut exact = 0;
    seeded(0x006d_6f76_6564, 24, |_, rng| {
        let History { db, truth, .. } = History::of(Database::new(), rng);
        let source = rng.below(BUCKETS.len());
        let target = BUCKETS[(source + 1 + rng.below(BUCKETS.len() - 1)) % BUCKETS.len()];
        let source = split_path(BUCKETS[source]);
        let nodes = truth.bucket(&source).unwrap().nodes.iter();
        let (mut puts, mut deletions) = (Vec::new(), Vec::new());
        for (key, node) in nodes.skip(rng.below(40)).take(rng.range(20, 80)) {
            let Node::Value(value) = node else { continue };
            puts.push(Edit::Put {
                path: split_path(target),
                key: key.clone(),
                value: value.clone(),
            });
            deletions.push(Edit::Delete { path: source.clone(), key: key.clone() });
        }
        db.commit(puts);
        db.commit(deletions);
        let truth = db.content("db");
        db.lose(db.root_of(target));

        db.boltfs("salvage db alone");
        if distance(&db.content("alone"), &truth) == 0 {
            truth.assert_same(&db.salvage_with_backup().1, "the salvage");
            exact += 1;
        }
    });
    assert_floor("exact salvages without the backup", exact, Floor { quick: 1, full: 12 });
}

#[test]
fn a_bucket_with_an_own_leaf_as_its_top_page_is_no_worse_than_in_the_backup() {
    let mut exact = 0;
    seeded(0x0073_7461_6c65, 24, |_, rng| {
        let history = History::of(Database::new(), rng);
        let path = *rng.pick(&BUCKETS);
        let old = history.backup.bucket(&split_path(path)).unwrap();
        let new = history.truth.bucket(&split_path(path)).unwrap();
        // A leaf has a home only if the backup has one of its pairs.
        let mut leaves = history.leaves(path);
        leaves.retain(|(first_key, _)| old.nodes.get(first_key) == new.nodes.get(first_key));
        history.db.make_stale(history.db.root_of(path), rng.pick(&leaves).1);

        let (output, saved) = history.db.salvage_with_backup();
        let wrong = distance(&saved, &history.truth);
        assert!(wrong <= distance(old, new), "{wrong} wrong keys: {output}");
        exact += usize::from(wrong == 0);
    });
    assert_floor("exact salvages", exact, Floor { quick: 0, full: 6 });
}

#[test]
fn any_lost_pages_give_no_key_the_value_of_another_bucket() {
    let (mut wrong, mut wrong_in_backup) = (0, 0);
    seeded(0x0068_6f6d_6573, 60, |_, rng| {
        let history = History::new(rng);
        let mut bytes = history.db.bytes();
        let used = history.db.state().meta().hwm as usize;
        // bbolt reuses the lowest pages first, so a run at the start takes the upper levels of the tree.
        let run = if rng.one_in(2) { 0 } else { rng.below(used) };
        let scattered: Vec<_> = (0..used).filter(|_| rng.one_in(12)).collect();
        for pgid in (run..used.min(run + rng.range(1, 12))).chain(scattered) {
            bytes[pgid * PAGE..][..PAGE].fill(0);
        }
        fs::write(history.db.directory.join("db"), bytes).unwrap();

        let output = history.db.boltfs("salvage db saved --from backup");
        let saved = history.db.content("saved");
        let is_exact = distance(&saved, &history.truth) == 0;
        assert!(output.code() == Some(1) || (output.code() == Some(0) && is_exact), "{output}");
        assert_eq!(saved.bucket_paths(), history.truth.bucket_paths(), "{output}");
        for path in saved.bucket_paths() {
            for (key, node) in &saved.bucket(&path).unwrap().nodes {
                if let Node::Value(value) = node {
                    let pair = [path.clone(), vec![key.clone(), value.clone()]];
                    assert!(history.stored.contains(&pair), "never stored: {pair:?}\n{output}");
                }
            }
        }
        wrong += distance(&saved, &history.truth);
        wrong_in_backup += distance(&history.backup, &history.truth);
    });
    assert!(
        wrong * 2 < wrong_in_backup,
        "{wrong} wrong keys, and {wrong_in_backup} in the backups"
    );
}
