//! The output of `boltfs check --json`.

use std::path::Path;

use serde_json::{Value, json};

use super::file::{FileCheck, severity_of};
use crate::bolt::Snapshot;
use crate::bolt::check::{Place, Report, Severity};
use crate::bolt::lost_writes::{Cure, Rollback};
use crate::etcd_ops::verdict::records::{EtcdFinding, EtcdReport};
use crate::host::terminal::message::{Message, Note, NoteKind};
use crate::value::name;

/// Returns the result of checking a file, with the same next steps as the text output.
pub(super) fn file_json(path: &Path, check: &FileCheck) -> Value {
    let examination = &check.examination;
    let mut result =
        report_json(path, &check.state, &examination.report, &check.etcd, &check.advice);
    if let Some(findings) = result["findings"].as_array_mut() {
        if let Some(line) = check.alteration_line() {
            findings.insert(0, bbolt_finding(line.severity, &Place::File, None, &line.text));
        }
        findings.extend(
            examination
                .hints
                .iter()
                .map(|h| bbolt_finding(Severity::Warning, &h.place, h.pgid, &h.text)),
        );
    }
    result["errors"] = check.error_count().into();
    result["warnings"] = check.warning_count().into();
    if let Some(cluster) = &check.cluster {
        result["etcd"] = cluster.json();
    }
    result["rollback"] = match &check.cure {
        Cure::RollBack(rollback) | Cure::Salvage(Some(rollback)) => rollback_json(rollback),
        Cure::Keep | Cure::ReplaceValues | Cure::Salvage(None) => Value::Null,
    };
    result
}

/// Returns the findings and counts of a check.
pub(super) fn report_json(
    path: &Path,
    state: &Snapshot,
    report: &Report,
    etcd: &EtcdReport,
    advice: &[Note],
) -> Value {
    let findings = &report.findings;
    let counts = &report.counts;
    let all_findings = findings
        .iter()
        .map(|f| bbolt_finding(severity_of(f, findings), &f.place, f.pgid, &f.text))
        .chain(etcd.findings.iter().map(etcd_finding));
    json!({
        "database": path.to_string_lossy(),
        "txid": state.meta().txid,
        "meta": state.slot(),
        "errors": findings.count(Severity::Error) + etcd.errors,
        "warnings": findings.count(Severity::Warning) + etcd.warnings,
        "findings": all_findings.collect::<Vec<_>>(),
        "omitted": findings.dropped() + etcd.omitted(),
        "buckets": counts.buckets + counts.inline_buckets,
        "keys": counts.keys,
        "page_size": state.page_size(),
        "pages": {
            "total": state.meta().hwm,
            "branch": counts.branches,
            "leaf": counts.leaves,
            "overflow": counts.overflow,
            "freelist": counts.freelist,
            "free": counts.free,
        },
        "advice": advice_json(advice),
    })
}

/// Returns one string for each of the `notes`, in the order of the text output.
pub(super) fn advice_json(notes: &[Note]) -> Vec<String> {
    let message = Message::default().with_all(notes.to_vec());
    let mut lines: Vec<String> = Vec::new();
    let mut is_open = false;
    for note in message.ordered_notes() {
        let is_detail = note.kind == NoteKind::Detail;
        match lines.last_mut() {
            Some(line) if is_open && is_detail => line.push_str(&format!(" {note}")),
            _ => lines.push(note.to_string()),
        }
        // A command ends its string, and so does the row of a table.
        is_open = note.command.is_none() && (is_open || !is_detail);
    }
    lines
}

fn rollback_json(rollback: &Rollback) -> Value {
    let cost = &rollback.cost;
    let buckets = cost.buckets.iter().map(|path| name::path(path.iter().map(Vec::as_slice)));
    json!({
        "txid": rollback.txid,
        "root": rollback.state.meta().root,
        "advised": !rollback.is_excessive,
        "keys": rollback.keys_after(),
        "restored": cost.added,
        "lost": cost.removed,
        "changed": cost.changed,
        "is_changed_lower_bound": rollback.has_uncounted_changes,
        "buckets": buckets.collect::<Vec<_>>(),
    })
}

fn bbolt_finding(severity: Severity, place: &Place, page: Option<u64>, text: &str) -> Value {
    let bucket = match place {
        Place::Bucket(path) => Some(name::path(path.iter().map(Vec::as_slice))),
        _ => None,
    };
    json!({
        "severity": severity.to_string(),
        "layer": "bbolt",
        "place": place.to_string(),
        "bucket": bucket,
        "page": page,
        "message": text,
    })
}

fn etcd_finding(finding: &EtcdFinding) -> Value {
    json!({
        "severity": finding.severity.to_string(),
        "layer": "etcd",
        "place": finding.place,
        "bucket": null,
        "page": null,
        "message": finding.text,
    })
}
