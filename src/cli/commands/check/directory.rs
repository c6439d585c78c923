//! The part of `boltfs check` that examines a whole etcd data directory.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::bolt::Snapshot;
use crate::bolt::check::Severity;
use crate::cli::commands::etcd::check::{EtcdFinding, EtcdReport};
use crate::etcd::datadir::diagnosis::DirectoryFiles;
use crate::etcd::datadir::outlook::{FullDisk, Inaccessible, Outlook};
use crate::etcd::datadir::state::{ReplayOptions, committed_limit};
use crate::etcd::meta::{Alarm, AlarmKind, Member};
use crate::etcd::open::{self, Options};
use crate::etcd::repair::plan::{Invocation, MAX_LINES, Plan, fit};
use crate::etcd::repair::planner::{PlannerOptions, recover};
use crate::etcd::startup::Fault;
use crate::etcd::upgrade::Blocker;
use crate::fs::copy::snapshot_hash;
use crate::fs::database::OpenMode;
use crate::fs::program::wal::WalOptions;
use crate::host::failure::Result;
use crate::host::terminal::progress::Progress;
use crate::host::terminal::stdout::print;
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::host::text::size::size;
use crate::host::text::visible::line;

/// The number of keys of each kind that the JSON field `advice` lists. `plan` lists all keys.
const SHOWN_KEYS: usize = 10;
/// The number of faults that are listed.
const SHOWN_FAULTS: usize = 3;
/// The number of lines reserved for a warning that a lower module may have logged.
const LOGGED_LINES: usize = 1;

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
    pub next_step: Vec<String>,
    /// The conditions under which etcd serves, if there is no fault.
    pub start: Option<StartOutlook>,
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
        let progress = Progress::shown(path);
        let diagnosis = files.diagnose(&wal, &progress);
        let database = diagnosis.database.as_ref().map(|db| db.snapshot.clone());
        if diagnosis.faults.is_empty() {
            let start = database.as_ref().map(|database| {
                let outlook = Outlook::of(&files.directory, database, &wal);
                let limit = committed_limit(database, &wal, ReplayOptions::default()).entry;
                let has_uncommitted =
                    limit.zip(wal.last_entry()).is_some_and(|(limit, last)| last.index > limit);
                StartOutlook::new(path, &options.wal, has_uncommitted, outlook)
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
        let repair_wal_options = plan.wal_options_with_uncommitted(&options.wal);
        if repair_wal_options != options.wal {
            plan = plan_with(&repair_wal_options)?;
        }
        Ok(DirectoryVerdict {
            next_step: plan.next_step(&Invocation::new(path, &repair_wal_options)),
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
            return print(&self.text(path));
        }
        let mut result = match open::to_check(path, options) {
            Ok(opened) => {
                let report = snapshot_hash::check(&opened.snapshot, &Progress::shown(path));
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

    /// Describes the behavior of etcd, if there is a fault.
    fn prediction(&self, path: &Path) -> Option<String> {
        let first = self.faults.first()?;
        Some(first.symptom.describe(&path.maybe_quote()))
    }

    /// Returns the outcome of a repair, the prediction, the gravest findings and the next step.
    pub fn text(&self, path: &Path) -> String {
        let Some(plan) = &self.plan else {
            return String::new();
        };
        let shown = path.maybe_quote();
        let outcome = plan.outcome();
        let mut lines = vec![format!("{shown} is damaged. After a repair it has {outcome}")];
        if let Some(prediction) = self.prediction(path) {
            lines.push(prediction);
        }
        let causes = self.faults.iter().map(|fault| format!("error: {}", fault.cause));
        lines.extend(fit(causes.collect(), SHOWN_FAULTS, "--json"));
        let used_lines = lines.len() + self.next_step.len() + LOGGED_LINES;
        let free_lines = MAX_LINES.saturating_sub(used_lines);
        lines.extend(plan.findings(free_lines, "--json"));
        lines.extend_from_slice(&self.next_step);
        lines.join("\n") + "\n"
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
            result["advice"] = json!([plan.describe(SHOWN_KEYS), self.next_step.clone()].concat());
        }
        result["data_directory"] = json!({
            "is_sound": self.faults.is_empty(),
            "prediction": self.prediction(path),
            "repair_is_exact": self.plan.as_ref().is_none_or(Plan::is_exact),
            "plan": self.plan.as_ref().map(Plan::json),
        });
        if let Some(start) = &self.start {
            start.add_to(result);
        }
    }
}

// The verdict of `boltfs check` on a data directory whose data is undamaged: whether etcd starts,
// and what it needs to serve requests.

/// The outlook of a data directory, in words.
pub struct StartOutlook {
    path: PathBuf,
    wal: WalOptions,
    /// The WAL ends with entries that are not known to be committed.
    has_uncommitted: bool,
    outlook: Outlook,
}

/// The reason why etcd cannot serve from a directory, and the remedy.
struct Obstacle {
    prediction: String,
    next_step: String,
}

impl StartOutlook {
    /// Wraps `outlook`. The printed commands repeat `path` and `wal`, the arguments of `check`.
    pub fn new(
        path: &Path,
        wal: &WalOptions,
        has_uncommitted: bool,
        outlook: Outlook,
    ) -> StartOutlook {
        StartOutlook { path: path.to_owned(), wal: wal.clone(), has_uncommitted, outlook }
    }

    /// Adds the errors that keep etcd from serving to `report`. Returns the prediction and the next
    /// steps, including the advice on etcd's records.
    pub fn conclude(&self, report: &mut EtcdReport) -> Vec<String> {
        let record_advice =
            report.advice(&self.path, &self.wal.keeping_skipped(self.has_uncommitted));
        let has_bad_records = report.errors > 0;
        for text in self.errors() {
            report.errors += 1;
            report.findings.push(EtcdFinding { severity: Severity::Error, place: None, text });
        }
        for text in self.warnings() {
            report.warnings += 1;
            report.findings.push(EtcdFinding { severity: Severity::Warning, place: None, text });
        }

        let mut advice = Vec::new();
        if let Some(obstacle) = self.obstacle() {
            if has_bad_records && let Some(record_advice) = record_advice {
                advice.push(record_advice);
            }
            advice.extend([obstacle.prediction, obstacle.next_step]);
            return advice;
        }
        let shown = self.path.maybe_quote();
        let mut prediction = record_advice.unwrap_or(if self.outlook.is_read_only {
            format!("{shown} is on a read-only mount; etcd will start from a writable copy.")
        } else {
            format!("etcd will start from {shown}.")
        });
        match (self.outlook.oldest_release, self.outlook.newest_release()) {
            (Some(oldest), Some(newest)) if oldest < newest => {
                prediction.push_str(&format!(" Use release {oldest} or {newest}."));
            }
            (Some(only), _) => prediction.push_str(&format!(" Use release {only}.")),
            (None, _) => {}
        }
        advice.push(prediction);
        if let Some(quorum) = self.describe_quorum() {
            advice.push(quorum);
        }
        advice.extend(self.describe_alarms());
        advice
    }

    /// Adds the facts to the object `data_directory` of the JSON `result`.
    pub fn add_to(&self, result: &mut Value) {
        let Outlook { alarms, peers, .. } = &self.outlook;
        let alarms = alarms.iter().map(|alarm| {
            let member = format!("{:x}", alarm.member);
            json!({"type": alarm.kind.to_string(), "member_id": member})
        });
        let voters = peers.voters().map(|peer| {
            json!({"member_id": format!("{:x}", peer.id), "name": peer.name,
                "peer_urls": peer.peer_urls})
        });
        let directory = &mut result["data_directory"];
        directory["alarms"] = alarms.collect();
        directory["voting_peers"] = voters.collect();
        directory["peers_needed"] = json!(peers.needed_for_quorum());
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

    /// Returns the prediction and the next step in one line, if etcd cannot serve.
    pub fn obstacle_line(&self) -> Option<String> {
        let obstacle = self.obstacle()?;
        Some(format!("{} {}", obstacle.prediction, obstacle.next_step))
    }

    fn upgrade_warnings(&self) -> Vec<UpgradeWarning<'_>> {
        UpgradeWarning::all(&self.outlook, &self.path, &self.wal)
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.outlook.has_torn_end {
            warnings.push(
                "the last WAL record is torn, and etcd drops it. An interrupted write was never \
                 acknowledged; but if the disk has lost writes, acknowledged ones may be missing"
                    .to_owned(),
            );
        }
        warnings.extend(self.upgrade_warnings().iter().map(UpgradeWarning::text));
        warnings
    }

    fn errors(&self) -> Vec<String> {
        let mut errors = Vec::new();
        if let Some(Inaccessible { user, paths }) = &self.outlook.inaccessible {
            errors.extend(paths.iter().map(|path| {
                let path = path.maybe_quote();
                format!("the owner of the data directory (UID {}) cannot open {path}", user.uid)
            }));
        }
        if self.outlook.is_removed {
            errors.push("this member was removed from its cluster".to_owned());
        }
        if let Some(disk) = &self.outlook.full_disk {
            let free = disk.free.map_or("no inode".to_owned(), size);
            let shown = disk.directory.maybe_quote();
            errors.push(format!("the disk of {shown} is full: {free} free"));
        }
        errors
    }

    /// Returns the prediction and the next step, if etcd cannot serve from the directory.
    fn obstacle(&self) -> Option<Obstacle> {
        let shown = self.path.maybe_quote();
        if self.outlook.is_removed {
            return Some(Obstacle {
                prediction: format!(
                    "etcd will not serve from {shown}: a removed member cannot rejoin."
                ),
                next_step:
                    "To join again, move the data directory and any --wal-dir away, and run \
                            etcdctl member add on a current member."
                        .to_owned(),
            });
        }
        if let Some(FullDisk { directory, needed, free }) = &self.outlook.full_disk {
            let directory = directory.maybe_quote();
            let step = match free {
                Some(_) => {
                    let mib = needed.div_ceil(1 << 20);
                    format!("Make room until the disk of {directory} has {mib} MiB free")
                }
                None => format!("Delete some files on the disk of {directory}"),
            };
            return Some(Obstacle {
                prediction: format!(
                    "etcd may not start from {shown}, or may exit soon: \"no space left on device\"."
                ),
                next_step: format!("{step}, and keep the *.wal files. No data is damaged."),
            });
        }
        self.outlook.inaccessible.as_ref().map(|_| Obstacle {
            prediction: format!(
                "etcd will not start from {shown}, unless it runs as root: \"permission \
                 denied\" or \"error listing data dir\"."
            ),
            next_step: format!(
                "No data is damaged. To correct owners and modes, run as root: {}",
                self.wal.command("repair", &self.path)
            ),
        })
    }

    fn describe_quorum(&self) -> Option<String> {
        let peers = &self.outlook.peers;
        let needed = peers.needed_for_quorum();
        let voters: Vec<_> = peers.voters().map(describe_member).collect();
        // A member that has just joined does not know the others yet.
        if needed == 0 || voters.is_empty() {
            return None;
        }
        Some(format!(
            "It serves requests only with quorum, for which it needs {needed} of these peers: {}.",
            voters.join(", ")
        ))
    }

    /// Lists the active alarms, and gives advice on one of them. Any other alarm takes precedence
    /// over NOSPACE, because `boltfs etcd compact` clears only that one.
    fn describe_alarms(&self) -> Vec<String> {
        let alarms = &self.outlook.alarms;
        let Some(first) = alarms.first() else {
            return Vec::new();
        };
        let mut kinds: Vec<_> = alarms.iter().map(|alarm| alarm.kind.to_string()).collect();
        kinds.sort_unstable();
        kinds.dedup();
        let worst = alarms.iter().find(|alarm| alarm.kind != AlarmKind::NoSpace);
        vec![
            format!("It refuses writes, because an alarm is active: {}.", kinds.join(", ")),
            self.alarm_advice(worst.unwrap_or(first)),
        ]
    }

    fn alarm_advice(&self, alarm: &Alarm) -> String {
        const DISARM: &str = "etcdctl alarm disarm";
        let compact = self.wal.command("etcd compact", &self.path);
        let is_alone = self.outlook.peers.others.is_empty();
        match alarm.kind {
            AlarmKind::NoSpace if is_alone => {
                format!("To free space and clear the alarm: {compact}")
            }
            AlarmKind::NoSpace => format!(
                "Free space on each member, start them, and run {DISARM}. On this member: {compact}"
            ),
            AlarmKind::Corrupt if !is_alone => format!(
                "Replace the member whose data differs (the alarm names {:x}), and run {DISARM}. \
                 To find that member: boltfs check DIR1 DIR2 …",
                alarm.member
            ),
            _ => format!("If the keys are right, start etcd and run: {DISARM}"),
        }
    }
}

/// Returns the name and the peer URLs of a member; its ID if it has never started.
fn describe_member(member: &Member) -> String {
    let urls = member.peer_urls.join(",");
    let text = match &member.name[..] {
        "" => format!("{:x} ({urls})", member.id),
        name => format!("{name} ({urls})"),
    };
    line(&text).into_owned()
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
    command: Option<String>,
}

impl<'a> UpgradeWarning<'a> {
    /// Returns the warnings for `outlook`. `path` and `wal` are the arguments of `check`.
    pub fn all(outlook: &'a Outlook, path: &Path, wal: &WalOptions) -> Vec<UpgradeWarning<'a>> {
        let has_v2_keys = |blocker: &Blocker| matches!(blocker, Blocker::V2Content { keys: 1.. });
        let mut restore = format!(
            "boltfs etcd restore {0} {0} {1}--keep-revisions",
            path.maybe_quote(),
            wal.typed()
        );
        if outlook.blockers.iter().any(has_v2_keys) {
            restore.push_str(" --force");
        }
        let to_warning = |blocker| {
            let keeps_cluster = match blocker {
                &Blocker::Learners(_) => outlook.peers.needed_for_quorum() == 0,
                _ => outlook.peers.others.is_empty(),
            };
            UpgradeWarning { blocker, command: keeps_cluster.then(|| restore.clone()) }
        };
        outlook.blockers.iter().map(to_warning).collect()
    }

    /// Returns the warning as one line, which ends in the cure.
    pub fn text(&self) -> String {
        format!("{}. {}", self.problem(), self.cure())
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
            "cure": self.cure(),
            "command": self.command,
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

    fn cure(&self) -> String {
        if let Some(command) = &self.command {
            let purpose = match self.blocker {
                Blocker::V2Content { keys: 1.. } => "To drop the v2 keys",
                Blocker::Learners(_) => "To drop the learners instead",
                _ => "Before the upgrade",
            };
            return format!("{purpose}: {command}");
        }
        match self.blocker {
            Blocker::Learners(_) => {
                "To do without that flag, remove learners: etcdctl member remove ID".to_owned()
            }
            Blocker::V2Content { .. } => format!(
                "Before the upgrade, delete its content (ETCDCTL_API=2 etcdctl rm --recursive \
                 PATH), and {TAKE_SNAPSHOT}"
            ),
            Blocker::V2ClientRequests(_) => {
                format!("Before the upgrade, stop the v2 clients, and {TAKE_SNAPSHOT}")
            }
            Blocker::V2MemberRequests(_) => format!("Before the upgrade, {TAKE_SNAPSHOT}"),
            Blocker::FormerMembers(_) => String::from(
                "Before the upgrade, restart each member with 3.5.26 or a later 3.5; on 3.6, run \
                 etcdctl member remove ID",
            ),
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
