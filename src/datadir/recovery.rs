//! Recovers etcd's last state from a damaged data directory. The first source that works is taken:
//!
//! 1. the database, with the WAL;
//! 2. a database that the leader has sent (`.snap.db`), with the WAL;
//! 3. the WAL alone, if it begins with the cluster;
//! 4. an older etcd snapshot, with the WAL;
//! 5. the newest B+tree in the file, if only the way to its root is lost, with the WAL;
//! 6. the records of all pages, joined with the WAL.
//!
//! The first five are replayed exactly as etcd would. A result counts only if it reaches every
//! revision that a page shows: the WAL may have lost its end.

use std::path::Path;

use super::diagnosis::{Diagnosis, DirectoryFiles};
use super::layer::{commit_to, state_of};
use super::recovered::Recovered;
use super::replay::{ReplayOptions, committed_limit};
use super::state::layered;
use crate::bolt::writer::{Shape, write_whole};
use crate::bolt::{CommitError, DbFile, Snapshot};
use crate::etcd::membership::members::raft;
use crate::etcd::meta::Cluster;
use crate::etcd::mvcc::index::Index;
use crate::etcd::rebuild::inspect::inspect;
use crate::etcd::rebuild::report::{Report, Unproved};
use crate::etcd::rebuild::{Content, Rebuilder};
use crate::etcd::wal::continuity::{self, Continuity};
use crate::etcd::wal::frame::FrameError;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::replay;
use crate::host::failure::Result;
use crate::host::terminal::progress::{Phase, Progress};
use crate::store::copy;

/// The number of gaps in the WAL that are listed.
const MAX_GAPS: usize = 10;
const NOT_REPLAYED: &str = "The snapshot was not replayed with the WAL";
const RESTORED: &str = " If etcdutl restored the cluster from this snapshot, repeat that command \
    with --data-dir NEW, and give --from NEW/member/snap/db.";

/// The options of a recovery.
#[derive(Clone, Copy, Default)]
pub struct RecoveryOptions<'o> {
    /// An older etcd snapshot.
    pub backup: Option<&'o (DbFile, Snapshot)>,
    /// Also apply the entries that are not known to be committed.
    pub include_uncommitted: bool,
    /// The place for an unnamed file with the result. With `None` only the account is needed: a
    /// state from pages then lacks its keys.
    pub place: Option<&'o Path>,
}

struct Recovery<'r, 'w> {
    wal: &'r mut Wal<'w>,
    options: RecoveryOptions<'r>,
    progress: &'r Progress,
    /// The highest `consistent_index` that the database shows.
    applied: u64,
    /// The highest raft index that a `.snap` file shows to be applied.
    snapshot: u64,
    /// The highest revision that a page shows.
    revision: i64,
    /// The reasons why a source was not used.
    notes: Vec<String>,
}

/// Recovers the last state of the directory.
///
/// # Errors
/// A file cannot be read, or the result cannot be written.
pub fn recover<'w>(
    (files, diagnosis): (&'w DirectoryFiles, &Diagnosis),
    wal: &mut Wal<'w>,
    options: RecoveryOptions<'_>,
    progress: &Progress,
) -> Result<Recovered> {
    let own = crate::bolt::Snapshot::open(files.map.clone(), Default::default()).ok();
    let applied = own
        .and_then(|own| Cluster::read(&own).consistent_index)
        .unwrap_or(0);
    let tick = progress.each(Phase::Searching, Rebuilder::pages(&files.map));
    let rebuilder = Rebuilder::new(&files.map, wal, &tick);
    let mut recovery = Recovery {
        wal,
        options,
        progress,
        applied,
        snapshot: files.directory.last_own_snapshot(),
        revision: rebuilder.last_revision(),
        notes: Vec::new(),
    };
    let mut recovered = match recovery.replay_any(files, diagnosis)? {
        Some(recovered) => recovered,
        None => {
            let mut rebuilt = recovery.rebuild(&rebuilder, diagnosis.database.is_some())?;
            rebuilt.report.unproved.extend(rebuilder.doubt());
            rebuilt
        }
    };
    if rebuilder.is_recreated {
        recovered.report.unproved.push(Unproved::RanWithoutKeys);
    }
    if diagnosis.discarded.is_some() {
        recovered.report.unproved.push(Unproved::DiscardedEntries);
    }
    if files.directory.has_run_truncated(recovery.wal, applied) {
        recovered.report.unproved.push(Unproved::RanTruncated);
    }
    if !recovered.report.is_exact() {
        recovered.notes.extend(recovery.notes);
    }
    files
        .wal
        .iter()
        .try_for_each(super::wal_files::WalFiles::verify)?;
    Ok(recovered)
}

impl<'w> Recovery<'_, 'w> {
    fn replay_any(
        &mut self,
        files: &DirectoryFiles,
        diagnosis: &Diagnosis,
    ) -> Result<Option<Recovered>> {
        if let Some((file, state)) = &diagnosis.database
            && let Some(recovered) = self.replay((file, state), "the database")?
        {
            return Ok(Some(recovered));
        }
        // Any other source is older, and needs the WAL up to where the database was.
        let last = self.wal.last_entry().map_or(0, |entry| entry.index);
        for (index, file, state) in &files.received {
            self.wal.select(*index);
            if last.max(*index) >= self.applied
                && inspect(state.map(), state.meta().root, self.wal, &|| {}).is_none()
                && let Some(recovered) =
                    self.replay((file, state), "the database that the leader had sent")?
            {
                return Ok(Some(recovered));
            }
        }
        if last < self.applied {
            let note = format!("{NOT_REPLAYED}: the WAL ends before the damaged database does.");
            self.notes.extend(self.options.backup.map(|_| note));
            return Ok(None);
        }
        if self.wal.begins_with_cluster() && self.wal.unread_up_to().is_none() {
            let (file, state) = self.write(&Content::default())?;
            if let Some(mut recovered) = self.replay((&file, &state), "")? {
                recovered.source =
                    format!("the WAL alone, which is complete up to raft index {last}");
                return Ok(Some(recovered));
            }
        }
        self.replay_backup()
    }

    fn replay_backup(&mut self) -> Result<Option<Recovered>> {
        let Some((file, state)) = self.options.backup else {
            return Ok(None);
        };
        self.wal
            .select(Cluster::read(state).consistent_index.unwrap_or(0));
        let Ok(index) = Index::latest(state) else {
            return Ok(None);
        };
        let continuity = match continuity::check(state, &index, self.wal) {
            Ok(continuity) => continuity,
            Err(mismatch) => {
                let hint = match self.wal.is_restored() {
                    true => RESTORED,
                    false => "",
                };
                self.notes
                    .push(format!("{NOT_REPLAYED}: {mismatch}.{hint}"));
                return Ok(None);
            }
        };
        let mut recovered = self.replay((file, state), "the snapshot")?;
        if recovered.is_none() {
            self.notes.push(format!(
                "{NOT_REPLAYED}: a later WAL entry is missing, or cannot be replayed exactly."
            ));
        }
        if let (Some(recovered), Continuity::SharesMembers) = (&mut recovered, continuity) {
            recovered.report.unproved.push(Unproved::OnlyMemberIdsMatch);
        }
        Ok(recovered)
    }

    /// Replays the WAL over `base`. Returns `None` if entries are missing in between or at the end,
    /// or if one cannot be replayed exactly.
    fn replay(
        &mut self,
        (file, base): (&DbFile, &Snapshot),
        source: &str,
    ) -> Result<Option<Recovered>> {
        let applied = Cluster::read(base).consistent_index.unwrap_or(0);
        self.wal.select(applied);
        let wal = &*self.wal;
        // The first entry of a restored cluster was not applied to an empty database.
        if applied == 0 && wal.is_restored() {
            return Ok(None);
        }
        let limit = committed_limit(base, wal, self.replay_options());
        let Some(index) = replay::index(base, wal)
            .ok()
            .filter(|_| wal.behind_gap().next().is_none())
        else {
            return Ok(None);
        };
        let Ok(replayed) = replay::replay(base, &index, wal, limit) else {
            return Ok(None);
        };
        if replayed.revisions.1 < self.revision && replayed.uncommitted == 0 {
            return Ok(None);
        }
        let last = replayed.entries.1;
        let mut report = Report::default();
        report.unproved.extend(
            replayed
                .ambiguities
                .iter()
                .map(|&one| Unproved::Ambiguous(one)),
        );
        report
            .unproved
            .extend(self.doubts_about_end(last, replayed.uncommitted));
        let (file, snapshot) = layered((file, base), &replayed)?;
        Ok(Some(Recovered {
            file,
            snapshot,
            member_id: wal.metadata.member,
            source: match replayed.is_empty() {
                true => format!("{source}, which has every entry up to raft index {last}"),
                false => format!("{source} and the WAL, which is complete up to raft index {last}"),
            },
            notes: Vec::new(),
            is_from_pages: false,
            report,
            offered: Vec::new(),
        }))
    }

    fn replay_options(&self) -> ReplayOptions {
        ReplayOptions {
            include_uncommitted: self.options.include_uncommitted,
            applied_beside_wal: Some(self.applied),
            ..ReplayOptions::default()
        }
    }

    /// Returns the reasons why there may have been writes after the entry `last`.
    fn doubts_about_end(&self, last: u64, uncommitted: u64) -> Vec<Unproved> {
        let wal = &*self.wal;
        let end = wal
            .last_entry()
            .map_or(0, |entry| entry.index)
            .max(wal.snapshot);
        let last_damage = wal.damage.last().filter(|damage| damage.is_last);
        let is_torn = last_damage.is_some_and(|damage| damage.is_torn && damage.at > 0);
        // etcd preallocates a segment, so an interrupted write does not end the file.
        let is_cut = last_damage.is_some_and(|damage| damage.flaw == FrameError::Truncated);
        let has_lost_end = is_cut
            || last.max(end) < self.snapshot
            || match wal.unread_up_to().filter(|_| !is_torn) {
                Some(unread) => unread > last || end.max(wal.hard_state.commit) < last,
                None => end < last.max(1) || end < wal.hard_state.commit,
            };
        let lost = Unproved::LostWalEnd { last };
        let skipped = Unproved::Uncommitted {
            requests: uncommitted,
        };
        has_lost_end
            .then_some(lost)
            .into_iter()
            .chain((uncommitted > 0).then_some(skipped))
            .collect()
    }

    /// Rebuilds the state from the pages. `was_tried` says that the B+tree of the meta page was
    /// replayed before.
    fn rebuild(&mut self, rebuilder: &Rebuilder<'w>, was_tried: bool) -> Result<Recovered> {
        let is_newest = rebuilder.applied() >= self.applied.saturating_add(was_tried.into());
        self.applied = self.applied.max(rebuilder.applied());
        self.wal.select(rebuilder.applied());
        if is_newest && let Some(content) = rebuilder.undamaged_tree(self.wal) {
            let (file, state) = self.write(&content)?;
            if let Some(recovered) =
                self.replay((&file, &state), "the newest B+tree in the database")?
            {
                return Ok(recovered);
            }
        }
        self.wal.select(u64::MAX);
        let wal = &*self.wal;
        let end = wal.last_entry().map_or(0, |entry| entry.index);
        let members = raft::from_wal(wal, end, None);
        let is_alone = members.is_none_or(|members| members.is_only_voter(wal.metadata.member));
        let last = match is_alone || self.options.include_uncommitted {
            true => end,
            false => wal.hard_state.commit.max(self.applied).min(end),
        };
        let backup = self.options.backup.map(|(_, state)| state);
        let (mut content, mut report) = rebuilder.join(wal, last, backup);
        report
            .unproved
            .extend(self.doubts_about_end(last.max(rebuilder.applied()), end - last));
        if !report.is_exact() {
            let gaps = wal.runs().zip(wal.runs().skip(1));
            let gaps = gaps.map(|((_, before), (after, _))| (before + 1, after - 1));
            let gaps = gaps.filter(|&(_, last)| last > rebuilder.applied());
            report.unproved.extend(
                gaps.take(MAX_GAPS)
                    .map(|(first, last)| Unproved::WalGap { first, last }),
            );
        }
        let offered = backup.map_or(Vec::new(), |backup| offered(backup, &content, &report));
        if self.options.place.is_none() {
            content.records.clear();
        }
        let (file, state) = self.write(&content)?;
        let changes = replay::replay_cluster_state(&state, wal, last);
        let done = commit_to(&file, &state, changes.edits(&state)).and_then(|_| state_of(&file));
        let snapshot = done.map_err(|e| copy::failed(file.path(), &e))?;
        let source = match rebuilder.last_revision() {
            0 => "the readable entries of the WAL, without a database",
            _ => "the records on all pages of the database, joined with the WAL",
        };
        Ok(Recovered {
            file,
            snapshot,
            member_id: wal.metadata.member,
            source: source.to_owned(),
            notes: Vec::new(),
            is_from_pages: true,
            report,
            offered,
        })
    }

    /// Writes `content` to an unnamed file.
    fn write(&self, content: &Content<'_>) -> Result<(DbFile, Snapshot)> {
        let temporary = copy::temporary();
        let place = self.options.place.unwrap_or(&temporary);
        let write = || -> std::result::Result<_, CommitError> {
            let (_, file) = copy::start_empty(place)?;
            let shape = Shape {
                page_size: 4096,
                txid: 2,
                fill: 90,
            };
            let tick = self
                .progress
                .each(Phase::Writing, content.records.len() as u64);
            write_whole(&file, shape, content.edits(), &mut || tick())?;
            let state = state_of(&file)?;
            Ok((file, state))
        };
        write().map_err(|e| copy::failed(place, &e))
    }
}

/// Returns the live keys of `backup` that are neither in `content` nor known to be deleted.
fn offered(backup: &Snapshot, content: &Content<'_>, report: &Report) -> Vec<Vec<u8>> {
    let Some(index) = Index::latest(backup).ok().filter(|_| !report.is_exact()) else {
        return Vec::new();
    };
    let live = content.records.iter().map(|record| record.kv.key);
    let known: std::collections::HashSet<_> = live
        .chain(report.deleted.iter().map(Vec::as_slice))
        .collect();
    let keys = index.iter(backup).map(|kv| kv.key);
    keys.filter(|key| !key.is_empty() && !known.contains(key))
        .map(<[u8]>::to_vec)
        .collect()
}
