//! Assembles the content of a new database: an undamaged B+tree whose meta page is lost, and the
//! buckets other than `key`.
//!
//! After [`Rebuilder::new`], the roots are sorted from the newest to the oldest, and the first is
//! taken for etcd's last commit. Roots from before a restore are dropped; if one was
//! dropped without proof, [`Rebuilder::doubt`] says so.
//!
//! The small buckets have no revisions, so they cannot be joined like keys. They are taken from one
//! root or from the snapshot, and the `consistent_index` among them says which entries of the WAL
//! they lack. If the WAL does not have all of those, the report says so.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::base::BaseState;
use super::inspect::inspect_root;
use super::leaf::ValueTrust;
use super::recreated::is_recreated;
use super::report::{RebuildReport, Unproved};
use super::root::{EtcdRoot, RootBuckets, SmallBuckets};
use super::scan::PageSurvey;
use super::steps::Steps;
use super::tree;
use crate::bolt::raw::RawFile;
use crate::bolt::{BucketEdit, Edit, Edits, Map, Snapshot, Source};
use crate::datadir::age::outdated_revision;
use crate::etcd::buckets::{
    ALL_BUCKETS, AUTH_BUCKET, AUTH_BUCKETS, KEY_BUCKET, LEASE_BUCKET, META_BUCKET,
};
use crate::etcd::meta::{CONSISTENT_INDEX, FINISHED, SCHEDULED};
use crate::etcd::mvcc::record::{Record, RecordKey};
use crate::etcd::revision::Revision;
use crate::etcd::wal::lineage::is_of_other_log;
use crate::etcd::wal::read::Wal;

/// The number of roots, newest first, that are tried.
const MAX_ROOTS: usize = 8;

/// The root bucket for the records that a salvage has not restored.
pub const LOST_AND_FOUND: &[u8] = b"lost+found";

/// The content of a new database.
#[derive(Debug, Clone, Default)]
pub struct RebuiltContent<'a> {
    /// The MVCC records, in revision order.
    pub records: Vec<Record<'a>>,
    /// Other records, in revision order, for bucket `key` inside [`LOST_AND_FOUND`].
    pub strays: Vec<Record<'a>>,
    buckets: SmallBuckets,
}

impl RebuiltContent<'_> {
    pub(super) fn of_buckets(buckets: SmallBuckets) -> Self {
        RebuiltContent { buckets, ..RebuiltContent::default() }
    }

    /// Records a finished compaction at `revision`.
    pub(super) fn mark_compacted(&mut self, revision: i64) {
        let revision = Revision::first_of(revision).to_bytes();
        let meta = self.buckets.by_name.entry(META_BUCKET.to_vec()).or_default();
        meta.extend([SCHEDULED, FINISHED].map(|name| (name.to_vec(), revision.to_vec())));
    }

    /// Returns the content as edits of an empty database. Every bucket of etcd is created.
    pub fn edits(&self) -> Edits<'_> {
        let mut by_bucket = BTreeMap::from([(KEY_BUCKET, puts_of(&self.records))]);
        for name in ALL_BUCKETS {
            by_bucket.entry(name).or_insert_with(|| Box::new(std::iter::empty()));
        }
        for (name, entries) in &self.buckets.by_name {
            let puts = entries.iter().map(|(key, value)| Ok((key.into(), Edit::Put(value.into()))));
            by_bucket.insert(name, Box::new(puts));
        }
        if !self.strays.is_empty() {
            by_bucket.insert(LOST_AND_FOUND, new_buckets([(KEY_BUCKET, puts_of(&self.strays))]));
        }
        new_buckets(by_bucket)
    }
}

fn puts_of<'e>(records: &'e [Record<'_>]) -> Edits<'e> {
    Box::new(records.iter().map(|record| {
        let put = Edit::Put(Cow::Owned(record.kv.to_bytes()));
        Ok((Cow::Owned(record.key.to_bytes()), put))
    }))
}

/// Returns the edits that create `buckets`, which are in the order of their names.
fn new_buckets<'e>(buckets: impl IntoIterator<Item = (&'e [u8], Edits<'e>)> + 'e) -> Edits<'e> {
    Box::new(buckets.into_iter().map(|(name, edits)| {
        let edit = BucketEdit { source: Source::New, sequence: None, edits };
        Ok((name.into(), Edit::Bucket(edit)))
    }))
}

/// A damaged database whose pages have been surveyed.
pub struct Rebuilder<'a> {
    pub(super) file: RawFile<'a>,
    pub(super) survey: PageSurvey<'a>,
    /// The `consistent_index` of a root that was passed over without proof.
    skipped_root_index: Option<u64>,
    /// The roots have the members of another raft log, and none has those of the WAL.
    pub is_of_other_log: bool,
    /// The pages are those of a database that etcd has created in place of the lost one.
    pub is_recreated: bool,
    /// The revision of the database, if the file is a copy from before the first entry of the WAL.
    pub(super) outdated_revision: Option<i64>,
}

impl<'a> Rebuilder<'a> {
    /// Returns the number of times that [`new`](Self::new) calls `tick`.
    pub fn pages(map: &Map) -> u64 {
        RawFile::new(map).pages()
    }

    /// Surveys the pages of `map`, which may be empty, and chooses the roots that belong to `wal`.
    pub fn new(map: &'a Map, wal: &Wal<'_>, tick: &dyn Fn()) -> Rebuilder<'a> {
        let file = RawFile::new(map);
        let mut survey = PageSurvey::read(&file, tick);
        // A root without applied entries belongs to a new database, not to the lost one.
        survey.roots.retain(|root| root.applied > 0);
        let is_recreated = survey.roots.first().is_some_and(|root| is_recreated(&file, root, wal));
        if is_recreated {
            survey = PageSurvey::default();
        }
        // A restore starts the raft index anew, and leaves the earlier roots on free pages.
        let is_other = |root: &EtcdRoot<'a>| is_of_other_log(&root.membership(&file), wal);
        let has_members = |root: &EtcdRoot<'a>| !root.membership(&file).members.is_empty();
        if survey.roots.iter().any(|root| has_members(root) && !is_other(root)) {
            survey.roots.retain(|root| !is_other(root));
        }
        // If the restore has kept the member IDs, only the end of the WAL shows such roots.
        let last_index = wal.last_entry().map_or(0, |entry| entry.index);
        let roots_after_wal = survey.roots.partition_point(|root| root.applied > last_index);
        let mut skipped_root_index = None;
        if wal.is_restored() && wal.unread_up_to().is_none() && roots_after_wal < survey.roots.len()
        {
            let doubtful_root = survey
                .roots
                .drain(..roots_after_wal)
                .find(|root| !root.lacks_member(&file, wal.metadata.member));
            skipped_root_index = doubtful_root.map(|root| root.applied);
        }
        survey.roots.truncate(MAX_ROOTS);
        let is_of_other_log = survey.roots.first().is_some_and(is_other);
        let outdated_revision = if is_recreated { None } else { outdated_revision(map, wal) };
        Rebuilder {
            file,
            survey,
            skipped_root_index,
            is_of_other_log,
            is_recreated,
            outdated_revision,
        }
    }

    /// Returns the reason why the chosen root may not be the newest.
    pub fn doubt(&self) -> Option<Unproved> {
        if self.is_of_other_log {
            return Some(Unproved::OtherHistory);
        }
        self.skipped_root_index.map(|index| Unproved::LaterRoot { index })
    }

    /// Returns the highest `consistent_index` that a page shows, or 0.
    pub fn applied(&self) -> u64 {
        self.survey.roots.first().map_or(0, |root| root.applied)
    }

    /// Returns true if the newest root has the NOSPACE alarm.
    pub fn has_nospace_alarm(&self) -> bool {
        let Some(root) = self.survey.roots.first() else {
            return false;
        };
        root.small_buckets(&self.file).intact.cluster().has_nospace_alarm()
    }

    /// Returns the highest revision that a page shows, or 0.
    pub fn last_revision(&self) -> i64 {
        self.survey.last_revision
    }

    /// Returns the newest transaction, if only the way to its root is damaged.
    pub fn undamaged_tree(&self, wal: &Wal<'a>) -> Option<RebuiltContent<'a>> {
        let root = self.survey.roots.first()?;
        if inspect_root(&self.file, root, wal, &|| {}).is_some() {
            return None;
        }
        let mut records = Vec::new();
        let mut has_zero_page = false;
        let tree = tree::walk(&self.file, root, &mut |leaf| {
            for stored in leaf.records {
                records.push(stored.record);
                has_zero_page |= stored.trust < ValueTrust::Overflow;
            }
        });
        // Any stale leaf with compacted revisions passes for a whole B+tree of few records.
        let is_recent = |last: RecordKey| last.revision.main > root.compacted;
        if has_zero_page || !tree.gaps.is_empty() || !tree.last.is_some_and(is_recent) {
            return None;
        }
        let buckets = root.small_buckets(&self.file).intact;
        Some(RebuiltContent { records, ..RebuiltContent::of_buckets(buckets) })
    }

    /// Like [`small_buckets`](Self::small_buckets), but with the leases of `base`, and with all of
    /// its buckets if the pages have no later ones.
    pub(super) fn buckets_with(
        &self,
        base: Option<&BaseState<'a>>,
        wal: &Wal<'a>,
        steps: &Steps<'a>,
        auth: Option<&Snapshot>,
        report: &mut RebuildReport,
    ) -> SmallBuckets {
        let mut losses = RebuildReport::default();
        let mut buckets = self.small_buckets(wal, steps, auth, &mut losses);
        let applied = buckets.cluster().consistent_index.unwrap_or(0);
        let is_lost = |doubt: &Unproved| matches!(doubt, Unproved::LostBucket { .. });
        match base {
            Some(base)
                if !base.is_of_earlier_log
                    && (applied < base.applied || losses.unproved.iter().any(is_lost)) =>
            {
                buckets = base.buckets.clone();
                losses = RebuildReport::default();
                if !base.is_reached_by(wal) || wal.has_lost_after(base.applied) {
                    let index = base.applied;
                    losses.unproved.push(Unproved::OldClusterState { index });
                    losses.has_lost_auth = !buckets.cluster().auth && steps.has_user();
                }
            }
            Some(base) if !buckets.by_name.contains_key(LEASE_BUCKET) => {
                if let Some(leases) = base.buckets.by_name.get(LEASE_BUCKET) {
                    buckets.by_name.insert(LEASE_BUCKET.to_vec(), leases.clone());
                }
                let index = base.applied;
                losses.unproved.push(Unproved::OldClusterState { index });
            }
            _ => {}
        }
        report.unproved.append(&mut losses.unproved);
        report.has_lost_auth = losses.has_lost_auth;
        buckets
    }

    /// Chooses the root whose small buckets are the start for the new ones.
    ///
    /// An older root is as good as the newest if the WAL has every entry since, because those are
    /// applied again. A lost bucket `lease` does not count: `leases` rebuilds it. Returns `None` if
    /// there is no root, or if no root is whole and the WAL has the cluster's whole history.
    fn choose_buckets(&self, wal: &Wal<'a>) -> Option<RootBuckets> {
        let read = |root: &EtcdRoot<'a>| root.small_buckets(&self.file);
        let is_usable = |buckets: &RootBuckets| {
            (buckets.applied == self.applied() || is_continued(wal, buckets.applied))
                && buckets.lost.iter().all(|name| name == LEASE_BUCKET)
        };
        let usable = self.survey.roots.iter().map(read).find(is_usable);
        if usable.is_some() || wal.starts_from_empty() {
            return usable;
        }
        self.survey.roots.first().map(read)
    }

    /// Returns the buckets other than `key`, and reports their losses. `backup` supplies lost
    /// authentication buckets.
    pub(super) fn small_buckets(
        &self,
        wal: &Wal<'a>,
        steps: &Steps<'a>,
        backup: Option<&Snapshot>,
        report: &mut RebuildReport,
    ) -> SmallBuckets {
        let chosen = self.choose_buckets(wal);
        let is_found = chosen.is_some() || wal.starts_from_empty();
        let RootBuckets { applied, intact: mut buckets, lost } = chosen.unwrap_or_default();
        for name in lost.iter().filter(|name| *name != LEASE_BUCKET) {
            let name = name.clone();
            report.unproved.push(Unproved::LostBucket { name });
        }
        let is_current = is_found && is_continued(wal, applied);
        if !is_current {
            report.unproved.push(Unproved::OldClusterState { index: applied });
        }

        // A state that has silently lost its users would be open to every client.
        let has_user = steps.has_user();
        let is_lost = |name: &[u8]| lost.iter().any(|lost| lost == name);
        let was_enabled = buckets.cluster().auth;
        report.has_lost_auth = if was_enabled {
            AUTH_BUCKETS.into_iter().any(is_lost)
        } else {
            is_lost(AUTH_BUCKET) || !is_current && has_user
        };
        // A backup without authentication is no substitute if anything shows that it was in use.
        if report.has_lost_auth
            && let Some(mut backup_buckets) = backup.and_then(SmallBuckets::read)
            && (backup_buckets.cluster().auth || !was_enabled && !has_user)
        {
            backup_buckets.by_name.retain(|name, _| AUTH_BUCKETS.contains(&&name[..]));
            buckets.by_name.extend(backup_buckets.by_name);
            report.has_lost_auth = false;
            report.unproved.push(Unproved::AuthFromSnapshot);
        }
        let meta = buckets.by_name.entry(META_BUCKET.to_vec()).or_default();
        meta.insert(CONSISTENT_INDEX.to_vec(), applied.to_be_bytes().to_vec());
        buckets
    }
}

/// Returns true if no entry is missing between the index `applied` and the last run of `wal`.
fn is_continued(wal: &Wal<'_>, applied: u64) -> bool {
    wal.runs().last().is_none_or(|run| run.first <= applied.saturating_add(1))
}
