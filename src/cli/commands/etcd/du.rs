//! `boltfs etcd du DB [PREFIX]`: shows the space usage of etcd's keys.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;

use clap::Args;
use serde_json::{Value, json};

use super::database_args::{DatabaseArgs, open_with_wal};
use crate::cli::exit::failure_if;
use crate::etcd::mvcc::usage::{Amount, KeyUsage, Usage, usage};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::terminal::stdout::print;
use crate::host::text::plural::count;
use crate::host::text::size::size;
use crate::host::text::table::right_aligned;
use crate::host::text::visible::{self, line};

/// Maximum number of rows in a table. JSON output has all of them.
const MAX_ROWS: usize = 25;
/// Number of keys in each top list.
const TOP_KEYS: usize = 10;

/// Show space usage by resource, namespace and key
///
/// Lists the live keys and old revisions of each resource and namespace with their sizes, largest
/// first; then the largest keys, and the keys with the most revisions. Exit status: 0 done; 1 some
/// records are unreadable and were not counted; 2 no key matches, or the database cannot be read.
///
/// A running etcd locks its database: give a file from `etcdctl snapshot save`.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd du db /registry/")]
pub struct DuArgs {
    #[command(flatten)]
    file: DatabaseArgs,

    /// Only keys with this prefix, such as /registry/secrets
    #[arg(value_name = "PREFIX")]
    prefix: Option<OsString>,

    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl DuArgs {
    /// Prints the space usage. Returns the exit status.
    pub fn run(self) -> Result<u8> {
        let opened = open_with_wal(&self.file)?;
        let prefix = self.prefix.as_ref().map_or(&b""[..], |prefix| prefix.as_bytes());
        let report = usage(&opened.snapshot, prefix, TOP_KEYS).map_err(|e| {
            Failure::new(format!("the keys cannot be read: {e}"), self.file.check_hint())
        })?;
        if report.total.records() == 0 && report.damaged == 0 {
            let shown = visible::key(prefix);
            return Err(Failure::new(
                format!("no key starts with {shown:?}"),
                Note::hint("see what there is").run(self.file.command("etcd du")),
            ));
        }
        let mut text =
            if self.json { format!("{:#}\n", usage_json(&report)) } else { usage_text(&report) };
        if !self.json && report.total.old > 0 {
            let saved = size(report.total.old_bytes);
            text.push_str(&format!(
                "\nCompacting the old revisions frees {saved}: {}\n",
                self.file.command("etcd compact")
            ));
        }
        if !self.json && report.damaged > 0 {
            text.push_str(&format!(
                "\nIncomplete: {} cannot be read. See what to do: {}\n",
                count(report.damaged, "place"),
                self.file.command("check")
            ));
        }
        print(&text)?;
        Ok(failure_if(report.damaged > 0 || opened.exactness_of_recovery().may_lack_writes()))
    }
}

fn usage_text(report: &Usage) -> String {
    let mut resources: BTreeMap<&str, Amount> = BTreeMap::new();
    for group in &report.groups {
        resources.entry(&group.directory).or_default().add(&group.amount);
    }
    let mut resources: Vec<_> = resources.into_iter().collect();
    resources.sort_by_key(|(_, amount)| std::cmp::Reverse(amount.bytes()));
    let rows = resources.iter().map(|(name, amount)| (*amount, format_directory(name)));
    let mut text = format_table(rows.collect(), Some(report.total));

    let mut namespaces = Vec::new();
    for group in &report.groups {
        if let Some(namespace) = &group.namespace {
            let name = format_directory(&format!("{}/{namespace}", group.directory));
            namespaces.push((group.amount, name));
        }
    }
    if namespaces.len() > 1 {
        text.push_str("\nBy namespace\n");
        text.push_str(&format_table(namespaces, None));
    }

    if !report.largest.is_empty() {
        text.push_str("\nLargest keys\n");
    }
    for usage in &report.largest {
        text.push_str(&format!(
            "{:>10}  {}\n",
            size(usage.amount.live_bytes),
            visible::key(&usage.key)
        ));
    }

    if !report.most_written.is_empty() {
        text.push_str("\nMost revisions\n");
    }
    for usage in &report.most_written {
        let records = usage.amount.records();
        let bytes = size(usage.amount.bytes());
        text.push_str(&format!("{records:>10}  {} ({bytes})\n", visible::key(&usage.key)));
    }
    text
}

/// Formats a key prefix for display.
fn format_directory(directory: &str) -> String {
    match directory {
        "" => "(in no directory)".to_owned(),
        name => line(name).into_owned(),
    }
}

fn format_table(mut rows: Vec<(Amount, String)>, total: Option<Amount>) -> String {
    let omitted_rows = rows.len().saturating_sub(MAX_ROWS) as u64;
    rows.truncate(MAX_ROWS);
    if let Some(total) = total {
        rows.push((total, "(all)".to_owned()));
    }
    let head = ["live keys", "bytes", "old revisions", "bytes"].map(str::to_owned);
    let mut lines = vec![(head, String::new())];
    for (amount, name) in rows {
        let cells = [
            amount.live.to_string(),
            size(amount.live_bytes),
            amount.old.to_string(),
            size(amount.old_bytes),
        ];
        lines.push((cells, name));
    }
    let mut text = right_aligned(&lines);
    if omitted_rows > 0 {
        text.push_str(&format!(
            "{} not shown: --json has all\n",
            count(omitted_rows, "smaller one")
        ));
    }
    text
}

fn usage_json(report: &Usage) -> Value {
    let with_amount = |mut value: Value, amount: &Amount| {
        value["live"] = amount.live.into();
        value["live_bytes"] = amount.live_bytes.into();
        value["old"] = amount.old.into();
        value["old_bytes"] = amount.old_bytes.into();
        value
    };
    let groups = report.groups.iter().map(|group| {
        let names = json!({"directory": group.directory, "namespace": group.namespace});
        with_amount(names, &group.amount)
    });
    let keys_json = |list: &[KeyUsage]| {
        let list = list.iter().map(|usage| {
            let key = String::from_utf8_lossy(&usage.key);
            with_amount(json!({"key": key, "version": usage.version}), &usage.amount)
        });
        list.collect::<Vec<_>>()
    };
    json!({
        "total": with_amount(json!({}), &report.total),
        "groups": groups.collect::<Vec<_>>(),
        "largest": keys_json(&report.largest),
        "most_written": keys_json(&report.most_written),
        "damaged": report.damaged,
    })
}
