//! A directory that a released version exported can be applied.

use std::fs;

use super::{
    RELEASED, assert_commits_the_edits_of, assert_commits_the_edits_of_0_4_0,
    assert_commits_the_edits_of_0_5_0, assert_commits_the_times_of_2_1_0,
};
use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::steps::at_each_step;

/// The releases, which wrote export formats 1, 2 and 3.
const VERSIONS: [&str; 3] = ["0.1.0", "0.2.0", "0.3.0"];

/// Returns a copy of a database and of its export `out`, as `version` left them after one `apply`
/// and two more edits.
fn export_of(version: &str) -> Case {
    let case = Case::new();
    case.sh_ok(&format!(
        "cp -r '{RELEASED}/{version}/exported'/* .; sed -i s,/srv/db,$PWD/db, out/.boltfs/origin"
    ));
    case
}

// Proves T37.
#[test]
fn a_released_export_is_applied() {
    for version in VERSIONS {
        assert_applies(&export_of(version));
    }
}

/// Format 3 records `--values json`, so `apply` must encode the JSON as protobuf again.
#[test]
fn an_export_of_0_3_0_keeps_its_view() {
    let case = export_of("0.3.0");
    case.sh_ok("sed -i s/hello/bye/ out/binary/0x00ff; boltfs apply out");
    let content = case.content();
    let stored = content.value(&[b"binary".to_vec()], b"\x00\xff");
    assert_eq!(stored, Some(&b"\x08\x96\x01\x12\x03bye\x1a\x05world"[..]));
}

fn assert_applies(case: &Case) {
    let output = case.sh("boltfs status out | grep pending
         boltfs apply out
         boltfs ls -R db jobs
         boltfs cat db config/name
         boltfs apply out
         printf four > out/config/name
         boltfs put db jobs/3 <(printf x)
         not boltfs apply out
         boltfs apply --merge out
         boltfs cat db config/name
         boltfs status out | tail -1");
    let output = output.expect_success();
    let expected = "2 changes are pending:\njobs/2\njobs/done/\njobs/done/0\nthreefour\
                  Nothing was changed in it.\n";
    assert_eq!(output.text(), expected);
    assert!(output.stderr.contains("nothing to commit"), "{output}");
    let jobs = [b"jobs".to_vec()];
    assert_eq!(case.content().bucket(&jobs).map(|jobs| jobs.seq), Some(42));
}

// Proves U5, T37.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_interrupted_apply_of_a_released_export_is_completed() {
    for version in VERSIONS {
        assert_completes_interrupted_apply(&export_of(version));
    }
}

fn assert_completes_interrupted_apply(case: &Case) {
    let db = case.db();
    let out = case.join("out");
    let before = fs::read(&db).unwrap();
    case.sh_ok("cp -a out kept");
    let command = [env!("CARGO_BIN_EXE_boltfs"), "apply", out.to_str().unwrap()];
    let steps = at_each_step(&command, |step| {
        case.sh_ok("printf two > out/config/name; boltfs apply out");
        let name = case.value("config", "name");
        assert_eq!(name.as_deref(), Some("two"), "{step:?}");
        assert_eq!(case.value("jobs", "1"), None, "{step:?}");
        fs::write(&db, &before).unwrap();
        case.sh_ok("rm -r out; cp -a kept out");
    });
    assert!(steps > 8, "{steps}");
}

/// With `--values json`, the file of a gob value holds the stored bytes.
#[test]
fn an_export_of_0_4_0_keeps_gob_binary() {
    assert_commits_the_edits_of_0_4_0(
        &export_of("0.4.0"),
        r#"jq -e '.values == "json"' out/.boltfs/origin; boltfs apply out"#,
    );
}

/// Format 4 records `--values all`. The files that were not edited must keep their values, also the
/// one whose time is now shown in another form.
// Proves T37, V22.
#[test]
fn an_export_of_0_5_0_encodes_its_json_again() {
    assert_commits_the_edits_of_0_5_0(
        &export_of("0.5.0"),
        r#"jq -e '.format == 4 and .values == "all"' out/.boltfs/origin
           not boltfs apply out; boltfs apply --force out"#,
    );
}

/// Up to 0.7.0, the edits include an edited copy in a new bucket, whose encoding is a guess.
#[test]
fn an_export_of_0_6_0_or_later_is_applied() {
    commit_unsafe_edits();
    for version in ["0.6.0", "0.7.0"] {
        let lines = "not boltfs apply out; boltfs apply --force out";
        assert_commits_the_edits_of(version, &export_of(version), lines);
    }
    for version in ["0.8.0", "0.9.0", "1.0.0", "1.1.0", "1.2.0", "1.3.0", "2.0.0"] {
        assert_commits_the_edits_of(version, &export_of(version), "boltfs apply out");
    }
}

/// Format 6 allows `--names times`, so `apply` refuses the time in another unit.
#[test]
fn an_export_of_2_1_0_keeps_its_names_of_times() {
    assert_commits_the_times_of_2_1_0(
        &export_of("2.1.0"),
        r#"jq -e '.format == 6 and .names == "times"' out/.boltfs/origin
           not boltfs apply out; rm out/events/2025-01-04T00:00:00.000Z%; boltfs apply out"#,
    );
}
