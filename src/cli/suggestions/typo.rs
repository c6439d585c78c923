//! Finds the command that a mistyped word stands for, and tells whether it is safe to guess.

use std::ffi::OsString;

use clap::Command;

/// The commands that change no existing database, whatever their arguments are.
#[rustfmt::skip]
const READING_COMMANDS: &[&str] = &[
    "ls", "tree", "cat", "grep", "query", "diff", "stats", "du", "info", "status", "journal", "check",
    "buckets", "keys", "get", "name", "key", "value", "generate",
    "create", "export", "dump", "snapshot", "redact", "salvage",
    "etcd status", "etcd get", "etcd shell", "etcd log", "etcd du", "etcd decode", "etcd encode",
];

/// Returns true if `command` can change a database. `args` start with its subcommand, if it has any.
pub(super) fn may_change_database(command: &Command, args: &[OsString]) -> bool {
    let name = match args.first().and_then(|word| command.find_subcommand(word)) {
        Some(inner) => format!("{} {}", command.get_name(), inner.get_name()),
        None => command.get_name().to_owned(),
    };
    !READING_COMMANDS.contains(&name.as_str())
}

/// The kinds of typos, the likeliest first: "stauts" and "staus" mean status, not stats.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Typo {
    SwappedLetters,
    MissingLetter,
    WrongOrExtraLetter,
}

impl Typo {
    /// Returns the single typo that turns `name` into `word`. A larger difference suggests another
    /// word: "compare" is not "compact".
    fn between(word: &str, name: &str) -> Option<Typo> {
        match strsim::generic_levenshtein(&word.as_bytes().to_vec(), &name.as_bytes().to_vec()) {
            2 if sorted_letters(name) == sorted_letters(word) => Some(Typo::SwappedLetters),
            1 if word.len() < name.len() => Some(Typo::MissingLetter),
            // One wrong letter makes a short word another one: "ln" is not "ls".
            1 if word.len() > 3 => Some(Typo::WrongOrExtraLetter),
            _ => None,
        }
    }
}

fn sorted_letters(word: &str) -> Vec<u8> {
    let mut letters = word.as_bytes().to_vec();
    letters.sort_unstable();
    letters
}

/// Returns the command that `word` is the likeliest typo of.
pub(super) fn closest_command<'a>(word: &str, boltfs: &'a Command) -> Option<&'a Command> {
    let (_, command) = boltfs
        .get_subcommands()
        .filter_map(|command| Some((Typo::between(word, command.get_name())?, command)))
        .min_by_key(|&(typo, _)| typo)?;
    Some(command)
}
