//! The notes on members that have never started. They are the same for a database file, a data
//! directory and several members.

use serde_json::{Value, json};

use crate::etcd::membership::electorate::{Electorate, MissingName};
use crate::etcd::meta::Member;
use crate::host::terminal::message::Note;
use crate::host::text::plural::count;
use crate::host::text::visible::line;

/// The number of members without a name that the text lists. The JSON has all.
const SHOWN_MEMBERS: usize = 10;

/// The members of a cluster that have no name, and no other trace of a start.
#[derive(Debug, Clone)]
pub struct NamelessMembers {
    members: Vec<Member>,
    meaning: MissingName,
    voters: usize,
    /// The number of votes that elect a leader.
    pub quorum: usize,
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

    /// Names the members in one clause, if there are any.
    pub fn clause(&self) -> Option<String> {
        let members = self.list(|member| format!("member {:x}", member.id));
        (!self.members.is_empty()).then(|| format!("{members} may never have started"))
    }

    fn list(&self, describe: fn(&Member) -> String) -> String {
        let mut shown: Vec<_> = self.members.iter().take(SHOWN_MEMBERS).map(describe).collect();
        if self.members.len() > SHOWN_MEMBERS {
            shown.push("…".to_owned());
        }
        shown.join(", ")
    }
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
