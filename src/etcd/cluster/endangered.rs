//! Finds the volumes whose storage Kubernetes would erase when it starts on a state, and words the
//! warnings about them.

use std::collections::{BTreeMap, BTreeSet};

use super::fate::facts::RECLAIM_POLICY;
use super::fate::state::{IndexedState, State};
use super::fate::{Cause, Fates, Reason};
use crate::bolt::Snapshot;
use crate::etcd::mvcc::append::KeyChange;
use crate::etcd::mvcc::index::Index;
use crate::host::terminal::message::Note;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::line;
use crate::k8s::object;
use crate::k8s::resources::ROOTS;
use crate::k8s::schema::Schema;
use crate::value::object::Node;

/// The number of volumes that get a line of their own, among the protected and among the others.
const MAX_SHOWN: usize = 10;

/// The volumes that Kubernetes has not released yet, and would erase.
#[derive(Debug, Clone, Default)]
pub struct EndangeredVolumes(Vec<Volume>);

#[derive(Debug, Clone)]
struct Volume {
    key: String,
    name: String,
    policy: &'static str,
    reason: Reason,
    /// The stored volume with the policy `Retain`. There is none if the state shows that a client has
    /// asked for the deletion.
    retained: Option<Vec<u8>>,
}

/// The extent to which the command that warns of endangered volumes protects them.
#[derive(Debug, Clone, Copy)]
pub enum Protection {
    /// The user may start Kubernetes on the state as it is.
    None,
    /// A repair or a restore of the state would protect them.
    Planned,
    /// The command has written [`EndangeredVolumes::changes_to_retain`].
    Done,
}

impl EndangeredVolumes {
    /// Examines all clusters in `state`.
    pub fn of(state: &dyn State) -> EndangeredVolumes {
        let marked = state.roots();
        // Damage may have taken the key that marks a cluster, so the usual prefixes always count.
        let roots: BTreeSet<&str> = marked.all().iter().map(String::as_str).chain(ROOTS).collect();
        let mut volumes = Vec::new();
        for root in roots {
            let mut fates = Fates::new(state, root);
            for key in fates.keys_in("persistentvolumes/") {
                volumes.extend(Volume::examine(state, &mut fates, key));
            }
        }
        EndangeredVolumes(volumes)
    }

    /// Examines all clusters in `database`. Finds nothing if its keys cannot be read.
    pub fn of_database(database: &Snapshot) -> EndangeredVolumes {
        match Index::latest(database) {
            Ok(index) => EndangeredVolumes::of(&IndexedState::stored(database, &index)),
            Err(_) => EndangeredVolumes::default(),
        }
    }

    /// Iterates over the names of the volumes.
    pub fn names(&self) -> impl ExactSizeIterator<Item = &str> {
        self.0.iter().map(|volume| volume.name.as_str())
    }

    /// Returns the writes that give the policy `Retain` to the volumes of missing claims and owners.
    pub fn changes_to_retain(&self) -> BTreeMap<Vec<u8>, KeyChange<'_>> {
        let changes = self.0.iter().filter_map(|volume| {
            Some((volume.key.clone().into_bytes(), KeyChange::Put(volume.retained.as_ref()?)))
        });
        changes.collect()
    }

    /// Returns the warnings, and after [`Protection::Done`] the commands that revert it.
    pub fn notes(&self, protection: Protection) -> Vec<Note> {
        const ADVICE: &str = "to keep its data, first set its reclaim policy to Retain";
        let (retained, others): (Vec<_>, Vec<_>) =
            self.0.iter().partition(|volume| volume.retained.is_some());
        let outcome = match protection {
            Protection::None => ADVICE,
            Protection::Planned => "a repair or restore sets its reclaim policy to Retain",
            Protection::Done => "its reclaim policy is now Retain",
        };
        let mut notes = [warnings(&others, ADVICE), warnings(&retained, outcome)].concat();
        if let Protection::Done = protection {
            notes.extend(commands_to_revert(&retained));
        }
        notes
    }
}

impl Volume {
    /// Returns the volume at `key` if it is endangered.
    fn examine(state: &dyn State, fates: &mut Fates<'_>, key: &str) -> Option<Volume> {
        let facts = fates.facts(key)?;
        if ["Released", "Failed"].contains(&facts.phase.as_str()) {
            // The cluster itself has seen the deletion of the claim.
            return None;
        }
        let reason = fates.erasure(key)?;
        let retained = match reason.cause {
            Cause::Terminating => None,
            _ => with_retain(&state.value(key.as_bytes())?),
        };
        let (key, name) = (key.to_owned(), facts.own.name.clone());
        Some(Volume { key, name, policy: facts.erasing_policy?, reason, retained })
    }
}

/// Returns the stored `volume` with the policy `Retain`, in the same encoding.
fn with_retain(volume: &[u8]) -> Option<Vec<u8>> {
    let mut node = object::read(volume)?;
    node.get_mut("spec")?.set(RECLAIM_POLICY, Node::text("Retain"));
    object::encode(Schema::get(), &node, Some(volume)).ok()
}

/// Returns a warning that ends in `outcome` for each of the first `volumes`, and counts the others.
fn warnings(volumes: &[&Volume], outcome: &str) -> Vec<Note> {
    let mut notes = Vec::new();
    for Volume { name, reason, .. } in volumes.iter().take(MAX_SHOWN) {
        let text = format!("Kubernetes would erase the volume {name}, because {reason}; {outcome}");
        notes.push(Note::warning(line(&text)));
    }
    if volumes.len() > MAX_SHOWN {
        let more = plural::count((volumes.len() - MAX_SHOWN) as u64, "more volume");
        notes.push(Note::warning(format!("the same holds for {more}")));
    }
    notes
}

/// Returns the commands that give `volumes` their former policies back, one for each policy.
fn commands_to_revert(volumes: &[&Volume]) -> Vec<Note> {
    let mut names_by_policy: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for volume in volumes {
        let name = line(&volume.name).maybe_quote().to_string();
        names_by_policy.entry(volume.policy).or_default().push(name);
    }
    let revert = |(policy, names): (&str, Vec<String>)| {
        let patch = format!(r#"{{"spec":{{"{RECLAIM_POLICY}":"{policy}"}}}}"#);
        Note::alternative(format!("to revert to {policy}, which erases a volume without a claim"))
            .run(format!("kubectl patch pv {} -p '{patch}'", names.join(" ")))
    };
    names_by_policy.into_iter().map(revert).collect()
}
