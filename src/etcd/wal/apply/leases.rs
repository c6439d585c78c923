//! Bucket `lease` during a replay. A value is a `leasepb.Lease`.

use crate::bolt::Snapshot;
use crate::etcd::buckets::LEASE_BUCKET;
use crate::etcd::proto::lease::{ID, REMAINING_TTL, TTL};
use crate::etcd::wal::buckets::Buckets;
use crate::value::codec::protobuf::{Fields, put_number};

/// etcd's shortest TTL in seconds, with the default election timeout.
const MIN_TTL: i64 = 2;
/// etcd's longest TTL in seconds.
const MAX_TTL: i64 = 9_000_000_000;

pub fn exists(id: i64, base: &Snapshot, buckets: &Buckets) -> bool {
    buckets.get(base, LEASE_BUCKET, &id.to_be_bytes()).is_some()
}

/// Returns true if etcd accepts a grant with these arguments, unless the lease exists.
pub fn is_valid_grant(id: i64, ttl: i64) -> bool {
    id != 0 && ttl <= MAX_TTL
}

/// Encodes the lease that a grant creates.
pub fn encode_lease(id: i64, ttl: i64) -> Vec<u8> {
    let mut lease = Vec::new();
    put_number(&mut lease, ID, id.cast_unsigned());
    put_number(&mut lease, TTL, ttl.max(MIN_TTL).cast_unsigned());
    lease
}

/// Returns the encoded lease `stored` after a checkpoint. A renewal resets `remaining` to 0.
pub fn with_remaining_ttl(stored: &[u8], remaining: i64) -> Vec<u8> {
    let mut lease: Vec<u8> = Fields::new(stored)
        .flatten()
        .filter(|field| field.number != REMAINING_TTL)
        .flat_map(|field| field.raw)
        .copied()
        .collect();
    if remaining != 0 {
        put_number(&mut lease, REMAINING_TTL, remaining.cast_unsigned());
    }
    lease
}

/// Creates a lease. Returns false if etcd refuses it.
pub fn grant(id: i64, ttl: i64, base: &Snapshot, buckets: &mut Buckets) -> bool {
    if !is_valid_grant(id, ttl) || exists(id, base, buckets) {
        return false;
    }
    buckets.set(LEASE_BUCKET, &id.to_be_bytes(), Some(encode_lease(id, ttl)));
    true
}

/// Stores the remaining TTL of a lease, if the lease exists.
///
/// Without `--experimental-enable-lease-checkpoint-persist`, etcd 3.4 and 3.5 keep a checkpoint in
/// the WAL alone. The result of a replay gets a new WAL, so the checkpoint is always stored.
pub fn checkpoint(id: i64, remaining: i64, base: &Snapshot, buckets: &mut Buckets) {
    let Some(stored) = buckets.get(base, LEASE_BUCKET, &id.to_be_bytes()) else {
        return;
    };
    let lease = with_remaining_ttl(stored, remaining);
    buckets.set(LEASE_BUCKET, &id.to_be_bytes(), Some(lease));
}
