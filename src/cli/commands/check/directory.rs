//! The part of `boltfs check` that examines a whole etcd data directory.

use std::mem::discriminant;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::cluster::{
    DISARM, NamelessMembers, alarm_kinds, alarms_json, describe_member, warning_of_alarms,
};
use super::json::advice_json;
use crate::bolt::check::Severity;
use crate::bolt::{OpenOptions, Snapshot};
use crate::cli::commands::etcd::check::{EtcdFinding, EtcdFindingKind, EtcdReport};
use crate::etcd::datadir::diagnosis::DirectoryFiles;
use crate::etcd::datadir::notices::{how_to_rejoin, how_to_replace};
use crate::etcd::datadir::outlook::{FullDisk, Inaccessible, Outlook};
use crate::etcd::datadir::state::{ReplayOptions, committed_limit};
use crate::etcd::datadir::unproved_end::UnprovedEnd;
use crate::etcd::directory::DataDir;
use crate::etcd::membership::electorate::Electorate;
use crate::etcd::meta::{Alarm, AlarmKind, Cluster, Member};
use crate::etcd::open::{self, Options};
use crate::etcd::repair::plan::{Invocation, Plan};
use crate::etcd::repair::planner::{PlannerOptions, recover};
use crate::etcd::startup::{Fault, Symptom};
use crate::etcd::upgrade::Blocker;
use crate::etcd::wal::read::Wal;
use crate::fs::copy::snapshot_hash;
use crate::fs::database::OpenMode;
use crate::fs::program::wal::WalOptions;
use crate::host::command_line::CommandLine;
use crate::host::failure::Result;
use crate::host::terminal::message::{Message, Note, NoteKind};
use crate::host::terminal::progress::ProgressReporter;
use crate::host::terminal::stdout::{print, print_report};
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::host::text::size::size;
use crate::host::text::visible::line;

/// The number of keys of each kind that the JSON field `advice` lists. `plan` lists all keys.
const SHOWN_KEYS: usize = 10;

/// The verdict on a data directory.
#[derive(Default)]
pub struct DirectoryVerdict {
    /// The faults; none if etcd starts with the right keys.
    pub faults: Vec<Fault>,
    /// The plan of a repair, if there is a fault.
    pub plan: Option<Plan>,
    /// The database that etcd starts with, if it is undamaged.
    pub database: Option<Snapshot>,
    /// The next step, if there is a fault.
    pub next_step: Vec<Note>,
    /// The conditions under which etcd serves, if there is no fault.
    pub start: Option<StartOutlook>,
    /// The members that have not started, if there is a fault.
    nameless: Option<NamelessMembers>,
}

impl DirectoryVerdict {
    /// Examines the directory at `path`. Returns `None` if it is no data directory, or if `options`
    /// ask for the database file alone.
    ///
    /// # Errors
    /// The files cannot be read or locked.
    pub fn examine(path: &Path, options: &Options) -> Result<Option<DirectoryVerdict>> {
        let Some(directory) = open::whole_directory(path, options) else {
            return Ok(None);
        };
        let files = open::directory_files(directory, OpenMode::Read, options)?;
        DirectoryVerdict::examine_files(path, &files, options).map(Some)
    }

    /// Examines the open `files` of the directory at `path`.
    ///
    /// # Errors
    /// The files cannot be read.
    pub fn examine_files(
        path: &Path,
        files: &DirectoryFiles,
        options: &Options,
    ) -> Result<DirectoryVerdict> {
        let wal = files.read_wal()?;
        let progress = ProgressReporter::shown(path);
        let diagnosis = files.diagnose(&wal, &progress);
        let database = diagnosis.database.as_ref().map(|db| db.snapshot.clone());
        if diagnosis.faults.is_empty() {
            let start = database.as_ref().map(|database| {
                let outlook = Outlook::of(&files.directory, database, &wal);
                StartOutlook::new(path, has_uncommitted(database, &wal), outlook)
            });
            return Ok(DirectoryVerdict { start, database, ..DirectoryVerdict::default() });
        }
        let plan_with = |wal: &WalOptions| {
            let recovery = PlannerOptions {
                include_uncommitted: wal.include_uncommitted,
                keep_later: wal.keep_later,
                ..PlannerOptions::default()
            };
            recover(files, &diagnosis, recovery, &progress).map(|recovered| recovered.plan)
        };
        let mut plan = plan_with(&options.wal)?;
        // The advised command may add --include-uncommitted. Plan again with its options, so that
        // the report describes what that command writes.
        let mut repair_wal_options = options.wal.clone();
        repair_wal_options.include_uncommitted |= plan.has_skipped_requests();
        if repair_wal_options != options.wal {
            plan = plan_with(&repair_wal_options)?;
        }
        let next_step = files.directory.steps_before_repair();
        let electorate = match &database {
            Some(database) if diagnosis.faults.iter().any(is_lost_quorum) => {
                Electorate::of_directory(&Cluster::read(database), &wal)
            }
            _ => Electorate::of_stored(plan.members.clone()),
        };
        Ok(DirectoryVerdict {
            nameless: Some(NamelessMembers::of(&electorate, &[plan.member_id])),
            next_step: next_step
                .unwrap_or_else(|| plan.next_step(&Invocation::new(path, &repair_wal_options))),
            plan: Some(plan),
            database,
            faults: diagnosis.faults,
            start: None,
        })
    }

    /// Returns true if etcd starts with the right keys.
    pub fn is_sound(&self) -> bool {
        self.faults.is_empty()
    }

    /// Prints the verdict on a damaged directory.
    ///
    /// # Errors
    /// Standard output cannot be written.
    pub fn print(&self, path: &Path, options: &Options, as_json: bool) -> Result<()> {
        if !as_json {
            return print_report(&self.report(path));
        }
        let mut result = match open::to_check(path, options) {
            Ok(opened) => {
                let report = snapshot_hash::check(&opened.snapshot, &ProgressReporter::shown(path));
                super::json::report_json(
                    path,
                    &opened.snapshot,
                    &report,
                    &EtcdReport::default(),
                    &[],
                )
            }
            Err(_) => json!({"warnings": 0, "omitted": 0}),
        };
        self.add_to(path, &mut result);
        print(&format!("{result:#}\n"))
    }

    /// Describes the behavior of etcd and quotes its messages, if there is a fault.
    fn prediction(&self, path: &Path) -> Option<String> {
        let Fault { symptom, .. } = self.faults.first()?;
        let behavior = symptom.describe(&path.maybe_quote());
        Some(match symptom.quotes() {
            Some(quotes) => format!("{behavior}: {quotes}"),
            None => behavior,
        })
    }

    /// Returns the outcome of a repair, the prediction, the findings and the next step.
    fn report(&self, path: &Path) -> Message {
        let Some(plan) = &self.plan else {
            return Message::default();
        };
        let symptom = self.faults.first().map_or("", |fault| fault.symptom.summary());
        let verdict = format!(
            "{} is damaged, and {symptom}: a repair gives {}",
            path.maybe_quote(),
            plan.outcome()
        );
        let causes = self.faults.iter().map(|fault| Note::error(&fault.cause));
        // The cause of a lost quorum names the voters already, but no learner.
        let names_voters = self.faults.iter().any(is_lost_quorum);
        let nameless =
            self.nameless.iter().filter(|members| !names_voters || members.has_learner());
        Message::outcome(verdict)
            .with_all(self.prediction(path).map(Note::detail))
            .with_all(causes)
            .with_all(plan.losses())
            .with_all(plan.findings())
            .with_all(plan.unproved_end.iter().flat_map(UnprovedEnd::notes))
            .with_all(nameless.flat_map(NamelessMembers::notes))
            .with_all(self.next_step.clone())
    }

    /// Adds the verdict to `result`, the JSON of the database file or an empty object.
    pub fn add_to(&self, path: &Path, result: &mut Value) {
        let fault_findings = self.faults.iter().map(|fault| {
            json!({"severity": "error", "layer": "data directory", "place": null, "bucket": null,
                "page": null, "message": fault.cause})
        });
        let file_findings = result["findings"].as_array().cloned().unwrap_or_default();
        let errors = result["errors"].as_u64().unwrap_or(0) + self.faults.len() as u64;
        result["findings"] = fault_findings.chain(file_findings).collect();
        result["errors"] = json!(errors);
        result["database"] = json!(path.to_string_lossy());
        if let Some(plan) = &self.plan {
            result["advice"] =
                json!([plan.describe(SHOWN_KEYS), advice_json(&self.next_step)].concat());
        }
        result["data_directory"] = json!({
            "is_sound": self.faults.is_empty(),
            "prediction": self.prediction(path),
            "repair_is_exact": self.plan.as_ref().is_none_or(Plan::is_exact),
            "plan": self.plan.as_ref().map(Plan::json),
        });
        if let Some(nameless) = &self.nameless {
            result["data_directory"]["unstarted_members"] = nameless.json();
        }
        if let Some(start) = &self.start {
            start.add_to(result);
        }
    }
}

fn is_lost_quorum(fault: &Fault) -> bool {
    matches!(fault.symptom, Symptom::NoQuorum)
}

/// Returns true if `wal` ends with entries that are not known to be committed.
fn has_uncommitted(database: &Snapshot, wal: &Wal<'_>) -> bool {
    let limit = committed_limit(database, wal, ReplayOptions::default()).entry;
    limit.zip(wal.last_entry()).is_some_and(|(limit, last)| last.index > limit)
}

/// Returns true if an edit of `database`, the file at `path`, would skip entries of its WAL. An
/// unreadable WAL has none: the edit reports that itself.
pub fn has_skipped_entries(path: &Path, database: &Snapshot, options: &Options) -> bool {
    // The edit starts from the current state, whichever one was checked.
    let options = Options { state: OpenOptions::default(), ..options.clone() };
    let root = open::directory_with_wal(path, &options);
    let Some(directory) = open::whole_directory(root.as_deref().unwrap_or(path), &options) else {
        return false;
    };
    open::directory_files(directory, OpenMode::Read, &options)
        .and_then(|files| Ok(has_uncommitted(database, &files.read_wal()?)))
        .unwrap_or(false)
}

// The verdict of `boltfs check` on a data directory whose data is undamaged: whether etcd starts,
// and what it needs to serve requests.

/// The outlook of a data directory, in words.
pub struct StartOutlook {
    path: PathBuf,
    /// The WAL ends with entries that are not known to be committed.
    has_uncommitted: bool,
    outlook: Outlook,
}

/// The reason why etcd cannot serve from a directory, and the remedy.
struct Obstacle {
    prediction: String,
    next_step: Note,
}

impl StartOutlook {
    /// Wraps `outlook`, which is that of the directory at `path`.
    pub fn new(path: &Path, has_uncommitted: bool, outlook: Outlook) -> StartOutlook {
        StartOutlook { path: path.to_owned(), has_uncommitted, outlook }
    }

    /// Says whether etcd will work, as the end of the first line. `records` is the check of etcd's
    /// records, before [`conclude`](Self::conclude).
    pub fn headline(&self, records: &EtcdReport) -> String {
        if let Some(effect) = records.effect() {
            return format!("; {effect}");
        }
        let is_sound = self.errors().is_empty() && self.warnings().is_empty();
        let lead = if is_sound { "" } else { "; no data is damaged" };
        let denied = self
            .outlook
            .inaccessible
            .as_ref()
            .map(|_| "etcd has no permission to open its files".to_owned());
        match denied.or_else(|| self.outlook.describe_obstacles()) {
            Some(clause) => format!("{lead}, but {clause}"),
            None if self.outlook.has_torn_end => {
                "; etcd will start, without a torn last write".to_owned()
            }
            None => format!("{lead}, and etcd will start"),
        }
    }

    /// Adds the errors that keep etcd from serving to `report`. Returns the prediction and the next
    /// steps, including the advice on etcd's records.
    pub fn conclude(&self, report: &mut EtcdReport) -> Vec<Note> {
        let mut advice = report.advice(&self.path, self.has_uncommitted);
        let has_bad_records = report.errors > 0;
        let errors = self.errors().into_iter().map(|error| (Severity::Error, error));
        let warnings = self.warnings().into_iter().map(|warning| (Severity::Warning, warning));
        for (severity, (kind, text)) in errors.chain(warnings) {
            report.errors += u64::from(severity == Severity::Error);
            report.warnings += u64::from(severity == Severity::Warning);
            report.findings.push(EtcdFinding { kind, severity, place: None, text });
        }
        let upgrade_warnings = self.upgrade_warnings();
        let cures = upgrade_warnings.iter().map(UpgradeWarning::cure);

        if self.obstacle().is_some() {
            if !has_bad_records {
                advice.clear();
            }
            advice.extend(self.nameless().notes());
            advice.extend(cures);
            advice.extend(self.describe_obstacle());
            return advice;
        }
        let shown = self.path.maybe_quote();
        let releases = match (self.outlook.oldest_release, self.outlook.newest_release()) {
            (Some(oldest), Some(newest)) if oldest < newest => {
                Some(format!("use release {oldest} or {newest}"))
            }
            (Some(only), _) => Some(format!("use release {only}")),
            (None, _) => None,
        };
        let has_other_advice = !advice.is_empty();
        // The user may only be checking a backup, so the move is no hint.
        let displaced = DataDir::at(&self.path).displaced().map(|it| it.step_into_place());
        advice.extend(displaced.clone().map(|step| Note { kind: NoteKind::Note, ..step }));
        if has_other_advice {
            advice.extend(releases.map(Note::fact));
        } else {
            let start = if self.outlook.is_read_only {
                format!("{shown} is on a read-only mount; etcd will start from a writable copy")
            } else if displaced.is_some() {
                "after that move, etcd will start".to_owned()
            } else {
                format!("etcd will start from {shown}")
            };
            let clauses: Vec<_> = std::iter::once(start).chain(releases).collect();
            advice.push(Note::fact(clauses.join("; ")));
        }
        advice.extend(cures);
        advice.extend(self.describe_quorum());
        let nameless = self.nameless();
        advice.extend(nameless.notes());
        advice.extend(nameless.removals());
        advice.extend(self.describe_alarms());
        advice
    }

    /// Adds the facts to the object `data_directory` of the JSON `result`.
    pub fn add_to(&self, result: &mut Value) {
        let Outlook { alarms, peers, .. } = &self.outlook;
        let voters = peers.voters().map(|peer| {
            json!({"member_id": format!("{:x}", peer.id), "name": peer.name,
                "peer_urls": peer.peer_urls})
        });
        let directory = &mut result["data_directory"];
        directory["alarms"] = alarms_json(alarms);
        directory["voting_peers"] = voters.collect();
        directory["peers_needed"] = json!(peers.needed_for_quorum());
        directory["unstarted_members"] = self.nameless().json();
        let oldest = self.outlook.oldest_release;
        directory["oldest_release"] = json!(oldest.map(|version| version.to_string()));
        let newest = self.outlook.newest_release();
        directory["newest_release"] = json!(newest.map(|version| version.to_string()));
        directory["upgrade_blockers"] =
            self.upgrade_warnings().iter().map(UpgradeWarning::json).collect();
        if let Some(obstacle) = self.obstacle() {
            directory["is_sound"] = json!(false);
            directory["prediction"] = json!(obstacle.prediction);
        }
    }

    /// Returns the prediction and the next step, if etcd cannot serve.
    pub fn describe_obstacle(&self) -> Vec<Note> {
        let Some(Obstacle { prediction, next_step }) = self.obstacle() else {
            return Vec::new();
        };
        let mut notes = vec![Note::warning(prediction), next_step];
        if let Some(disk) = &self.outlook.full_disk
            && !disk.spare_segments.is_empty()
            && !self.outlook.is_removed
        {
            let purpose = "etcd needs that space again, so use it to defragment the database";
            let defragment = CommandLine::on("compact", &self.path).flag("--in-place");
            notes.extend_from_slice(&disk.spare_segments);
            notes.push(Note::hint(purpose).run(defragment));
            if self.outlook.peers.others.is_empty() {
                // No other member needs the same compact revision.
                let purpose = "if a defragmentation frees too little, this drops the old revisions";
                notes.push(Note::fact(purpose).run(CommandLine::on("etcd compact", &self.path)));
            }
        }
        notes
    }

    fn upgrade_warnings(&self) -> Vec<UpgradeWarning<'_>> {
        UpgradeWarning::all(&self.outlook, &self.path, self.has_uncommitted)
    }

    fn warnings(&self) -> Vec<(EtcdFindingKind, String)> {
        let mut warnings = Vec::new();
        if self.outlook.has_torn_end {
            let text = "the last WAL record is torn, and etcd drops it; an interrupted write was \
                        never acknowledged, but if the disk has lost writes, acknowledged ones may \
                        be missing";
            warnings.push((EtcdFindingKind::TornWal, text.to_owned()));
        }
        for warning in self.upgrade_warnings() {
            let kind = EtcdFindingKind::Upgrade(discriminant(warning.blocker));
            warnings.push((kind, warning.problem()));
        }
        warnings
    }

    fn errors(&self) -> Vec<(EtcdFindingKind, String)> {
        let mut errors = Vec::new();
        if let Some(Inaccessible { user, paths }) = &self.outlook.inaccessible {
            errors.extend(paths.iter().map(|path| {
                let path = path.maybe_quote();
                let text = format!(
                    "the owner of the data directory (UID {}) cannot open {path}",
                    user.uid
                );
                (EtcdFindingKind::Inaccessible, text)
            }));
        }
        if self.outlook.is_removed {
            errors.push((
                EtcdFindingKind::Removed,
                "this member was removed from its cluster".to_owned(),
            ));
        }
        if let Some(disk) = &self.outlook.full_disk {
            let free = disk.free.map_or("no inode".to_owned(), size);
            let shown = disk.directory.maybe_quote();
            errors.push((
                EtcdFindingKind::FullDisk,
                format!("the disk of {shown} is full: {free} free"),
            ));
        }
        errors
    }

    /// Returns the prediction and the next step, if etcd cannot serve from the directory.
    fn obstacle(&self) -> Option<Obstacle> {
        let shown = self.path.maybe_quote();
        if self.outlook.is_removed {
            return Some(Obstacle {
                prediction: format!(
                    "etcd will not serve from {shown}: a removed member cannot rejoin"
                ),
                next_step: Note::hint(format!("to join again, {}", how_to_rejoin())),
            });
        }
        if let Some(FullDisk { directory, needed, free, .. }) = &self.outlook.full_disk {
            let directory = directory.maybe_quote();
            let step = match free {
                Some(_) => {
                    let mib = needed.div_ceil(1 << 20);
                    format!("make room until the disk of {directory} has {mib} MiB free")
                }
                None => format!("delete some files on the disk of {directory}"),
            };
            return Some(Obstacle {
                prediction: format!(
                    "etcd may not start from {shown}, or may exit soon: \"no space left on device\""
                ),
                next_step: Note::hint(format!(
                    "no data is damaged; {step}, and keep the *.wal files"
                )),
            });
        }
        self.outlook.inaccessible.as_ref().map(|_| Obstacle {
            prediction: format!(
                "etcd will not start from {shown}, unless it runs as root: \"permission \
                 denied\" or \"error listing data dir\""
            ),
            next_step: Note::hint("no data is damaged; to correct owners and modes, run as root")
                .run(CommandLine::on("repair", &self.path)),
        })
    }

    fn describe_quorum(&self) -> Vec<Note> {
        if !self.outlook.needs_peers() {
            return Vec::new();
        }
        let peers = &self.outlook.peers;
        let needed = peers.needed_for_quorum();
        let voters: Vec<_> = peers.voters().map(describe_member).collect();
        let mut notes = vec![
            Note::fact(format!(
                "etcd serves requests only with quorum, for which it needs {needed} of these peers:"
            )),
            Note::detail(voters.join(", ")),
        ];
        // Without --force-new-cluster, the command leaves a sound member as it is.
        let steps = CommandLine::on("repair", &self.path);
        if self.outlook.is_forced {
            notes.extend([
                Note::warning("`etcd --force-new-cluster` has ended before its first election"),
                Note::fact("do not start this member as it is; this prints the steps").run(steps),
            ]);
        } else {
            // The member is probably healthy, so this note is no hint.
            notes.push(Note::fact("if they are gone for good, this prints the steps").run(steps));
        }
        notes
    }

    fn nameless(&self) -> NamelessMembers {
        // This member has a WAL, so it has started.
        let own_id = self.outlook.peers.own.as_ref().map(|own| own.id);
        NamelessMembers::of(&self.outlook.electorate, own_id.as_slice())
    }

    /// Returns the kinds of the active alarms, each once.
    pub fn alarms(&self) -> Vec<AlarmKind> {
        alarm_kinds(&self.outlook.alarms)
    }

    /// Lists the active alarms, and gives advice on one of them. Any other alarm takes precedence
    /// over NOSPACE, because `boltfs etcd compact` clears only that one.
    fn describe_alarms(&self) -> Vec<Note> {
        let alarms = &self.outlook.alarms;
        let Some(first) = alarms.first() else {
            return Vec::new();
        };
        let worst = alarms.iter().find(|alarm| alarm.kind != AlarmKind::NoSpace);
        let mut notes = vec![warning_of_alarms(&self.alarms())];
        notes.extend(self.alarm_advice(worst.unwrap_or(first)));
        notes
    }

    fn alarm_advice(&self, alarm: &Alarm) -> Vec<Note> {
        let compact = CommandLine::on("etcd compact", &self.path);
        let is_alone = self.outlook.peers.others.is_empty();
        match alarm.kind {
            AlarmKind::NoSpace if is_alone => {
                vec![Note::hint("to free space and clear the alarm").run(compact)]
            }
            AlarmKind::NoSpace => vec![
                Note::step("print the revision of each member; on this one")
                    .run(compact.clone().flag("--dry-run")),
                Note::step("free space on each member, with the lowest as REV; on this one")
                    .run(compact.placeholder_option("--revision", "REV")),
                Note::step("start the members, and run").run(DISARM),
            ],
            AlarmKind::Corrupt if !is_alone => vec![
                Note::step(format!(
                    "find the member whose data differs (the alarm names {:x})",
                    alarm.member
                ))
                .run(CommandLine::new("check").placeholder("DIR1").placeholder("DIR2")),
                Note::step(format!("replace that member: {}", how_to_replace())),
                Note::step("clear the alarm").run(DISARM),
            ],
            _ => vec![Note::hint("if the keys are right, start etcd and run").run(DISARM)],
        }
    }
}

// The warnings of `boltfs check` about an upgrade of etcd, each with its cure.

/// The number of former members that a warning names.
const SHOWN_MEMBERS: usize = 3;
/// The advice that forces a raft snapshot. etcd does not replay requests from before a snapshot.
const TAKE_SNAPSHOT: &str = "restart each member once with --snapshot-count=1";

/// The warning about one obstacle to an upgrade.
pub struct UpgradeWarning<'a> {
    blocker: &'a Blocker,
    /// The command that cures it, unless that would end a cluster of several members.
    command: Option<CommandLine>,
}

impl<'a> UpgradeWarning<'a> {
    /// Returns the warnings for `outlook`, which is that of the directory at `path`.
    pub fn all(
        outlook: &'a Outlook,
        path: &Path,
        has_uncommitted: bool,
    ) -> Vec<UpgradeWarning<'a>> {
        let has_v2_keys = |blocker: &Blocker| matches!(blocker, Blocker::V2Content { keys: 1.. });
        let restore = CommandLine::new("etcd restore")
            .path(path)
            .database(path)
            .flag_if(has_uncommitted, "--include-uncommitted")
            .flag("--keep-revisions")
            .flag_if(outlook.blockers.iter().any(has_v2_keys), "--force");
        let to_warning = |blocker| {
            let keeps_cluster = match blocker {
                &Blocker::Learners(_) => outlook.peers.needed_for_quorum() == 0,
                _ => outlook.peers.others.is_empty(),
            };
            UpgradeWarning { blocker, command: keeps_cluster.then(|| restore.clone()) }
        };
        outlook.blockers.iter().map(to_warning).collect()
    }

    /// Returns the warning for `--json`.
    pub fn json(&self) -> Value {
        let kind = match self.blocker {
            Blocker::V2Content { .. } => "v2_store",
            Blocker::V2ClientRequests(_) | Blocker::V2MemberRequests(_) => "v2_requests",
            Blocker::Learners(_) => "learners",
            Blocker::FormerMembers(_) => "former_members",
        };
        json!({
            "kind": kind,
            "release": self.blocker.release().to_string(),
            "message": self.problem(),
            "cure": self.cure().to_string(),
            "command": self.command.as_ref().map(ToString::to_string),
        })
    }

    fn problem(&self) -> String {
        let effect = match self.blocker {
            Blocker::V2Content { keys: 0 } => {
                "will exit: the v2 store has directories, users or deleted keys".to_owned()
            }
            Blocker::V2Content { keys } => {
                format!("will exit: the v2 store has {}", count(*keys, "key"))
            }
            Blocker::V2ClientRequests(number) | Blocker::V2MemberRequests(number) => {
                format!("will panic: the WAL has {}", count(*number, "v2 request"))
            }
            Blocker::Learners(number) => {
                format!("needs --max-learners={number}: the cluster has {number} learners")
            }
            Blocker::FormerMembers(members) => format!(
                "can lose quorum: bucket `members` has {} ({})",
                count(members.len() as u64, "former member"),
                format_members(members)
            ),
        };
        format!("etcd {} {effect}", self.blocker.release())
    }

    fn cure(&self) -> Note {
        if let Some(command) = &self.command {
            let purpose = match self.blocker {
                Blocker::V2Content { keys: 1.. } => "to drop the v2 keys",
                Blocker::Learners(_) => "to drop the learners instead",
                _ => "before the upgrade",
            };
            return Note::hint(purpose).run(command);
        }
        match self.blocker {
            Blocker::Learners(_) => Note::hint("to do without --max-learners, remove learners")
                .run("etcdctl member remove ID"),
            Blocker::V2Content { .. } => Note::hint(format!(
                "before the upgrade, delete the v2 content (`ETCDCTL_API=2 etcdctl rm --recursive \
                 PATH`), and {TAKE_SNAPSHOT}"
            )),
            Blocker::V2ClientRequests(_) => {
                Note::hint(format!("before the upgrade, stop the v2 clients, and {TAKE_SNAPSHOT}"))
            }
            Blocker::V2MemberRequests(_) => {
                Note::hint(format!("before the upgrade, {TAKE_SNAPSHOT}"))
            }
            Blocker::FormerMembers(_) => Note::hint(
                "before the upgrade, restart each member with 3.5.26 or a later 3.5; on 3.6, run",
            )
            .run("etcdctl member remove ID"),
        }
    }
}

/// Lists the IDs and names of the first members.
fn format_members(members: &[Member]) -> String {
    let mut shown = Vec::new();
    for member in members.iter().take(SHOWN_MEMBERS) {
        let text = format!("{:x} {}", member.id, line(&member.name));
        shown.push(text.trim_end().to_owned());
    }
    if members.len() > SHOWN_MEMBERS {
        shown.push("…".to_owned());
    }
    shown.join(", ")
}
