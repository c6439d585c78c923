//! The short options that mean one thing in grep(1), and another in the other commands.

use std::ffi::OsString;

use clap::Command;

use super::options::{short_option, takes_next_argument, takes_value};

/// Replaces GNU grep's `-o` in the `args` of `grep` by `--only-matching`. The released spelling
/// `-o names=STYLE` stays.
pub(super) fn spell_out_only_matching(grep: &Command, args: &[OsString]) -> Vec<OsString> {
    let mut spelled = Vec::new();
    let mut args = args.iter().peekable();
    while let Some(arg) = args.next_if(|arg| *arg != "--") {
        let Some(option) = arg.to_str().filter(|arg| arg.starts_with('-') && arg.len() > 1) else {
            spelled.push(arg.clone());
            continue;
        };
        let mut option = option.to_owned();
        while let Some(at) = only_matching_at(&option, args.peek().copied(), grep) {
            option.remove(at);
            spelled.push("--only-matching".into());
        }
        if option != "-" {
            let has_value = takes_next_argument(&option, grep);
            spelled.push(option.into());
            spelled.extend(args.next_if(|_| has_value).cloned());
        }
    }
    spelled.extend(args.cloned());
    spelled
}

/// Returns the position of an `o` in a group of short options, unless `names=` follows the letter
/// there or in the `next` argument.
fn only_matching_at(option: &str, next: Option<&OsString>, grep: &Command) -> Option<usize> {
    if option.starts_with("--") {
        return None;
    }
    let at = option.find(|letter| short_option(letter, grep).is_some_and(takes_value))?;
    let value = match option[at..].strip_prefix('o')? {
        "" => next.and_then(|next| next.to_str()).unwrap_or_default(),
        attached => attached.trim_start_matches('='),
    };
    (!value.starts_with("names=")).then_some(at)
}

/// Replaces `-v` and `-vv` by `--verbose`: after `grep`, `-v` inverts the match.
pub(super) fn spell_out_verbose(arg: &OsString) -> Vec<OsString> {
    match arg.to_str() {
        Some("-v") => vec!["--verbose".into()],
        Some("-vv") => vec!["--verbose".into(); 2],
        _ => vec![arg.clone()],
    }
}
