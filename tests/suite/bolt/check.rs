//! `bolt::check` on the fixtures, compared with the findings of the real bbolt.

mod changed;
mod command;
mod fields;
// Quick tier.
mod findings;
mod mutations;
mod overlong_page;
mod pathological_files;

use std::path::Path;

use crate::common::Fixture;
use boltfs::bolt::check::{Kind, Options, Report, Severity, check};
use boltfs::bolt::stats::stats;
use boltfs::bolt::{Map, OpenOptions, Snapshot};
use serde_json::Value;

fn open(bytes: Vec<u8>) -> Result<Snapshot, boltfs::bolt::Error> {
    let options = OpenOptions { allow_truncated: true, ..Default::default() };
    Snapshot::open(Map::from(bytes), options)
}

/// Checks `snapshot` with one thread and with three, and asserts that the reports agree.
fn check_consistently(snapshot: &Snapshot) -> Report {
    let options = Options { threads: 1, ..Default::default() };
    let report = check(snapshot, options, &mut |_| {});
    assert_consistent(snapshot, &report);
    let options = Options { threads: 3, ..options };
    let parallel = check(snapshot, options, &mut |_| {});
    assert_eq!(findings_text(&parallel), findings_text(&report));
    assert_eq!(parallel.counts, report.counts);
    assert!(parallel.walks == 1 || !report.is_sound());
    assert_eq!(parallel.reachable, report.reachable);
    assert_eq!(parallel.free, report.free);
    assert_eq!(parallel.freelist_ok, report.freelist_ok);
    assert_stats_agree(snapshot, &report);
    report
}

/// Asserts that `stats` terminates on any file, and agrees with the check on a sound one.
fn assert_stats_agree(snapshot: &Snapshot, report: &Report) {
    let stats = stats(snapshot.root(), &mut |_| ());
    if report.worst() >= Some(Severity::Warning) {
        return;
    }
    let total = stats.total;
    let counts = report.counts;
    assert_eq!(stats.damaged, 0, "{:?}", stats.damage);
    assert_eq!(stats.reached, report.reachable);
    assert_eq!(
        (total.keys, total.buckets, total.inline_buckets),
        (counts.keys, counts.buckets + counts.inline_buckets, counts.inline_buckets)
    );
    assert_eq!(
        (total.branches, total.leaves, total.overflow, total.used),
        (counts.branches, counts.leaves, counts.overflow, counts.used)
    );
}

/// Asserts the invariants that hold for the report on any file.
fn assert_consistent(snapshot: &Snapshot, report: &Report) {
    let hwm = snapshot.meta().hwm;
    assert!(report.reachable.iter().all(|pgid| (2..hwm).contains(&pgid)));
    if let Some(free) = &report.free {
        assert!(!free.intersects(&report.reachable));
        assert!(free.iter().all(|pgid| (2..hwm).contains(&pgid)));
    }
    let kept = report.findings.iter().count() as u64;
    let total = [Severity::Note, Severity::Warning, Severity::Error]
        .map(|s| report.findings.count(s))
        .iter()
        .sum::<u64>();
    assert_eq!(kept + report.findings.dropped(), total);
    for finding in report.findings.iter() {
        let line = finding.to_string();
        assert!(!line.chars().any(char::is_control), "{line:?}");
    }
}

fn read(path: &Path) -> Vec<u8> {
    std::fs::read(path).unwrap_or_else(|e| panic!("cannot read {}: {e}", path.display()))
}

fn findings_text(report: &Report) -> String {
    let lines: Vec<String> = report.findings.iter().map(|f| f.to_string()).collect();
    lines.join("\n")
}

/// Returns true if, according to the manifest, bbolt 1.5.0 reported an error or crashed.
fn bbolt_reports_error(fixture: &Fixture) -> bool {
    let result = &fixture.entry["go_bbolt_1_5_0_readonly"];
    let check = &result["check"];
    let has_errors = check.as_array().is_some_and(|lines| lines != &[Value::from("ok")]);
    has_errors || result.get("crash").is_some()
}

#[test]
fn findings_on_fixtures_match_the_manifest() {
    for fixture in Fixture::all() {
        let (_directory, path) = fixture.copy();
        let name = fixture.name();
        let class = fixture.class();
        let snapshot = match open(read(&path)) {
            Ok(snapshot) => snapshot,
            Err(e) => {
                assert!(class == "corrupt" || name.starts_with("big-endian"), "{name}: {e}");
                continue;
            }
        };
        let report = check_consistently(&snapshot);
        let text = findings_text(&report);
        match class {
            "healthy" => assert!(report.is_sound(), "{name}: {text}"),
            "recoverable" | "corrupt" => assert!(!report.is_sound(), "{name} passes"),
            _ => {}
        }
        if bbolt_reports_error(&fixture) {
            assert!(!report.is_sound(), "bbolt reports an error in {name}");
        }
        // Only a corrupt file may have unreadable content.
        if class != "corrupt" {
            let lost = report.findings.iter().find(|f| f.kind == Kind::Unreadable);
            assert!(lost.is_none(), "{name}: {text}");
            assert!(report.free.is_some(), "{name}: {text}");
        }
        if let Some(bad) = fixture.entry["bad_path"].as_array() {
            let bad: Vec<Vec<u8>> = bad
                .iter()
                .map(|part| crate::common::tree::from_hex(part.as_str().unwrap()))
                .collect();
            let is_error_at_bad_path = |f: &&boltfs::bolt::check::Finding| {
                f.severity() == Severity::Error && f.path() == bad
            };
            let finding = report.findings.iter().find(is_error_at_bad_path);
            assert!(finding.is_some(), "{name}: nothing about {bad:?}: {text}");
            assert!(finding.is_some_and(|f| f.pgid.is_some()), "{name}: {text}");
        }
        if let Some(free) = fixture.number("free_count")
            && class == "healthy"
        {
            assert_eq!(report.counts.free, free, "{name}");
            assert!(report.freelist_ok, "{name}");
        }
        if let Some(content) = fixture.entry.get("content")
            && class == "healthy"
        {
            let (keys, buckets) = count_keys_and_buckets(content);
            assert_eq!(report.counts.keys, keys, "{name}");
            let counted = report.counts.buckets + report.counts.inline_buckets;
            assert_eq!(counted, buckets, "{name}");
        }
    }
}

/// Counts the keys and the buckets in the `content` of a manifest entry.
fn count_keys_and_buckets(content: &Value) -> (u64, u64) {
    let keys = content["keys"].as_object().map_or(0, |keys| keys.len()) as u64;
    let empty = serde_json::Map::new();
    let buckets = content["buckets"].as_object().unwrap_or(&empty);
    buckets.values().fold((keys, 0), |(keys, buckets), sub| {
        let (sub_keys, sub_buckets) = count_keys_and_buckets(sub);
        (keys + sub_keys, buckets + sub_buckets + 1)
    })
}
