//! Finds the writes that `etcd --force-new-cluster` has dropped.
//!
//! A forced start cuts off the entries after the last committed index that was synced. etcd may have
//! acknowledged them, and their bytes stay in the WAL. Compaction can remove the record of a write,
//! so each write is compared with the live keys: it is dropped if they do not show its effect, and
//! no later request explains that.
//!
//! A repair names a dropped write and exits with 1, although the directory is sound. If the
//! database had already applied the cut entries, a repair keeps them and all later writes. If
//! boltfs cannot tell whether it had, the repair exits with 1.

use std::collections::{HashMap, HashSet};

use super::audit::LiveKeys;
use crate::bolt::Snapshot;
use crate::datadir::unproved_end::describe_range;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::{KeyRange, Put};
use crate::etcd::wal::requested_writes::Write;
use crate::host::text::visible;

/// Describes each write that a forced start has cut from `wal`, and that `state` lacks: "put /key".
pub fn dropped_writes(wal: &Wal<'_>, state: &Snapshot) -> Vec<String> {
    let entries = wal.forced_cuts().iter().filter_map(|&cut| wal.entries_of(cut)).flatten();
    let cut: Vec<_> = entries.filter_map(Write::of).collect();
    let Some(first) = cut.first().map(|write| write.index) else {
        return Vec::new();
    };
    let Ok(live) = LiveKeys::read(state) else {
        return Vec::new();
    };
    let mut later = LaterWrites::default();
    let kept = wal.all_entries().filter(|entry| entry.index >= first).filter_map(Write::of);
    kept.for_each(|write| later.add(&write));
    let mut dropped = Vec::new();
    for write in cut.iter().rev() {
        dropped.extend(later.missing_effect(write, &live));
        later.add(write);
    }
    dropped.reverse();
    dropped
}

/// The requests after a write.
#[derive(Default)]
struct LaterWrites<'a> {
    puts: HashMap<&'a [u8], Vec<Put<'a>>>,
    deletions: Vec<KeyRange<'a>>,
    revoked_leases: HashSet<i64>,
}

impl<'a> LaterWrites<'a> {
    fn add(&mut self, write: &Write<'a>) {
        for put in &write.puts {
            self.puts.entry(put.key).or_default().push(*put);
        }
        self.deletions.extend(&write.deletions);
        self.revoked_leases.extend(write.revoked_lease);
    }

    /// Describes the first effect of `write` that `live` lacks. A lease that was not revoked expires.
    fn missing_effect(&self, write: &Write<'_>, live: &LiveKeys<'_>) -> Option<String> {
        let value_of = |key| live.by_key().get(key).map(|kv| kv.value);
        let later_puts = |key| self.puts.get(key).into_iter().flatten();
        // A transaction runs only one of its branches.
        if write.puts.iter().any(|put| value_of(put.key) == Some(put.value)) {
            return None;
        }
        for put in write.puts.iter().filter(|put| !put.ignore_value) {
            let is_replaced = match value_of(put.key) {
                Some(value) => later_puts(put.key).any(|later| later.value == value),
                None => {
                    let mut leases = later_puts(put.key).map(|it| it.lease).chain([put.lease]);
                    leases.any(|lease| self.revoked_leases.contains(&lease))
                        || self.deletions.iter().any(|range| range.contains(put.key))
                }
            };
            if !is_replaced {
                return Some(format!("put {}", visible::key(put.key)));
            }
        }
        let has_survivor = |range: &&KeyRange<'_>| {
            live.by_key().keys().any(|key| range.contains(key) && !self.puts.contains_key(key))
        };
        let range = write.deletions.iter().find(has_survivor)?;
        Some(format!("delete {}", describe_range(range)))
    }
}
