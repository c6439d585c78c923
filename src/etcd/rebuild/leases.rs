//! Bucket `lease` of a state that is joined from pages. The bucket that the pages show may be lost,
//! or be an earlier version of itself.

use super::join::Join;
use super::root::{Entries, LEASE_BUCKET, SmallBuckets};
use super::unproved::{LOST_TTL, Unproved};
use crate::codec::protobuf::put_number;

/// The leases of the new database.
pub struct Leases<'b> {
    entries: &'b mut Entries,
    /// The bucket was lost, and the WAL does not begin with the cluster.
    is_lost: bool,
    /// The number of leases that were added without proof.
    guessed: u64,
}

impl<'b> Leases<'b> {
    /// Applies the last grant or revocation of each lease in the WAL. `starts_empty` is true if the
    /// WAL begins with the cluster.
    pub fn update(buckets: &'b mut SmallBuckets, join: &Join<'_, '_>, starts_empty: bool) -> Self {
        let is_lost = !buckets.0.contains_key(LEASE_BUCKET) && !starts_empty;
        let applied = buckets.consistent_index();
        let mut leases = Leases {
            entries: buckets.0.entry(LEASE_BUCKET.to_vec()).or_default(),
            is_lost,
            guessed: 0,
        };
        for (&id, &state) in &join.leases {
            match state {
                Some((index, ttl)) => {
                    // The bucket should have the lease, unless the grant failed or was revoked.
                    let is_doubtful = index <= applied && index < join.certain_from;
                    leases.guessed += u64::from(leases.add(id, ttl) && is_doubtful);
                }
                None => drop(leases.entries.remove(&id.to_be_bytes()[..])),
            }
        }
        leases
    }

    /// Returns false if a key cannot be attached to the lease `id`; 0 stands for no lease.
    pub fn may_exist(&self, id: i64) -> bool {
        id == 0 || self.is_lost || self.entries.contains_key(&id.to_be_bytes()[..])
    }

    /// Adds the lease of a live key, if it is missing.
    pub fn require(&mut self, id: i64) {
        self.guessed += u64::from(id != 0 && self.add(id, LOST_TTL));
    }

    /// Returns the reason why the leases are not provably exact.
    pub fn doubt(&self) -> Option<Unproved> {
        if self.is_lost {
            return Some(Unproved::LostLeases);
        }
        let leases = self.guessed;
        (leases > 0).then_some(Unproved::GuessedLeases { leases })
    }

    /// Adds a `leasepb.Lease`. Returns false if the lease exists.
    fn add(&mut self, id: i64, ttl: i64) -> bool {
        let key = id.to_be_bytes().to_vec();
        let is_new = !self.entries.contains_key(&key);
        if is_new {
            let mut lease = Vec::new();
            put_number(&mut lease, 1, id.cast_unsigned());
            put_number(&mut lease, 2, ttl.cast_unsigned());
            self.entries.insert(key, lease);
        }
        is_new
    }
}
