//! Predicts etcd's start from the files of a data directory.
//!
//! One of etcd's messages can have several causes, so the diagnosis comes from the files. The
//! message is quoted because users search for it. The texts are those of etcd 3.4 to 3.8.

use super::rebuild::inspect::Defect;
use crate::bolt::{Error, OpenError};
use crate::etcd::membership::electorate::Electorate;
use crate::etcd::wal::frame::FrameError;
use crate::etcd::wal::read::{IndexRange, Wal, WalDamage};
use crate::host::text::{plural, visible};

const NO_SNAPSHOT_DB: &[&str] = &["failed to find database snapshot file"];
const BAD_PAGE: &[&str] =
    &["freepages: failed to get all reachable pages", "Page expected to be", "fatal error: fault"];

/// The raft snapshot from which etcd replays the WAL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StartingSnapshot {
    /// The raft index; 0 if there is no snapshot.
    pub index: u64,
    /// The place where etcd looks for it.
    pub source: SnapshotSource,
}

/// The place where etcd looks for its raft snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotSource {
    /// Up to 3.6: the newest intact `.snap` file that the WAL records as committed.
    SnapFile,
    /// Since 3.7: the last committed snapshot record of the WAL.
    WalRecord,
    /// The release is lost with the database, and the snapshot record has no `.snap` file.
    Unknown,
}

impl StartingSnapshot {
    /// Returns the behavior of etcd if its database ends before the snapshot.
    fn symptom_without_database(self) -> Symptom {
        match self.source {
            SnapshotSource::SnapFile | SnapshotSource::WalRecord => Symptom::Exits(NO_SNAPSHOT_DB),
            SnapshotSource::Unknown => {
                Symptom::MayExit(&["failed to find database snapshot file", "wal: file not found"])
            }
        }
    }
}

/// The behavior of etcd that a fault causes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Symptom {
    /// etcd exits with one of these messages.
    Exits(&'static [&'static str]),
    /// etcd exits with one of these messages, or serves wrong keys, depending on the bytes.
    MayExit(&'static [&'static str]),
    /// etcd serves wrong keys, or lacks some.
    WrongKeys,
    /// etcd starts, and writes time out or are lost.
    NoWrites,
    /// etcd starts, and elects no leader.
    NoQuorum,
    /// etcd builds a new database from the WAL.
    Rebuilds,
}

impl Symptom {
    /// Returns a number that is lower for a symptom that hides the others.
    pub fn rank(self) -> u8 {
        match self {
            Symptom::Exits(_) | Symptom::MayExit(_) => 0,
            Symptom::WrongKeys | Symptom::NoWrites | Symptom::NoQuorum => 1,
            Symptom::Rebuilds => 2,
        }
    }

    /// Describes the symptom in a few words.
    pub fn summary(self) -> &'static str {
        match self {
            Symptom::Exits(_) => "etcd will not start",
            Symptom::MayExit(_) => "etcd may not start",
            Symptom::WrongKeys => "etcd would serve wrong keys",
            Symptom::NoWrites => "etcd would lose writes",
            Symptom::NoQuorum => "etcd has no quorum",
            Symptom::Rebuilds => "its database is gone",
        }
    }

    /// Describes the symptom in a clause about the data directory `shown`.
    pub fn describe(self, shown: &dyn std::fmt::Display) -> String {
        match self {
            Symptom::Exits(_) => format!("etcd will not start from {shown}"),
            Symptom::MayExit(_) => {
                format!("etcd fails to start from {shown}, or serves wrong keys")
            }
            Symptom::WrongKeys => {
                format!(
                    "etcd will start from {shown} with wrong or missing keys, and print no error"
                )
            }
            Symptom::NoWrites => {
                format!("etcd may start from {shown}, but will lose writes or not take new ones")
            }
            Symptom::NoQuorum => format!("etcd will have no quorum when it starts from {shown}"),
            Symptom::Rebuilds => {
                format!("{shown} has no database; etcd would create one from the WAL")
            }
        }
    }

    /// Quotes the messages that etcd or its clients print, if there are any.
    pub fn quotes(self) -> Option<String> {
        const TIMED_OUT: &str = "etcdserver: request timed out";
        let texts: &[&str] = match self {
            Symptom::Exits(texts) | Symptom::MayExit(texts) => texts,
            Symptom::NoWrites => &[TIMED_OUT],
            Symptom::NoQuorum => &[TIMED_OUT, "context deadline exceeded"],
            Symptom::WrongKeys | Symptom::Rebuilds => &[],
        };
        let quotes: Vec<_> = texts.iter().map(|text| format!("\"{text}\"")).collect();
        Some(match quotes.split_last()? {
            (only, []) => only.clone(),
            (last, others) => format!("{} or {last}", others.join(", ")),
        })
    }
}

/// A fault of a data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// The behavior of etcd.
    pub symptom: Symptom,
    /// The cause, as a clause.
    pub cause: String,
}

impl Fault {
    fn new(symptom: Symptom, cause: impl Into<String>) -> Fault {
        Fault { symptom, cause: cause.into() }
    }

    /// Describes a database file that does not exist.
    pub fn missing_database(snapshot: StartingSnapshot, wal: &Wal<'_>) -> Fault {
        Fault::no_database("missing", snapshot, wal)
    }

    /// Describes a database file that has no content.
    pub fn empty_database(snapshot: StartingSnapshot, wal: &Wal<'_>) -> Fault {
        Fault::no_database("empty", snapshot, wal)
    }

    fn no_database(state: &str, snapshot: StartingSnapshot, wal: &Wal<'_>) -> Fault {
        let symptom = match snapshot.index {
            0 if wal.range().is_some() && !wal.is_restored() => Symptom::Rebuilds,
            0 => Symptom::WrongKeys,
            _ => snapshot.symptom_without_database(),
        };
        Fault::new(symptom, format!("the database, member/snap/db, is {state}"))
    }

    /// Describes a database whose members are not those of the WAL.
    pub fn other_raft_log() -> Fault {
        Fault::new(
            Symptom::WrongKeys,
            "the database has other member IDs than the WAL, like a backup from before the last \
             commit, repair or restore",
        )
    }

    /// Describes a database that cannot be opened.
    pub fn unopenable(error: &Error) -> Fault {
        let texts: &[&str] = match error {
            Error::Open(OpenError::Truncated { .. }) => &[
                "fatal error: fault",
                "file size too small",
                "Page expected to be",
                "freepages: failed to get all reachable pages",
            ],
            _ => &["invalid database", "checksum error", "file size too small"],
        };
        Fault::new(Symptom::Exits(texts), format!("the database cannot be opened: {error}"))
    }

    /// Describes a page on which bbolt may panic, or which hides keys.
    pub fn corrupt_page(cause: String) -> Fault {
        Fault::new(Symptom::MayExit(BAD_PAGE), cause)
    }

    /// Describes a database that is not etcd's state.
    pub fn of_defect(defect: &Defect) -> Fault {
        match defect {
            Defect::Root => Fault::new(
                Symptom::MayExit(&[
                    "failed to find database snapshot file",
                    "freepages: failed to get all reachable pages",
                    "Page expected to be",
                ]),
                "the root bucket is damaged or lacks `key` or `meta`, as after a start without a \
                 database",
            ),
            Defect::Pages(pages) => Fault::new(
                Symptom::MayExit(BAD_PAGE),
                format!(
                    "bucket `key` has {}; the first is page {}",
                    plural::count(pages.len() as u64, "damaged or stale page"),
                    pages.first().unwrap_or(&0)
                ),
            ),
            Defect::Bucket(name) => Fault::new(
                Symptom::MayExit(match &name[..] {
                    b"lease" => &[
                        "lease ID must be 8-byte",
                        "freepages: failed to get all reachable pages",
                        "Page expected to be",
                    ],
                    _ => BAD_PAGE,
                }),
                format!(
                    "bucket `{}` is damaged, or has a stale page of another bucket",
                    visible::key(name)
                ),
            ),
            Defect::Recreated => Fault::new(
                Symptom::WrongKeys,
                "the database has only the writes of the WAL, without the keys of the restored \
                 snapshot",
            ),
            Defect::Value(key) => Fault::new(
                Symptom::WrongKeys,
                format!("a page of the value of {} was replaced by zeros", visible::key(key)),
            ),
            Defect::Write(index) => Fault::new(
                Symptom::WrongKeys,
                format!(
                    "the database lacks writes that its consistent_index counts as applied (WAL \
                     entry {index})"
                ),
            ),
            Defect::Revision(revision) => Fault::new(
                Symptom::WrongKeys,
                format!("the database lacks writes of revision {revision}, which is not compacted"),
            ),
        }
    }

    /// Describes a database whose `consistent_index` is below the raft snapshot that etcd starts
    /// from.
    pub fn behind_snapshot(applied: u64, snapshot: StartingSnapshot, wal: &Wal<'_>) -> Fault {
        let cause = format!(
            "the database ends at raft index {applied}, but the newest snapshot is at {}",
            snapshot.index
        );
        // etcd does not see a snapshot record that lies behind damage.
        if wal.damage.iter().all(|damage| damage.is_torn) {
            Fault::new(snapshot.symptom_without_database(), cause)
        } else {
            Fault::new(Symptom::MayExit(NO_SNAPSHOT_DB), cause)
        }
    }

    /// Describes a cluster in which too few voting members have ever started, if that is so.
    pub fn lost_quorum(electorate: &Electorate) -> Option<Fault> {
        let unstarted = electorate.voters().filter(|voter| !voter.may_have_started());
        let ids: Vec<_> = unstarted.map(|member| format!("{:x}", member.id)).collect();
        let (voters, quorum) = (electorate.voters().count(), electorate.quorum());
        let started = voters - ids.len();
        // If not even this member has a name, the names show nothing.
        if started == 0 || started >= quorum {
            return None;
        }
        let cause = format!(
            "the quorum is {quorum} of {voters} voting members, and {} never started: {}",
            ids.len(),
            ids.join(", ")
        );
        Some(Fault::new(Symptom::NoQuorum, cause))
    }
}

/// Returns the faults of `wal`. `snap_index` is the raft index of the newest `.snap` file
/// that the member wrote itself, and `applied_index` is the database's `consistent_index`.
pub fn wal_faults(
    wal: &Wal<'_>,
    start: StartingSnapshot,
    snap_index: u64,
    applied_index: u64,
) -> Vec<Fault> {
    let Some(first_file) = wal.files().next() else {
        let cause = "the WAL is missing (if etcd runs with --wal-dir, add that option)";
        return vec![Fault::new(Symptom::NoWrites, cause)];
    };
    let damage = wal.damage.iter().filter(|damage| !damage.is_torn || damage.at == 0);
    let mut faults: Vec<_> = damage.map(|damage| damaged_wal(wal, damage)).collect();
    if !faults.is_empty() {
        return faults;
    }

    let last_index = wal.last_entry().map_or(0, |entry| entry.index).max(wal.snapshot);
    // A segment is named `SEQUENCE-FIRSTINDEX.wal`, in hex.
    let first_index = first_file
        .strip_suffix(".wal")
        .and_then(|name| name.split_once('-'))
        .and_then(|(_, index)| u64::from_str_radix(index, 16).ok());
    let source = match start.source {
        SnapshotSource::SnapFile => ".snap file",
        SnapshotSource::WalRecord | SnapshotSource::Unknown => "snapshot record",
    };
    if let Some(first_index) = first_index.filter(|&first_index| first_index > start.index) {
        let cause =
            format!("the WAL begins at raft index {first_index}, and no {source} reaches that far");
        faults.push(Fault::new(Symptom::Exits(&["wal: file not found"]), cause));
    } else if let Some(IndexRange { first, .. }) = wal.range()
        && first > start.index.saturating_add(1)
    {
        let cause =
            format!("the WAL continues at raft index {first}, and no {source} reaches that far");
        faults.push(Fault::new(Symptom::MayExit(&["slice bounds out of range"]), cause));
    }

    if last_index < applied_index {
        let cause = format!(
            "the WAL was truncated or replaced: it ends at raft index {last_index}, the database \
             at {applied_index}"
        );
        faults.push(Fault::new(Symptom::NoWrites, cause));
    } else if last_index < snap_index {
        let cause = format!(
            "the WAL was truncated or replaced: it ends at raft index {last_index}, a .snap file \
             is at {snap_index}"
        );
        faults.push(Fault::new(Symptom::WrongKeys, cause));
    }
    faults
}

fn damaged_wal(wal: &Wal<'_>, damage: &WalDamage) -> Fault {
    let is_in_last_segment = wal.files().last() == Some(&damage.file);
    // In the last segment, etcd takes zeros or a torn record for the end of the WAL. These cases
    // come first, because it then reports no error about the record.
    let symptom = match damage.error {
        FrameError::Empty | FrameError::Zeros if damage.at == 0 && wal.files().len() == 1 => {
            Symptom::Exits(&["cannot use none as id"])
        }
        FrameError::Empty | FrameError::Zeros if is_in_last_segment => Symptom::NoWrites,
        _ if is_in_last_segment && damage.looks_torn && damage.at > 0 => Symptom::NoWrites,
        FrameError::Checksum => Symptom::Exits(&["walpb: crc mismatch"]),
        FrameError::Empty | FrameError::Zeros | FrameError::Missing => {
            Symptom::MayExit(&["wal: crc mismatch", "wal: file not found"])
        }
        _ => Symptom::MayExit(&["wal: max entry size limit exceeded", "unexpected EOF", "proto: "]),
    };
    Fault::new(symptom, format!("WAL segment {damage}"))
}
