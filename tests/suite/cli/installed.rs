//! The installed files and the documentation in them: help, man pages and shell completions.

mod completions;
mod install;
mod manual;

use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::run;

/// Returns the standard output of `boltfs`, which must succeed.
#[track_caller]
fn stdout_of(args: &[&str]) -> String {
    run(new_command(BOLTFS).args(args)).expect_success().text()
}

#[test]
fn help_is_on_one_screen() {
    let help = stdout_of(&["-h"]);
    assert!(help.lines().count() <= 24, "{help}");
    assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
    for line in ["boltfs umount mnt ", "Look ", "Change ", "Repair ", "etcd "] {
        assert!(help.contains(line), "no {line}in {help}");
    }
    assert!(help.contains("export, apply"), "{help}");
    // The long help also has the options that the short one hides.
    let long = stdout_of(&["--help"]);
    assert!(long.contains("Exit status: "), "{long}");
    for hidden in ["--bump-revision <N>", "--mark-compacted"] {
        assert!(long.contains(hidden) && !help.contains(hidden), "{hidden}: {long}");
    }
}

#[test]
fn the_scripts_have_a_help() {
    for script in ["demo", "test"] {
        let path = format!("{}/scripts/{script}", env!("CARGO_MANIFEST_DIR"));
        for help in ["-h", "--help"] {
            let output = run(new_command(&path).arg(help)).expect_success();
            let usage = format!("\nusage: scripts/{script}");
            assert!(output.text().contains(&usage), "{output}");
        }
    }
}

#[test]
fn the_version_is_that_of_the_crate() {
    let version = format!("boltfs {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(stdout_of(&["--version"]), version);
    assert_eq!(stdout_of(&["-V"]), version);
}

#[test]
fn generate_rejects_unknown_arguments() {
    for args in [
        &["generate"][..],
        &["generate", "csh"],
        &["generate", "completions"],
        &["generate", "completions", "csh"],
        &["generate", "man", "bash"],
        &["generate", "helpers", "--dir", "."],
    ] {
        let output = run(new_command(BOLTFS).args(args));
        assert_eq!(output.code(), Some(2), "{output}");
        assert!(output.stderr.starts_with("error: "), "{output}");
        assert_eq!(output.text(), "");
    }
}
