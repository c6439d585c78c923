//! `boltfs check a.db b.db` and `boltfs check DIRECTORY`: one line for each bbolt file.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::{Value, json};

use super::cluster::StoredCluster;
use super::discover::Discovered;
use super::file::FileCheck;
use super::json;
use crate::cli::exit::{FAILURE, SUCCESS, TROUBLE};
use crate::host::command_line::CommandLine;
use crate::host::failure::{FailureKind, Result};
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::stdout::{print, print_report};
use crate::host::text::plural::{count, subject};
use crate::host::text::quote::Quotable;
use crate::k8s::encryption::EncryptionKeys;
use crate::open::Options;

/// The state of one path, from good to bad.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PathHealth {
    Sound,
    Warnings,
    Unchecked,
    Damaged,
}

impl PathHealth {
    fn word(self) -> &'static str {
        match self {
            PathHealth::Sound => "sound",
            PathHealth::Warnings => "with warnings",
            PathHealth::Unchecked => "not checked",
            PathHealth::Damaged => "damaged",
        }
    }
}

/// The result for one path.
struct Row {
    path: PathBuf,
    health: PathHealth,
    /// The line after the path.
    text: String,
    json: Value,
    /// The alarms and members, if the file is a database of etcd.
    cluster: Option<StoredCluster>,
}

/// Checks each of `databases`. Returns the exit status: 1 if a file is damaged, otherwise 2 if one
/// could not be checked. Returns `None` if all were archives without a database.
pub(super) fn run(
    databases: &[Discovered],
    options: &Options,
    keys: &Arc<EncryptionKeys>,
    as_json: bool,
) -> Result<Option<u8>> {
    let mut rows = Vec::new();
    for row in databases.iter().filter_map(|database| Row::check(database, options, keys)) {
        if !as_json {
            print(&format!("{}: {}\n", row.path.maybe_quote(), row.text))?;
        }
        rows.push(row);
    }
    if rows.is_empty() {
        return Ok(None);
    }
    // Reversed, because `max_by_key` returns the last of equal rows, and the first is wanted.
    let worst = rows
        .iter()
        .rev()
        .max_by_key(|row| row.health)
        .filter(|row| row.health != PathHealth::Sound);
    let summary = summary(&rows, worst);
    if as_json {
        let advice = json::advice_json(&summary.notes);
        let files: Vec<_> = rows.iter().map(|row| &row.json).collect();
        print(&format!("{:#}\n", json!({ "files": files, "advice": advice })))?;
    } else {
        print_report(&summary)?;
    }
    Ok(Some(match worst.map(|row| row.health) {
        Some(PathHealth::Damaged) => FAILURE,
        Some(PathHealth::Unchecked) => TROUBLE,
        _ => SUCCESS,
    }))
}

fn summary(rows: &[Row], worst: Option<&Row>) -> Message {
    let kinds =
        [PathHealth::Damaged, PathHealth::Unchecked, PathHealth::Warnings, PathHealth::Sound];
    let mut counts = Vec::new();
    for health in kinds {
        let number = rows.iter().filter(|row| row.health == health).count();
        if number > 0 {
            counts.push(format!("{number} {}", health.word()));
        }
    }
    let counts = counts.join(", ");
    let next = worst
        .or_else(|| rows.iter().find(|row| row.has_alarm()))
        .map(|row| Note::hint("see what to do").run(CommandLine::on("check", &row.path)));
    Message::outcome(format!("{}: {counts}", count(rows.len() as u64, "path")))
        .with_all(offer_comparison(rows))
        .with_all(next)
}

/// Says that etcd's files were not compared, as the data directories of members would be.
fn offer_comparison(rows: &[Row]) -> Option<Note> {
    let etcd_rows: Vec<_> = rows.iter().filter(|row| row.cluster.is_some()).collect();
    let [first, second, ..] = etcd_rows[..] else {
        return None;
    };
    let files = count(etcd_rows.len() as u64, "etcd file");
    let diff = CommandLine::new("diff").path(&first.path).path(&second.path);
    Some(Note::fact(format!("the {files} were not compared; to compare two")).run(diff))
}

impl Row {
    fn check(database: &Discovered, options: &Options, keys: &Arc<EncryptionKeys>) -> Option<Row> {
        let may_hold_none = matches!(database, Discovered::Archive(_));
        Some(match database {
            Discovered::Database(path) | Discovered::Archive(path) => {
                match FileCheck::run(path, options, keys, None) {
                    Ok(check) => Row::checked(path, check),
                    Err(e) if may_hold_none && e.kind() == FailureKind::NoDatabaseInArchive => {
                        return None;
                    }
                    Err(failure) => Row::failed(path, PathHealth::Unchecked, failure.what()),
                }
            }
            Discovered::WithoutMetaPages(path) => {
                Row::failed(path, PathHealth::Damaged, "both meta pages are lost")
            }
            Discovered::DataDirectory(path) => Row::failed(
                path,
                PathHealth::Unchecked,
                "an etcd data directory has a check of its own",
            ),
            Discovered::Unreadable(path, why) => {
                Row::failed(path, PathHealth::Unchecked, &why.to_string())
            }
        })
    }

    fn checked(path: &Path, check: FileCheck) -> Row {
        let keys = check.examination.report.counts.keys;
        let has_read_error = check.state.map().has_read_error();
        let (health, mut text) = if has_read_error {
            (PathHealth::Damaged, "damaged: its disk fails to read a part of it".to_owned())
        } else if check.error_count() > 0 {
            let keys = subject(keys, "key");
            let text = format!("damaged: {}; {keys} readable", check.verdict());
            (PathHealth::Damaged, text)
        } else {
            let health = match check.warning_count() {
                0 => PathHealth::Sound,
                _ => PathHealth::Warnings,
            };
            (health, format!("{}; {}", check.verdict(), count(keys, "key")))
        };
        for clause in check.cluster.iter().flat_map(StoredCluster::clauses) {
            text.push_str(&format!("; {clause}"));
        }
        let mut json = json::file_json(path, &check);
        if has_read_error {
            json["errors"] = check.error_count().max(1).into();
            // The command ends with the advice to make a rescue copy.
            json["advice"] = json!([]);
            json["rollback"] = Value::Null;
        }
        json["status"] = health.word().into();
        Row { path: path.to_owned(), health, text, json, cluster: check.cluster }
    }

    fn has_alarm(&self) -> bool {
        self.cluster.as_ref().is_some_and(StoredCluster::has_alarm)
    }

    fn failed(path: &Path, health: PathHealth, why: &str) -> Row {
        Row {
            path: path.to_owned(),
            health,
            text: format!("{}: {why}", health.word()),
            json: json!({
                "database": path.to_string_lossy(),
                "status": health.word(),
                "message": why,
            }),
            cluster: None,
        }
    }
}
