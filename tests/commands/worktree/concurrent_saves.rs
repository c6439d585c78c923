//! Files of an exported directory that are saved while `boltfs apply` reads them.

use std::fs;

use crate::common::case::{Case, signal};
use crate::common::steps::stopped_at;

/// What a file has before an apply, while it is read, and after that.
struct Save {
    before: &'static str,
    meanwhile: &'static str,
    after: &'static str,
}

/// Stops `boltfs apply` whenever it opens a file, and saves the file again. Whatever was committed,
/// the next apply commits what the file has then.
// Proves U3.
#[test]
fn a_file_saved_during_an_apply_is_seen_by_the_next_one() {
    for save in [
        // A shell empties the file before it writes to it.
        Save {
            before: "ours",
            meanwhile: "",
            after: "ours",
        },
        // An edit is taken back.
        Save {
            before: "ours",
            meanwhile: "some text",
            after: "some text",
        },
        Save {
            before: "some text",
            meanwhile: "ours",
            after: "some text",
        },
    ] {
        let mut opened = 0;
        while is_saved_at(opened + 1, &save) {
            opened += 1;
        }
        assert!(opened > 0, "the file is read");
    }
}

/// Returns whether the file is opened so often.
fn is_saved_at(number: u32, save: &Save) -> bool {
    let case = Case::rich();
    let file = case.join("out/b/text");
    case.sh("boltfs export db out").expect_success();
    fs::write(&file, save.before).expect("a file can be written");
    let (apply, stopped) = stopped_at(&case, "openat2", number, "apply out");
    let is_opened = stopped.is_some();
    if let Some(pid) = stopped {
        fs::write(&file, save.meanwhile).expect("a file can be written");
        signal("CONT", &pid);
    }
    let (status, said) = apply.end();
    assert_eq!(status, 0, "{said}");
    fs::write(&file, save.after).expect("a file can be written");
    let second = case.boltfs(&["apply", "out"]).expect_success();
    let value = case.value("b", "text");
    assert_eq!(
        value.as_deref(),
        Some(save.after),
        "{number}: {said}{second}"
    );
    is_opened
}
