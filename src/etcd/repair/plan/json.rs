//! A plan as JSON, for `check --json`, `repair --json` and `salvage --report`.

use serde_json::{Value, json};

use super::{Exactness, Plan, StateSource};
use crate::etcd::repair::audit::Lack;
use crate::etcd::repair::rebuild::report::Cut;
use crate::host::text::visible::key;

impl Plan {
    /// Returns the whole plan.
    pub fn json(&self) -> Value {
        let (source, input) = match &self.source {
            StateSource::Database => ("database", None),
            StateSource::Received => ("received_database", None),
            StateSource::WalAlone => ("wal", None),
            StateSource::Backup(path) => ("input_and_wal", Some(path)),
            StateSource::NewestTree => ("newest_tree", None),
            StateSource::ContradictedDatabase => ("contradicted_database", None),
            StateSource::Pages => ("pages", self.report.base.as_ref()),
            StateSource::Input(path) => ("input", Some(path)),
        };
        let losses = self.audit.losses.iter().map(|(name, loss)| {
            let lacks = match loss.lack {
                Lack::Key => "key",
                Lack::Value => "value",
                Lack::Deletion => "deletion",
            };
            json!({"key": key(name), "lacks": lacks, "why": self.explain_loss(loss)})
        });
        let missing = self
            .report
            .missing
            .iter()
            .map(|range| json!({"first": range.first, "last": range.last}));
        let doubtful = self
            .report
            .doubtful
            .iter()
            .map(|(name, why)| json!({"key": key(name), "why": why.to_string()}));
        let refusals = self
            .refusals
            .iter()
            .map(|refusal| json!({"reason": refusal.name(), "flag": refusal.flag()}));
        json!({
            "is_exact": self.exactness() == Exactness::Exact,
            "summary": self.outcome(),
            "faults": self.faults.iter().map(|fault| &fault.cause).collect::<Vec<_>>(),
            "source": source,
            "input": input.map(|path| path.to_string_lossy()),
            "keys": self.keys,
            "revision": self.proved_revision(),
            "is_revision_lower_bound": self.report.min_revision.is_some(),
            "raft_index": self.index,
            "losses": losses.collect::<Vec<_>>(),
            "missing_revisions": missing.collect::<Vec<_>>(),
            "is_mixture": self.exactness() == Exactness::Mixture,
            "later_writes": self.report.cut.as_ref().map(later_writes),
            "doubtful_keys": doubtful.collect::<Vec<_>>(),
            "only_in_inputs": self.offered_keys().into_iter().map(key).collect::<Vec<_>>(),
            "doubts": self.doubts(),
            "refusals": refusals.collect::<Vec<_>>(),
        })
    }
}

fn later_writes(cut: &Cut) -> Value {
    let holes = cut
        .holes
        .iter()
        .map(|range| json!({"first": range.first, "last": range.last}));
    let fragments = cut
        .fragments
        .iter()
        .map(|fragment| json!({"key": key(&fragment.key), "revision": fragment.revision}));
    json!({
        "lost": cut.lost_writes,
        "is_estimated": cut.is_estimated,
        "missing_revisions": holes.collect::<Vec<_>>(),
        "fragments": fragments.collect::<Vec<_>>(),
    })
}
