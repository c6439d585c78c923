//! `boltfs ls`: lists buckets and keys without a mount.

use std::borrow::Cow;
use std::ffi::OsString;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::ops::ControlFlow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{ArgAction, Args};
use serde_json::json;

use super::args::{SnapshotArgs, SourceArgs};
use crate::bolt::live::Below;
use crate::cli::exit::{FAILURE, SUCCESS};
use crate::fs::store::Store;
use crate::fs::vfs::{self, Vfs};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::backlog::{Backlog, QueuedStdout, queued_stdout};
use crate::host::terminal::printer::say;
use crate::host::terminal::stdout::{printed, wants_colours};
use crate::host::text::size::size;
use crate::host::text::visible::line;
use crate::ops::direct::compare::sequence;
use crate::ops::direct::path::{PathEntry, find, for_each_child, root};
use crate::ops::direct::value::read_value;
use crate::ops::direct::vfs_failure;
use crate::ops::direct::walk::for_each_name;
use crate::value::editable::{self, Values};
use crate::value::json::{JsonStyle, Separators, collapse};

/// List buckets and keys
///
/// Needs no mount. Each line is a path that other commands accept. Exit status: 0 done; 1 a path
/// does not exist, or the listing is incomplete.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs ls -l db members")]
#[command(disable_help_flag = true)]
pub struct LsArgs {
    #[command(flatten)]
    source: SourceArgs,

    #[command(flatten)]
    snapshot: SnapshotArgs,

    /// Buckets and keys, as a mount names them; '*', '?' and '[…]' match names and key bytes
    #[arg(value_name = "PATH")]
    paths: Vec<OsString>,

    /// List buckets themselves, not their contents
    #[arg(short, long = "directory", conflicts_with = "recursive")]
    directory: bool,

    /// Show the length of each value, in bytes
    #[arg(short, long)]
    long: bool,

    /// With -l, show lengths in KiB, MiB or GiB
    #[arg(short = 'h', long)]
    human_readable: bool,

    // Accepted out of habit: nothing is hidden, and each name has its own line anyway.
    #[arg(short = 'a', short_alias = '1', hide = true)]
    all: bool,

    /// Print help
    #[arg(long, action = ArgAction::HelpLong)]
    help: Option<bool>,

    /// List nested buckets recursively
    #[arg(short = 'R', long)]
    recursive: bool,

    /// Print one line of JSON for each entry, with its stored value or its sequence
    ///
    /// With --values all, a binary value that has fields is printed as "shown" instead, for jq.
    #[arg(long, conflicts_with = "long")]
    json: bool,
}

impl LsArgs {
    /// Prints the path of each entry. Returns the exit status: 1 if a path does not exist or cannot
    /// be listed in full.
    ///
    /// # Errors
    /// The database cannot be opened, or a write to standard output fails.
    pub fn run(self) -> Result<u8> {
        let below = match (self.directory, self.recursive) {
            (true, _) => Below::Nothing,
            (false, false) => Below::Entries,
            (false, true) => Below::Everything,
        };
        let mut source = self.snapshot.source_of(&self.source, &self.paths, below);
        // JSON output is made from the stored bytes.
        source.view.raw |= self.json;
        let store = source.open_to_read()?;
        let vfs = store.vfs();
        let mut list = List {
            args: &self,
            vfs: &vfs,
            out: queued_stdout(if self.json { Backlog::Values } else { Backlog::Paths }),
            is_terminal: io::stdout().is_terminal(),
            colours: wants_colours(),
            write_result: Ok(()),
        };
        let mut status = SUCCESS;
        let mut report = |failure: Failure| {
            say(&failure);
            status = FAILURE;
        };
        let mut selected = Vec::new();
        for path in &self.paths {
            match find(&store, path) {
                Ok(entries) => selected.extend(entries),
                Err(failure) => report(failure),
            }
        }
        if self.paths.is_empty() {
            selected.push(root(&store)?);
        }
        for entry in selected {
            list.print_tree(&store, entry, &mut report);
        }
        let List { write_result, mut out, .. } = list;
        printed(write_result.and_then(|()| out.flush()))?;
        Ok(status)
    }
}

struct List<'a> {
    args: &'a LsArgs,
    vfs: &'a Vfs,
    out: BufWriter<QueuedStdout>,
    is_terminal: bool,
    colours: bool,
    /// The first write error. Nothing more is printed after it.
    write_result: io::Result<()>,
}

impl List<'_> {
    /// Prints a key, or the contents of a bucket.
    fn print_tree(&mut self, store: &Store, entry: PathEntry, report: &mut dyn FnMut(Failure)) {
        if !entry.is_bucket() || self.args.directory {
            self.print_entry(&entry);
            return;
        }
        let mut buckets = vec![entry];
        while let Some(bucket) = buckets.pop()
            && self.write_result.is_ok()
        {
            let first_child = buckets.len();
            let list_result = if self.args.json || self.args.long || self.is_terminal {
                self.print_entries(&bucket, &mut buckets)
            } else {
                self.print_paths(&bucket, &mut buckets)
            };
            // `buckets` is a stack: visit the first nested bucket next.
            if let Some(children) = buckets.get_mut(first_child..) {
                children.reverse();
            }
            if let Err(e) = list_result {
                report(vfs_failure(store, &bucket.display_path(), &e));
            }
        }
    }

    /// Prints the entries of `bucket`. With `-R`, adds its buckets to `nested`.
    fn print_entries(
        &mut self,
        bucket: &PathEntry,
        nested: &mut Vec<PathEntry>,
    ) -> vfs::Result<()> {
        for_each_child(self.vfs, bucket, &mut |entry| {
            self.print_entry(&entry);
            if entry.is_bucket() && self.args.recursive {
                nested.push(entry);
            }
            self.flow()
        })
    }

    /// Like [`Self::print_entries`], but faster, for exact paths without attributes.
    fn print_paths(&mut self, bucket: &PathEntry, nested: &mut Vec<PathEntry>) -> vfs::Result<()> {
        let prefix = bucket.path_of(b"");
        let mut attr_result = Ok(());
        for_each_name(self.vfs, bucket.attr.ino, |name, dir| {
            let end: &[u8] = if dir.is_some() { b"/\n" } else { b"\n" };
            let parts = [prefix.as_bytes(), name, end];
            self.write_result = parts.iter().try_for_each(|part| self.out.write_all(part));
            if let Some(dir) = dir.filter(|_| self.args.recursive) {
                match self.vfs.getattr(dir) {
                    Ok(attr) => nested.push(bucket.child(name, attr)),
                    Err(e) => attr_result = Err(e),
                }
            }
            self.flow()
        })?;
        attr_result
    }

    fn flow(&self) -> ControlFlow<()> {
        if self.write_result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }

    fn print_entry(&mut self, entry: &PathEntry) {
        let path = entry.display_path();
        // Escape for a terminal only: another command needs the exact path.
        let shown = if !self.is_terminal {
            Cow::Borrowed(&*path)
        } else if self.colours && entry.is_bucket() {
            // The colour that ls(1) gives directories.
            Cow::Owned(format!("\x1b[1;34m{}\x1b[m", line(&path)))
        } else {
            line(&path)
        };
        self.write_result = if self.args.json {
            let object = as_json(self.vfs, entry).unwrap_or_else(|e| {
                json!({ "path": entry.path, "error": e.to_string() }).to_string()
            });
            writeln!(self.out, "{object}")
        } else if self.args.long {
            let length = self.length(entry);
            writeln!(self.out, "{length:>12}  {shown}")
        } else {
            writeln!(self.out, "{shown}")
        };
    }

    /// Returns the first column of `-l`.
    fn length(&self, entry: &PathEntry) -> String {
        if entry.is_bucket() {
            "-".to_owned()
        } else if self.args.human_readable {
            size(entry.attr.size)
        } else {
            entry.attr.size.to_string()
        }
    }
}

/// Returns an entry as JSON. A value that is not UTF-8 is encoded in base64.
fn as_json(vfs: &Vfs, entry: &PathEntry) -> vfs::Result<String> {
    let Some(value) = read_value(vfs, entry)? else {
        // A directory of etcd's keys has no sequence.
        let object = match sequence(vfs, entry)? {
            Some(sequence) => json!({ "path": entry.path, "bucket": true, "sequence": sequence }),
            None => json!({ "path": entry.path, "bucket": true }),
        };
        return Ok(object.to_string());
    };
    if vfs.options().view.values == Values::All
        && let Some(shown) = editable::shown(&value, Values::All)
    {
        let compact =
            collapse(&shown, JsonStyle { separators: Separators::Compact, newline: false });
        let shown = String::from_utf8_lossy(compact.as_deref().unwrap_or(shown.trim_ascii_end()));
        return Ok(format!(r#"{{"path":{},"shown":{shown}}}"#, json!(entry.path)));
    }
    let object = match str::from_utf8(&value) {
        Ok(text) => json!({ "path": entry.path, "text": text }),
        Err(_) => json!({ "path": entry.path, "base64": STANDARD.encode(&value) }),
    };
    Ok(object.to_string())
}
