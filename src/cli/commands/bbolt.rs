//! `boltfs buckets`, `keys` and `get`, which take the operands of the `bbolt` program and print what
//! it prints for text.
//!
//! `--format` and `--parse-format` work as in `bbolt`. A database that is named like one of these
//! commands can be mounted by its path, such as `./keys`.

mod format;

use std::ffi::OsString;
use std::io::{self, IsTerminal, Write};
use std::ops::ControlFlow;
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use clap::Args;

use super::args::{SnapshotArgs, SourceArgs};
use super::cat::CatArgs;
use crate::bolt::text::is_text;
use crate::cli::exit::{Failed, SUCCESS, USAGE};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::backlog::{Backlog, queued_stdout};
use crate::host::terminal::message::Note;
use crate::host::terminal::stdout::printed;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::visible;
use crate::ops::direct::etcd_key::{self, Takes};
use crate::ops::direct::finder::{Finder, not_found_failure};
use crate::ops::direct::path::{PathEntry, find_exact, for_each_child, root, whole_name};
use crate::ops::direct::value::read_value;
use crate::ops::direct::vfs_failure;
use crate::store::Store;
use crate::value::dump::path::push_name;
use crate::value::name::Parent;
use format::{OutputFormat, ParseFormat};

// The arguments of `buckets` and `keys`, which the command table describes.
#[derive(Debug, Args)]
pub struct KeysArgs {
    #[command(flatten)]
    source: SourceArgs,

    #[command(flatten)]
    snapshot: SnapshotArgs,

    /// The bucket: its stored key, after those of the buckets around it; or its path
    #[arg(value_name = "BUCKET")]
    buckets: Vec<OsString>,

    /// Print keys in this notation (default: text as it is, other keys as ls names them)
    #[arg(short, long, value_name = "FORMAT")]
    format: Option<OutputFormat>,

    // Accepted as by `ls`.
    #[arg(short = 'a', short_alias = '1', hide = true)]
    all: bool,
}

impl KeysArgs {
    /// Prints the keys of the bucket. Returns the exit status.
    pub fn run(self) -> Result<u8> {
        let store = self.snapshot.source(&self.source).open_to_read()?;
        let vfs = store.vfs();
        let bucket = find(&store, &self.buckets)?;
        if !bucket.is_bucket() {
            let cat = CommandLine::on("cat", store.path()).arg(&bucket.path);
            let what = format!("{} is a key", bucket.path.maybe_quote());
            return Err(Failure::new(what, Note::hint("read it").run(cat)));
        }
        let mut out = queued_stdout(Backlog::Paths);
        let is_terminal = io::stdout().is_terminal();
        let mut written = Ok(());
        let listed = for_each_child(&vfs, &bucket, &mut |entry| {
            let key = match (vfs.key_of(entry.attr.ino), self.format) {
                (key, Some(format)) => format.apply(key.unwrap_or(entry.name)),
                (Some(key), None) if is_text(&key) => key,
                (_, None) => whole_name(&vfs, entry.attr.ino, &entry.name).into_owned(),
            };
            written = write_line(&mut out, &key, is_terminal);
            if written.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        printed(written.and_then(|()| out.flush()))?;
        listed.map_err(|e| vfs_failure(&store, &bucket.display_path(), &e))?;
        Ok(SUCCESS)
    }
}

/// Print one value, as bbolt get does
///
/// With a bucket and a key, prints the stored value and a newline. With a single path and no
/// --format, does the same as cat. Exit status: 0 done; 1 the key does not exist or cannot be read.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs get db settings title")]
#[command(mut_arg("paths", |arg| arg.value_name("KEY").help(OPERANDS_HELP)))]
// `get` tries each operand as a stored key, and then as a name.
#[command(mut_arg("exact", |arg| arg.hide(true).conflicts_with("paths")))]
pub struct GetArgs {
    #[command(flatten)]
    cat: CatArgs,

    /// Print the value in this notation (default: bytes)
    #[arg(long, value_name = "FORMAT", conflicts_with_all = ["decoded", "values"])]
    format: Option<OutputFormat>,

    /// The notation of the last KEY (default: the stored key, or else its name)
    #[arg(long, value_name = "FORMAT", conflicts_with_all = ["decoded", "values"])]
    parse_format: Option<ParseFormat>,
}

const OPERANDS_HELP: &str =
    "The bucket, any nested buckets, and the key, as they are stored; or one path";

impl GetArgs {
    /// Prints the value. Returns the exit status.
    pub fn run(self) -> Result<u8, Failed> {
        if self.cat.paths.len() == 1 && self.format.is_none() && self.parse_format.is_none() {
            return Ok(self.cat.run()?);
        }
        if self.cat.read.is_translated() {
            let what = "--decoded, --int and --values need the key as one path";
            return Err(Failed {
                failure: Failure::new(what, "give it as BUCKET/KEY"),
                status: USAGE,
            });
        }
        let mut source = self.cat.whole_source();
        source.view.raw = true;
        let store = source.open_to_read()?;
        Ok(print_value(
            &store,
            &self.find_key(&store)?,
            self.format.unwrap_or(OutputFormat::Bytes),
        )?)
    }

    fn find_key(&self, store: &Store) -> Result<PathEntry> {
        match (&self.cat.paths[..], self.parse_format) {
            ([path], None) => {
                Finder::new(store, &etcd_key::operand(store, path, Takes::Keys).path).one()
            }
            ([buckets @ .., typed], Some(notation)) => {
                let key = notation.parse(typed.as_bytes()).ok_or_else(|| {
                    let what =
                        format!("{} is not a key in this --parse-format", typed.maybe_quote());
                    Failure::new(
                        what,
                        "give the bucket, and then the key; hex is pairs of digits, such as 0a1b",
                    )
                })?;
                let path = literal_path(&find(store, buckets)?, &key);
                find_exact(store, &path)?.ok_or_else(|| not_found_failure(store, &path))
            }
            (keys, _) => find(store, keys),
        }
    }
}

/// Prints the stored value of `entry`, and a newline.
fn print_value(store: &Store, entry: &PathEntry, format: OutputFormat) -> Result<u8> {
    let path = entry.display_path();
    let value = read_value(&store.vfs(), entry).map_err(|e| vfs_failure(store, &path, &e))?;
    let Some(value) = value else {
        let ls = CommandLine::on("ls", store.path()).arg(&path);
        let what = format!("{} is a bucket", path.maybe_quote());
        return Err(Failure::new(what, Note::hint("list it").run(ls)));
    };
    let mut out = queued_stdout(Backlog::Values);
    let written = write_line(&mut out, &format.apply(value), io::stdout().is_terminal());
    printed(written.and_then(|()| out.flush()))?;
    Ok(SUCCESS)
}

/// Writes `bytes` and a newline. A terminal gets no control character of the database.
fn write_line(out: &mut impl Write, bytes: &[u8], is_terminal: bool) -> io::Result<()> {
    if is_terminal {
        return writeln!(out, "{}", visible(&String::from_utf8_lossy(bytes)));
    }
    out.write_all(bytes).and_then(|()| out.write_all(b"\n"))
}

/// Returns the path of the stored `key` in `bucket`.
fn literal_path(bucket: &PathEntry, key: &[u8]) -> OsString {
    let mut path = bucket.path_of(b"").into_bytes();
    push_name(&mut path, key, Parent::root_if(bucket.path.is_empty()));
    OsString::from_vec(path)
}

/// Returns the entry that `keys` lead to from the root. Each operand is a stored key, or else a path.
fn find(store: &Store, keys: &[OsString]) -> Result<PathEntry> {
    let mut entry = root(store)?;
    for key in keys {
        let literal = &literal_path(&entry, key.as_bytes());
        let path = entry.path_of(key.as_bytes());
        entry = match find_exact(store, literal)? {
            Some(found) => found,
            None => Finder::new(store, path.as_ref())
                .literal()?
                .filter(|found| found.path != entry.path)
                .ok_or_else(|| not_found_failure(store, path.as_ref()))?,
        };
    }
    Ok(entry)
}
