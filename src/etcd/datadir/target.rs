//! A data directory as the target of commits: the effect of a commit on the cluster, and the
//! edits that it cannot store.

use std::hash::{BuildHasher, RandomState};
use std::time::SystemTime;

use os_display::Quotable;
use parking_lot::Mutex;

use super::layout::Layout;
use super::member::Kept;
use super::notices;
use crate::bolt::Snapshot;
use crate::etcd::directory::DataDir;
use crate::etcd::membership::force_new_cluster::ForceNewCluster;
use crate::etcd::membership::new_cluster::NewCluster;
use crate::etcd::meta::Cluster;
use crate::fs::copy::early::EarlyCopy;
use crate::fs::overlay::{ChangeKind, Selection};
use crate::fs::vfs::{StagedSnapshot, Vfs};
use crate::host::failure::{Failure, Result};

/// The facts about an opened data directory, apart from its database.
#[derive(Debug, Clone)]
pub struct MemberFacts {
    /// The paths of the data directory's files.
    pub directory: DataDir,
    /// The member ID in the WAL.
    pub id: u64,
    /// Number of keys in the v2 store.
    pub v2_keys: u64,
    /// Clients may have seen writes that the opened state lacks, because of damage or
    /// `--ignore-wal`.
    pub lacks_writes: bool,
    /// Number of requests that replay has skipped, because they are not known to be committed.
    pub skipped: u64,
}

/// The data directory of a database that is edited.
pub struct DataDirTarget {
    pub(in crate::etcd) facts: MemberFacts,
    pub(in crate::etcd) layout: Layout,
    pub(in crate::etcd) new_cluster: ForceNewCluster,
    /// Number of members of the old cluster.
    old_member_count: usize,
    /// The result of the commits so far, if any.
    pub(in crate::etcd) committed: Mutex<Option<Replacement>>,
    /// The copy of the database for the first commit, if one was begun.
    pub(in crate::etcd) early_copy: Mutex<Option<EarlyCopy>>,
    /// The note on an alarm that the last commit has left active.
    pub(in crate::etcd) alarm: Mutex<Option<String>>,
}

/// The result of replacing `member`, once or several times.
#[derive(Clone)]
pub(in crate::etcd) struct Replacement {
    /// The directories from before the first commit.
    pub kept: Kept,
    /// The cluster of the last commit.
    pub cluster: NewCluster,
}

/// Returns a cluster token that no earlier cluster had, so that member and cluster IDs are new.
pub fn unique_token() -> String {
    // The token is no secret. `RandomState` is seeded by the operating system, on every platform,
    // and has no error to report.
    let random = || RandomState::new().hash_one(SystemTime::now());
    format!("boltfs-{:016x}{:016x}", random(), random())
}

impl DataDirTarget {
    /// Prepares commits to the data directory whose state is `base`, and warns of their effect on
    /// the cluster.
    ///
    /// # Errors
    /// No commit could be made.
    pub fn new(
        facts: MemberFacts,
        base: &Snapshot,
        early_copy: Option<EarlyCopy>,
    ) -> Result<DataDirTarget> {
        let member = facts.directory.member();
        let Some(new_cluster) = ForceNewCluster::new(base, facts.id, unique_token()) else {
            return Err(Failure::new(
                format!(
                    "the WAL of {} is that of member {:x}, whose name is not in the database",
                    member.maybe_quote(),
                    facts.id
                ),
                format!(
                    "To look only, add -r. To edit, give the member a name first: boltfs etcd \
                     restore {} {} --include-uncommitted --name NAME --peer-url URL",
                    facts.directory.root().maybe_quote(),
                    facts.directory.arguments()
                ),
            ));
        };
        let layout = Layout::of(&facts.directory)?;
        let old_member_count = Cluster::read(base).members.len();
        notices::warn_of_split(member, old_member_count);
        Ok(DataDirTarget {
            facts,
            layout,
            new_cluster,
            old_member_count,
            committed: Mutex::new(None),
            early_copy: Mutex::new(early_copy),
            alarm: Mutex::new(None),
        })
    }

    /// Returns true if clients may have seen later revisions than this directory has: another
    /// member may have been ahead, or the WAL is ignored or damaged.
    pub(in crate::etcd) fn needs_bump(&self) -> bool {
        self.old_member_count > 1 || self.facts.lacks_writes
    }

    /// Returns the reason why the `staged` edits would lose data or not be stored, if any.
    pub(in crate::etcd) fn refusal_of_losses(
        &self,
        vfs: &Vfs,
        staged: &StagedSnapshot,
    ) -> Option<Failure> {
        let mut is_edited = vfs.pending_revision_bump().is_some();
        let mut dropped_edits = Vec::new();
        // An error here means corruption, which the commit reports itself.
        let _ = vfs.pending_at(staged, Selection::All, &mut |change| {
            let pending = &change.pending;
            is_edited = true;
            if !self
                .new_cluster
                .keeps_edit(&pending.path, pending.kind == ChangeKind::Deleted)
            {
                dropped_edits.push(format!(
                    "{} ({})",
                    pending.shown_path(),
                    pending.kind.name()
                ));
            }
        });
        if is_edited && self.facts.v2_keys > 0 {
            let member = self.facts.directory.member();
            return Some(notices::refuse_to_drop_v2_keys(member, self.facts.v2_keys));
        }
        if dropped_edits.is_empty() {
            return None;
        }
        Some(Failure::with_lines(
            format!(
                "a commit makes {} the only member of a new cluster, so it would not store:\n  {}",
                self.new_cluster.own_name(),
                dropped_edits.join("\n  ")
            ),
            [
                "Take these edits back, and change members with `etcdctl member` once etcd runs. \
             To continue with another member, edit that member's data directory.",
                "To commit \
             the other edits only, add --force.",
            ],
        ))
    }

    /// Returns the notes on the last commit.
    pub(in crate::etcd) fn notes_on_last_commit(&self) -> Vec<String> {
        let Some(Replacement { kept, cluster }) = self.committed.lock().clone() else {
            return Vec::new();
        };
        let identity = notices::identity(&cluster);
        let mut notes = vec![format!("etcd starts with its usual flags, as {identity}")];
        if self.needs_bump() {
            notes.push(
                "clients may have seen later revisions than this member had: the revision is \
                 raised and older ones are marked as compacted, so that they list again"
                    .to_owned(),
            );
        }
        if self.facts.v2_keys > 0 {
            notes.push("the keys of the v2 store are gone".to_owned());
        }
        if let Some(note) = notices::skipped_entries(self.facts.skipped) {
            notes.push(note);
        }
        if let Some(note) = self.alarm.lock().clone() {
            notes.push(note);
        }
        notes.extend(notices::after_replacement(
            &self.layout,
            &kept,
            self.old_member_count,
        ));
        notes
    }
}
