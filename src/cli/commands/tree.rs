//! `boltfs tree`: draws the buckets of a database on a terminal.

use std::io::{self, BufWriter, IsTerminal, Write};
use std::ops::ControlFlow;

use clap::Args;

use super::ls::{ListArgs, LsArgs};
use crate::bolt::live::Below;
use crate::cli::exit::failure_if;
use crate::fs::overlay::NodeKind;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::backlog::{Backlog, QueuedStdout, queued_stdout};
use crate::host::terminal::message::Note;
use crate::host::terminal::printer::{say, say_note};
use crate::host::terminal::stdout::{printed, wants_colours};
use crate::host::text::plural::count;
use crate::host::text::size::size;
use crate::host::text::visible::line;
use crate::ops::direct::finder::Finder;
use crate::ops::direct::path::{PathEntry, root, tree_name};
use crate::ops::direct::vfs_failure;
use crate::store::Store;

/// The longest list of buckets that is drawn in full directly below an operand, and further down.
const MAX_TOP_SIBLINGS: usize = 40;
const MAX_SIBLINGS: usize = 12;
/// The number of buckets that are drawn of a longer list.
const SHORTENED_LEN: usize = 5;
/// The number of levels that are drawn. This also limits the recursion.
const MAX_DEPTH: usize = 16;

/// Draw the buckets as a tree, with the number of their keys
///
/// Each line counts the keys directly in a bucket, and the stored size of their values. Long lists
/// of buckets are shortened. In a pipe, and with -l, --json or --limit, prints what ls -R prints.
/// Exit status: 0 done; 1 a path does not exist, or a bucket cannot be read in full.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs tree db")]
#[command(disable_help_flag = true)]
pub struct TreeArgs {
    #[command(flatten)]
    list: ListArgs,
}

impl TreeArgs {
    /// Draws or lists each operand. Returns the exit status.
    pub fn run(self) -> Result<u8> {
        if !io::stdout().is_terminal() || self.list.shapes_lines() {
            return LsArgs::recursive(self.list).run();
        }
        let mut source = self.list.source(Below::Everything);
        source.view.raw = true;
        let store = source.open_to_read()?;
        let mut drawing = Drawing {
            store: &store,
            out: queued_stdout(Backlog::Paths),
            failures: Vec::new(),
            example: None,
        };
        let mut tops = Vec::new();
        for path in &self.list.paths {
            match Finder::new(&store, path).all() {
                Ok(entries) => tops.extend(entries),
                Err(failure) => drawing.failures.push(failure),
            }
        }
        if self.list.paths.is_empty() {
            tops.push(root(&store)?);
        }
        let drawn = tops.iter().try_for_each(|top| {
            let label = if top.path.is_empty() {
                source.database.display().to_string()
            } else {
                top.display_path()
            };
            drawing.draw(top, &label, "", 0)
        });
        printed(drawn.and_then(|()| drawing.out.flush()))?;
        drawing.failures.iter().for_each(say);
        if tops.iter().any(|top| top.path.is_empty()) {
            drawing.next_step().iter().for_each(say_note);
        }
        Ok(failure_if(!drawing.failures.is_empty()))
    }
}

/// The entries directly in one bucket.
#[derive(Default)]
struct Contents {
    keys: u64,
    value_bytes: u64,
    buckets: u64,
    /// The nested buckets that are drawn.
    drawn: Vec<PathEntry>,
    is_damaged: bool,
}

impl Contents {
    fn summary(&self) -> String {
        let facts = [
            (self.buckets > 0 && self.keys == 0).then(|| count(self.buckets, "bucket")),
            (self.keys > 0)
                .then(|| format!("{}, {}", count(self.keys, "key"), size(self.value_bytes))),
            self.is_damaged.then(|| "damaged".to_owned()),
        ];
        let facts: Vec<_> = facts.into_iter().flatten().collect();
        if facts.is_empty() { "empty".to_owned() } else { facts.join(", ") }
    }
}

struct Drawing<'a> {
    store: &'a Store,
    out: BufWriter<QueuedStdout>,
    /// The failures, which are printed below the tree.
    failures: Vec<Failure>,
    /// The shortest path of a bucket that has keys.
    example: Option<String>,
}

impl Drawing<'_> {
    /// Completes the line of `entry`, and draws its buckets, each after `indent`.
    fn draw(
        &mut self,
        entry: &PathEntry,
        label: &str,
        indent: &str,
        depth: usize,
    ) -> io::Result<()> {
        let label = line(label);
        if !entry.is_bucket() {
            return writeln!(self.out, "{label}  {}", size(entry.attr.size));
        }
        let contents = self.read(entry, depth);
        let (colour, reset) = if wants_colours() { ("\x1b[1;34m", "\x1b[m") } else { ("", "") };
        writeln!(self.out, "{colour}{label}{reset}  {}", contents.summary())?;
        let mut remaining = contents.buckets;
        for bucket in &contents.drawn {
            remaining -= 1;
            let (branch, below) =
                if remaining == 0 { ("└── ", "    ") } else { ("├── ", "│   ") };
            write!(self.out, "{indent}{branch}")?;
            let name = format!("{}/", String::from_utf8_lossy(&bucket.name));
            self.draw(bucket, &name, &format!("{indent}{below}"), depth + 1)?;
        }
        if remaining > 0 {
            writeln!(self.out, "{indent}└── … {}", count(remaining, "more bucket"))?;
        }
        Ok(())
    }

    fn read(&mut self, bucket: &PathEntry, depth: usize) -> Contents {
        let most = match depth {
            0 => MAX_TOP_SIBLINGS,
            MAX_DEPTH => 0,
            _ => MAX_SIBLINGS,
        };
        let mut contents = Contents::default();
        let listed = self.store.vfs().readdir(bucket.attr.ino, 0, &mut |entry| {
            if entry.attr.kind == NodeKind::File {
                contents.keys += 1;
                contents.value_bytes = contents.value_bytes.saturating_add(entry.attr.size);
            } else if !matches!(entry.name, b"." | b"..") {
                contents.buckets += 1;
                if contents.drawn.len() < most {
                    contents.drawn.push(bucket.child(entry.name, entry.attr));
                }
            }
            ControlFlow::Continue(())
        });
        if contents.buckets > most as u64 {
            contents.drawn.truncate(if depth == 0 { MAX_TOP_SIBLINGS / 2 } else { SHORTENED_LEN });
        }
        if let Err(e) = listed {
            contents.is_damaged = true;
            self.failures.push(vfs_failure(self.store, &bucket.display_path(), &e));
        }
        let is_longer = |path: &String| path.len() > bucket.path.len();
        if contents.keys > 0 && self.example.as_ref().is_none_or(is_longer) {
            self.example = Some(bucket.path.clone());
        }
        contents
    }

    /// Returns the hint that follows the tree of a whole database.
    fn next_step(&self) -> Option<Note> {
        let command = |name, path| CommandLine::on(name, self.store.path()).arg(path);
        Some(match tree_name(self.store) {
            Some(tree) => {
                Note::hint(format!("etcd's keys are in {tree}/")).run(command("tree", tree))
            }
            None => Note::hint("to list the keys of a bucket")
                .run(command("ls", self.example.as_ref()?)),
        })
    }
}
