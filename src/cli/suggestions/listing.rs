//! The commands that do what `ls --prefix` and `tree -L` ask for. Neither option exists.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::Command;

use super::options::operand_indices;
use crate::cli::aliases::{inspect, is_database};
use crate::cli::help::definition;
use crate::fs::program::TREE;
use crate::host::command_line::CommandLine;
use crate::host::terminal::message::Note;
use crate::ops::direct::path::{path_components, resolve_etcd_key};
use crate::value::name::{self, Parent};
use crate::value::time_name;

/// The parts of a command line with a guessed option.
struct GuessedListing {
    database: OsString,
    /// The only other operand.
    path: Option<String>,
    /// The value of the guessed option.
    value: Option<String>,
    /// The other options, with their values.
    options: Vec<OsString>,
}

/// Returns the hint for `args`, which the argument parser has refused.
pub(super) fn hint(args: &[OsString]) -> Option<Note> {
    let (word, rest) = args.split_first()?;
    let boltfs = definition();
    let ls = boltfs.find_subcommand("ls")?;
    match word.to_str()? {
        "ls" => GuessedListing::parse(rest, "--prefix", ls)?.prefix_hint(ls),
        "tree" => GuessedListing::parse(rest, "-L", ls)?.depth_hint(ls),
        _ => None,
    }
}

impl GuessedListing {
    /// Parses `args`, if they have the option `guessed`. As in etcdctl, it may lack a value.
    fn parse(args: &[OsString], guessed: &str, ls: &Command) -> Option<GuessedListing> {
        let at = args.iter().position(|arg| arg.to_string_lossy().starts_with(guessed))?;
        let mut args = args.to_owned();
        let option = args.remove(at);
        let attached = option.to_str()?.strip_prefix(guessed)?;
        let is_value = |next: &OsString| {
            !next.as_encoded_bytes().starts_with(b"-") && !is_database(Path::new(next))
        };
        let value = if !attached.is_empty() {
            Some(attached.strip_prefix('=').unwrap_or(attached).to_owned())
        } else if args.get(at).is_some_and(is_value) {
            Some(args.remove(at).into_string().ok()?)
        } else {
            None
        };
        let (database, path) = match operand_indices(&args, ls)[..] {
            [database] => (database, None),
            [database, path] => (database, Some(args.remove(path).into_string().ok()?)),
            _ => return None,
        };
        Some(GuessedListing { database: args.remove(database), path, value, options: args })
    }

    /// Returns the `ls` with a glob in place of the prefix.
    fn prefix_hint(&self, ls: &Command) -> Option<Note> {
        let start = match (&self.path, &self.value) {
            (Some(bucket), Some(prefix)) => {
                let bucket = bucket.trim_end_matches('/');
                // A slash separates names in an etcd key, and is escaped in any other key.
                if bucket.starts_with('/') || Path::new(bucket).starts_with(TREE) {
                    format!("{bucket}/{}", prefix.trim_start_matches('/'))
                } else {
                    format!("{bucket}/{}", String::from_utf8_lossy(&key_name(prefix.as_bytes())))
                }
            }
            (Some(path), None) | (None, Some(path)) => path.clone(),
            (None, None) => return None,
        };
        let glob = format!("{}*", glob::Pattern::escape(&start));
        // `-d` conflicts with the user's `-R` or `-d`.
        let command = self
            .command(&["-d"], Some(&glob), ls)
            .or_else(|| self.command(&[], Some(&glob), ls))?;
        Some(Note::hint("to list the names with that prefix").run(command))
    }

    /// Returns a plain `ls`, or `ls -R` with a filter on the number of names in a path.
    fn depth_hint(mut self, ls: &Command) -> Option<Note> {
        let levels: u8 = self.value.as_ref()?.parse().ok().filter(|&levels| levels > 0)?;
        let typed = OsStr::new(self.path.as_deref().unwrap_or_default());
        // `ls` prints an etcd key below `.etcd`.
        let printed =
            inspect(Path::new(&self.database), |store| Some(resolve_etcd_key(store, typed)));
        let above = path_components(printed.as_deref().unwrap_or(typed)).len();
        let parents = above + usize::from(levels) - 1;
        // In tree(1), `-d` lists only directories.
        let only_buckets = self.options.extract_if(.., |option| option == "-d").count() > 0;
        let hint = Note::hint("to list the paths down to that level");
        if levels == 1 && !only_buckets {
            return Some(hint.run(self.command(&[], self.path.as_deref(), ls)?));
        }
        let end = if only_buckets { "/" } else { "/?" };
        // The filter would count the slashes in values.
        self.options.retain(|option| option != "--json");
        let list = self.command(&["-R"], self.path.as_deref(), ls)?;
        let line = format!("{list} | grep -E '^([^/]+/){{0,{parents}}}[^/]+{end}$'");
        Some(hint.run(line))
    }

    /// Returns `ls` with `flags` and the user's options, if the argument parser accepts that.
    fn command(&self, flags: &[&str], path: Option<&str>, ls: &Command) -> Option<CommandLine> {
        let mut args = vec![OsString::from("ls")];
        args.extend(flags.iter().map(OsString::from));
        args.extend(self.options.iter().cloned());
        args.push(self.database.clone());
        args.extend(path.map(OsString::from));
        ls.clone().try_get_matches_from(&args).ok()?;
        Some(CommandLine::of_args(args))
    }
}

/// Encodes a typed key as a file name of a mount, unless it already is a valid one. Users of other
/// programs are used to typing a key as it is stored.
fn key_name(typed: &[u8]) -> Vec<u8> {
    if name::decode(typed, Parent::Other).is_ok() || time_name::key(typed).is_some() {
        typed.to_vec()
    } else {
        name::encode(typed, Parent::Other)
    }
}
