use super::entry::{EntryData, RaftEntry};
use super::frame::{FrameError, RecordType, WalWriter};
use super::read::{IndexRange, Segment, Wal};
use crate::etcd::membership::ids::{cluster_id, member_id};
use crate::etcd::membership::new_cluster::NewCluster;
use crate::etcd::wal::members::go_json;
use crate::value::codec::protobuf::{put_bytes, put_number};

// Field numbers of `raftpb.Entry`.
const ENTRY_TERM: u32 = 2;
const ENTRY_INDEX: u32 = 3;
const ENTRY_DATA: u32 = 4;

const MEMBER_ID: u64 = 7;
const CLUSTER_ID: u64 = 9;
/// The number of zeros after the last record of a segment.
const PREALLOCATED: usize = 64;

/// Encodes a message with the varint fields 1, 2 and so on. Zero fields are left out.
fn message(numbers: &[u64]) -> Vec<u8> {
    let mut message = Vec::new();
    for (field, &number) in (1..).zip(numbers) {
        if number != 0 {
            put_number(&mut message, field, number);
        }
    }
    message
}

/// Encodes a raft entry of term 1, without data.
fn empty_entry(index: u64) -> Vec<u8> {
    let mut entry = Vec::new();
    put_number(&mut entry, ENTRY_TERM, 1);
    put_number(&mut entry, ENTRY_INDEX, index);
    entry
}

fn hard_state(term: u64, commit: u64) -> Vec<u8> {
    let vote = 0;
    message(&[term, vote, commit])
}

/// Writes WAL segments with entries of these indexes. Each entry holds its sequence number.
fn segments(files: &[&[u64]]) -> Vec<Vec<u8>> {
    let mut written = 0u64;
    let mut checksum = 0;
    let files = files.iter().map(|indexes| {
        let mut writer = WalWriter::after(checksum);
        writer.record(RecordType::Metadata, &message(&[MEMBER_ID, CLUSTER_ID]));
        for &index in *indexes {
            written += 1;
            let mut entry = empty_entry(index);
            put_bytes(&mut entry, ENTRY_DATA, &written.to_le_bytes());
            writer.record(RecordType::Entry, &entry);
        }
        checksum = writer.checksum();
        let mut file = writer.into_bytes();
        file.resize(file.len() + PREALLOCATED, 0);
        file
    });
    files.collect()
}

fn read(files: &[Vec<u8>]) -> Wal<'_> {
    let segments = files.iter().map(|bytes| Segment { name: "wal", bytes });
    Wal::read(segments.collect())
}

fn run(first: u64, last: u64) -> IndexRange {
    IndexRange { first, last }
}

/// Returns the index and the sequence number of each entry.
fn entries(wal: &Wal<'_>) -> Vec<(u64, u64)> {
    let number = |entry: RaftEntry<'_>| match entry.content {
        EntryData::Request(data) => u64::from_le_bytes(data.try_into().unwrap()),
        EntryData::ConfChange(_) => panic!("no members were written"),
    };
    wal.after(0).map(|entry| (entry.index, number(entry))).collect()
}

#[test]
fn an_entry_replaces_those_from_its_index_on() {
    let files = segments(&[&[5, 6, 7], &[7, 8, 9, 8]]);
    let wal = read(&files);
    assert_eq!(entries(&wal), [(5, 1), (6, 2), (7, 4), (8, 7)]);
    assert_eq!((wal.range(), wal.damage.len()), (Some(run(5, 8)), 0));
    assert_eq!((wal.metadata.member, wal.metadata.cluster), (MEMBER_ID, CLUSTER_ID));
    assert_eq!(wal.after(6).count(), 2);
    // After a snapshot from the leader, the WAL continues at another index.
    let files = segments(&[&[1, 2], &[9, 10], &[3]]);
    assert_eq!(entries(&read(&files)), [(3, 5)]);
    assert_eq!(read(&[]).range(), None);
}

#[test]
fn a_snapshot_from_the_leader_supersedes_the_uncommitted_entries() {
    // Entries 1 to 6 of term 1, of which 4 are committed; then a snapshot at this index and term.
    let superseded = |index, term, applied| {
        let mut writer = WalWriter::after(0);
        for index in 1..=6 {
            writer.record(RecordType::Entry, &empty_entry(index));
        }
        writer.record(RecordType::HardState, &hard_state(1, 4));
        writer.record(RecordType::Snapshot, &message(&[index, term]));
        writer.record(RecordType::HardState, &hard_state(term, index));
        read(&[writer.into_bytes()]).superseded_after(applied)
    };
    assert_eq!(superseded(90, 2, 3), Some(4));
    assert_eq!(superseded(6, 2, 3), Some(4));
    assert_eq!(superseded(6, 1, 3), None);
    assert_eq!(superseded(90, 2, 90), None);
}

#[test]
fn damage_never_yields_a_wrong_entry_or_costs_a_later_segment() {
    let files = segments(&[&[1, 2, 3, 4], &[5, 6]]);
    for at in 0..files[0].len() {
        for change in [1, 0x80, 0xff] {
            let mut damaged = files.clone();
            damaged[0][at] ^= change;
            let wal = read(&damaged);
            let found = entries(&wal);
            let all = entries(&read(&files));
            assert!(found.iter().all(|entry| all.contains(entry)), "{at}: {found:?}");
            assert!(found.ends_with(&all[4..]), "{at}: {found:?}");
        }
        let mut cut = files.clone();
        cut[0].truncate(at);
        let wal = read(&cut);
        assert!(entries(&wal).ends_with(&[(5, 5), (6, 6)]), "{at}");
    }
    let mut damaged = files.clone();
    let last = damaged[0].len() - PREALLOCATED - 1;
    damaged[0][last] ^= 1;
    let wal = read(&damaged);
    assert_eq!((wal.damage[0].error, wal.damage[0].is_last), (FrameError::Checksum, false));
    // The CRC reveals a missing segment.
    let files = segments(&[&[1], &[2], &[3]]);
    let rest = [files[0].clone(), files[2].clone()];
    let wal = read(&rest);
    assert_eq!(entries(&wal), [(3, 3)]);
    assert_eq!(wal.damage[0].error, FrameError::Missing);
}

#[test]
fn reading_continues_after_a_damaged_record() {
    let files = segments(&[&[1, 2, 3, 4, 5, 6, 7]]);
    let mut third_data = Vec::new();
    put_bytes(&mut third_data, ENTRY_DATA, &3u64.to_le_bytes());
    let third = files[0].windows(third_data.len()).position(|window| window == third_data).unwrap();
    let mut changed = files.clone();
    changed[0][third + 4] = 1;
    let mut wal = read(&changed);
    assert_eq!(wal.runs().collect::<Vec<_>>(), [run(1, 2), run(4, 7)]);
    assert!(wal.has_lost_after(2) && !wal.has_lost_after(3));
    wal = wal.continuing(1);
    assert_eq!((wal.range(), wal.behind_gap().count()), (Some(run(1, 2)), 4));
    wal = wal.continuing(3);
    assert_eq!((wal.range(), wal.behind_gap().count()), (Some(run(4, 7)), 0));

    // Zeros destroy the stored CRC too, so the next record only serves to verify the one after it.
    let mut zeroed = files.clone();
    let start = (0..third).rfind(|&at| super::frame::read_canonical(&files[0], at).is_some());
    zeroed[0][start.unwrap()..third + third_data.len()].fill(0);
    let wal = read(&zeroed);
    assert_eq!(wal.runs().collect::<Vec<_>>(), [run(1, 2), run(5, 7)]);
    assert_eq!(wal.damage[0].error, FrameError::Zeros);
}

#[test]
fn member_and_cluster_ids_match_etcd() {
    // From `etcdctl member list` of a cluster that was started with this address and token.
    let urls = ["http://localhost:2380".to_owned()];
    assert_eq!(member_id(&urls, "etcd-cluster"), 0x8e9e_05c5_2164_694d);
    let members = [("default".to_owned(), urls.to_vec())].to_vec();
    let cluster = NewCluster::new(members, "default", "etcd-cluster").unwrap();
    assert_eq!(cluster_id(cluster.members()), 0xcdf8_1819_4e3a_8c32);
}

#[test]
fn a_new_cluster_has_a_readable_wal() {
    let members = ["a", "b", "c"].map(|name| (name.to_owned(), vec![format!("http://{name}:1")]));
    let cluster = NewCluster::new(members.to_vec(), "b", "token").unwrap();
    let files = [cluster.wal()];
    let wal = read(&files);
    assert_eq!((wal.range(), wal.hard_state.commit, wal.snapshot), (Some(run(1, 3)), 3, 3));
    assert_eq!(wal.metadata.member, cluster.own().unwrap().id);
    assert!(wal.damage.is_empty());
    assert!(wal.after(0).all(|entry| matches!(entry.content, EntryData::ConfChange(_))));
    let (name, _) = cluster.snapshot();
    assert_eq!(name, "0000000000000001-0000000000000003.snap");

    let error_for = |members: &[(&str, &str)], own| {
        let members = members.iter().map(|(name, url)| (name.to_string(), vec![url.to_string()]));
        NewCluster::new(members.collect(), own, "").unwrap_err().to_string()
    };
    assert_eq!(error_for(&[("a", "u")], "b"), "b is not among the members");
    let same = error_for(&[("a", "u"), ("b", "u")], "b");
    assert_eq!(same, "a and b have the same peer URLs");
}

#[test]
fn json_is_written_as_go_does() {
    let value = serde_json::json!({"a": "<b>&\u{2028}ü"});
    assert_eq!(go_json(&value), "{\"a\":\"\\u003cb\\u003e\\u0026\\u2028ü\"}");
}
