//! The other members of a cluster, as one member sees them.

use crate::etcd::meta::Member;

/// The members of a cluster other than the one whose data directory is examined.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Peers {
    /// The member itself; `None` if it has been removed.
    pub own: Option<Member>,
    /// The other members, with learners and those that have never started.
    pub others: Vec<Member>,
}

impl Peers {
    /// Splits `members` at the member ID `own_id`. If the ID is lost (0), the first voting member
    /// that may have started is taken to be this member.
    pub fn of<'m>(members: impl IntoIterator<Item = &'m Member>, own_id: u64) -> Peers {
        let mut others: Vec<Member> = members.into_iter().cloned().collect();
        let is_own = |member: &Member| match own_id {
            0 => may_have_voted(member),
            id => member.id == id,
        };
        let own = others.iter().position(is_own).map(|at| others.remove(at));
        Peers { own, others }
    }

    /// Iterates over the other members that vote.
    pub fn voters(&self) -> impl Iterator<Item = &Member> {
        self.others.iter().filter(|member| !member.is_learner)
    }

    /// Returns how many of the [`voters`](Self::voters) must run beside this member for a quorum.
    /// With 0, every entry in its WAL is committed.
    pub fn needed_for_quorum(&self) -> usize {
        let own_vote = usize::from(self.own.as_ref().is_some_and(|own| !own.is_learner));
        quorum_size(self.voters().count() + own_vote) - own_vote
    }

    /// Returns true if another member or learner may have started.
    ///
    /// If none has, and this member's WAL has lost no write, the directory counts as a cluster of
    /// one. The names that show a start come from the database, the WAL and the raft snapshot, even
    /// with `--ignore-wal`.
    pub fn may_any_have_started(&self) -> bool {
        self.others.iter().any(Member::may_have_started)
    }

    /// Iterates over the other members that may have later writes: voters that may have started.
    pub fn possibly_ahead(&self) -> impl Iterator<Item = &Member> {
        self.others.iter().filter(|member| may_have_voted(member))
    }
}

/// Returns how many of a cluster's `voters` are a quorum.
pub fn quorum_size(voters: usize) -> usize {
    voters / 2 + 1
}

/// Returns true if the member `id` forms a quorum among `members` on its own.
pub fn is_only_voter<'m>(members: impl IntoIterator<Item = &'m Member>, id: u64) -> bool {
    id != 0 && Peers::of(members, id).needed_for_quorum() == 0
}

fn may_have_voted(member: &Member) -> bool {
    !member.is_learner && member.may_have_started()
}
