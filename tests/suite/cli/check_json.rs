//! `boltfs check --json`.

use serde_json::Value;

use crate::common::case::Case;

/// Returns the JSON, after comparing it with the text output and its exit status.
fn json_report(case: &Case) -> Value {
    let text = case.boltfs(&["check", "db"]);
    let json = case.boltfs(&["check", "--json", "db"]);
    assert_eq!(json.code(), text.code(), "{json}");
    let report: Value = serde_json::from_str(&json.text()).expect("only JSON is printed");
    assert_eq!(report["errors"] == 0, text.is_success());
    let findings = report["findings"].as_array().unwrap();
    let advice = report["advice"].as_array().unwrap();
    // A long finding continues on indented lines.
    let unwrapped = text.text().replace("\n  ", " ");
    for line in findings.iter().map(|f| &f["message"]).chain(advice) {
        assert!(unwrapped.contains(line.as_str().unwrap()), "{line}");
    }
    let summary_lines = 1;
    let lines = findings.len() + summary_lines + advice.len();
    assert_eq!(unwrapped.lines().count(), lines, "{text}");
    report
}

#[test]
fn json_report_has_everything_that_the_text_report_has() {
    let healthy = json_report(&Case::new());
    assert_eq!([&healthy["errors"], &healthy["keys"]], [0, 1]);

    let damaged = json_report(&Case::of_fixture("page-zeroed.db"));
    let first = &damaged["findings"][0];
    assert_eq!([&first["severity"], &first["bucket"]], ["error", "bad"]);
    assert!(first["page"].is_u64(), "{first}");

    let etcd = Case::cluster();
    etcd.sh("printf junk | boltfs put --force db members/junk").expect_success();
    let report = json_report(&etcd);
    let mut findings = report["findings"].as_array().unwrap().iter();
    assert!(findings.any(|f| f["layer"] == "etcd" && f["place"] == "members/junk"));
}
