//! `boltfs check --json`.

use std::fs;

use serde_json::Value;

use crate::common::Fixture;
use crate::common::case::Case;

/// Returns the JSON, after comparing it with the text output and its exit status.
fn checked(case: &Case) -> Value {
    let text = case.boltfs(&["check", "db"]);
    let json = case.boltfs(&["check", "--json", "db"]);
    assert_eq!(json.code(), text.code(), "{json}");
    let report: Value = serde_json::from_str(&json.text()).expect("only JSON is printed");
    assert_eq!(report["errors"] == 0, text.is_success());
    let findings = report["findings"].as_array().unwrap();
    let advice = report["advice"].as_array().unwrap();
    for line in findings.iter().map(|f| &f["message"]).chain(advice) {
        assert!(text.text().contains(line.as_str().unwrap()), "{line}");
    }
    let summary = 1;
    let lines = findings.len() + summary + advice.len();
    assert_eq!(text.text().lines().count(), lines, "{text}");
    report
}

fn fixture(name: &str) -> Case {
    let (_directory, path) = Fixture::named(name).copy();
    Case::with(|db| fs::rename(&path, db).unwrap())
}

// Proves D14.
#[test]
fn json_has_all_that_the_text_has() {
    let sound = checked(&Case::new());
    assert_eq!([&sound["errors"], &sound["keys"]], [0, 1]);

    let damaged = checked(&fixture("page-zeroed.db"));
    let first = &damaged["findings"][0];
    assert_eq!([&first["severity"], &first["bucket"]], ["error", "bad"]);
    assert!(first["page"].is_u64(), "{first}");

    let etcd = Case::with(|db| {
        let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db");
        fs::copy(sample, db).unwrap();
    });
    etcd.sh("printf junk | boltfs put --force db members/junk")
        .expect_success();
    let report = checked(&etcd);
    let mut findings = report["findings"].as_array().unwrap().iter();
    assert!(findings.any(|f| f["layer"] == "etcd" && f["place"] == "members/junk"));
}
