//! `boltfs ls` and `boltfs cat`.

use std::borrow::Cow;
use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{ArgAction, Args};
use os_display::Quotable;
use serde_json::{Value, json};

use super::source_args::SourceArgs;
use crate::commands::size::size;
use crate::decoded::key_line;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::host::terminal::stdout::{printed, wants_colours};
use crate::keyspace::keyring::Undecryptable;
use crate::ops::direct::path::{PathEntry, each_inside, find, find_each, root};
use crate::ops::direct::refused;
use crate::store::open_store::Store;
use crate::vfs::{self, Vfs};
use crate::view::name::{self, Decoded};
use crate::view::text::is_text;
use crate::view::visible::line;

/// Bytes that are read at once.
pub const PIECE: usize = 1 << 20;

/// List buckets and keys
///
/// Without a mount. Each line is a path that other commands take. Exit status: 0 done; 1 a path
/// is not there, or not all can be listed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs ls -l db members")]
#[command(disable_help_flag = true)]
pub struct LsArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// Buckets and keys, as a mount names them; '*', '?' and '[…]' match names
    #[arg(value_name = "PATH")]
    paths: Vec<OsString>,

    /// List buckets themselves, not what is in them
    #[arg(short, long = "directory", conflicts_with = "recursive")]
    directory: bool,

    /// Show the length of each value, in bytes
    #[arg(short, long)]
    long: bool,

    /// With -l, show lengths in KiB, MiB or GiB
    #[arg(short = 'h', long)]
    human_readable: bool,

    // Nothing is hidden, and each name has a line. But fingers type it.
    #[arg(short = 'a', short_alias = '1', hide = true)]
    all: bool,

    /// Print help
    #[arg(long, action = ArgAction::HelpLong)]
    help: Option<bool>,

    /// List the buckets inside, too
    #[arg(short = 'R', long)]
    recursive: bool,

    /// Print a line of JSON for each entry, with its value as it is stored
    #[arg(long, conflicts_with = "long")]
    json: bool,
}

impl LsArgs {
    /// Prints the path of each entry, so that each line can be given to another command. Returns
    /// the exit status: 1 if something is not there, or cannot be listed in full.
    ///
    /// # Errors
    /// The database cannot be opened, or not all can be printed.
    pub fn run(self) -> Result<u8> {
        let mut source = self.source.source();
        // JSON always has values as they are stored.
        source.view.raw |= self.json;
        let store = source.open_to_look()?;
        let vfs = store.vfs();
        let mut list = List {
            request: &self,
            vfs: &vfs,
            out: BufWriter::new(io::stdout().lock()),
            colours: wants_colours(),
            written: Ok(()),
        };
        let mut status = 0;
        let mut note = |failure: Failure| {
            say(&failure);
            status = 1;
        };
        let mut found = Vec::new();
        for path in &self.paths {
            match find(&store, path) {
                Ok(entries) => found.extend(entries),
                Err(failure) => note(failure),
            }
        }
        if self.paths.is_empty() {
            found.push(root(&store)?);
        }
        for entry in found {
            list.all_of(&store, entry, &mut note);
        }
        let List {
            written, mut out, ..
        } = list;
        printed(written.and_then(|()| out.flush()))?;
        Ok(status)
    }
}

struct List<'a> {
    request: &'a LsArgs,
    vfs: &'a Vfs,
    out: BufWriter<io::StdoutLock<'a>>,
    colours: bool,
    /// Whether all could be printed so far. Nothing more is printed after an error.
    written: io::Result<()>,
}

impl List<'_> {
    /// Prints a key, or what is in a bucket.
    fn all_of(&mut self, store: &Store, entry: PathEntry, note: &mut dyn FnMut(Failure)) {
        if !entry.is_bucket() || self.request.directory {
            self.entry(&entry);
            return;
        }
        let mut buckets = vec![entry];
        while let Some(bucket) = buckets.pop()
            && self.written.is_ok()
        {
            let first = buckets.len();
            let listed = each_inside(self.vfs, &bucket, &mut |entry| {
                self.entry(&entry);
                if entry.is_bucket() && self.request.recursive {
                    buckets.push(entry);
                }
                self.written.is_ok()
            });
            // The first one is the next.
            if let Some(inside) = buckets.get_mut(first..) {
                inside.reverse();
            }
            if let Err(e) = listed {
                note(refused(store, &bucket.shown(), &e));
            }
        }
    }

    fn entry(&mut self, entry: &PathEntry) {
        let path = entry.shown();
        // Another command needs the path as it is.
        let shown = match self.out.get_ref().is_terminal() {
            // As ls(1) shows directories.
            true if self.colours && entry.is_bucket() => {
                Cow::Owned(format!("\x1b[1;34m{}\x1b[m", line(&path)))
            }
            true => line(&path),
            false => Cow::Borrowed(&*path),
        };
        self.written = match (self.request.json, self.request.long) {
            (true, _) => {
                let object = match content(self.vfs, entry) {
                    Ok(content) => as_json(entry, content.as_deref()),
                    Err(e) => json!({ "path": entry.path, "error": e.to_string() }),
                };
                writeln!(self.out, "{object}")
            }
            (false, true) if entry.is_bucket() => writeln!(self.out, "{:>12}  {shown}", "-"),
            (false, true) => {
                let length = match self.request.human_readable {
                    true => size(entry.attr.size),
                    false => entry.attr.size.to_string(),
                };
                writeln!(self.out, "{length:>12}  {shown}")
            }
            (false, false) => writeln!(self.out, "{shown}"),
        };
    }
}

/// The value of a key; `None` for a bucket.
pub fn content(vfs: &Vfs, entry: &PathEntry) -> vfs::Result<Option<Vec<u8>>> {
    if entry.is_bucket() {
        return Ok(None);
    }
    let mut content = Vec::new();
    each_piece(vfs, entry, &mut |piece| {
        content.extend_from_slice(piece);
        Ok(())
    })
    .map(|_| Some(content))
}

/// A key with its value, as text or, if it is none, in base64.
fn as_json(entry: &PathEntry, value: Option<&[u8]>) -> Value {
    match value.map(|value| (str::from_utf8(value), value)) {
        None => json!({ "path": entry.path, "bucket": true }),
        Some((Ok(text), _)) => json!({ "path": entry.path, "text": text }),
        Some((Err(_), value)) => json!({ "path": entry.path, "base64": STANDARD.encode(value) }),
    }
}

/// Calls `each` with all pieces of a value, until it fails.
pub fn each_piece(
    vfs: &Vfs,
    entry: &PathEntry,
    each: &mut dyn FnMut(&[u8]) -> io::Result<()>,
) -> vfs::Result<io::Result<()>> {
    let mut offset = 0;
    loop {
        let read = |piece: &[u8]| each(piece).map(|()| piece.len());
        match vfs.read(entry.attr.ino, offset, PIECE, read)? {
            Ok(len) if len < PIECE => return Ok(Ok(())),
            Ok(len) => offset += len as u64,
            Err(e) => return Ok(Err(e)),
        }
    }
}

/// Bytes that `cat` collects before it writes: the capacity of a pipe.
const OUTPUT_BUFFER: usize = 64 << 10;

/// Most keys that `cat` reads together.
const BATCH: usize = 256;

/// Where a mount has the values that are decoded.
const DECODED: &str = ".boltfs/decoded";

/// Print the values of keys
///
/// Without a mount, and as a mount shows them. Exit status: 0 done; 1 a key is not there.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs cat db members/dd212e7b59732e04")]
pub struct CatArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// Keys, as a mount names them; '*', '?' and '[…]' match names
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<OsString>,

    /// Say what binary keys and values can be: a time, a number, protobuf, MessagePack, gzip, …
    #[arg(long, conflicts_with = "raw")]
    decoded: bool,
}

impl CatArgs {
    /// Prints values, one after the other. Returns the exit status: 1 if one is not there.
    ///
    /// # Errors
    /// The database cannot be opened, or not all can be printed.
    pub fn run(self) -> Result<u8> {
        let store = self.source.source().open_to_look()?;
        let mut cat = Cat {
            store: &store,
            vfs: &store.vfs(),
            decoded: self.decoded,
            is_terminal: io::stdout().is_terminal(),
            out: BufWriter::with_capacity(OUTPUT_BUFFER, io::stdout().lock()),
            written: Ok(()),
        };
        let mut status = 0;
        for path in &self.paths {
            let mut path = path.clone();
            if self.decoded {
                path = Path::new(DECODED).join(path).into();
            }
            if let Err(failure) = cat.all(&path) {
                cat.say(&failure);
                status = 1;
            }
        }
        printed(cat.written.and_then(|()| cat.out.flush()))?;
        Ok(status)
    }
}

/// Prints values on standard output.
struct Cat<'a> {
    store: &'a Store,
    vfs: &'a Vfs,
    decoded: bool,
    is_terminal: bool,
    out: BufWriter<io::StdoutLock<'a>>,
    /// The first error of a write. Nothing more is printed after it.
    written: io::Result<()>,
}

impl Cat<'_> {
    /// Prints the values of the keys that `path` matches, up to the first that fails.
    fn all(&mut self, path: &OsStr) -> Result<()> {
        let (mut batch, mut bytes, mut printed) = (Vec::new(), 0, Ok(()));
        let found = find_each(self.store, path, &mut |entry| {
            bytes += entry.attr.size;
            batch.push(entry);
            if bytes >= OUTPUT_BUFFER as u64 || batch.len() == BATCH {
                printed = self.values(&batch, bytes);
                batch.clear();
                bytes = 0;
            }
            printed.is_ok() && self.written.is_ok()
        });
        printed.and_then(|()| self.values(&batch, bytes)).and(found)
    }

    /// Prints the values of `entries`, which have `bytes` in all. Short values that need no message
    /// are read together.
    fn values(&mut self, entries: &[PathEntry], bytes: u64) -> Result<()> {
        let inos: Vec<_> = entries.iter().map(|entry| entry.attr.ino).collect();
        let is_plain = !self.is_terminal && !self.decoded && bytes <= PIECE as u64;
        let mut values = Vec::with_capacity(if is_plain { bytes as usize } else { 0 });
        let ends = is_plain.then(|| self.vfs.read_many(&inos, &mut values));
        let is_open = |ends: &Vec<usize>| {
            let starts = [0].into_iter().chain(ends.iter().copied());
            let mut each = starts.zip(ends).map(|(start, &end)| &values[start..end]);
            each.all(|value| closed(self.vfs, value).is_none())
        };
        if ends.flatten().filter(is_open).is_none() {
            return entries.iter().try_for_each(|entry| self.value(entry));
        }
        if self.written.is_ok() {
            self.written = self.out.write_all(&values);
        }
        Ok(())
    }

    /// Prints a message after the values that precede it.
    fn say(&mut self, message: &impl Display) {
        if self.written.is_ok() {
            self.written = self.out.flush();
        }
        say(message);
    }

    fn value(&mut self, entry: &PathEntry) -> Result<()> {
        let store = self.store;
        let database = store.path().maybe_quote();
        let unreadable = |e| refused(store, &entry.shown(), &e);
        if entry.is_bucket() {
            let path = entry.shown();
            let path = path.maybe_quote();
            return Err(Failure::new(
                format!("{path} is a bucket"),
                format!("List it: boltfs ls {database} {path}"),
            ));
        }
        if self.decoded
            && let Some(note) = note_on_key(self.vfs, entry)
        {
            self.say(&note);
        }
        let path = entry.path.maybe_quote();
        let vfs = self.vfs;
        if let Ok(Some(closed)) = vfs.read(entry.attr.ino, 0, PIECE, |piece| closed(vfs, piece)) {
            let next = closed.advice.clone().unwrap_or_default();
            let failure = Failure::new(format!("{path} is {closed}"), next);
            if self.is_terminal {
                return Err(failure);
            }
            self.say(&failure);
        }
        if self.is_terminal && !is_all_text(self.vfs, entry).map_err(unreadable)? {
            return Err(Failure::new(
                format!("{path} is no text"),
                format!(
                    "See what it can be: boltfs cat --decoded {database} {path}; or its bytes: \
                     boltfs cat {database} {path} | xxd"
                ),
            ));
        }
        if self.written.is_ok() {
            let written = each_piece(self.vfs, entry, &mut |piece| self.out.write_all(piece));
            self.written = written.map_err(unreadable)?;
        }
        Ok(())
    }
}

/// Returns what a binary key can be, unless the decoded value says so: text and JSON are printed
/// unchanged.
fn note_on_key(vfs: &Vfs, entry: &PathEntry) -> Option<String> {
    let Ok(Decoded::Key(key)) = name::decode(&entry.name, false) else {
        return None;
    };
    let (line, text) = (key_line(&key)?, content(vfs, entry).ok()??);
    let name = String::from_utf8_lossy(&entry.name);
    (!text.ends_with(line.as_bytes())).then(|| format!("{name}: {}", line.trim_end()))
}

/// Returns why a value that is `shown` so could not be decrypted, if it is encrypted.
fn closed(vfs: &Vfs, shown: &[u8]) -> Option<Undecryptable> {
    let view = &vfs.options().view;
    view.keyring
        .as_ref()
        .filter(|_| !view.raw)?
        .undecryptable(shown)
}

/// Returns true if the whole value is text, so that a terminal can take it.
fn is_all_text(vfs: &Vfs, entry: &PathEntry) -> vfs::Result<bool> {
    let mut offset = 0;
    loop {
        let text_len = |piece: &[u8]| {
            let text = match piece.len() {
                PIECE => whole_characters(piece),
                _ => piece,
            };
            is_text(text).then_some(text.len() as u64)
        };
        match vfs.read(entry.attr.ino, offset, PIECE, text_len)? {
            None => return Ok(false),
            Some(0) => return Ok(true),
            Some(len) => offset += len,
        }
    }
}

/// `piece` without a character that goes on in the next one.
fn whole_characters(piece: &[u8]) -> &[u8] {
    match str::from_utf8(piece) {
        Err(e) if e.error_len().is_none() => piece.get(..e.valid_up_to()).unwrap_or(piece),
        _ => piece,
    }
}
