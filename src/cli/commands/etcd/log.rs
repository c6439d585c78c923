//! `boltfs etcd log DIR [KEY…]`: lists the changes of etcd's keys, newest first.

mod format;
mod selection;

use std::ffi::OsString;
use std::io::{self, BufWriter, Write};

use clap::Args;
use jiff::{SignedDuration, Timestamp};
use os_display::Quotable;

use super::database_args::{DatabaseArgs, open_as_recorded, with_history};
use crate::cli::commands::args::KeyFileArgs;
use crate::cli::exit::failure_if;
use crate::etcd::cluster::selector::join_kind_and_names;
use crate::etcd::datadir::history::{Unapplied, old_member};
use crate::etcd::datadir::key_files::read_keys_for;
use crate::etcd::mvcc::history::authorship::is_long_before;
use crate::etcd::mvcc::history::changes::ChangeList;
use crate::etcd::mvcc::history::rebuilt::GUESSED_SUB;
use crate::etcd::mvcc::record::{KeyValue, RecordKey, Revision};
use crate::etcd::open::key_index::build_index;
use crate::etcd::wal::history::unapplied::RequestedWrite;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::host::text::plural;
use crate::k8s::encryption::EncryptionKeys;
use format::ListedChange;
use selection::LogSelection;

/// List the changes of etcd's keys, newest first
///
/// One line for each change: revision, put or delete, bytes, key, and for a Kubernetes object the
/// time and field manager. In a data directory, compacted revisions are rebuilt from the WAL, which
/// often reaches back for hours. `~` before a revision marks a request that may have failed, or
/// have created another revision. Requests behind a gap in the WAL are listed in this way, too.
///
/// etcd records no times. A change that set no timestamp in the object, such as a deletion or an
/// edit by boltfs, shows `after TIME`. `?` marks a manager who may have made an earlier change
/// instead. Exit status: 1 if damage hides changes; 2 on an error.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd log db /registry/configmaps/shop/app")]
pub struct LogArgs {
    #[command(flatten)]
    file: DatabaseArgs,

    /// Only keys with this prefix, or objects as in kubectl: deploy/web, secrets (default: all)
    #[arg(value_name = "KEY")]
    keys: Vec<OsString>,

    /// Only objects in this namespace
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,

    /// Show each change as a diff; with --json, add the stored value in base64
    #[arg(short, long)]
    patch: bool,

    /// List at most this many changes
    #[arg(short = 'n', long, value_name = "NUMBER", value_parser = parse_number)]
    number: Option<usize>,

    /// Omit changes known to be older than 2h, 30m, or a time such as 2026-12-31T23:59:59Z
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<Timestamp>,

    /// Print a JSON object for each change
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    encryption: KeyFileArgs,
}

fn parse_number(text: &str) -> std::result::Result<usize, &'static str> {
    text.parse()
        .map_err(|_| "give a number of changes; --namespace selects a namespace")
}

fn parse_since(text: &str) -> std::result::Result<Timestamp, String> {
    if let Ok(ago) = text.parse::<SignedDuration>() {
        let then = Timestamp::now().checked_sub(ago.abs());
        return then.map_err(|e| e.to_string());
    }
    text.parse()
        .map_err(|_| "give 2h, 30m, or a time as 2026-12-31T23:59:59Z".to_owned())
}

impl LogArgs {
    /// Prints the changes. Returns the exit status: 1 if damage hides changes.
    ///
    /// # Errors
    /// The database cannot be read.
    pub fn run(self) -> Result<u8> {
        let keys = read_keys_for(&self.file.database, &self.encryption.key_files)?;
        let opened = open_as_recorded(&self.file)?;
        let is_inexact = opened.exactness_of_recovery().may_lack_writes();

        let unapplied = Unapplied::open(
            opened.file.path(),
            &opened.snapshot,
            opened.history.is_some(),
            &self.file.wal.options(),
        );
        let (snapshot, rebuilt) = with_history(opened)?;
        let check = format!("See what is damaged: {}", self.file.command("check"));
        let changes = ChangeList::read(&snapshot, &keys, Timestamp::now())
            .map_err(|e| Failure::new(e.to_string(), check.clone()))?;
        // Only a kind needs the live keys, for the CRDs among them.
        let may_be_kind = |key: &OsString| !key.as_encoded_bytes().starts_with(b"/");
        let index = if self.keys.iter().any(may_be_kind) {
            Some(build_index(&snapshot, None)?.with_keys(&snapshot, &keys))
        } else {
            None
        };
        let names = match &index {
            Some(index) => join_kind_and_names(&snapshot, index, &self.keys),
            None => Vec::new(),
        };
        let namespace = self.namespace.as_deref();
        let mut listing = Listing {
            args: &self,
            selection: LogSelection::new(&self.keys, &names, namespace, &snapshot, index.as_ref()),
            keys: &keys,
            out: BufWriter::new(io::stdout().lock()),
            listed_count: 0,
            undated_count: 0,
        };
        let unapplied_writes = match &unapplied {
            Some(unapplied) => unapplied.writes()?,
            None => Vec::new(),
        };
        let next_revision = unapplied.as_ref().map_or(0, Unapplied::next_revision);
        let print_result = listing.print_unapplied(&unapplied_writes, next_revision, &changes);
        match print_result.and_then(|()| listing.print(&changes)) {
            Ok(()) => listing.report(),
            Err(e) if e.kind() == io::ErrorKind::BrokenPipe => {}
            Err(e) => return Err(Failure::new(format!("cannot print: {e}"), "Try again.")),
        }

        if let Some(range) = rebuilt {
            let first = range.first;
            let compacted = range.compacted;
            log::info!("revisions {first} to {compacted} are compacted, and rebuilt from the WAL");
        }
        if !unapplied_writes.is_empty() {
            log::warn!(
                "the WAL has {} that cannot be replayed, marked \"not applied\": a request may \
                 have failed, and changes before it may be missing. {check}",
                plural::count(unapplied_writes.len() as u64, "later write")
            );
        }
        if changes.damaged > 0 {
            let places = plural::count(changes.damaged, "place");
            log::warn!("{places} of etcd's records cannot be read: changes are missing. {check}");
        }
        Ok(failure_if(
            is_inexact || changes.damaged > 0 || !unapplied_writes.is_empty(),
        ))
    }
}

/// The state of the output.
struct Listing<'a, W> {
    args: &'a LogArgs,
    selection: LogSelection<'a>,
    keys: &'a EncryptionKeys,
    out: W,
    listed_count: usize,
    /// The number of listed changes that may be older than `--since`.
    undated_count: u64,
}

impl<W: Write> Listing<'_, W> {
    /// Prints the selected writes that were not applied. `revision` is the lowest that one of them
    /// can have created.
    fn print_unapplied(
        &mut self,
        writes: &[RequestedWrite<'_>],
        revision: i64,
        changes: &ChangeList<'_>,
    ) -> io::Result<()> {
        for write in writes.iter().rev() {
            if self.is_full() || !self.selection.overlaps(write.keys) {
                continue;
            }
            let key = write.keys.key;
            let value = write.value.unwrap_or_default();
            let change = ListedChange {
                record: RecordKey {
                    revision: Revision {
                        main: revision,
                        sub: GUESSED_SUB,
                    },
                    is_tombstone: write.value.is_none(),
                },
                kv: KeyValue {
                    key,
                    value,
                    ..KeyValue::default()
                },
                author: changes.authorship_of_later(key, write.value),
                wal_index: Some(write.index),
                range_end: write.keys.end,
            };
            self.print_one(&change, || None)?;
        }
        Ok(())
    }

    /// Prints the selected changes.
    fn print(&mut self, changes: &ChangeList<'_>) -> io::Result<()> {
        for (position, record) in changes.newest_first() {
            let is_selected = self.selection.contains(record.kv.key);
            if self.is_full() {
                break;
            }
            if !is_selected && self.args.since.is_none() {
                continue;
            }
            let author = changes.authorship(position);
            if let Some(since) = self.args.since
                && let Some(time) = author.time
                && author.is_exact
            {
                // Changes come newest first. Once a change of any key, selected or not, is well
                // before `since`, all remaining changes are too.
                if is_long_before(time, since) {
                    break;
                }
                if time < since {
                    continue;
                }
            }
            if !is_selected {
                continue;
            }
            let change = ListedChange {
                record: record.key,
                kv: record.kv,
                author,
                wal_index: None,
                range_end: &[],
            };
            self.print_one(&change, || changes.replaced_value(position))?;
        }
        self.out.flush()
    }

    fn is_full(&self) -> bool {
        self.args
            .number
            .is_some_and(|limit| self.listed_count >= limit)
    }

    /// Prints one change. `previous_value` returns the value that it replaced, if that is known.
    fn print_one<'v>(
        &mut self,
        change: &ListedChange<'_>,
        previous_value: impl FnOnce() -> Option<&'v [u8]>,
    ) -> io::Result<()> {
        self.listed_count += 1;
        // A change without a timestamp may be older than `--since`, too.
        if let Some(since) = self.args.since
            && change.author.time.is_none_or(|time| time < since)
        {
            self.undated_count += 1;
        }
        if self.args.json {
            return writeln!(self.out, "{}", change.as_json(self.args.patch));
        }
        writeln!(self.out, "{}", change.as_line())?;
        if self.args.patch {
            change.print_patch(&mut self.out, previous_value(), self.keys)?;
        }
        Ok(())
    }

    /// Explains an empty listing, and warns of the changes that `--since` cannot date.
    fn report(&self) {
        if self.listed_count == 0 && !self.is_full() {
            let mut message = "no change in the history matches".to_owned();
            if let Some(old) = old_member(&self.args.file.database) {
                message.push_str(&format!(
                    ". The history from before the last edit is in {}",
                    old.maybe_quote()
                ));
            }
            say(&message);
        }
        if self.undated_count > 0 {
            log::warn!(
                "--since cannot date {}: they have no timestamp of their own, and may be older",
                plural::count(self.undated_count, "listed change")
            );
        }
    }
}
