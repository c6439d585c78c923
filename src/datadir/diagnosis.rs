//! Examines all files of a data directory, and whether they fit together.

use super::broken_segment::Discarded;
use super::wal_files::WalFiles;
use crate::bolt::{DbFile, Map, OpenOptions, Snapshot};
use crate::etcd::directory::DataDir;
use crate::etcd::membership::members::{Membership, raft};
use crate::etcd::meta::Cluster;
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::rebuild::inspect::inspect;
use crate::etcd::startup::{Fault, Symptom, wal_faults};
use crate::etcd::wal::read::Wal;
use crate::host::failure::Result;
use crate::host::terminal::progress::{Phase, Progress};

/// The locked files of a data directory, any of which may be missing or damaged.
pub struct DirectoryFiles {
    /// The paths.
    pub directory: DataDir,
    /// The file `member/snap/db`.
    pub database: Option<DbFile>,
    /// Its bytes; empty if it is missing.
    pub map: Map,
    /// The readable databases that the leader has sent, newest first, with their raft indexes.
    pub received: Vec<(u64, DbFile, Snapshot)>,
    /// The WAL, if its directory exists.
    pub wal: Option<WalFiles>,
}

/// The result of an examination.
#[derive(Default)]
pub struct Diagnosis {
    /// The faults, in the order in which etcd meets them.
    pub faults: Vec<Fault>,
    /// The database that etcd starts with, if it is undamaged.
    pub database: Option<(DbFile, Snapshot)>,
    /// The members at the committed index, if the database is undamaged.
    pub members: Membership,
    /// The entries that etcd has removed from the WAL. They are among the faults.
    pub discarded: Option<Discarded>,
}

impl DirectoryFiles {
    /// Reads the WAL; an empty one if there is none.
    ///
    /// # Errors
    /// As [`WalFiles::read`].
    pub fn read_wal(&self) -> Result<Wal<'_>> {
        self.wal.as_ref().map_or(Ok(Wal::default()), WalFiles::read)
    }

    /// Predicts etcd's start. `wal` is the result of [`read_wal`](Self::read_wal).
    pub fn diagnose(&self, wal: &mut Wal<'_>, progress: &Progress) -> Diagnosis {
        let snapshot = self.directory.starting_snapshot(wal);
        let opened = Snapshot::open(self.map.clone(), OpenOptions::default());
        let index = |state: &Snapshot| Cluster::read(state).consistent_index.unwrap_or(0);
        let is_new = |state: &Snapshot| last_revision(state).is_ok_and(|last| last <= 1);
        let own = opened.as_ref().map_or(0, index);
        // etcd opens `db` before it looks for a database from the leader.
        let can_open = opened.is_ok() || self.map.is_empty();
        let received = self
            .received
            .iter()
            .find(|(index, ..)| can_open && *index == snapshot && own < snapshot);
        let database = match (received, &self.database, opened) {
            (Some((_, file, state)), ..) => Ok((file.clone(), state.clone())),
            // A failed start leaves a new, empty database in place of a missing one.
            (None, Some(_), Ok(state)) if own == 0 && wal.is_restored() && is_new(&state) => {
                Err(Fault::no_database(true, snapshot, wal))
            }
            (None, Some(file), Ok(state)) => Ok((file.clone(), state)),
            (None, Some(_), Err(e)) if !self.map.is_empty() => Err(Fault::unopenable(&e)),
            _ => Err(Fault::no_database(self.database.is_some(), snapshot, wal)),
        };
        let applied = database.as_ref().map_or(0, |(_, state)| index(state));
        wal.select(applied);
        let database = database.and_then(|(file, state)| {
            let tick = progress.each(Phase::Checking, state.meta().hwm);
            match inspect(state.map(), state.meta().root, wal, &tick) {
                Some(defect) => Err(Fault::of_defect(&defect)),
                None => Ok((file, state)),
            }
        });
        let mut diagnosis = Diagnosis {
            faults: wal_faults(wal, (snapshot, self.directory.last_own_snapshot()), applied),
            discarded: self.directory.discarded_entries(wal, applied),
            ..Diagnosis::default()
        };
        let discarded = diagnosis.discarded.as_ref().map(|discarded| Fault {
            symptom: Symptom::WrongKeys,
            cause: discarded.cause.clone(),
        });
        diagnosis.faults.extend(discarded);
        match database {
            Ok((file, state)) => {
                let committed = wal.hard_state.commit.max(applied);
                diagnosis.members = raft::membership(&Cluster::read(&state), wal, committed);
                let behind =
                    (applied < snapshot).then(|| Fault::behind_snapshot(applied, snapshot, wal));
                diagnosis.faults.extend(behind);
                diagnosis
                    .faults
                    .extend(Fault::lost_quorum(&diagnosis.members));
                diagnosis.database = Some((file, state));
            }
            Err(fault) => diagnosis.faults.insert(0, fault),
        }
        diagnosis.faults.sort_by_key(|fault| fault.symptom.rank());
        diagnosis
    }
}
