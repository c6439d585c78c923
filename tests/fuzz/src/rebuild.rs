//! The diagnosis and the rebuild of a damaged etcd database with any WAL: nothing panics, and the
//! result is a database without errors.

use boltfs::bolt::{Map, OpenOptions, Snapshot, empty_database};
use boltfs::datadir::rebuild::inspect::inspect;
use boltfs::datadir::rebuild::{JoinOptions, Rebuilder, Rebuilt};
use boltfs::etcd::mvcc::index::Index;
use boltfs::etcd::mvcc::record::Record;
use boltfs::etcd::wal::frame::{RecordType, WalWriter};
use boltfs::etcd::wal::read::{Segment, Wal};
use boltfs::value::codec::protobuf::{put_bytes, put_number};

use super::common::disk::MemDisk;
use super::input::Input;
use super::proto::{delete_range, encode_entry, put, raft_request};
use super::{mutant, wal};

const SAMPLE: &[u8] = include_bytes!("../../fixtures/etcd-sample.db");
const MAX_ENTRIES: u64 = 200;

pub fn run(input: &[u8]) {
    let mut input = Input::new(input);
    let mut file = SAMPLE.to_vec();
    for _ in 0..input.byte() % 8 {
        mutant::apply_mutation(&mut file, &mut input);
    }
    let map = Map::from(file);
    let bytes = &segment(&mut input)[..];
    let wal = Wal::read(vec![Segment { name: "", bytes }]);
    if let Ok(state) = Snapshot::open(map.clone(), OpenOptions::default()) {
        inspect(&map, state.meta().root, &wal, &|| {});
    }
    let rebuilder = Rebuilder::new(&map, &wal, &|| {});
    rebuilder.undamaged_tree(&wal);
    let Rebuilt { content, report, .. } = rebuilder.join(&wal, JoinOptions::up_to(u64::MAX));
    let disk = MemDisk::new(empty_database(4096));
    wal::write(&disk, &disk.snapshot(), content.edits());
    let index = Index::latest(&disk.snapshot()).expect("bucket `key` exists");
    assert_eq!(index.damaged(), 0);
    assert_eq!(index.len() as u64, report.from_wal + report.from_pages);
}

/// Returns a WAL with requests that wrote the records of the sample, and with arbitrary ones.
fn segment(input: &mut Input<'_>) -> Vec<u8> {
    let sample = Snapshot::open(Map::from(SAMPLE.to_vec()), OpenOptions::default())
        .expect("the sample opens");
    let bucket = sample.root().bucket(b"key").ok().flatten();
    let mut records = bucket
        .expect("the sample is etcd's")
        .iter()
        .flatten()
        .filter_map(|element| Record::read(&element).ok());
    let mut writer = WalWriter::after(0);
    let first = u64::from(input.byte()) + 1;
    for index in first..first + MAX_ENTRIES {
        if input.is_empty() {
            break;
        }
        let choice = usize::from(input.byte());
        // Half of the requests write the next record of the sample, after skipping up to three.
        let record = if choice < 128 { records.nth(choice / 32) } else { None };
        let request = record.map_or_else(|| wal::request(input), request_of);
        writer.record(RecordType::Entry, &encode_entry(index, &request));
    }
    writer.into_bytes()
}

/// Returns the put or the deletion that creates `record`.
fn request_of(Record { key, kv }: Record<'_>) -> Vec<u8> {
    let mut arguments = Vec::new();
    let mut request = Vec::new();
    if key.is_tombstone {
        put_bytes(&mut arguments, delete_range::KEY, kv.key);
        put_bytes(&mut request, raft_request::DELETE_RANGE, &arguments);
    } else {
        put_bytes(&mut arguments, put::KEY, kv.key);
        put_bytes(&mut arguments, put::VALUE, kv.value);
        put_number(&mut arguments, put::LEASE, kv.lease.cast_unsigned());
        put_bytes(&mut request, raft_request::PUT, &arguments);
    }
    request
}
