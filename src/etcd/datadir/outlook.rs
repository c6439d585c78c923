//! The obstacles that etcd meets although its data is undamaged: file permissions, a full disk,
//! alarms, and the peers that it needs for quorum.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{StatVfsMountFlags, statvfs};

use super::access::Inaccessible;
use crate::bolt::Snapshot;
use crate::etcd::directory::DataDir;
use crate::etcd::membership::members::raft;
use crate::etcd::membership::new_cluster::SEGMENT;
use crate::etcd::membership::peers::Peers;
use crate::etcd::meta::{Alarm, AlarmKind, Cluster};
use crate::etcd::release::Version;
use crate::etcd::upgrade::{self, Blocker};
use crate::etcd::wal::entry::EntryData;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::Request;

/// The space for the first commits of a started etcd, in bytes.
const FIRST_COMMITS: u64 = 1 << 20;
/// The unit of `st_blocks`, in bytes.
const STAT_BLOCK: u64 = 512;

/// A disk that lacks the space which etcd allocates at its start.
#[derive(Debug, Clone)]
pub struct FullDisk {
    /// The directory on that disk.
    pub directory: PathBuf,
    /// The space that etcd needs, in bytes.
    pub needed: u64,
    /// The free space in bytes; `None` if the disk has no free inode.
    pub free: Option<u64>,
}

impl FullDisk {
    /// Examines the disks of `directory`. The database grows by the entries of `wal` after
    /// `applied_index`, on pages that may be half full. etcd allocates its next WAL segment in
    /// advance, as `0.tmp`.
    fn find(directory: &DataDir, wal: &Wal<'_>, applied_index: u64) -> Option<FullDisk> {
        let sizes = wal.after(applied_index).map(|entry| match entry.content {
            EntryData::Request(data) | EntryData::ConfChange(data) => data.len() as u64,
        });
        let for_database = FIRST_COMMITS + 2 * sizes.sum::<u64>();
        let spare_segment = directory.wal().join("0.tmp").metadata();
        let allocated = spare_segment.map_or(0, |file| file.blocks().saturating_mul(STAT_BLOCK));
        let for_wal = SEGMENT.saturating_sub(allocated);
        let snap = directory.snap();
        let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
        if device(&snap) == device(directory.wal()) {
            return FullDisk::at(directory.member(), for_database + for_wal);
        }
        FullDisk::at(&snap, for_database).or_else(|| FullDisk::at(directory.wal(), for_wal))
    }

    fn at(directory: &Path, needed: u64) -> Option<FullDisk> {
        let disk = statvfs(directory).ok()?;
        // A file system without a limit reports a total of 0.
        let has_inode = disk.f_files == 0 || disk.f_favail > 0;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        let has_space = disk.f_blocks == 0 || free >= needed;
        let is_full = !(has_inode && has_space || is_read_only(directory));
        is_full.then(|| FullDisk {
            directory: directory.to_owned(),
            needed,
            free: has_inode.then_some(free),
        })
    }
}

fn is_read_only(path: &Path) -> bool {
    statvfs(path).is_ok_and(|disk| disk.f_flag.contains(StatVfsMountFlags::RDONLY))
}

/// The conditions under which etcd serves from an undamaged data directory.
#[derive(Debug, Clone)]
pub struct Outlook {
    /// The files that etcd's user cannot open.
    pub inaccessible: Option<Inaccessible>,
    /// The disk that has too little space.
    pub full_disk: Option<FullDisk>,
    /// The database or the WAL is on a read-only mount.
    pub is_read_only: bool,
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
            full_disk: FullDisk::find(directory, wal, applied_index),
            is_read_only: is_read_only(&directory.snap()) || is_read_only(directory.wal()),
            alarms: alarms_after_replay(cluster.alarms, wal, applied_index),
            peers: Peers::of(members.iter(), member_id),
            is_removed: members.has_removed(member_id),
            has_torn_end: wal.has_torn_end(),
        }
    }

    /// Returns the newest release that is known to start from the directory. etcd upgrades by one
    /// minor release at a time, and the files do not show what the release after that will reject.
    pub fn newest_release(&self) -> Option<Version> {
        let own = self.oldest_release?;
        let next = own.next();
        let is_blocked = self
            .blockers
            .iter()
            .any(|blocker| blocker.release() <= next);
        Some(if is_blocked || next > Version::NEWEST_TESTED {
            own
        } else {
            next
        })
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
