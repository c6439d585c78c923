//! Examines all files of a data directory, and whether they fit together.

use super::broken_segment::Discarded;
use super::wal_files::WalFiles;
use crate::bolt::check::{Finding, Kind, Report};
use crate::bolt::raw::RawFile;
use crate::bolt::{DbFile, Map, OpenOptions, Snapshot};
use crate::datadir::audit::history::{ends_like_wal, prove_foreign};
use crate::datadir::quorum::RaftLog;
use crate::datadir::rebuild::Rebuilder;
use crate::datadir::rebuild::inspect::{Defect, inspect};
use crate::datadir::rebuild::report::Unproved;
use crate::datadir::startup::{Fault, StartingSnapshot, Symptom, wal_faults};
use crate::etcd::directory::DataDir;
use crate::etcd::membership::electorate::Electorate;
use crate::etcd::meta::Cluster;
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::wal::alarms::needs_space;
use crate::etcd::wal::apply::auth::Caller;
use crate::etcd::wal::disarm::OfflineDisarms;
use crate::etcd::wal::lineage::is_of_other_log;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::requested_writes::request_of;
use crate::host::failure::Result;
use crate::host::terminal::progress::{Phase, ProgressReporter};
use crate::store::database::OpenDatabase;
use crate::store::database::snapshot_hash;

/// The size of database and WAL up to which a diagnosis takes no noticeable time, in bytes.
const SMALL_SIZE: u64 = 16 << 20;

/// The locked files of a data directory, any of which may be missing or damaged.
#[derive(Clone)]
pub struct DirectoryFiles {
    /// The paths.
    pub directory: DataDir,
    /// The file `member/snap/db`.
    pub database: Option<DbFile>,
    /// Its bytes; empty if it is missing.
    pub map: Map,
    /// The readable databases that the leader has sent, newest first.
    pub received: Vec<ReceivedDatabase>,
    /// The WAL, if its directory exists.
    pub wal: Option<WalFiles>,
}

/// A database that the leader has sent: the file `INDEX.snap.db`.
#[derive(Clone)]
pub struct ReceivedDatabase {
    /// The raft index in the file's name.
    pub index: u64,
    /// The database.
    pub database: OpenDatabase,
}

/// The result of an examination.
#[derive(Default)]
pub struct Diagnosis {
    /// The faults, in the order in which etcd meets them.
    pub faults: Vec<Fault>,
    /// The database that etcd starts with, if it is undamaged.
    pub database: Option<OpenDatabase>,
    /// The check of the pages of `database`. An error that it has found is cured in place.
    pub pages: Option<Report>,
    /// The same database, if its only defect is that it does not reflect an applied entry.
    pub contradicted: Option<OpenDatabase>,
    /// The same database, if it is a backup from another raft log, to which the WAL adds puts.
    pub copied_backup: Option<OpenDatabase>,
    /// The member IDs of the database are not those of the WAL.
    pub has_other_members: bool,
    /// The end of an inherited alarm, if that alarm explains the puts that the database lacks.
    pub disarms: OfflineDisarms,
    /// The WAL provably belongs to a different database.
    pub is_foreign: bool,
    /// There is a fault other than a lost quorum, or a WAL directory that may be elsewhere.
    pub has_damaged_data: bool,
    /// The entries that etcd has removed from the WAL. They are among the faults.
    pub discarded: Option<Discarded>,
}

impl DirectoryFiles {
    /// Reads the WAL; an empty one if there is none.
    pub fn read_wal(&self) -> Result<Wal<'_>> {
        let Some(wal) = &self.wal else {
            return Ok(Wal::default());
        };
        match self.peek() {
            Some(database) => wal.read_beside(&database),
            None => wal.read(),
        }
    }

    /// Opens the database, even if it is truncated. Returns `None` if it is unreadable.
    pub fn peek(&self) -> Option<Snapshot> {
        let options = OpenOptions { meta: None, allow_truncated: true };
        Snapshot::open(self.map.clone(), options).ok()
    }

    /// Returns the files as if the database were lost.
    #[must_use]
    pub fn without_database(&self) -> DirectoryFiles {
        DirectoryFiles { database: None, map: Map::from(Vec::new()), ..self.clone() }
    }

    /// Outlines `wal`. `doubts` are those of the state that was recovered from these files.
    pub fn raft_log(&self, wal: &Wal<'_>, doubts: &[Unproved]) -> RaftLog {
        RaftLog::of(wal, self.peek().as_ref().map_or(0, applied_of), doubts)
    }

    /// Returns true if a diagnosis would take a noticeable time, and the tests that read only a few
    /// pages find nothing.
    pub fn is_large_and_plausible(&self, wal: &Wal<'_>) -> bool {
        let Ok(OpenDatabase { snapshot: state, .. }) =
            self.starting_database(self.starting_snapshot(wal), wal)
        else {
            return false;
        };
        let database_size = state.meta().bytes_in_use().unwrap_or(u64::MAX);
        let total_size =
            database_size.saturating_add(self.wal.as_ref().map_or(0, WalFiles::written));
        let Some(applied_index) = Cluster::read(&state).consistent_index else {
            return false;
        };
        let wal = wal.continuing(applied_index);
        let next_index = applied_index.saturating_add(1);
        let is_continued = wal.range().is_none_or(|run| run.first <= next_index);
        total_size > SMALL_SIZE
            && is_continued
            && wal.behind_gap().next().is_none()
            && !is_of_other_log(&Cluster::read(&state), &wal)
            && ends_like_wal(&state, applied_index, &wal)
    }

    /// Returns the raft snapshot that etcd starts from.
    fn starting_snapshot(&self, wal: &Wal<'_>) -> StartingSnapshot {
        self.directory.starting_snapshot(self.peek().as_ref(), wal)
    }

    /// Returns the database that etcd starts with.
    fn starting_database(
        &self,
        snapshot: StartingSnapshot,
        wal: &Wal<'_>,
    ) -> Result<OpenDatabase, Fault> {
        let opened = Snapshot::open(self.map.clone(), OpenOptions::default());
        let applied_index = opened.as_ref().map_or(0, applied_of);
        // etcd opens `db` before it looks for a database from the leader.
        let can_open = opened.is_ok() || self.map.is_empty();
        if can_open
            && applied_index < snapshot.index
            && let Some(received) = self.received.iter().find(|file| file.index == snapshot.index)
        {
            // `db` is behind the raft snapshot, so etcd replaces it with the leader's database.
            return Ok(received.database.clone());
        }

        let Some(file) = &self.database else {
            return Err(Fault::missing_database(snapshot, wal));
        };
        let state = match opened {
            Ok(state) => state,
            Err(_) if self.map.is_empty() => return Err(Fault::empty_database(snapshot, wal)),
            Err(e) => return Err(Fault::unopenable(&e)),
        };
        if applied_index == 0
            && wal.is_restored()
            && let Ok(revision) = last_revision(&state)
            && revision <= 1
        {
            // The database has no writes, although the cluster was restored from a snapshot. A
            // failed start leaves such a new, empty database in place of a missing one.
            return Err(Fault::empty_database(snapshot, wal));
        }
        Ok(OpenDatabase { file: file.clone(), snapshot: state })
    }

    /// Predicts etcd's start. `wal` is the result of [`read_wal`](Self::read_wal).
    pub fn diagnose(&self, wal: &Wal<'_>, progress: &ProgressReporter) -> Diagnosis {
        let snapshot = self.starting_snapshot(wal);
        let database = self.starting_database(snapshot, wal);
        let applied_index = database.as_ref().map_or(0, |db| applied_of(&db.snapshot));
        let wal = &wal.continuing(applied_index);
        // The files of a running etcd are read one after another: the database, the WAL, and the
        // `.snap` files. Each can be newer than the one before it.
        let is_running = self.wal.as_ref().is_some_and(|wal| wal.is_in_use);
        let snap_index = if is_running { 0 } else { self.directory.last_own_snapshot() };
        let has_other_members =
            database.as_ref().is_ok_and(|db| is_of_other_log(&Cluster::read(&db.snapshot), wal));
        // An index of another raft log does not show where this one has ended.
        let reached_index = if has_other_members { 0 } else { applied_index };
        let mut diagnosis = Diagnosis {
            has_other_members,
            faults: wal_faults(wal, snapshot, snap_index, reached_index),
            discarded: self.directory.discarded_entries(wal, applied_index),
            ..Diagnosis::default()
        };
        if let Some(discarded) = &diagnosis.discarded {
            diagnosis
                .faults
                .push(Fault { symptom: Symptom::WrongKeys, cause: discarded.describe() });
        }
        diagnosis.has_damaged_data = self.wal.is_some() && !diagnosis.faults.is_empty();

        let database_fault = match database {
            Ok(database) => diagnosis.examine(database, wal, &self.directory, progress),
            Err(fault) => Some(fault),
        };
        if let Some(fault) = database_fault {
            diagnosis.has_damaged_data = true;
            // The sort below is stable, so this fault precedes the others of its rank.
            diagnosis.faults.insert(0, fault);
        }
        let is_readable = diagnosis.database.is_some() || diagnosis.is_foreign || has_other_members;
        let is_continued =
            wal.range().is_some_and(|run| run.first <= applied_index.saturating_add(1));
        if is_readable && applied_index < snapshot.index && !(is_running && is_continued) {
            diagnosis.has_damaged_data = true;
            let behind = Fault::behind_snapshot(applied_index, snapshot, wal);
            diagnosis.faults.push(behind);
        }

        if let Some(database) = &diagnosis.database {
            let electorate = Electorate::of_directory(&Cluster::read(&database.snapshot), wal);
            if let Some(fault) = Fault::lost_quorum(&electorate) {
                diagnosis.faults.push(fault);
            }
        }
        diagnosis.faults.sort_by_key(|fault| fault.symptom.rank());
        diagnosis
    }
}

impl Diagnosis {
    /// Returns the database that etcd starts with, if the directory has no fault.
    pub fn sound_database(&self) -> Option<&Snapshot> {
        let database = self.database.as_ref()?;
        self.faults.is_empty().then_some(&database.snapshot)
    }

    /// Compares the database that etcd starts with and `wal`. Returns its fault, if any.
    fn examine(
        &mut self,
        database: OpenDatabase,
        wal: &Wal<'_>,
        directory: &DataDir,
        progress: &ProgressReporter,
    ) -> Option<Fault> {
        let state = &database.snapshot;
        let tick = progress.each(Phase::Checking, state.meta().hwm);
        let mut defect = inspect(state.map(), state.meta().root, wal, &tick);
        let is_well_formed = matches!(defect, None | Some(Defect::Write(_) | Defect::Revision(_)));
        if is_well_formed && let Some(proof) = prove_foreign(state, applied_of(state), wal) {
            self.is_foreign = true;
            return Some(Fault { symptom: Symptom::WrongKeys, cause: proof.to_string() });
        }
        if self.has_other_members && is_copied_backup(state, wal) {
            self.copied_backup = Some(database);
            return Some(Fault::other_raft_log());
        }
        if matches!(defect, Some(Defect::Write(_)))
            && let Some(disarms) = OfflineDisarms::of_inherited_alarm(state, wal)
            && directory.has_full_predecessor()
        {
            defect = inspect(state.map(), state.meta().root, &disarms.add_to(wal.clone()), &|| {});
            self.disarms = disarms;
        }
        if defect.is_none() {
            let pages = snapshot_hash::check(state, progress);
            if let Some(error) = pages.findings.iter().find(|it| needs_planner(it, state)) {
                return Some(Fault::corrupt_page(format!("{}: {}", error.place, error.text)));
            }
            self.pages = Some(pages);
            self.database = Some(database);
        } else if is_well_formed {
            self.contradicted = Some(database);
        }
        match defect {
            Some(defect) => Some(Fault::of_defect(&defect)),
            None => self.has_other_members.then(Fault::other_raft_log),
        }
    }
}

/// Returns true if `finding` about `state` is one that no repair of the file in place can cure.
///
/// Example: one bit is set in the overflow count of page 40, and page 41 is a free leaf. The check
/// only warns that page 40 is too long, but bbolt would free page 41 a second time. A wrong freelist
/// is no such finding: every key is in its place.
///
/// A page whose low element count hides keys needs the planner too, which keeps those
/// keys.
fn needs_planner(finding: &Finding, state: &Snapshot) -> bool {
    let claims_other_page = |pgid| RawFile::new(state.map()).claims_other_page(pgid);
    finding.kind.hides_pages()
        || finding.kind == Kind::Surplus && finding.pgid.is_some_and(claims_other_page)
}

/// Returns true if the file of `state`, which belongs to another raft log than `wal`, is a mere
/// backup: it is undamaged, no page has a later state, and `wal` has puts to add.
///
/// The file of a commit that has lost its newest meta page is no such backup.
fn is_copied_backup(state: &Snapshot, wal: &Wal<'_>) -> bool {
    let has_auth = Cluster::read(state).auth;
    let has_put = wal.all_entries().filter_map(request_of).any(|(data, request)| {
        // etcd denies an anonymous put if authentication is enabled.
        needs_space(&request) && (!has_auth || Caller::read(data).suggests_auth())
    });
    if !has_put || inspect(state.map(), state.meta().root, &Wal::default(), &|| {}).is_some() {
        return false;
    }
    let pages = Rebuilder::new(state.map(), wal, &|| {});
    pages.is_of_other_log && last_revision(state).is_ok_and(|last| pages.last_revision() <= last)
}

/// Returns the `consistent_index` of `state`. etcd takes a missing one for 0, and applies all
/// entries.
pub(super) fn applied_of(state: &Snapshot) -> u64 {
    Cluster::read(state).consistent_index.unwrap_or(0)
}
