//! Aliases: unambiguous words that are rewritten to a real command.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use super::guesses;

/// The help of the alias `edit`.
pub const EDIT_HELP: &str = "\
Edit one value in $EDITOR (default: vi)

Mounts DB, opens the key as a mount shows it, and commits when the editor exits with 0. Takes the
flags of a mount, such as --dry-run, --raw and --strict. Give a value as --flag=VALUE.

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
/// or is ambiguous here. `before` and `rest` are the arguments around `word`.
pub fn expand(word: &str, before: &[OsString], rest: &[OsString]) -> Option<Vec<OsString>> {
    let is_option = |arg: &&OsString| arg.as_encoded_bytes().starts_with(b"-");
    let operands: Vec<_> = rest.iter().filter(|arg| !is_option(arg)).collect();
    let is_database = operands
        .first()
        .is_some_and(|file| guesses::is_database(Path::new(file)));
    let surround = |leading: &[&str], trailing: &[&str]| {
        let mut line: Vec<_> = leading.iter().map(OsString::from).collect();
        line.extend(before.iter().chain(rest).cloned());
        line.extend(trailing.iter().map(OsString::from));
        Some(line)
    };
    match (word, &operands[..]) {
        ("mount", []) => surround(&["status"], &[]),
        ("mount" | "open", _) => surround(&[], &[]),
        ("sh" | "shell", [_]) if is_database => surround(&[], &["--shell"]),
        ("backup", [_, _]) if is_database => surround(&["snapshot"], &[]),
        ("edit" | "vi" | "vim", [database, key]) if is_database => {
            let editor = "exec ${EDITOR:-vi} \"$BOLTFS_MOUNT/$0\"";
            let mut line = before.to_vec();
            line.extend(rest.iter().filter(is_option).cloned());
            line.push(OsString::from(database));
            line.extend(["--", "/bin/sh", "-c", editor].map(OsString::from));
            // The argument after the script is its `$0`.
            line.push(path_in_mount(key));
            Some(line)
        }
        _ => None,
    }
}

/// Returns the path of `key` in a mount. A key with a leading slash is an etcd key.
fn path_in_mount(key: &OsStr) -> OsString {
    let is_etcd_key = key.as_encoded_bytes().starts_with(b"/");
    let mut path = OsString::from(if is_etcd_key { ".etcd" } else { "" });
    path.push(key);
    path
}
