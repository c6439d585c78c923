//! Whether a log goes on where a database ends. The numbers of entries begin anew in a cluster that
//! is restored, so they alone do not tell.

use super::entry::Content;
use super::read::Wal;
use super::request::{Operation, Request, Transaction};
use crate::bolt::Snapshot;
use crate::etcd::index::Index;
use crate::etcd::record::KeyValue;

/// Returns false if the log is of another history than the database, which ends at the entry with
/// the index `applied`: what was put last of all that is live must be in one of the entries up to
/// there.
pub fn goes_on(base: &Snapshot, index: &Index, log: &Wal<'_>, applied: u64) -> bool {
    let Some((first, last)) = log.range().filter(|&(first, _)| first <= applied) else {
        return true; // It begins later.
    };
    let Some(newest) = index.iter(base).max_by_key(|kv| kv.mod_revision) else {
        return true;
    };
    let mut entries = (first..=applied.min(last)).rev();
    entries.any(|index| {
        let Some(Content::Request(data)) = log.entry(index).map(|entry| entry.content) else {
            return false;
        };
        match Request::read(data) {
            Ok(Request::Put(put)) => is_put(&Operation::Put(put), &newest),
            Ok(Request::Transaction(transaction)) => puts(&transaction, &newest),
            _ => false,
        }
    })
}

fn puts(transaction: &Transaction<'_>, kv: &KeyValue<'_>) -> bool {
    let mut all = transaction.success.iter().chain(&transaction.failure);
    all.any(|operation| is_put(operation, kv))
}

fn is_put(operation: &Operation<'_>, kv: &KeyValue<'_>) -> bool {
    match operation {
        Operation::Put(put) => put.key == kv.key && (put.keeps_value || put.value == kv.value),
        Operation::Transaction(nested) => puts(nested, kv),
        Operation::Read(_) | Operation::Delete(_) => false,
    }
}
