//! Page accounting during a check: which pages are used, which twice, and by which bucket.

use super::report::{Kind, MAX_NAME_BYTES, Place, Severity, path_bytes};
use super::walk::{BucketFrame, Walker};

impl Walker<'_, '_> {
    /// Marks a page as used. Returns `false` if it was already marked.
    pub(super) fn claim(&mut self, pgid: u64) -> bool {
        if !self.context.reached_pages.insert(pgid) {
            return false;
        }
        if self.context.free_pages.contains(pgid) {
            self.report(Kind::FreelistLive, pgid, || {
                format!(
                    "page {pgid} is in use and the freelist lists it as free: bbolt's next write \
                     may destroy it"
                )
            });
        }
        if self.context.freelist_run.contains(&pgid) {
            self.report(Kind::FreelistLive, pgid, || {
                format!("page {pgid} is also used by the freelist: bbolt's next write frees it")
            });
        }
        if !self.wanted.is_empty()
            && self.wanted_bytes < MAX_NAME_BYTES
            && self.wanted.contains_key(&pgid)
        {
            let place = self.place();
            if let Place::Bucket(path) = &place {
                self.wanted_bytes += path_bytes(path);
            }
            self.wanted.insert(pgid, Some(place));
        }
        true
    }

    /// Reports that the run starting at `pgid` was reached twice.
    pub(super) fn report_second_visit(&mut self, pgid: u64) {
        // Searching a deep stack for each of many findings would take too long.
        let is_cycle = !self.findings.is_full(Severity::Error)
            && self.stack.iter().any(|f| f.page.pgid() == pgid);
        if is_cycle {
            self.report(Kind::Cycle, pgid, || {
                format!(
                    "page {pgid} leads back to itself; the keys that belong here cannot be read"
                )
            });
        } else {
            self.report_shared(pgid, pgid);
        }
    }

    /// Reports that `page`, which is part of the run that starts at `pgid`, has two users.
    pub(super) fn report_shared(&mut self, page: u64, pgid: u64) {
        self.report(Kind::Shared, page, || {
            if page == pgid {
                format!("page {page} is used in two places")
            } else {
                format!("page {page} is used in two places, here by the run that starts at {pgid}")
            }
        });
    }

    /// Records that the current leaf page is at `level`, and reports uneven depth.
    pub(super) fn record_leaf_level(&mut self, pgid: u64, level: u32) {
        let Some(bucket) = self.buckets.last_mut() else {
            return;
        };
        let first = match bucket.leaf_level {
            Some(first) => first,
            // An earlier task of this thread may have met a leaf of the same bucket.
            None if bucket.split => *self.leaf_levels.entry(bucket.root).or_insert(level),
            None => level,
        };
        bucket.leaf_level = Some(first);
        if first != level && !bucket.uneven {
            bucket.uneven = true;
            self.report(Kind::UnevenDepth, pgid, || {
                format!(
                    "leaf page {pgid} is at level {level}, others are at {first}: bbolt can read \
                     it, its next write may lose keys"
                )
            });
        }
    }

    /// Adds a finding about the current bucket.
    pub(super) fn report(&mut self, kind: Kind, pgid: u64, text: impl FnOnce() -> String) {
        let buckets = &self.buckets;
        self.findings
            .add(kind, || (bucket_place(buckets), Some(pgid), text()));
    }

    fn place(&self) -> Place {
        bucket_place(&self.buckets)
    }

    pub(super) fn is_in_root(&self) -> bool {
        self.buckets.last().is_some_and(|bucket| bucket.depth == 0)
    }
}

/// Returns the path of the innermost bucket. Names are truncated if they would take far more memory
/// than is ever shown of them.
fn bucket_place(buckets: &[BucketFrame<'_>]) -> Place {
    /// Bytes that are kept of each name.
    const MAX_NAME: usize = 64 << 10;
    /// Bytes of a path after which only `SHORT_NAME` bytes of each further name are kept.
    const MAX_PATH: usize = 1 << 20;
    const SHORT_NAME: usize = 64;
    let mut path = Vec::with_capacity(buckets.len());
    let mut path_bytes = 0;
    // The first bucket is the root bucket, which has no name.
    for bucket in buckets.iter().skip(1) {
        let limit = if path_bytes < MAX_PATH {
            MAX_NAME
        } else {
            SHORT_NAME
        };
        let name = bucket.name.get(..limit).unwrap_or(bucket.name);
        path_bytes += name.len();
        path.push(name.to_vec());
    }
    Place::Bucket(path)
}
