//! Raft histories that real clusters produce only by rare timing.

use super::{Choice, Health, MemberComparison, MemberState, quorum_of};
use crate::datadir::quorum::{Quorum, RaftLog, Reach};
use crate::datadir::rebuild::report::Unproved;
use crate::etcd::meta::Member;
use crate::etcd::proto::raft_request;
use crate::etcd::wal::frame::{RecordType, WalWriter};
use crate::etcd::wal::read::{Segment, Wal};
use crate::value::codec::protobuf::{put_bytes, put_number};

// Field numbers of `raftpb.Entry`.
const ENTRY_DATA: u32 = 4;

/// Encodes a message with the varint fields 1, 2 and so on.
fn message(numbers: &[u64]) -> Vec<u8> {
    let mut message = Vec::new();
    for (field, &number) in (1..).zip(numbers) {
        put_number(&mut message, field, number);
    }
    message
}

/// Starts the WAL of member `id`, with one request for each of `terms`, from index 1 on.
fn start_wal(id: u64, terms: &[u64]) -> WalWriter {
    let mut writer = WalWriter::after(0);
    writer.record(RecordType::Metadata, &message(&[id, 99]));
    for (index, &term) in (1..).zip(terms) {
        let mut entry = message(&[0, term, index]);
        let mut request = message(&[index]);
        put_bytes(&mut request, raft_request::PUT, &[]);
        put_bytes(&mut entry, ENTRY_DATA, &request);
        writer.record(RecordType::Entry, &entry);
    }
    writer
}

/// Returns a WAL that ends in a HardState with `term` and `commit`.
fn wal(id: u64, terms: &[u64], term: u64, commit: u64) -> Vec<u8> {
    let mut writer = start_wal(id, terms);
    writer.record(RecordType::HardState, &message(&[term, 0, commit]));
    writer.into_bytes()
}

/// Reads the WALs as those of intact members of a cluster with the IDs 1 to `voters`.
fn read_members(files: &[Vec<u8>], voters: u64) -> Vec<MemberState<'_>> {
    let states = files.iter().map(|bytes| {
        let wal = Wal::read(vec![Segment { name: "wal", bytes }]);
        let mut state = MemberState::new(Some(wal), None, Health::Intact, &[]);
        let member = |id| Member { id, ..Member::default() };
        state.cluster.members = (1..=voters).map(member).collect();
        state
    });
    states.collect()
}

fn choice(members: &[MemberState<'_>]) -> Choice {
    MemberComparison::of(members).choices.remove(0)
}

/// Returns the committed and the undecided requests of the chosen member.
fn tail(files: &[Vec<u8>], voters: u64) -> [u64; 2] {
    let tail = choice(&read_members(files, voters)).tail;
    [tail.committed, tail.undecided]
}

#[test]
fn a_quorum_is_a_majority_of_the_voters_not_of_the_directories() {
    let files = [wal(1, &[2, 2, 2, 2], 2, 1), wal(2, &[2, 2, 2], 2, 1), wal(3, &[2], 2, 1)];
    assert_eq!(tail(&files, 3), [2, 1]);
    assert_eq!(tail(&files[..2], 3), [2, 1]);
    assert_eq!(tail(&files, 5), [0, 3]);
    assert_eq!(tail(&files, 4), [0, 3]);
}

#[test]
fn the_committed_index_of_another_member_is_a_proof() {
    let files = [wal(1, &[2, 2, 2, 2], 2, 1), wal(2, &[2, 2, 2], 2, 3)];
    assert_eq!(tail(&files, 5), [2, 1]);
}

/// Figure 8 of the raft paper: a missing member may have won term 3, and overwrite index 2.
#[test]
fn an_entry_of_an_older_term_on_a_quorum_is_no_proof() {
    let mut files = vec![wal(1, &[1, 2], 4, 1), wal(2, &[1, 2], 4, 1)];
    assert_eq!(tail(&files, 3), [0, 1]);
    files.push(wal(3, &[1], 4, 1));
    assert_eq!(tail(&files, 3), [1, 0]);
    files[2] = wal(3, &[1, 3], 4, 1);
    assert_eq!(choice(&read_members(&files, 3)).member, 2);
    assert_eq!(tail(&files, 3), [0, 1]);
}

#[test]
fn a_committed_entry_that_no_quorum_has_shows_older_copies() {
    let ahead = wal(1, &[2, 3, 3], 3, 3);
    let level = |id| wal(id, &[2, 3, 3], 3, 2);
    let old = |id| wal(id, &[2, 3], 3, 2);
    let deposed = wal(3, &[2; 5], 2, 1);
    for (others, reach, is_proved) in [
        (vec![level(2), old(3)], Reach::Quorum, true),
        (vec![level(2)], Reach::Quorum, true),
        (vec![old(2)], Reach::Unknown, true),
        (vec![old(2), old(3)], Reach::Minority, false),
        (vec![old(2), deposed], Reach::Minority, false),
    ] {
        let files = [vec![ahead.clone()], others].concat();
        let members = read_members(&files, 3);
        assert_eq!(choice(&members).reach, reach);
        let quorum = quorum_of(&members[0], &members);
        assert_eq!(quorum.has_every_write(&members[0].log, 3), is_proved);
        assert!(!quorum.has_every_write(&members[0].log, 2));
    }
}

/// `etcd --force-new-cluster` can leave a removed member in the database.
#[test]
fn a_wal_without_the_last_committed_entry_proves_no_end() {
    for (terms, is_proved) in [(&[2, 2, 2][..], true), (&[2, 2], false)] {
        let files = [wal(2, terms, 2, 2)];
        let members = read_members(&files, 2);
        let lost = RaftLog::of(&Wal::default(), 3, &[Unproved::LostWalEnd { last: 3 }]);
        let quorum = Quorum::new([&lost, &members[0].log], &members[0].members());
        assert_eq!(quorum.has_every_write(&lost, 3), is_proved);
    }
}

#[test]
fn members_that_are_behind_are_older_copies_only_as_a_quorum() {
    let files = [wal(1, &[2, 2, 2], 2, 3), wal(2, &[2], 2, 1), wal(3, &[2], 2, 1)];
    assert_eq!(choice(&read_members(&files[..2], 2)).reach, Reach::Quorum);
    assert_eq!(choice(&read_members(&files, 3)).reach, Reach::Minority);
    assert_eq!(choice(&read_members(&files, 4)).reach, Reach::Unknown);
}

#[test]
fn a_member_that_has_lost_data_is_passed_over() {
    let files = [wal(1, &[2, 2], 2, 1), wal(2, &[2], 2, 1)];
    let mut members = read_members(&files, 3);
    members[0].health = Health::Repairable;
    assert_eq!(choice(&members).member, 0);
    members[0].health = Health::Lossy;
    let chosen = choice(&members);
    assert_eq!((chosen.member, chosen.passed_over), (1, vec![0]));
}

#[test]
fn a_conflict_is_a_split_only_at_a_committed_entry() {
    for (commit, is_split) in [(1, false), (2, true)] {
        let files = [wal(1, &[2, 2, 2, 2], 2, commit), wal(2, &[2, 3], 3, 2)];
        let comparison = MemberComparison::of(&read_members(&files, 3));
        let found = comparison.wals[0];
        assert_eq!((found.members, found.index, found.terms), ([1, 0], 2, [3, 2]));
        assert_eq!(comparison.has_diverged(), is_split);
    }
}

#[test]
fn entries_that_a_snapshot_from_the_leader_has_replaced_are_ignored() {
    let mut deposed = start_wal(1, &[2, 2, 2, 2, 2]);
    deposed.record(RecordType::HardState, &message(&[2, 0, 1]));
    deposed.record(RecordType::Snapshot, &message(&[3, 3]));
    deposed.record(RecordType::HardState, &message(&[3, 0, 3]));
    let files = [deposed.into_bytes(), wal(2, &[2, 3, 3, 3], 3, 4)];
    let comparison = MemberComparison::of(&read_members(&files, 3));
    assert_eq!(comparison.wals, []);
    let position = comparison.positions[0].unwrap();
    assert_eq!((position.term, position.index), (Some(3), 3));
}

#[test]
fn a_database_without_a_term_is_ranked_by_the_committed_index() {
    for (commit, chosen, term) in [(1, 1, None), (3, 0, Some(2))] {
        let files = [wal(1, &[2, 2, 2, 2], 2, commit)];
        let mut members = read_members(&files, 3);
        members.push(MemberState::new(None, None, Health::Repairable, &[]));
        members[1].cluster.consistent_index = Some(3);
        members[1].log.commit_index = 3;
        assert_eq!(choice(&members).member, chosen);
        assert_eq!(MemberComparison::of(&members).positions[1].unwrap().term, term);
    }
}
