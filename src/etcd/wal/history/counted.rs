//! What was found out about the revisions of a log.

use std::ops::RangeInclusive;

use super::evidence::Evidence;
use crate::etcd::record::{KeyValue, RecordKey, Revision};
use crate::etcd::wal::request::{Operation, Put, Request, Span, Transaction};

type Record<'a> = (RecordKey, KeyValue<'a>);

/// What was counted.
pub struct Counted<'a> {
    /// The records, in the order of revisions.
    pub records: Vec<Record<'a>>,
    /// Revisions of which it is open what made them, in order.
    pub unclear: Vec<RangeInclusive<i64>>,
    /// Keys that may have been changed at an unclear revision.
    pub touched: Vec<(&'a [u8], i64)>,
}

impl<'a> Counted<'a> {
    /// What was asked for, where it cannot be found out what of it was done: revisions are spread
    /// between the first one and the last, and all are unclear.
    pub fn attempts(facts: &Evidence<'a, '_>, first: i64) -> Counted<'a> {
        let last = facts.index.revision();
        let (from, to) = facts.log.range().unwrap_or_default();
        let between = (last - first - 2).max(0) as f64;
        let records = facts.requests().flat_map(|(index, request)| {
            let part = (index - from) as f64 / (to - from).max(1) as f64;
            attempted(request, first + 1 + (between * part) as i64)
        });
        Counted {
            records: records.collect(),
            unclear: vec![first..=last],
            touched: Vec::new(),
        }
    }
}

/// The records of a request that has written something, and made the revision `main`.
pub fn attempted<'a>(request: Request<'a>, main: i64) -> Vec<Record<'a>> {
    let writes = |operation: &Operation<'_>| !matches!(operation, Operation::Read(_));
    let operations = match request {
        Request::Put(put) => vec![Operation::Put(put)],
        Request::Delete(span) => vec![Operation::Delete(span)],
        Request::Transaction(Transaction {
            success, failure, ..
        }) => match success.iter().any(writes) {
            true => success,
            false => failure,
        },
        _ => Vec::new(),
    };
    let changes = operations.iter().filter_map(|operation| match *operation {
        Operation::Put(Put {
            key, value, lease, ..
        }) => Some(KeyValue {
            key,
            create_revision: main,
            mod_revision: main,
            version: 1,
            value,
            lease,
        }),
        Operation::Delete(Span { key, end: [] }) => Some(KeyValue::tombstone(key)),
        Operation::Delete(_) | Operation::Read(_) | Operation::Transaction(_) => None,
    });
    let record = |(sub, kv): (i64, KeyValue<'a>)| {
        let key = RecordKey {
            revision: Revision { main, sub },
            is_tombstone: kv.mod_revision == 0,
        };
        (key, kv)
    };
    (0..).zip(changes).map(record).collect()
}
