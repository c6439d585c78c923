//! The output of `boltfs check --json DIR1 DIR2 DIR3`.

use serde_json::{Value, json};

use super::report::{MemberVerdict, MembersReport};
use super::text::{records_line, wal_line};
use crate::view::visible;

/// Returns the comparison. `advice` holds the same next steps as the text output.
pub(super) fn json(report: &MembersReport<'_>) -> Value {
    let comparison = &report.comparison;
    let hex = |id: u64| format!("{id:x}");
    let path = |number: usize| report.directories[number].path.to_string_lossy();
    let members =
        report
            .directories
            .iter()
            .zip(&comparison.positions)
            .map(|(directory, position)| {
                json!({
                    "directory": directory.path.to_string_lossy(),
                    "member_id": directory.id.map(hex),
                    "name": directory.name,
                    "last_term": position.and_then(|position| position.term),
                    "last_index": position.map(|position| position.index),
                    "committed_index": position.map(|_| directory.committed),
                    "database_revision": directory.revision,
                    "verdict": directory.verdict.word(),
                    "reasons": directory.verdict.reasons(),
                    "failure": match &directory.verdict {
                        MemberVerdict::Unchecked(failure) => Some(failure.kind().name()),
                        MemberVerdict::Sound | MemberVerdict::Damaged(_) => None,
                    },
                })
            });
    let wals = comparison.wals.iter().map(|found| {
        json!({
            "kind": if found.is_split { "wal" } else { "uncommitted" },
            "directories": found.members.map(path),
            "index": found.index,
            "terms": found.terms,
            "message": wal_line(report, found),
        })
    });
    let records = comparison.records.iter().map(|found| {
        json!({
            "kind": "mvcc",
            "directories": found.members.map(path),
            "revision": found.revision.main,
            "keys": found.keys.each_ref().map(|key| key.as_deref().map(visible::key)),
            "records": found.count,
            "message": records_line(report, found),
        })
    });
    let choice = comparison.choice.as_ref().zip(report.repair.as_ref());
    let choice = choice.map(|(choice, repair)| {
        json!({
            "directory": path(repair.directory),
            "state_of": path(choice.member),
            "command": repair.command,
            "passed_over": Vec::from_iter(choice.passed_over.iter().copied().map(path)),
            "missing_voters": Vec::from_iter(report.missing_voters(choice).into_iter().map(hex)),
            "last_requests": {
                "committed": choice.tail.committed,
                "undecided": choice.tail.undecided,
                "uncommitted": choice.tail.uncommitted,
            },
        })
    });
    json!({
        "cluster_id": report.cluster_id.map(hex),
        "members": Vec::from_iter(members),
        "diverged": comparison.has_diverged(),
        "differences": Vec::from_iter(wals.chain(records)),
        "has_quorum": comparison.choice.as_ref().is_some_and(|choice| report.has_quorum(choice)),
        "continue_with": choice,
        "advice": report.advice(),
    })
}
