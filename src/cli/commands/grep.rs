//! `boltfs grep`: searches values without a mount, and prints what GNU `grep -r` prints in one.

use std::borrow::Cow;
use std::ffi::{OsStr, OsString};
use std::io::{self, BufWriter, IsTerminal, Write};
use std::ops::ControlFlow;

use clap::{ArgAction, Args};
use regex::bytes::{Regex, RegexBuilder};

use super::cat::ReadArgs;
use crate::cli::exit::{TROUBLE, failure_if};
use crate::fs::program::Undecryptable;
use crate::fs::store::Store;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::host::terminal::stdout::{printed, wants_colours};
use crate::host::text::plural::count;
use crate::host::text::visible::{line, visible};
use crate::ops::direct::path::{PathEntry, find_each, tree_name};
use crate::ops::direct::value::{for_each_value, undecryptable};
use crate::ops::direct::vfs_failure;

/// Size of the output buffer in bytes: the capacity of a pipe.
const OUTPUT_BUFFER: usize = 64 << 10;

// The default colours of GNU grep, as SGR parameters.
const PATH_COLOUR: &str = "35";
const SEPARATOR_COLOUR: &str = "36";
const MATCH_COLOUR: &str = "01;31";

/// Search values for a pattern
///
/// Needs no mount, and prints what grep -r prints in one, with paths that the other commands
/// accept. To search etcd's keys, give the path .etcd. Exit status: 0 a line was selected; 1 none
/// was; 2 a path does not exist or cannot be read.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs grep db 10.0.0.12")]
pub struct GrepArgs {
    #[command(flatten)]
    read: ReadArgs,

    /// A basic regular expression, as for grep, without back-references
    #[arg(value_name = "PATTERN")]
    pattern: String,

    /// Buckets and keys to search (default: all); '*', '?' and '[…]' match names and key bytes
    #[arg(value_name = "PATH")]
    paths: Vec<OsString>,

    /// PATTERN is an extended regular expression
    #[arg(short = 'E', long, conflicts_with = "fixed_strings")]
    extended_regexp: bool,

    /// PATTERN is a string, not a regular expression
    #[arg(short = 'F', long)]
    fixed_strings: bool,

    /// Ignore case
    #[arg(short, long)]
    ignore_case: bool,

    /// Select the lines that do not match
    #[arg(short = 'v', long)]
    invert_match: bool,

    // Replaces the global option, which would take -v.
    #[arg(long, action = ArgAction::Count, hide = true)]
    verbose: u8,

    /// Print only the paths of keys with a selected line
    #[arg(short = 'l', long)]
    files_with_matches: bool,

    /// Print only the number of selected lines of each key
    #[arg(short, long)]
    count: bool,

    /// End each path with a zero byte, for xargs -0
    #[arg(short = 'Z', long)]
    null: bool,

    // Accepted out of habit: the search is always recursive.
    #[arg(short = 'r', short_alias = 'R', hide = true)]
    recursive: bool,
}

impl GrepArgs {
    /// Searches, and prints the results in key order. Returns the exit status.
    ///
    /// # Errors
    /// The pattern is invalid, the database cannot be opened, or a write to standard output fails.
    pub fn run(self) -> Result<u8> {
        let syntax = if self.fixed_strings {
            Syntax::Fixed
        } else if self.extended_regexp {
            Syntax::Extended
        } else {
            Syntax::Basic
        };
        let regex = compile_patterns(&self.pattern, syntax, self.ignore_case)?;
        let (store, root) = self.read.open()?;
        let mut search = Search {
            args: &self,
            regex: &regex,
            out: BufWriter::with_capacity(OUTPUT_BUFFER, io::stdout().lock()),
            is_terminal: io::stdout().is_terminal(),
            has_colours: wants_colours(),
            shows_paths: true,
            has_selected: false,
            has_failed: false,
            encrypted_values: 0,
            why_encrypted: None,
        };
        let searched = search.search_paths(&store, &root);
        printed(searched.and_then(|()| search.out.flush()))?;
        if self.paths.is_empty()
            && let Some(tree) = tree_name(&store)
        {
            say(&format!(
                "note: this search covered etcd's raw buckets, in which a deleted record brings an \
                 older value back. To search etcd's keys, add the path {tree}"
            ));
        }
        // Not an error: a mount shows the same ciphertext to grep(1).
        if let Some(why) = search.why_encrypted {
            let values = count(search.encrypted_values, "value");
            let what = format!("only the ciphertext of {values} was searched; the first is {why}");
            say(&Failure::new(what, why.advice.unwrap_or_default()));
        }
        if search.has_failed {
            return Ok(TROUBLE);
        }
        Ok(failure_if(!search.has_selected))
    }
}

/// The state of one search.
struct Search<'a> {
    args: &'a GrepArgs,
    regex: &'a Regex,
    out: BufWriter<io::StdoutLock<'a>>,
    is_terminal: bool,
    has_colours: bool,
    /// Lines and counts follow their path, unless the only operand is one key.
    shows_paths: bool,
    has_selected: bool,
    /// A path does not exist, or a bucket or value cannot be read.
    has_failed: bool,
    /// The number of values that are still ciphertext.
    encrypted_values: u64,
    /// The reason for the first of these values.
    why_encrypted: Option<Undecryptable>,
}

impl Search<'_> {
    /// Searches all operands. Like grep(1), reports each failure to read and continues.
    fn search_paths(&mut self, store: &Store, root: &PathEntry) -> io::Result<()> {
        let paths = &self.args.paths;
        if paths.is_empty() {
            return self.search_tree(store, root);
        }
        for path in paths {
            self.shows_paths = paths.len() > 1 || !is_one_key(store, root, path);
            let mut searched = Ok(());
            let found = find_each(store, root.clone(), path, &mut |entry| {
                searched = self.search_tree(store, &entry);
                if searched.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            });
            searched?;
            if let Err(failure) = found {
                self.report(&failure)?;
            }
        }
        Ok(())
    }

    fn search_tree(&mut self, store: &Store, entry: &PathEntry) -> io::Result<()> {
        let vfs = store.vfs();
        for_each_value(&vfs, entry, &mut |path, value| match value {
            Ok(value) => {
                if let Some(why) = undecryptable(&vfs, value) {
                    self.encrypted_values += 1;
                    self.why_encrypted.get_or_insert(why);
                }
                self.search_value(path, value)
            }
            Err(e) => self.report(&vfs_failure(store, path, &e)),
        })
    }

    fn report(&mut self, failure: &Failure) -> io::Result<()> {
        self.has_failed = true;
        self.out.flush()?;
        say(failure);
        Ok(())
    }

    fn search_value(&mut self, path: &str, value: &[u8]) -> io::Result<()> {
        let args = self.args;
        // As in GNU grep, a zero byte makes the value binary, and ends a line.
        let is_binary = value.contains(&0);
        let value: Cow<'_, [u8]> = if is_binary {
            value.iter().map(|&byte| if byte == 0 { b'\n' } else { byte }).collect()
        } else {
            value.into()
        };
        let regex = self.regex;
        // Most values have no match, and are not split into lines.
        let may_select = args.invert_match || regex.is_match(&value);
        let searched = if may_select { &value[..] } else { &[] };
        let mut selected = searched
            .split_inclusive(|&byte| byte == b'\n')
            .map(|line| line.strip_suffix(b"\n").unwrap_or(line))
            .filter(|line| regex.is_match(line) != args.invert_match)
            .peekable();
        let has_selected = selected.peek().is_some();
        self.has_selected |= has_selected;
        if args.files_with_matches {
            if has_selected {
                self.print_path(path, "\n")?;
            }
        } else if args.count {
            if self.shows_paths {
                self.print_path(path, ":")?;
            }
            writeln!(self.out, "{}", selected.count())?;
        } else {
            let mut has_binary_line = false;
            for line in selected {
                match str::from_utf8(line) {
                    Ok(line) if !is_binary => self.print_line(path, line)?,
                    _ => has_binary_line = true,
                }
            }
            if has_binary_line {
                self.out.flush()?;
                say(&format!("{path}: binary file matches"));
            }
        }
        Ok(())
    }

    fn print_line(&mut self, path: &str, line: &str) -> io::Result<()> {
        if self.shows_paths {
            self.print_path(path, ":")?;
        }
        let mut end = 0;
        if self.has_colours {
            // A match that is not empty starts and ends between two characters.
            for found in self.regex.find_iter(line.as_bytes()).filter(|found| !found.is_empty()) {
                self.print(&line[end..found.start()], None)?;
                self.print(&line[found.range()], Some(MATCH_COLOUR))?;
                end = found.end();
            }
        }
        self.print(&line[end..], None)?;
        self.out.write_all(b"\n")
    }

    /// Prints `path`, and then `separator` or, with `-Z`, a zero byte.
    fn print_path(&mut self, path: &str, separator: &str) -> io::Result<()> {
        self.print(path, Some(PATH_COLOUR))?;
        if self.args.null {
            return self.out.write_all(b"\0");
        }
        self.print(separator, (separator == ":").then_some(SEPARATOR_COLOUR))
    }

    /// Prints `text`. A terminal gets no control character of the database.
    fn print(&mut self, text: &str, colour: Option<&str>) -> io::Result<()> {
        if !self.is_terminal {
            return self.out.write_all(text.as_bytes());
        }
        let text = visible(text);
        match colour.filter(|_| self.has_colours) {
            Some(colour) => write!(self.out, "\x1b[{colour}m\x1b[K{text}\x1b[m\x1b[K"),
            None => self.out.write_all(text.as_bytes()),
        }
    }
}

/// Returns true if `path` matches one key and nothing else.
fn is_one_key(store: &Store, root: &PathEntry, path: &OsStr) -> bool {
    let mut matches = Vec::new();
    let found = find_each(store, root.clone(), path, &mut |entry| {
        matches.push(entry);
        if matches.len() < 2 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    found.is_ok() && matches!(&matches[..], [entry] if !entry.is_bucket())
}

// Translates the patterns of grep(1) into the syntax of the `regex` crate. Without that, `a+b` and
// `a\|b` would silently select other keys than GNU grep does in a mount.

/// A syntax of patterns, as in POSIX with GNU's extensions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Syntax {
    /// `( ) { } | + ?` are operators only after a backslash.
    Basic,
    /// These characters are operators, unless they follow a backslash.
    Extended,
    /// No character is an operator.
    Fixed,
}

/// The reason why a pattern is invalid.
type Invalid = &'static str;

/// Compiles `pattern`, each line of which is an alternative. `^` and `$` match at every line of
/// a value.
///
/// # Errors
/// The pattern is invalid, or has a back-reference.
pub fn compile_patterns(pattern: &str, syntax: Syntax, ignore_case: bool) -> Result<Regex> {
    let failure = |why: &str| {
        let what = format!("invalid pattern '{}': {why}", line(pattern));
        Failure::new(what, "To search for exactly this text, add -F.")
    };
    let alternatives: std::result::Result<Vec<_>, _> =
        pattern.split('\n').map(|alternative| translate(alternative, syntax)).collect();
    RegexBuilder::new(&alternatives.map_err(failure)?.join("|"))
        .case_insensitive(ignore_case)
        .multi_line(true)
        .build()
        .map_err(|e| {
            // The other lines of the error show the translated pattern.
            let text = e.to_string();
            failure(text.rsplit("error: ").next().unwrap_or_default())
        })
}

fn translate(pattern: &str, syntax: Syntax) -> std::result::Result<String, Invalid> {
    if syntax == Syntax::Fixed {
        return Ok(regex::escape(pattern));
    }
    let is_basic = syntax == Syntax::Basic;
    let mut out = String::new();
    let mut rest = pattern;
    // No operand precedes this position in its group or alternative.
    let mut at_start = true;
    while let Some(first) = take(&mut rest) {
        let is_escaped = first == '\\';
        let c = if is_escaped { take(&mut rest).ok_or("it ends in a backslash")? } else { first };
        let is_operator = match c {
            '(' | ')' | '{' | '|' | '+' | '?' => is_escaped == is_basic,
            '.' | '*' | '[' | '^' | '$' => !is_escaped,
            _ => is_escaped && (c.is_ascii_alphanumeric() || "<>".contains(c)),
        };
        let at_end = rest.is_empty() || rest.starts_with(r"\)") || rest.starts_with(r"\|");
        let was_at_start = std::mem::replace(&mut at_start, false);
        match c {
            _ if !is_operator => push_literal(&mut out, c),
            '*' | '+' | '?' | '{' if was_at_start => push_literal(&mut out, c),
            '^' if is_basic && (!was_at_start || out.ends_with('^')) => push_literal(&mut out, c),
            '$' if is_basic && !at_end => push_literal(&mut out, c),
            '(' | '|' | '^' => {
                out.push(c);
                at_start = true;
            }
            // After another repetition, `?` would make that one lazy.
            '?' => out.push_str("{0,1}"),
            '{' => match take_interval(&mut rest, if is_basic { r"\}" } else { "}" }) {
                Some(interval) => out.push_str(&interval),
                None if is_basic => return Err(r"\{ starts no repetition such as \{2,5\}"),
                None => push_literal(&mut out, c),
            },
            '[' => out.push_str(&take_brackets(&mut rest)?),
            'w' | 'W' | 's' | 'S' | 'b' | 'B' | '<' | '>' => out.extend(['\\', c]),
            '1'..='9' => return Err("back-references are not supported"),
            _ if is_escaped && c.is_ascii_alphanumeric() => {
                return Err(r"grep has only the escapes \w \W \s \S \b \B \< \>; a digit is [0-9]");
            }
            _ => out.push(c),
        }
    }
    Ok(out)
}

fn take(rest: &mut &str) -> Option<char> {
    let mut chars = rest.chars();
    let first = chars.next()?;
    *rest = chars.as_str();
    Some(first)
}

fn push_literal(out: &mut String, c: char) {
    out.push_str(&regex::escape(c.encode_utf8(&mut [0; 4])));
}

/// Translates the `N`, `N,`, `,M` or `N,M` before `close`.
fn take_interval(rest: &mut &str, close: &str) -> Option<String> {
    let (bounds, after) = rest.split_once(close)?;
    if bounds.is_empty() || !bounds.chars().all(|c| c.is_ascii_digit() || c == ',') {
        return None;
    }
    *rest = after;
    Some(format!("{{0{bounds}}}"))
}

/// Translates a bracket expression, whose `[` was taken. A backslash is an ordinary character there.
fn take_brackets(rest: &mut &str) -> std::result::Result<String, Invalid> {
    let mut out = String::from("[");
    if let Some(after) = rest.strip_prefix('^') {
        out.push('^');
        *rest = after;
    }
    let start = out.len();
    loop {
        if let Some((name, after)) = rest.strip_prefix("[:").and_then(|r| r.split_once(":]")) {
            out.push_str(character_class(name).ok_or("a character class is unknown")?);
            *rest = after;
            continue;
        }
        let is_first = out.len() == start;
        match take(rest).ok_or("a [ is not closed")? {
            ']' if !is_first => return Ok(out + "]"),
            '-' if !is_first && !rest.starts_with(']') => out.push('-'),
            c => push_literal(&mut out, c),
        }
    }
}

/// Returns the characters of a POSIX class in a UTF-8 locale.
fn character_class(name: &str) -> Option<&'static str> {
    Some(match name {
        "alpha" => r"\pL",
        "alnum" => r"\pL0-9",
        "lower" => r"\p{Ll}",
        "upper" => r"\p{Lu}",
        "digit" => "0-9",
        "xdigit" => "0-9A-Fa-f",
        "space" => r"\s",
        "blank" => r"\t\p{Zs}",
        "punct" => r"\pP\pS",
        "cntrl" => r"\p{Cc}",
        "print" => r"\P{Cc}",
        "graph" => r"[^\p{Cc}\s]",
        _ => return None,
    })
}
