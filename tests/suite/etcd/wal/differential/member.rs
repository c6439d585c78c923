//! The files of a member that has served random requests. Its database is written in batches and
//! compacted, so that it has free pages with earlier versions of its leaves.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};

use boltfs::bolt::writer::{Shape, write_whole};
use boltfs::bolt::{BucketEdit, Changes, CommitOptions, Edit, Edits, Snapshot, Source, commit};
use boltfs::datadir::rebuild::RebuiltContent;
use boltfs::etcd::buckets::{KEY_BUCKET, LEASE_BUCKET, META_BUCKET, bucket};
use boltfs::etcd::meta::FINISHED;
use boltfs::etcd::mvcc::index::Index;
use boltfs::etcd::mvcc::record::Record;
use boltfs::etcd::revision::Revision;
use boltfs::etcd::wal::entry::{EntryData, RaftEntry};
use boltfs::etcd::wal::frame::{RecordType, WalWriter};
use boltfs::etcd::wal::read::{Segment, Wal};
use boltfs::etcd::wal::replay::{ReplayLimit, replay};
use boltfs::etcd::wal::request::Request;

use crate::common::Rng;
use crate::common::disk::MemDisk;
use crate::etcd::wal::encode;
use crate::etcd::wal::history::clients::{Clients, Words};
use crate::etcd::wal::history::model::Model;

pub const PAGE: usize = 1024;

/// The revision, the live keys and the leases of a database.
#[derive(Debug, PartialEq, Eq)]
pub struct State {
    revision: i64,
    pub keys: Vec<String>,
    leases: Vec<Vec<u8>>,
}

impl State {
    pub fn of(snapshot: &Snapshot) -> State {
        let index = Index::latest(snapshot).unwrap();
        let leases = bucket(snapshot, LEASE_BUCKET).unwrap().unwrap().iter();
        State {
            revision: index.revision(),
            keys: index.iter(snapshot).map(|kv| format!("{kv:?}")).collect(),
            leases: leases.map(|lease| lease.unwrap().value.to_vec()).collect(),
        }
    }
}

pub struct Member {
    /// Each request, with the revision before it. The first has the raft index 1.
    requests: Vec<(i64, Vec<u8>)>,
    /// The WAL without the requests that were denied.
    permitted: Vec<u8>,
    /// The last entry that the database has applied.
    applied: usize,
    database: Snapshot,
    /// The bytes of the database, and the page of its root bucket.
    pub file: Vec<u8>,
    pub root: u64,
    /// The state after all requests.
    pub replayed: State,
}

/// The requests that clients have sent.
struct Traffic<'a> {
    model: Model<'a>,
    /// The positions of the requests that lacked a permission.
    denied: HashSet<usize>,
    /// The compact revisions, by the raft index of their request.
    compactions: BTreeMap<usize, i64>,
}

impl<'a> Traffic<'a> {
    fn random(words: &'a Words, rng: &mut Rng) -> Traffic<'a> {
        let mut model = Model::new();
        model.wal.push((1, encode::cluster_version("3.4.0")));
        let has_auth = rng.one_in(8);
        let has_alarms = rng.one_in(8);
        let compacts = rng.one_in(2);
        let kubernetes_percent = *rng.pick(&[0, 30, 70, 100]);
        let mut denied = HashSet::new();
        let mut compactions = BTreeMap::new();
        let mut clients = Clients { model, rng, words };
        for _ in 0..clients.rng.range(60, 400) {
            let Clients { model, rng, .. } = &mut clients;
            let revision = model.revision;
            let lease = rng.range(1, 3) as i64;
            match rng.below(200) {
                0..2 if compacts => {
                    let last = compactions.values().last().map_or(1, |last| last + 1);
                    let at = rng.range(last as usize, revision.max(last) as usize) as i64;
                    model.wal.push((revision, encode::compaction(at)));
                    if at <= revision {
                        compactions.insert(model.wal.len(), at);
                    }
                }
                2..6 if has_alarms => clients.toggle_alarm(),
                6..16 if has_auth => {
                    let (_, again) = rng.pick(&model.wal).clone();
                    if matches!(
                        Request::read(&again),
                        Ok(Request::Put(_) | Request::Transaction(_))
                    ) {
                        denied.insert(model.wal.len());
                        model.wal.push((revision, again));
                    }
                }
                16..20 => {
                    let checkpoint = encode::lease_checkpoint(lease, rng.below(3) as i64);
                    model.wal.push((revision, checkpoint));
                }
                20..24 => {
                    // The last TTL is above etcd's maximum.
                    let ttl = *rng.pick(&[1, 7, 10_000_000_000]);
                    let grant = Request::Grant { id: lease, ttl };
                    if ttl < 100 {
                        model.apply(&grant);
                    } else {
                        model.deny(&grant);
                    }
                }
                _ => {
                    if rng.below(100) < kubernetes_percent {
                        clients.act_as_apiserver();
                    } else {
                        clients.send_random();
                    }
                }
            }
        }
        if has_auth {
            // Only this request shows that authentication was enabled.
            denied.insert(clients.model.wal.len());
            clients.model.disable_auth();
        }
        Traffic { model: clients.model, denied, compactions }
    }
}

impl Member {
    pub fn random(words: &Words, rng: &mut Rng) -> Member {
        let Traffic { model, denied, compactions } = Traffic::random(words, rng);
        // The replay knows no users, so it gets an empty entry for a request that was denied.
        let mut permitted = model.wal.clone();
        for &at in &denied {
            let (_, request) = &mut permitted[at];
            request.clear();
        }
        let segment = encode_wal(&permitted, 1);
        let wal = read_wal(&segment);
        let advance = |file: &MemDisk, last: usize| {
            let base = file.snapshot();
            let index = Index::latest(&base).unwrap();
            let limit = ReplayLimit { entry: Some(last as u64), revision: None };
            let replayed = replay(&base, &index, &wal, limit);
            commit_to(file, &base, replayed.unwrap().edits());
        };
        let whole = write_content(&RebuiltContent::default());
        advance(&whole, model.wal.len());
        let replayed = State::of(&whole.snapshot());
        let modeled: Vec<_> = model.keys.values().map(|kv| format!("{kv:?}")).collect();
        assert_eq!((replayed.revision, &replayed.keys), (model.revision, &modeled));

        // The database is written in a few batches, and lags behind the WAL in half of the cases.
        let file = write_content(&RebuiltContent::default());
        let applied = model.wal.len() - rng.below(2) * rng.below(30);
        let mut ends: Vec<_> = (0..4).map(|_| rng.range(1, applied)).collect();
        ends.extend(compactions.range(..=applied).map(|(index, _)| index));
        ends.push(applied);
        ends.sort_unstable();
        ends.dedup();
        for end in ends {
            advance(&file, end);
            if let Some(&revision) = compactions.get(&end) {
                compact(&file, &model, revision, rng);
            }
        }
        let database = file.snapshot();
        Member {
            applied,
            file: database.map()[..database.meta().hwm as usize * PAGE].to_vec(),
            root: database.meta().root,
            database,
            replayed,
            requests: model.wal,
            permitted: segment.clone(),
        }
    }

    pub fn last_entry(&self) -> u64 {
        self.requests.len() as u64
    }

    /// Returns the index of a first entry with which the WAL continues the database.
    pub fn random_start(&self, rng: &mut Rng) -> usize {
        let latest = *rng.pick(&[1, self.applied / 4, self.applied / 4, self.applied]);
        rng.range(1, latest.max(1))
    }

    pub fn revision_before(&self, entry: usize) -> i64 {
        let (revision, _) = self.requests[entry - 1];
        revision
    }

    pub fn wal_from(&self, first: usize) -> Vec<u8> {
        encode_wal(&self.requests, first)
    }

    /// Returns a WAL that has lost its entries after `last`.
    pub fn wal_between(&self, first: usize, last: usize) -> Vec<u8> {
        encode_wal(&self.requests[..last], first)
    }

    /// Returns the WAL of a former leader. Its entries up to `snapshot_index` were never committed,
    /// and a snapshot from the next leader has superseded them.
    pub fn wal_with_leader_snapshot(&self, snapshot_index: u64) -> Vec<u8> {
        const OLD_TERM: u64 = 2;
        const NEW_TERM: u64 = 3;
        let mut writer = WalWriter::after(0);
        for (index, (_, request)) in (1..).zip(&self.requests) {
            let (term, request) = if index <= snapshot_index {
                (OLD_TERM, &[][..])
            } else {
                (NEW_TERM, &request[..])
            };
            let content = EntryData::Request(request);
            let entry = RaftEntry { index, term, content };
            writer.record(RecordType::Entry, &encode::entry(&entry));
            if index == snapshot_index {
                writer.record(RecordType::Snapshot, &encode::numbers(&[index, NEW_TERM]));
            }
        }
        let vote = 1;
        let hard_state = encode::numbers(&[NEW_TERM, vote, self.last_entry()]);
        writer.record(RecordType::HardState, &hard_state);
        writer.into_bytes()
    }

    /// Returns the database after the entries that `limit` allows.
    pub fn database_at(&self, limit: ReplayLimit) -> Snapshot {
        let file = write_content(&RebuiltContent::default());
        let base = file.snapshot();
        let wal = read_wal(&self.permitted);
        let index = Index::latest(&base).unwrap();
        let replayed = replay(&base, &index, &wal, limit).unwrap();
        commit_to(&file, &base, replayed.edits());
        file.snapshot()
    }

    /// Returns the puts of the database, each with the offset of its value in the file.
    pub fn values(&self) -> Vec<(Record<'_>, usize)> {
        let start = self.database.map().as_ptr().addr();
        let puts = records(&self.database).into_iter().filter(|record| !record.key.is_tombstone);
        puts.map(|record| (record, record.kv.value.as_ptr().addr() - start)).collect()
    }
}

fn records(database: &Snapshot) -> Vec<Record<'_>> {
    bucket(database, KEY_BUCKET)
        .unwrap()
        .unwrap()
        .iter()
        .map(|element| Record::read(&element.unwrap()).unwrap())
        .collect()
}

/// Removes the records that a compaction at `revision` drops. A crash can interrupt it.
fn compact(file: &MemDisk, model: &Model<'_>, revision: i64, rng: &mut Rng) {
    let interrupted = rng.below(revision as usize) as i64;
    let done = *rng.pick(&[revision, revision, revision, interrupted]);
    let kept: HashSet<_> = model.compact(revision, done).iter().map(|record| record.key).collect();
    let base = file.snapshot();
    let dropped = records(&base).into_iter().filter(|record| !kept.contains(&record.key));
    edit_bucket(file, KEY_BUCKET, dropped.map(|record| (record.key.to_bytes(), None)).collect());
    if done == revision {
        let finished = Revision::first_of(revision).to_bytes().to_vec();
        edit_bucket(file, META_BUCKET, vec![(FINISHED.to_vec(), Some(finished))]);
    }
}

/// Commits changes, in key order, to one root bucket. `None` deletes a key.
fn edit_bucket(file: &MemDisk, name: &'static [u8], changes: Vec<(Vec<u8>, Option<Vec<u8>>)>) {
    let edits = changes.into_iter().map(|(key, value)| {
        let edit = value.map_or(Edit::Delete, |value| Edit::Put(value.into()));
        Ok((Cow::Owned(key), edit))
    });
    let edit = Edit::Bucket(BucketEdit {
        source: Source::Existing,
        sequence: None,
        edits: Box::new(edits),
    });
    let base = file.snapshot();
    let edits: Edits<'_> = Box::new(std::iter::once(Ok((name.into(), edit))));
    commit_to(file, &base, edits);
}

fn commit_to<'a>(file: &'a MemDisk, base: &'a Snapshot, edits: Edits<'a>) {
    let changes = Changes { edits, moved: Default::default() };
    commit(file, base, None, changes, &CommitOptions::default()).unwrap();
}

pub fn write_content(content: &RebuiltContent<'_>) -> MemDisk {
    let file = MemDisk::new(Vec::new());
    let shape = Shape { page_size: PAGE as _, txid: 2, fill: 90 };
    write_whole(&file, shape, content.edits(), &mut || {}).unwrap();
    file
}

/// Encodes the requests from the raft index `first` on as one WAL segment.
fn encode_wal(requests: &[(i64, Vec<u8>)], first: usize) -> Vec<u8> {
    let mut writer = WalWriter::after(0);
    for (index, (_, request)) in (1..).zip(requests).skip(first - 1) {
        let entry = RaftEntry { index, term: 2, content: EntryData::Request(request) };
        writer.record(RecordType::Entry, &encode::entry(&entry));
    }
    writer.into_bytes()
}

pub fn read_wal(bytes: &[u8]) -> Wal<'_> {
    Wal::read(vec![Segment { name: "wal", bytes }])
}
