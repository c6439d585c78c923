//! Assembles the content of a new database: from an undamaged B+tree whose meta page is lost, or
//! from the join of all pages with the WAL.

use std::borrow::Cow;

use super::inspect::{inspect_root, is_recreated};
use super::join::{Context, Join};
use super::key_state::KeyState;
use super::leaf::Trust;
use super::leases::Leases;
use super::report::{Doubt, Report, Unproved};
use super::root::{AUTH_BUCKETS, LEASE_BUCKET, Root, SmallBuckets};
use super::scan::{PageRecords, Removal, Survey};
use super::steps::{Anchor, Steps};
use super::tree::{self, Ranges};
use crate::bolt::raw::RawFile;
use crate::bolt::{BucketEdit, Edit, Edits, Map, Snapshot, Source};
use crate::etcd::buckets::{KEY_BUCKET, META_BUCKET};
use crate::etcd::meta::{CONSISTENT_INDEX, FINISHED, SCHEDULED};
use crate::etcd::mvcc::record::{KeyValue, Record, RecordKey, Revision};
use crate::etcd::wal::apply::permissions::Caller;
use crate::etcd::wal::read::Wal;

/// The number of roots, newest first, that are tried.
const MAX_ROOTS: usize = 8;

/// The content of a new database.
#[derive(Debug, Clone, Default)]
pub struct Content<'a> {
    /// The MVCC records, in revision order.
    pub records: Vec<Record<'a>>,
    buckets: SmallBuckets,
}

impl Content<'_> {
    /// Returns the content as edits of an empty database. Every bucket of etcd is created.
    pub fn edits(&self) -> Edits<'_> {
        let records = self.records.iter().map(|record| {
            let put = Edit::Put(Cow::Owned(record.kv.to_bytes()));
            Ok((Cow::Owned(record.key.to_bytes()), put))
        });
        let mut all =
            std::collections::BTreeMap::from([(KEY_BUCKET, Box::new(records) as Edits<'_>)]);
        let usual = "alarm auth authRoles authUsers cluster lease members members_removed meta";
        for name in usual.split(' ') {
            all.insert(name.as_bytes(), Box::new(std::iter::empty()));
        }
        for (name, entries) in &self.buckets.0 {
            let puts = entries
                .iter()
                .map(|(key, value)| Ok((key.into(), Edit::Put(value.into()))));
            all.insert(name, Box::new(puts));
        }
        Box::new(all.into_iter().map(|(name, edits)| {
            let (source, sequence) = (Source::New, None);
            Ok((
                name.into(),
                Edit::Bucket(BucketEdit {
                    source,
                    sequence,
                    edits,
                }),
            ))
        }))
    }
}

/// A damaged database whose pages have been surveyed.
pub struct Rebuilder<'a> {
    file: RawFile<'a>,
    survey: Survey<'a>,
    /// The `consistent_index` of a root that was passed over without proof.
    passed_over: Option<u64>,
    /// The pages are those of a database that etcd has created in place of the lost one.
    pub is_recreated: bool,
}

impl<'a> Rebuilder<'a> {
    /// Returns the number of times that [`new`](Self::new) calls `tick`.
    pub fn pages(map: &Map) -> u64 {
        RawFile::new(map).pages()
    }

    /// Surveys the pages of `map`, which may be empty, and chooses the roots that belong to `wal`.
    pub fn new(map: &'a Map, wal: &Wal<'_>, tick: &dyn Fn()) -> Rebuilder<'a> {
        let file = RawFile::new(map);
        let mut survey = Survey::of(&file, tick);
        // The root of a database that etcd has just created shows nothing of the lost one.
        survey.roots.retain(|root| root.applied > 0);
        let newest = survey.roots.first();
        let is_recreated = newest.is_some_and(|root| is_recreated(&file, root, wal));
        if is_recreated {
            survey = Survey::default();
        }
        // A restore starts the raft index anew, and leaves the earlier roots on free pages.
        let end = wal.last_entry().map_or(0, |entry| entry.index);
        let later = survey.roots.partition_point(|root| root.applied > end);
        let mut passed_over = None;
        if wal.is_restored() && wal.unread_up_to().is_none() && later < survey.roots.len() {
            let mut later = survey.roots.drain(..later);
            let doubtful = later.find(|root| !root.lacks_member(&file, wal.metadata.member));
            passed_over = doubtful.map(|root| root.applied);
        }
        survey.roots.truncate(MAX_ROOTS);
        Rebuilder {
            file,
            survey,
            passed_over,
            is_recreated,
        }
    }

    /// Returns the reason why the chosen root may not be the newest.
    pub fn doubt(&self) -> Option<Unproved> {
        self.passed_over.map(|index| Unproved::LaterRoot { index })
    }

    /// Returns the highest `consistent_index` that a page shows, or 0.
    pub fn applied(&self) -> u64 {
        self.survey.roots.first().map_or(0, |root| root.applied)
    }

    /// Returns the highest revision that a page shows, or 0.
    pub fn last_revision(&self) -> i64 {
        self.survey.last_revision
    }

    /// Returns the newest transaction, if only the way to its root is damaged.
    pub fn undamaged_tree(&self, wal: &Wal<'a>) -> Option<Content<'a>> {
        let root = self.survey.roots.first()?;
        if inspect_root(&self.file, root, wal, &|| {}).is_some() {
            return None;
        }
        let (mut records, mut is_suspect) = (Vec::new(), false);
        let tree = tree::walk(&self.file, root, &mut |leaf| {
            records.extend(leaf.records.iter().map(|found| found.record));
            is_suspect |= leaf
                .records
                .iter()
                .any(|found| found.trust < Trust::Overflow);
        });
        // Any stale leaf with compacted revisions passes for a whole B+tree of few records.
        is_suspect |= tree
            .last
            .is_none_or(|last| last.revision.main <= root.compacted);
        let buckets = root.small_buckets(&self.file).0;
        (tree.gaps.is_empty() && !is_suspect).then_some(Content { records, buckets })
    }

    /// Joins the records of all pages with the entries of `wal` up to the index `last`. The result
    /// has the live keys and leases after that entry. The other buckets are as of their
    /// `consistent_index`. `backup` supplies lost authentication buckets.
    pub fn join(
        &self,
        wal: &Wal<'a>,
        last: u64,
        backup: Option<&Snapshot>,
    ) -> (Content<'a>, Report) {
        let mut steps = Steps::read(wal, last);
        let root = self.survey.roots.first();
        let compacted = steps.compacted.max(root.map_or(0, |root| root.compacted));
        let mut pages = self.survey.records(&self.file, root, compacted);
        let (anchors, unexplained) = steps.anchors(&pages.records);
        drop_corrupted(&mut pages, &steps, &anchors, &unexplained);
        let starts_empty = wal.begins_with_cluster();
        let mut report = Report::default();
        let mut buckets = self.small_buckets(wal, &steps, (starts_empty, backup), &mut report);
        let context = Context {
            starts_empty,
            has_refusals: steps.has_refusals || buckets.is_auth_enabled() || buckets.has_alarm(),
            leases: buckets.lease_ids(),
        };
        let mut by_key: Vec<_> = pages.records.iter().collect();
        by_key.sort_by_key(|one| one.record.kv.key);
        let join = Join::run((&pages, &by_key), (&steps, &anchors), context);

        let mut leases = Leases::update(&mut buckets, &join, starts_empty);
        let page_size = self.file.page_size();
        let has_lease = |kv: &KeyValue<'_>| leases.may_exist(kv.lease);
        let records = live_records(&join, &has_lease, (compacted, page_size), &mut report);
        records
            .iter()
            .for_each(|record| leases.require(record.kv.lease));
        report.unproved.extend(leases.doubt());
        if steps.changes_auth && root.is_some_and(Root::has_auth_pages) {
            report.unproved.push(Unproved::AuthPages);
        }
        if join.has_later_records {
            report.unproved.push(Unproved::LaterRecords);
        }
        report_missing(&pages, &join, &anchors, &mut report);
        let lengths = report.missing.iter().map(|(first, last)| last - first + 1);
        let missing = lengths.fold(0, i64::saturating_add);
        report.lacks_database = root.is_none()
            && !starts_empty
            && anchors
                .first()
                .is_none_or(|first| missing >= first.revision / 2);
        let revision = Revision::first_of(join.now.estimate.max(pages.compacted)).to_bytes();
        let meta = buckets.0.entry(META_BUCKET.to_vec()).or_default();
        meta.extend([SCHEDULED, FINISHED].map(|name| (name.to_vec(), revision.to_vec())));
        (Content { records, buckets }, report)
    }

    /// Returns the buckets other than `key`, from the newest root that has all of them but `lease`.
    fn small_buckets(
        &self,
        wal: &Wal<'a>,
        steps: &Steps<'a>,
        (starts_empty, backup): (bool, Option<&Snapshot>),
        report: &mut Report,
    ) -> SmallBuckets {
        let read = |root: &Root<'a>| (root.applied, root.small_buckets(&self.file));
        let is_continued = |applied: u64| {
            let last = wal.runs().last();
            last.is_none_or(|(first, _)| first <= applied.saturating_add(1))
        };
        let mut all = self.survey.roots.iter().map(read);
        let whole = all.find(|(applied, (_, lost))| {
            (*applied == self.applied() || is_continued(*applied))
                && lost.iter().all(|name| name == LEASE_BUCKET)
        });
        let chosen = whole.or_else(|| {
            self.survey
                .roots
                .first()
                .filter(|_| !starts_empty)
                .map(read)
        });
        let is_found = chosen.is_some() || starts_empty;
        let (applied, (mut buckets, lost)) = chosen.unwrap_or_default();
        for name in lost.iter().filter(|name| *name != LEASE_BUCKET) {
            report
                .unproved
                .push(Unproved::LostBucket { name: name.clone() });
        }
        let is_current = is_found && is_continued(applied);
        if !is_current {
            report
                .unproved
                .push(Unproved::OldClusterState { index: applied });
        }
        // While authentication is enabled, every request carries the name of its user.
        let has_user = steps
            .steps
            .iter()
            .any(|step| Caller::read(step.encoded).suggests_auth());
        let is_lost = |name: &[u8]| lost.iter().any(|lost| lost == name);
        report.has_lost_auth = match buckets.is_auth_enabled() {
            true => AUTH_BUCKETS.into_iter().any(is_lost),
            false => is_lost(b"auth") || !is_current && has_user,
        };
        if let Some(backup) = backup.filter(|_| report.has_lost_auth) {
            let was_enabled = buckets.is_auth_enabled();
            let old = Root::read(&RawFile::new(backup.map()), backup.meta().root);
            let old = old.map(|root| root.small_buckets(&RawFile::new(backup.map())).0);
            if let Some(old) = old.filter(|old| old.is_auth_enabled() || !was_enabled && !has_user)
            {
                let auth = old
                    .0
                    .into_iter()
                    .filter(|(name, _)| AUTH_BUCKETS.contains(&&name[..]));
                buckets.0.extend(auth);
                report.has_lost_auth = false;
                report.unproved.push(Unproved::AuthFromSnapshot);
            }
        }
        let meta = buckets.0.entry(META_BUCKET.to_vec()).or_default();
        meta.insert(CONSISTENT_INDEX.to_vec(), applied.to_be_bytes().to_vec());
        buckets
    }
}

/// Reports the revisions that neither the B+tree nor the WAL accounts for.
fn report_missing(
    pages: &PageRecords<'_>,
    join: &Join<'_, '_>,
    anchors: &[Anchor],
    report: &mut Report,
) {
    let unknown = Ranges::new(join.unknown.clone());
    // With no anchor the WAL may begin anywhere after the last record.
    let known = pages
        .records
        .last()
        .map_or(1, |last| last.record.key.revision.main);
    let end = if anchors.is_empty() {
        known
    } else {
        join.now.estimate
    };
    let missing = unknown.without(&pages.covered);
    report.missing = missing
        .without(&Ranges(vec![(end.saturating_add(1), i64::MAX)]))
        .0;
    if !unknown.0.is_empty() && report.missing.is_empty() {
        report.unproved.push(Unproved::FreePagesOnly);
    }
}

/// Removes the records that the WAL should explain and does not: their bytes are damaged.
fn drop_corrupted(
    pages: &mut PageRecords<'_>,
    steps: &Steps<'_>,
    anchors: &[Anchor],
    unexplained: &[usize],
) {
    let mut gaps = std::mem::take(&mut pages.gaps.0);
    // The number of steps up to each one that follow unreadable entries.
    let holes: Vec<usize> = (0..steps.steps.len())
        .filter(|&at| steps.steps.get(at).is_some_and(|step| step.lost_before > 0))
        .collect();
    let mut at = 0;
    pages.records.retain(|one| {
        at += 1;
        let revision = one.record.key.revision.main;
        let next = anchors.partition_point(|anchor| anchor.revision < revision);
        let around = next
            .checked_sub(1)
            .and_then(|before| anchors.get(before))
            .zip(anchors.get(next));
        let is_in_wal = around.is_some_and(|(before, after)| {
            holes.partition_point(|&hole| hole <= before.step)
                == holes.partition_point(|&hole| hole <= after.step)
        });
        let is_corrupted = is_in_wal && unexplained.binary_search(&(at - 1)).is_ok();
        gaps.extend(is_corrupted.then_some((revision, revision)));
        !is_corrupted
    });
    pages.gaps = Ranges::new(gaps);
}

/// Returns the records of the live keys, in revision order, and accounts for each key.
fn live_records<'a>(
    join: &Join<'_, 'a>,
    has_lease: &dyn Fn(&KeyValue<'_>) -> bool,
    (compacted, page_size): (i64, usize),
    report: &mut Report,
) -> Vec<Record<'a>> {
    let (mut live, mut estimated, mut unverified) = (Vec::new(), 0, 0);
    // An empty key is the placeholder of a revision bump.
    for (&key, state) in join.keys.iter().filter(|(key, _)| !key.is_empty()) {
        let (kv, doubt) = judge(state, compacted);
        report
            .doubtful
            .extend(doubt.map(|doubt| (key.to_vec(), doubt)));
        match kv.filter(|kv| state.is_certain || has_lease(kv)) {
            Some(kv) => {
                *if state.is_from_wal {
                    &mut report.from_wal
                } else {
                    &mut report.from_pages
                } += 1;
                estimated += u64::from(!state.has_exact_counters || !state.has_exact_revision());
                let is_long = kv.value.len() >= page_size;
                unverified += u64::from(is_long && !state.is_from_wal && state.highest == 0);
                live.push(kv);
            }
            None if doubt.is_none() => report.deleted.push(key.to_vec()),
            None => {}
        }
    }
    if unverified > 0 {
        report
            .unproved
            .push(Unproved::LongValues { values: unverified });
    }
    if estimated > 0 {
        report
            .unproved
            .push(Unproved::EstimatedRevisions { keys: estimated });
    }
    live.sort_by_key(|kv| kv.mod_revision);
    let revisions = live.chunk_by(|one, other| one.mod_revision == other.mod_revision);
    let records = revisions
        .flat_map(|same| (0..).zip(same))
        .map(|(sub, &kv)| {
            let revision = Revision {
                main: kv.mod_revision.max(1),
                sub,
            };
            Record {
                key: RecordKey {
                    revision,
                    is_tombstone: false,
                },
                kv,
            }
        });
    records.collect()
}

/// Returns the final state of a key, and the reason to doubt it.
fn judge<'a>(state: &KeyState<'_, 'a>, compacted: i64) -> (Option<KeyValue<'a>>, Option<Doubt>) {
    if state.is_from_wal {
        let doubt = (!state.is_certain).then_some(Doubt::Outcome);
        return (
            state.kv,
            doubt.or(state.contradicts_tree().then_some(Doubt::Contradiction)),
        );
    }
    let is_guessed = state.is_guessed().then_some(Doubt::Outcome);
    let Some(last) = state
        .last_record
        .filter(|last| !last.record.key.is_tombstone)
    else {
        return (None, is_guessed);
    };
    let may_be_compacted = !last.is_in_tree && last.record.key.revision.main <= compacted;
    match last.removal {
        Removal::ByLeaf => (
            None,
            is_guessed.or(last.is_in_tree.then_some(Doubt::LeftOut)),
        ),
        // The leaf that lacks the record could be an older version of itself.
        Removal::ByBranch if !last.is_in_tree => (
            None,
            is_guessed.or((state.highest == 0).then_some(Doubt::LeftOut)),
        ),
        _ if last.is_suspect => (state.kv, Some(Doubt::Value)),
        _ => (
            state.kv,
            is_guessed.or(may_be_compacted.then_some(Doubt::FreePage)),
        ),
    }
}
