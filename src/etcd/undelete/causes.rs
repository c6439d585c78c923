//! Links each deletion to the one that caused it: that of the object's owner, Service, Helm
//! release, namespace or CRD.

use std::collections::HashMap;

use super::deletions::{Deletion, Deletions};
use super::helm::HelmRelease;
use super::history::{DeletionStart, History, State};
use super::target::DEFINITIONS;
use crate::k8s::resources::ROOTS;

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
    let causes: Vec<_> = deletions
        .all
        .iter()
        .map(|deletion| candidates.cause_of(deletion))
        .collect();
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
    (0..parents.len())
        .map(|at| find_root(&mut parents, at))
        .collect()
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
        Candidates {
            history,
            deletions,
            by_reference,
        }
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
        let references = deletion
            .facts
            .iter()
            .flat_map(|facts| &facts.owners)
            .flat_map(|owner| {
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
        let state = self
            .history
            .state(key.as_bytes(), &DeletionStart::after(deletion.begin.main));
        let is_gone = matches!(state, State::Deleted);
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
