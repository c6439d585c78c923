//! Every option of every command of 2.0.0 is still accepted, except those that CHANGELOG.md lists
//! as breaks.

use crate::common::environment::new_command;
use crate::common::process::run;

/// Returns the lines of `flags` that boltfs rejects. A line is a command, an option and its value.
fn rejected_flags(flags: &str) -> Vec<&str> {
    let is_rejected = |line: &&str| {
        // An unknown option or a wrong value is an error before the help is shown.
        let mut command = new_command(env!("CARGO_BIN_EXE_boltfs"));
        let output = run(command.args(line.split(' ')).arg("--help"));
        !(output.is_success() && output.text().contains("Usage:"))
    };
    flags.lines().filter(is_rejected).collect()
}

#[test]
fn an_unknown_option_is_rejected() {
    assert_eq!(rejected_flags("ls --json\nls --no-such-option"), ["ls --no-such-option"]);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_options_of_2_0_0_are_accepted() {
    assert_eq!(rejected_flags(include_str!("2.0.0/flags.txt")), [""; 0]);
}
