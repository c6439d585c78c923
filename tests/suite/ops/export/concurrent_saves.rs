//! Files of an exported directory that are saved while `boltfs apply` reads them.

use std::fs;

use crate::common::case::{Case, signal};
use crate::common::environment::commit_unsafe_edits;
use crate::common::steps::stopped_at;

/// The content of a file before, during and after an apply.
struct Save {
    before: &'static str,
    meanwhile: &'static str,
    after: &'static str,
}

/// Stops `boltfs apply` at each `openat2` in turn, and saves the file meanwhile. Whichever value
/// that apply commits, the next one must commit the final content.
// Proves U3.
#[test]
fn a_file_saved_during_an_apply_is_seen_by_the_next_one() {
    commit_unsafe_edits();
    for save in [
        // A shell empties the file before it writes to it.
        Save { before: "ours", meanwhile: "", after: "ours" },
        // An edit is reverted.
        Save { before: "ours", meanwhile: "some text", after: "some text" },
        Save { before: "some text", meanwhile: "ours", after: "some text" },
    ] {
        let mut opened = 0;
        while save_at_open(opened + 1, &save) {
            opened += 1;
        }
        assert!(opened > 0, "the apply never opened a file");
    }
}

/// Saves the file at the `number`th `openat2`. Returns false if the apply makes fewer calls.
fn save_at_open(number: u32, save: &Save) -> bool {
    let case = Case::rich();
    let file = case.join("out/b/text");
    case.sh_ok("boltfs export db out");
    fs::write(&file, save.before).unwrap();
    let (apply, stopped) = stopped_at(&case, "openat2", number, "apply out");
    let is_opened = stopped.is_some();
    if let Some(pid) = stopped {
        fs::write(&file, save.meanwhile).unwrap();
        signal("CONT", &pid);
    }
    let (status, stderr) = apply.end();
    assert_eq!(status, 0, "{stderr}");
    fs::write(&file, save.after).unwrap();
    let second = case.boltfs(&["apply", "out"]).expect_success();
    let value = case.value("b", "text");
    assert_eq!(value.as_deref(), Some(save.after), "{number}: {stderr}{second}");
    is_opened
}
