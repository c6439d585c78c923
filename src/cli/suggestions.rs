//! "Did you mean" handling for command lines that clap would misread: options before a command,
//! commands of other programs, typos, a mount point before its database.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::{Arg, Command};

use super::aliases::{self, is_database, see_help};
use super::help::definition;
use crate::host::text::quote::Quotable;
use crate::ops::direct::path::requires_bucket;

/// The interpretation of a command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Meaning {
    /// Run with these arguments. They may be in another order than they were typed.
    Run(Vec<OsString>),
    /// Print this message, and run nothing.
    Mistake(String),
    /// Print this help, and run nothing.
    Help(&'static str),
}

/// Interprets `args`. `boltfs` is the definition of the command line.
pub fn interpret(args: &[OsString], boltfs: &Command) -> Meaning {
    if let Some(args) = aliases::expand_generate(args) {
        return Meaning::Run(args);
    }
    let operands = operand_indices(args, boltfs);
    let Some(&first) = operands.first() else {
        return match args.last() {
            Some(last) if last == "--" => missing_command_mistake(),
            _ => Meaning::Run(args.to_owned()),
        };
    };
    let (before, rest) = args.split_at(first);
    let Some((word, rest)) = rest.split_first() else {
        return Meaning::Run(args.to_owned());
    };
    if let Some(command) = boltfs.find_subcommand(word) {
        if !before.is_empty() {
            // After options, the word may be a database that is named like a command.
            if exists(word) {
                return Meaning::Run(args.to_owned());
            }
            return move_options_after_command(before, command, rest, boltfs);
        }
        // With a database, `-h` means what it does in ls(1) and grep(1).
        if (word == "ls" || word == "grep") && asks_for_help(command, rest) {
            return Meaning::Run(vec![word.clone(), "--help".into()]);
        }
        return detect_joined_path(command, rest)
            .or_else(|| describe_as_get(command, rest))
            .unwrap_or(Meaning::Run(args.to_owned()));
    }

    if args.last().is_some_and(|last| last == "--") {
        return missing_command_mistake();
    }
    let has_create = args.iter().any(|arg| arg == "--create");
    let correction = match word.to_str() {
        Some(_) if has_create => None,
        Some(text) if may_be_command(text) && !exists(word) => {
            interpret_unknown_word(text, before, rest, boltfs)
        }
        _ => detect_swapped_operands(args, &operands, boltfs)
            .or_else(|| detect_missing_operand(args, &operands)),
    };
    correction.unwrap_or(Meaning::Run(args.to_owned()))
}

/// Detects a database without a mount point, or a mount point without a database.
fn detect_missing_operand(args: &[OsString], operands: &[usize]) -> Option<Meaning> {
    const NEEDS_NO_MOUNT_POINT: [&str; 6] = ["--", "--shell", "-h", "--help", "-V", "--version"];
    let &[index] = operands else {
        return None;
    };
    let operand = args.get(index)?;
    let path = Path::new(operand);
    let needs_no_mount_point = |arg: &OsString| {
        NEEDS_NO_MOUNT_POINT.iter().any(|word| arg == word)
            || arg.as_encoded_bytes().starts_with(b"--edit=")
    };
    if args.iter().any(needs_no_mount_point) {
        return None;
    }
    let shown = operand.maybe_quote();
    if is_database(path) {
        return Some(Meaning::Mistake(format!(
            "the mount point is missing: mkdir -p mnt && boltfs {} mnt. Or open a shell in it: \
             boltfs {shown} --shell; or list it: boltfs ls {shown}",
            shell_join(args)
        )));
    }
    if !path.is_dir() {
        return None;
    }
    Some(Meaning::Mistake(if path.join(".boltfs").exists() {
        format!("{shown} already holds a database; see its state: boltfs status {shown}")
    } else {
        let help = see_help("");
        format!("{shown} is a directory, and the database before it is missing. {help}")
    }))
}

/// Returns true if `args` have `-h` and no operand.
fn asks_for_help(command: &Command, args: &[OsString]) -> bool {
    args.iter().any(|arg| arg == "-h") && operand_indices(args, command).is_empty()
}

/// Detects `boltfs cat DB/KEY`, with a slash instead of a space.
fn detect_joined_path(command: &Command, rest: &[OsString]) -> Option<Meaning> {
    let name = command.get_name();
    if !["ls", "cat", "put", "mv", "rm"].contains(&name) {
        return None;
    }
    let operands = operand_indices(rest, command);
    let first = *operands.first()?;
    let path = Path::new(rest.get(first)?);
    let database = path.ancestors().skip(1).find(|above| above.is_file())?;
    let mut corrected = rest.to_owned();
    for at in operands {
        let typed = rest.get(at)?;
        if let Ok(inside) = Path::new(typed).strip_prefix(database) {
            // `strip_prefix` drops a trailing slash, which `join` restores.
            let inside = if requires_bucket(typed) { inside.join("") } else { inside.into() };
            *corrected.get_mut(at)? = inside.into();
        }
    }
    corrected.insert(first, database.into());
    Some(Meaning::Mistake(format!(
        "{} is a file; put a space before the path inside it. {}",
        database.maybe_quote(),
        suggest_line_or_help(command, &corrected)
    )))
}

/// Returns a sentence that suggests `command` with `args`, or its help if they do not fit it.
fn suggest_line_or_help(command: &Command, args: &[OsString]) -> String {
    let name = command.get_name();
    let line: Vec<_> = [name.into()].into_iter().chain(args.to_owned()).collect();
    let program = [OsString::from("boltfs")];
    match definition().try_get_matches_from(program.iter().chain(&line)) {
        Err(e) if e.use_stderr() => see_help(name),
        _ => format!("Try: boltfs {}", shell_join(&line)),
    }
}

/// Rewrites `boltfs etcd describe DB …` to `boltfs etcd get DB describe …`, which prints the
/// command that runs kubectl.
fn describe_as_get(command: &Command, rest: &[OsString]) -> Option<Meaning> {
    let (verb, rest) = rest.split_first()?;
    if verb != "describe" {
        return None;
    }
    let get = command.find_subcommand("get")?;
    let database_index = *operand_indices(rest, get).first()?;
    let mut args = rest.to_owned();
    args.insert(database_index + 1, verb.clone());
    args.splice(..0, [command.get_name(), "get"].map(OsString::from));
    Some(Meaning::Run(args))
}

/// Returns the indices of the operands among `args`, up to a `--`.
pub fn operand_indices(args: &[OsString], command: &Command) -> Vec<usize> {
    let mut operands = Vec::new();
    let mut args = args.iter().enumerate();
    while let Some((index, arg)) = args.next() {
        match arg.to_str() {
            Some("--") => break,
            Some(option) if option.starts_with('-') && option.len() > 1 => {
                if takes_next_argument(option, command) {
                    args.next();
                }
            }
            _ => operands.push(index),
        }
    }
    operands
}

/// Returns true if the next argument is the value of this option.
fn takes_next_argument(option: &str, command: &Command) -> bool {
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

fn long_option<'a>(long: &str, command: &'a Command) -> Option<&'a Arg> {
    let name = long.split('=').next();
    command.get_arguments().find(|arg| arg.get_long() == name)
}

fn short_option(letter: char, command: &Command) -> Option<&Arg> {
    command.get_arguments().find(|arg| arg.get_short() == Some(letter))
}

fn takes_value(arg: &Arg) -> bool {
    arg.get_action().takes_values()
}

/// Moves options from before a command to after its name, if the command has them.
fn move_options_after_command(
    before: &[OsString],
    command: &Command,
    rest: &[OsString],
    boltfs: &Command,
) -> Meaning {
    let name = command.get_name();
    if before.iter().any(|arg| arg == "-h" || arg == "--help") {
        return Meaning::Run(vec![name.into(), "--help".into()]);
    }
    match before.iter().find(|arg| !is_known_option(arg, command, boltfs)) {
        None if name != "grep" => Meaning::Run([&[name.into()], before, rest].concat()),
        None => {
            let moved: Vec<_> = before.iter().flat_map(spell_out_verbose).collect();
            Meaning::Run([&[name.into()], &moved[..], rest].concat())
        }
        // Do not suggest the line without the option: it could do what the option should prevent.
        Some(option) => Meaning::Mistake(format!(
            "`boltfs {name}` has no option {}, which is for a mount. {}",
            option.maybe_quote(),
            see_help(name)
        )),
    }
}

/// Replaces `-v` and `-vv` by `--verbose`: after `grep`, `-v` inverts the match.
fn spell_out_verbose(arg: &OsString) -> Vec<OsString> {
    match arg.to_str() {
        Some("-v") => vec!["--verbose".into()],
        Some("-vv") => vec!["--verbose".into(); 2],
        _ => vec![arg.clone()],
    }
}

/// Returns true if `command` has this option. Also returns true for an operand, which is the value
/// of the preceding option.
fn is_known_option(arg: &OsStr, command: &Command, boltfs: &Command) -> bool {
    let is_global = |arg: Option<&Arg>| arg.is_some_and(Arg::is_global_set);
    let Some(option) = arg.to_str().filter(|arg| arg.starts_with('-')) else {
        return true;
    };
    match option.strip_prefix("--") {
        Some(long) => long_option(long, command).is_some() || is_global(long_option(long, boltfs)),
        None => option.chars().skip(1).all(|letter| {
            short_option(letter, command).is_some() || is_global(short_option(letter, boltfs))
        }),
    }
}

fn missing_command_mistake() -> Meaning {
    Meaning::Mistake("no command after --: is a variable empty?".to_owned())
}

/// Handles a first operand that is neither a file nor a command.
fn interpret_unknown_word(
    word: &str,
    before: &[OsString],
    rest: &[OsString],
    boltfs: &Command,
) -> Option<Meaning> {
    match word {
        "help" => {
            let command = rest.first().cloned();
            let help: Vec<_> = command.into_iter().chain(["--help".into()]).collect();
            return Some(interpret(&help, boltfs));
        }
        "edit" if rest.iter().any(|arg| arg == "-h" || arg == "--help") => {
            return Some(Meaning::Help(aliases::EDIT_HELP));
        }
        "version" => return Some(Meaning::Run(vec!["--version".into()])),
        _ => {}
    }
    let other_args = [before, rest].concat();
    if let Some(args) = aliases::expand(word, &other_args, &operand_indices(&other_args, boltfs)) {
        return Some(interpret(&args, boltfs));
    }
    let advice = match aliases::suggestion(word, &other_args) {
        Some(suggestion) => suggestion,
        None => {
            let command = closest_command(word, boltfs)?;
            suggest_line_or_help(command, &other_args)
        }
    };
    Some(Meaning::Mistake(format!("{word} is neither a file nor a command. {advice}")))
}

/// Detects a mount point before the database, or a command after it.
fn detect_swapped_operands(
    args: &[OsString],
    operands: &[usize],
    boltfs: &Command,
) -> Option<Meaning> {
    let &[first_index, second_index, ..] = operands else {
        return None;
    };
    let first = args.get(first_index)?;
    let second = args.get(second_index)?;
    if let Some(command) = boltfs.find_subcommand(second)
        && !exists(second)
        && Path::new(first).is_file()
    {
        let mut other_args = args.to_owned();
        other_args.remove(second_index);
        let advice = suggest_line_or_help(command, &other_args);
        return Some(Meaning::Mistake(format!("the command comes first. {advice}")));
    }
    if !Path::new(first).is_dir() || !Path::new(second).is_file() {
        return None;
    }
    let mut corrected = args.to_owned();
    corrected.swap(first_index, second_index);
    Some(Meaning::Mistake(format!(
        "{} is a directory, and {} is a file; the database comes first: boltfs {}",
        first.maybe_quote(),
        second.maybe_quote(),
        shell_join(&corrected)
    )))
}

fn exists(path: &OsStr) -> bool {
    Path::new(path).symlink_metadata().is_ok()
}

/// Returns true if `word` could be meant as a command: file names usually contain `.` or `/`.
fn may_be_command(word: &str) -> bool {
    !word.contains(['/', '.'])
}

/// Joins arguments into a shell-quoted command line.
pub fn shell_join(args: &[OsString]) -> String {
    let words: Vec<_> = args.iter().map(|arg| arg.maybe_quote().to_string()).collect();
    words.join(" ")
}

/// The kinds of typos, the likeliest first: "stauts" and "staus" mean status, not stats.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Typo {
    SwappedLetters,
    MissingLetter,
    WrongOrExtraLetter,
}

/// Returns the command that `word` is a single typo away from. A larger difference suggests
/// another word: "compare" is not "compact".
fn closest_command<'a>(word: &str, boltfs: &'a Command) -> Option<&'a Command> {
    let sort_letters = |word: &str| {
        let mut letters = word.as_bytes().to_vec();
        letters.sort_unstable();
        letters
    };
    let bytes = word.as_bytes().to_vec();
    let classify = |name: &str| match strsim::generic_levenshtein(&bytes, &name.as_bytes().to_vec())
    {
        2 if sort_letters(name) == sort_letters(word) => Some(Typo::SwappedLetters),
        1 if word.len() < name.len() => Some(Typo::MissingLetter),
        // One wrong letter makes a short word another one: "ln" is not "ls".
        1 if word.len() > 3 => Some(Typo::WrongOrExtraLetter),
        _ => None,
    };
    let (_, command) = boltfs
        .get_subcommands()
        .filter_map(|command| classify(command.get_name()).map(|typo| (typo, command)))
        .min_by_key(|&(typo, _)| typo)?;
    Some(command)
}

#[cfg(test)]
mod tests;
