//! Groups deletions into incidents: those that one command, such as `kubectl delete pvc --all`, has
//! probably made.
//!
//! etcd records neither the client nor the time of a write; the request IDs in the WAL only count
//! requests. So the deletions that have no cause are grouped twice:
//!
//! - A burst is all that one command can have deleted: the writes between the deletions prove no
//!   pause and no other work. Bursts decide what the user is told about.
//! - An incident is a part of a burst without any sign of a second command. Incidents decide what
//!   comes back, because a key that was deleted on purpose must stay deleted.
//!
//! A deletion with a cause belongs to the incident of that cause.

use std::collections::{BTreeMap, HashSet};
use std::ops::{Bound, Range};

use jiff::{SignedDuration, Timestamp};

use super::deletions::{Deletion, Deletions, link_causes};
use super::helm;
use super::history::{History, StateAtDeletion};
use crate::etcd::mvcc::authorship::{Authorship, Before};
use crate::etcd::revision::Revision;
use crate::host::text::visible::{self, line};

/// The longest pause within a burst or a sweep.
const MAX_PAUSE: SignedDuration = SignedDuration::from_secs(5);
/// The longest time between two other deletions of an incident. Timestamps are whole seconds.
const MAX_STEP: SignedDuration = SignedDuration::from_secs(2);
/// The most puts between two deletions of a burst, for objects without readable timestamps.
const MAX_PUTS: usize = 2000;
/// The number of puts that are searched for a timestamp.
const MAX_SEARCHED_PUTS: usize = 32;
/// The number of timestamps from which the time of a deletion is estimated.
const CLOCK_SAMPLES: usize = 4;
/// The number of keys between two deleted ones that are searched for a live one.
const MAX_SKIPPED_KEYS: usize = 256;

/// The deletions of the history, and their grouping.
pub struct Incidents<'a> {
    pub deletions: Deletions<'a>,
    /// For each incident, the positions of its deletions that have no cause, in order. Routine
    /// deletions form incidents of their own, which follow all others.
    pub all: Vec<Vec<usize>>,
    /// For each deletion, the position of the one at the top of its chain of causes.
    tops: Vec<usize>,
    /// For each such top, the position of its incident.
    incident_of_top: Vec<usize>,
    /// For each incident, the positions of the incidents of its burst.
    bursts: Vec<Range<usize>>,
}

impl<'a> Incidents<'a> {
    pub fn find(history: &History<'a>) -> Incidents<'a> {
        let mut deletions = Deletions::find(history);
        let tops = link_causes(history, &mut deletions);
        let mut roots: Vec<_> = (0..tops.len()).filter(|&at| tops[at] == at).collect();
        roots.sort_by_key(|&root| (deletions.all[root].is_routine(), deletions.all[root].begin));
        let batches = batch_revisions(&deletions);
        let is_same = |&last: &usize, &next: &usize| {
            is_same_command(history, &batches, &deletions.all[last], &deletions.all[next])
        };
        let mut all = Vec::new();
        let mut ranges = Vec::new();
        let is_burst = |&last: &usize, &next: &usize| {
            continues_burst(history, &deletions.all[last], &deletions.all[next])
        };
        for burst in roots.chunk_by(is_burst) {
            let first = all.len();
            all.extend(burst.chunk_by(is_same).map(<[usize]>::to_vec));
            // Each incident of this burst gets the same range, so `ranges` stays as long as `all`.
            ranges.resize(all.len(), first..all.len());
        }
        let mut incident_of_top = vec![0; tops.len()];
        for (incident, roots) in all.iter().enumerate() {
            for &root in roots {
                incident_of_top[root] = incident;
            }
        }
        Incidents { deletions, all, tops, incident_of_top, bursts: ranges }
    }

    /// Returns the root cause of the deletion at `position`, which may be that deletion itself.
    pub fn top(&self, position: usize) -> &Deletion<'a> {
        &self.deletions.all[self.tops[position]]
    }

    /// Returns true if the deletion at `position` is normal operation: no listed incident has led
    /// to it.
    ///
    /// Such a key comes back only if the user names it, or names a directory that has had only
    /// routine deletions. A key also comes back if it was deleted with its namespace, or in one
    /// request with a key of a listed incident.
    pub fn is_routine(&self, position: usize) -> bool {
        let top = self.top(position);
        top.is_routine() && !top.is_collateral
    }

    /// Returns the position of the incident of the deletion at `position`.
    pub fn incident_of(&self, position: usize) -> usize {
        self.incident_of_top[self.tops[position]]
    }

    /// Returns the positions of the incidents in the burst of `incident`, including that one.
    pub fn burst(&self, incident: usize) -> Range<usize> {
        self.bursts[incident].clone()
    }

    /// Returns the first deletion of an incident.
    pub fn first(&self, incident: usize) -> &Deletion<'a> {
        &self.deletions.all[self.all[incident][0]]
    }

    /// Returns the positions of the incidents that can be undone, oldest first. Keys that have
    /// vanished since a backup are left out: they were deleted at any time, for any reason.
    pub fn undoable(&self) -> impl DoubleEndedIterator<Item = usize> {
        (0..self.all.len()).filter(|&incident| {
            let first = self.first(incident);
            !first.is_routine() && !first.first.is_inferred
        })
    }

    /// Returns true if the deletion at `position` has removed something that has not come back.
    pub fn is_still_deleted(&self, history: &History<'_>, position: usize) -> bool {
        let deletion = &self.deletions.all[position];
        let state = history.state(deletion.key(), &self.top(position).start(history));
        deletion.undone_at.is_none()
            && !matches!(state, StateAtDeletion::Absent | StateAtDeletion::Deleted)
    }

    /// Returns true if one of the deletions at `positions` has its key in `namespace`.
    fn is_any_in_namespace(
        &self,
        history: &History<'_>,
        positions: &[usize],
        namespace: &str,
    ) -> bool {
        let mut keys = positions.iter().map(|&position| self.deletions.all[position].key());
        keys.any(|key| history.databases.roots.is_in_namespace(key, namespace))
    }

    /// Returns the positions of all deletions of an incident.
    pub fn members(&self, incident: usize) -> Vec<usize> {
        self.all[incident].iter().flat_map(|&root| self.deletions.with_dependents(root)).collect()
    }
}

/// Returns true if `next` belongs to the same burst as `last`, which began before it.
fn continues_burst(history: &History<'_>, last: &Deletion<'_>, next: &Deletion<'_>) -> bool {
    if last.first.is_inferred != next.first.is_inferred || last.is_routine() != next.is_routine() {
        return false;
    }
    if last.begin.main == next.begin.main {
        return true;
    }
    let (one, other) = match (last.place, next.place) {
        (Some(one), Some(other)) if !next.is_routine() => (one, other),
        // Other applications' keys have no timestamps, so any put ends the burst.
        (one, other) => {
            return one.is_some() == other.is_some() && history.is_one_run(last.begin, next.begin);
        }
    };
    let after = Revision::first_of(next.begin.main.saturating_add(1));
    let puts = history.puts(last.begin, after);
    if puts.len() > MAX_PUTS || has_pause(history, puts) {
        return false;
    }
    // `kubectl delete --all` deletes in key order. Work in other namespaces does not interrupt it.
    let is_sweep = one.resource == other.resource && last.key() < next.key();
    let namespaces = [one.namespace, other.namespace];
    !puts.iter().any(|&(revision, key)| {
        let place = history.place_in_cluster(key);
        place.is_some_and(|place| !is_sweep || namespaces.contains(&place.namespace))
            && is_new_work(history, key, revision)
    })
}

/// Returns the revisions in which one request has deleted several keys.
fn batch_revisions(deletions: &Deletions<'_>) -> HashSet<i64> {
    let certain = deletions
        .all
        .iter()
        .map(|deletion| deletion.first)
        .filter(|first| !first.is_guess() && !first.is_inferred);
    let mut seen = HashSet::new();
    certain.map(|first| first.revision.main).filter(|&main| !seen.insert(main)).collect()
}

/// Returns true if nothing suggests that two commands have made `last` and `next`, which are
/// neighbours in a burst.
fn is_same_command(
    history: &History<'_>,
    batches: &HashSet<i64>,
    last: &Deletion<'_>,
    next: &Deletion<'_>,
) -> bool {
    if last.begin.main == next.begin.main || next.first.is_inferred || next.is_routine() {
        return true;
    }
    if batches.contains(&last.begin.main) || batches.contains(&next.begin.main) {
        return false;
    }
    let is_sweep = is_sweep(history, last, next);
    let (Some(one), Some(other)) = (last.place, next.place) else {
        return is_sweep && top_directory(last.key()) == top_directory(next.key());
    };
    let is_same_kind = one.resource == other.resource;
    let stands_alone = |deletion: &Deletion<'_>| {
        deletion.uninstalled_release().is_some() || deletion.is_container() && !is_same_kind
    };
    if stands_alone(last) || stands_alone(next) {
        return false;
    }
    let is_sweep = is_sweep && is_same_kind;
    let namespaces = one.namespace.zip(other.namespace);
    if !is_sweep && namespaces.is_some_and(|(one, other)| one != other) {
        return false;
    }
    // Only puts carry timestamps, so without one no pause can be shown.
    let after_next = Revision::first_of(next.begin.main.saturating_add(1));
    if history.is_one_run(last.begin, after_next) {
        return true;
    }
    let limit = if is_sweep { MAX_PAUSE } else { MAX_STEP };
    time_of(history, last)
        .time
        .zip(time_of(history, next).time)
        .is_none_or(|(last, next)| next.duration_since(last) <= limit)
}

/// Returns true if `next` deletes the first live key after that of `last`, as `kubectl delete
/// --all` and a loop over a directory do.
fn is_sweep(history: &History<'_>, last: &Deletion<'_>, next: &Deletion<'_>) -> bool {
    if last.key() >= next.key() {
        return false;
    }
    let start = next.start(history);
    let bounds = (Bound::Excluded(last.key()), Bound::Excluded(next.key()));
    let mut between = history.keys.range::<[u8], _>(bounds).take(MAX_SKIPPED_KEYS);
    between.all(|(key, _)| match history.state(key, &start) {
        StateAtDeletion::Absent | StateAtDeletion::Deleted => true,
        StateAtDeletion::Value(value) => history.is_marked(key, value.kv.value),
        StateAtDeletion::Unknown | StateAtDeletion::Later(_) => false,
    })
}

/// Returns the outermost directory of `key`, such as `/app`; `None` for a key at the top.
fn top_directory(key: &[u8]) -> Option<&[u8]> {
    let slash = key.iter().skip(1).position(|&byte| byte == b'/')?;
    key.get(..=slash)
}

/// Returns true if the put creates an object that no controller has created or replaced.
fn is_new_work(history: &History<'_>, key: &[u8], revision: Revision) -> bool {
    let Some(first) = history.changes(key).first() else {
        return false;
    };
    let is_creation = first.revision == revision && first.kv.version == 1;
    let is_lease = || key.split(|&byte| byte == b'/').any(|part| part == b"leases");
    if !is_creation || first.kv.lease != 0 || is_lease() {
        return false;
    }
    let object = history.object(key, first.kv.value);
    object.is_some_and(|object| object.items_at(&["metadata", "ownerReferences"]).is_empty())
}

/// Returns true if the timestamps that `puts` have set prove a pause.
///
/// For example, the first timestamp among the puts between two deletions is 10:00:01, and the last
/// is 10:00:09. These 8 seconds exceed [`MAX_PAUSE`], so the deletions belong to different bursts.
/// This conclusion is wrong if the puts were simultaneous, and came from nodes whose clocks differ
/// by 8 seconds. A pause during which no put sets a timestamp is not found.
fn has_pause(history: &History<'_>, puts: &[(Revision, &[u8])]) -> bool {
    let time = |&(revision, key): &(Revision, &[u8])| time_of_put(history, key, revision);
    let Some(first) = puts.iter().take(MAX_SEARCHED_PUTS).find_map(time) else {
        return false;
    };
    let Some(last) = puts.iter().rev().take(MAX_SEARCHED_PUTS).find_map(time) else {
        return false;
    };
    last.duration_since(first) > MAX_PAUSE
}

/// Returns the time of `deletion` if its first write has set one, or else that of an earlier write.
fn time_of(history: &History<'_>, deletion: &Deletion<'_>) -> Authorship {
    let exact_time = time_of_put(history, deletion.key(), deletion.first.revision);
    let estimate_time = || {
        history
            .puts(Revision::default(), deletion.begin)
            .iter()
            .rev()
            .take(MAX_SEARCHED_PUTS)
            .filter_map(|&(revision, key)| time_of_put(history, key, revision))
            .take(CLOCK_SAMPLES)
            .max()
    };
    Authorship {
        manager: None,
        time: exact_time.or_else(estimate_time),
        is_exact: exact_time.is_some(),
    }
}

/// Returns the timestamp that the put of `key` at `revision` has set in its object.
fn time_of_put(history: &History<'_>, key: &[u8], revision: Revision) -> Option<Timestamp> {
    let changes = history.changes(key);
    let position = changes.partition_point(|change| change.revision < revision);
    let put = changes.get(position).filter(|put| !put.is_tombstone)?;
    let previous = changes[..position].last();
    let previous = previous.filter(|previous| !previous.is_tombstone);
    let old = previous.and_then(|previous| history.plaintext(key, previous.kv.value));
    let value = history.plaintext(key, put.kv.value)?;
    // A value that is older than the WAL had no mark, so the mark's timestamp is new.
    let is_new = put.kv.version == 1 || history.is_marked(key, put.kv.value);
    let before = match &old {
        Some(old) => Before::Value(old),
        None if is_new => Before::Absent(None),
        None => return None,
    };
    let author = Authorship::of_put(&value, &before, None);
    if author.is_exact { author.time } else { None }
}

// Describes the recent incidents that can be undone.

/// The number of incidents that are listed whatever their age.
const MIN_LISTED: usize = 20;

/// Every incident within this time before the newest one is listed.
const RECENT: SignedDuration = SignedDuration::from_hours(1);

/// The recent incidents.
#[derive(Debug, Default)]
pub struct IncidentList {
    /// The incidents, newest first.
    pub incidents: Vec<IncidentSummary>,
    /// The number of older incidents.
    pub omitted: u64,
    /// The oldest revision from which on all deletions are known.
    pub oldest: i64,
    /// Some records cannot be read, so deletions may be missing.
    pub is_damaged: bool,
    /// The first key of each deleted range that may have held keys which no source names, as text
    /// for a terminal.
    pub incomplete_ranges: Vec<String>,
}

/// The description of one incident.
#[derive(Debug)]
pub struct IncidentSummary {
    /// The revision of the first write, which identifies the incident.
    pub first: i64,
    /// The revision of the last deletion.
    pub last: i64,
    /// The last revision before the incident; `None` if the history cannot show that revision.
    pub before: Option<i64>,
    /// The time of the first write, or an earlier one.
    pub time: Authorship,
    /// The objects, Helm releases and keys that were deleted directly, as text for a terminal.
    pub deleted: Vec<String>,
    /// The number of objects that were deleted with them, by resource.
    pub dependents: BTreeMap<String, u64>,
    /// The number of keys whose values are older than the history.
    pub unknown: u64,
    /// The number of Helm release records that cannot be decrypted.
    pub encrypted_releases: u64,
}

impl IncidentList {
    /// Lists the incidents that are neither routine nor undone; with a `namespace`, only those that
    /// deleted something in it.
    pub fn new(history: &History<'_>, namespace: Option<&str>) -> IncidentList {
        let incidents = Incidents::find(history);
        let uncertainty = history.oldest_uncertainty().into_iter();
        let ranges = uncertainty.flat_map(|uncertainty| uncertainty.incomplete_ranges(0));
        let mut listing = IncidentList {
            oldest: history.oldest,
            is_damaged: history.is_damaged,
            incomplete_ranges: ranges.map(|(first, _)| visible::key(first)).collect(),
            ..IncidentList::default()
        };
        let mut newest_time: Option<Timestamp> = None;
        for incident in incidents.undoable().rev() {
            let first = incidents.first(incident);
            let members = incidents.members(incident);
            if let Some(namespace) = namespace
                && !incidents.is_any_in_namespace(history, &members, namespace)
            {
                continue;
            }
            if !members.iter().any(|&member| incidents.is_still_deleted(history, member)) {
                // Nothing is left to undo.
                continue;
            }
            listing.oldest = listing.oldest.min(history.known_since(first.begin.main));
            // Once an incident is omitted, so are all older ones.
            if listing.omitted > 0 {
                listing.omitted += 1;
                continue;
            }
            let time = time_of(history, first);
            newest_time = newest_time.or(time.time);
            let is_recent = match (newest_time, time.time) {
                (Some(newest), Some(time)) => newest.duration_since(time) <= RECENT,
                // An incident of unknown age is listed only among the first `MIN_LISTED`.
                _ => false,
            };
            if listing.incidents.len() < MIN_LISTED || is_recent {
                let summary = IncidentSummary::new(history, &incidents, &members, time);
                listing.incidents.push(summary);
            } else {
                listing.omitted += 1;
            }
        }
        listing
    }
}

impl IncidentSummary {
    fn new(
        history: &History<'_>,
        incidents: &Incidents<'_>,
        members: &[usize],
        time: Authorship,
    ) -> IncidentSummary {
        let before = members.first().map(|&first| incidents.top(first).start(history).revision());
        let mut summary = IncidentSummary {
            before: before.filter(|&before| history.can_show(before)),
            first: i64::MAX,
            last: 0,
            time,
            deleted: Vec::new(),
            dependents: BTreeMap::new(),
            unknown: 0,
            encrypted_releases: 0,
        };
        for &member in members {
            let deletion = &incidents.deletions.all[member];
            let key = deletion.key();
            let begin = deletion.begin.main;
            let has_ended = deletion.end.main <= history.latest;
            let last = if has_ended { deletion.end.main } else { begin };
            summary.last = summary.last.max(last);
            if deletion.cause.is_some()
                && let Some(place) = deletion.place
            {
                let (plural, _) = place.plural_and_group();
                let resource = line(plural).into_owned();
                *summary.dependents.entry(resource).or_default() += 1;
            } else {
                summary.first = summary.first.min(begin);
                summary.deleted.push(display_name(deletion));
            }
            let top = incidents.top(member);
            match history.state(key, &top.start(history)) {
                StateAtDeletion::Unknown => summary.unknown += 1,
                StateAtDeletion::Value(value) if helm::is_record(key) && !top.is_container() => {
                    summary.encrypted_releases += u64::from(history.may_hide_mark(&value));
                }
                _ => {}
            }
        }
        summary
    }
}

/// Returns the name of a deleted object as kubectl takes it, or else its key.
fn display_name(deletion: &Deletion<'_>) -> String {
    let Some(place) = deletion.place else {
        return visible::key(deletion.key());
    };
    let name = match (deletion.uninstalled_release(), place.known) {
        (Some(release), _) => format!("Helm release {}", release.name),
        (None, Some(known)) => format!("{}/{}", known.kind.to_lowercase(), place.name),
        (None, None) => format!("{}/{}", place.plural_and_group().0, place.name),
    };
    let scope = place.namespace.map(|namespace| format!(" in {namespace}"));
    line(&(name + &scope.unwrap_or_default())).into_owned()
}
