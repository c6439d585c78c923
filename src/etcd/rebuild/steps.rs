//! The requests of a WAL that can change keys, and the revisions that records pin them to.
//!
//! A WAL entry does not say which revision it created. But a record whose key and value only one
//! request has put was created by that request: an *anchor*.

use std::collections::HashMap;

use super::scan::PageRecord;
use crate::etcd::wal::entry::EntryData;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::{Operation, Put, Request};

/// A request that can change keys, leases or alarms.
pub struct Step<'a> {
    /// The raft index.
    pub index: u64,
    /// The encoded `InternalRaftRequest`.
    pub encoded: &'a [u8],
    /// The number of unreadable entries just before this one.
    pub lost_before: i64,
    /// The number of earlier entries that can have created a revision, lost ones included.
    pub position: i64,
}

/// A step that is known to have created a revision.
#[derive(Debug, Clone, Copy)]
pub struct Anchor {
    pub step: usize,
    pub revision: i64,
    /// The put is not in the `failure` branch of a Txn.
    pub has_succeeded: bool,
}

/// A put: its value if that is known, its step, and true unless it is in a `failure` branch.
type Attempt<'a> = (Option<&'a [u8]>, usize, bool);

/// The steps of a WAL.
#[derive(Default)]
pub struct Steps<'a> {
    pub steps: Vec<Step<'a>>,
    /// The revision of the last compaction that was requested.
    pub compacted: i64,
    /// The WAL changes alarms or permissions, so etcd may have refused any request.
    pub has_refusals: bool,
    /// The WAL changes users, roles or the authentication setting.
    pub changes_auth: bool,
    /// The number of unreadable entries after the last step.
    pub lost_at_end: i64,
    /// The puts of each key.
    puts: HashMap<&'a [u8], Vec<Attempt<'a>>>,
}

impl<'a> Steps<'a> {
    /// Reads the entries of all runs, up to the index `last`.
    pub fn read(wal: &Wal<'a>, last: u64) -> Steps<'a> {
        let mut all = Steps::default();
        let (mut previous, mut position) = (None, 0i64);
        // Entries before a snapshot from the leader may never have been committed.
        let superseded = wal.superseded_after(0).map_or(0, |_| wal.snapshot);
        let entries = wal
            .all_entries()
            .skip_while(|entry| entry.index <= superseded);
        for entry in entries.take_while(|entry| entry.index <= last) {
            let missing = previous.map_or(0, |previous: u64| entry.index - previous - 1);
            all.lost_at_end += missing.min(u32::MAX.into()) as i64;
            previous = Some(entry.index);
            let EntryData::Request(encoded) = entry.content else {
                continue;
            };
            let Some(can_write) = all.note(encoded) else {
                continue;
            };
            let lost_before = std::mem::take(&mut all.lost_at_end);
            position += lost_before;
            all.steps.push(Step {
                index: entry.index,
                encoded,
                lost_before,
                position,
            });
            position += i64::from(can_write);
        }
        all
    }

    /// Notes the next request. Returns `None` if it is no step, and true if it can write.
    fn note(&mut self, encoded: &'a [u8]) -> Option<bool> {
        match Request::read(encoded) {
            Ok(Request::Put(put)) => self.add_puts(&[Operation::Put(put)], true),
            Ok(Request::Transaction(txn)) => {
                self.add_puts(&txn.success, true);
                self.add_puts(&txn.failure, false);
            }
            Ok(Request::Delete(_) | Request::Revoke(_)) => {}
            Ok(Request::Grant { .. }) => return Some(false),
            Ok(request @ (Request::Alarm { .. } | Request::Auth(_))) => {
                self.has_refusals = true;
                self.changes_auth |= matches!(request, Request::Auth(_));
                return Some(false);
            }
            Ok(Request::Compact(revision)) => {
                self.compacted = self.compacted.max(revision);
                return None;
            }
            Ok(Request::Other(_)) | Err(_) => {
                self.lost_at_end += 1;
                return None;
            }
            Ok(_) => return None,
        }
        Some(true)
    }

    fn add_puts(&mut self, operations: &[Operation<'a>], has_succeeded: bool) {
        let step = self.steps.len();
        let mut add = |put: &Put<'a>, is_known: bool| {
            let value = (is_known && !put.ignore_value).then_some(put.value);
            let puts = self.puts.entry(put.key).or_default();
            puts.push((value, step, has_succeeded));
        };
        for operation in operations {
            match operation {
                Operation::Put(put) => add(put, true),
                Operation::Transaction(nested) => nested.visit(&mut |inner| {
                    if let Operation::Put(put) = inner {
                        add(put, false);
                    }
                }),
                _ => {}
            }
        }
    }

    /// Iterates over the values that requests put to `key`.
    pub fn values(&self, key: &[u8]) -> impl Iterator<Item = &'a [u8]> + '_ {
        let puts = self.puts.get(key).into_iter().flatten();
        puts.filter_map(|&(value, ..)| value)
    }

    /// Finds the anchors, in step order. Returns the positions in `records` of the puts that no
    /// request explains, too.
    pub fn anchors(&mut self, records: &[PageRecord<'a>]) -> (Vec<Anchor>, Vec<usize>) {
        self.puts.values_mut().for_each(|puts| puts.sort_unstable());
        let (mut anchors, mut unexplained) = (HashMap::new(), Vec::new());
        for (at, PageRecord { record, .. }) in records.iter().enumerate() {
            if record.key.is_tombstone {
                continue;
            }
            let puts = self.puts.get(record.kv.key).map_or(&[][..], Vec::as_slice);
            let value = Some(record.kv.value);
            let first = puts.partition_point(|put| put.0 < value);
            let mut same = puts.iter().skip(first).take_while(|put| put.0 == value);
            match (same.next(), same.next()) {
                _ if puts.first().is_some_and(|put| put.0.is_none()) => {}
                (None, _) => unexplained.push(at),
                // Of several records with that value, the earlier ones are older than the WAL.
                (Some(&(_, step, has_succeeded)), None) => {
                    let revision = record.key.revision.main;
                    anchors.insert(
                        step,
                        Anchor {
                            step,
                            revision,
                            has_succeeded,
                        },
                    );
                }
                (Some(_), Some(_)) => {}
            }
        }
        let mut anchors: Vec<_> = anchors.into_values().collect();
        anchors.sort_unstable_by_key(|anchor| anchor.step);
        // A request that failed can have the value of an older record. Revisions rise with the
        // steps, and by at most one in each, which rules such anchors out.
        let anchors = longest_rising(anchors, |anchor| (anchor.revision, 0));
        let position =
            |anchor: &Anchor| self.steps.get(anchor.step).map_or(0, |step| step.position);
        let idle = |anchor: &Anchor| {
            (
                position(anchor).saturating_sub(anchor.revision),
                anchor.step,
            )
        };
        (longest_rising(anchors, idle), unexplained)
    }
}

/// Returns the longest subsequence of `items` whose keys rise strictly.
fn longest_rising<T: Copy>(items: Vec<T>, key: impl Fn(&T) -> (i64, usize)) -> Vec<T> {
    // The last item of the best subsequence of each length, and the predecessor of each item.
    let (mut ends, mut before): (Vec<usize>, Vec<Option<usize>>) = (Vec::new(), Vec::new());
    for (at, item) in items.iter().enumerate() {
        let length = ends.partition_point(|&end| key(&items[end]) < key(item));
        before.push(length.checked_sub(1).map(|shorter| ends[shorter]));
        match ends.get_mut(length) {
            Some(end) => *end = at,
            None => ends.push(at),
        }
    }
    let chain = std::iter::successors(ends.last().copied(), |&at| before[at]);
    let mut chain: Vec<_> = chain.map(|at| items[at]).collect();
    chain.reverse();
    chain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outliers_are_dropped_from_a_rising_sequence() {
        let rising = longest_rising(vec![5, 6, 1, 7, 7, 90, 8, 9], |&number| (number, 0));
        assert_eq!(rising, [5, 6, 7, 8, 9]);
    }
}
