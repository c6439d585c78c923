//! etcd's WAL: any bytes can be read without a panic, and a replay gives a valid etcd database at
//! the reported revision.

use boltfs::bolt::{Changes, CommitOptions, Map, OpenOptions, Snapshot, commit, empty_database};
use boltfs::codec::protobuf::{put_bytes, put_number};
use boltfs::etcd::mvcc::append::last_revision;
use boltfs::etcd::mvcc::index::Index;
use boltfs::etcd::mvcc::record::KeyValue;
use boltfs::etcd::wal::frame::{RecordType, WalWriter};
use boltfs::etcd::wal::read::{Segment, Wal};
use boltfs::etcd::wal::replay::{ReplayLimit, replay};

use super::common::disk::MemDisk;
use super::input::Input;

pub fn run(input: &[u8]) {
    let mut input = Input::new(input);
    let mut files = Vec::new();
    match input.byte() % 3 {
        0 => files.push(input.rest().to_vec()),
        mode => {
            let mut writer = WalWriter::after(0);
            let mut index = 1;
            while !input.is_empty() && index < 500 {
                let content = match mode {
                    1 => {
                        let len = usize::from(input.byte());
                        input.take(len).to_vec()
                    }
                    _ => request(&mut input),
                };
                let mut entry = Vec::new();
                put_number(&mut entry, 3, index);
                put_bytes(&mut entry, 4, &content);
                writer.record(RecordType::Entry, &entry);
                index += 1;
            }
            files.push(writer.into_bytes());
        }
    }
    let segments = files.iter().map(|bytes| Segment { name: "wal", bytes });
    verify_replay(&Wal::read(segments.collect()));
}

/// Replays `wal` into an empty etcd database, and verifies the result.
fn verify_replay(wal: &Wal<'_>) {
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
        return;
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
}

pub fn write<'a>(disk: &'a MemDisk, base: &'a Snapshot, edits: boltfs::bolt::Edits<'a>) {
    let changes = Changes {
        edits,
        moved: Default::default(),
    };
    commit(disk, base, None, changes, &CommitOptions::default())
        .expect("the in-memory disk does not fail");
}

/// Encodes an `InternalRaftRequest` that `input` describes.
pub fn request(input: &mut Input<'_>) -> Vec<u8> {
    let kind = input.byte() % 8;
    let (field, body) = match kind {
        0 | 1 => (4, encode_put(input)),
        2 => (5, encode_key_range(input)),
        3 | 4 => (6, encode_transaction(input, 0)),
        5 => (7, encode_numbers(&[input.byte().into()])),
        6 => (8, encode_numbers(&[1000, u64::from(input.byte() % 4)])),
        _ => (9, encode_numbers(&[u64::from(input.byte() % 4)])),
    };
    let mut request = Vec::new();
    put_bytes(&mut request, field, &body);
    request
}

fn encode_numbers(numbers: &[u64]) -> Vec<u8> {
    let mut message = Vec::new();
    for (field, &number) in (1..).zip(numbers) {
        put_number(&mut message, field, number);
    }
    message
}

fn take_key(input: &mut Input<'_>) -> [u8; 1] {
    [b'a' + input.byte() % 8]
}

fn encode_put(input: &mut Input<'_>) -> Vec<u8> {
    let mut put = Vec::new();
    let flags = input.byte();
    put_bytes(&mut put, 1, &take_key(input));
    put_bytes(&mut put, 2, &[flags]);
    put_number(&mut put, 3, u64::from(flags % 4 * (flags >> 2 & 1)));
    put_number(&mut put, 5, u64::from(flags >> 3 & flags >> 4 & 1));
    put_number(&mut put, 6, u64::from(flags >> 5 & flags >> 6 & 1));
    put
}

fn encode_key_range(input: &mut Input<'_>) -> Vec<u8> {
    let mut key_range = Vec::new();
    let flags = input.byte();
    put_bytes(&mut key_range, 1, &take_key(input));
    match flags % 8 {
        0 | 1 => put_bytes(&mut key_range, 2, &take_key(input)),
        2 => put_bytes(&mut key_range, 2, &[0]),
        _ => {}
    }
    key_range
}

fn encode_transaction(input: &mut Input<'_>, depth: u8) -> Vec<u8> {
    let mut transaction = Vec::new();
    let counts = input.byte();
    for _ in 0..counts % 3 {
        let flags = input.byte();
        let mut comparison = encode_numbers(&[u64::from(flags % 4), u64::from(flags >> 2 & 3)]);
        put_bytes(&mut comparison, 3, &take_key(input));
        put_number(
            &mut comparison,
            4 + u32::from(flags >> 2 & 3),
            input.byte().into(),
        );
        put_bytes(&mut transaction, 1, &comparison);
    }
    for field in [2, 3] {
        for _ in 0..counts >> (2 * field) & 3 {
            let (kind, operation) = match input.byte() % 8 {
                0..4 => (2, encode_put(input)),
                4 | 5 => (3, encode_key_range(input)),
                6 if depth < 3 => (4, encode_transaction(input, depth + 1)),
                _ => (1, encode_numbers(&[0, 0, 0, input.byte().into()])),
            };
            let mut wrapped = Vec::new();
            put_bytes(&mut wrapped, kind, &operation);
            put_bytes(&mut transaction, field, &wrapped);
        }
    }
    transaction
}
