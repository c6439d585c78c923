//! `boltfs etcd log DIR [KEY…]`: lists the changes of etcd's keys, newest first.

use std::borrow::Cow;
use std::ffi::{OsStr, OsString};
use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::database_args::{DatabaseArgs, open_as_recorded, with_history};
use crate::bolt::Snapshot;
use crate::cli::commands::args::KeyFileArgs;
use crate::cli::exit::failure_if;
use crate::datadir::history::{Unapplied, old_member};
use crate::datadir::key_files::read_keys_for;
use crate::etcd::cluster::layout::all_roots;
use crate::etcd::cluster::selector::{ResourceSelector, join_kind_and_names};
use crate::etcd::mvcc::authorship::{Authorship, is_long_before};
use crate::etcd::mvcc::history::{ChangeList, GUESSED_SUB, UNORDERED_SUB, is_guess};
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::{KeyValue, RecordKey};
use crate::etcd::revision::Revision;
use crate::etcd::wal::history::RequestedWrite;
use crate::etcd::wal::request::KeyRange;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::backlog::{Backlog, queued_stdout};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::printer::say;
use crate::host::text::plural;
use crate::host::text::visible::{self, line, visible};
use crate::k8s::apply_form;
use crate::k8s::display::{ObjectForm, write};
use crate::k8s::encryption::{DecryptError, EncryptionKeys};
use crate::k8s::object_key::Roots;
use crate::open::etcd::build_index;
use crate::ops::diff::compare_lines;
use crate::value::text;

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
    text.parse().map_err(|_| "give a number of changes; --namespace selects a namespace")
}

fn parse_since(text: &str) -> std::result::Result<Timestamp, String> {
    if let Ok(ago) = text.parse::<SignedDuration>() {
        let then = Timestamp::now().checked_sub(ago.abs());
        return then.map_err(|e| e.to_string());
    }
    text.parse().map_err(|_| "give 2h, 30m or 2026-12-31T23:59:59Z".to_owned())
}

impl LogArgs {
    /// Prints the changes. Returns the exit status: 1 if damage hides changes.
    pub fn run(self) -> Result<u8> {
        let keys = read_keys_for(&self.file.target.database, &self.encryption.key_files)?;
        let opened = open_as_recorded(&self.file)?;
        let is_inexact = opened.exactness_of_recovery().may_lack_writes();

        let unapplied = Unapplied::open(
            opened.file.path(),
            &opened.snapshot,
            opened.history.is_some(),
            &self.file.target.wal.options(),
        );
        let (snapshot, rebuilt) = with_history(opened)?;
        let changes = ChangeList::read(&snapshot, &keys, Timestamp::now())
            .map_err(|e| Failure::new(e.to_string(), self.file.check_hint()))?;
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
            out: queued_stdout(Backlog::Values),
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
            Err(e) => return Err(Failure::new(format!("cannot print: {e}"), "try again")),
        }

        if let Some(range) = rebuilt {
            let first = range.first;
            let compacted = range.compacted;
            log::info!("revisions {first} to {compacted} are compacted, and rebuilt from the WAL");
        }
        if !unapplied_writes.is_empty() {
            let writes = plural::count(unapplied_writes.len() as u64, "later write");
            let what =
                format!("the WAL has {writes} that cannot be replayed, marked \"not applied\"");
            let risk =
                Note::detail("a request may have failed, and changes before it may be missing");
            logging::warn(Message::warning(what).with(risk).with(self.file.check_hint()));
        }
        if changes.damaged > 0 {
            let places = plural::count(changes.damaged, "place");
            let what = format!("{places} of etcd's records cannot be read: changes are missing");
            logging::warn(Message::warning(what).with(self.file.check_hint()));
        }
        Ok(failure_if(is_inexact || changes.damaged > 0 || !unapplied_writes.is_empty()))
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
                    revision: Revision { main: revision, sub: GUESSED_SUB },
                    is_tombstone: write.value.is_none(),
                },
                kv: KeyValue { key, value, ..KeyValue::default() },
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
        self.args.number.is_some_and(|limit| self.listed_count >= limit)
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
            let hint = old_member(&self.args.file.target.database).map(|old| {
                Note::hint("to see the history from before the last edit")
                    .run(CommandLine::new("etcd log").path(old))
            });
            say(Message::outcome("no change in the history matches").with_all(hint));
        }
        if self.undated_count > 0 {
            logging::warn(format!(
                "--since cannot date {}: they have no timestamp, and may be older",
                plural::count(self.undated_count, "listed change")
            ));
        }
    }
}

// Selects the keys whose changes `boltfs etcd log` lists.

/// Key prefixes and kubectl-style names, limited to a namespace.
struct LogSelection<'a> {
    prefixes: &'a [OsString],
    objects: Vec<ResourceSelector<'a>>,
    namespace: Option<&'a str>,
    /// The prefixes of the clusters, if there is a namespace.
    roots: Roots,
}

impl<'a> LogSelection<'a> {
    /// Selects keys by `prefixes`, and objects by `names`, which need the `index` of the live keys.
    pub fn new(
        prefixes: &'a [OsString],
        names: &'a [Cow<'a, OsStr>],
        namespace: Option<&'a str>,
        snapshot: &Snapshot,
        index: Option<&Index>,
    ) -> LogSelection<'a> {
        let mut roots = Roots::default();
        if namespace.is_some()
            && let Ok(markers) =
                Index::latest_of(snapshot, &mut |kv| Roots::marked_by(kv.key).is_some())
        {
            roots = all_roots(snapshot, &markers);
        }
        let objects = match index {
            Some(index) => names
                .iter()
                .map(|name| name.as_encoded_bytes())
                .filter_map(|name| ResourceSelector::read(snapshot, index, name, namespace))
                .collect(),
            None => Vec::new(),
        };
        LogSelection { prefixes, objects, namespace, roots }
    }

    /// Returns true if the changes of `key` are listed.
    pub fn contains(&self, key: &[u8]) -> bool {
        let has_prefix = self.prefixes.is_empty() || self.prefixes().any(|p| key.starts_with(p));
        (has_prefix && self.is_in_namespace(key))
            || self.objects.iter().any(|name| name.matches(key))
    }

    /// Returns true if a change of `keys` may affect a selected key.
    pub fn overlaps(&self, keys: KeyRange<'_>) -> bool {
        let is_by_name = !self.objects.is_empty() || self.namespace.is_some();
        let is_range = !keys.end.is_empty();
        self.contains(keys.key)
            || (is_range && (is_by_name || self.prefixes().any(|p| keys.contains(p))))
    }

    fn prefixes(&self) -> impl Iterator<Item = &[u8]> {
        self.prefixes.iter().map(|prefix| prefix.as_encoded_bytes())
    }

    fn is_in_namespace(&self, key: &[u8]) -> bool {
        let is_in = |namespace| self.roots.is_in_namespace(key, namespace);
        self.namespace.is_none_or(is_in)
    }
}

// Formats one change for `boltfs etcd log`: as a line, as a diff, or as JSON.

/// One listed change.
struct ListedChange<'a> {
    /// The revision and the tombstone mark.
    pub record: RecordKey,
    /// The key and the value.
    pub kv: KeyValue<'a>,
    pub author: Authorship,
    /// The raft index, for a request that could not be replayed.
    pub wal_index: Option<u64>,
    /// The `range_end` of such a request, if it deletes a range; otherwise empty.
    pub range_end: &'a [u8],
}

impl ListedChange<'_> {
    fn verb(&self) -> &'static str {
        if self.record.is_tombstone { "delete" } else { "put" }
    }

    /// Returns the change as one line of text.
    pub fn as_line(&self) -> String {
        let revision = match self.record.revision {
            revision if is_guess(revision) => format!("~{}", revision.main),
            revision if revision.sub >= UNORDERED_SUB => revision.main.to_string(),
            revision => revision.to_string(),
        };
        let verb = self.verb();
        let size = self.kv.value.len();
        let key = visible::key(self.kv.key);
        let mut text = format!("{revision:>10}  {verb:6} {size:>8}  {key}");
        if !self.range_end.is_empty() {
            text.push_str(&format!(" up to {}", visible::key(self.range_end)));
        }
        let (after, doubt) = if self.author.is_exact { ("", "") } else { ("after ", "?") };
        if let Some(time) = self.author.time {
            text.push_str(&format!("  {after}{time}"));
        }
        if let Some(manager) = &self.author.manager {
            text.push_str(&format!("  {}{doubt}", line(manager)));
        }
        if let Some(index) = self.wal_index {
            text.push_str(&format!("  (WAL entry {index}, not applied)"));
        }
        text
    }

    /// Returns the change as a JSON object. `with_value` adds the stored bytes, in base64.
    pub fn as_json(&self, with_value: bool) -> serde_json::Value {
        let ListedChange { record, author, .. } = self;
        let is_approximate = record.is_tombstone || (author.time.is_some() && !author.is_exact);
        let mut object = json!({
            "revision": record.revision.main,
            "revisionIsCertain": !is_guess(record.revision),
            "type": self.verb(),
            "key": String::from_utf8_lossy(self.kv.key),
            "bytes": self.kv.value.len(),
            "time": author.time.map(|time| time.to_string()),
            "timeIsAbout": is_approximate,
            "manager": author.manager,
            "managerIsCertain": author.manager.is_some() && author.is_exact,
        });
        if let Some(index) = self.wal_index {
            object["unappliedEntry"] = index.into();
        }
        if !self.range_end.is_empty() {
            object["rangeEnd"] = String::from_utf8_lossy(self.range_end).into();
        }
        if with_value && !record.is_tombstone {
            object["value"] = STANDARD.encode(self.kv.value).into();
        }
        object
    }

    /// Prints the diff from `before`, which is `None` if the previous value is unknown. Ciphertext
    /// that `keys` cannot decrypt is described in one line.
    fn print_patch(
        &self,
        out: &mut dyn Write,
        before: Option<&[u8]>,
        keys: &EncryptionKeys,
    ) -> io::Result<()> {
        let render = |value: &[u8]| {
            let value = keys.decrypt(self.kv.key, value)?;
            let text = match apply_form::read(&value) {
                Some(object) => write(&object, ObjectForm::Yaml),
                None => text::shown(&value).into_owned(),
            };
            Ok(String::from_utf8_lossy(&text).into_owned())
        };
        let new = match render(self.kv.value) {
            Ok(new) => new,
            Err(e) => return writeln!(out, "(the value is {})\n", describe(&e)),
        };
        let old = match before.map(render) {
            Some(Ok(old)) => old,
            Some(Err(e)) => {
                writeln!(out, "(the previous value is {})", describe(&e))?;
                String::new()
            }
            None => {
                writeln!(out, "(the previous value is unknown)")?;
                String::new()
            }
        };
        let old: Vec<&str> = old.split_terminator('\n').collect();
        let new: Vec<&str> = new.split_terminator('\n').collect();
        let diff = compare_lines(&old, &new);
        let text = diff.unified_diff().context_radius(3).to_string();
        writeln!(out, "{}", visible(&text))
    }
}

/// Describes a value that cannot be decrypted.
fn describe(e: &DecryptError) -> String {
    let option = match e {
        DecryptError::NoKey { given, .. } if given.is_empty() => "; add --encryption-config FILE",
        _ => "",
    };
    format!("{}{option}", line(&e.to_string()))
}
