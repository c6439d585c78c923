//! Plans `boltfs etcd undelete`: which keys come back, with which values, and which cannot.
//!
//! 1. `history` reads the records of the database, its WAL and older sources once, by key.
//! 2. `deletions` finds the first write of each deletion; `causes` links a deletion to that of its
//!    owner, Helm release, namespace or CRD.
//! 3. `incidents` groups the deletions without a cause into incidents, for `listing`.
//! 4. `resolve` maps an argument to keys, and `selection` to the revision to which they go back.
//! 5. `planner` compares the values of that revision with the live keys, through `difference`.
//! 6. `relations` checks the result against the rest of the cluster: volumes, addresses, owners.

mod causes;
mod deletions;
mod difference;
mod helm;
mod history;
mod incidents;
mod listing;
mod plan;
mod planner;
mod relations;
mod resolve;
mod selection;
mod sources;
mod target;

pub use self::history::History;
use self::incidents::Incidents;
pub use self::listing::{IncidentList, IncidentSummary};
pub use self::plan::{
    Databases, HistoryOrigin, KeyFinding, PlanError, PlannedPut, Subject, TargetOutcome,
    UndeletePlan, UndeleteRequest, ValueLocation,
};
use self::planner::Planner;
pub use self::sources::{DatabaseHistory, HistorySources};
use self::target::Target;

impl UndeletePlan {
    /// Plans the request.
    ///
    /// # Errors
    /// A name cannot be resolved to a deletion, or the result would harm the cluster.
    pub fn new(
        history: &History<'_>,
        request: &UndeleteRequest<'_>,
    ) -> Result<UndeletePlan, PlanError> {
        let incidents = Incidents::find(history);
        let mut planner = Planner::new(history, &incidents, request.overwrite);
        for &revision in request.incidents {
            planner.add_incident(revision)?;
        }
        for name in request.names {
            let target = resolve::resolve(history, &incidents.deletions, name, request.namespace)?;
            planner.add_target(target, request.revision)?;
        }
        if request.names.is_empty() && request.revision.is_some() {
            planner.add_target(Target::of_directory(Vec::new()), request.revision)?;
        }
        planner.check_relations()?;
        planner.count_remaining_deletions();
        planner.locate_values();
        Ok(planner.plan)
    }
}
