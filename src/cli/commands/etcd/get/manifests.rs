//! Prints manifests for `kubectl apply`, and reports what the user must know to apply them.

use std::collections::BTreeSet;
use std::io::Write;

use crate::bolt::Snapshot;
use crate::etcd::cluster::manifests::{FIELD_MANAGER, Manifests, OmissionReason};
use crate::etcd::mvcc::index::Index;
use crate::host::failure::Result;
use crate::host::terminal::backlog::{Backlog, queued_stdout};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::printer::{say, say_note};
use crate::host::terminal::stdout::printed;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::{self, line};
use crate::k8s::display::{ObjectForm, write};
use crate::k8s::object_key::Roots;

/// Maximum number of keys in a list.
const MAX_LISTED: usize = 10;

/// Prints one stream for `kubectl apply -f -`. Ends early if the file is truncated meanwhile.
pub(super) fn print(
    manifests: &Manifests,
    snapshot: &Snapshot,
    index: &Index,
    form: ObjectForm,
) -> Result<()> {
    let mut out = queued_stdout(Backlog::Values);
    let losses = snapshot.map().losses();
    let mut write_all = || {
        for object in manifests.objects(snapshot, index) {
            let text = write(&object, form);
            if snapshot.map().has_lost_since(losses) {
                break;
            }
            if form == ObjectForm::Yaml {
                out.write_all(b"---\n")?;
            }
            out.write_all(&text)?;
        }
        out.flush()
    };
    printed(write_all())
}

/// Reports the omitted objects, by kind and reason. Returns true if all of them were omitted on
/// purpose, and none because boltfs cannot print it.
pub(super) fn report_omissions(manifests: &Manifests, snapshot: &Snapshot, index: &Index) -> bool {
    let mut recreated_kinds = Vec::new();
    let mut finished_keys = Vec::new();
    let mut key_hints = Vec::new();
    let mut are_all_printable = true;
    for ((why, kind), keys) in &manifests.left_out {
        let (noun, cause) = match why {
            OmissionReason::Recreated => {
                recreated_kinds.push(format!("{} ({})", line(kind), keys.len()));
                continue;
            }
            OmissionReason::Finished => {
                finished_keys.extend_from_slice(keys);
                continue;
            }
            OmissionReason::Encrypted => {
                for hint in keys.iter().filter_map(|key| decryption_hint(snapshot, index, key)) {
                    if !key_hints.contains(&hint) {
                        key_hints.push(hint);
                    }
                }
                ("encrypted object", None)
            }
            OmissionReason::Unreadable => {
                ("object", Some("boltfs cannot read this kind, or this value".to_owned()))
            }
            OmissionReason::Inapplicable(why) => ("object", Some(why.to_string())),
        };
        are_all_printable = false;
        let objects = plural::subject(keys.len() as u64, noun);
        say(Message::error(format!("{objects} left out ({}):", line(kind)))
            .with_all(key_details(keys))
            .with_all(cause.map(Note::fact)));
    }
    key_hints.iter().for_each(say_note);
    if !recreated_kinds.is_empty() {
        say_note(&Note::fact("left out, because the cluster recreates them:"));
        say_details(recreated_kinds.iter().map(Note::detail));
    }
    if !finished_keys.is_empty() {
        say_note(&Note::fact("left out, because they have finished and would run again:"));
        say_details(key_details(&finished_keys));
    }
    if !recreated_kinds.is_empty() || !finished_keys.is_empty() {
        say_note(&Note::hint("to print them too, add --all"));
    }
    are_all_printable
}

/// Returns the advice for the encrypted value of `key`.
fn decryption_hint(snapshot: &Snapshot, index: &Index, key: &[u8]) -> Option<Note> {
    let kv = index.read(snapshot, index.find(snapshot, key).ok()?)?;
    index.keys().decrypt(kv.key, kv.value).err()?.advice()
}

fn say_details(details: impl IntoIterator<Item = Note>) {
    details.into_iter().for_each(|detail| say_note(&detail));
}

/// Reports the steps that `kubectl apply` needs, and its surprising effects.
pub(super) fn advise(manifests: &Manifests) {
    if !manifests.running_again.is_empty() {
        let warning =
            Message::warning("these have finished, and will run again if they are applied:");
        logging::warn(warning.with_all(key_details(&manifests.running_again)));
    }
    if !manifests.too_large.is_empty() {
        logging::warn(
            Message::warning("client-side apply rejects objects of this size:")
                .with_all(key_details(&manifests.too_large))
                .with(Note::hint("use kubectl apply --server-side")),
        );
    }
    if !manifests.chosen_places.is_empty() {
        say_note(&Note::fact("these keep the cluster IP or the node that a client has chosen:"));
        say_details(
            manifests.chosen_places.iter().map(|(key, place)| {
                Note::detail(format!("{}: {}", visible::key(key), line(place)))
            }),
        );
        say_note(&Note::hint(
            "if an address is taken or a node is gone, remove clusterIP and clusterIPs, or nodeName",
        ));
    }
    advice_on_next_deployment(manifests).iter().for_each(say_note);
    if manifests.needs_second_pass {
        say_note(&Note::hint(
            "kubectl accepts custom resources only after their definitions: apply this twice",
        ));
    }
    let volumes: Vec<_> =
        manifests.foreign_volumes().map(|name| line(name).maybe_quote().to_string()).collect();
    if !volumes.is_empty() {
        let patch = format!("kubectl patch pv {} -p '{REBIND}'", volumes.join(" "));
        let missing =
            "if the cluster lacks a volume whose storage exists, print it: --apply pv/NAME";
        logging::warn(
            Message::warning(
                "a claim that is created again stays Pending while its volume is Released",
            )
            .with(Note::hint("to bind the volumes again").run(patch))
            .with(Note::hint(missing)),
        );
    }
}

/// Returns the steps with which the tools that have deployed the objects can change them again.
/// `kubectl apply` gives all fields to its own field manager.
fn advice_on_next_deployment(manifests: &Manifests) -> Vec<Note> {
    let mut notes = Vec::new();
    if manifests.has_last_applied {
        // For its default field manager, the server replaces the last applied configuration.
        notes.push(
            Note::hint("so that later runs of kubectl apply work as before, apply this with")
                .run(format!("kubectl apply --server-side --field-manager={FIELD_MANAGER} -f -")),
        );
    }
    let (helm, others): (Vec<_>, Vec<_>) =
        manifests.appliers.iter().map(|name| line(name)).partition(|name| name == "helm");
    if !helm.is_empty() {
        notes.extend([
            Note::hint("add --server-side=false to the next helm upgrade, and to a helm rollback"),
            Note::detail("--force-conflicts would keep the fields that the chart has dropped"),
        ]);
    }
    if !others.is_empty() {
        let others = others.join(", ");
        notes.push(Note::hint(format!("add --force-conflicts to server-side applies by {others}")));
    }
    notes
}

/// Warns if the manifests come from several clusters, and would overwrite each other.
pub(super) fn warn_of_clusters(
    manifests: &Manifests,
    roots: &Roots,
    snapshot: &Snapshot,
    index: &Index,
) {
    let cluster_at = |&position: &usize| roots.cluster_of(index.get(snapshot, position)?.key);
    let clusters: BTreeSet<_> = manifests.positions.iter().filter_map(cluster_at).collect();
    if clusters.len() > 1 {
        let clusters: Vec<_> = clusters.into_iter().collect();
        let clusters = line(&clusters.join(", ")).into_owned();
        let warning =
            Message::warning(format!("these are the objects of several clusters: {clusters}"));
        logging::warn(warning.with(Note::hint("to select one, give its prefix as KEY")));
    }
}

/// The patch that keeps a volume reserved for the name of its claim, but not for the old UID.
const REBIND: &str = r#"{"spec":{"claimRef":{"uid":null,"resourceVersion":null}}}"#;

/// Lists the first keys, and counts the rest.
fn key_details(keys: &[Vec<u8>]) -> Vec<Note> {
    let listed = keys.iter().take(MAX_LISTED).map(|key| Note::detail(visible::key(key)));
    let more = keys.len().saturating_sub(MAX_LISTED);
    listed.chain((more > 0).then(|| Note::detail(format!("and {more} more")))).collect()
}
