//! The parameters of a restore, and its steps: read the source, then install it as a new `member`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use os_display::Quotable;

use super::installed::{Installed, Purpose};
use super::members::{MemberOptions, Restored, refuse_earlier_ids};
use super::replaced::{self, CreatedDirectory, ReplacedDirectory};
use super::write::{NewState, explain, write_member};
use crate::bolt::check::Severity;
use crate::bolt::{DbFile, Snapshot};
use crate::datadir::layer::commit_to_layer;
use crate::datadir::layout::Layout;
use crate::datadir::member::Kept;
use crate::datadir::replay::{ReplayOptions, replay_over_snapshot};
use crate::datadir::wal_files::WalFiles;
use crate::datadir::{notices, state};
use crate::etcd::check::{self, Finding, Severity as Consequence};
use crate::etcd::directory::DataDir;
use crate::etcd::membership::new_cluster::NewCluster;
use crate::etcd::meta::{Cluster, Member};
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::mvcc::index::Index;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Message;
use crate::host::terminal::progress::Progress;
use crate::keyspace::wal::WalOptions;
use crate::open::{self, Access, Depth, Opened, WalMode, verify_etcd};
use crate::store::copy::snapshot_hash::{self, SnapshotHash};
use crate::store::recovery::{refuse_if_journal_exists, warn_of_edits};
use crate::store::{copy, database};
use crate::view::{plural, visible};

/// The parameters of `boltfs etcd restore`.
#[derive(Debug, Clone)]
pub struct Restore {
    /// The snapshot, database or data directory, as given.
    pub source: PathBuf,
    /// The data directory to make, as given.
    pub directory: PathBuf,
    /// The members of the new cluster.
    pub members: MemberOptions,
    /// The revision bump.
    pub bump: Bump,
    /// Accept a snapshot whose hash is wrong.
    pub skip_hash_check: bool,
    /// A WAL to replay on top of the source, or its data directory.
    pub old_wal: Option<PathBuf>,
    /// Stop that replay at this revision.
    pub revision: Option<i64>,
    /// `dir` is the WAL directory of `directory`; the other options apply to every replay.
    pub wal: WalOptions,
    /// Go on although v2 keys are lost, an ID is reused, a record or an object cannot be decoded,
    /// or the old WAL is not found.
    pub force: bool,
    /// Stop before anything is written.
    pub dry_run: bool,
    /// How long to wait for the lock of a database.
    pub wait: Duration,
}

/// The rule for raising the revision of a restored database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bump {
    /// Not at all.
    Keep,
    /// Beyond every revision that clients can have seen.
    Automatic,
    /// By this number.
    By(i64),
}

/// The state to restore.
pub(super) struct RestoreSource {
    pub opened: Opened,
    /// Size of the database without the hash of a snapshot, if the file ends in one.
    pub len: Option<u64>,
    /// The member that wrote the replayed WAL.
    pub own: Option<u64>,
    /// No other voting member has ever started, so no cluster is split.
    pub is_alone: bool,
    pub notes: Vec<String>,
    /// The checksum of the live keys, if they were audited.
    pub checksum: Option<u64>,
    /// The highest revision that clients may have seen of the source's cluster.
    pub served: i64,
    /// The members, if the state may have lost them.
    pub members: Option<Vec<Member>>,
    pub purpose: Purpose,
}

impl RestoreSource {
    /// Returns the state to write, with `bump` revisions skipped.
    fn new_state(&self, bump: Option<i64>) -> NewState<'_> {
        NewState {
            file: &self.opened.file,
            snapshot: &self.opened.snapshot,
            len: self.len,
            checksum: self.checksum,
            bump,
        }
    }
}

impl Restore {
    /// Restores the files of the source as they are. Returns the report.
    pub(super) fn run_on_files(&self) -> Result<Message> {
        open::require_database(&self.source, &self.wal)?;
        let path = database::find(&self.source)?;
        let target = replaced::locate(&self.directory, self.wal.dir.as_deref())?;
        let is_own = target.database() == path;
        let other = if is_own {
            None
        } else {
            self.lock_replaced(&target)?
        };
        let progress = Progress::shown(&path);
        let source = self.read_source(&path, &target, &progress)?;
        let own = source
            .opened
            .original
            .as_ref()
            .unwrap_or(&source.opened.file);
        let locked = other.or_else(|| is_own.then(|| own.clone()));
        let installed = self.install(&path, source, &target, locked.as_ref(), &progress)?;
        Ok(installed.message)
    }

    /// Locks the database of `target`, if there is one.
    pub(super) fn lock_replaced(&self, target: &DataDir) -> Result<Option<DbFile>> {
        let database = target.database();
        if !database.exists() {
            return Ok(None);
        }
        open::to_replace(&database, self.wait).map(Some)
    }

    /// Makes `target` a data directory with the state `source`, which was read from `path`.
    /// `locked` is the database that is replaced.
    pub(super) fn install(
        &self,
        path: &Path,
        mut source: RestoreSource,
        target: &DataDir,
        locked: Option<&DbFile>,
        progress: &Progress,
    ) -> Result<Installed> {
        let layout = Layout::of(target)?;
        let replaced = ReplacedDirectory::read(target);
        self.refuse_losses(target, replaced.v2_keys)?;

        let state = &source.opened.snapshot;
        let revision = last_revision(state).map_err(|e| damage_failure(path, &e))?;
        let mut old = Cluster::read(state);
        old.members = source.members.take().unwrap_or(old.members);
        let restored = Restored {
            source: &old,
            revision,
            bump: self.bump(&replaced, revision, source.served),
        };
        let cluster = self.members.new_cluster(path, &restored, source.own)?;
        if !self.force {
            open::refuse_untested(path, state)?;
            refuse_earlier_ids(&cluster, &old.members, &replaced.member_ids)?;
        }
        // With --initial-cluster the operator rebuilds all members.
        let is_split = cluster.members().len() == 1 && !source.is_alone;
        let members = if is_split { &old.members[..] } else { &[] };
        let is_restore = source.purpose == Purpose::Restore;
        if is_restore {
            notices::warn_of_split(&self.source, members.len());
        }
        let mut notes = std::mem::take(&mut source.notes);
        notes.extend(notes_on_revision(&restored, &replaced, &cluster, self.bump));
        let alarm = notices::alarms(state);
        notes.extend(alarm.clone());
        let later = self.warn_of_later_writes(target, state);
        let mut installed = Installed::of(&cluster, members, layout, notes);
        installed.warn(alarm);
        let shown = target.root().maybe_quote();
        let identity = notices::identity(&cluster);
        if self.dry_run {
            installed.message.text =
                format!("dry run: {shown} would be the data directory of {identity}");
            return Ok(installed);
        }

        let layout = &installed.layout;
        let _created = CreatedDirectory::for_member(&layout.member, source.opened.file.file())?;
        let state = source.new_state(restored.bump);
        let kept = write_member(&state, layout, locked, &cluster, progress).map_err(explain)?;
        let notes = &mut installed.message.notes;
        if is_restore {
            notes.extend(notices::after_replacement(layout, &kept, members.len()));
        }
        notes.extend(self.note_on_later_writes(later, &kept));
        let access = target.repair_access();
        notes.extend(access.clone().unwrap_or_else(|e| Some(e.to_string())));
        notes.extend(is_restore.then(|| next_step(layout, &kept)));
        installed.warn(access.err().map(|e| e.to_string()));
        installed.message.text = format!("{shown} is the data directory of {identity}");
        installed.kept = kept;
        Ok(installed)
    }

    /// Opens and checks the source, and replays its own WAL and the WAL that `--wal` names.
    fn read_source(
        &self,
        path: &Path,
        target: &DataDir,
        progress: &Progress,
    ) -> Result<RestoreSource> {
        let is_own = target.database() == path;
        let old_wal = match &self.old_wal {
            Some(given) => Some(locate_wal(given, target)?),
            None => None,
        };
        let own = DataDir::of_database(path);
        let dir = own
            .as_ref()
            .and_then(|own| self.wal_dir_of_source(own, target));
        let own = own.map(|own| own.with_wal_dir(dir.as_deref()));

        let mode = match (&own, &old_wal) {
            (Some(own), Some(old_wal))
                if !own.has_wal() || is_same_path(own.wal(), old_wal.wal()) =>
            {
                WalMode::Given
            }
            _ => WalMode::Replay,
        };
        let options = open::Options {
            wait: self.wait,
            wal: WalOptions {
                dir,
                ..self.wal.clone()
            },
            // The old `member` is kept.
            overwrite_lost_commit: true,
            depth: Depth::Skip,
            force: self.force,
            ..open::Options::default()
        };
        let access = if is_own {
            Access::Rewrite
        } else {
            Access::Copy
        };
        let opened = open::open(path, access, mode, &options)?;
        verify_etcd(path, &opened.snapshot)?;
        warn_of_edits(path);
        self.check(path, &opened.snapshot, progress)?;
        let base = &opened.snapshot;
        if let Some(member) = &opened.member {
            self.refuse_v2_keys(&member.directory, member.v2_keys)?;
        }
        let skipped = opened
            .wal
            .and_then(|wal| notices::skipped_entries(wal.left_out));
        let mut source = RestoreSource {
            len: len_without_hash(base),
            checksum: None,
            served: 0,
            members: None,
            purpose: Purpose::Restore,
            is_alone: false,
            own: opened.member.as_ref().map(|member| member.id),
            notes: opened.note_on_copy().into_iter().chain(skipped).collect(),
            opened,
        };
        if let Some(old_wal) = &old_wal {
            self.replay(path, &mut source, old_wal)?;
        }
        Ok(source)
    }

    /// Returns `--wal-dir` if that is the WAL of `own`, the data directory of the source. It still
    /// is if a directory without a WAL of its own is restored to another path.
    pub(super) fn wal_dir_of_source(&self, own: &DataDir, target: &DataDir) -> Option<PathBuf> {
        let has_segments = || WalFiles::open(target.wal()).is_ok_and(|files| !files.is_empty());
        let shares_wal = own.member() == target.member() || !own.has_wal();
        self.wal
            .dir
            .clone()
            .filter(|_| shares_wal && has_segments())
    }

    /// Replays the WAL of `old_wal` on top of `source`: point-in-time recovery.
    fn replay(&self, path: &Path, source: &mut RestoreSource, old_wal: &DataDir) -> Result<()> {
        let file = &source.opened.file;
        let base = &source.opened.snapshot;
        let files = state::open_wal(old_wal, base)?;
        let wal = files.read()?;
        self.refuse_v2_keys(old_wal, old_wal.count_v2_keys(&wal))?;
        if self.revision.is_none() {
            state::refuse_gap(old_wal, &wal)?;
        }
        let beside =
            open::peek(&old_wal.database()).filter(|db| state::is_member(db, wal.metadata.member));
        let options = ReplayOptions {
            revision: self.revision,
            include_uncommitted: self.wal.include_uncommitted,
            revision_beside_wal: beside.as_ref().and_then(|db| last_revision(db).ok()),
            applied_beside_wal: beside.and_then(|db| Cluster::read(&db).consistent_index),
        };
        let index = Index::latest(base).map_err(|e| damage_failure(path, &e))?;
        let replayed = replay_over_snapshot(path, base, &index, &wal, options)?;
        let now = commit_to_layer(file, base, &replayed, |replayed, _| replayed.edits())
            .map_err(|e| copy::failed(path, &e))?;
        files.verify()?;
        state::warn_of_damage(&files, &wal, replayed.applied_before);
        if self.revision.is_none() {
            state::warn_of_uncommitted(replayed.uncommitted);
        }
        let writes = plural::count(replayed.writes() as u64, "write");
        let from = replayed.revision_before;
        let to = replayed.revision;
        let note = format!("the WAL added {writes}: revision {from} became {to}");
        source.notes.push(note);
        source.own = Some(wal.metadata.member);
        if source.len.is_some() {
            source.len = now.snapshot.meta().bytes_in_use().max(source.len);
        }
        drop(replayed);
        source.opened.continue_with(now);
        Ok(())
    }

    /// Refuses a source whose hash is wrong, or that is corrupted.
    pub(in crate::ops) fn check(
        &self,
        path: &Path,
        base: &Snapshot,
        progress: &Progress,
    ) -> Result<()> {
        if !self.skip_hash_check && snapshot_hash::of(base, progress) == SnapshotHash::Wrong {
            return Err(Failure::new(
                format!("{}: {}", path.maybe_quote(), snapshot_hash::WRONG_HASH),
                "It was changed or damaged after it was taken. Take another snapshot, or take this \
                 one as it is: --skip-hash-check",
            ));
        }
        let report = snapshot_hash::check(base, progress);
        match report.findings.count(Severity::Error) {
            0 if self.force => Ok(()),
            0 => refuse_unusable_records(path, base),
            count => Err(damage_failure(path, &plural::count(count, "error"))),
        }
    }

    /// Refuses to replace `target` if that would lose data, or be undone by etcd's next start.
    fn refuse_losses(&self, target: &DataDir, v2_keys: u64) -> Result<()> {
        self.refuse_v2_keys(target, v2_keys)?;
        if self.force {
            return Ok(());
        }
        refuse_if_journal_exists(&target.database())?;
        target.refuse_debian_parent()?;
        if self.wal.dir.is_none() && target.snap().exists() && !target.has_wal() {
            return Err(Failure::new(
                format!(
                    "{} has no WAL. If etcd runs with --wal-dir, it would replay the old WAL over \
                     the restored data",
                    target.member().maybe_quote()
                ),
                "Give boltfs the same --wal-dir DIR. If etcd runs without that option, add \
                 --force.",
            ));
        }
        Ok(())
    }

    pub(super) fn refuse_v2_keys(&self, directory: &DataDir, count: u64) -> Result<()> {
        if count > 0 && !self.force {
            return Err(notices::refuse_to_drop_v2_keys(directory.member(), count));
        }
        Ok(())
    }

    fn bump(&self, replaced: &ReplacedDirectory, revision: i64, served: i64) -> Option<i64> {
        match self.bump {
            Bump::Keep => None,
            Bump::Automatic => Some(replaced.bump_after(revision, served)),
            Bump::By(by) => Some(by),
        }
    }
}

/// Finds the WAL that `--wal` names: a data directory's WAL, or a directory of segments.
pub(super) fn locate_wal(given: &Path, target: &DataDir) -> Result<DataDir> {
    let has_segments = |wal: &Path| WalFiles::open(wal).map(|files| !files.is_empty());
    let directory = replaced::data_dir_at(given);
    let is_target = is_same_path(directory.member(), target.member()) && target.has_wal();
    if is_target || is_same_path(given, target.wal()) {
        return Ok(target.clone());
    }
    if directory.has_wal() {
        return Ok(directory);
    }
    if given.join("wal").is_dir() {
        return Ok(DataDir::of_member(given));
    }
    if given.is_dir() && has_segments(given)? {
        // For `member/wal` itself, the parent is the member.
        return Ok(DataDir::of_member(&given.join("..")).with_wal_dir(Some(given)));
    }
    Err(Failure::new(
        format!("{} has no WAL", given.maybe_quote()),
        "Give --wal a data directory with member/wal, or the directory with the *.wal files.",
    ))
}

/// Returns true if both paths exist, and lead to the same place.
pub(super) fn is_same_path(one: &Path, other: &Path) -> bool {
    one.canonicalize()
        .is_ok_and(|one| other.canonicalize().is_ok_and(|other| one == other))
}

/// Returns the size of a snapshot without the hash at its end; `None` for any other database.
pub(super) fn len_without_hash(state: &Snapshot) -> Option<u64> {
    snapshot_hash::is_snapshot(state).then(|| state.file_len() - snapshot_hash::LEN as u64)
}

fn notes_on_revision(
    restored: &Restored<'_>,
    replaced: &ReplacedDirectory,
    cluster: &NewCluster,
    bump: Bump,
) -> Vec<String> {
    let is_automatic = bump == Bump::Automatic;
    let revision = restored.revision.saturating_add(restored.bump.unwrap_or(0));
    let mut notes = Vec::new();
    if restored.bump.is_some() {
        notes.push(format!(
            "the revision is raised to {revision}, and older ones are marked as compacted, so that \
             clients list again"
        ));
    }
    match replaced.revision {
        Some(seen) if seen > revision => notes.push(format!(
            "the revision goes back from {seen} to {revision}: restart every client"
        )),
        None if replaced.has_run && is_automatic => notes.push(format!(
            "the revision of the replaced database cannot be read. If clients saw revisions above \
             {revision}, run boltfs etcd restore with a greater --bump-revision"
        )),
        _ => {}
    }
    if cluster.members().len() > 1 {
        let option = restored.bump.map_or("--keep-revisions".to_owned(), |by| {
            format!("--bump-revision {by}")
        });
        notes.push(format!(
            "restore the other members from the same source, with {option}: each must print the \
             same cluster ID. If they print different options, restore all with the greatest"
        ));
    }
    notes
}

fn next_step(layout: &Layout, kept: &Kept) -> String {
    let flags = match (&layout.separate_wal, &kept.member) {
        (None, None) => "without --wal-dir (or restore again, with that option)",
        _ => "with its usual flags",
    };
    format!("start etcd {flags}, then restart kube-apiserver: its watch cache is stale")
}

fn damage_failure(path: &Path, why: &dyn std::fmt::Display) -> Failure {
    let shown = path.maybe_quote();
    Failure::new(
        format!("{shown} is damaged: {why}"),
        format!("See where, and what can be saved: boltfs check {shown}"),
    )
}

/// Refuses a database with data that etcd or kube-apiserver cannot start from. A restore replaces
/// bucket `members`.
fn refuse_unusable_records(path: &Path, base: &Snapshot) -> Result<()> {
    let mut worst: Option<Finding> = None;
    check::check(base, &mut |finding| {
        let least = worst.as_ref().map(|worst| worst.problem.severity());
        let is_worse = finding.problem.severity() > least.unwrap_or(Consequence::ServedWrongly);
        if is_worse && finding.bucket != b"members" {
            worst = Some(finding);
        }
    });
    let Some(finding) = worst else {
        return Ok(());
    };
    let shown = path.maybe_quote();
    let what = match &finding.key {
        Some(key) => format!("{shown} has the object {}", visible::key(key)),
        None => {
            let bucket = finding.bucket.escape_ascii();
            format!("etcd would not start from {shown}: bucket {bucket}")
        }
    };
    Err(Failure::new(
        format!("{what}: {}", finding.problem),
        format!("See what to do: boltfs check {shown}. To restore it all the same, add --force."),
    ))
}
