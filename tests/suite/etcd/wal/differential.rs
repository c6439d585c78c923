//! Random requests of every kind, without a server: the rebuild from pages and the comparison of
//! values are judged by a replay of the whole WAL, and that replay by the model.

mod member;

use std::collections::{BTreeMap, BTreeSet};

use boltfs::bolt::{Map, Snapshot};
use boltfs::datadir::rebuild::inspect::{Defect, inspect};
use boltfs::datadir::rebuild::report::Unproved;
use boltfs::datadir::rebuild::{JoinOptions, Rebuilder, Rebuilt};
use boltfs::etcd::mvcc::index::Index;
use boltfs::etcd::mvcc::record::Record;
use boltfs::etcd::wal::replay::ReplayLimit;

use self::member::{Member, PAGE, State, read_wal, write_content};
use super::history::clients::Words;
use crate::common::Rng;
use crate::common::rng::{Floor, assert_floor, seeded};

fn random_words(rng: &mut Rng) -> Words {
    let mut words = Words::new();
    words.random_values = *rng.pick(&[4, 30, 1000]);
    words
}

/// Returns the member's database with one to four random pages zeroed, but no meta page.
fn with_zeroed_pages(member: &Member, rng: &mut Rng) -> Map {
    let mut file = member.file.clone();
    for _ in 0..rng.range(1, 4) {
        let page = rng.range(2, file.len() / PAGE - 1);
        file[page * PAGE..][..PAGE].fill(0);
    }
    Map::from(file)
}

// Proves K43.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_exact_rebuild_equals_the_replay() {
    let mut damaged = 0;
    let mut exact = 0;
    seeded(0xc587_bca1_b2c2, 150, |_, rng| {
        let words = random_words(rng);
        let member = Member::random(&words, rng);
        for _ in 0..8 {
            let mut segment = member.wal_from(member.random_start(rng));
            if rng.one_in(10) {
                let at = rng.range(segment.len() / 4, segment.len() * 3 / 4);
                segment[at] ^= 0x55;
            }
            let wal = read_wal(&segment);
            let map = with_zeroed_pages(&member, rng);
            let rebuilder = Rebuilder::new(&map, &wal, &|| {});
            let Rebuilt { content, report, .. } =
                rebuilder.join(&wal, JoinOptions::up_to(member.last_entry()));
            if report.is_exact() {
                let rebuilt = State::of(&write_content(&content).snapshot());
                assert_eq!(rebuilt, member.replayed, "{:?}", wal.range());
            }
            if inspect(&map, member.root, &wal, &|| {}).is_some() {
                damaged += 1;
                exact += usize::from(report.is_exact());
            }
        }
    });
    assert_floor("damaged databases", damaged, Floor { quick: 25, full: 250 });
    assert_floor(
        "exact rebuilds, in percent",
        exact * 100 / damaged.max(1),
        Floor { quick: 15, full: 30 },
    );
}

#[test]
fn entries_before_a_leader_snapshot_do_not_prove_an_empty_start() {
    seeded(0xbabf_93e1_51da, 20, |_, rng| {
        let member = Member::random(&random_words(rng), rng);
        let segment = member.wal_with_leader_snapshot(member.last_entry() / 2);
        let wal = read_wal(&segment);
        let no_pages = Map::from(vec![0; member.file.len()]);
        let rebuilder = Rebuilder::new(&no_pages, &wal, &|| {});
        let rebuilt = rebuilder.join(&wal, JoinOptions::up_to(member.last_entry()));
        assert!(!rebuilt.report.is_exact(), "{:?}", rebuilt.report);
    });
}

// Proves K40.
#[test]
fn a_changed_value_is_found_and_an_intact_one_is_not_reported() {
    let mut changed = 0;
    let mut found = 0;
    seeded(0x0e6f_1c55_30a0, 100, |_, rng| {
        let words = random_words(rng);
        let member = Member::random(&words, rng);
        for _ in 0..8 {
            let first = member.random_start(rng);
            let segment = member.wal_from(first);
            let wal = read_wal(&segment);
            let defect =
                |file: &[u8]| inspect(&Map::from(file.to_vec()), member.root, &wal, &|| {});
            assert_eq!(defect(&member.file), None, "WAL from {first}");

            let start = member.revision_before(first);
            let is_of_wal = |(record, _): &&(Record<'_>, usize)| record.kv.create_revision > start;
            let values = member.values();
            let values: Vec<_> = values.iter().filter(is_of_wal).collect();
            if values.is_empty() {
                continue;
            }
            let (record, offset) = rng.pick(&values);
            let mut file = member.file.clone();
            file[*offset] ^= 0x20;
            let is_found = matches!(defect(&file), Some(Defect::Write(_)));
            if first == 1 {
                // A whole WAL reveals every changed value.
                assert!(is_found, "{record:?}");
            } else {
                changed += 1;
                found += usize::from(is_found);
            }
        }
    });
    assert_floor(
        "changed values with a WAL that lacks its start",
        changed,
        Floor { quick: 25, full: 250 },
    );
    assert_floor(
        "changes found, in percent",
        found * 100 / changed.max(1),
        Floor { quick: 60, full: 80 },
    );
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_state_without_doubtful_keys_is_one_that_the_member_had() {
    let mut cuts = 0;
    let mut with_base = 0;
    seeded(0x2f90_70d9_e8a1, 150, |_, rng| {
        let words = random_words(rng);
        let member = Member::random(&words, rng);
        let database_at = |entry, revision| member.database_at(ReplayLimit { entry, revision });
        for _ in 0..8 {
            let first = member.random_start(rng);
            let last = rng.range(first, member.last_entry() as usize);
            let segment = member.wal_between(first, last);
            let wal = read_wal(&segment);
            let map = with_zeroed_pages(&member, rng);
            let base = database_at(Some(rng.range(1, last) as u64), None);
            let options = JoinOptions {
                base: rng.one_in(2).then_some(&base),
                ..JoinOptions::up_to(last as u64)
            };
            let rebuilt = Rebuilder::new(&map, &wal, &|| {}).join(&wal, options);
            let report = &rebuilt.report;
            let is_about_later_writes =
                |doubt: &Unproved| matches!(doubt, Unproved::Hole { .. } | Unproved::LaterRecords);
            if report.doubtful.is_empty()
                && report.missing.is_empty()
                && report.unproved.iter().all(is_about_later_writes)
            {
                let own = State::of(&write_content(&rebuilt.content).snapshot());
                let truth = State::of(&database_at(None, Some(rebuilt.revision)));
                assert_eq!(own.keys, truth.keys, "WAL {first} to {last}: {report:?}");
                cuts += usize::from(report.cut.is_some());
                with_base += usize::from(rebuilt.has_base);
            }
        }
    });
    assert_floor("states that stop before a hole", cuts, Floor { quick: 1, full: 30 });
    assert_floor("states that start from a snapshot", with_base, Floor { quick: 1, full: 30 });
}

/// Returns the value of each live key.
fn values(database: &Snapshot) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let index = Index::latest(database).unwrap();
    let live = index.iter(database);
    live.map(|kv| (kv.key.to_vec(), kv.value.to_vec())).collect()
}

/// Returns the keys of `truth` or `rebuilt` that lack their true value in `rebuilt`.
fn wrong_keys(truth: &Snapshot, rebuilt: &Rebuilt<'_>) -> BTreeSet<Vec<u8>> {
    let truth = values(truth);
    let own = values(&write_content(&rebuilt.content).snapshot());
    let keys = truth.keys().chain(own.keys());
    keys.filter(|key| truth.get(*key) != own.get(*key)).cloned().collect()
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn most_keys_are_right_after_a_gap_although_requests_conflict() {
    let mut written = 0;
    let mut wrong_after_gap = 0;
    let mut wrong_after_lost_pages = 0;
    seeded(0x51c3_77aa_09d4, 150, |_, rng| {
        let words = random_words(rng);
        let member = Member::random(&words, rng);
        let database_at = |entry: usize| {
            member.database_at(ReplayLimit { entry: Some(entry as u64), revision: None })
        };
        let last = member.last_entry() as usize;
        let truth = database_at(last);
        let first = rng.range(last / 4, last / 2);
        let base = database_at(rng.range(1, first - 5));
        let segment = member.wal_from(first);
        let wal = read_wal(&segment);
        let options = JoinOptions { base: Some(&base), ..JoinOptions::up_to(last as u64) };
        let no_pages = Map::from(Vec::new());
        let rebuilt = Rebuilder::new(&no_pages, &wal, &|| {}).join(&wal, options);
        // Only the keys that have changed within the WAL can be recovered.
        let before = values(&database_at(first - 1));
        let after = values(&truth);
        let keys: BTreeSet<_> = before.keys().chain(after.keys()).collect();
        let has_changed = |key: &[u8]| before.get(key) != after.get(key);
        written += keys.iter().filter(|key| has_changed(key)).count();
        let wrong = wrong_keys(&truth, &rebuilt);
        wrong_after_gap += wrong.iter().filter(|key| has_changed(key)).count();

        for _ in 0..4 {
            let map = with_zeroed_pages(&member, rng);
            let options = JoinOptions::up_to(last as u64);
            let rebuilt = Rebuilder::new(&map, &wal, &|| {}).join(&wal, options);
            wrong_after_lost_pages += wrong_keys(&truth, &rebuilt).len();
        }
    });
    println!("{wrong_after_lost_pages} keys are wrong after lost pages");
    assert_floor("keys written after a gap", written, Floor { quick: 100, full: 1000 });
    // Many of these random compares fail, or name a value that was written in the gap.
    let right = (written - wrong_after_gap) * 100 / written.max(1);
    assert_floor("right keys, in percent", right, Floor { quick: 55, full: 72 });
}
