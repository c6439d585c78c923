//! The writes in WAL entries that cannot be replayed, usually because entries before them are lost.
//! Their outcome depends on the lost state, so each is only a write that a client has requested.

use crate::etcd::wal::entry::{EntryData, RaftEntry};
use crate::etcd::wal::request::{KeyRange, Operation, Request};

/// A put or a deletion that a WAL entry requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestedWrite<'a> {
    /// The raft index of the entry.
    pub index: u64,
    /// The key, or the range of a deletion.
    pub keys: KeyRange<'a>,
    /// The value; `None` for a deletion.
    pub value: Option<&'a [u8]>,
}

/// Returns the writes that `entries` request, in order. A Txn contributes both of its branches.
pub fn requested_writes<'a>(
    entries: impl Iterator<Item = RaftEntry<'a>>,
) -> Vec<RequestedWrite<'a>> {
    let mut writes = Vec::new();
    for RaftEntry { index, content, .. } in entries {
        let mut add = |operation: &Operation<'a>| {
            let (keys, value) = match *operation {
                // With `ignore_value`, a put changes only the lease.
                Operation::Put(put) if !put.ignore_value => {
                    (KeyRange::one(put.key), Some(put.value))
                }
                Operation::Delete(keys) => (keys, None),
                _ => return,
            };
            writes.push(RequestedWrite { index, keys, value });
        };
        let EntryData::Request(data) = content else {
            continue;
        };
        match Request::read(data) {
            Ok(Request::Put(put)) => add(&Operation::Put(put)),
            Ok(Request::Delete(keys)) => add(&Operation::Delete(keys)),
            Ok(Request::Transaction(txn)) => txn.visit(&mut add),
            _ => {}
        }
    }
    writes
}
