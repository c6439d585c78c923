//! The words of `boltfs check` on etcd's alarms, and on members that have never started. They are
//! the same for a database file, a data directory and several members.

use serde_json::{Value, json};

use crate::bolt::Snapshot;
use crate::etcd::is_etcd;
use crate::etcd::membership::electorate::{Electorate, MissingName};
use crate::etcd::meta::{Alarm, AlarmKind, Cluster, Member};
use crate::host::terminal::message::Note;
use crate::host::text::plural::count;
use crate::host::text::visible::line;

/// The command that clears all alarms of a running cluster.
pub const DISARM: &str = "etcdctl alarm disarm";

/// The number of members without a name that the text lists. The JSON has all.
const SHOWN_MEMBERS: usize = 10;

/// The members of a cluster that have no name, and no other trace of a start.
#[derive(Debug, Clone)]
pub struct NamelessMembers {
    members: Vec<Member>,
    meaning: MissingName,
    voters: usize,
    quorum: usize,
}

impl NamelessMembers {
    /// Selects the members of `electorate` without a name, except those with the `started_ids`.
    pub fn of(electorate: &Electorate, started_ids: &[u64]) -> NamelessMembers {
        let members = electorate.nameless().filter(|member| !started_ids.contains(&member.id));
        NamelessMembers {
            members: members.cloned().collect(),
            meaning: electorate.missing_name,
            voters: electorate.voters().count(),
            quorum: electorate.quorum(),
        }
    }

    /// Returns true if one of the members is a learner.
    pub fn has_learner(&self) -> bool {
        self.members.iter().any(|member| member.is_learner)
    }

    /// Names the members, and says what they mean for the quorum.
    pub fn notes(&self) -> Vec<Note> {
        if self.members.is_empty() {
            return Vec::new();
        }
        let subject = count(self.members.len() as u64, "member");
        let list = self.list(describe_member);
        let are_learners = self.members.iter().all(|member| member.is_learner);
        let mut notes = match self.meaning {
            MissingName::NeverStarted if are_learners => {
                vec![Note::fact(format!("{subject} never started: {list}"))]
            }
            MissingName::NeverStarted => {
                vec![Note::warning(format!("{subject} never started: {list}"))]
            }
            MissingName::Unexplained => vec![
                Note::fact(format!("{subject} may never have started: {list}")),
                Note::detail(
                    "no name is stored, but etcd 3.5 can omit the name of a healthy member",
                ),
            ],
        };
        if are_learners {
            notes.push(Note::detail("a learner does not count for the quorum"));
        } else {
            let voters = count(self.voters as u64, "voting member");
            notes.push(Note::detail(format!("the quorum is {} of {voters}", self.quorum)));
        }
        notes
    }

    /// Says how a running cluster drops each member that is known to have never started. The member
    /// may be about to join, so these notes are no hints.
    pub fn removals(&self) -> Vec<Note> {
        if self.meaning == MissingName::Unexplained {
            return Vec::new();
        }
        let mut notes = Vec::new();
        for Member { id, .. } in self.members.iter().take(SHOWN_MEMBERS) {
            let purpose = format!("if {id:x} will not join, remove it when the cluster runs");
            notes.push(Note::fact(purpose).run(format!("etcdctl member remove {id:x}")));
        }
        notes
    }

    /// Returns the members for `--json`.
    pub fn json(&self) -> Value {
        let members = self.members.iter().map(|member| {
            json!({
                "member_id": format!("{:x}", member.id),
                "peer_urls": member.peer_urls,
                "is_learner": member.is_learner,
                "may_have_started": self.meaning == MissingName::Unexplained,
            })
        });
        members.collect()
    }

    fn list(&self, describe: fn(&Member) -> String) -> String {
        let mut shown: Vec<_> = self.members.iter().take(SHOWN_MEMBERS).map(describe).collect();
        if self.members.len() > SHOWN_MEMBERS {
            shown.push("…".to_owned());
        }
        shown.join(", ")
    }
}

/// The alarms and the members in an etcd database that is checked without its WAL.
pub struct StoredCluster {
    alarms: Vec<Alarm>,
    nameless: NamelessMembers,
}

impl StoredCluster {
    /// Reads `state`. Returns `None` if it is not a database of etcd.
    pub fn read(state: &Snapshot) -> Option<StoredCluster> {
        if !is_etcd(state) {
            return None;
        }
        let Cluster { alarms, members, .. } = Cluster::read(state);
        let nameless = NamelessMembers::of(&Electorate::of_stored(members), &[]);
        Some(StoredCluster { alarms, nameless })
    }

    /// Returns true if an alarm is active.
    pub fn has_alarm(&self) -> bool {
        !self.alarms.is_empty()
    }

    /// Names the alarms and the members without a name, and says what a restore does with them.
    pub fn notes(&self) -> Vec<Note> {
        let mut notes = self.nameless.notes();
        if !notes.is_empty() {
            notes.push(Note::detail("a restore of this file resets the members"));
        }
        if self.has_alarm() {
            let purpose = "a restore keeps the alarm; when etcd runs and the cause is fixed, run";
            notes.push(warning_of_alarms(&alarm_kinds(&self.alarms)));
            notes.push(Note::hint(purpose).run(DISARM));
        }
        notes
    }

    /// Returns the facts of the [notes](Self::notes) as clauses, for a report of one line.
    pub fn clauses(&self) -> Vec<String> {
        let mut clauses = Vec::new();
        for kind in alarm_kinds(&self.alarms) {
            clauses.push(format!("the alarm {kind} is active"));
        }
        if !self.nameless.members.is_empty() {
            let members = self.nameless.list(|member| format!("member {:x}", member.id));
            clauses.push(format!("{members} may never have started"));
        }
        clauses
    }

    /// Returns the facts for `--json`.
    pub fn json(&self) -> Value {
        json!({
            "alarms": alarms_json(&self.alarms),
            "quorum": self.nameless.quorum,
            "unstarted_members": self.nameless.json(),
        })
    }
}

/// Returns the kinds of the `alarms`, each once.
pub fn alarm_kinds(alarms: &[Alarm]) -> Vec<AlarmKind> {
    let mut kinds: Vec<_> = alarms.iter().map(|alarm| alarm.kind).collect();
    kinds.sort_by_key(ToString::to_string);
    kinds.dedup();
    kinds
}

/// Returns the `alarms` for `--json`.
pub fn alarms_json(alarms: &[Alarm]) -> Value {
    let alarms = alarms.iter().map(|alarm| {
        let member = format!("{:x}", alarm.member);
        json!({"type": alarm.kind.to_string(), "member_id": member})
    });
    alarms.collect()
}

/// Returns the warning that alarms of these `kinds` are active.
pub fn warning_of_alarms(kinds: &[AlarmKind]) -> Note {
    let kinds: Vec<_> = kinds.iter().map(ToString::to_string).collect();
    Note::warning(format!("etcd refuses writes, because an alarm is active: {}", kinds.join(", ")))
}

/// Returns the name and the peer URLs of a member; its ID if it has no name.
pub fn describe_member(member: &Member) -> String {
    let urls = member.peer_urls.join(",");
    let text = match &member.name[..] {
        "" => format!("{:x} ({urls})", member.id),
        name => format!("{name} ({urls})"),
    };
    line(&text).into_owned()
}
