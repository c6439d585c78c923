//! Every released option of every command is still accepted.

use std::collections::BTreeSet;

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
    // Each release repeats most lines of the previous one.
    let distinct: BTreeSet<&str> = flags.lines().collect();
    distinct.into_iter().filter(is_rejected).collect()
}

#[test]
fn an_unknown_option_is_rejected() {
    assert_eq!(rejected_flags("ls --json\nls --no-such-option"), ["ls --no-such-option"]);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_options_of_every_release_are_accepted() {
    let releases = [
        include_str!("0.1.0/flags.txt"),
        include_str!("0.2.0/flags.txt"),
        include_str!("0.3.0/flags.txt"),
        include_str!("0.4.0/flags.txt"),
        include_str!("0.5.0/flags.txt"),
        include_str!("0.6.0/flags.txt"),
        include_str!("0.7.0/flags.txt"),
        include_str!("0.8.0/flags.txt"),
        include_str!("0.9.0/flags.txt"),
        include_str!("1.0.0/flags.txt"),
        include_str!("1.1.0/flags.txt"),
        include_str!("1.2.0/flags.txt"),
    ];
    assert_eq!(rejected_flags(&releases.concat()), [""; 0]);
}
