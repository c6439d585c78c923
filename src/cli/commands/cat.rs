//! `boltfs cat`: prints values without a mount.

use std::borrow::Cow;
use std::convert::Infallible;
use std::ffi::OsString;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::mem;
use std::ops::ControlFlow::{self, Break, Continue};

use clap::Args;

use super::args::{ExactArgs, RESERVE_HELP, SnapshotFlag, SourceArgs};
use crate::bolt::live::Below;
use crate::cli::exit::{FAILURE, SUCCESS};
use crate::fs::vfs::{self, Vfs};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::pipeline::{Batch, with_pipeline};
use crate::host::terminal::backlog::{Backlog, QueuedStdout, queued_stdout};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Level, Message, Note};
use crate::host::terminal::printer::{say, say_note};
use crate::host::terminal::stdout::printed;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::line;
use crate::ops::direct::etcd_key::{self, Takes};
use crate::ops::direct::finder::Finder;
use crate::ops::direct::path::{PathEntry, decoded_root, root};
use crate::ops::direct::value::{
    DoubtfulNumber, EncryptedValues, PIECE_LEN, ValuesHint, for_each_piece, read_value,
    undecryptable,
};
use crate::ops::direct::{DatabaseSource, vfs_failure};
use crate::store::Store;
use crate::value::decoded::key_line;
use crate::value::glob::WILDCARDS;
use crate::value::name::{Decoded, Parent};
use crate::value::text::is_text;

/// Print the values of keys
///
/// Needs no mount, and prints values as a mount shows them. On a terminal, each of several values
/// is preceded by its path, and a binary value is shown as with --decoded. Exit status: 0 done; 1 a
/// path does not exist, is a bucket or cannot be read (the other values are still printed).
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs cat db users/alice posts/2")]
pub struct CatArgs {
    #[command(flatten)]
    pub read: ReadArgs,

    #[arg(long, requires = "snapshot", help = RESERVE_HELP, hide_short_help = true)]
    force: bool,

    /// Keys, as ls prints them, or as a number, UUID or URL. '*', '?' and '[…]' match names and key
    /// bytes
    #[arg(value_name = "PATH", required = true)]
    pub paths: Vec<OsString>,
}

// The options of the commands that read values.
#[derive(Debug, Args)]
pub struct ReadArgs {
    #[command(flatten)]
    source: SourceArgs,

    #[command(flatten)]
    snapshot: SnapshotFlag,

    #[command(flatten)]
    exact: ExactArgs,

    /// Decode binary keys and values (a best guess): time, number, protobuf, MessagePack, gzip, …
    #[arg(long, conflicts_with = "raw")]
    pub decoded: bool,
}

impl ReadArgs {
    /// Returns true if values are read as they are stored.
    pub fn is_raw(&self) -> bool {
        self.source.view.raw
    }

    /// Returns true if an option selects the form of binary values.
    pub fn is_translated(&self) -> bool {
        self.decoded || self.source.view.values.is_some() || self.source.view.int
    }

    /// Returns the database, to read `paths` and the part `below` them.
    pub fn source(&self, paths: &[OsString], below: Below, force: bool) -> DatabaseSource {
        let mut source = self.snapshot.with_force(force).source_of(&self.source, paths, below);
        source.view.stored_sizes = true;
        self.exact.applied_to(source)
    }

    /// Opens `source`. Also returns the root of the tree with the selected form of values.
    pub fn open(&self, source: &DatabaseSource) -> Result<(Store, PathEntry)> {
        let store = source.open_to_read()?;
        let root = if self.decoded { decoded_root(&store)? } else { root(&store)? };
        Ok((store, root))
    }
}

impl CatArgs {
    /// Returns the database, for a command that may read any part of it.
    pub fn whole_source(&self) -> DatabaseSource {
        self.read.snapshot.with_force(self.force).source(&self.read.source)
    }

    /// Prints the values in order. Returns the exit status: 1 if any could not be printed.
    pub fn run(self) -> Result<u8> {
        let source = self.read.source(&self.paths, Below::Nothing, self.force);
        let (store, root) = self.read.open(&source)?;
        let mut cat = Cat {
            store: &store,
            vfs: &store.vfs(),
            decoded: self.read.decoded,
            hint: ValuesHint::new(&store.vfs(), !self.read.decoded),
            encrypted: EncryptedValues::default(),
            doubtful: DoubtfulNumber::default(),
            is_terminal: io::stdout().is_terminal(),
            out: queued_stdout(Backlog::Values),
            write_result: Ok(()),
            has_failed: false,
            has_several_keys: self.paths.len() > 1,
            has_heading: false,
            has_decoded: false,
        };
        cat.print_matches(&root, &self.paths);
        printed(cat.write_result.and_then(|()| cat.out.flush()))?;
        // A pipe gets the ciphertext, as from a mount; a terminal gets nothing.
        let (level, treated) = if cat.is_terminal {
            (Level::Error, "not printed")
        } else {
            (Level::Warning, "printed as stored")
        };
        if let Some(message) = cat.encrypted.warning_by_name(treated) {
            logging::warn(Message { level, ..message });
        }
        if let Some(warning) = cat.doubtful.warning() {
            logging::warn(warning);
        }
        if cat.has_decoded {
            let more = cat.hint.text().unwrap_or("a pipe gets the stored bytes");
            say_note(&Note::fact(format!("shown as with --decoded; {more}")));
        }
        Ok(if cat.has_failed { FAILURE } else { SUCCESS })
    }
}

/// Prints values on standard output.
struct Cat<'a> {
    store: &'a Store,
    vfs: &'a Vfs,
    decoded: bool,
    hint: ValuesHint,
    encrypted: EncryptedValues,
    doubtful: DoubtfulNumber,
    is_terminal: bool,
    out: BufWriter<QueuedStdout>,
    /// The first write error. Nothing more is printed after it.
    write_result: io::Result<()>,
    /// At least one path or value could not be printed.
    has_failed: bool,
    /// More than one key was asked for.
    has_several_keys: bool,
    /// A heading was printed.
    has_heading: bool,
    /// A binary value was decoded for the terminal, without `--decoded`.
    has_decoded: bool,
}

impl Cat<'_> {
    /// Prints the values of the keys that `paths` match. Like cat(1), reports each failure and
    /// continues.
    fn print_matches(&mut self, root: &PathEntry, paths: &[OsString]) {
        let Cat { store, vfs, is_terminal, .. } = *self;
        let scan_file = vfs.file_scanner();
        let render = |entry: &PathEntry, text: &mut Vec<u8>| {
            // A terminal needs the checks of `print_value`, and a long value is printed in pieces.
            if is_terminal || entry.attr.size > PIECE_LEN as u64 {
                return false;
            }
            scan_file(entry.attr.ino).map(|content| text.extend_from_slice(&content)).is_some()
        };
        let mut has_match = false;
        with_pipeline(&render, |pipeline| {
            for path in paths {
                // A wildcard can cause a warning, which follows the messages on earlier keys.
                if path.to_string_lossy().contains(WILDCARDS) {
                    let Continue(()) = pipeline.flush(&mut |batch| self.print_batch(batch));
                }
                let path = etcd_key::operand(store, path, Takes::Keys).path;
                let found = Finder::new(store, &path).each(root.clone(), &mut |entry| {
                    // A key is printed only after the next match, so this precedes any output.
                    self.has_several_keys |= mem::replace(&mut has_match, true);
                    if !self.decoded {
                        self.doubtful.meet(vfs, &entry);
                    }
                    let bytes = entry.path.len() + entry.attr.size as usize;
                    let Continue(()) =
                        pipeline.push(entry, bytes, &mut |batch| self.print_batch(batch));
                    if self.write_result.is_ok() { Continue(()) } else { Break(()) }
                });
                if found.is_err() {
                    let Continue(()) = pipeline.flush(&mut |batch| self.print_batch(batch));
                    self.report_failure(found);
                }
            }
            let Continue(()) = pipeline.flush(&mut |batch| self.print_batch(batch));
        });
    }

    fn report_failure(&mut self, result: Result<()>) {
        if let Err(failure) = result {
            self.say(&failure);
            self.has_failed = true;
        }
    }

    /// Prints the values of `batch`, which tells for each entry whether its text was rendered.
    fn print_batch(&mut self, batch: &Batch<PathEntry, bool>) -> ControlFlow<Infallible> {
        let is_valid = !self.vfs.has_lost_bytes();
        let needs_no_message = |(_, &is_rendered, text): (_, &bool, _)| {
            is_rendered && undecryptable(self.vfs, text).is_none()
        };
        if is_valid && !self.decoded && batch.rendered().all(needs_no_message) {
            self.write(batch.text());
            return Continue(());
        }
        for (entry, &is_rendered, text) in batch.rendered() {
            if is_rendered && is_valid {
                self.print_rendered(entry, text);
            } else {
                let result = self.print_value(entry);
                self.report_failure(result);
            }
        }
        Continue(())
    }

    /// Prints `text`, the content of `entry`, to a pipe or a file.
    fn print_rendered(&mut self, entry: &PathEntry, text: &[u8]) {
        if self.write_result.is_err() {
            return;
        }
        if self.decoded
            && let Some(note) = note_on_key(self.vfs, entry, || Some(text.into()))
        {
            self.say(note);
        }
        self.encrypted.meet(self.vfs, &entry.path, text);
        self.write(text);
    }

    fn write(&mut self, text: &[u8]) {
        if self.write_result.is_ok() {
            self.write_result = self.out.write_all(text);
        }
    }

    /// Prints a message after the values that precede it.
    fn say(&mut self, message: impl Into<Message>) {
        if self.write_result.is_ok() {
            self.write_result = self.out.flush();
        }
        say(message);
    }

    /// Prints the value of `entry`. A terminal gets neither ciphertext nor binary bytes.
    fn print_value(&mut self, entry: &PathEntry) -> Result<()> {
        let store = self.store;
        let to_failure = |e| vfs_failure(store, &entry.display_path(), &e);
        if entry.is_bucket() {
            let path = entry.display_path();
            return Err(Failure::new(
                format!("{} is a bucket", path.maybe_quote()),
                Note::hint("list it").run(CommandLine::on("ls", store.path()).arg(&path)),
            ));
        }
        let read_text = || read_value(self.vfs, entry).ok()?.map(Cow::Owned);
        if self.decoded
            && let Some(note) = note_on_key(self.vfs, entry, read_text)
        {
            self.say(note);
        }
        let vfs = self.vfs;
        let is_encrypted = vfs.read(entry.attr.ino, 0, PIECE_LEN, |piece| {
            self.encrypted.meet(vfs, &entry.path, piece)
        });
        if matches!(is_encrypted, Ok(true)) && self.is_terminal {
            // One message at the end reports all encrypted values.
            self.has_failed = true;
            return Ok(());
        }
        let mut entry = Cow::Borrowed(entry);
        if self.is_terminal && !is_all_text(vfs, &entry).map_err(to_failure)? {
            entry = Cow::Owned(self.decode_for_terminal(&entry)?);
            self.has_decoded = true;
        }
        if self.write_result.is_ok() {
            self.write_result = self.write_value(&entry).map_err(to_failure)?;
        }
        Ok(())
    }

    /// Returns the entry that shows the binary value of `entry` as text.
    fn decode_for_terminal(&self, entry: &PathEntry) -> Result<PathEntry> {
        let (store, vfs) = (self.store, self.vfs);
        let to_failure = |e| vfs_failure(store, &entry.display_path(), &e);
        vfs.read(entry.attr.ino, 0, usize::MAX, |content| self.hint.meet(content))
            .map_err(to_failure)?;
        let mut decoded = entry.clone();
        decoded.attr = vfs.getattr(entry.attr.ino.decoded()).map_err(to_failure)?;
        // A very large value is not decoded.
        let is_decodable = is_all_text(vfs, &decoded).map_err(to_failure)?;
        if is_decodable && !vfs.options().view.raw {
            return Ok(decoded);
        }

        let cat = CommandLine::on("cat", store.path()).arg(&entry.path);
        let mut failure = Failure::of(format!("{} is binary", entry.path.maybe_quote()));
        if is_decodable {
            failure = failure.with(Note::hint("to decode it").run(cat.clone().flag("--decoded")));
        }
        Err(failure.with(Note::hint("to print its bytes").run(format!("{cat} | xxd"))))
    }

    /// Prints one value. On a terminal, one of several gets a heading as from head(1), and ends
    /// with a newline. A pipe gets the bytes alone.
    fn write_value(&mut self, entry: &PathEntry) -> vfs::Result<io::Result<()>> {
        if !(self.is_terminal && self.has_several_keys) {
            return for_each_piece(self.vfs, entry, &mut |piece| self.out.write_all(piece));
        }
        let gap = if self.has_heading { "\n" } else { "" };
        self.has_heading = true;
        let path = entry.clone().with_whole_path(self.vfs).path;
        if let Err(e) = writeln!(self.out, "{gap}==> {} <==", line(&path)) {
            return Ok(Err(e));
        }
        let mut last_byte = b'\n';
        let write_result = for_each_piece(self.vfs, entry, &mut |piece| {
            last_byte = piece.last().copied().unwrap_or(last_byte);
            self.out.write_all(piece)
        })?;
        let end: &[u8] = if last_byte == b'\n' { b"" } else { b"\n" };
        Ok(write_result.and_then(|()| self.out.write_all(end)))
    }
}

/// Returns the decoded form of a binary key, unless the decoded value already ends with it. Text
/// and JSON values never do, since they are printed unchanged.
fn note_on_key<'a>(
    vfs: &Vfs,
    entry: &PathEntry,
    read_text: impl FnOnce() -> Option<Cow<'a, [u8]>>,
) -> Option<String> {
    let Ok(Decoded::Key(key)) = vfs.options().view.names.decode(&entry.name, Parent::Other) else {
        return None;
    };
    let line = key_line(&key)?;
    if read_text()?.ends_with(line.as_bytes()) {
        return None;
    }
    let name = String::from_utf8_lossy(&entry.name);
    Some(format!("{name}: {}", line.trim_end()))
}

/// Returns true if the whole value is text, and so safe for a terminal.
fn is_all_text(vfs: &Vfs, entry: &PathEntry) -> vfs::Result<bool> {
    let mut offset = 0;
    loop {
        let text_len = |piece: &[u8]| {
            let text = match piece.len() {
                PIECE_LEN => whole_characters(piece),
                _ => piece,
            };
            is_text(text).then_some(text.len() as u64)
        };
        match vfs.read(entry.attr.ino, offset, PIECE_LEN, text_len)? {
            None => return Ok(false),
            Some(0) => return Ok(true),
            Some(len) => offset += len,
        }
    }
}

/// Returns `piece` without a final UTF-8 character that continues in the next piece.
fn whole_characters(piece: &[u8]) -> &[u8] {
    match str::from_utf8(piece) {
        Err(e) if e.error_len().is_none() => piece.get(..e.valid_up_to()).unwrap_or(piece),
        _ => piece,
    }
}
