//! Builds a candidate for the recovered state from each source, in this order:
//!
//! 1. the database, with the WAL;
//! 2. a database that the leader has sent (`.snap.db`), with the WAL;
//! 3. the WAL alone, if it begins with the cluster;
//! 4. an input, with the WAL;
//! 5. the newest B+tree in the file, if only the way to its root is lost, with the WAL;
//! 6. the records of all pages, joined with the WAL and with an input;
//! 7. a database that contradicts the WAL, with the entries after its `consistent_index`.
//!
//! All but the sixth are replayed exactly as etcd would. A replay counts only if it reaches every
//! revision that a page shows: the WAL may have lost its end.

use std::path::PathBuf;

use super::candidate::Candidate;
use super::options::RecoveryOptions;
use crate::bolt::check::{Severity, check};
use crate::bolt::writer::{Shape, write_whole};
use crate::bolt::{CommitError, DbFile, Error, OpenOptions, Snapshot};
use crate::datadir::diagnosis::{Diagnosis, DirectoryFiles, applied_of};
use crate::datadir::input::Input;
use crate::datadir::layer::{commit_to, state_of};
use crate::datadir::plan::{NotReplayed, Source};
use crate::datadir::replay::{ReplayOptions, committed_limit, find_assumptions};
use crate::datadir::state::layered;
use crate::etcd::audit::{Evidence, Horizon, LiveKeys};
use crate::etcd::membership::members::raft;
use crate::etcd::meta::Compaction;
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::mvcc::index::Index;
use crate::etcd::rebuild::inspect::inspect;
use crate::etcd::rebuild::report::{Report, Unproved};
use crate::etcd::rebuild::{Content, JoinOptions, Rebuilder};
use crate::etcd::wal::continuity::{self, Continuity, Mismatch};
use crate::etcd::wal::frame::FrameError;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::replay;
use crate::host::failure::Result;
use crate::host::terminal::progress::{Phase, Progress};
use crate::store::copy;
use crate::store::database::OpenDatabase;

/// The number of gaps in the WAL that are listed.
const MAX_GAPS: usize = 10;

/// A source to try.
enum Attempt<'a> {
    Database(&'a OpenDatabase),
    Received(&'a OpenDatabase),
    WalAlone,
    Backup(&'a Input),
    NewestTree,
}

/// The sources of one directory.
pub struct Sources<'a> {
    files: &'a DirectoryFiles,
    wal: Wal<'a>,
    rebuilder: Rebuilder<'a>,
    evidence: &'a Evidence<'a>,
    options: RecoveryOptions<'a>,
    progress: &'a Progress,
    /// The `consistent_index` of the database, or 0 if it is unreadable.
    applied: u64,
    /// The highest raft index that other members show to be committed.
    pub committed: u64,
    /// The inputs over which the WAL was not replayed.
    pub not_replayed: Vec<(PathBuf, NotReplayed)>,
}

impl<'a> Sources<'a> {
    /// Surveys the pages of the database.
    pub fn new(
        files: &'a DirectoryFiles,
        wal: &Wal<'a>,
        evidence: &'a Evidence<'a>,
        options: RecoveryOptions<'a>,
        progress: &'a Progress,
    ) -> Sources<'a> {
        let own = Snapshot::open(files.map.clone(), OpenOptions::default()).ok();
        let applied = own.as_ref().map_or(0, applied_of);
        let tick = progress.each(Phase::Searching, Rebuilder::pages(&files.map));
        Sources {
            rebuilder: Rebuilder::new(&files.map, &wal.continuing(applied), &tick),
            wal: wal.clone(),
            files,
            evidence,
            options,
            progress,
            applied,
            committed: 0,
            not_replayed: Vec::new(),
        }
    }

    /// Returns the first candidate with a clean audit, or else the least contradicted one.
    pub fn best(&mut self, diagnosis: &Diagnosis) -> Result<Candidate> {
        let (mut refuted, mut is_new_wal) = (Vec::new(), false);
        for attempt in self.attempts(diagnosis) {
            let Some(candidate) = self.attempt(&attempt)? else {
                continue;
            };
            if candidate.audit.is_clean() {
                return Ok(self.with_doubts(candidate, diagnosis, is_new_wal));
            }
            // etcd also starts a WAL at entry 1 beside an existing database.
            if candidate.source == Source::WalAlone && candidate.audit.is_refuted_by_pages() {
                self.wal = self.wal.without_beginning();
                is_new_wal = true;
            }
            refuted.push(candidate);
        }
        // The pages of a foreign database refute the right state, and are no source for it.
        if diagnosis.is_foreign && !refuted.is_empty() {
            return Ok(self.with_doubts(refuted.swap_remove(0), diagnosis, is_new_wal));
        }
        let mut best = self.join_pages()?;
        if let Some(OpenDatabase { file, snapshot }) = &diagnosis.contradicted
            && is_well_formed(snapshot)
            && let Some(mut candidate) =
                self.replay(file, snapshot, Source::ContradictedDatabase)?
        {
            candidate.report.unproved.push(Unproved::OtherHistory);
            let (own, other) = (
                candidate.audit.contradictions(),
                best.audit.contradictions(),
            );
            // The join applies every request, also those that the database has never seen.
            if own < other || own == other && is_new_wal {
                best = candidate;
            }
        }
        for candidate in refuted.into_iter().rev() {
            let has_revisions = !is_new_wal || candidate.source != Source::WalAlone;
            let (own, other) = (
                candidate.audit.contradictions(),
                best.audit.contradictions(),
            );
            if own < other || own == other && has_revisions {
                best = candidate;
            }
        }
        (self.not_replayed).retain(|(path, _)| best.report.base.as_ref() != Some(path));
        Ok(self.with_doubts(best, diagnosis, is_new_wal))
    }

    /// Lists the sources that are replayed exactly.
    fn attempts<'d>(&self, diagnosis: &'d Diagnosis) -> Vec<Attempt<'d>>
    where
        'a: 'd,
    {
        let database = diagnosis.database.iter();
        let database = database.filter(|database| is_well_formed(&database.snapshot));
        let mut attempts = Vec::from_iter(database.map(Attempt::Database));
        // The same B+tree is not tried twice.
        let lowest = self.applied.saturating_add(attempts.len() as u64);
        let has_newer_tree = self.rebuilder.applied() >= lowest;
        let received = self.files.received.iter();
        attempts.extend(received.map(|received| Attempt::Received(&received.database)));
        attempts.push(Attempt::WalAlone);
        attempts.extend(self.true_inputs().into_iter().map(Attempt::Backup));
        attempts.extend((has_newer_tree && !diagnosis.is_foreign).then_some(Attempt::NewestTree));
        attempts
    }

    fn attempt(&mut self, attempt: &Attempt<'_>) -> Result<Option<Candidate>> {
        // An older source needs the WAL up to where the database was.
        let last = self.wal.last_entry().map_or(0, |entry| entry.index);
        match *attempt {
            Attempt::Database(OpenDatabase { file, snapshot }) => {
                self.replay(file, snapshot, Source::Database)
            }
            Attempt::Received(OpenDatabase {
                file,
                snapshot: state,
            }) => {
                let index = applied_of(state);
                let wal = self.wal.continuing(index);
                if last.max(index) < self.applied
                    || inspect(state.map(), state.meta().root, &wal, &|| {}).is_some()
                {
                    return Ok(None);
                }
                self.replay(file, state, Source::Received)
            }
            Attempt::WalAlone => {
                let is_whole = self.wal.begins_with_cluster() && self.wal.unread_up_to().is_none();
                if last < self.applied || !is_whole {
                    return Ok(None);
                }
                let OpenDatabase {
                    file,
                    snapshot: state,
                } = self.write(&Content::default())?;
                self.replay(&file, &state, Source::WalAlone)
            }
            Attempt::Backup(input) if last < self.applied && self.is_of_cluster(input) => {
                (self.not_replayed).push((input.path.clone(), NotReplayed::WalEndsEarly));
                Ok(None)
            }
            Attempt::Backup(input) => self.replay_backup(input),
            Attempt::NewestTree => {
                let wal = self.wal.continuing(self.rebuilder.applied());
                let Some(content) = self.rebuilder.undamaged_tree(&wal) else {
                    return Ok(None);
                };
                let OpenDatabase {
                    file,
                    snapshot: state,
                } = self.write(&content)?;
                self.replay(&file, &state, Source::NewestTree)
            }
        }
    }

    /// Adds the doubts that concern the directory, whatever the source.
    fn with_doubts(&self, mut best: Candidate, found: &Diagnosis, is_new_wal: bool) -> Candidate {
        let wal = self.wal.continuing(self.applied);
        let has_run_truncated = self.files.directory.has_run_truncated(&wal, self.applied);
        let is_from_file = matches!(best.source, Source::NewestTree | Source::Pages);
        let is_mixed = is_from_file && (is_new_wal || found.is_foreign);
        let doubts = [
            self.rebuilder.doubt().filter(|_| is_from_file),
            is_mixed.then_some(Unproved::OtherHistory),
            (self.rebuilder.is_recreated).then_some(Unproved::RanWithoutKeys),
            (found.discarded.is_some()).then_some(Unproved::DiscardedEntries),
            has_run_truncated.then_some(Unproved::RanTruncated),
        ];
        best.report.unproved.extend(doubts.into_iter().flatten());
        best
    }

    /// Returns the state of `input` without the WAL, unless it is of another cluster.
    pub fn as_it_is(&self, input: &Input) -> Option<Candidate> {
        if !self.is_of_cluster(input) {
            return None;
        }
        let live = LiveKeys::read(&input.state).ok()?;
        let mut report = match &input.member {
            Some(member) if !member.plan.is_true_state() => return None,
            Some(member) => member.plan.report.clone(),
            None => Report {
                unproved: vec![Unproved::AfterSnapshot {
                    revision: live.revision,
                }],
                ..Report::default()
            },
        };
        (report.unproved).retain(|doubt| !matches!(doubt, Unproved::OtherMembers { .. }));
        let source = Source::Input(input.path.clone());
        let (file, state) = (&input.file, &input.state);
        Some(Candidate::of(
            source,
            file,
            state,
            &live,
            report,
            self.evidence,
        ))
    }

    fn replay_backup(&mut self, input: &Input) -> Result<Option<Candidate>> {
        let Ok(index) = Index::latest(&input.state) else {
            return Ok(None);
        };
        let wal = self.wal.continuing(applied_of(&input.state));
        let source = Source::Backup(input.path.clone());
        let reason = match continuity::check(&input.state, &index, &wal) {
            Err(mismatch) => NotReplayed::Mismatch {
                mismatch,
                is_restored: wal.is_restored(),
            },
            Ok(continuity) => match self.replay(&input.file, &input.state, source)? {
                Some(mut candidate) => {
                    let is_weak = continuity == Continuity::SharesMembers;
                    let doubts = &mut candidate.report.unproved;
                    doubts.extend(is_weak.then_some(Unproved::OnlyMemberIdsMatch));
                    return Ok(Some(candidate));
                }
                None => NotReplayed::Gap,
            },
        };
        self.not_replayed.push((input.path.clone(), reason));
        Ok(None)
    }

    /// Replays the WAL over `base`. Returns `None` if entries are missing in between or at the end,
    /// or if one cannot be replayed exactly.
    fn replay(&self, file: &DbFile, base: &Snapshot, source: Source) -> Result<Option<Candidate>> {
        let applied = applied_of(base);
        let wal = self.wal.continuing(applied);
        // The first entry of a restored cluster was not applied to an empty database.
        if applied == 0 && wal.is_restored() || wal.behind_gap().next().is_some() {
            return Ok(None);
        }
        let Ok(index) = replay::index(base, &wal) else {
            return Ok(None);
        };
        let own = Snapshot::open(self.files.map.clone(), OpenOptions::default()).ok();
        let mut options = ReplayOptions {
            include_uncommitted: self.options.include_uncommitted,
            applied_beside_wal: Some(self.applied),
            revision_beside_wal: own.and_then(|own| last_revision(&own).ok()),
            revision: None,
        };
        // A damaged database may have a wrong revision, so a mismatch only settles nothing.
        let settled =
            (applied < self.applied).then(|| find_assumptions(base, &index, &wal, options));
        let settled = settled.and_then(|settled| settled.ok().flatten());
        options.applied_beside_wal = Some(self.known_committed(&source));
        let limit = committed_limit(base, &wal, options);
        let assumptions = settled.unwrap_or_default();
        let Ok(replayed) = replay::replay_assuming(base, &index, &wal, limit, assumptions) else {
            return Ok(None);
        };
        // A WAL that begins at entry 1 and has every entry of the pages has not lost its end. The
        // audit then shows that their later revisions are of another history.
        let is_whole = source == Source::WalAlone && self.rebuilder.applied() <= replayed.applied;
        let is_behind = replayed.revision < self.rebuilder.last_revision();
        if is_behind && replayed.uncommitted == 0 && !is_whole {
            return Ok(None);
        }
        let mut report = Report::default();
        let open = replayed.ambiguities.iter();
        let open = open.filter(|one| settled.is_none() || one.entry > self.applied);
        report
            .unproved
            .extend(open.copied().map(Unproved::Ambiguous));
        let at_end = self.doubts_about_end(replayed.applied, replayed.uncommitted);
        report.unproved.extend(at_end);
        let OpenDatabase { file, snapshot } = layered(file, base, &replayed)?;
        let live = LiveKeys::read(&snapshot).ok();
        Ok(live.map(|live| Candidate::of(source, &file, &snapshot, &live, report, self.evidence)))
    }

    /// Returns the highest index that something other than the WAL shows to be committed.
    fn known_committed(&self, source: &Source) -> u64 {
        let on_pages = match source {
            Source::WalAlone | Source::NewestTree | Source::Pages => self.rebuilder.applied(),
            _ => 0,
        };
        self.applied.max(self.committed).max(on_pages)
    }

    /// Returns the reasons why there may have been writes after the entry `last`.
    fn doubts_about_end(&self, last: u64, requests: u64) -> impl Iterator<Item = Unproved> {
        let wal = &self.wal;
        let end = wal.last_entry().map_or(0, |entry| entry.index);
        let end = end.max(wal.snapshot);
        let last_damage = wal.damage.last().filter(|damage| damage.is_last);
        // etcd preallocates a segment, so an interrupted write does not end the file.
        let is_cut = last_damage.is_some_and(|damage| damage.error == FrameError::Truncated);
        let has_lost_end = is_cut
            || last.max(end) < self.files.directory.last_own_snapshot()
            || match wal.unread_up_to().filter(|_| !wal.has_torn_end()) {
                Some(unread) => unread > last || end.max(wal.hard_state.commit) < last,
                None => end < last.max(1) || end < wal.hard_state.commit,
            };
        let doubts = [
            has_lost_end.then_some(Unproved::LostWalEnd { last }),
            (requests > 0).then_some(Unproved::Uncommitted { requests }),
        ];
        doubts.into_iter().flatten()
    }

    /// Joins the records of all pages with the WAL.
    fn join_pages(&self) -> Result<Candidate> {
        let (wal, applied) = (&self.wal, self.rebuilder.applied());
        let end = wal.last_entry().map_or(0, |entry| entry.index);
        let members = raft::from_wal(wal, end, None);
        let is_alone = members.is_none_or(|members| members.is_only_voter(wal.metadata.member));
        let last = if is_alone || self.options.include_uncommitted {
            end
        } else {
            let committed = self.known_committed(&Source::Pages);
            wal.hard_state.commit.max(committed).min(end)
        };
        let backups = self.options.inputs.iter().map(|input| &input.state);
        let base = self.base();
        let options = JoinOptions {
            last,
            auth: backups.max_by_key(|state| last_revision(state).unwrap_or(0)),
            base: base.map(|(input, _)| &input.state),
            keep_later: self.options.keep_later,
        };
        let rebuilt = self.rebuilder.join(wal, options);
        let has_horizon = rebuilt.report.cut.is_some() || rebuilt.wal_revision < rebuilt.revision;
        let earlier = has_horizon.then(|| {
            self.evidence.up_to(Horizon {
                revision: rebuilt.revision,
                entry: rebuilt.last_entry,
                wal_revision: rebuilt.wal_revision,
            })
        });
        let (mut content, mut report) = (rebuilt.content, rebuilt.report);
        if let Some((input, continuity)) = base.filter(|_| rebuilt.has_base) {
            report.base = Some(input.path.clone());
            let is_weak = continuity == Continuity::SharesMembers && report.is_exact();
            (report.unproved).extend(is_weak.then_some(Unproved::OnlyMemberIdsMatch));
        }
        let at_end = self.doubts_about_end(last.max(applied), end - last);
        report.unproved.extend(at_end);
        if !report.is_exact() {
            let gaps = wal.runs().zip(wal.runs().skip(1));
            let gaps = gaps.map(|(before, after)| (before.last + 1, after.first - 1));
            let gaps = gaps.filter(|&(_, last)| last > applied).take(MAX_GAPS);
            let gaps = gaps.map(|(first, last)| Unproved::WalGap { first, last });
            report.unproved.extend(gaps);
        }
        let mut live = LiveKeys::new(content.records.iter().map(|record| record.kv), 0);
        let newest = content.records.last();
        let newest = newest.map_or(0, |record| record.key.revision.main);
        if self.options.place.is_none() {
            content.records.clear();
        }
        let OpenDatabase {
            file,
            snapshot: state,
        } = self.write(&content)?;
        let changes = replay::replay_cluster_state(&state, wal, last);
        let done = commit_to(&file, &state, changes.edits(&state)).and_then(|_| state_of(&file));
        let snapshot = done.map_err(|e| copy::failed(file.path(), &e))?;
        live.revision = Compaction::read(&snapshot).revision().max(newest);
        let evidence = earlier.as_ref().unwrap_or(self.evidence);
        Ok(Candidate::of(
            Source::Pages,
            &file,
            &snapshot,
            &live,
            report,
            evidence,
        ))
    }

    /// Returns the newest input that is an earlier state of this cluster, as far as the WAL shows.
    fn base(&self) -> Option<(&'a Input, Continuity)> {
        let inputs = self.true_inputs().into_iter();
        inputs
            .filter(|input| self.is_of_cluster(input))
            .find_map(|input| {
                let index = Index::latest(&input.state).ok()?;
                let wal = self.wal.continuing(applied_of(&input.state));
                match continuity::check(&input.state, &index, &wal) {
                    Ok(continuity) => Some((input, continuity)),
                    // The pages may go on where the WAL ends.
                    Err(Mismatch::EndsEarlier { .. }) => Some((input, Continuity::SharesMembers)),
                    Err(_) => None,
                }
            })
    }

    /// Returns the inputs whose states the cluster provably had, the newest first.
    fn true_inputs(&self) -> Vec<&'a Input> {
        let mut inputs = Vec::from_iter(self.options.inputs);
        inputs.retain(|input| input.member.as_ref().is_none_or(|m| m.plan.is_true_state()));
        inputs.sort_by_key(|input| std::cmp::Reverse(applied_of(&input.state)));
        inputs
    }

    /// Returns false if the members of `input` lack the directory's own.
    fn is_of_cluster(&self, input: &Input) -> bool {
        input.has_member(self.wal.metadata.member)
    }

    /// Writes `content` to an unnamed file. Messages and journals use the path of the database.
    fn write(&self, content: &Content<'_>) -> Result<OpenDatabase> {
        let temporary = copy::temporary();
        let place = self.options.place.unwrap_or(&temporary);
        let write = || -> std::result::Result<_, CommitError> {
            let file = copy::start_empty(place)?.file;
            let shape = Shape {
                page_size: 4096,
                txid: 2,
                fill: 90,
            };
            let records = content.records.len() as u64;
            let tick = self.progress.each(Phase::Writing, records);
            write_whole(&file, shape, content.edits(), &mut || tick())?;
            let file = file.file().try_clone();
            let file = file.map_err(|e| Error::io("open the new database", e))?;
            let file = DbFile::from_file(file, &self.files.directory.database());
            let snapshot = state_of(&file)?;
            Ok(OpenDatabase { file, snapshot })
        };
        write().map_err(|e| copy::failed(place, &e))
    }
}

/// Returns true if a copy of the file with `state` would pass the check before its activation.
fn is_well_formed(state: &Snapshot) -> bool {
    let report = check(state, Default::default(), &mut |_| {});
    report.findings.count(Severity::Error) == 0
}
