//! The obstacles that etcd meets although its data is undamaged: file permissions, alarms, and the
//! peers that it needs for quorum.

use super::access::Inaccessible;
use crate::bolt::Snapshot;
use crate::etcd::directory::DataDir;
use crate::etcd::membership::members::raft;
use crate::etcd::membership::peers::Peers;
use crate::etcd::meta::{Alarm, AlarmKind, Cluster};
use crate::etcd::release::Version;
use crate::etcd::upgrade::{self, Blocker};
use crate::etcd::wal::entry::EntryData;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::Request;

/// The conditions under which etcd serves from an undamaged data directory.
#[derive(Debug, Clone)]
pub struct Outlook {
    /// The files that etcd's user cannot open.
    pub inaccessible: Option<Inaccessible>,
    /// The alarms that are active after the replay of the WAL.
    pub alarms: Vec<Alarm>,
    /// The members at the committed index.
    pub peers: Peers,
    /// The cluster has removed this member.
    pub is_removed: bool,
    /// The last record of the WAL is torn.
    pub has_torn_end: bool,
    /// The oldest release of etcd that starts from the directory, if the files record it.
    pub oldest_release: Option<Version>,
    /// The obstacles to an upgrade.
    pub blockers: Vec<Blocker>,
}

impl Outlook {
    /// Examines `directory`, from whose `database` and `wal` etcd starts.
    pub fn of(directory: &DataDir, database: &Snapshot, wal: &Wal<'_>) -> Outlook {
        let cluster = Cluster::read(database);
        let applied_index = cluster.consistent_index.unwrap_or(0);
        let commit_index = wal.hard_state.commit.max(applied_index);
        let members = raft::membership(&cluster, wal, commit_index);
        let member_id = wal.metadata.member;
        let version = Version::of_directory(Some(database), wal);
        let start = directory.starting_snapshot(Some(database), wal);
        Outlook {
            oldest_release: version,
            blockers: upgrade::blockers(&cluster, wal, start.index, version),
            inaccessible: Inaccessible::find(directory),
            alarms: alarms_after_replay(cluster.alarms, wal, applied_index),
            peers: Peers::of(members.iter(), member_id),
            is_removed: members.has_removed(member_id),
            has_torn_end: wal.has_torn_end(),
        }
    }
}

/// Applies the WAL's alarm requests after the entry `applied_index` to `alarms`. etcd may have been
/// killed before its database stored that an alarm was raised or disarmed.
fn alarms_after_replay(mut alarms: Vec<Alarm>, wal: &Wal<'_>, applied_index: u64) -> Vec<Alarm> {
    for entry in wal.after(applied_index) {
        if let EntryData::Request(data) = entry.content
            && let Ok(Request::Alarm { on, member, kind }) = Request::read(data)
        {
            let kind = AlarmKind::of(kind);
            let alarm = Alarm { member, kind };
            alarms.retain(|active| *active != alarm);
            if on {
                alarms.push(alarm);
            }
        }
    }
    alarms
}
