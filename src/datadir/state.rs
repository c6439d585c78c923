//! The state that etcd has after its start: what its database holds, and what its log adds.
//!
//! Where the log has nothing to add, that is the database itself. Else the log is applied to a
//! layer over its file: a large database is not copied, and never written to.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use os_display::Quotable;

use super::added::{not_applied, with_added};
use super::past::{Past, Reach};
use super::replay::{ReplayOptions, committed_limit};
use crate::bolt::{DbFile, OpenOptions, Snapshot};
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::directory::DataDir;
use crate::etcd::edit::{self, Appended, append, last_revision};
use crate::etcd::index::Index;
use crate::etcd::is_etcd;
use crate::etcd::meta::Cluster;
use crate::etcd::wal::read::{Damage, Wal};
use crate::etcd::wal::replay;
use crate::host::failure::{Failure, Result};
use crate::store::{copy, database};
use crate::view::plural;

/// An open database, as it is shown.
pub struct Opened {
    /// What `snapshot` was read from.
    pub file: DbFile,
    /// What is shown.
    pub snapshot: Snapshot,
    /// The database as its file is, if `file` has more.
    pub original: Option<DbFile>,
    /// What the log beside the database holds, if there is one.
    pub log: Option<WalSummary>,
    /// What that log tells of revisions that are compacted.
    pub past: Option<Arc<Past>>,
}

/// What a log holds.
#[derive(Debug, Clone, Copy)]
pub struct WalSummary {
    /// Its first entry and its last one.
    pub entries: (u64, u64),
    /// The last entry that is known to be on most members.
    pub committed: u64,
    /// The last entry that the database holds.
    pub applied: u64,
    /// The revision of the database, and that with the log.
    pub revisions: (i64, i64),
    /// Changes of keys that the database lacks.
    pub writes: u64,
    /// Entries that are left out, since the other members may not have them.
    pub left_out: u64,
    /// Its files, and their length in bytes.
    pub files: (usize, u64),
    /// When it was last written to.
    pub changed: Option<SystemTime>,
}

/// Opens the database at `path` as [`database::open`] does, with what a log beside it adds.
///
/// # Errors
/// As there. Also, if it is to be edited, where the log cannot be applied.
pub fn open(path: &Path, write: bool, options: OpenOptions, patience: Duration) -> Result<Opened> {
    let (file, snapshot) = database::open(path, write, options, patience)?;
    let alone = |file, snapshot| Opened {
        file,
        snapshot,
        original: None,
        log: None,
        past: None,
    };
    let directory = match DataDir::of_database(path) {
        Some(directory) if options.meta.is_none() => directory,
        _ => {
            find_log_elsewhere(path, &snapshot, write)?;
            return Ok(alone(file, snapshot));
        }
    };
    match with_log(&directory, &file, &snapshot, write) {
        Ok(Some(opened)) => Ok(opened),
        Ok(None) => Ok(alone(file, snapshot)),
        Err(failure) if write => Err(failure),
        Err(failure) => {
            log::warn!(
                "this is the database without what etcd's log adds: {}",
                failure.what()
            );
            Ok(alone(file, snapshot))
        }
    }
}

/// Says that a data directory is without its log: etcd was started with `--wal-dir`. An edit would
/// be of a state that etcd does not start from.
fn find_log_elsewhere(path: &Path, snapshot: &Snapshot, write: bool) -> Result<()> {
    let member = path.parent().and_then(Path::parent);
    let member = member.filter(|_| path.ends_with("member/snap/db") && is_etcd(snapshot));
    let Some(member) = member.filter(|member| !member.join("wal").exists()) else {
        return Ok(());
    };
    let member = member.maybe_quote();
    let what = format!(
        "etcd's log is not in {member}, but where --wal-dir of etcd says: it can have writes that \
         the database lacks"
    );
    if write {
        return Err(Failure::new(
            what,
            format!(
                "Link it: ln -s WALDIR {member}/wal. After the edit start etcd without --wal-dir, \
                 or with an empty one that you copy {member}/wal to"
            ),
        ));
    }
    log::warn!("{what}. To see them: ln -s WALDIR {member}/wal");
    Ok(())
}

/// Whether it is a database of etcd. One that was just made holds nothing else.
fn has_keys(base: &Snapshot) -> bool {
    matches!(bucket(base, KEY_BUCKET), Ok(Some(_)))
}

/// As [`open`], to look, with the revisions that are compacted in the database, as far as the log
/// tells of them. Returns how far that is, too.
///
/// # Errors
/// As there.
pub fn open_past(path: &Path, patience: Duration) -> Result<(Opened, Option<Arc<Reach>>)> {
    let opened = open(path, false, OpenOptions::default(), patience)?;
    let known = opened.past.as_ref().map(|past| past.read());
    Ok(match known.transpose()?.flatten() {
        Some((snapshot, reach)) => (Opened { snapshot, ..opened }, Some(reach)),
        None => (opened, None),
    })
}

/// The database with what the log adds; `None` if there is nothing in the log, or no key in the
/// database.
fn with_log(
    directory: &DataDir,
    file: &DbFile,
    base: &Snapshot,
    write: bool,
) -> Result<Option<Opened>> {
    let files = directory.open_wal()?;
    let log = files.read()?;
    log.damage.iter().for_each(warn_of_damage);
    let Some(entries) = log.range().filter(|_| has_keys(base)) else {
        return Ok(None);
    };
    let revision = last_revision(base).unwrap_or(0);
    let mut told = WalSummary {
        entries,
        committed: log.state.commit,
        applied: Cluster::read(base).consistent_index.unwrap_or(0),
        revisions: (revision, revision),
        writes: 0,
        left_out: 0,
        files: (log.files().len(), log.size()),
        changed: files.changed,
    };
    // Clients can have seen what the end of the log told.
    let is_cut = log.damage.iter().any(|damage| damage.is_last);
    let applied = match entries.1 > told.applied {
        true => apply(file, base, &log, &mut told)?,
        false => (file.clone(), base.clone()),
    };
    drop(log);
    files.verify()?;
    let state = applied.1.clone();
    let (now, snapshot) = match write && is_cut {
        true => raise(&applied.0, &applied.1)?,
        false => applied,
    };
    let past = Past::new(files, state, (now.clone(), snapshot.clone()));
    Ok(Some(Opened {
        original: now.layer().is_some().then(|| file.clone()),
        file: now,
        snapshot,
        log: Some(told),
        past: Some(Arc::new(past)),
    }))
}

/// Applies what the database lacks, and says so.
fn apply(
    file: &DbFile,
    base: &Snapshot,
    log: &Wal<'_>,
    told: &mut WalSummary,
) -> Result<(DbFile, Snapshot)> {
    let shown = file.path().maybe_quote();
    let index = replay::index(base, log).map_err(|e| not_applied(file.path(), &e))?;
    let until = committed_limit(base, log, ReplayOptions::default());
    let replayed = replay::replay(base, &index, log, until);
    let replayed = replayed.map_err(|e| not_applied(file.path(), &e))?;
    told.left_out = replayed.uncommitted;
    if told.left_out > 0 {
        log::warn!(
            "{shown} is of one of several members. The last {} of its log left out: it does not \
             say that most members have them. If another member's directory knows more, take that",
            match told.left_out {
                1 => "entry is".to_owned(),
                count => format!("{count} entries are"),
            }
        );
    }
    let applied = with_added(file, base, &replayed, |replayed, _| replayed.edits())
        .map_err(|e| copy::failed(file.path(), &e))?;
    told.revisions = replayed.revisions;
    told.writes = replayed.writes() as u64;
    let (from, to) = replayed.revisions;
    if from != to {
        log::info!(
            "{shown} ends at revision {from}; etcd's log adds {}, up to revision {to}",
            plural::count(told.writes, "write")
        );
    }
    Ok(applied)
}

/// How many revisions are left out where clients may have seen later ones than there are: more than
/// a cluster makes between two snapshots.
pub const BUMP: i64 = 1_000_000_000;

/// The same database, whose revisions go on far above, and whose old ones count as compacted.
fn raise(file: &DbFile, base: &Snapshot) -> Result<(DbFile, Snapshot)> {
    let failed = |e: &dyn std::fmt::Display| not_applied(file.path(), e);
    let index = Index::latest(base).map_err(|e| failed(&e))?;
    let (none, earlier) = (BTreeMap::new(), Appended::default());
    let options = edit::Options { bump: Some(BUMP) };
    let raised = append(base, &index, &none, options, &earlier).map_err(|e| failed(&e))?;
    log::warn!(
        "clients may have seen revisions that etcd's log has lost: so they go on after {}",
        raised.compact_at.unwrap_or_default()
    );
    with_added(file, base, &raised, |raised, _| raised.edits())
        .map_err(|e| copy::failed(file.path(), &e))
}

/// Says what of the log is not read.
pub fn warn_of_damage(damage: &Damage) {
    let then = match damage.is_last {
        true => format!(
            "{} from there on are not applied",
            plural::count(damage.lost, "byte")
        ),
        false => "the files after it are read".to_owned(),
    };
    log::warn!("etcd's log was cut off or damaged: {damage}; {then}");
}
