//! The members of a cluster whose bucket `members` is lost, from the traces in other files.
//!
//! A list of members is in each raft snapshot, each copy of the database, and each old page that
//! held the bucket. The WAL has the later changes, and a member publishes its name at every start.
//! A list counts only if it has the member ID of the WAL, so that of another cluster is never used.

use super::Membership;
use crate::etcd::meta::{Cluster, Member};
use crate::etcd::wal::entry::EntryData;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::Request;
use crate::etcd::wal::snap::RaftSnapshot;

/// The smallest page size. A record that crosses a multiple of it is not found.
const PAGE: usize = 4096;

/// The stand-in for a member ID that is lost. It matches every member.
const ANY_MEMBER: u64 = 0;

/// The files that may list the members.
pub struct Traces<'a> {
    /// The content of the `.snap` files.
    pub snap_files: &'a [Vec<u8>],
    /// Backups, other members, and databases that the leader has sent.
    pub databases: &'a [Cluster],
    /// The bytes of the damaged database.
    pub pages: &'a [u8],
}

/// A list of members after the raft entry `index`; 0 if the entry is unknown.
#[derive(Default)]
struct MemberList {
    index: u64,
    members: Membership,
}

/// Returns true if `members` has the name and the peer URL of the member `own_id`, or of any member
/// if that ID is lost (0).
pub fn identifies<'m>(members: impl IntoIterator<Item = &'m Member>, own_id: u64) -> bool {
    members.into_iter().any(|member| {
        (own_id == ANY_MEMBER || member.id == own_id)
            && !member.name.is_empty()
            && !member.peer_urls.is_empty()
    })
}

impl Traces<'_> {
    /// Returns the members at the end of `wal`, if a file has the name and the peer URL of the
    /// WAL's member. `state` is the recovered state, which lacks them.
    pub fn members(&self, state: &Cluster, wal: &Wal<'_>) -> Option<Vec<Member>> {
        let own_id = wal.metadata.member;
        if state.removed.contains(&own_id) {
            return None;
        }

        // The lists in the order of preference. The first that yields the WAL's member is used.
        let mut lists: Vec<_> = self
            .snap_files
            .iter()
            .filter_map(|file| MemberList::from_snap_file(file))
            .collect();
        lists.extend(self.databases.iter().map(MemberList::of_database));
        lists.sort_by_key(|list| std::cmp::Reverse(list.index));
        if let Some(list) = MemberList::from_pages(self.pages, own_id) {
            lists.push(list);
        }
        // A state without any name has only the members that the WAL adds, and may lack others.
        let is_whole = identifies(&state.members, ANY_MEMBER);
        let place = if is_whole { 0 } else { lists.len() };
        lists.insert(place, MemberList::of_database(state));
        lists.push(MemberList::default());

        let has_own = |members: &Membership| {
            members
                .iter()
                .any(|m| own_id == ANY_MEMBER || m.id == own_id)
        };
        let mut members = lists
            .iter()
            .map(|list| list.apply_later_changes(wal))
            .find(has_own)?;
        // The newest name of each member is set last.
        for list in lists.iter().rev() {
            members.copy_attributes(&list.members);
        }
        publish_names(&mut members, wal);
        identifies(members.iter(), own_id).then(|| members.iter().cloned().collect())
    }
}

impl MemberList {
    fn from_snap_file(file: &[u8]) -> Option<MemberList> {
        let snapshot = RaftSnapshot::read(file)?;
        Some(MemberList {
            index: snapshot.index,
            members: Membership::from_v2_json(snapshot.v2_store)?,
        })
    }

    fn of_database(cluster: &Cluster) -> MemberList {
        MemberList {
            index: cluster.consistent_index.unwrap_or(0),
            members: Membership::of_database(cluster),
        }
    }

    /// Reads the members on a page that has the record of the member `own_id`. The age of a page is
    /// unknown, so the longest list is taken: a repair then asks before it splits a cluster.
    fn from_pages(database: &[u8], own_id: u64) -> Option<MemberList> {
        let on_pages = database.chunks(PAGE).map(|page| {
            page.split(|&byte| byte == b'{')
                .filter_map(parse_member_record)
                .collect::<Vec<_>>()
        });
        let members = on_pages
            .filter(|members| members.iter().any(|member| member.id == own_id))
            .max_by_key(|members| (identifies(members, own_id), members.len()))?;
        Some(MemberList::of_database(&Cluster {
            members,
            ..Cluster::default()
        }))
    }

    /// Returns the members after all later ConfChange entries, also those behind a gap.
    fn apply_later_changes(&self, wal: &Wal<'_>) -> Membership {
        let mut members = self.members.clone();
        for entry in wal.all_entries().filter(|entry| entry.index > self.index) {
            if let EntryData::ConfChange(data) = entry.content {
                members.apply_conf_change(data, None);
            }
        }
        members
    }
}

/// Parses a value of bucket `members`, `{"id":1,"peerURLs":[…],…}`, from the bytes after its brace.
fn parse_member_record(bytes: &[u8]) -> Option<Member> {
    let rest = bytes.strip_prefix(b"\"id\":")?;
    let (digits, rest) = rest.split_at(rest.iter().position(|&byte| byte == b',')?);
    let id = std::str::from_utf8(digits).ok()?.parse().ok()?;
    if id == 0 || !rest.starts_with(b",\"peerURLs\":") {
        return None;
    }
    let fields = bytes.split_inclusive(|&byte| byte == b'}').next()?;
    Member::from_json(id, &[b"{", fields].concat())
}

fn publish_names(members: &mut Membership, wal: &Wal<'_>) {
    for entry in wal.all_entries() {
        let EntryData::Request(data) = entry.content else {
            continue;
        };
        match Request::read(data) {
            Ok(Request::V2 { path, value }) => members.publish_v2_attributes(path, value),
            Ok(Request::Member(attributes)) => members.publish_attributes(attributes),
            _ => {}
        }
    }
}
