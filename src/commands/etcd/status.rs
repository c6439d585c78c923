//! `boltfs etcd status DB`: summarizes the cluster state in an etcd database and its WAL.

use std::fmt::Display;

use clap::Args;
use jiff::ZonedDateTime;
use serde_json::{Value, json};

use super::database_args::{DatabaseArgs, open_with_wal};
use crate::commands::exit::SUCCESS;
use crate::datadir::state::WalSummary;
use crate::etcd::meta::Cluster;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::Revision;
use crate::host::failure::Result;
use crate::host::terminal::stdout::print;
use crate::ops::key_index::build_index;
use crate::view::plural;
use crate::view::size::size;

/// The default of etcd's `--quota-backend-bytes`.
const QUOTA: u64 = 2 << 30;

/// Show an etcd database's revision, members and alarms
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd status db")]
pub struct StatusArgs {
    #[command(flatten)]
    file: DatabaseArgs,

    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl StatusArgs {
    /// Prints the cluster state. Returns the exit status.
    ///
    /// # Errors
    /// The file is not a readable etcd database.
    pub fn run(self) -> Result<u8> {
        let opened = open_with_wal(&self.file)?;
        let snapshot = &opened.snapshot;
        let cluster = Cluster::read(snapshot);
        let index = build_index(snapshot, None)?;
        let metadata = opened.file.file().metadata();
        let bytes = metadata.map_or(snapshot.file_len(), |metadata| metadata.len());
        let v2_keys = opened.member.as_ref().map(|member| member.v2_keys);
        let text = if self.json {
            let mut json = status_json(&cluster, &index);
            json["bytes"] = bytes.into();
            json["defaultQuotaBytes"] = QUOTA.into();
            json["log"] = opened.wal.as_ref().map_or(Value::Null, wal_json);
            json["v2Keys"] = v2_keys.into();
            format!("{json:#}\n")
        } else {
            let mut text = status_text(&cluster, &index);
            let sizes = format!(
                "{} (etcd's default --quota-backend-bytes is {})",
                size(bytes),
                size(QUOTA)
            );
            add_line(&mut text, "size", Some(sizes));
            let v2_keys = v2_keys
                .filter(|&count| count > 0)
                .map(|count| format!("{count}, not in the database"));
            add_line(&mut text, "v2 keys", v2_keys);
            if let Some(wal) = &opened.wal {
                add_wal(&mut text, wal);
            }
            let new_cluster_note = "a new one-member cluster: the others are wiped, and join again";
            let has_others = opened.member.is_some() && cluster.members.len() > 1;
            add_line(
                &mut text,
                "after an edit",
                has_others.then_some(new_cluster_note),
            );
            text
        };
        print(&text)?;
        Ok(SUCCESS)
    }
}

fn status_json(cluster: &Cluster, index: &Index) -> Value {
    let hex = |id: &u64| format!("{id:x}");
    let revision = |revision: Option<Revision>| revision.map(|r| r.main);
    let members = cluster.members.iter().map(|member| {
        json!({
            "id": hex(&member.id),
            "name": member.name,
            "peerURLs": member.peer_urls,
            "clientURLs": member.client_urls,
            "isLearner": member.is_learner,
        })
    });
    let alarms = cluster
        .alarms
        .iter()
        .map(|alarm| json!({"member": hex(&alarm.member), "alarm": alarm.kind.to_string()}));
    json!({
        "revision": index.revision(),
        "keys": index.len(),
        "records": index.records(),
        "damaged": index.damaged(),
        "finishedCompactRevision": revision(cluster.compaction.finished),
        "scheduledCompactRevision": revision(cluster.compaction.scheduled),
        "consistentIndex": cluster.consistent_index,
        "term": cluster.term,
        "storageVersion": cluster.storage_version,
        "clusterVersion": cluster.cluster_version,
        "members": members.collect::<Vec<_>>(),
        "removedMembers": cluster.removed.iter().map(hex).collect::<Vec<_>>(),
        "alarms": alarms.collect::<Vec<_>>(),
        "auth": cluster.auth,
        "leases": cluster.leases,
    })
}

/// Adds a line if `value` is present.
fn add_line(text: &mut String, name: &str, value: Option<impl Display>) {
    if let Some(value) = value {
        text.push_str(&format!("{name:17} {value}\n"));
    }
}

fn status_text(cluster: &Cluster, index: &Index) -> String {
    let mut text = String::new();
    add_line(&mut text, "revision", Some(index.revision()));
    add_line(&mut text, "live keys", Some(index.len()));
    add_line(&mut text, "records", Some(index.records()));
    let damaged = Some(index.damaged()).filter(|&damaged| damaged > 0);
    add_line(&mut text, "damaged places", damaged);
    let finished = cluster.compaction.finished;
    let scheduled = cluster.compaction.scheduled;
    add_line(&mut text, "compacted at", finished);
    let begun = scheduled.filter(|_| scheduled != finished);
    add_line(&mut text, "to compact at", begun);
    add_line(&mut text, "consistent index", cluster.consistent_index);
    add_line(&mut text, "term", cluster.term);
    add_line(
        &mut text,
        "storage version",
        cluster.storage_version.as_ref(),
    );
    add_line(
        &mut text,
        "cluster version",
        cluster.cluster_version.as_ref(),
    );
    add_line(&mut text, "leases", Some(cluster.leases));
    let auth = if cluster.auth {
        "on: clients must authenticate"
    } else {
        "off"
    };
    add_line(&mut text, "auth", Some(auth));
    for member in &cluster.members {
        let name = match &*member.name {
            "" => "(never started)",
            name => name,
        };
        let learner = if member.is_learner { ", a learner" } else { "" };
        let id = member.id;
        let urls = member.peer_urls.join(",");
        let member = format!("{id:x} {name} {urls}{learner}");
        add_line(&mut text, "member", Some(member));
    }
    for id in &cluster.removed {
        add_line(&mut text, "removed member", Some(format!("{id:x}")));
    }
    for alarm in &cluster.alarms {
        let alarm = format!("{} of member {:x}", alarm.kind, alarm.member);
        add_line(&mut text, "alarm", Some(alarm));
    }
    text
}

fn wal_json(wal: &WalSummary) -> Value {
    json!({
        "firstEntry": wal.first_entry,
        "lastEntry": wal.last_entry,
        "committedEntry": wal.committed,
        "revisionInDatabase": wal.revision_in_database,
        "writesOnlyInLog": wal.writes,
        "entriesLeftOut": wal.left_out,
        "files": wal.segments,
        "bytes": wal.bytes,
        "lastWritten": last_written(wal).map(|time| time.timestamp().to_string()),
    })
}

fn last_written(wal: &WalSummary) -> Option<ZonedDateTime> {
    ZonedDateTime::try_from(wal.changed?).ok()
}

/// Adds the lines about the WAL.
fn add_wal(text: &mut String, wal: &WalSummary) {
    let first = wal.first_entry;
    let last = wal.last_entry;
    let files = plural::count(wal.segments as u64, "segment");
    let bytes = size(wal.bytes);
    let all = format!("entries {first} to {last}, {files}, {bytes}");
    add_line(text, "WAL", Some(all));
    let unapplied = last.saturating_sub(wal.applied);
    let only = (unapplied > 0).then(|| only_in_wal(unapplied, wal));
    add_line(text, "only in the WAL", only);
    if wal.left_out > 0 {
        let what = "at its end, not known to be committed (--include-uncommitted)";
        add_line(
            text,
            "left out",
            Some(format!("{} {what}", format_entry_count(wal.left_out))),
        );
    }
    let time = last_written(wal);
    let time = time.map(|time| time.strftime("%Y-%m-%d %H:%M:%S %Z").to_string());
    add_line(text, "last written", time);
}

fn format_entry_count(count: u64) -> String {
    let noun = if count == 1 { "entry" } else { "entries" };
    format!("{count} {noun}")
}

/// Describes the `count` entries of `wal` that the database lacks.
fn only_in_wal(count: u64, wal: &WalSummary) -> String {
    let from = wal.revision_in_database;
    let to = wal.revision_after_replay;
    let counts = format!(
        "{}, {}",
        format_entry_count(count),
        plural::count(wal.writes, "write")
    );
    if from == to {
        counts
    } else {
        format!("{counts}: the database ends at revision {from}, not {to}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a WAL whose `writes` lead from revision 12 to `revision_after_replay`.
    fn wal(writes: u64, revision_after_replay: i64) -> WalSummary {
        WalSummary {
            first_entry: 1,
            last_entry: 20,
            committed: 20,
            applied: 18,
            revision_in_database: 12,
            revision_after_replay,
            writes,
            left_out: 0,
            segments: 1,
            bytes: 0,
            changed: None,
            is_cut: false,
        }
    }

    #[test]
    fn revisions_are_named_only_if_they_differ() {
        assert_eq!(only_in_wal(1, &wal(0, 12)), "1 entry, 0 writes");
        let behind = "2 entries, 1 write: the database ends at revision 12, not 13";
        assert_eq!(only_in_wal(2, &wal(1, 13)), behind);
    }
}
