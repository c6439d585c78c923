//! The rebuild of a job queue, which deletes one prefix again and again, takes linear time.

use boltfs::bolt::Map;
use boltfs::datadir::rebuild::{JoinOptions, Rebuilder};
use boltfs::etcd::wal::frame::{RecordType, WalWriter};
use boltfs::etcd::wal::read::{Segment, Wal};
use boltfs::value::codec::protobuf::{put_bytes, put_number};

use crate::growth::run_within_limit;
use crate::targets::proto::{encode_entry, raft_request};

const JOBS: usize = 100_000;

/// Encodes a request whose arguments are the bytes fields 1, 2, and so on.
fn encode_request(field: u32, arguments: &[&str]) -> Vec<u8> {
    let mut inner = Vec::new();
    let mut outer = Vec::new();
    for (number, argument) in (1..).zip(arguments) {
        put_bytes(&mut inner, number, argument.as_bytes());
    }
    put_bytes(&mut outer, field, &inner);
    outer
}

/// Returns the keys that are rebuilt from a WAL of `first`, and then of the jobs.
fn keys_after(first: Vec<u8>) -> Vec<Vec<u8>> {
    let jobs = (0..JOBS).flat_map(|job| {
        let put = encode_request(raft_request::PUT, &[&format!("/jobs/{job}"), "run"]);
        [encode_request(raft_request::DELETE_RANGE, &["/jobs/", "/jobs0"]), put]
    });
    let mut writer = WalWriter::after(0);
    for (index, request) in (1000..).zip(std::iter::once(first).chain(jobs)) {
        writer.record(RecordType::Entry, &encode_entry(index, &request));
    }
    let map = Map::from(Vec::new());
    let bytes = &writer.into_bytes()[..];
    let wal = Wal::read(vec![Segment { name: "", bytes }]);
    let rebuilt = Rebuilder::new(&map, &wal, &|| {}).join(&wal, JoinOptions::up_to(u64::MAX));
    rebuilt.content.records.iter().map(|record| record.kv.key.to_vec()).collect()
}

#[test]
fn deletions_that_are_certain() {
    run_within_limit(|| assert_eq!(keys_after(Vec::new()), [b"/jobs/99999"]));
}

#[test]
fn deletions_that_an_alarm_may_have_stopped() {
    // The fields of an `AlarmRequest`, and their values.
    const ACTION: u32 = 1;
    const ALARM_TYPE: u32 = 3;
    const DEACTIVATE: u64 = 2;
    const NOSPACE: u64 = 1;

    let mut disarm = Vec::new();
    let mut first = Vec::new();
    put_number(&mut disarm, ACTION, DEACTIVATE);
    put_number(&mut disarm, ALARM_TYPE, NOSPACE);
    put_bytes(&mut first, raft_request::ALARM, &disarm);
    run_within_limit(|| assert_eq!(keys_after(first), [b"/jobs/99999"]));
}
