//! Plans `boltfs etcd undelete`: which keys come back, with which values, and which cannot.
//!
//! 1. `resolve` maps an argument to keys: a namespace with its content, a CRD with its custom
//!    resources, one key, or a directory of keys.
//! 2. `history` finds the revision at which the deletion began, and each key's value before it.
//! 3. `planner` compares these values with the live keys, which are never replaced.
//! 4. `relations` checks the result against the rest of the cluster: volumes, addresses, owners.

mod history;
mod plan;
mod planner;
mod relations;
mod resolve;
mod target;

use self::history::History;
pub use self::plan::{Databases, Finding, Plan, PlanError, Put, Request, TargetOutcome};
use self::planner::Planner;

impl Plan {
    /// Plans the request. Scans the records of the source a few times for each name.
    ///
    /// # Errors
    /// A name cannot be resolved to a deletion, or the result would harm the cluster.
    pub fn new(databases: Databases<'_>, request: &Request<'_>) -> Result<Plan, PlanError> {
        let history = History::new(databases);
        let mut planner = Planner::new(history);
        planner.verify_same_cluster()?;
        let mut single_keys = Vec::new();
        for name in request.names {
            let target = resolve::resolve(&history, name, request.namespace)?;
            planner.add(&target, request.revision)?;
            single_keys.extend((!target.has_content()).then_some(target.key));
        }
        planner.check_relations(&single_keys)?;
        Ok(planner.plan)
    }
}
