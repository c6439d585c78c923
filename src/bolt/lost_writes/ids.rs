//! Finds holes in buckets whose keys are consecutive IDs, such as the entries of a raft log.

use crate::bolt::salvage::Path;
use crate::bolt::snapshot::{Bucket, Snapshot};

/// A bucket counts as consecutive if it has at least this many IDs for each hole.
const IDS_PER_HOLE: u64 = 8;
/// Maximum nesting depth that is searched.
const MAX_DEPTH: usize = 8;

/// The holes in the IDs of one bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdGap {
    /// The path of the bucket.
    pub bucket: Path,
    /// The first hole.
    pub first: std::ops::RangeInclusive<u64>,
    /// Number of holes.
    pub holes: u64,
    /// Number of missing IDs in all holes.
    pub missing: u64,
}

/// Returns the buckets of the undamaged `state` whose keys are 64-bit big-endian IDs that are
/// consecutive except for a few holes. The top-level bucket `skipped` is left out.
pub fn id_gaps(state: &Snapshot, skipped: &[u8]) -> Vec<IdGap> {
    let mut gaps = Vec::new();
    let mut pending = vec![(Path::new(), state.root())];
    while let Some((path, bucket)) = pending.pop() {
        if let Some(gap) = find_gap(&bucket, &path) {
            gaps.push(gap);
        }
        if path.len() == MAX_DEPTH {
            continue;
        }
        for element in bucket
            .iter()
            .flatten()
            .filter(|element| element.is_bucket())
        {
            let is_skipped = path.is_empty() && element.key == skipped;
            if !is_skipped && let Ok(below) = bucket.sub_bucket(&element) {
                pending.push(([&path[..], &[element.key.to_vec()]].concat(), below));
            }
        }
    }
    gaps.sort_by(|a, b| a.bucket.cmp(&b.bucket));
    gaps
}

/// Returns the holes of `bucket`; `None` if it has none or too many, or a key that is no ID.
fn find_gap(bucket: &Bucket<'_>, path: &Path) -> Option<IdGap> {
    let mut found = None;
    let mut previous: Option<u64> = None;
    let mut ids = 0;
    for element in bucket
        .iter()
        .flatten()
        .filter(|element| !element.is_bucket())
    {
        let id = u64::from_be_bytes(element.key.try_into().ok()?);
        let expected = previous.map_or(id, |previous| previous.saturating_add(1));
        if id > expected {
            let gap = found.get_or_insert_with(|| IdGap {
                bucket: path.clone(),
                first: expected..=id - 1,
                holes: 0,
                missing: 0,
            });
            gap.holes += 1;
            gap.missing += id - expected;
        }
        previous = Some(id);
        ids += 1;
    }
    found.filter(|gap| gap.holes * IDS_PER_HOLE <= ids)
}
