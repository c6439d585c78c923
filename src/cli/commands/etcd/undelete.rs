//! `boltfs etcd undelete DB [NAME…]`: lists the recent deletions, or undoes one.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;

use super::database_args::{DatabaseArgs, open_as_recorded};
use crate::cli::commands::args::{EditArgs, KeyFileArgs};
use crate::cli::exit::{SUCCESS, TROUBLE, failure_if, reported};
use crate::cli::programs::open_store;
use crate::etcd::undelete::{
    IncidentSummary, KeyFinding, Subject, TargetOutcome, Undelete, UndeletePlan,
};
use crate::fs::commit::destination::Destination;
use crate::fs::overlay::ViewOptions;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::printer::say;
use crate::host::terminal::stdout::print;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::{self, line};
use crate::k8s::object_key::ObjectKey;
use crate::ops::direct::DatabaseSource;

/// Maximum number of incidents that the command in a note undoes.
const MAX_INCIDENTS: usize = 20;
/// Maximum number of printed commands that show old values.
const MAX_SHOWN_COMMANDS: usize = 5;
/// Maximum number of keys that a note lists if they need no action.
const MAX_UNCHANGED_KEYS: usize = 20;
/// The revision of the first write to a new cluster.
const FIRST_WRITE_REVISION: i64 = 2;

/// Bring back a deleted namespace, object or key
///
/// Takes the selected keys back to a revision, in one transaction. --revision gives the revision,
/// and selects all keys unless there is a NAME. --incident, or a NAME alone, goes back to just
/// before that deletion. Dependents come back too: the content of a namespace, the custom resources
/// of a CRD, the objects of an owner or a Helm release, the volume of a claim.
///
/// Without any of these, changes nothing and lists the recent incidents, newest first, each with the
/// command that undoes it, and the one that also undoes all later deletions. An incident is a burst
/// of deletions, such as those of one kubectl delete or helm uninstall. Events, Leases and replaced
/// Pods and Jobs are left out, and --revision does not bring them back.
///
/// Each key gets its value from the database, then the WAL, then --from. A key that was deleted
/// earlier stays deleted, and no key is ever deleted. A live key that differs is named, and replaced
/// only with --overwrite; an object that is still Terminating loses its deletion mark.
///
/// Exit status: 0 everything that was selected is back, also if a note counts other deletions, or
/// lists values that only a backup has; 1 a warning names keys that differ, that are or may be
/// missing, that will not work as restored, or whose value is outdated or not proved by the WAL,
/// and the others are back; 2 nothing was changed because of an error.
#[derive(Debug, Args)]
#[command(
    after_help = "Example: boltfs etcd undelete db configmap/notes -n shop",
    // -n selects a namespace, as in kubectl.
    mut_arg("dry_run", |arg| arg.short(None)),
    // Only the list of incidents is made without the lock.
    mut_arg("snapshot", |arg| arg.conflicts_with_all(["names", "incidents", "revision"]))
)]
pub struct UndeleteArgs {
    #[command(flatten)]
    file: DatabaseArgs,

    /// Objects as in kubectl (namespace/shop, deploy/web), keys, or directories of keys
    #[arg(value_name = "NAME")]
    names: Vec<OsString>,

    /// Undo the incident that began at this revision; can be repeated
    #[arg(long = "incident", value_name = "REV", conflicts_with = "revision")]
    incidents: Vec<i64>,

    /// The namespace of the objects
    #[arg(short, long, value_name = "NAME")]
    namespace: Option<String>,

    /// Go back to this revision; without NAME, with all keys
    #[arg(
        long,
        value_name = "REV",
        value_parser = clap::value_parser!(i64).range(1..)
    )]
    revision: Option<i64>,

    /// Also replace the live values that differ, as after a bad apply
    #[arg(long)]
    overwrite: bool,

    /// Take the values that the history lacks from a backup, or from a member.old-DATE
    #[arg(long, value_name = "OLD")]
    from: Option<PathBuf>,

    #[command(flatten)]
    encryption: KeyFileArgs,

    #[command(flatten)]
    edit: EditArgs,
}

impl UndeleteArgs {
    /// Lists the incidents, or brings the keys back and prints the report. Returns the exit status.
    ///
    /// # Errors
    /// A database cannot be opened, or a name is not that of a deletion. Nothing was changed.
    pub fn run(mut self) -> Result<u8> {
        if let Some(namespace) = &self.namespace
            && self.names.is_empty()
            && self.revision.is_some()
        {
            self.names.push(format!("namespace/{namespace}").into());
        }
        let source = DatabaseSource {
            force: self.edit.force,
            snapshot: None,
            opener: open_store,
            database: self.file.target.database.clone(),
            view: ViewOptions {
                key_files: self.encryption.key_files.clone(),
                wal: self.file.target.wal.options(),
                ..ViewOptions::default()
            },
            wait: self.file.target.lock.wait,
        };
        let undelete = Undelete {
            source: &source,
            from: self.from.as_deref(),
            incidents: &self.incidents,
            names: &self.names,
            namespace: self.namespace.as_deref(),
            revision: self.revision,
            overwrite: self.overwrite,
        };
        if self.names.is_empty() && self.incidents.is_empty() && self.revision.is_none() {
            return self.list(&undelete);
        }
        if self.names.is_empty() && self.namespace.is_some() {
            let what = "an incident is undone in all of its namespaces";
            return Err(Failure::new(what, "Omit -n, or name the objects."));
        }

        let staged = undelete.stage(&self.edit.destination())?;
        let history = &staged.history;
        let plan = &history.result;
        for target in &plan.targets {
            report_target(target, &undelete);
        }
        report_remaining(plan, &history.command);
        say(summary(plan));
        for (finding, keys) in &plan.findings {
            let text = describe_finding(finding, &history.older_sources);
            let keys = format_keys(finding, keys);
            if finding.is_loss() || *finding == KeyFinding::StorageMayBeDeleted {
                log::warn!("{text}{keys}");
            } else {
                say(format!("note: {text}{keys}"));
            }
        }

        if reported(staged.commit(self.edit.policy())?) != SUCCESS {
            return Ok(TROUBLE);
        }
        let commands = plan
            .locations
            .iter()
            .filter_map(|(key, location)| undelete.command_to_show(history, key, location));
        for command in commands.take(MAX_SHOWN_COMMANDS) {
            say(format!("to see an old value: {command}"));
        }
        // After --output, the command would edit another file than the one with the result.
        if plan.findings.contains_key(&KeyFinding::Differs)
            && !matches!(self.edit.destination(), Destination::Output { .. })
        {
            let command = undelete.command_to_overwrite(history);
            say(format!("to replace the live values: {command}"));
        }
        Ok(failure_if(!plan.is_complete()))
    }

    /// Prints the incidents. Returns the exit status: 1 if damage may hide some.
    fn list(&self, undelete: &Undelete<'_>) -> Result<u8> {
        let command = undelete.command();
        let writes_file = matches!(
            self.edit.destination(),
            Destination::Output { .. } | Destination::Database { backup: Some(_) }
        );
        if writes_file || self.overwrite {
            let what = "--output, --backup and --overwrite need a NAME, --incident or --revision";
            return Err(Failure::new(what, format!("List the deletions: {command}")));
        }
        let mut opened = open_as_recorded(&self.file)?;
        let history = undelete.list(&mut opened)?;
        let listing = &history.result;
        let entries = listing
            .incidents
            .iter()
            .map(|incident| format_incident(incident, &history.command, undelete.namespace));
        print(&entries.collect::<Vec<_>>().join("\n"))?;
        if listing.omitted > 0 {
            say(format!(
                "{} not listed: add -n NAMESPACE, or name what was deleted",
                plural::subject(listing.omitted, "older incident")
            ));
        } else if listing.incidents.is_empty() {
            let scope = match &self.namespace {
                Some(name) => {
                    format!(" in namespace {}. List all deletions: {command}", line(name))
                }
                None => String::new(),
            };
            say(format!("the history has no deletion to undo{scope}"));
            let log = self.file.command("etcd log");
            say(format!("to undo an update, add --revision N --overwrite. To find N: {log}"));
        }
        if !listing.incomplete_ranges.is_empty() {
            log::warn!(
                "a range deletion of {} may have removed keys that are older than the WAL. They are \
                 not listed. To list them, add --from SNAPSHOT",
                plural::names(&listing.incomplete_ranges)
            );
        }
        if listing.omitted == 0 && listing.oldest > FIRST_WRITE_REVISION {
            say(format!(
                "the history begins at revision {}. To undo an older deletion, name what was \
                 deleted. {}",
                listing.oldest, history.older_sources
            ));
        }
        let is_damaged = listing.is_damaged || opened.exactness().may_lack_writes();
        if is_damaged {
            let check = self.file.command("check");
            log::warn!("damage may hide deletions. See what is damaged: {check}");
        }
        Ok(failure_if(is_damaged))
    }
}

/// Returns the lines that describe an incident. `command` starts each line that undoes it.
fn format_incident(incident: &IncidentSummary, command: &str, namespace: Option<&str>) -> String {
    let IncidentSummary { first, last, .. } = incident;
    let mut text = if first == last {
        format!("revision {first}")
    } else {
        format!("revisions {first} to {last}")
    };
    if let Some(time) = incident.time.time {
        let relation = if incident.time.is_exact { "at" } else { "after" };
        text.push_str(&format!(", {relation} {time}"));
    }
    text.push_str(&format!("\n  deleted: {}\n", plural::names(&incident.deleted)));
    if !incident.dependents.is_empty() {
        let counts: Vec<_> = incident
            .dependents
            .iter()
            .map(|(resource, count)| format!("{resource} ({count})"))
            .collect();
        text.push_str(&format!("  with:    {}\n", counts.join(", ")));
    }
    if incident.unknown > 0 {
        let values = plural::subject(incident.unknown, "value");
        text.push_str(&format!(
            "  note:    {values} older than the history: add --from SNAPSHOT\n"
        ));
    }
    if incident.encrypted_releases > 0 {
        let records = plural::subject(incident.encrypted_releases, "Helm record");
        text.push_str(&format!("  note:    {records} encrypted: add --encryption-config FILE\n"));
    }
    text.push_str(&format!("  undo:    {command} --incident {first}\n"));
    if let Some(before) = incident.before {
        let scope = namespace.map(|name| format!(" -n {}", name.maybe_quote()));
        let scope = scope.unwrap_or_default();
        text.push_str(&format!("  undo all from here on: {command}{scope} --revision {before}\n"));
    }
    text
}

fn report_target(target: &TargetOutcome, undelete: &Undelete<'_>) {
    let name = match &target.subject {
        Subject::Incident(revision) => format!("incident {revision}"),
        Subject::Key(key) if key.is_empty() => "all keys".to_owned(),
        Subject::Key(key) => visible::key(key),
    };
    let revision = target.revision;
    say(format!("{name}: using the values of revision {revision}"));
    if target.deleted_earlier > 0 {
        say(format!(
            "note: {} of it had been deleted separately, and will not come back: an earlier \
             --revision includes more. List the deletions: {}",
            plural::count(target.deleted_earlier, "key"),
            undelete.command()
        ));
    }
    if let Some(previous) = target.previous {
        say(format!(
            "note: {name} was deleted more than once: --revision {previous} is before the previous \
             deletion"
        ));
    }
}

/// Counts the deletions that the plan leaves, which the same client command may have made.
fn report_remaining(plan: &UndeletePlan, command: &str) {
    let remaining = &plan.remaining;
    let next = match remaining.len() {
        0 => return,
        1..=MAX_INCIDENTS => {
            let options = remaining.keys().map(|first| format!(" --incident {first}"));
            format!("To undo those too: {command}{}", options.collect::<String>())
        }
        _ => format!("List the deletions: {command}"),
    };
    say(format!(
        "note: {} at about the same time or later deleted {}, which will not come back. {next}",
        plural::count(remaining.len() as u64, "incident"),
        plural::count(remaining.values().sum(), "more key")
    ));
}

/// Counts the planned keys by resource.
fn summary(plan: &UndeletePlan) -> String {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for key in plan.puts.keys() {
        if let Some(object) = ObjectKey::of(key).filter(ObjectKey::is_kubernetes) {
            let (resource, _) = object.plural_and_group();
            *counts.entry(resource).or_default() += 1;
        }
    }
    let counts: Vec<_> =
        counts.iter().map(|(resource, count)| format!("{} ({count})", line(resource))).collect();
    let total = plural::count(plan.puts.len() as u64, "key");
    match &counts[..] {
        [] => format!("{total} to bring back"),
        counts => format!("{total} to bring back: {}", counts.join(", ")),
    }
}

/// Lists the keys of a finding, each on a line of its own. The user needs all of them to restore
/// the rest, except those that every running cluster writes.
fn format_keys(finding: &KeyFinding, keys: &BTreeSet<Vec<u8>>) -> String {
    let limit = match finding {
        KeyFinding::CreatedLater | KeyFinding::Maintained | KeyFinding::Routine => {
            MAX_UNCHANGED_KEYS
        }
        _ => keys.len(),
    };
    let lines = keys.iter().take(limit).map(|key| format!("\n    {}", visible::key(key)));
    let mut text: String = lines.collect();
    if keys.len() > limit {
        text.push_str(&format!("\n    and {} more", keys.len() - limit));
    }
    text
}

// The texts of the findings that have no variable part.
const EXPIRED: &str = "not brought back: the leases of these keys have ended. To bring one back \
    without its lease, name it";
const MAY_DEPEND: &str = "not brought back: these objects were deleted at about the same time, and \
    may be dependents, but their owners cannot be read. Name them too, or add --encryption-config \
    FILE or --from SNAPSHOT";
const ENCRYPTED_RELEASE: &str = "not brought back: these Helm records are encrypted, and may have \
    the status uninstalling. Add --encryption-config FILE, or name them with a --revision from \
    before the uninstall";
const FROM_BACKUP: &str = "only the backup has the values of these keys; they may have been \
    changed, or deleted on purpose, since it was made";
const OUTDATED: &str = "these values are outdated: the keys were written again after the backup";
const ROUTINE: &str = "Kubernetes deletes such objects routinely, so they come back only by name";
const DIFFERS: &str = "not overwritten without --overwrite: these keys have changed since, or \
    exist again with other values";
const KEEPS_LEASE: &str = "these keys were attached to a lease since, and will expire with it. \
    Once etcd runs, detach each: etcdctl put KEY --ignore-value";
const OVERWRITTEN: &str = "the live values of these keys are replaced";
const CREATED_LATER: &str = "these keys were created after that revision, and stay";
const MAINTAINED: &str = "these keys stay as they are: they differ only in state that Kubernetes \
    maintains, such as a status or a Lease";
const UNDECODABLE: &str = "not brought back: boltfs cannot decode these objects, and so cannot \
    remove their deletion marks";
const UNCERTAIN: &str = "these values may not be the last ones: the WAL does not prove which \
    writes succeeded";
const VOLUME_TAKEN: &str = "not overwritten: these volumes now belong to other claims, so the \
    restored claims will be Lost";
const UNREADABLE_CLAIM: &str = "the volumes of these claims are unknown, because the objects are \
    encrypted: add --encryption-config FILE";
const STORAGE_MAY_BE_DELETED: &str = "the reclaim policy of these volumes erases a released \
    volume, and boltfs restores only the objects. Check that the storage still has the data; to \
    keep a provisioner from erasing it now, set persistentVolumeReclaimPolicy to Retain before \
    the cluster starts";
const NO_OWNER: &str = "the garbage collector will delete these objects again, because their \
    owners are gone: undelete the owners too";
const OWNER_REFUSED: &str = "the garbage collector will delete these objects again, because their \
    owners cannot be brought back";
const UNMARKED: &str = "these objects are still Terminating or uninstalled, and only lose that \
    mark";
const LATER_VALUE: &str = "the values of these keys were written just after that revision; the \
    earlier ones are older than the history";
const MAY_BE_MARKED: &str = "if these encrypted objects had finalizers, they come back marked for \
    deletion: --encryption-config FILE prevents that";

/// Returns the text that introduces the keys of a finding.
fn describe_finding(finding: &KeyFinding, older_sources: &str) -> String {
    let text: &str = match finding {
        KeyFinding::NoValue => &format!(
            "not found: the last values of these keys are older than the history, so they stay \
             deleted. {older_sources}"
        ),
        KeyFinding::BeganBeforeHistory => &format!(
            "the deletion began before the oldest revision in the history, so keys may be missing \
             that boltfs cannot name. {older_sources}"
        ),
        KeyFinding::Unnamed => &format!(
            "keys may be missing that boltfs cannot name, because records are damaged, or because \
             a range deletion removed keys that are older than the WAL. {older_sources}"
        ),
        KeyFinding::Expired => EXPIRED,
        KeyFinding::Nearby(revision) => &format!(
            "not brought back: these keys were deleted shortly before the last incident in their \
             directory, perhaps on purpose. To bring them back too, add --revision {revision}"
        ),
        KeyFinding::MayDepend => MAY_DEPEND,
        KeyFinding::EncryptedRelease => ENCRYPTED_RELEASE,
        KeyFinding::FromBackup => FROM_BACKUP,
        KeyFinding::Outdated => OUTDATED,
        KeyFinding::Routine => ROUTINE,
        KeyFinding::Differs => DIFFERS,
        KeyFinding::DiffersFromUnknown => &format!(
            "not overwritten: these keys have been written since, and their earlier values are \
             older than the history. {older_sources}"
        ),
        KeyFinding::KeepsLease => KEEPS_LEASE,
        KeyFinding::Overwritten => OVERWRITTEN,
        KeyFinding::CreatedLater => CREATED_LATER,
        KeyFinding::Maintained => MAINTAINED,
        KeyFinding::Undecodable => UNDECODABLE,
        KeyFinding::AddressTaken(other) => &format!(
            "not brought back: {} now has the cluster IP or a node port of this Service. Create \
             the Service with kubectl, with other addresses",
            visible::key(other)
        ),
        KeyFinding::Uncertain => UNCERTAIN,
        KeyFinding::NoVolume => &format!(
            "not found: these volumes. The restored claims will be Lost until their volumes exist. \
             {older_sources}"
        ),
        KeyFinding::VolumeTaken => VOLUME_TAKEN,
        KeyFinding::UnreadableClaim => UNREADABLE_CLAIM,
        KeyFinding::StorageMayBeDeleted => STORAGE_MAY_BE_DELETED,
        KeyFinding::NoDefinition(name) => &format!(
            "these objects are not served until their definition is back: undelete crd/{} too",
            line(name)
        ),
        KeyFinding::NoOwner => NO_OWNER,
        KeyFinding::OwnerRefused => OWNER_REFUSED,
        KeyFinding::Unmarked => UNMARKED,
        KeyFinding::LaterValue => LATER_VALUE,
        KeyFinding::MayBeMarked => MAY_BE_MARKED,
    };
    text.to_owned()
}
