//! `boltfs etcd log DIR [KEY…]`: lists the changes of etcd's keys, newest first.

use std::ffi::OsString;
use std::io::{self, BufWriter, Write};
use std::os::unix::ffi::OsStrExt;

use clap::Args;
use jiff::{SignedDuration, Timestamp};
use os_display::Quotable;
use serde_json::json;

use super::database_args::{DatabaseArgs, open_with_history};
use crate::etcd::mvcc::history::authorship::{Authorship, is_long_before};
use crate::etcd::mvcc::history::changes::Changes;
use crate::etcd::mvcc::history::rebuilt::{UNORDERED_SUB, is_guess};
use crate::etcd::mvcc::record::Record;
use crate::host::failure::{Failure, Result};
use crate::k8s::apply_form;
use crate::k8s::display::{Form, write};
use crate::ops::diff::compare;
use crate::view::visible::{self, line, visible};
use crate::view::{plural, text};

/// List the changes of etcd's keys, newest first
///
/// One line for each change: revision, put or delete, bytes, key, and for a Kubernetes object the
/// time and field manager. In a data directory, compacted revisions are rebuilt from the WAL, which
/// often reaches back for hours. `~` before a revision marks a request that may have failed, or
/// have created another revision.
///
/// etcd records no times. A change that set no timestamp in the object, such as a deletion or an
/// edit by boltfs, shows `after TIME`. `?` marks a manager who may have made an earlier change
/// instead. Exit status: 1 if damage hides changes; 2 on an error.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd log db /registry/configmaps/shop/app")]
pub struct LogArgs {
    #[command(flatten)]
    file: DatabaseArgs,

    /// Only keys with this prefix (default: all)
    #[arg(value_name = "KEY")]
    keys: Vec<OsString>,

    /// Show each change as a diff
    #[arg(short, long)]
    patch: bool,

    /// List at most this many changes
    #[arg(short = 'n', long, value_name = "NUMBER")]
    number: Option<usize>,

    /// Omit changes known to be older than 2h, 30m, or a time such as 2026-12-31T23:59:59Z
    #[arg(long, value_name = "TIME", value_parser = since)]
    since: Option<Timestamp>,

    /// Print a JSON object for each change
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

impl LogArgs {
    /// Prints the changes. Returns the exit status: 1 if damage hides changes.
    ///
    /// # Errors
    /// The database cannot be read.
    pub fn run(self) -> Result<u8> {
        let (snapshot, rebuilt) = open_with_history(&self.file)?;
        let database = self.file.database.maybe_quote();
        let check = format!("See what is damaged: boltfs check {database}");
        let changes = Changes::read(&snapshot, Timestamp::now())
            .map_err(|e| Failure::new(e.to_string(), check.clone()))?;
        match self.print(&changes, &mut BufWriter::new(io::stdout().lock())) {
            Ok(0) => {}
            Ok(undated) => log::warn!(
                "--since cannot date {}: they have no timestamp of their own, and may be older",
                plural::count(undated, "listed change")
            ),
            Err(e) if e.kind() == io::ErrorKind::BrokenPipe => {}
            Err(e) => return Err(Failure::new(format!("cannot print: {e}"), "Try again.")),
        }
        if let Some(range) = rebuilt {
            let (first, compacted) = (range.first, range.compacted);
            log::info!("revisions {first} to {compacted} are compacted, and rebuilt from the WAL");
        }
        if changes.damaged > 0 {
            let places = plural::count(changes.damaged, "place");
            log::warn!("{places} of etcd's records cannot be read: changes are missing. {check}");
        }
        Ok(u8::from(changes.damaged > 0))
    }

    /// Prints the selected changes. Returns how many of them may be older than `--since`.
    fn print(&self, changes: &Changes<'_>, out: &mut dyn Write) -> io::Result<u64> {
        let (mut remaining, mut undated) = (self.number.unwrap_or(usize::MAX), 0);
        for (position, record) in changes.newest_first() {
            let is_selected = self.selects(record.kv.key);
            if remaining == 0 {
                break;
            } else if !is_selected && self.since.is_none() {
                continue;
            }
            let author = changes.authorship(position);
            // A change of any key that is known to be old shows that all earlier ones are old.
            match (self.since, author.time.filter(|_| author.is_exact)) {
                (Some(since), Some(time)) if is_long_before(time, since) => break,
                (Some(since), Some(time)) if time < since => continue,
                _ if !is_selected => continue,
                _ => undated += u64::from(author.time < self.since),
            }
            remaining -= 1;
            match self.json {
                true => writeln!(out, "{}", as_json(&record, &author))?,
                false => writeln!(out, "{}", as_line(&record, &author))?,
            }
            if self.patch {
                print_patch(out, changes.replaced_value(position), &record)?;
            }
        }
        out.flush()?;
        Ok(undated)
    }

    fn selects(&self, key: &[u8]) -> bool {
        let mut prefixes = self.keys.iter();
        self.keys.is_empty() || prefixes.any(|prefix| key.starts_with(prefix.as_bytes()))
    }
}

fn verb(record: &Record<'_>) -> &'static str {
    match record.key.is_tombstone {
        true => "delete",
        false => "put",
    }
}

fn as_line(record: &Record<'_>, author: &Authorship) -> String {
    let revision = match record.key.revision {
        revision if is_guess(revision) => format!("~{}", revision.main),
        revision if revision.sub >= UNORDERED_SUB => revision.main.to_string(),
        revision => revision.to_string(),
    };
    let size = record.kv.value.len();
    let mut text = format!(
        "{revision:>10}  {:6} {size:>8}  {}",
        verb(record),
        visible::key(record.kv.key)
    );
    let (after, doubt) = match author.is_exact {
        true => ("", ""),
        false => ("after ", "?"),
    };
    if let Some(time) = author.time {
        text.push_str(&format!("  {after}{time}"));
    }
    if let Some(manager) = &author.manager {
        text.push_str(&format!("  {}{doubt}", line(manager)));
    }
    text
}

fn as_json(record: &Record<'_>, author: &Authorship) -> serde_json::Value {
    let is_about = record.key.is_tombstone || author.time.is_some() && !author.is_exact;
    json!({
        "revision": record.key.revision.main,
        "revisionIsCertain": !is_guess(record.key.revision),
        "type": verb(record),
        "key": String::from_utf8_lossy(record.kv.key),
        "bytes": record.kv.value.len(),
        "time": author.time.map(|time| time.to_string()),
        "timeIsAbout": is_about,
        "manager": author.manager,
        "managerIsCertain": author.manager.is_some() && author.is_exact,
    })
}

/// Prints the diff from `before`, which is `None` if the previous value is unknown.
fn print_patch(out: &mut dyn Write, before: Option<&[u8]>, record: &Record<'_>) -> io::Result<()> {
    let shown = |value: &[u8]| {
        let text = match apply_form::read(value) {
            Some(object) => write(&object, Form::Yaml),
            None => text::shown(value, false).into_owned(),
        };
        String::from_utf8_lossy(&text).into_owned()
    };
    if before.is_none() {
        writeln!(out, "(the previous value is unknown)")?;
    }
    let (old, new) = (shown(before.unwrap_or_default()), shown(record.kv.value));
    let [old, new] = [&old, &new].map(|text| Vec::from_iter(text.split_terminator('\n')));
    let diff = compare(&old, &new);
    let text = diff.unified_diff().context_radius(3).to_string();
    writeln!(out, "{}", visible(&text))
}
