//! Tells the options of a command line from its operands, before clap has parsed it.

use std::ffi::{OsStr, OsString};

use clap::{Arg, Command};

/// Returns the indices of the operands among `args`, up to a `--`.
pub fn operand_indices(args: &[OsString], command: &Command) -> Vec<usize> {
    let mut operands = Vec::new();
    let mut args = args.iter().enumerate();
    while let Some((index, arg)) = args.next() {
        match arg.to_str() {
            Some("--") => break,
            Some(option) if option.starts_with('-') && option.len() > 1 => {
                if takes_next_argument(option, command) {
                    args.nth(value_count(option, command) - 1);
                }
            }
            _ => operands.push(index),
        }
    }
    operands
}

/// Returns true if the next argument is the value of this option.
pub(super) fn takes_next_argument(option: &str, command: &Command) -> bool {
    if let Some(long) = option.strip_prefix("--") {
        return long_option(long, command).is_some_and(takes_value) && !long.contains('=');
    }
    let mut letters = option.chars().skip(1);
    while let Some(letter) = letters.next() {
        if short_option(letter, command).is_some_and(takes_value) {
            return letters.next().is_none();
        }
    }
    false
}

/// Returns the number of values of an option that takes some. `--arg NAME TEXT` has two.
fn value_count(option: &str, command: &Command) -> usize {
    let arg = option.strip_prefix("--").and_then(|long| long_option(long, command));
    arg.and_then(Arg::get_num_args).map_or(1, |range| range.min_values().max(1))
}

fn long_option<'a>(long: &str, command: &'a Command) -> Option<&'a Arg> {
    let name = long.split('=').next();
    command.get_arguments().find(|arg| arg.get_long() == name)
}

pub(super) fn short_option(letter: char, command: &Command) -> Option<&Arg> {
    command.get_arguments().find(|arg| arg.get_short() == Some(letter))
}

pub(super) fn takes_value(arg: &Arg) -> bool {
    arg.get_action().takes_values() && !arg.is_require_equals_set()
}

/// Returns true if `command` has this option. Also returns true for an operand, which is the value
/// of the preceding option.
pub(super) fn is_known_option(arg: &OsStr, command: &Command, boltfs: &Command) -> bool {
    // Before `compact`, `-o ro` is the option of a mount, and must not name the new file.
    if command.get_name() == "compact" && arg.as_encoded_bytes().starts_with(b"-o") {
        return false;
    }
    let Some(option) = arg.to_str().filter(|arg| arg.starts_with('-')) else {
        return true;
    };
    if let Some(long) = option.strip_prefix("--") {
        return long_option(long, command).is_some()
            || long_option(long, boltfs).is_some_and(Arg::is_global_set);
    }
    // One argument can combine several short options.
    for letter in option.chars().skip(1) {
        if let Some(own) = short_option(letter, command) {
            if takes_value(own) {
                // The remaining text is the value of this option.
                return true;
            }
        } else if !short_option(letter, boltfs).is_some_and(Arg::is_global_set) {
            return false;
        }
    }
    true
}
