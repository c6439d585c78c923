//! Every revision that is rebuilt as certain equals the model, and most revisions are certain.

use std::collections::BTreeMap;

use boltfs::etcd::mvcc::history::{UNORDERED_SUB, is_guess};
use boltfs::etcd::mvcc::record::{KeyValue, Record};
use boltfs::etcd::wal::history::{RebuiltRevisions, Requests};
use boltfs::etcd::wal::request::{KeyRange, Operation};

use super::clients::{Clients, Words};
use super::model::{Model, single_key, state_at};
use crate::common::Rng;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::etcd::support::data_dirs::WalSpan::{self, Recent, Whole};

/// Counts compacted revisions in the WAL, and those of them that were rebuilt as certain.
#[derive(Debug, Default)]
struct Share {
    certain: usize,
    all: usize,
}

impl Share {
    #[track_caller]
    fn assert_percent_at_least(&self, floor: Floor) {
        println!("{} of {} revisions are certain", self.certain, self.all);
        assert_floor("certain revisions, in percent", self.certain * 100 / self.all.max(1), floor);
    }
}

/// Rebuilds the history from request `first` on, and compares it with the model.
fn check_rebuild<'a>(
    model: &'a Model<'a>,
    first: usize,
    compacted: i64,
    rng: &mut Rng,
    share: &mut Share,
) -> RebuiltRevisions<'a> {
    let (start, _) = model.wal[first];
    // etcd 3.4 drops the tombstones of the compact revision. A crash interrupts a compaction.
    let interrupted = rng.below(compacted as usize) as i64;
    let done = *rng.pick(&[compacted, compacted, compacted - 1, interrupted]);
    let stored = model.compact(compacted, done);
    let requests = Requests {
        encoded: model.wal[first..].iter().map(|(_, data)| &data[..]).collect(),
        starts_empty: first == 0,
        is_complete: true,
    };
    let rebuilt = RebuiltRevisions::new(model.database(stored.clone(), compacted), &requests);
    let mut shown: BTreeMap<_, _> = rebuilt.records.clone();
    shown.extend(stored.iter().map(|record| (record.key, record.kv)));
    let shown: Vec<_> = shown.into_iter().map(|(key, kv)| Record { key, kv }).collect();
    for record in shown.iter().filter(|record| !is_guess(record.key.revision)) {
        let main = record.key.revision.main;
        let sub = record.key.revision.sub;
        let is_original = |real: &Record<'_>| {
            real.key.revision.main == main
                && (real.key.revision.sub == sub || sub >= UNORDERED_SUB)
                && real.key.is_tombstone == record.key.is_tombstone
                && is_consistent(&record.kv, &real.kv)
        };
        let from = model.records.partition_point(|real| real.key.revision.main < main);
        assert!(model.records[from..].iter().any(is_original), "never was: {record:?}");
    }
    share.all += (start + 1..compacted).count();
    for revision in rebuilt.first().unwrap_or(compacted)..compacted {
        if rebuilt.uncertainty.around(revision).is_none() {
            share.certain += 1;
            // Gaps are most frequent near the start of the WAL.
            if revision < start + 30 || rng.one_in(10) {
                check_state(model, &shown, &rebuilt, start, revision);
            }
        }
    }
    rebuilt
}

/// Compares the keys at a certain `revision`. `start` is the revision at which the WAL begins.
fn check_state(
    model: &Model<'_>,
    shown: &[Record<'_>],
    rebuilt: &RebuiltRevisions<'_>,
    start: i64,
    revision: i64,
) {
    let gaps = &rebuilt.uncertainty;
    let mut real = state_at(model.records.iter().copied(), revision);
    let mut shown = state_at(shown.iter().copied(), revision);
    for key in gaps.unknown_keys(revision) {
        real.remove(key);
        shown.remove(key);
    }
    for (key, kv) in shown {
        let real = real.remove(key);
        let is_right = real.is_some_and(|real| is_consistent(&kv, &real));
        assert!(is_right, "at {revision}: {kv:?} instead of {real:?}");
    }
    for kv in real.values() {
        let mut ranges = gaps.incomplete_ranges(revision);
        let is_announced = ranges.any(|(key, end)| KeyRange { key, end }.contains(kv.key))
            || kv.lease != 0 && gaps.may_lack_leased_keys(revision);
        let is_excused = is_announced && kv.mod_revision <= start;
        assert!(is_excused, "at {revision}: {kv:?} is missing");
    }
}

/// A rebuilt version or create revision of 0 is unknown.
fn is_consistent(rebuilt: &KeyValue<'_>, real: &KeyValue<'_>) -> bool {
    let or_real = |rebuilt: i64, real: i64| if rebuilt == 0 { real } else { rebuilt };
    let completed = KeyValue {
        version: or_real(rebuilt.version, real.version),
        create_revision: or_real(rebuilt.create_revision, real.create_revision),
        ..*rebuilt
    };
    completed == *real
}

/// Runs `act` `length` times for each seed, and checks a few WAL starts and compactions.
fn run_cases(
    first_seed: u64,
    cases: usize,
    length: usize,
    wal: WalSpan,
    act: fn(&mut Clients<'_, '_>),
) -> Share {
    let words = Words::new();
    let mut share = Share::default();
    seeded(first_seed, cases, |_, rng| {
        let model = Model::new();
        let words = &words;
        let mut clients = Clients { model, rng, words };
        (0..length).for_each(|_| act(&mut clients));
        let Clients { model, rng, .. } = clients;
        for _ in 0..3 {
            let first = match wal {
                Whole => 0,
                Recent => rng.range(1, model.wal.len() - 1),
            };
            let compacted = rng.range(1, model.revision as usize) as i64;
            let compacted = *rng.pick(&[compacted, model.revision]);
            check_rebuild(&model, first, compacted, rng, &mut share);
        }
    });
    share
}

fn send_any_request(clients: &mut Clients<'_, '_>) {
    match clients.rng.below(200) {
        0 => clients.model.toggle_auth(),
        1 => clients.toggle_alarm(),
        2..20 if clients.model.has_no_space => clients.toggle_alarm(),
        2..70 => clients.send_random(),
        _ => clients.act_as_apiserver(),
    }
}

// Proves K29, K114.
#[test]
fn kubernetes_history_is_mostly_certain() {
    run_cases(0x115c_3ed5_2b74, 30, 600, Recent, |clients| clients.act_as_apiserver())
        .assert_percent_at_least(Floor { quick: 65, full: 85 });
}

#[test]
fn a_whole_wal_makes_most_revisions_certain() {
    run_cases(0xfa39_887b_f449, 10, 400, Whole, |clients| clients.act_as_apiserver())
        .assert_percent_at_least(Floor { quick: 100, full: 100 });
    run_cases(0xfa39_887b_f449, 100, 100, Whole, |clients| clients.send_random())
        .assert_percent_at_least(Floor { quick: 60, full: 80 });
}

// Proves K29, K114.
#[test]
fn random_requests_are_never_certain_and_wrong() {
    run_cases(0xf1a6_001c_31f8, 800, 40, Recent, |clients| clients.send_random())
        .assert_percent_at_least(Floor { quick: 35, full: 55 });
}

// Proves K29.
#[test]
fn alarms_and_denied_requests_are_never_certain_and_wrong() {
    run_cases(0x4188_fdce_db6f, 60, 300, Recent, send_any_request)
        .assert_percent_at_least(Floor { quick: 25, full: 50 });
    run_cases(0x4188_fdce_db6f, 40, 300, Whole, send_any_request)
        .assert_percent_at_least(Floor { quick: 35, full: 55 });
}

// Proves K29.
#[test]
fn a_deleted_namespace_is_rebuilt_from_a_wal_that_begins_later() {
    let words = Words::new();
    let mut restored = 0;
    let mut objects = 0;
    seeded(0x15a8_1fc8_aee2, 40, |_, rng| {
        let model = Model::new();
        let words = &words;
        let mut clients = Clients { model, rng, words };
        (0..200).for_each(|_| clients.act_as_apiserver());
        let first = clients.model.wal.len();
        // After a restore, the watch cache still has revisions of the history that was lost.
        for key in &words.objects[..5] {
            let lost = clients.rng.range(300, 900);
            let put = clients.random_put_of(key, 0);
            clients.send_guarded(key, lost as i64, put);
        }
        (0..400).for_each(|_| clients.act_as_apiserver());
        let before = clients.model.revision;
        let live = clients.model.keys.clone();
        for key in &words.objects {
            let current = clients.model.mod_revision(key);
            clients.send_guarded(key, current, Operation::Delete(single_key(key)));
        }
        (0..50).for_each(|_| clients.act_as_apiserver());
        let Clients { model, rng, .. } = clients;
        let rebuilt = check_rebuild(&model, first, model.revision, rng, &mut Share::default());
        objects += live.len();
        if rebuilt.uncertainty.around(before).is_none() {
            restored += live.len() - rebuilt.uncertainty.unknown_keys(before).count();
        }
    });
    println!("{restored} of {objects} objects are certain");
    let percent = restored * 100 / objects.max(1);
    assert_floor("certain objects, in percent", percent, Floor { quick: 70, full: 97 });
}

#[test]
fn a_wal_of_another_database_is_only_guessed() {
    let words = Words::new();
    seeded(0x5d23_5951_e6bb, 20, |_, rng| {
        let [wal, other] = [(); 2].map(|()| {
            let model = Model::new();
            let words = &words;
            let mut clients = Clients { model, rng, words };
            (0..300).for_each(|_| clients.act_as_apiserver());
            clients.model
        });
        let requests = Requests {
            encoded: wal.wal.iter().map(|(_, data)| &data[..]).collect(),
            starts_empty: true,
            is_complete: true,
        };
        let last = other.revision;
        let database = other.database(other.compact(last, last), last);
        let rebuilt = RebuiltRevisions::new(database, &requests);
        assert!(rebuilt.records.len() > 100, "{}", rebuilt.records.len());
        assert!(rebuilt.records.keys().all(|key| is_guess(key.revision)));
    });
}
