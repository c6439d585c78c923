//! The source of last resort: the records of all pages, joined with the WAL and with an input.

use super::{Sources, is_well_formed};
use crate::bolt::{OpenOptions, Snapshot};
use crate::etcd::datadir::layer::{commit_to, state_of};
use crate::etcd::membership::members::raft;
use crate::etcd::meta::CompactionState;
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::repair::audit::ownership::Position;
use crate::etcd::repair::audit::{Horizon, LiveKeys};
use crate::etcd::repair::input::Input;
use crate::etcd::repair::plan::{Exactness, StateSource};
use crate::etcd::repair::planner::candidate::Candidate;
use crate::etcd::repair::planner::related::Related;
use crate::etcd::repair::rebuild::inspect::inspect;
use crate::etcd::repair::rebuild::report::{Unproved, WholeState};
use crate::etcd::repair::rebuild::{JoinOptions, RebuiltContent};
use crate::etcd::wal::continuity::{Continuity, Mismatch};
use crate::etcd::wal::replay;
use crate::fs::copy;
use crate::fs::database::OpenDatabase;
use crate::host::failure::Result;

/// The number of gaps in the WAL that are listed.
const MAX_GAPS: usize = 10;

impl<'a> Sources<'a> {
    /// Joins the records of all pages with the WAL.
    pub(super) fn join_pages(&self) -> Result<Candidate> {
        let wal = &self.wal;
        let applied_index = self.rebuilder.applied();
        let wal_end = wal.last_entry().map_or(0, |entry| entry.index);
        let last_index = self.last_entry_to_apply(wal_end);
        let backups = self.inputs.usable.iter().map(|usable| &usable.input.state);
        let base = self.base_input();
        let options = JoinOptions {
            last: last_index,
            auth: backups.max_by_key(|state| last_revision(state).unwrap_or(0)),
            base: base.map(|base| &base.input.state),
            is_base_of_earlier_log: base
                .is_some_and(|base| matches!(base.relation.position, Position::Earlier(_))),
            keep_later: self.options.keep_later,
        };
        let rebuilt = self.rebuilder.join(wal, options);
        // A state that ends early is audited against the evidence up to its own end.
        let has_horizon = rebuilt.report.cut.is_some() || rebuilt.wal_revision < rebuilt.revision;
        let earlier_evidence = has_horizon.then(|| {
            self.evidence.up_to(Horizon {
                revision: rebuilt.revision,
                entry: rebuilt.last_entry,
                wal_revision: rebuilt.wal_revision,
            })
        });

        let mut content = rebuilt.content;
        let mut report = rebuilt.report;
        if let Some(Related { input, relation }) = base
            && rebuilt.has_base
        {
            report.base = Some(input.path.clone());
            if relation.position != Position::Continued(Continuity::SharesWrites)
                && Exactness::of(&report) == Exactness::Exact
            {
                report.unproved.push(Unproved::OnlyMemberIdsMatch);
            }
        }
        let state_index = last_index.max(applied_index);
        let skipped_entries = wal_end - last_index;
        let end_doubts = self.doubts_about_end(state_index, skipped_entries);
        report.unproved.extend(end_doubts);
        if Exactness::of(&report) < Exactness::Exact {
            report.unproved.extend(self.wal_gaps_after(applied_index));
        }

        if Exactness::of(&report) == Exactness::Mixture && !self.options.keep_later {
            let used_base = base.filter(|_| rebuilt.has_base);
            report.whole_state = self.whole_state(used_base.map(|base| base.input));
        }

        // The revision is set below, once the database is written.
        let mut live = LiveKeys::new(content.records.iter().map(|record| record.kv), 0);
        let newest_revision = content
            .records
            .last()
            .map_or(0, |record| record.key.revision.main);
        // Without a place only the plan is needed, and `live` has the keys for its audit.
        if self.options.place.is_none() {
            content.records.clear();
        }
        let OpenDatabase { file, snapshot } =
            self.write_with_cluster_state(&content, last_index)?;
        let compact_revision = CompactionState::read(&snapshot).revision();
        live.revision = compact_revision.max(newest_revision);
        let evidence = earlier_evidence.as_ref().unwrap_or(self.evidence);
        Ok(Candidate::new(
            StateSource::Pages,
            &file,
            &snapshot,
            &live,
            report,
            evidence,
        ))
    }

    /// Returns the newer of `base` and the database, if the database is undamaged in itself.
    fn whole_state(&self, base: Option<&Input>) -> Option<WholeState> {
        let describe = |snapshot, state| {
            let revision = last_revision(state).ok()?;
            Some(WholeState { snapshot, revision })
        };
        let wal = self.wal.continuing(self.applied);
        let database = Snapshot::open(self.files.map.clone(), OpenOptions::default()).ok();
        let database = database.filter(|state| {
            self.applied > 0
                && self.applied == self.rebuilder.applied()
                && is_well_formed(state)
                && inspect(state.map(), state.meta().root, &wal, &|| {}).is_none()
        });
        let of_database = database.as_ref().and_then(|state| describe(None, state));
        let of_base = base.and_then(|input| describe(Some(input.path.clone()), &input.state));
        let states = of_database.into_iter().chain(of_base);
        states.max_by_key(|state| state.revision)
    }

    /// Writes `content` to an unnamed file, and replays the WAL's changes to the cluster state up
    /// to the entry `last_index`.
    fn write_with_cluster_state(
        &self,
        content: &RebuiltContent<'_>,
        last_index: u64,
    ) -> Result<OpenDatabase> {
        let OpenDatabase {
            file,
            snapshot: state,
        } = self.write_database(content)?;
        let changes = replay::replay_cluster_state(&state, &self.wal, last_index);
        let snapshot = commit_to(&file, &state, changes.edits(&state))
            .and_then(|_| state_of(&file))
            .map_err(|e| copy::failed(file.path(), &e))?;
        Ok(OpenDatabase { file, snapshot })
    }

    /// Returns the index of the last entry that the join applies, for a WAL that ends at `wal_end`.
    fn last_entry_to_apply(&self, wal_end: u64) -> u64 {
        let wal = &self.wal;
        let members = raft::from_wal(wal, wal_end, None);
        let is_alone = members.is_none_or(|members| members.is_only_voter(wal.metadata.member));
        if is_alone || self.options.include_uncommitted {
            return wal_end;
        }
        let committed = self.known_committed(&StateSource::Pages);
        wal.hard_state.commit.max(committed).min(wal_end)
    }

    /// Returns a doubt for each of the first gaps in the WAL that end after the entry `applied`.
    fn wal_gaps_after(&self, applied: u64) -> Vec<Unproved> {
        let neighbours = self.wal.runs().zip(self.wal.runs().skip(1));
        let gaps = neighbours.filter_map(|(before, after)| {
            let first = before.last + 1;
            let last = after.first - 1;
            (last > applied).then_some(Unproved::WalGap { first, last })
        });
        gaps.take(MAX_GAPS).collect()
    }

    /// Returns the newest input that the pages or the WAL can go on from.
    fn base_input(&self) -> Option<Related<'a>> {
        let is_base = |related: &Related<'_>| match related.relation.position {
            _ if !related.relation.fits_pages => false,
            Position::Continued(_) | Position::Earlier(_) => true,
            // The pages may continue where the WAL ends.
            Position::Ahead(mismatch) => matches!(mismatch, Mismatch::EndsEarlier { .. }),
        };
        self.inputs.true_states().into_iter().find(is_base)
    }
}
