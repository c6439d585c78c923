//! Well-formed protobuf with arbitrary content, in the place of requests, membership changes and
//! `.snap` files, never makes a replay panic.

use boltfs::etcd::meta::Cluster;
use boltfs::etcd::mvcc::index::Index;
use boltfs::etcd::wal::continuity;
use boltfs::etcd::wal::entry::{EntryData, RaftEntry};
use boltfs::etcd::wal::frame::{RecordType, WalWriter};
use boltfs::etcd::wal::members::raft_membership;
use boltfs::etcd::wal::read::{Segment, Wal};
use boltfs::etcd::wal::replay::{ReplayLimit, replay};
use boltfs::value::codec::protobuf::{put_bytes, put_number};

use super::encode::{self, request_field};
use super::recovery::save_backup;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::{Etcd, Rng, TempDir};
use crate::etcd::support::keys::open;

/// Field numbers of `InternalRaftRequest`: put, delete, transaction, leases, alarm, changes of the
/// auth store, and member attributes.
const REQUESTS: &[u32] =
    &[4, 5, 6, 8, 9, 10, 11, 1000, 1011, 1101, 1104, 1105, 1200, 1201, 1203, 1204, 1301];
const TEXTS: &[&str] = &["", "\0", "a", "root", "{}", r#"{"peerURLs":["a"]}"#];

fn random_message(rng: &mut Rng, depth: usize) -> Vec<u8> {
    let mut message = Vec::new();
    for _ in 0..rng.below(4) {
        let field = rng.range(1, 5) as u32;
        match rng.below(4) {
            0 => put_number(&mut message, field, *rng.pick(&[0, 1, 2, 3, u64::MAX])),
            1 if depth > 0 => put_bytes(&mut message, field, &random_message(rng, depth - 1)),
            _ => put_bytes(&mut message, field, rng.pick(TEXTS).as_bytes()),
        }
    }
    message
}

fn random_conf_change(rng: &mut Rng) -> Vec<u8> {
    const TYPE: u32 = 2;
    const NODE_ID: u32 = 3;
    const CONTEXT: u32 = 4;
    let mut change = Vec::new();
    put_number(&mut change, TYPE, rng.below(4) as u64);
    put_number(&mut change, NODE_ID, rng.range(1, 4) as u64);
    put_bytes(&mut change, CONTEXT, rng.pick(&TEXTS[3..]).as_bytes());
    change
}

fn random_request(rng: &mut Rng) -> Vec<u8> {
    const USERNAME: u32 = 2;
    const AUTH_REVISION: u32 = 3;
    let mut header = Vec::new();
    put_bytes(&mut header, USERNAME, rng.pick(TEXTS).as_bytes());
    put_number(&mut header, AUTH_REVISION, *rng.pick(&[0, u64::MAX]));
    let mut request = Vec::new();
    put_bytes(&mut request, request_field::HEADER, &header);
    put_bytes(&mut request, *rng.pick(REQUESTS), &random_message(rng, 3));
    request
}

fn random_entry(rng: &mut Rng, index: u64) -> Vec<u8> {
    let entry = |content: EntryData<'_>| encode::entry(&RaftEntry { index, term: 2, content });
    if rng.one_in(5) {
        entry(EntryData::ConfChange(&random_conf_change(rng)))
    } else {
        entry(EntryData::Request(&random_request(rng)))
    }
}

#[test]
fn arbitrary_entries_are_applied_refused_or_reported() {
    let dir = TempDir::new("etcd-wal-malformed");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    etcd.ask(&["put", "a", "root"]);
    etcd.ask(&["user", "add", "root:pw"]);
    etcd.ask(&["auth", "enable"]);
    let base = open(&save_backup(&dir, &etcd, "db", &["--user", "root:pw"]));
    let index = Index::latest(&base).unwrap();
    let cluster = Cluster::read(&base);
    let applied = cluster.consistent_index.unwrap();
    let mut completed = 0;
    seeded(0x167d_24de_fd09, 3000, |_, rng| {
        let mut writer = WalWriter::after(0);
        let metadata = encode::numbers(&[cluster.members[0].id]);
        writer.record(RecordType::Metadata, &metadata);
        for index in rng.range(1, 3) as u64..applied + 6 {
            writer.record(RecordType::Entry, &random_entry(rng, index));
        }
        let bytes = &writer.into_bytes()[..];
        let snap_file = random_message(rng, 3);
        let mut wal = Wal::read(vec![Segment { name: "", bytes }]);
        wal.snap_file = Some(&snap_file);
        let _ = continuity::check(&base, &index, &wal);
        raft_membership(&cluster, &wal, applied + 3);
        if let Ok(replayed) = replay(&base, &index, &wal, ReplayLimit::default()) {
            assert_eq!(replayed.applied_before, applied);
            assert_eq!(replayed.applied, applied + 5);
            completed += 1;
        }
    });
    assert_floor("completed replays", completed, Floor { quick: 20, full: 200 });
}
