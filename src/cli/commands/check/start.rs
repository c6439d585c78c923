//! The verdict of `boltfs check` on a data directory whose data is undamaged: whether etcd starts,
//! and what it needs to serve requests.

use std::path::{Path, PathBuf};

use os_display::Quotable;
use serde_json::{Value, json};

use super::upgrade::UpgradeWarning;
use crate::bolt::check::Severity;
use crate::cli::commands::etcd::check::{EtcdFinding, EtcdReport};
use crate::etcd::datadir::access::Inaccessible;
use crate::etcd::datadir::outlook::{FullDisk, Outlook};
use crate::etcd::meta::{Alarm, AlarmKind, Member};
use crate::fs::program::wal::WalOptions;
use crate::host::text::size::size;
use crate::host::text::visible::line;

/// The outlook of a data directory, in words.
pub struct StartOutlook {
    path: PathBuf,
    wal: WalOptions,
    outlook: Outlook,
}

/// The reason why etcd cannot serve from a directory, and the remedy.
struct Obstacle {
    prediction: String,
    next_step: String,
}

impl StartOutlook {
    /// Wraps `outlook`. The printed commands repeat `path` and `wal`, the arguments of `check`.
    pub fn new(path: &Path, wal: &WalOptions, outlook: Outlook) -> StartOutlook {
        StartOutlook {
            path: path.to_owned(),
            wal: wal.clone(),
            outlook,
        }
    }

    /// Adds the errors that keep etcd from serving to `report`. Returns the prediction and the next
    /// steps, including the advice on etcd's records.
    pub fn conclude(&self, report: &mut EtcdReport) -> Vec<String> {
        let record_advice = report.advice(&self.path, &self.wal);
        let has_bad_records = report.errors > 0;
        for text in self.errors() {
            report.errors += 1;
            report.findings.push(EtcdFinding {
                severity: Severity::Error,
                place: None,
                text,
            });
        }
        for text in self.warnings() {
            report.warnings += 1;
            report.findings.push(EtcdFinding {
                severity: Severity::Warning,
                place: None,
                text,
            });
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
        directory["upgrade_blockers"] = self
            .upgrade_warnings()
            .iter()
            .map(UpgradeWarning::json)
            .collect();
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
                format!(
                    "the owner of the data directory (UID {}) cannot open {path}",
                    user.uid
                )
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
                next_step: "To join again, move the data directory away, and run etcdctl member \
                            add on a current member."
                    .to_owned(),
            });
        }
        if let Some(FullDisk {
            directory,
            needed,
            free,
        }) = &self.outlook.full_disk
        {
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
            format!(
                "It refuses writes, because an alarm is active: {}.",
                kinds.join(", ")
            ),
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
