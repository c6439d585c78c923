//! Finds the command that a mistyped word stands for.

use clap::Command;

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
