//! The obstacles that etcd meets although its data directory has all its data.

use super::records::{EtcdFindingKind, EtcdReport};
use crate::bolt::check::Severity;
use crate::datadir::access::Inaccessible;
use crate::datadir::full_disk::FullDisk;
use crate::etcd::meta::{Alarm, AlarmKind};
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::host::text::size::size;

/// A reason why etcd does not serve all requests correctly from one directory alone.
pub enum Obstacle {
    /// The cluster has removed this member.
    Removed,
    /// A disk has too little space.
    FullDisk(FullDisk),
    /// etcd's user cannot open some files.
    Inaccessible(Inaccessible),
    /// The database file has this error, which hides no key; for example, a wrong freelist.
    CorruptPage(String),
    /// etcd cannot decode a record that it reads at its start.
    CorruptRecord,
    /// This alarm is active after the replay of the WAL.
    Alarm(Alarm),
    /// kube-apiserver cannot decode, decrypt or find this number of objects.
    UnusableObjects(u64),
    /// Records contradict each other, and etcd serves them as they are.
    InconsistentRecords,
    /// A quorum takes `needed` of the other `voters`.
    NeedsPeers { needed: usize, voters: usize },
}

impl Obstacle {
    /// Returns the gravest obstacle among the findings in `records`.
    pub(super) fn of_records(records: &EtcdReport) -> Option<Obstacle> {
        let objects = records.unusable_objects();
        if records.errors > objects {
            Some(Obstacle::CorruptRecord)
        } else if objects > 0 {
            Some(Obstacle::UnusableObjects(objects))
        } else if records.warnings > 0 {
            Some(Obstacle::InconsistentRecords)
        } else {
            None
        }
    }

    /// Returns the position in the order in which the user has to clear the obstacles.
    pub(super) fn rank(&self) -> u8 {
        match self {
            Obstacle::Removed => 0,
            Obstacle::FullDisk(_) => 1,
            Obstacle::Inaccessible(_) => 2,
            Obstacle::CorruptPage(_) => 3,
            Obstacle::CorruptRecord => 4,
            // `boltfs etcd compact` clears only NOSPACE.
            Obstacle::Alarm(alarm) if alarm.kind != AlarmKind::NoSpace => 5,
            Obstacle::Alarm(_) => 6,
            Obstacle::UnusableObjects(_) => 7,
            Obstacle::InconsistentRecords => 8,
            Obstacle::NeedsPeers { .. } => 9,
        }
    }

    /// Returns true if the obstacle is an error in the pages or records of the database.
    pub(super) fn is_in_data(&self) -> bool {
        matches!(
            self,
            Obstacle::CorruptPage(_)
                | Obstacle::CorruptRecord
                | Obstacle::UnusableObjects(_)
                | Obstacle::InconsistentRecords
        )
    }

    /// Returns true if etcd cannot run, whatever its database holds.
    pub(super) fn prevents_start(&self) -> bool {
        matches!(self, Obstacle::Removed | Obstacle::FullDisk(_) | Obstacle::Inaccessible(_))
    }

    /// Returns true if etcd does not start, or may not, as long as the obstacle lasts.
    pub(super) fn endangers_start(&self) -> bool {
        match self {
            Obstacle::Removed
            | Obstacle::FullDisk(_)
            | Obstacle::Inaccessible(_)
            | Obstacle::CorruptPage(_)
            | Obstacle::CorruptRecord => true,
            Obstacle::Alarm(_)
            | Obstacle::UnusableObjects(_)
            | Obstacle::InconsistentRecords
            | Obstacle::NeedsPeers { .. } => false,
        }
    }

    /// Describes the effect, as a clause.
    pub fn effect(&self) -> String {
        match self {
            Obstacle::Removed => {
                "etcd will not serve: this member was removed from its cluster".to_owned()
            }
            Obstacle::FullDisk(_) => "the disk is too full for etcd".to_owned(),
            Obstacle::Inaccessible(_) => "etcd has no permission to open its files".to_owned(),
            Obstacle::CorruptPage(_) => "etcd may not start, because a page is corrupt".to_owned(),
            Obstacle::CorruptRecord => "etcd may not start, because a record is corrupt".to_owned(),
            Obstacle::UnusableObjects(objects) => {
                format!("kube-apiserver cannot use {}", count(*objects, "object"))
            }
            Obstacle::InconsistentRecords => "etcd serves inconsistent data".to_owned(),
            Obstacle::Alarm(alarm) => {
                format!("etcd refuses writes (the alarm {} is active)", alarm.kind)
            }
            Obstacle::NeedsPeers { needed, voters } => {
                let share = if needed < voters { format!("{needed} of ") } else { String::new() };
                format!("etcd needs {share}{} for quorum", count(*voters as u64, "other member"))
            }
        }
    }

    /// Adds the errors of this obstacle to `report`, the result of checking the records.
    pub(super) fn add_errors_to(&self, report: &mut EtcdReport) {
        let mut add = |kind, text| report.add_of_directory(Severity::Error, kind, text);
        match self {
            Obstacle::Removed => {
                let text = "this member was removed from its cluster".to_owned();
                add(EtcdFindingKind::Removed, text);
            }
            Obstacle::FullDisk(disk) => {
                let free = disk.free.map_or("no inode".to_owned(), size);
                let shown = disk.directory.maybe_quote();
                add(EtcdFindingKind::FullDisk, format!("the disk of {shown} is full: {free} free"));
            }
            Obstacle::Inaccessible(Inaccessible { user, paths }) => {
                let owner = format!("the owner of the data directory (UID {})", user.uid);
                for path in paths {
                    let text = format!("{owner} cannot open {}", path.maybe_quote());
                    add(EtcdFindingKind::Inaccessible, text);
                }
            }
            // The check that has found these obstacles lists their findings.
            Obstacle::CorruptPage(_)
            | Obstacle::CorruptRecord
            | Obstacle::UnusableObjects(_)
            | Obstacle::InconsistentRecords => {}
            // These are no errors of the files.
            Obstacle::Alarm(_) | Obstacle::NeedsPeers { .. } => {}
        }
    }
}
