//! `boltfs etcd undelete DB NAME…`: brings back a deleted namespace, object or key.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;

use super::database_args::DatabaseArgs;
use crate::commands::args::KeyFileArgs;
use crate::commands::exit::{TROUBLE, reported};
use crate::commands::source_args::EditArgs;
use crate::etcd::cluster::undelete::{Finding, Plan, TargetOutcome};
use crate::host::failure::Result;
use crate::host::terminal::logging::say;
use crate::k8s::object_key::ObjectKey;
use crate::ops::direct::Source;
use crate::ops::direct::commit::commit;
use crate::ops::undelete::Undelete;
use crate::overlay::ViewOptions;
use crate::view::plural;
use crate::view::visible::{self, line};

/// Bring back a deleted namespace, object or key
///
/// Finds the last revision before the deletion began, and stores the values of that revision again,
/// in one transaction. A namespace comes back with its content, a CustomResourceDefinition with its
/// custom resources, and a claim with its volume. In a data directory, compacted revisions are
/// rebuilt from the WAL.
///
/// A live object is never overwritten. One that is still Terminating loses its deletion mark.
/// Encrypted objects need no key file.
///
/// Exit status: 0 everything is back; 1 the keys that are named in warnings are missing or
/// uncertain, and the others are back; 2 nothing was changed because of an error.
#[derive(Debug, Args)]
#[command(
    after_help = "Example: boltfs etcd undelete db configmap/notes -n shop",
    // -n selects a namespace, as in kubectl.
    mut_arg("dry_run", |arg| arg.short(None))
)]
pub struct UndeleteArgs {
    #[command(flatten)]
    file: DatabaseArgs,

    /// Objects as in kubectl (namespace/shop, deploy/web), keys, or directories of keys
    #[arg(value_name = "NAME", required = true)]
    names: Vec<OsString>,

    /// The namespace of the objects
    #[arg(short, long, value_name = "NAME")]
    namespace: Option<String>,

    /// Take the values of this revision instead
    #[arg(long, value_name = "REV", value_parser = clap::value_parser!(i64).range(1..))]
    revision: Option<i64>,

    /// Take the values from a backup of the same cluster, or from a member.old-DATE
    #[arg(long, value_name = "OLD")]
    from: Option<PathBuf>,

    #[command(flatten)]
    encryption: KeyFileArgs,

    #[command(flatten)]
    edit: EditArgs,
}

impl UndeleteArgs {
    /// Brings the keys back and prints the report. Returns the exit status.
    ///
    /// # Errors
    /// A database cannot be opened, or a name is not that of a deletion. Nothing was changed.
    pub fn run(self) -> Result<u8> {
        let source = Source {
            force: self.edit.force,
            snapshot: false,
            database: self.file.database.clone(),
            view: ViewOptions {
                key_files: self.encryption.key_files.clone(),
                wal: self.file.wal.options(),
                ..ViewOptions::default()
            },
            wait: self.file.lock.wait,
        };
        let undelete = Undelete {
            source: &source,
            from: self.from.as_deref(),
            names: &self.names,
            namespace: self.namespace.as_deref(),
            revision: self.revision,
        };
        let (store, plan) = undelete.stage(&self.edit.destination())?;
        plan.targets.iter().for_each(report_target);
        say(&summary(&plan));
        for (finding, keys) in &plan.findings {
            let (text, keys) = (describe(finding, &undelete), list(keys));
            match finding.is_loss() || *finding == Finding::StorageMayBeDeleted {
                true => log::warn!("{text}{keys}"),
                false => say(&format!("note: {text}{keys}")),
            }
        }
        if reported(commit(&store, self.edit.policy())?) != 0 {
            return Ok(TROUBLE);
        }
        Ok(u8::from(!plan.is_complete()))
    }
}

fn report_target(target: &TargetOutcome) {
    let (key, revision) = (visible::key(&target.key), target.revision);
    say(&format!("{key}: using the values of revision {revision}"));
    if target.deleted_earlier > 0 {
        say(&format!(
            "note: {} of it had been deleted by then, and will not come back: an earlier \
             --revision includes more",
            plural::count(target.deleted_earlier, "key")
        ));
    }
    if let Some(previous) = target.previous {
        say(&format!(
            "note: {key} was deleted more than once: --revision {previous} is before the previous \
             deletion"
        ));
    }
}

/// Counts the planned keys by resource.
fn summary(plan: &Plan) -> String {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for key in plan.puts.keys() {
        if let Some(object) = ObjectKey::of(key).filter(ObjectKey::is_kubernetes) {
            *counts.entry(object.plural_and_group().0).or_default() += 1;
        }
    }
    let counts = counts.iter();
    let counts = counts.map(|(resource, count)| format!("{} ({count})", line(resource)));
    let counts: Vec<_> = counts.collect();
    let total = plural::count(plan.puts.len() as u64, "key");
    match &counts[..] {
        [] => format!("{total} to bring back"),
        counts => format!("{total} to bring back: {}", counts.join(", ")),
    }
}

/// Lists every key on a line of its own: the user needs all of them to restore the rest.
fn list(keys: &BTreeSet<Vec<u8>>) -> String {
    let lines = keys
        .iter()
        .map(|key| format!("\n    {}", visible::key(key)));
    lines.collect()
}

/// Returns the text that introduces the keys of a finding.
fn describe(finding: &Finding, undelete: &Undelete<'_>) -> String {
    let older = || undelete.older_sources();
    match finding {
        Finding::NoValue => format!(
            "not found: the last values of these keys are older than the history. {}",
            older()
        ),
        Finding::BeganBeforeHistory => format!(
            "the deletion began before the oldest revision in the history, so keys may be missing \
             that boltfs cannot name. {}",
            older()
        ),
        Finding::Unnamed => format!(
            "keys may be missing that boltfs cannot name, because records are damaged, or because \
             a range deletion removed keys that are older than the WAL. {}",
            older()
        ),
        Finding::Recreated => "not overwritten: these keys exist again, with other values. To see \
            the old ones: boltfs etcd get DB KEY --revision N"
            .to_owned(),
        Finding::Undecodable => "not brought back: boltfs cannot decode these objects, and so \
            cannot remove their deletion marks"
            .to_owned(),
        Finding::AddressTaken(other) => format!(
            "not brought back: {} now has the cluster IP or a node port of this Service. Create \
             the Service with kubectl, from: boltfs etcd get DB KEY --revision N",
            visible::key(other)
        ),
        Finding::Uncertain => {
            "these values may not be the last ones: the WAL does not prove which \
            writes succeeded. Compare: boltfs etcd log -p DB KEY"
                .to_owned()
        }
        Finding::NoVolume => format!(
            "not found: these volumes, whose claims will be Lost until they exist. {}",
            older()
        ),
        Finding::VolumeTaken => {
            "not overwritten: these volumes now belong to other claims, so the \
            restored claims will be Lost"
                .to_owned()
        }
        Finding::UnreadableClaim => "the volumes of these claims are unknown, because the objects \
            are encrypted: add --encryption-config FILE"
            .to_owned(),
        Finding::StorageMayBeDeleted => "the reclaim policy of these volumes erases a released \
            volume, and boltfs restores only the objects. Check that the storage still has the \
            data; to keep a provisioner from erasing it now, set persistentVolumeReclaimPolicy to \
            Retain before the cluster starts"
            .to_owned(),
        Finding::NoDefinition(name) => format!(
            "these objects are not served until their definition is back: undelete crd/{} too",
            line(name)
        ),
        Finding::NoOwner => "the garbage collector will delete these objects again, because their \
            owners are gone: undelete the owners too"
            .to_owned(),
        Finding::Unmarked => "these objects are still Terminating, and only lose their deletion \
            marks"
            .to_owned(),
        Finding::LaterValue => "the values of these keys were written just after that revision; \
            the earlier ones are older than the history"
            .to_owned(),
        Finding::MayBeMarked => "if these encrypted objects had finalizers, they come back marked \
            for deletion: --encryption-config FILE prevents that"
            .to_owned(),
    }
}
