//! What of a request is certain, if not all is known of the keys before it.

use std::collections::HashSet;

use super::before::Before;
use crate::etcd::wal::keys::Keys;
use crate::etcd::wal::request::{Comparison, Operation, Put, Request, Side, Span, Transaction};

/// What is open about a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Doubt {
    /// Nothing.
    None,
    /// Whether it has written. What, is known.
    Whether,
    /// What it has written.
    What,
}

/// What is known of the keys while the log is applied.
#[derive(Clone, Copy)]
pub struct Known<'v, 'a> {
    /// What they were.
    pub before: &'v Before<'a>,
    /// What they are.
    pub keys: &'v Keys<'a>,
    /// Those that the log has changed.
    pub changed: &'v HashSet<&'a [u8]>,
    /// Those of which it is open what they are.
    pub unsure: &'v HashSet<&'a [u8]>,
}

impl<'a> Known<'_, 'a> {
    /// What is open about a request.
    pub fn doubt(&self, request: &Request<'a>) -> Doubt {
        match request {
            _ if self.before.is_new() => Doubt::None,
            Request::Put(put) => self.doubt_put(put),
            Request::Delete(span) => self.doubt_deletion(span),
            Request::Transaction(transaction) => self.doubt_transaction(transaction),
            _ => Doubt::None,
        }
    }

    /// What is to be kept of a key must be there.
    fn doubt_put(&self, put: &Put<'a>) -> Doubt {
        match (put.keeps_value || put.keeps_lease) && !self.knows(put.key) {
            true => Doubt::What,
            false => Doubt::None,
        }
    }

    fn doubt_deletion(&self, span: &Span<'a>) -> Doubt {
        match span.end {
            [] if self.knows(span.key) => Doubt::None,
            [] => Doubt::Whether,
            _ => Doubt::What,
        }
    }

    fn doubt_transaction(&self, transaction: &Transaction<'a>) -> Doubt {
        let (success, failure) = (&transaction.success, &transaction.failure);
        let doubts = success
            .iter()
            .chain(failure)
            .map(|operation| match operation {
                Operation::Delete(span) => self.doubt_deletion(span),
                Operation::Transaction(nested) => self.doubt_transaction(nested),
                Operation::Put(_) | Operation::Read(_) => Doubt::None,
            });
        let operations = doubts.max().unwrap_or(Doubt::None);
        let is_decided = transaction.comparisons.iter().all(|one| self.decides(one));
        let only_reads = |operations: &[Operation<'_>]| {
            let mut operations = operations.iter();
            operations.all(|operation| matches!(operation, Operation::Read(_)))
        };
        match (only_reads(success), only_reads(failure)) {
            (true, true) => Doubt::None,
            _ if is_decided && operations == Doubt::None => Doubt::None,
            // A single deletion comes to nothing, too, if there is no such key.
            (true, _) if failure.len() == 1 => operations.max(Doubt::Whether),
            (_, true) if success.len() == 1 => operations.max(Doubt::Whether),
            (true, _) | (_, true) if operations == Doubt::None => Doubt::Whether,
            _ => Doubt::What,
        }
    }

    /// Whether all is known of a key.
    pub fn knows(&self, key: &[u8]) -> bool {
        let is_older = || !self.before.is_open(key);
        !self.unsure.contains(key) && (self.changed.contains(key) || is_older())
    }

    /// Whether it is known how a comparison comes out.
    pub fn decides(&self, comparison: &Comparison<'a>) -> bool {
        let key = comparison.keys.key;
        let asks_if_there = matches!(
            (comparison.result, comparison.with),
            (0, Side::Modified(0) | Side::Created(0) | Side::Version(0))
        );
        let was_there = || !self.unsure.contains(key) && self.before.was_there(key);
        comparison.keys.end.is_empty() && (self.knows(key) || asks_if_there && was_there())
    }

    /// The keys that the request may have changed.
    pub fn touches(&self, request: &Request<'a>) -> Vec<&'a [u8]> {
        let mut keys = Vec::new();
        match request {
            Request::Put(put) => keys.push(put.key),
            Request::Delete(span) => self.add_touched(&[Operation::Delete(*span)], &mut keys),
            Request::Transaction(transaction) => {
                self.add_touched(&transaction.success, &mut keys);
                self.add_touched(&transaction.failure, &mut keys);
            }
            _ => {}
        }
        keys
    }

    fn add_touched(&self, operations: &[Operation<'a>], keys: &mut Vec<&'a [u8]>) {
        for operation in operations {
            match operation {
                Operation::Put(put) => keys.push(put.key),
                Operation::Delete(span) => {
                    keys.extend(self.keys.range(*span).map(|kv| kv.key));
                }
                Operation::Transaction(nested) => {
                    self.add_touched(&nested.success, keys);
                    self.add_touched(&nested.failure, keys);
                }
                Operation::Read(_) => {}
            }
        }
    }
}
