//! Bucket `lease` of a state that is joined from pages. The bucket that the pages show may be lost,
//! or be an earlier version of itself.

use std::collections::{HashMap, HashSet};

use super::report::{LOST_TTL, Unproved};
use super::root::{Entries, SmallBuckets};
use super::steps::{StartState, Steps};
use crate::etcd::buckets::LEASE_BUCKET;
use crate::etcd::wal::answer::Answer;
use crate::etcd::wal::apply::leases::{encode_lease, with_remaining_ttl};

/// A request of the WAL on one lease.
#[derive(Debug, Clone, Copy)]
pub struct LeaseRequest {
    /// The raft index.
    pub index: u64,
    pub id: i64,
    pub change: LeaseChange,
    /// The request has passed etcd's checks of alarms and permissions.
    pub is_executed: Answer,
}

/// The kind of a [`LeaseRequest`]. Times are in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseChange {
    Grant { ttl: i64 },
    Revoke,
    Checkpoint { remaining: i64 },
}

/// The leases of the new database.
pub struct Leases<'b> {
    entries: &'b mut Entries,
    /// The bucket was lost, and the WAL does not begin with the cluster.
    is_lost: bool,
    /// The number of leases that were added without proof, because a live key needs them.
    guessed_leases: u64,
    /// The leases with a request that etcd may have refused, or that a lost entry may have undone.
    uncertain_ids: HashSet<i64>,
}

impl<'b> Leases<'b> {
    /// Applies `requests` to the bucket. `start` is the state before the first of `steps`.
    ///
    /// If the bucket agrees with the last applied grant or revocation of a lease, it has that
    /// lease as etcd stored it. Otherwise the page is stale or etcd refused the request, and all
    /// requests on the lease are applied again.
    pub fn update(
        buckets: &'b mut SmallBuckets,
        requests: &[LeaseRequest],
        steps: &Steps<'_>,
        start: StartState,
    ) -> Self {
        let is_lost = !buckets.by_name.contains_key(LEASE_BUCKET) && start != StartState::Empty;
        let applied = buckets.cluster().consistent_index.unwrap_or(0);
        let mut leases = Leases {
            entries: buckets.by_name.entry(LEASE_BUCKET.to_vec()).or_default(),
            is_lost,
            guessed_leases: 0,
            uncertain_ids: HashSet::new(),
        };
        let mut is_outdated = HashMap::new();
        let applied_requests = requests.iter().filter(|request| request.index <= applied);
        for request in applied_requests.filter(|request| request.is_executed.guess()) {
            let exists = leases.contains(request.id);
            match request.change {
                LeaseChange::Grant { .. } => is_outdated.insert(request.id, !exists),
                LeaseChange::Revoke => is_outdated.insert(request.id, exists),
                LeaseChange::Checkpoint { .. } => continue,
            };
        }
        let last_unreadable_index = steps
            .unreadable
            .last()
            .and_then(|&at| steps.steps.get(at))
            .map_or(0, |step| step.index);
        for request in requests {
            if request.index > applied || is_outdated.get(&request.id) == Some(&true) {
                // The bucket may be right: an unreadable entry may have undone the request.
                let may_be_undone =
                    request.index < last_unreadable_index && request.index <= applied;
                if request.is_executed != Answer::Yes || may_be_undone {
                    leases.uncertain_ids.insert(request.id);
                }
                leases.apply(request);
            }
        }
        leases
    }

    fn apply(&mut self, request: &LeaseRequest) {
        if !request.is_executed.guess() {
            return;
        }
        let key = request.id.to_be_bytes().to_vec();
        match request.change {
            LeaseChange::Grant { ttl } => {
                self.entries.entry(key).or_insert_with(|| encode_lease(request.id, ttl));
            }
            LeaseChange::Revoke => {
                self.entries.remove(&key);
            }
            LeaseChange::Checkpoint { remaining } => {
                let lease = self.entries.entry(key);
                lease.and_modify(|lease| *lease = with_remaining_ttl(lease, remaining));
            }
        }
    }

    fn contains(&self, id: i64) -> bool {
        self.entries.contains_key(&id.to_be_bytes()[..])
    }

    /// Returns false if a key cannot be attached to the lease `id`; 0 stands for no lease.
    pub fn may_exist(&self, id: i64) -> bool {
        id == 0 || self.is_lost || self.contains(id)
    }

    /// Adds the lease of a live key, if it is missing.
    pub fn require(&mut self, id: i64) {
        if id != 0 && !self.contains(id) {
            self.entries.insert(id.to_be_bytes().to_vec(), encode_lease(id, LOST_TTL));
            self.guessed_leases += 1;
        }
    }

    /// Returns the reasons why the leases are not provably exact.
    pub fn doubts(&self) -> Vec<Unproved> {
        if self.is_lost {
            return vec![Unproved::LostLeases];
        }
        let mut doubts = Vec::new();
        if self.guessed_leases > 0 {
            doubts.push(Unproved::GuessedLeases { leases: self.guessed_leases });
        }
        if !self.uncertain_ids.is_empty() {
            doubts.push(Unproved::UncertainLeases { leases: self.uncertain_ids.len() as u64 });
        }
        doubts
    }
}
