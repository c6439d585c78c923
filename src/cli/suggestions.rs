//! "Did you mean" handling for command lines that clap would misread: options before a command,
//! commands of other programs, typos, a mount point before its database.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::{Arg, Command};
use os_display::Quotable;

use super::aliases;

/// The interpretation of a command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Meaning {
    /// Run with these arguments. They may be in another order than they were typed.
    Run(Vec<OsString>),
    /// Print this message, and run nothing.
    Mistake(String),
}

/// The placeholder for the database in a suggestion, if none was given.
const DB: &str = "DB";

/// Words that users may type for a boltfs command, each with the suggestion. `…` stands for the
/// rest of the line.
const COMMANDS: &[(&str, &str)] = &[
    ("save", "boltfs umount …"),
    ("stop", "boltfs umount …"),
    ("abort", "boltfs umount --discard …"),
    ("undo", "boltfs discard …"),
    ("revert", "boltfs discard …"),
    ("recover", "boltfs --recover …"),
    ("restore", "boltfs etcd restore …"),
    ("import", "boltfs apply …"),
    ("create", "boltfs --create …"),
    ("pending", "boltfs status …"),
    ("verify", "boltfs check …"),
    ("fsck", "boltfs check …"),
    ("defrag", "boltfs compact …"),
    ("shrink", "boltfs compact …"),
    ("rescue", "boltfs salvage …"),
    ("undelete", "boltfs salvage …"),
    ("copy", "boltfs snapshot …"),
    ("backup", "boltfs snapshot …"),
    ("sh", "boltfs --shell …"),
    ("shell", "boltfs --shell …"),
    ("info", "boltfs stats …"),
    ("pages", "boltfs stats …"),
    ("du", "boltfs stats …"),
    ("completions", "boltfs generate completions …"),
    ("completion", "boltfs generate completions …"),
    ("man", "boltfs generate man"),
];

/// Commands of other programs, including bbolt: the words, their purpose, and the boltfs
/// equivalent. `{db}`, `{path}` and `{key}` are replaced by the user's arguments.
const OTHERS: &[(&[&str], &str, &str)] = &[
    (
        &["list", "dir", "keys", "buckets"],
        "list it",
        "boltfs ls {db} {path}",
    ),
    (&["tree"], "list all of it", "boltfs ls -R {db} {path}"),
    (
        &["get", "read", "show", "print"],
        "read a key",
        "boltfs cat {db} {key}",
    ),
    (
        &["dump", "export"],
        "print all of it",
        "boltfs ls -R --json {db} {path}",
    ),
    (
        &["grep", "find", "search"],
        "search it, mount it",
        "boltfs -r {db} mnt && grep -ra WORD mnt",
    ),
    (
        &["set", "write", "touch"],
        "write a key",
        "boltfs put {db} {key}",
    ),
    (
        &["mkdir"],
        "create a bucket, mount it",
        "boltfs {db} mnt && mkdir mnt/{path} && boltfs umount mnt",
    ),
    (
        &["cp"],
        "copy a key, mount it",
        "boltfs {db} mnt && cp mnt/FROM mnt/TO && boltfs umount mnt",
    ),
    (
        &["edit", "vi", "vim"],
        "edit a key, mount it",
        "boltfs {db} mnt && vi mnt/{key} && boltfs umount mnt",
    ),
    (
        &["rollback"],
        "go back to the state before the last commit, if it is still there",
        "boltfs repair --meta N {db}, where N is 0 or 1; look first: boltfs -r --meta N {db} mnt",
    ),
    (
        &["del", "delete", "remove"],
        "remove a key",
        "boltfs rm {db} {key}",
    ),
];

/// Interprets `args`. `boltfs` is the definition of the command line.
pub fn meaning(args: &[OsString], boltfs: &Command) -> Meaning {
    if let Some(args) = aliases::generate(args) {
        return Meaning::Run(args);
    }
    let line = Line::of(args, boltfs);
    let Some(first) = line.operands.first().copied() else {
        return match args.last() {
            Some(last) if last == "--" => no_command(),
            _ => Meaning::Run(args.to_owned()),
        };
    };
    let (before, rest) = args.split_at(first);
    let Some((word, rest)) = rest.split_first() else {
        return Meaning::Run(args.to_owned());
    };
    if let Some(command) = boltfs.find_subcommand(word) {
        return match before {
            [] => joined(word, rest)
                .or_else(|| described(command, rest))
                .unwrap_or(Meaning::Run(args.to_owned())),
            // With options it may be a database of that name.
            _ if exists(word) => Meaning::Run(args.to_owned()),
            _ => moved_behind(before, command, rest, boltfs),
        };
    }
    if args.last().is_some_and(|last| last == "--") {
        return no_command();
    }
    let creates = args.iter().any(|arg| arg == "--create");
    match word.to_str() {
        Some(_) if creates => Meaning::Run(args.to_owned()),
        Some(text) if is_plain(text) && !exists(word) => {
            unknown_word(text, before, rest, boltfs).unwrap_or(Meaning::Run(args.to_owned()))
        }
        _ => swapped(args, &line, boltfs)
            .or_else(|| one_of_two(args, &line))
            .unwrap_or(Meaning::Run(args.to_owned())),
    }
}

/// Detects a database without a mount point, or a mount point without a database.
fn one_of_two(args: &[OsString], line: &Line) -> Option<Meaning> {
    const WITHOUT: [&str; 6] = ["--", "--shell", "-h", "--help", "-V", "--version"];
    let &[only] = line.operands.as_slice() else {
        return None;
    };
    let only = args.get(only)?;
    let path = Path::new(only);
    if args
        .iter()
        .any(|arg| WITHOUT.iter().any(|word| arg == word))
    {
        return None;
    }
    let shown = only.maybe_quote();
    if path.is_file() {
        return Some(Meaning::Mistake(format!(
            "the mount point is missing: mkdir mnt && boltfs {} mnt. Or open a shell in it: \
             boltfs {shown} --shell; or list it: boltfs ls {shown}",
            typed(args)
        )));
    }
    let of_etcd = path.join("member/snap/db");
    Some(Meaning::Mistake(match () {
        () if !path.is_dir() => return None,
        () if path.join(".boltfs").exists() => {
            format!("{shown} already holds a database; see its state: boltfs status {shown}")
        }
        () if of_etcd.is_file() => format!(
            "{shown} is an etcd data directory; add a mount point: boltfs {} MOUNTPOINT",
            of_etcd.maybe_quote()
        ),
        () => format!(
            "{shown} is a directory, and the database is missing: boltfs DB {}",
            typed(args)
        ),
    }))
}

/// Detects `boltfs cat DB/KEY`, with a slash instead of a space.
fn joined(command: &OsStr, rest: &[OsString]) -> Option<Meaning> {
    const COMMANDS: [&str; 5] = ["ls", "cat", "put", "mv", "rm"];
    if !COMMANDS.iter().any(|word| command == *word) {
        return None;
    }
    let at = rest.iter().position(|arg| !is_option(arg))?;
    let path = Path::new(rest.get(at)?);
    let database = path.ancestors().skip(1).find(|above| above.is_file())?;
    let inside = path.strip_prefix(database).ok()?;
    let mut right = rest.to_owned();
    right.splice(
        at..=at,
        [database, inside].map(|part| part.as_os_str().to_owned()),
    );
    Some(Meaning::Mistake(format!(
        "{} is a file; put a space before the path inside it: boltfs {} {}",
        database.maybe_quote(),
        command.maybe_quote(),
        typed(&right)
    )))
}

/// Rewrites `boltfs etcd describe DB …` to `boltfs etcd get DB describe …`, which prints the
/// command that runs kubectl.
fn described(command: &Command, rest: &[OsString]) -> Option<Meaning> {
    let (verb, rest) = rest.split_first().filter(|(verb, _)| *verb == "describe")?;
    let get = command.find_subcommand("get")?;
    let database = *Line::of(rest, get).operands.first()?;
    let mut args = rest.to_owned();
    args.insert(database + 1, verb.clone());
    args.splice(..0, [command.get_name(), "get"].map(OsString::from));
    Some(Meaning::Run(args))
}

/// The indices of the operands among the arguments, up to a `--`.
struct Line {
    operands: Vec<usize>,
}

impl Line {
    fn of(args: &[OsString], command: &Command) -> Line {
        let mut operands = Vec::new();
        let mut of_option = false;
        for (at, arg) in args.iter().enumerate() {
            match arg.to_str() {
                _ if of_option => of_option = false,
                Some("--") => break,
                Some(option) if option.starts_with('-') && option.len() > 1 => {
                    of_option = wants_next(option, command);
                }
                _ => operands.push(at),
            }
        }
        Line { operands }
    }
}

/// Returns true if the next argument is the value of this option.
fn wants_next(option: &str, command: &Command) -> bool {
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
    let is_it = |arg: &&Arg| arg.get_short() == Some(letter);
    command.get_arguments().find(is_it)
}

fn takes_value(arg: &Arg) -> bool {
    arg.get_action().takes_values()
}

/// Moves options from before a command to after its name, if the command has them.
fn moved_behind(
    before: &[OsString],
    command: &Command,
    rest: &[OsString],
    boltfs: &Command,
) -> Meaning {
    let name = command.get_name();
    let line = |options: &[OsString]| -> Vec<OsString> {
        let name = std::iter::once(OsString::from(name));
        name.chain(options.iter().chain(rest).cloned()).collect()
    };
    if before.iter().any(|arg| arg == "-h" || arg == "--help") {
        return Meaning::Run(vec![name.into(), "--help".into()]);
    }
    match before.iter().find(|arg| !is_known(arg, command, boltfs)) {
        None => Meaning::Run(line(before)),
        Some(option) => Meaning::Mistake(format!(
            "`boltfs {name}` has no option {}, which is for a mount; did you mean `boltfs {}`?",
            option.maybe_quote(),
            typed(&line(&[]))
        )),
    }
}

/// Returns true if `command` has this option. Also returns true for an operand, which is the value
/// of the preceding option.
fn is_known(arg: &OsStr, command: &Command, boltfs: &Command) -> bool {
    let everywhere = |arg: Option<&Arg>| arg.is_some_and(Arg::is_global_set);
    let Some(option) = arg.to_str().filter(|arg| arg.starts_with('-')) else {
        return true;
    };
    match option.strip_prefix("--") {
        Some(long) => long_option(long, command).is_some() || everywhere(long_option(long, boltfs)),
        None => option.chars().skip(1).all(|letter| {
            short_option(letter, command).is_some() || everywhere(short_option(letter, boltfs))
        }),
    }
}

fn no_command() -> Meaning {
    Meaning::Mistake("no command after --: is a variable empty?".to_owned())
}

/// Handles a first operand that is neither a file nor a command.
fn unknown_word(
    word: &str,
    before: &[OsString],
    rest: &[OsString],
    boltfs: &Command,
) -> Option<Meaning> {
    match word {
        "help" => {
            let command = rest.first().cloned();
            let help = command.into_iter().chain([OsString::from("--help")]);
            return Some(Meaning::Run(help.collect()));
        }
        "version" => return Some(Meaning::Run(vec!["--version".into()])),
        _ => {}
    }
    if let Some(args) = aliases::line(word, before, rest) {
        return Some(meaning(&args, boltfs));
    }
    let neither = format!("{word} is neither a file nor a command");
    let other = match word {
        // A database file has no pending edits, so the user wants to undo a commit.
        "undo" | "revert" if rest.iter().any(|arg| Path::new(arg).is_file()) => "rollback",
        word => word,
    };
    if let Some(&(_, what, line)) = OTHERS.iter().find(|(words, ..)| words.contains(&other)) {
        let line = filled(line, rest);
        return Some(Meaning::Mistake(format!("{neither}. To {what}: {line}")));
    }
    let line = match COMMANDS.iter().find(|(typed, _)| *typed == word) {
        Some((_, line)) => (*line).to_owned(),
        None => format!("boltfs {} …", closest(word, boltfs)?),
    };
    let others: Vec<_> = before.iter().chain(rest).cloned().collect();
    let line = line.replace('…', &typed(&others));
    Some(Meaning::Mistake(format!(
        "{neither}; did you mean `{}`?",
        line.trim_end()
    )))
}

/// Fills a line of [`OTHERS`] with the database, buckets and key that were given.
fn filled(line: &str, rest: &[OsString]) -> String {
    let mut operands: Vec<_> = rest.iter().filter(|arg| !is_option(arg)).collect();
    // grep(1) takes the pattern before the file.
    let is_file = |arg: &&OsString| Path::new(arg).is_file();
    let at = operands.iter().position(is_file).unwrap_or(0);
    let database = (at < operands.len()).then(|| operands.remove(at));
    let database = database.map_or(OsStr::new(DB), OsString::as_os_str);
    // Other programs take the bucket and the key as two words.
    let below: Vec<_> = operands.iter().map(|arg| arg.to_string_lossy()).collect();
    let below = below.join("/");
    let below = below.maybe_quote().to_string();
    let (path, key) = match operands.is_empty() {
        true => ("", "BUCKET/KEY"),
        false => (&*below, &*below),
    };
    let line = line.replace("{db}", &database.maybe_quote().to_string());
    let line = line.replace("{path}", path).replace("{key}", key);
    line.trim_end().to_owned()
}

/// Detects a mount point before the database, or a command after it.
fn swapped(args: &[OsString], line: &Line, boltfs: &Command) -> Option<Meaning> {
    let &[one, two, ..] = line.operands.as_slice() else {
        return None;
    };
    let (point, db) = (args.get(one)?, args.get(two)?);
    if Path::new(point).is_file() && boltfs.find_subcommand(db).is_some() && !exists(db) {
        let mut right = args.to_owned();
        let command = right.remove(two);
        right.insert(0, command);
        return Some(Meaning::Mistake(format!(
            "the command comes first: boltfs {}",
            typed(&right)
        )));
    }
    if !Path::new(point).is_dir() || !Path::new(db).is_file() {
        return None;
    }
    let mut right = args.to_owned();
    right.swap(one, two);
    Some(Meaning::Mistake(format!(
        "{} is a directory, and {} is a file; the database comes first: boltfs {}",
        point.maybe_quote(),
        db.maybe_quote(),
        typed(&right)
    )))
}

fn exists(path: &OsStr) -> bool {
    Path::new(path).symlink_metadata().is_ok()
}

fn is_option(arg: &OsStr) -> bool {
    arg.as_encoded_bytes().starts_with(b"-")
}

/// Returns true if `word` could be meant as a command: file names usually contain `.` or `/`.
fn is_plain(word: &str) -> bool {
    !word.contains(['/', '.'])
}

/// Joins arguments into a shell-quoted command line.
fn typed(args: &[OsString]) -> String {
    let words: Vec<_> = args
        .iter()
        .map(|arg| arg.maybe_quote().to_string())
        .collect();
    words.join(" ")
}

/// Returns the command within one typo of `word`, or within two for a long word.
fn closest<'a>(word: &str, boltfs: &'a Command) -> Option<&'a str> {
    let most = if word.len() < 5 { 1 } else { 2 };
    let commands = boltfs.get_subcommands().map(Command::get_name);
    let distance = |command: &&str| edit_distance(word.as_bytes(), command.as_bytes());
    // Swapped letters are more likely than an extra one: "stauts" is status, not stats.
    let letters = |word: &str| {
        let mut letters = word.as_bytes().to_vec();
        letters.sort_unstable();
        letters
    };
    let has_others = |command: &str| letters(command) != letters(word);
    // A missing letter is more likely than a wrong one: "staus" is status as well.
    let is_wrong = |command: &str| {
        let mut letters = command.bytes();
        !word
            .bytes()
            .all(|typed| letters.any(|letter| letter == typed))
    };
    let closest = commands
        .min_by_key(|command| (has_others(command), distance(command), is_wrong(command)))?;
    (distance(&closest) <= most).then_some(closest)
}

/// Returns the Levenshtein distance between `a` and `b`.
fn edit_distance(a: &[u8], b: &[u8]) -> usize {
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.iter().enumerate() {
        let mut next = vec![i + 1];
        let mut left = i + 1;
        for (y, pair) in b.iter().zip(row.windows(2)) {
            let &[diagonal, above] = pair else { continue };
            left = (left + 1)
                .min(above + 1)
                .min(diagonal + usize::from(x != y));
            next.push(left);
        }
        row = next;
    }
    row.last().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests;
