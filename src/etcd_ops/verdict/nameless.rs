//! The notes on members without a name, which may never have started. They are the same for a
//! database file, a data directory and several members.

use serde_json::{Value, json};

use crate::etcd::membership::electorate::Electorate;
use crate::etcd::meta::Member;
use crate::host::terminal::message::Note;
use crate::host::text::plural::count;

/// The number of members without a name that the text lists. The JSON has all.
const SHOWN_MEMBERS: usize = 10;

/// The members of a cluster that have no name, and no other trace of a start.
#[derive(Debug, Clone)]
pub struct NamelessMembers {
    members: Vec<Member>,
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
            voters: electorate.voters().count(),
            quorum: electorate.quorum(),
        }
    }

    /// Returns true if each member is a voter that is known never to have started.
    pub fn are_unstarted_voters(&self) -> bool {
        self.members.iter().all(|member| !member.is_learner && !member.may_have_started())
    }

    /// Names the members, and says what they mean for the quorum.
    pub fn notes(&self) -> Vec<Note> {
        if self.members.is_empty() {
            return Vec::new();
        }
        let (unknown, unstarted): (Vec<_>, Vec<_>) =
            self.members.iter().partition(|member| member.may_have_started());
        let statement = |members: &[&Member], predicate: &str| {
            let subject = count(members.len() as u64, "member");
            format!("{subject} {predicate}: {}", list(members.iter().copied(), Member::describe))
        };
        let mut notes = Vec::new();
        if unstarted.iter().any(|member| !member.is_learner) {
            notes.push(Note::warning(statement(&unstarted, "never started")));
        } else if !unstarted.is_empty() {
            notes.push(Note::fact(statement(&unstarted, "never started")));
        }
        if !unknown.is_empty() {
            notes.extend([
                Note::fact(statement(&unknown, "may never have started")),
                Note::detail(
                    "no name is stored, but etcd 3.5 can omit the name of a healthy member",
                ),
            ]);
        }
        if self.members.iter().all(|member| member.is_learner) {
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
        let unstarted = self.members.iter().filter(|member| !member.may_have_started());
        let mut notes = Vec::new();
        for Member { id, .. } in unstarted.take(SHOWN_MEMBERS) {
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
                "may_have_started": member.may_have_started(),
            })
        });
        members.collect()
    }

    /// Names the members in one clause, if there are any.
    pub fn clause(&self) -> Option<String> {
        let members = list(&self.members, |member| format!("member {:x}", member.id));
        (!self.members.is_empty()).then(|| format!("{members} may never have started"))
    }
}

/// Joins the descriptions of the first `members`.
fn list<'m>(
    members: impl IntoIterator<Item = &'m Member>,
    describe: fn(&Member) -> String,
) -> String {
    let mut members = members.into_iter();
    let mut shown: Vec<_> = members.by_ref().take(SHOWN_MEMBERS).map(describe).collect();
    if members.next().is_some() {
        shown.push("…".to_owned());
    }
    shown.join(", ")
}
