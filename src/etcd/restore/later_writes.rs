//! The writes that a restore leaves out because only the replaced data directory has them, and the
//! command that keeps them.

use std::path::Path;

use os_display::Quotable;

use super::request::{Bump, Restore};
use crate::bolt::Snapshot;
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::datadir::member::Kept;
use crate::etcd::datadir::replay::{ReplayOptions, committed_limit};
use crate::etcd::datadir::state;
use crate::etcd::directory::DataDir;
use crate::etcd::meta::Cluster;
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::Record;
use crate::etcd::open;
use crate::etcd::wal::entry::EntryData;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::Request;
use crate::etcd::wal::{continuity, replay};
use crate::host::text::plural;

/// The writes of a data directory after the revision that is restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LaterWrites {
    /// The WAL continues the restored state with this many writes, so `--wal` keeps them.
    InWal(u64),
    /// The database and its WAL have this many writes. A compaction may have dropped more.
    InDatabase(u64),
    /// The database is unreadable, and the WAL has this many requests that may have written.
    Requests(u64),
}

impl LaterWrites {
    /// Counts the writes of `directory` after the state `restored`, if it has any.
    fn find(directory: &DataDir, restored: &Snapshot) -> Option<LaterWrites> {
        let restored_revision = last_revision(restored).ok()?;
        let database = open::peek(&directory.database());
        let db_revision = database.as_ref().and_then(|db| last_revision(db).ok());
        let replay_over_restored = try_replay(directory, restored);
        // The WAL may have lost its end, so the replay must reach the database.
        let later = match (replay_over_restored, database.zip(db_revision)) {
            (Some(replay), _)
                if db_revision.is_none_or(|db_revision| replay.revision >= db_revision) =>
            {
                LaterWrites::InWal(replay.writes)
            }
            (_, Some((database, db_revision))) => {
                let wal_writes = try_replay(directory, &database).map_or(0, |replay| replay.writes);
                // If the database is behind the restored state, the first writes of its WAL are
                // restored too. One write is deducted for each revision in between.
                let revisions_behind =
                    u64::try_from(restored_revision.saturating_sub(db_revision)).unwrap_or(0);
                let wal_writes = wal_writes.saturating_sub(revisions_behind);
                LaterWrites::InDatabase(
                    count_records_after(&database, restored_revision) + wal_writes,
                )
            }
            (_, None) => {
                let files = state::open_wal(directory, restored).ok()?;
                LaterWrites::Requests(count_requests_after(&files.read().ok()?, restored))
            }
        };
        let (LaterWrites::InWal(count)
        | LaterWrites::InDatabase(count)
        | LaterWrites::Requests(count)) = later;
        (count > 0).then_some(later)
    }

    fn describe(self) -> String {
        match self {
            LaterWrites::InWal(count) => plural::count(count, "later write"),
            LaterWrites::InDatabase(count) => {
                format!("at least {}", plural::count(count, "later write"))
            }
            LaterWrites::Requests(count) => plural::count(count, "later write request"),
        }
    }
}

/// The result of replaying a WAL to its end.
struct Replay {
    writes: u64,
    revision: i64,
}

/// Replays the WAL of `directory` over `base`. Returns `None` unless it continues `base` without a
/// gap.
fn try_replay(directory: &DataDir, base: &Snapshot) -> Option<Replay> {
    let files = state::open_wal(directory, base).ok()?;
    let wal = files.read().ok()?;
    state::refuse_gap(directory, &wal).ok()?;
    let index = Index::latest(base).ok()?;
    continuity::check(base, &index, &wal).ok()?;
    let options = ReplayOptions {
        include_uncommitted: true,
        ..ReplayOptions::default()
    };
    let limit = committed_limit(base, &wal, options);
    let replayed = replay::replay(base, &index, &wal, limit).ok()?;
    Some(Replay {
        writes: replayed.writes() as u64,
        revision: replayed.revision,
    })
}

fn count_records_after(database: &Snapshot, revision: i64) -> u64 {
    let Ok(Some(keys)) = bucket(database, KEY_BUCKET) else {
        return 0;
    };
    let records = keys
        .iter()
        .flatten()
        .filter_map(|element| Record::read(&element).ok());
    // The record that raises the revision has no key.
    records
        .filter(|r| r.key.revision.main > revision && !r.kv.key.is_empty())
        .count() as u64
}

fn count_requests_after(wal: &Wal<'_>, restored: &Snapshot) -> u64 {
    let applied_index = Cluster::read(restored).consistent_index.unwrap_or(0);
    let writes = wal
        .all_entries()
        .filter(|entry| entry.index > applied_index)
        .filter(|entry| match entry.content {
            EntryData::Request(data) => matches!(
                Request::read(data),
                Ok(Request::Put(_) | Request::Delete(_) | Request::Transaction(_))
            ),
            EntryData::ConfChange(_) => false,
        });
    writes.count() as u64
}

impl Restore {
    /// Warns, before `target` is replaced by the state `restored`, of the writes that are left out.
    pub(super) fn warn_of_later_writes(
        &self,
        target: &DataDir,
        restored: &Snapshot,
    ) -> Option<LaterWrites> {
        // A directory that is restored from itself reports its skipped requests itself.
        if self.replaces_its_source() && self.revision.is_none() {
            return None;
        }
        let later = LaterWrites::find(target, restored)?;
        let what = format!(
            "{} has {}, which this restore leaves out",
            self.directory.maybe_quote(),
            later.describe()
        );
        if self.dry_run {
            log::warn!("{what}. {}", self.how_to_keep(later, &self.directory));
        } else {
            let option = match later {
                LaterWrites::InWal(_) => "--wal keeps them; ",
                LaterWrites::InDatabase(_) | LaterWrites::Requests(_) => "",
            };
            log::warn!(
                "{what} ({option}see the note below). They stay in the old member, which is kept"
            );
        }
        Some(later)
    }

    /// Returns the note on the writes `later`, which are now in the `kept` directories.
    pub(super) fn note_on_later_writes(
        &self,
        later: Option<LaterWrites>,
        kept: &Kept,
    ) -> Option<String> {
        let (later, old_member) = later.zip(kept.member.as_ref())?;
        let shown = old_member.maybe_quote();
        let advice = self.how_to_keep(later, old_member);
        Some(format!("only {shown} has {}. {advice}", later.describe()))
    }

    fn replaces_its_source(&self) -> bool {
        let source = self.source.canonicalize().unwrap_or_default();
        let source = DataDir::find(&source).or_else(|| DataDir::of_database(&source));
        source.is_some() && source == DataDir::find(&self.directory)
    }

    /// Returns the advice on keeping the `later` writes. `holder` is the data directory, or the
    /// replaced `member`, that has them.
    fn how_to_keep(&self, later: LaterWrites, holder: &Path) -> String {
        // Each member would replay a WAL of another length, and the members would diverge.
        if self.members.initial_cluster.len() > 1 {
            return "To keep them, compare the old members, and continue with the best one: boltfs \
                    check DIR1 DIR2 …"
                .to_owned();
        }
        let can_replay =
            matches!(later, LaterWrites::InWal(_)) && (self.dry_run || !self.replaces_its_source());
        if can_replay {
            let restore = self.command_with_wal_of(holder);
            format!("To keep them, run before etcd starts: {restore}")
        } else if self.dry_run {
            let check = self.wal.command("check", holder);
            format!("To keep them, repair the directory instead: {check}")
        } else {
            let check = self.wal.command("check", &self.directory);
            format!(
                "To keep them, go back as shown above, and repair the directory instead: {check}"
            )
        }
    }

    /// Returns this restore as a command that also replays the whole WAL of `holder`.
    fn command_with_wal_of(&self, holder: &Path) -> String {
        let mut command = format!(
            "boltfs etcd restore {} {} --wal {} --include-uncommitted",
            self.source.maybe_quote(),
            self.directory.maybe_quote(),
            holder.maybe_quote()
        );
        let members = &self.members;
        let join_if_any = |values: &[String]| (!values.is_empty()).then(|| values.join(","));
        let bump = match self.bump {
            Bump::By(by) => Some(by.to_string()),
            Bump::Keep | Bump::Automatic => None,
        };
        if let Some(dir) = &self.wal.dir {
            command.push_str(&format!(" --wal-dir {}", dir.maybe_quote()));
        }
        let values = [
            ("--name", members.name.clone()),
            ("--peer-url", join_if_any(&members.peer_urls)),
            ("--initial-cluster", join_if_any(&members.initial_cluster)),
            ("--token", members.token.clone()),
            ("--bump-revision", bump),
        ];
        for (option, value) in values {
            if let Some(value) = value {
                command.push_str(&format!(" {option} {}", value.maybe_quote()));
            }
        }
        let flags = [
            (" --keep-revisions", self.bump == Bump::Keep),
            (" --skip-hash-check", self.skip_hash_check),
            (" --force", self.force),
        ];
        for (flag, is_given) in flags {
            if is_given {
                command.push_str(flag);
            }
        }
        command
    }
}
