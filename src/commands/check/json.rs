//! The output of `boltfs check --json`.

use std::path::Path;

use serde_json::{Value, json};

use crate::bolt::Snapshot;
use crate::bolt::check::{Finding, Place, Report, Severity};
use crate::commands::etcd::check::{EtcdFinding, EtcdReport};
use crate::view::name;

/// Returns the result of a check. `advice` holds the same next steps as the text output.
pub(super) fn json(
    path: &Path,
    snapshot: &Snapshot,
    report: &Report,
    etcd: &EtcdReport,
    advice: &[String],
) -> Value {
    let (findings, counts) = (&report.findings, &report.counts);
    let errors = findings.count(Severity::Error) + etcd.errors;
    let listed = findings.iter().map(bbolt_finding);
    let listed = listed.chain(etcd.findings.iter().map(etcd_finding));
    json!({
        "database": path.to_string_lossy(),
        "txid": snapshot.meta().txid,
        "meta": snapshot.slot(),
        "errors": errors,
        "warnings": findings.count(Severity::Warning) + etcd.warnings,
        "findings": Vec::from_iter(listed),
        "omitted": findings.dropped() + etcd.omitted(),
        "buckets": counts.buckets + counts.inline_buckets,
        "keys": counts.keys,
        "page_size": snapshot.page_size(),
        "pages": {
            "total": snapshot.meta().hwm,
            "branch": counts.branches,
            "leaf": counts.leaves,
            "overflow": counts.overflow,
            "freelist": counts.freelist,
            "free": counts.free,
        },
        "advice": Vec::from_iter(advice.iter().flat_map(|advice| advice.lines())),
    })
}

fn bbolt_finding(finding: &Finding) -> Value {
    let bucket = match &finding.place {
        Place::Bucket(path) => Some(name::path(path.iter().map(Vec::as_slice))),
        _ => None,
    };
    json!({
        "severity": finding.severity().to_string(),
        "layer": "bbolt",
        "place": finding.place.to_string(),
        "bucket": bucket,
        "page": finding.pgid,
        "message": finding.text,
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
