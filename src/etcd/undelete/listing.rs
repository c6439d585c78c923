//! Describes the recent incidents that can be undone.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::deletions::Deletion;
use super::helm;
use super::history::{History, State};
use super::incidents::{Incidents, time_of};
use crate::etcd::mvcc::history::authorship::Authorship;
use crate::host::text::visible::{self, line};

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
        let deletions = &incidents.deletions.all;
        let mut listing = IncidentList {
            oldest: history.oldest,
            is_damaged: history.is_damaged,
            ..IncidentList::default()
        };
        let mut newest_time: Option<Timestamp> = None;
        for incident in incidents.undoable().rev() {
            let first = incidents.first(incident);
            let members = incidents.members(incident);
            let is_selected = |&member: &usize| {
                let roots = history.databases.roots;
                let key = deletions[member].key();
                namespace.is_none_or(|namespace| roots.is_in_namespace(key, namespace))
            };
            let is_still_deleted = |&member: &usize| incidents.is_still_deleted(history, member);
            if !members.iter().any(is_selected) || !members.iter().any(is_still_deleted) {
                continue;
            }
            // Once an incident is omitted, so are all older ones.
            if listing.omitted > 0 {
                listing.omitted += 1;
                continue;
            }
            let time = time_of(history, first);
            newest_time = newest_time.or(time.time);
            let age = newest_time.zip(time.time).map(|(a, b)| a.duration_since(b));
            if listing.incidents.len() < MIN_LISTED || age.is_some_and(|age| age <= RECENT) {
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
        let before = members
            .first()
            .map(|&first| incidents.top(first).start(history).revision());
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
                State::Unknown => summary.unknown += 1,
                State::Value(value) if helm::is_record(key) && !top.is_container() => {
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
