//! The deletions in the history: where each began, and what its object says about the cause.

use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;

use super::helm::{self, HelmRelease};
use super::history::{DeletionStart, History, PastChange, StateAtDeletion};
use super::target::DEFINITIONS;
use crate::etcd::revision::Revision;
use crate::k8s::deletion_mark::has_lost_content;
use crate::k8s::object_key::ObjectKey;
use crate::k8s::resources::ROOTS;
use crate::value::object::Node;

/// The resources that expire, or that Kubernetes creates and deletes for its own bookkeeping.
pub const BOOKKEEPING: [&str; 7] = [
    "certificatesigningrequests",
    "csistoragecapacities",
    "events",
    "ipaddresses",
    "leasecandidates",
    "leases",
    "volumeattachments",
];

/// The resources whose objects a controller replaces or prunes while their owner lives.
const REPLACED: [&str; 6] =
    ["controllerrevisions", "endpointslices", "jobs", "pods", "replicasets", "resourceclaims"];

/// A point after all changes.
const NEVER: Revision = Revision { main: i64::MAX, sub: 0 };

/// One deletion of one key, from its first write on. The object may still be terminating.
pub struct Deletion<'a> {
    /// The key, if it is that of a Kubernetes object.
    pub place: Option<ObjectKey<'a>>,
    /// The mark or, without one, the tombstone.
    pub first: PastChange<'a>,
    /// The change before `first`.
    pub before: Option<PastChange<'a>>,
    /// The first write; for a namespace or a CRD without a mark, that of its content.
    pub begin: Revision,
    /// The last write, or a point after all changes while the object is terminating.
    pub end: Revision,
    /// The write that brought the same object or value back.
    pub undone_at: Option<Revision>,
    /// Earlier writes of the deletion may have been compacted.
    pub is_before_history: bool,
    /// The key is an Event, a Lease or the like, or its etcd lease has ended.
    pub is_bookkeeping: bool,
    /// The deletion looks routine, but the key went with its namespace, or in one request with a
    /// key whose deletion is not routine.
    pub is_collateral: bool,
    /// The content of the object; `None` if its value is unknown or cannot be decoded.
    pub facts: Option<Facts>,
    /// The position of the deletion that caused this one.
    pub cause: Option<usize>,
    /// The positions of the deletions that this one caused.
    pub dependents: Vec<usize>,
}

/// The fields of a deleted object that link it to other objects.
pub struct Facts {
    pub uid: String,
    /// The owners; for a volume that is deleted with its claim, that claim.
    pub owners: Vec<OwnerReference>,
    pub release: Option<HelmRelease>,
    /// The status, if the object is the record of a Helm release.
    pub release_status: String,
    /// Kubernetes or Helm deletes such an object in normal operation.
    is_replaced: bool,
}

/// A reference to an owner.
pub struct OwnerReference {
    pub uid: String,
    pub name: String,
}

/// All deletions, ordered by their first writes.
pub struct Deletions<'a> {
    pub all: Vec<Deletion<'a>>,
    by_key: HashMap<&'a [u8], Vec<usize>>,
}

impl<'a> Deletions<'a> {
    /// Finds the deletions of all keys. They have no causes yet.
    pub fn find(history: &History<'a>) -> Deletions<'a> {
        let mut all = Vec::new();
        for (&key, changes) in &history.keys {
            // Only these keys are worth decoding in every version.
            let is_marked = |last: &PastChange<'_>| history.is_marked(key, last.kv.value);
            if changes.iter().any(|change| change.is_tombstone)
                || changes.last().is_some_and(is_marked)
            {
                let ranges = deletion_ranges(history, changes).into_iter();
                all.extend(ranges.filter_map(|range| Deletion::new(history, changes, range)));
            }
        }
        all.sort_by_key(|deletion| deletion.begin);
        let mut by_key: HashMap<_, Vec<_>> = HashMap::new();
        for (position, deletion) in all.iter().enumerate() {
            by_key.entry(deletion.key()).or_default().push(position);
        }
        Deletions { all, by_key }
    }

    /// Returns the positions of the deletions of `key`, oldest first.
    pub fn of(&self, key: &[u8]) -> &[usize] {
        self.by_key.get(key).map_or(&[], Vec::as_slice)
    }

    /// Returns the deletion at `position`, followed by all that it has caused, also indirectly.
    pub fn with_dependents(&self, position: usize) -> Vec<usize> {
        let mut positions = vec![position];
        let mut visited = 0;
        while let Some(&next) = positions.get(visited) {
            positions.extend(&self.all[next].dependents);
            visited += 1;
        }
        positions
    }
}

/// Returns the positions in `changes` that belong to each deletion of their key, oldest first.
fn deletion_ranges(
    history: &History<'_>,
    changes: &[PastChange<'_>],
) -> Vec<RangeInclusive<usize>> {
    let mut ranges = Vec::new();
    // The first change of the deletion that is in progress.
    let mut deletion_start: Option<usize> = None;
    let mut follows_tombstone = false;
    for (position, change) in changes.iter().enumerate() {
        let is_marked = history.is_marked(change.kv.key, change.kv.value);
        // An update that conflicts with the mark fails, but is in the WAL.
        let is_certain = deletion_start.is_some_and(|first| !changes[first].is_guess());
        let has_failed = change.is_guess() && is_certain;
        let is_live_again =
            !change.is_tombstone && (follows_tombstone || !is_marked && !has_failed);
        if is_live_again {
            // A guessed mark that no tombstone has followed does not count as a deletion.
            if let Some(first) = deletion_start
                && (follows_tombstone || is_certain)
            {
                ranges.push(first..=position - 1);
            }
            deletion_start = None;
        }
        if change.is_tombstone || is_marked {
            deletion_start.get_or_insert(position);
        }
        follows_tombstone = change.is_tombstone;
    }
    if let Some(first) = deletion_start {
        ranges.push(first..=changes.len() - 1);
    }
    ranges
}

/// Returns true if Kubernetes deletes `key` for its own bookkeeping, or if the key has probably
/// expired. `place` is the split key of a Kubernetes object, and `before` is the change before the
/// deletion.
///
/// For example, `/locks/a` was put with lease 7 and deleted at revision 90, and lease 7 no longer
/// exists. The key counts as expired. This conclusion is wrong if a user deleted it before the
/// lease ended.
fn is_bookkeeping(
    history: &History<'_>,
    key: &[u8],
    place: Option<ObjectKey<'_>>,
    before: Option<&PastChange<'_>>,
) -> bool {
    if let Some(place) = place {
        return BOOKKEEPING.contains(&place.directory);
    }
    if let Some(split) = history.databases.roots.split(key)
        && split.directory == "masterleases"
    {
        // Each kube-apiserver keeps its address there while it runs.
        return true;
    }
    before.is_some_and(|before| history.has_lease_ended(before.kv.lease))
}

impl<'a> Deletion<'a> {
    /// Describes the deletion that consists of the `range` of `changes`, which are those of one
    /// key.
    fn new(
        history: &History<'a>,
        changes: &[PastChange<'a>],
        range: RangeInclusive<usize>,
    ) -> Option<Deletion<'a>> {
        let first = *changes.get(*range.start())?;
        let last = changes.get(*range.end())?;
        let before = changes[..*range.start()].last();
        let next = changes.get(range.end() + 1);
        let key = first.kv.key;
        let place = history.place_in_cluster(key);

        let deleted_value = if !first.is_tombstone {
            // The write that sets the deletion mark has the whole object.
            Some(first.kv.value)
        } else if let Some(before) = before
            && !before.is_tombstone
        {
            Some(before.kv.value)
        } else {
            None
        };
        let end = if last.is_tombstone {
            last.revision
        } else if range.start() < range.end() && helm::is_record(key) {
            // `helm uninstall --keep-history` ends with a second write of the record.
            last.revision
        } else if let Some(next) = next {
            // The next write has removed the mark.
            next.revision
        } else {
            // The object is still terminating.
            NEVER
        };
        let undone_at = match (next, deleted_value) {
            (Some(next), Some(value)) if history.is_same_object(key, value, next.kv.value) => {
                Some(next.revision)
            }
            // The deleted value is unknown, so any new value counts as its return.
            (Some(next), None) => Some(next.revision),
            // The key was not written again, or now has another object or value.
            _ => None,
        };

        let mut deletion = Deletion {
            place,
            is_bookkeeping: is_bookkeeping(history, key, place, before),
            is_collateral: false,
            first,
            before: before.copied(),
            begin: first.revision,
            end,
            undone_at,
            is_before_history: false,
            facts: None,
            cause: None,
            dependents: Vec::new(),
        };
        if !deletion.is_bookkeeping
            && let Some(place) = place
            && let Some(value) = deleted_value
            && let Some(object) = history.object(key, value)
        {
            deletion.facts = Some(Facts::of(&place, &object));
        }
        deletion.is_before_history = deletion.may_begin_before_history(history);
        Some(deletion)
    }

    /// Returns true if a compaction may have removed earlier writes of this deletion.
    ///
    /// For example, the history that was rebuilt from the WAL begins at revision 1000, and the only
    /// change of a namespace is its tombstone at revision 1040. kube-apiserver marks a namespace
    /// before it deletes it, so the deletion is taken to have begun before the history. This
    /// conclusion is wrong if `etcdctl del` has deleted the key, because that command writes no
    /// mark.
    fn may_begin_before_history(&self, history: &History<'_>) -> bool {
        let first = &self.first;
        if first.is_inferred {
            // The key has vanished between two sources, so no write of the deletion is known.
            return false;
        }
        let oldest = history.known_since(first.revision.main);
        if first.revision.main < oldest {
            // The write is from a time of which only some changes are known.
            return true;
        }
        if !self.is_container() {
            // The remaining signs apply only to a namespace or a CRD.
            return false;
        }
        if let Some(before) = &self.before
            && (!history.is_before_gap(before) || history.reaches(before, first.revision))
        {
            // No change is missing between `before` and `first`, so `first` began the deletion.
            return false;
        }
        if first.is_tombstone && oldest > 0 {
            // A compaction has removed the marks, and left only the tombstone.
            return true;
        }
        // A mark is not the first one if the namespace controller had begun to delete content.
        history.plaintext(self.key(), first.kv.value).is_some_and(|value| has_lost_content(&value))
    }

    /// Returns the main revision of the first write, which identifies its request. Returns `None`
    /// if that revision is guessed or inferred, because unrelated deletions can then share it.
    fn request_revision(&self) -> Option<i64> {
        if self.first.is_guess() || self.first.is_inferred {
            return None;
        }
        Some(self.first.revision.main)
    }

    pub fn key(&self) -> &'a [u8] {
        self.first.kv.key
    }

    pub fn namespace(&self) -> Option<&'a str> {
        self.place?.namespace
    }

    /// Returns the point before which the deleted values are taken.
    pub fn start(&self, history: &History<'_>) -> DeletionStart {
        let mut at = self.begin;
        // The content of a namespace is known from the oldest revision on.
        if self.is_before_history && self.is_container() {
            at = Revision::first_of(history.known_since(self.first.revision.main)).min(self.end);
        }
        DeletionStart { at, is_before_history: self.is_before_history }
    }

    /// Returns true for a namespace or a CRD.
    pub fn is_container(&self) -> bool {
        let directory = self.place.map(|place| place.directory);
        directory.is_some_and(|directory| ["namespaces", DEFINITIONS].contains(&directory))
    }

    /// Returns the release, if this deletion is the start of a `helm uninstall`.
    pub fn uninstalled_release(&self) -> Option<&HelmRelease> {
        let facts = self.facts.as_ref()?;
        let status = &facts.release_status[..];
        let is_vanished = self.first.is_inferred && status == "deployed";
        let is_uninstall = status.starts_with("uninstall") || is_vanished;
        if is_uninstall { facts.release.as_ref() } else { None }
    }

    /// Returns true for a kind that usually has dependents.
    pub fn may_own(&self) -> bool {
        let is_owner = |place: ObjectKey<'_>| {
            let known = place.known;
            known.is_none_or(|known| ["apps", "batch"].contains(&&known.group[..]))
        };
        self.place.is_some_and(is_owner) || self.uninstalled_release().is_some()
    }

    /// Returns true if such a deletion is no mistake, unless another one has caused it.
    pub fn is_routine(&self) -> bool {
        let is_replaced = match &self.facts {
            Some(facts) => facts.is_replaced,
            // A Job is often created by hand; the other kinds are not.
            None => self.place.is_some_and(|place| {
                place.directory != "jobs" && REPLACED.contains(&place.directory)
            }),
        };
        is_replaced || self.is_bookkeeping
    }
}

impl Facts {
    fn of(place: &ObjectKey<'_>, object: &Node) -> Facts {
        let references = object.items_at(&["metadata", "ownerReferences"]);
        let is_erased = place.directory == "persistentvolumes"
            && object.text_at(&["spec", "persistentVolumeReclaimPolicy"]) == "Delete";
        let claim = if is_erased { object.at(&["spec", "claimRef"]) } else { None };
        let owners = references.iter().chain(claim).map(|owner| OwnerReference {
            uid: owner.text_at(&["uid"]).to_owned(),
            name: owner.text_at(&["name"]).to_owned(),
        });
        let has_ttl = object.at(&["spec", "ttlSecondsAfterFinished"]).is_some();
        let release_status = helm::status(object).to_owned();
        Facts {
            uid: object.text_at(&["metadata", "uid"]).to_owned(),
            owners: owners.collect(),
            release: helm::release(object),
            is_replaced: REPLACED.contains(&place.directory) && (has_ttl || !references.is_empty())
                || release_status == "superseded",
            release_status,
        }
    }
}

// Links each deletion to the one that caused it: that of the object's owner, Service, Helm
// release, namespace or CRD.

/// A way in which a dependent refers to a deleted object.
#[derive(PartialEq, Eq, Hash)]
enum Reference<'d> {
    Uid(&'d str),
    /// An object whose UID is unknown, by namespace and name.
    Name(Option<&'d str>, &'d str),
    Release(&'d HelmRelease),
    /// Any release in this namespace.
    ReleaseIn(&'d str),
}

/// The deletions that can cause others.
struct Candidates<'d, 'a> {
    history: &'d History<'a>,
    deletions: &'d Deletions<'a>,
    /// Positions of deletions, in order.
    by_reference: HashMap<Reference<'d>, Vec<usize>>,
}

/// Sets the cause and the dependents of each deletion. Returns, for each, the position of the
/// deletion at the top of its chain of causes.
pub fn link_causes<'a>(history: &History<'a>, deletions: &mut Deletions<'a>) -> Vec<usize> {
    let candidates = Candidates::new(history, deletions);
    let causes: Vec<_> =
        deletions.all.iter().map(|deletion| candidates.cause_of(deletion)).collect();
    for position in candidates.collateral_deletions() {
        deletions.all[position].is_collateral = true;
    }
    // A union-find forest, so that owner references that form a cycle still leave one top.
    let mut parents: Vec<usize> = (0..causes.len()).collect();
    for (position, cause) in causes.into_iter().enumerate() {
        let Some(cause) = cause else {
            continue;
        };
        let closes_cycle = find_root(&mut parents, cause) == position;
        if closes_cycle {
            continue;
        }
        parents[position] = cause;
        let begin = deletions.all[position].begin;
        deletions.all[position].cause = Some(cause);
        let cause = &mut deletions.all[cause];
        cause.dependents.push(position);
        if cause.is_container() || cause.begin.main == begin.main {
            cause.begin = cause.begin.min(begin);
        }
    }
    (0..parents.len()).map(|at| find_root(&mut parents, at)).collect()
}

/// Returns the root of `position` in the union-find forest `parents`, and shortens the path to it.
fn find_root(parents: &mut [usize], mut position: usize) -> usize {
    while parents[position] != position {
        parents[position] = parents[parents[position]];
        position = parents[position];
    }
    position
}

impl<'d, 'a> Candidates<'d, 'a> {
    fn new(history: &'d History<'a>, deletions: &'d Deletions<'a>) -> Candidates<'d, 'a> {
        let mut by_reference: HashMap<_, Vec<_>> = HashMap::new();
        for (position, deletion) in deletions.all.iter().enumerate() {
            let mut add = |reference| by_reference.entry(reference).or_default().push(position);
            match (&deletion.facts, deletion.place) {
                (Some(facts), _) if !facts.uid.is_empty() => add(Reference::Uid(&facts.uid)),
                (None, Some(place)) if deletion.may_own() => {
                    add(Reference::Name(place.namespace, place.name));
                }
                _ => {}
            }
            if let Some(release) = deletion.uninstalled_release() {
                add(Reference::Release(release));
                add(Reference::ReleaseIn(&release.namespace));
            }
        }
        Candidates { history, deletions, by_reference }
    }

    /// Returns the positions of the deletions for which [`Deletion::is_collateral`] holds.
    ///
    /// For example, `etcdctl del --prefix` deletes a Deployment and its Pod, both at revision 700.
    /// The deletion of such a Pod is usually routine, but this one shares its request with the
    /// Deployment, so it is collateral. An Event that expires while its namespace is terminating
    /// counts as collateral too, although it would have been deleted anyway.
    fn collateral_deletions(&self) -> Vec<usize> {
        let all = &self.deletions.all;
        let non_routine_requests: HashSet<_> = all
            .iter()
            .filter(|deletion| !deletion.is_routine())
            .filter_map(Deletion::request_revision)
            .collect();
        let mut collateral = Vec::new();
        for (position, deletion) in all.iter().enumerate() {
            if !deletion.is_routine() {
                continue;
            }
            if let Some(revision) = deletion.request_revision()
                && non_routine_requests.contains(&revision)
            {
                // The same request has made a deletion that may be a mistake.
                collateral.push(position);
            } else if self.container_deletion(deletion).is_some() {
                // The key was deleted with its namespace or CRD.
                collateral.push(position);
            }
        }
        collateral
    }

    fn cause_of(&self, deletion: &'d Deletion<'a>) -> Option<usize> {
        if deletion.is_bookkeeping {
            return None;
        }
        self.owner_deletion(deletion)
            .or_else(|| self.service_deletion(deletion))
            .or_else(|| self.release_deletion(deletion))
            .or_else(|| self.container_deletion(deletion))
    }

    /// Returns the deletion of the last owner. The garbage collector waits for all of them.
    fn owner_deletion(&self, deletion: &'d Deletion<'a>) -> Option<usize> {
        let references = deletion.facts.iter().flat_map(|facts| &facts.owners).flat_map(|owner| {
            let by_name = Reference::Name(deletion.namespace(), &owner.name);
            [Reference::Uid(&owner.uid), by_name]
        });
        let causes = references.filter_map(|reference| {
            let cause = self.last_before(self.by_reference.get(&reference)?, deletion)?;
            let undone_at = self.deletions.all[cause].undone_at;
            let is_gone = undone_at.is_none_or(|undone_at| deletion.begin < undone_at);
            is_gone.then_some(cause)
        });
        causes.max()
    }

    /// Returns the deletion of the Service with which kube-apiserver has deleted its Endpoints.
    fn service_deletion(&self, deletion: &Deletion<'a>) -> Option<usize> {
        let place = deletion.place?;
        if place.directory != "services/endpoints" {
            return None;
        }
        let namespace = place.namespace?;
        let key = format!("{}services/specs/{namespace}/{}", place.root, place.name);
        let cause = self.last_before(self.deletions.of(key.as_bytes()), deletion)?;
        let state = self.history.state(key.as_bytes(), &DeletionStart::after(deletion.begin.main));
        let is_gone = matches!(state, StateAtDeletion::Deleted);
        is_gone.then_some(cause)
    }

    /// Returns the `helm uninstall` during which an object of the release was deleted. An object
    /// that cannot be read counts for any release of its namespace.
    fn release_deletion(&self, deletion: &'d Deletion<'a>) -> Option<usize> {
        let reference = match &deletion.facts {
            Some(facts) => Reference::Release(facts.release.as_ref()?),
            None => Reference::ReleaseIn(deletion.namespace()?),
        };
        let cause = self.last_before(self.by_reference.get(&reference)?, deletion)?;
        let uninstall = &self.deletions.all[cause];
        let is_part = deletion.begin <= uninstall.end
            || self.history.is_one_run(uninstall.end, deletion.begin) && deletion.facts.is_some();
        (is_part && uninstall.key() != deletion.key()).then_some(cause)
    }

    /// Returns the deletion of the object's namespace or CRD.
    fn container_deletion(&self, deletion: &Deletion<'a>) -> Option<usize> {
        let place = deletion.place?;
        let mut keys = Vec::new();
        if let Some(namespace) = place.namespace {
            let namespace_key = |root: &str| format!("{root}namespaces/{namespace}");
            keys.push(namespace_key(place.root));
            // OpenShift stores the objects of one namespace below two roots.
            if place.is_kubernetes() {
                keys.extend(ROOTS.map(namespace_key));
            }
        }
        if let (None, Some((group, plural))) = (place.known, place.directory.split_once('/')) {
            keys.push(format!("{}{DEFINITIONS}/{plural}.{group}", place.root));
        }
        keys.iter().find_map(|key| {
            let positions = self.deletions.of(key.as_bytes());
            // Try the container's first deletion after this one, and then the one before that.
            // If no deletion of the container follows, try its last two.
            let next = self.count_before(positions, deletion);
            let up_to_next = positions.get(..=next).unwrap_or(positions);
            up_to_next
                .iter()
                .rev()
                .take(2)
                .copied()
                .find(|&position| self.includes(&self.deletions.all[position], deletion))
        })
    }

    /// Returns true if `content` was deleted as a part of the deletion of `container`.
    fn includes(&self, container: &Deletion<'a>, content: &Deletion<'a>) -> bool {
        if container.first.is_inferred {
            return content.first.is_inferred;
        }
        // Without kube-apiserver there is no mark, and the keys are deleted in any order. The
        // deletion is then the run of tombstones between two puts.
        let is_same_run = container.first.is_tombstone
            && !content.first.is_inferred
            && self.history.is_one_run(container.begin, content.begin);
        let has_begun = container.is_before_history || container.begin <= content.begin;
        is_same_run || has_begun && content.begin <= container.end
    }

    /// Returns the last of the deletions at `positions` that can have preceded `dependent`.
    fn last_before(&self, positions: &[usize], dependent: &Deletion<'a>) -> Option<usize> {
        let before = positions[..self.count_before(positions, dependent)].last();
        // A dependent that has vanished in a gap may have followed a mark from the same gap.
        let in_gap = positions.first().filter(|&&first| {
            dependent.first.is_inferred && self.deletions.all[first].is_before_history
        });
        before.or(in_gap).copied()
    }

    fn count_before(&self, positions: &[usize], dependent: &Deletion<'a>) -> usize {
        let all = &self.deletions.all;
        positions.partition_point(|&position| all[position].begin.main <= dependent.begin.main)
    }
}
