//! Finds the revision that etcd had when the log begins.
//!
//! A condition on a key that the log has written tells its revision, and so does a value that the
//! database still has. Each may be of another write than it seems. What most agree on counts.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::before::Before;
use super::count::Count;
use super::evidence::Evidence;
use crate::etcd::wal::request::{Operation, Put, Request, Side, Transaction};

/// So many revisions that are told are enough.
const ENOUGH: usize = 256;
/// So many entries are looked at for each guess.
const BEGINNING: u64 = 1000;
/// So many of them may not have written, though they were taken to.
const MISSED: i64 = 40;
/// So many guesses are tried.
const TRIES: usize = 60;

/// Finds the revision before the first entry. Returns whether it is certain; `None` if nothing
/// tells it.
pub fn find_start(facts: &Evidence<'_, '_>, before: &mut Before<'_>) -> Option<bool> {
    let range = facts.log.range();
    let (first, _) = range.filter(|&(first, _)| first <= facts.applied)?;
    let entries = i64::try_from(facts.applied - first).unwrap_or(i64::MAX);
    if first == 1 && facts.revision <= entries.saturating_add(2) {
        before.revision = 1;
        let mut count = Count::new(*facts, before);
        count.run(usize::MAX);
        if count.is_exact() {
            return Some(true);
        }
    }
    // Entries that were taken to write, and did not, make a guess too low.
    let guesses = guesses(facts);
    let guesses = guesses.iter().flat_map(|&guess| guess..guess + MISSED);
    let (mut tried, mut best) = (BTreeSet::new(), (0, 0, None));
    let start = Evidence {
        applied: facts.applied.min(first + BEGINNING),
        ..*facts
    };
    let guesses = guesses.filter(|&guess| guess > 1 && tried.insert(guess));
    for guess in guesses.take(TRIES) {
        before.revision = guess;
        let mut count = Count::new(start, before);
        count.run(ENOUGH);
        let (right, all) = count.hits();
        if right > best.0 || best.2.is_none() {
            best = (right, all, Some(guess));
        } else if best.0 * 10 > best.1 * 9 {
            break;
        }
    }
    let (right, all, start) = best;
    before.revision = start?;
    Some(right * 2 >= all)
}

/// What the start can be, likely ones first.
fn guesses(facts: &Evidence<'_, '_>) -> Vec<i64> {
    let mut writes = 0;
    let mut written: HashMap<&[u8], i64> = HashMap::new();
    let mut told: BTreeMap<i64, usize> = BTreeMap::new();
    for (_, request) in facts.requests() {
        if told.values().sum::<usize>() >= ENOUGH {
            break;
        }
        let mut puts = Vec::new();
        let mut tell = |revision: i64| *told.entry(revision).or_default() += 1;
        match &request {
            Request::Put(put) => puts.push(put),
            Request::Transaction(transaction) => {
                for comparison in &transaction.comparisons {
                    if let (0, Side::Modified(asked @ 1..)) = (comparison.result, comparison.with)
                        && let Some(at) = written.get(comparison.keys.key)
                    {
                        tell(asked - at);
                    }
                }
                collect(transaction, &mut puts);
            }
            Request::Delete(_) | Request::Revoke(_) => {}
            _ => continue,
        }
        writes += 1;
        for put in puts {
            written.insert(put.key, writes);
            let stored = facts.find(put.key).filter(|kv| kv.value == put.value);
            if let Some(stored) = stored {
                tell(stored.mod_revision - writes);
            }
        }
    }
    let mut told: Vec<_> = told.into_iter().collect();
    told.sort_by_key(|&(_, count)| std::cmp::Reverse(count));
    let mut guesses: Vec<_> = told.into_iter().take(3).map(|(start, _)| start).collect();
    guesses.push(facts.revision - writes);
    guesses
}

fn collect<'t, 'a>(transaction: &'t Transaction<'a>, puts: &mut Vec<&'t Put<'a>>) {
    for operation in transaction.success.iter().chain(&transaction.failure) {
        match operation {
            Operation::Put(put) => puts.push(put),
            Operation::Transaction(nested) => collect(nested, puts),
            Operation::Read(_) | Operation::Delete(_) => {}
        }
    }
}
