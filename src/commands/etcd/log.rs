//! `boltfs etcd log DIR [KEY…]`: what was written to etcd, newest first.

use std::collections::{HashMap, VecDeque};
use std::ffi::OsString;
use std::io::{self, BufWriter, Write};
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;

use clap::Args;
use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use similar::TextDiff;

use super::opened::{DatabaseArgs, open_past};
use crate::bolt::Snapshot;
use crate::commands::exit::SUCCESS;
use crate::datadir::history::HistoryRange;
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::k8s::apply;
use crate::etcd::k8s::node::Value;
use crate::etcd::k8s::shown::{Form, write};
use crate::etcd::record::{KeyValue, Record, RecordKey};
use crate::host::failure::{Failure, Result};
use crate::view::text;
use crate::view::visible::{self, line, visible};

/// Print what was written to etcd, newest first
///
/// A line for each change: revision, put or delete, bytes, key, and for Kubernetes who wrote it and
/// when. From the database, and, if it lies in etcd's data directory, from etcd's log: that often
/// reaches back for hours, past compactions. Where the log leaves it open which change made a
/// revision that is compacted, `~` stands before the number.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd log db /registry/configmaps/shop/app")]
pub struct LogArgs {
    #[command(flatten)]
    file: DatabaseArgs,

    /// Only keys that start so (default: all)
    #[arg(value_name = "KEY")]
    keys: Vec<OsString>,

    /// What changed, as a diff
    #[arg(short, long)]
    patch: bool,

    /// No more changes than these
    #[arg(short = 'n', long, value_name = "NUMBER")]
    number: Option<usize>,

    /// Only what was written since: 2h, 30m, or a time as 2026-12-31T23:59:59Z
    #[arg(long, value_name = "TIME", value_parser = since)]
    since: Option<Timestamp>,

    /// A JSON object for each change
    #[arg(long, conflicts_with = "patch")]
    json: bool,
}

fn since(text: &str) -> std::result::Result<Timestamp, String> {
    if let Ok(ago) = text.parse::<SignedDuration>() {
        let then = Timestamp::now().checked_sub(ago.abs());
        return then.map_err(|e| e.to_string());
    }
    text.parse()
        .map_err(|_| "give 2h, 30m, or a time as 2026-12-31T23:59:59Z".to_owned())
}

/// A change of a key.
struct Change<'a> {
    record: RecordKey,
    kv: KeyValue<'a>,
    /// What the key held before.
    before: Option<&'a [u8]>,
    /// The last value that was put before a deletion, of any key: it tells the time.
    neighbour: Option<&'a [u8]>,
}

impl LogArgs {
    /// Prints the changes. Returns the exit status.
    ///
    /// # Errors
    /// Why the database cannot be read.
    pub fn run(self) -> Result<u8> {
        let (snapshot, reach) = open_past(&self.file)?;
        let changes = changes(&snapshot, &self)
            .map_err(|e| Failure::new(e.to_string(), "Look for damage: boltfs check DB"))?;
        let mut out = BufWriter::new(io::stdout().lock());
        let mut print = || {
            for change in changes.iter().rev() {
                let mut written = Written::of(change);
                let main = change.record.revision.main;
                let is_unclear =
                    |reach: &Arc<HistoryRange>| reach.uncertainty.around(main).is_some();
                written.is_unclear = reach.as_ref().is_some_and(is_unclear);
                if let (Some(since), Some(time)) = (self.since, written.time)
                    && time < since
                {
                    break;
                }
                match self.json {
                    true => writeln!(out, "{}", as_json(change, &written))?,
                    false => writeln!(out, "{}", as_line(change, &written))?,
                }
                if self.patch {
                    print_patch(&mut out, change)?;
                }
            }
            out.flush()
        };
        match print() {
            Err(e) if e.kind() != io::ErrorKind::BrokenPipe => {
                return Err(Failure::new(format!("cannot print: {e}"), "Try again."));
            }
            _ => {}
        }
        if let Some(reach) = reach {
            let HistoryRange {
                first, compacted, ..
            } = &*reach;
            log::info!(
                "revisions from {first} to {compacted} are compacted in the database: etcd's log \
                 tells of them"
            );
        }
        Ok(SUCCESS)
    }
}

/// The changes that are asked for, oldest first.
fn changes<'a>(
    snapshot: &'a Snapshot,
    request: &LogArgs,
) -> std::result::Result<VecDeque<Change<'a>>, crate::bolt::Error> {
    let most = request.number.unwrap_or(usize::MAX);
    let is_meant = |key: &[u8]| {
        let mut starts = request.keys.iter().map(|start| start.as_bytes());
        !key.is_empty() && (request.keys.is_empty() || starts.any(|start| key.starts_with(start)))
    };
    let mut changes = VecDeque::new();
    let mut values: HashMap<&[u8], &[u8]> = HashMap::new();
    let mut neighbour = None;
    let records = bucket(snapshot, KEY_BUCKET)?;
    for element in records
        .into_iter()
        .flat_map(|bucket| bucket.iter())
        .flatten()
    {
        let Ok(Record { key: record, kv }) = Record::read(&element) else {
            continue;
        };
        if is_meant(kv.key) && most > 0 {
            let before = match record.is_tombstone {
                true => values.remove(kv.key),
                false => values.insert(kv.key, kv.value),
            };
            if changes.len() == most {
                changes.pop_front();
            }
            changes.push_back(Change {
                record,
                kv,
                before,
                neighbour,
            });
        }
        if !record.is_tombstone {
            neighbour = Some(kv.value);
        }
    }
    Ok(changes)
}

/// Who wrote a value, and when.
#[derive(Default)]
struct Written {
    by: Option<String>,
    time: Option<Timestamp>,
    /// The time is that of the change before.
    is_about: bool,
    /// It is open whether this change made its revision, or one beside it.
    is_unclear: bool,
}

impl Written {
    fn of(change: &Change<'_>) -> Written {
        match change.record.is_tombstone {
            false => Written::told(change.kv.value),
            true => Written {
                by: None,
                is_about: true,
                ..change.neighbour.map(Written::told).unwrap_or_default()
            },
        }
    }

    /// What the object in `value` tells: the last of its managers, or when it was made.
    fn told(value: &[u8]) -> Written {
        let Some(object) = apply::read(value) else {
            return Written::default();
        };
        let metadata = object.get("metadata");
        let time = |node: Option<&crate::etcd::k8s::node::Node>| {
            node.and_then(|node| node.as_text()?.parse::<Timestamp>().ok())
        };
        let managers = metadata.and_then(|metadata| metadata.get("managedFields"));
        let managers = match managers.map(|managers| &managers.value) {
            Some(Value::List(managers)) => &managers[..],
            _ => &[],
        };
        let last = managers
            .iter()
            .max_by_key(|manager| time(manager.get("time")));
        let made = metadata.and_then(|metadata| metadata.get("creationTimestamp"));
        let by = last.and_then(|manager| manager.get("manager")?.as_text());
        Written {
            by: by.map(str::to_owned),
            time: time(last.and_then(|manager| manager.get("time"))).or(time(made)),
            ..Written::default()
        }
    }
}

fn verb(change: &Change<'_>) -> &'static str {
    match change.record.is_tombstone {
        true => "delete",
        false => "put",
    }
}

fn as_line(change: &Change<'_>, written: &Written) -> String {
    let about = if written.is_unclear { "~" } else { "" };
    let revision = format!("{about}{}", change.record.revision);
    let size = change.kv.value.len();
    let mut text = format!(
        "{revision:>10}  {:6} {size:>8}  {}",
        verb(change),
        visible::key(change.kv.key)
    );
    if let Some(time) = written.time {
        let about = if written.is_about { "about " } else { "" };
        text.push_str(&format!("  {about}{time}"));
    }
    if let Some(by) = &written.by {
        text.push_str(&format!("  {}", line(by)));
    }
    text
}

fn as_json(change: &Change<'_>, written: &Written) -> serde_json::Value {
    json!({
        "revision": change.record.revision.main,
        "revisionIsCertain": !written.is_unclear,
        "type": verb(change),
        "key": String::from_utf8_lossy(change.kv.key),
        "bytes": change.kv.value.len(),
        "time": written.time.map(|time| time.to_string()),
        "timeIsAbout": written.is_about,
        "manager": written.by,
    })
}

fn print_patch(out: &mut dyn Write, change: &Change<'_>) -> io::Result<()> {
    let shown = |value: &[u8]| {
        let text = match apply::read(value) {
            Some(object) => write(&object, Form::Yaml),
            None => text::shown(value, false).into_owned(),
        };
        let mut text = String::from_utf8_lossy(&text).into_owned();
        if !text.is_empty() && !text.ends_with('\n') {
            text.push('\n');
        }
        text
    };
    let old = change.before.map_or(String::new(), shown);
    let new = match change.record.is_tombstone {
        true => String::new(),
        false => shown(change.kv.value),
    };
    let diff = TextDiff::from_lines(&old, &new);
    let text = diff.unified_diff().context_radius(3).to_string();
    writeln!(out, "{}", visible(&text))
}
