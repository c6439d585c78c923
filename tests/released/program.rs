//! The options and JSON keys of 2.0.0 keep working, and so do the files of every release.
//!
//! The directories named after a version hold files that this version wrote. Never regenerate them.
//!
//! | commit | version | directory |
//! | --- | --- | --- |
//! | 18bd872 | 0.1.0 | `0.1.0`: format 1 of journals and exports |
//! | f34a799 | 0.1.0 | `0.2.0`: format 2 of journals and exports |
//! | c657931 | 0.3.0 | `0.3.0`: also a dump, and format 3 of exports |
//! | 63d6d7b | 0.4.0 | `0.4.0`: its journal and export have `--values json` and an edited gob value |
//! | 341d64d | 0.5.0 | `0.5.0`: also a dump; its journal and export (format 4) have `--values all` |
//! | 6dbdc80 | 0.6.0 | `0.6.0`: the same, its rendering of every format, and undo records |
//! | e4af2fd | 0.7.0 | `0.7.0`: the same without the rendering; its undo records are from `0.6.0/undo/commits.sh` |
//! | ba320b2 | 0.8.0 | `0.8.0`: the same; its journal and export (format 5) also have `--int` |
//! | 70aef49 | 0.9.0 | `0.9.0`: the same |
//! | c079a46 | 1.0.0 | `1.0.0`: the same |
//! | a8daf05 | 1.1.0 | `1.1.0`: the same |
//! | f790b5a | 1.2.0 | `1.2.0`: the same, and a rescue copy |
//! | d95ba11 | 1.3.0 | `1.3.0`: the same |
//! | 2c45672 | 2.0.0 | `2.0.0`: the same; its dump (format 1) has an integer that no double holds. Also the only lists of flags and JSON keys |
//! | 87df997 | before 2.1.0 | `2.1.0/dumped`: the same dump in format 2 |
//! | c1300e6 | before 2.1.0 | the rest of `2.1.0`: its journal and export (format 6) have `--names times` |

mod crashed_member;
// Quick tier: needs bbolt.
mod dumps;
// Quick tier: needs bbolt, jq.
mod exports;
// Quick tier.
mod flags;
// Quick tier: needs bbolt, fuse.
#[cfg(feature = "mount")]
mod journals;
#[cfg(feature = "mount")]
mod json_keys;
#[cfg(feature = "mount")]
mod renderings;
// Quick tier: needs bbolt.
mod rescue_copies;

use crate::common::case::Case;
use crate::common::fs::value;
use crate::common::oracle;

/// The directory with the files of each version.
const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");

/// Runs `lines`, which must commit the two edits in the journal and the export of 0.4.0 and nothing
/// else: the status in a gob value, and the port in a protobuf value. bbolt and Go read the result.
fn assert_commits_the_edits_of_0_4_0(case: &Case, lines: &str) {
    let (jobs, settings, id) = ([b"jobs".to_vec()], [b"settings".to_vec()], 2_u64.to_be_bytes());
    let mut expected = case.content();
    let mut job = expected.value(&jobs, &id).unwrap().to_vec();
    let status = job.windows(6).position(|bytes| bytes == b"failed").unwrap();
    job[status..status + 6].copy_from_slice(b"queued");
    expected.bucket_mut(&jobs).unwrap().nodes.insert(id.to_vec(), value(job));
    let smtp = value(b"\x0a\x10mail.example.net\x10\xcb\x04");
    expected.bucket_mut(&settings).unwrap().nodes.insert(b"smtp".to_vec(), smtp);

    case.sh_ok(lines);
    expected.assert_same(&case.content(), "after the commit");
    let go = oracle::program().display();
    let job = case.sh_ok(&format!("boltfs cat db jobs/0x0000000000000002 | '{go}' gob-job"));
    assert!(job.text().contains(r#""Status":"queued""#), "{job}");
}

/// Runs `lines`, which must commit the edits of `0.5.0/edits.sh`. bbolt must find the same bytes as
/// after the commit by 0.5.0 itself, except in the value whose `false` that release stored as nil.
fn assert_commits_the_edits_of_0_5_0(case: &Case, lines: &str) {
    let mut expected = Case::copy_of(format!("{RELEASED}/0.5.0/committed.db").as_ref()).content();
    case.sh_ok(lines);
    let found = case.content();

    let limits = [b"limits".to_vec()];
    let switch = found.value(&limits, b"switch").unwrap();
    expected.bucket_mut(&limits).unwrap().nodes.insert(b"switch".to_vec(), value(switch));
    expected.assert_same(&found, "after the commit");
    let hex: Vec<_> = switch.iter().map(|byte| format!("{byte:02x}")).collect();
    let request = serde_json::json!([{"type": "settings", "hex": hex.concat()}]);
    let go = oracle::program().display();
    let settings = case.sh_ok(&format!("echo '{request}' | '{go}' gob-convert"));
    assert!(settings.text().contains(r#""On":false,"Limit":5,"#), "{settings}");
}

/// Runs `lines`, which must commit the edits of `2.1.0/edits.sh` except for the time in milliseconds.
fn assert_commits_the_times_of_2_1_0(case: &Case, lines: &str) {
    case.sh_ok(lines);
    let content = case.content();
    let events = &content.bucket(&[b"events".to_vec()]).unwrap().nodes;
    let expected = [(1_735_776_000_u64, "changed"), (1_735_862_400, "new")];
    let expected = expected.map(|(time, text)| (time.to_be_bytes().to_vec(), value(text)));
    assert_eq!(*events, expected.into());
}

/// Runs `lines`, which must commit the edits in the `edits.sh` of `version`. bbolt must find the
/// same bytes as after the commit by that version itself, except that an ID after a gap raises a sequence.
fn assert_commits_the_edits_of(version: &str, case: &Case, lines: &str) {
    let mut expected =
        Case::copy_of(format!("{RELEASED}/{version}/committed.db").as_ref()).content();
    // These buckets are in the edits since 0.8.0.
    let path = [b"counters".to_vec(), 7u64.to_be_bytes().to_vec()];
    for (depth, highest_id) in [(1, 7), (2, 256)] {
        if let Some(bucket) = expected.bucket_mut(&path[..depth]) {
            bucket.seq = highest_id;
        }
    }
    case.sh_ok(lines);
    expected.assert_same(&case.content(), "after the commit");
}
