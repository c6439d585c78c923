//! The output of `boltfs check --json DIR1 DIR2 DIR3`.

use serde_json::{Value, json};

use super::report::{MemberVerdict, MembersReport};
use super::text::{records_line, wal_line};
use crate::host::text::visible;

/// Returns the comparison. `advice` holds the same next steps as the text output.
pub(super) fn json(report: &MembersReport<'_>) -> Value {
    let comparison = &report.comparison;
    let path_of = |number: usize| report.directories[number].path.to_string_lossy();
    let members: Vec<_> = (0..report.directories.len())
        .map(|number| member_json(report, number))
        .collect();
    let wal_differences = comparison.wals.iter().map(|divergence| {
        json!({
            "kind": if divergence.is_split { "wal" } else { "uncommitted" },
            "directories": divergence.members.map(path_of),
            "index": divergence.index,
            "terms": divergence.terms,
            "message": wal_line(report, divergence),
        })
    });
    let record_differences = comparison.records.iter().map(|divergence| {
        json!({
            "kind": "mvcc",
            "directories": divergence.members.map(path_of),
            "revision": divergence.revision.main,
            "keys": divergence.keys.each_ref().map(|key| key.as_deref().map(visible::key)),
            "records": divergence.count,
            "message": records_line(report, divergence),
        })
    });
    let choice = comparison.choice.as_ref().zip(report.repair.as_ref());
    let continue_with = choice.map(|(choice, repair)| {
        let passed_over: Vec<_> = choice.passed_over.iter().copied().map(path_of).collect();
        let missing_voters: Vec<_> = report.missing_voters(choice).into_iter().map(hex).collect();
        json!({
            "directory": path_of(repair.directory),
            "state_of": path_of(choice.member),
            "command": repair.command,
            "passed_over": passed_over,
            "missing_voters": missing_voters,
            "last_requests": {
                "committed": choice.tail.committed,
                "undecided": choice.tail.undecided,
                // No WAL proves that a request is uncommitted. The key stays for scripts.
                "uncommitted": 0,
            },
        })
    });
    json!({
        "cluster_id": report.cluster_id.map(hex),
        "members": members,
        "diverged": comparison.has_diverged(),
        "differences": wal_differences.chain(record_differences).collect::<Vec<_>>(),
        "has_quorum": comparison.choice.as_ref().is_some_and(|choice| report.has_quorum(choice)),
        "continue_with": continue_with,
        "advice": report.advice(),
    })
}

fn member_json(report: &MembersReport<'_>, number: usize) -> Value {
    let directory = &report.directories[number];
    let position = report.comparison.positions[number];
    json!({
        "directory": directory.path.to_string_lossy(),
        "member_id": directory.id.map(hex),
        "name": directory.name,
        "last_term": position.and_then(|position| position.term),
        "last_index": position.map(|position| position.index),
        "committed_index": position.map(|_| directory.committed_index),
        "database_revision": directory.revision,
        "verdict": directory.verdict.word(),
        "reasons": directory.verdict.reasons(),
        "failure": match &directory.verdict {
            MemberVerdict::Unchecked(failure) => Some(failure.kind().name()),
            MemberVerdict::Sound { .. } | MemberVerdict::Damaged(_) => None,
        },
    })
}

fn hex(id: u64) -> String {
    format!("{id:x}")
}
