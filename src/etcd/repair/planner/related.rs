//! The options and the inputs of the planner, each input with its relation to the directory.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use crate::bolt::Map;
use crate::etcd::datadir::diagnosis::applied_of;
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::repair::audit::OtherState;
use crate::etcd::repair::input::Input;
use crate::etcd::repair::ownership::{Ownership, Position, Relation, relation};
use crate::etcd::repair::plan::{NotReplayed, Refusal};
use crate::etcd::wal::continuity::Continuity;
use crate::etcd::wal::read::Wal;

/// The options of a recovery.
#[derive(Clone, Copy, Default)]
pub struct PlannerOptions<'o> {
    /// Snapshots, and other members.
    pub inputs: &'o [Input],
    /// Also apply the entries that are not known to be committed.
    pub include_uncommitted: bool,
    /// Keep the writes after a lost revision, although the cluster never had that state.
    pub keep_later: bool,
    /// The place for an unnamed file with the result. With `None` only the plan is needed: a state
    /// from pages then lacks its keys.
    pub place: Option<&'o Path>,
}

/// The state that a recovery looks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// The last state, from the best source.
    Best,
    /// The only input with the WAL, even if the directory has later writes.
    Replay {
        /// The revision at which the replay stops.
        revision: Option<i64>,
    },
}

// The inputs of a recovery, each with its relation to the directory.

/// An input that no record contradicts.
#[derive(Clone, Copy)]
pub struct Related<'a> {
    pub input: &'a Input,
    pub relation: Relation,
}

/// The inputs of a recovery. Records, users, names and witnesses all come from `usable` alone.
#[derive(Default)]
pub struct RelatedInputs<'a> {
    /// In the order of the command line.
    pub usable: Vec<Related<'a>>,
    /// The inputs of another history.
    pub contradicted: Vec<(PathBuf, NotReplayed)>,
    /// The reasons to ask the user first.
    pub refusals: Vec<Refusal>,
}

impl<'a> RelatedInputs<'a> {
    /// Compares each of the `inputs` with a directory: with the pages of its `database` and of the
    /// `received` snapshots, and with its `wal`.
    pub fn new(
        inputs: &'a [Input],
        database: Option<&Map>,
        received: &[&Map],
        wal: &Wal<'_>,
        goal: Goal,
    ) -> RelatedInputs<'a> {
        let pages: Vec<_> = received.iter().copied().chain(database).collect();
        let mut related = RelatedInputs::default();
        for input in inputs {
            let mut relation = relation(&input.state, &pages, wal);
            relation.fits_pages &= database.is_some();
            // Members differ in entries that were never committed, and their raft logs show which.
            if is_peer(input, wal) {
                relation.ownership = Ownership::Own;
                if let Position::Earlier(mismatch) = relation.position {
                    relation.position = Position::Ahead(mismatch);
                }
            }
            let ownership = relation.ownership;
            let path = input.path.clone();
            // A replay has only one input, so the user's --force decides whether it is used.
            let is_required = goal != Goal::Best;
            related.refusals.extend(match ownership {
                Ownership::Own => None,
                Ownership::Foreign if !is_required => None,
                Ownership::Unproved => Some(Refusal::UnprovedInput(path.clone())),
                Ownership::Diverged | Ownership::Foreign => {
                    Some(Refusal::DivergedInput(path.clone()))
                }
            });
            if matches!(ownership, Ownership::Diverged | Ownership::Foreign) && !is_required {
                let reason = NotReplayed::OtherHistory(ownership);
                related.contradicted.push((path, reason));
            } else {
                related.usable.push(Related { input, relation });
            }
        }
        related
    }

    /// Returns the usable inputs whose states the cluster provably had, the newest first.
    pub fn true_states(&self) -> Vec<Related<'a>> {
        let mut inputs = self.usable.clone();
        inputs.retain(|related| related.input.is_true_state());
        inputs.sort_by_key(|related| {
            let state = &related.input.state;
            Reverse((last_revision(state).unwrap_or(0), applied_of(state)))
        });
        inputs
    }

    /// Describes the usable inputs for the audit.
    pub fn witnesses(&self, wal: &Wal<'_>) -> Vec<OtherState<'a>> {
        let witness = |&Related { input, relation }: &Related<'a>| {
            let applied = applied_of(&input.state);
            OtherState {
                database: &input.state,
                is_true: input.is_true_state(),
                is_continued: relation.position == Position::Continued(Continuity::SharesWrites)
                    && !wal.continuing(applied).has_lost_after(applied),
            }
        };
        self.usable.iter().map(witness).collect()
    }
}

/// Returns true if `input` is the directory of another member of the cluster of `wal`.
fn is_peer(input: &Input, wal: &Wal<'_>) -> bool {
    let own = wal.metadata;
    let other = input.member.as_ref().map(|member| member.log.metadata);
    other.is_some_and(|other| other.cluster == own.cluster && other.member != own.member)
}
