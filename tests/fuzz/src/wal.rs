//! etcd's WAL: any bytes can be read without a panic, and a replay gives a valid etcd database at
//! the reported revision.

use boltfs::bolt::{Changes, CommitOptions, Map, OpenOptions, Snapshot, commit, empty_database};
use boltfs::etcd::mvcc::append::last_revision;
use boltfs::etcd::mvcc::index::Index;
use boltfs::etcd::mvcc::record::KeyValue;
use boltfs::etcd::wal::frame::{RecordType, WalWriter};
use boltfs::etcd::wal::read::{Segment, Wal};
use boltfs::etcd::wal::replay::{ReplayLimit, replay};
use boltfs::value::codec::protobuf::{put_bytes, put_number};

use super::common::disk::MemDisk;
use super::input::Input;
use super::proto::{
    compare, delete_range, encode_entry, encode_numbers, put, raft_request, request_op, txn,
};

pub fn run(input: &[u8]) {
    verify(input);
}

/// Runs one case. Returns true if the replay wrote a revision, which was then verified.
pub fn verify(input: &[u8]) -> bool {
    let mut input = Input::new(input);
    let bytes = &match input.byte() % 3 {
        0 => input.rest().to_vec(),
        1 => segment(&mut input, raw_request),
        _ => segment(&mut input, request),
    };
    verify_replay(&Wal::read(vec![Segment { name: "wal", bytes }]))
}

/// Returns a segment with one entry for each request that `next_request` takes from `input`.
fn segment(input: &mut Input<'_>, next_request: fn(&mut Input<'_>) -> Vec<u8>) -> Vec<u8> {
    let mut writer = WalWriter::after(0);
    let mut index = 1;
    while !input.is_empty() && index < 500 {
        let entry = encode_entry(index, &next_request(input));
        writer.record(RecordType::Entry, &entry);
        index += 1;
    }
    writer.into_bytes()
}

fn raw_request(input: &mut Input<'_>) -> Vec<u8> {
    let len = usize::from(input.byte());
    input.take(len).to_vec()
}

/// Replays `wal` into an empty etcd database, and verifies the result. Returns true if the replay
/// wrote a revision.
fn verify_replay(wal: &Wal<'_>) -> bool {
    let disk = MemDisk::new(empty_database(4096));
    let base = disk.snapshot();
    let buckets = ["key", "lease", "meta"].map(|name| {
        let edit = boltfs::bolt::BucketEdit {
            source: boltfs::bolt::Source::New,
            sequence: None,
            edits: Box::new(std::iter::empty()),
        };
        Ok((name.as_bytes().into(), boltfs::bolt::Edit::Bucket(edit)))
    });
    write(&disk, &base, Box::new(buckets.into_iter()));
    let base = Snapshot::open(Map::from(disk.bytes()), OpenOptions::default()).unwrap();
    let index = Index::latest(&base).unwrap();
    let Ok(replayed) = replay(&base, &index, wal, ReplayLimit::default()) else {
        return false;
    };
    write(&disk, &base, replayed.edits());
    let after = disk.snapshot();
    let index = Index::latest(&after).unwrap();
    assert_eq!(index.damaged(), 0);
    assert_eq!(last_revision(&after).ok(), Some(replayed.revision));
    assert_eq!(index.revision(), replayed.revision);
    let is_sound = |kv: KeyValue<'_>| {
        kv.create_revision <= kv.mod_revision && kv.version > 0 && kv.mod_revision > 1
    };
    assert!(index.iter(&after).all(is_sound));
    replayed.revision > replayed.revision_before
}

pub fn write<'a>(disk: &'a MemDisk, base: &'a Snapshot, edits: boltfs::bolt::Edits<'a>) {
    let changes = Changes { edits, moved: Default::default() };
    commit(disk, base, None, changes, &CommitOptions::default())
        .expect("the in-memory disk does not fail");
}

/// Encodes an `InternalRaftRequest` that `input` describes.
pub fn request(input: &mut Input<'_>) -> Vec<u8> {
    let kind = input.byte() % 8;
    let (field, body) = match kind {
        0 | 1 => (raft_request::PUT, encode_put(input)),
        2 => (raft_request::DELETE_RANGE, encode_key_range(input)),
        3 | 4 => (raft_request::TXN, encode_transaction(input, 0)),
        5 => {
            let revision = input.byte().into();
            (raft_request::COMPACTION, encode_numbers(&[revision]))
        }
        6 => {
            let ttl = 1000;
            let lease = u64::from(input.byte() % 4);
            (raft_request::LEASE_GRANT, encode_numbers(&[ttl, lease]))
        }
        _ => {
            let lease = u64::from(input.byte() % 4);
            (raft_request::LEASE_REVOKE, encode_numbers(&[lease]))
        }
    };
    let mut request = Vec::new();
    put_bytes(&mut request, field, &body);
    request
}

fn take_key(input: &mut Input<'_>) -> [u8; 1] {
    [b'a' + input.byte() % 8]
}

fn encode_put(input: &mut Input<'_>) -> Vec<u8> {
    let flags = input.byte();
    let bit = |n: u8| flags & (1 << n) != 0;
    let lease = if bit(2) { flags % 4 } else { 0 };

    let mut message = Vec::new();
    put_bytes(&mut message, put::KEY, &take_key(input));
    put_bytes(&mut message, put::VALUE, &[flags]);
    put_number(&mut message, put::LEASE, lease.into());
    put_number(&mut message, put::IGNORE_VALUE, u64::from(bit(3) && bit(4)));
    put_number(&mut message, put::IGNORE_LEASE, u64::from(bit(5) && bit(6)));
    message
}

fn encode_key_range(input: &mut Input<'_>) -> Vec<u8> {
    let mut key_range = Vec::new();
    let flags = input.byte();
    put_bytes(&mut key_range, delete_range::KEY, &take_key(input));
    match flags % 8 {
        0 | 1 => put_bytes(&mut key_range, delete_range::RANGE_END, &take_key(input)),
        2 => put_bytes(&mut key_range, delete_range::RANGE_END, &[0]),
        _ => {}
    }
    key_range
}

fn encode_transaction(input: &mut Input<'_>, depth: u8) -> Vec<u8> {
    let mut transaction = Vec::new();
    let counts = input.byte();
    for _ in 0..counts % 3 {
        let flags = input.byte();
        let operator = flags % 4;
        let target = (flags >> 2) % 4;
        let mut comparison = encode_numbers(&[operator.into(), target.into()]);
        put_bytes(&mut comparison, compare::KEY, &take_key(input));
        let operand = compare::FIRST_OPERAND + u32::from(target);
        put_number(&mut comparison, operand, input.byte().into());
        put_bytes(&mut transaction, txn::COMPARE, &comparison);
    }

    let on_success = (counts >> 4) % 4;
    let on_failure = counts >> 6;
    for (field, count) in [(txn::SUCCESS, on_success), (txn::FAILURE, on_failure)] {
        for _ in 0..count {
            let (kind, operation) = match input.byte() % 8 {
                0..4 => (request_op::PUT, encode_put(input)),
                4 | 5 => (request_op::DELETE_RANGE, encode_key_range(input)),
                6 if depth < 3 => (request_op::TXN, encode_transaction(input, depth + 1)),
                _ => {
                    let revision = input.byte().into();
                    (request_op::RANGE, encode_numbers(&[0, 0, 0, revision]))
                }
            };
            let mut wrapped = Vec::new();
            put_bytes(&mut wrapped, kind, &operation);
            put_bytes(&mut transaction, field, &wrapped);
        }
    }
    transaction
}
