//! Prints manifests for `kubectl apply`, and reports what the user must know to apply them.

use std::collections::BTreeSet;
use std::io::Write;

use crate::bolt::Snapshot;
use crate::etcd::cluster::manifests::{Manifests, OmissionReason};
use crate::etcd::mvcc::index::Index;
use crate::host::failure::Result;
use crate::host::terminal::backlog::{Backlog, queued_stdout};
use crate::host::terminal::printer::say;
use crate::host::terminal::stdout::printed;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::{self, line};
use crate::k8s::display::{ObjectForm, write};
use crate::k8s::object_key::Roots;

/// Maximum number of omitted keys that are listed for each kind and reason.
const MAX_LISTED: usize = 10;

/// Prints one stream for `kubectl apply -f -`.
pub(super) fn print(
    manifests: &Manifests,
    snapshot: &Snapshot,
    index: &Index,
    form: ObjectForm,
) -> Result<()> {
    let mut out = queued_stdout(Backlog::Values);
    let mut write_all = || {
        for object in manifests.objects(snapshot, index) {
            if form == ObjectForm::Yaml {
                out.write_all(b"---\n")?;
            }
            out.write_all(&write(&object, form))?;
        }
        out.flush()
    };
    printed(write_all())
}

/// Reports the omitted objects, by kind and reason. Returns true if all of them were omitted on
/// purpose, and none because boltfs cannot print it.
pub(super) fn report_omissions(manifests: &Manifests) -> bool {
    let mut recreated_kinds = Vec::new();
    let mut finished_keys = Vec::new();
    let mut are_all_printable = true;
    for ((why, kind), keys) in &manifests.left_out {
        let reason = match why {
            OmissionReason::Recreated => {
                recreated_kinds.push(format!("{} ({})", line(kind), keys.len()));
                continue;
            }
            OmissionReason::Finished => {
                finished_keys.extend_from_slice(keys);
                continue;
            }
            OmissionReason::Encrypted => "encrypted".to_owned(),
            OmissionReason::Unreadable => "boltfs cannot read this kind, or this value".to_owned(),
            OmissionReason::Inapplicable(why) => why.to_string(),
        };
        are_all_printable = false;
        for key in keys.iter().take(MAX_LISTED) {
            say(format!("left out: {}: {reason}", visible::key(key)));
        }
        if keys.len() > MAX_LISTED {
            let more = keys.len() - MAX_LISTED;
            let kind = line(kind);
            say(format!("left out: {more} more of {kind}: {reason}"));
        }
    }
    if !recreated_kinds.is_empty() {
        say(format!(
            "left out, because the cluster recreates them: {}. To print them too, add --all",
            recreated_kinds.join(", ")
        ));
    }
    if !finished_keys.is_empty() {
        say(format!(
            "left out, because they have finished and would run again: {}. To print them too, add \
             --all",
            format_keys(&finished_keys)
        ));
    }
    are_all_printable
}

/// Reports the steps that `kubectl apply` needs, and its surprising effects.
pub(super) fn advise(manifests: &Manifests) {
    if !manifests.running_again.is_empty() {
        let keys = format_keys(&manifests.running_again);
        log::warn!("these have finished, and will run again if they are applied: {keys}");
    }
    if !manifests.too_large.is_empty() {
        say(format!(
            "use kubectl apply --server-side; client-side apply rejects objects of this size: {}",
            format_keys(&manifests.too_large)
        ));
    }
    if manifests.needs_second_pass {
        say("kubectl accepts custom resources only after their definitions: apply this twice");
    }
    let volumes: Vec<_> =
        manifests.foreign_volumes().map(|name| line(name).maybe_quote().to_string()).collect();
    if !volumes.is_empty() {
        say(format!(
            "a claim that is created again stays Pending while its volume is Released. To bind \
             the volumes again:\n  kubectl patch pv {} -p '{REBIND}'\nIf the cluster lacks a \
             volume whose storage still exists, print it with: --apply pv/NAME",
            volumes.join(" ")
        ));
    }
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
        log::warn!(
            "these are the objects of several clusters: {}. To select one, give its prefix as KEY",
            line(&clusters.join(", "))
        );
    }
}

/// The patch that keeps a volume reserved for the name of its claim, but not for the old UID.
const REBIND: &str = r#"{"spec":{"claimRef":{"uid":null,"resourceVersion":null}}}"#;

fn format_keys(keys: &[Vec<u8>]) -> String {
    let keys: Vec<String> = keys.iter().map(|key| visible::key(key)).collect();
    plural::names(&keys)
}
