//! The state that etcd has after its start: the database, plus the WAL entries after its
//! `consistent_index`.
//!
//! The entries are applied to a copy-on-write layer over the database file, so a large database is
//! neither copied nor written to.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::SystemTime;

use os_display::Quotable;

use super::layer::{commit_to_layer, not_applied};
use super::replay::{ReplayOptions, committed_limit, warn_of_ambiguities};
use super::wal_files::{GUARD, WalFiles};
use crate::bolt::{DbFile, Snapshot};
use crate::etcd::directory::DataDir;
use crate::etcd::membership::members::raft;
use crate::etcd::meta::Cluster;
use crate::etcd::mvcc::append::{self, AppendError, Appended, append, last_revision};
use crate::etcd::mvcc::index::Index;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::replay::{self, Replayed};
use crate::fs::copy;
use crate::fs::database::OpenDatabase;
use crate::host::failure::{Failure, Result};
use crate::host::text::plural;

/// The number of revisions to skip where clients may have seen later ones than the database has:
/// more than a cluster creates between two backups.
pub const BUMP: i64 = 1_000_000_000;

/// A summary of a WAL's entries, compared with its database.
#[derive(Debug, Clone, Copy)]
pub struct WalSummary {
    /// The raft index of the first entry.
    pub first_entry: u64,
    /// The raft index of the last entry.
    pub last_entry: u64,
    /// The raft commit index.
    pub committed: u64,
    /// The database's `consistent_index`.
    pub applied: u64,
    /// The revision of the database.
    pub revision_in_database: i64,
    /// The revision after the replay.
    pub revision_after_replay: i64,
    /// Key changes that the database lacks.
    pub writes: u64,
    /// Entries that were skipped because they are not known to be committed.
    pub left_out: u64,
    /// The number of segments.
    pub segments: usize,
    /// The size of all segments, in bytes.
    pub bytes: u64,
    /// Time of the last write.
    pub changed: Option<SystemTime>,
    /// Damage may have destroyed entries that the database lacks, and so acknowledged writes.
    pub is_cut: bool,
}

/// Maps the WAL of `directory`, whose database is `base`.
///
/// # Errors
/// The WAL cannot be read, or a commit was interrupted while it replaced the WAL.
pub fn open_wal(directory: &DataDir, base: &Snapshot) -> Result<WalFiles> {
    let wal = directory.wal();
    if let Ok(new) = fs::read_link(wal.join(GUARD)) {
        return Err(interrupted_replacement(wal, &new, base));
    }
    let mut files = WalFiles::open(wal)?;
    files.snap_file = directory.newest_snap_file();
    files.applied = Some(Cluster::read(base).consistent_index.unwrap_or(0));
    Ok(files)
}

/// Returns the failure for the directory `wal`, whose [`GUARD`] still links to `new`.
fn interrupted_replacement(wal: &Path, new: &Path, base: &Snapshot) -> Failure {
    let guard = wal.join(GUARD);
    let old = wal.canonicalize().unwrap_or_else(|_| wal.to_owned());
    // The guard links to the new WAL. If the database has its member, `member` was exchanged.
    let is_exchanged =
        WalFiles::open(new).is_ok_and(|files| is_member(base, files.metadata().member));
    let shown = old.maybe_quote();
    let new = new.maybe_quote();
    let next = if is_exchanged && old != fs::read_link(&guard).unwrap_or_default() {
        format!(
            "The new database is in place. Move its WAL there too:\n    mv {shown} {new}.replaced \
             && mv {new} {shown} && rm {new}.replaced/{GUARD}"
        )
    } else {
        format!(
            "Database and WAL are unchanged. Remove the guard:\n    rm {}",
            guard.maybe_quote()
        )
    };
    Failure::new(
        format!("boltfs was interrupted while it replaced the WAL in {shown}; etcd does not start"),
        next,
    )
}

/// Returns true if the database lists the member ID `id`, as a current or a removed member.
pub fn is_member(base: &Snapshot, id: u64) -> bool {
    let cluster = Cluster::read(base);
    cluster.members.iter().any(|member| member.id == id) || cluster.removed.contains(&id)
}

/// Compares `wal` with its database `base`. Returns `None` if the WAL has no entry.
pub fn summarize(files: &WalFiles, wal: &Wal<'_>, base: &Snapshot) -> Option<WalSummary> {
    let revision = last_revision(base).unwrap_or(0);
    let applied = Cluster::read(base).consistent_index.unwrap_or(0);
    let entries = wal.range()?;
    Some(WalSummary {
        first_entry: entries.first,
        last_entry: entries.last,
        committed: wal.hard_state.commit,
        applied,
        revision_in_database: revision,
        revision_after_replay: revision,
        writes: 0,
        left_out: 0,
        segments: wal.files().len(),
        bytes: wal.size(),
        changed: files.changed,
        is_cut: wal.has_lost_after(applied),
    })
}

/// Replays the entries that `base` lacks, notes the result in `summary`, and hands it to `store`.
/// The result also has raft's membership, which can differ from the database's. Returns `None` if
/// `base` needs no change.
///
/// # Errors
/// The entries cannot be replayed exactly; or the error of `store`.
pub fn replay<T>(
    file: &DbFile,
    base: &Snapshot,
    wal: &Wal<'_>,
    options: ReplayOptions,
    summary: &mut WalSummary,
    store: impl FnOnce(&Replayed<'_>) -> Result<T>,
) -> Result<Option<T>> {
    if summary.last_entry <= summary.applied
        && !raft::differs_from_database(&Cluster::read(base), wal)
    {
        return Ok(None);
    }
    let index = replay::index(base, wal).map_err(|e| not_applied(file.path(), &e))?;
    let replayed = replay::replay(base, &index, wal, committed_limit(base, wal, options))
        .map_err(|e| not_applied(file.path(), &e))?;
    warn_of_ambiguities(&replayed.ambiguities);
    summary.left_out = replayed.uncommitted;
    summary.revision_in_database = replayed.revision_before;
    summary.revision_after_replay = replayed.revision;
    summary.writes = replayed.writes() as u64;
    store(&replayed).map(Some)
}

/// Returns `base` with `replayed` in a layer over its file.
///
/// # Errors
/// There is no disk space for the layer.
pub fn layered(file: &DbFile, base: &Snapshot, replayed: &Replayed<'_>) -> Result<OpenDatabase> {
    commit_to_layer(file, base, replayed, |replayed, _| replayed.edits())
        .map_err(|e| copy::failed(file.path(), &e))
}

/// Returns the record that skips `by` revisions and marks all earlier ones as compacted, as
/// `etcdutl snapshot restore --bump-revision --mark-compacted` does.
///
/// # Errors
/// The last revision cannot be read, or raised that far.
pub fn bump_record(base: &Snapshot, by: i64) -> std::result::Result<Appended, AppendError> {
    // No key changes, so none needs to be looked up.
    let index = Index::latest_of(base, &mut |_| false).map_err(|_| AppendError::NotEtcd)?;
    let options = append::AppendOptions { bump: Some(by) };
    append(
        base,
        &index,
        &BTreeMap::new(),
        options,
        &Appended::default(),
    )
}

/// Warns of the damage in `wal`, and of its effect on a database with the `consistent_index`
/// `applied`. Damage at the very end is ignored while etcd runs: it may be writing that record.
pub fn warn_of_damage(files: &WalFiles, wal: &Wal<'_>, applied: u64) {
    let mut damage = wal
        .damage
        .iter()
        .filter(|damage| !(damage.is_last && files.is_in_use));
    let Some(first) = damage.next() else {
        return;
    };
    let more = match damage.count() {
        0 => String::new(),
        more => format!(" (and in {})", plural::count(more as u64, "more place")),
    };
    let is_behind = wal.last_entry().is_none_or(|last| last.index < applied);
    let effect = if let Some(gap) = describe_gap(wal) {
        format!("{gap}, which are not applied")
    } else if wal.has_lost_after(applied) {
        "any writes from there on are lost".to_owned()
    } else if is_behind {
        "any writes after those of the database are lost".to_owned()
    } else {
        "no write is lost: the database has applied those entries".to_owned()
    };
    log::warn!("the WAL was cut off or damaged: {first}{more}; {effect}");
}

fn describe_gap(wal: &Wal<'_>) -> Option<String> {
    let before = wal.range()?.last;
    let next = wal.behind_gap().next()?.index;
    Some(format!(
        "the entries between {before} and {next} are lost, and {} readable ones follow",
        wal.behind_gap().count()
    ))
}

/// Refuses to go on without the readable entries behind a gap in the WAL of `directory`.
///
/// # Errors
/// There are such entries.
pub fn refuse_gap(directory: &DataDir, wal: &Wal<'_>) -> Result<()> {
    let Some(gap) = describe_gap(wal) else {
        return Ok(());
    };
    Err(Failure::new(
        format!(
            "the WAL in {} is damaged: {gap}",
            directory.wal().maybe_quote()
        ),
        format!(
            "See what can be saved: boltfs check {}",
            directory.arguments()
        ),
    ))
}

/// Warns that `count` entries at the end of the WAL were skipped.
pub fn warn_of_uncommitted(count: u64) {
    let (entries, them) = match count {
        0 => return,
        1 => ("entry is".to_owned(), "it"),
        count => (format!("{count} entries are"), "them"),
    };
    log::warn!(
        "the last {entries} skipped: this is the WAL of one of several members, and it does not \
         show that raft committed {them}. A client may have had its answer all the same. To apply \
         {them}: --include-uncommitted"
    );
}
