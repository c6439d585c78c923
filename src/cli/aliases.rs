//! Aliases: unambiguous words that are rewritten to a real command.

use std::ffi::OsString;
use std::path::Path;

use super::guesses;

/// The help of the alias `edit`.
pub const EDIT_HELP: &str = "\
Edit one value in $EDITOR (default: vi)

Opens the value as a mount shows it, and commits when the editor exits with 0. After a typo, offers
to open the editor again. Needs no mount, and takes the flags of one, such as --dry-run, --raw,
--values json and --strict. --recover continues with an edit that was kept in the journal.

Usage: boltfs edit [FLAGS] <DB> <PATH>

Arguments:
  <DB>    Database file, etcd snapshot or etcd data directory
  <PATH>  The key: BUCKET/KEY, or an etcd key with its leading slash

Example: boltfs edit db members/dd212e7b59732e04
";

/// Rewrites the released spelling `--generate man|bash|zsh|fish` to the `generate` command.
pub fn expand_generate(args: &[OsString]) -> Option<Vec<OsString>> {
    let suffix = args.first()?.to_str()?.strip_prefix("--generate")?;
    let kind = if suffix.is_empty() {
        args.get(1)?.to_str()?
    } else {
        suffix.strip_prefix('=')?
    };
    let words = match kind {
        "man" => vec!["generate", "man"],
        shell => vec!["generate", "completions", shell],
    };
    Some(words.into_iter().map(OsString::from).collect())
}

/// Returns the command line that the alias `word` stands for, or `None` if `word` is not an alias
/// or is ambiguous here. `args` are the other arguments, and `operands` the indices of their operands.
pub fn expand(word: &str, args: &[OsString], operands: &[usize]) -> Option<Vec<OsString>> {
    let is_database = operands
        .first()
        .is_some_and(|&at| guesses::is_database(Path::new(&args[at])));
    let surround = |leading: &[&str], trailing: &[&str]| {
        let mut line: Vec<_> = leading.iter().map(OsString::from).collect();
        line.extend(args.iter().cloned());
        line.extend(trailing.iter().map(OsString::from));
        Some(line)
    };
    match (word, operands) {
        ("mount", []) => surround(&["status"], &[]),
        ("mount" | "open", _) => surround(&[], &[]),
        ("sh" | "shell", [_]) if is_database => surround(&[], &["--shell"]),
        ("backup", [_, _]) if is_database => surround(&["snapshot"], &[]),
        ("edit" | "vi" | "vim", &[_, key]) if is_database => {
            let mut line = args.to_vec();
            line[key] = "--edit=".into();
            line[key].push(&args[key]);
            Some(line)
        }
        _ => None,
    }
}
