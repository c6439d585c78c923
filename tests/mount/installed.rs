//! What is installed, and what it tells about itself: the help, the man page, the completions of
//! three shells.

mod completions;
mod install;
mod manual;

use std::process::Command;

use crate::common::mount::BOLTFS;
use crate::common::process::run;

/// Standard output of `boltfs`, which must succeed.
#[track_caller]
fn printed(args: &[&str]) -> String {
    run(Command::new(BOLTFS).args(args)).expect_success().text()
}

#[test]
fn help_is_on_one_screen() {
    let help = printed(&["-h"]);
    assert!(help.lines().count() <= 24, "{help}");
    assert!(
        help.lines().all(|line| line.chars().count() <= 80),
        "{help}"
    );
    for line in ["boltfs umount mnt ", "Look ", "Change ", "Repair ", "etcd "] {
        assert!(help.contains(line), "no {line}in {help}");
    }
    assert!(help.contains("export, apply"), "{help}");
    // The long one has what is hidden there, too.
    let long = printed(&["--help"]);
    assert!(long.contains("Exit status: "), "{long}");
    for hidden in ["--bump-revision <N>", "--mark-compacted"] {
        assert!(
            long.contains(hidden) && !help.contains(hidden),
            "{hidden}: {long}"
        );
    }
}

#[test]
fn the_scripts_tell_what_they_do() {
    for script in ["demo", "test"] {
        let path = format!("{}/scripts/{script}", env!("CARGO_MANIFEST_DIR"));
        for help in ["-h", "--help"] {
            let output = run(Command::new(&path).arg(help)).expect_success();
            let usage = format!("\nusage: scripts/{script}");
            assert!(output.text().contains(&usage), "{output}");
        }
    }
}

#[test]
fn the_version_is_that_of_the_crate() {
    let version = format!("boltfs {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(printed(&["--version"]), version);
    assert_eq!(printed(&["-V"]), version);
}

#[test]
fn only_what_there_is_can_be_generated() {
    for wrong in [
        &["generate"][..],
        &["generate", "csh"],
        &["generate", "completions"],
        &["generate", "completions", "csh"],
        &["generate", "man", "bash"],
    ] {
        let output = run(Command::new(BOLTFS).args(wrong));
        assert_eq!(output.code(), Some(2), "{output}");
        assert!(output.stderr.starts_with("error: "), "{output}");
        assert_eq!(output.text(), "");
    }
}
