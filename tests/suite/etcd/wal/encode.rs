//! The protobuf encoding of raft entries and etcd's requests, for tests that write a WAL.
//!
//! The field numbers are those of etcd's `raft.proto`, `raft_internal.proto` and `rpc.proto`.

use boltfs::etcd::wal::entry::{EntryData, RaftEntry};
use boltfs::etcd::wal::request::{Compare, CompareTarget, KeyRange, Operation, Put, Request, Txn};
use boltfs::value::codec::protobuf::{put_bytes, put_number};

pub use super::proto::encode_numbers as numbers;
use super::proto::{compare, delete_range, entry, put, request_op, txn};

/// The field numbers of `InternalRaftRequest`.
pub mod request_field {
    pub use crate::etcd::wal::proto::raft_request::*;

    pub const LEASE_CHECKPOINT: u32 = 11;
    pub const HEADER: u32 = 100;
    pub const AUTH_ENABLE: u32 = 1000;
    pub const AUTH_DISABLE: u32 = 1011;
    pub const CLUSTER_VERSION_SET: u32 = 1300;
}

/// Lease IDs from this one on are encoded as if etcd had generated them.
pub const FIRST_GENERATED_LEASE: i64 = 1 << 40;

pub fn bytes_field(field: u32, bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_bytes(&mut out, field, bytes);
    out
}

fn number_field(field: u32, number: i64) -> Vec<u8> {
    let mut out = Vec::new();
    put_number(&mut out, field, number as u64);
    out
}

pub fn entry(entry: &RaftEntry<'_>) -> Vec<u8> {
    const TYPE_NORMAL: u64 = 0;
    const TYPE_CONF_CHANGE: u64 = 1;
    let (entry_type, data) = match entry.content {
        EntryData::Request(data) => (TYPE_NORMAL, data),
        EntryData::ConfChange(data) => (TYPE_CONF_CHANGE, data),
    };
    let mut message = numbers(&[entry_type, entry.term, entry.index]);
    put_bytes(&mut message, entry::DATA, data);
    message
}

/// Encodes one of the requests that the clients of the model send.
pub fn request(request: &Request<'_>) -> Vec<u8> {
    match *request {
        Request::Put(put) => bytes_field(request_field::PUT, &put_request(put)),
        Request::Delete(range) => bytes_field(request_field::DELETE_RANGE, &delete_request(range)),
        Request::Transaction(ref txn) => bytes_field(request_field::TXN, &txn_request(txn)),
        Request::Grant { id, ttl } => lease_grant(id, ttl),
        Request::Revoke(id) => bytes_field(request_field::LEASE_REVOKE, &numbers(&[id as u64])),
        Request::Alarm { on, member, kind } => {
            const ACTIVATE: u64 = 1;
            const DEACTIVATE: u64 = 2;
            let action = if on { ACTIVATE } else { DEACTIVATE };
            bytes_field(request_field::ALARM, &numbers(&[action, member, kind]))
        }
        _ => unreachable!("no client sends {request:?}"),
    }
}

pub fn compaction(revision: i64) -> Vec<u8> {
    bytes_field(request_field::COMPACTION, &numbers(&[revision as u64]))
}

pub fn cluster_version(version: &str) -> Vec<u8> {
    const VERSION: u32 = 1;
    let message = bytes_field(VERSION, version.as_bytes());
    bytes_field(request_field::CLUSTER_VERSION_SET, &message)
}

pub fn lease_checkpoint(lease: i64, remaining_ttl: i64) -> Vec<u8> {
    const CHECKPOINTS: u32 = 1;
    let message = bytes_field(CHECKPOINTS, &numbers(&[lease as u64, remaining_ttl as u64]));
    bytes_field(request_field::LEASE_CHECKPOINT, &message)
}

fn lease_grant(id: i64, ttl: i64) -> Vec<u8> {
    // etcd takes a lease ID that it generates, and then the request ID, from one counter.
    const UNRELATED_ID: i64 = 1 << 50;
    let request_id = if id >= FIRST_GENERATED_LEASE { id + 1 } else { UNRELATED_ID };
    let grant = numbers(&[ttl as u64, id as u64]);
    [
        bytes_field(request_field::LEASE_GRANT, &grant),
        bytes_field(request_field::HEADER, &numbers(&[request_id as u64])),
    ]
    .concat()
}

fn put_request(put: Put<'_>) -> Vec<u8> {
    [
        bytes_field(put::KEY, put.key),
        bytes_field(put::VALUE, put.value),
        number_field(put::LEASE, put.lease),
        number_field(put::IGNORE_VALUE, put.ignore_value.into()),
        number_field(put::IGNORE_LEASE, put.ignore_lease.into()),
    ]
    .concat()
}

fn delete_request(range: KeyRange<'_>) -> Vec<u8> {
    [bytes_field(delete_range::KEY, range.key), bytes_field(delete_range::RANGE_END, range.end)]
        .concat()
}

fn txn_request(txn: &Txn<'_>) -> Vec<u8> {
    let mut message = Vec::new();
    for compare in &txn.comparisons {
        put_bytes(&mut message, txn::COMPARE, &comparison(compare));
    }
    for operation in &txn.success {
        put_bytes(&mut message, txn::SUCCESS, &request_op(operation));
    }
    for operation in &txn.failure {
        put_bytes(&mut message, txn::FAILURE, &request_op(operation));
    }
    message
}

fn comparison(compare: &Compare<'_>) -> Vec<u8> {
    const RESULT: u32 = 1;
    const TARGET: u32 = 2;
    const VERSION: u32 = 4;
    const CREATE_REVISION: u32 = 5;
    const MOD_REVISION: u32 = 6;
    const VALUE: u32 = 7;
    const LEASE: u32 = 8;
    const RANGE_END: u32 = 64;
    // `target` is the value of etcd's enum `CompareTarget`.
    let (target, operand) = match compare.with {
        CompareTarget::Version(operand) => (0, number_field(VERSION, operand)),
        CompareTarget::Created(operand) => (1, number_field(CREATE_REVISION, operand)),
        CompareTarget::Modified(operand) => (2, number_field(MOD_REVISION, operand)),
        CompareTarget::Value(operand) => (3, bytes_field(VALUE, operand)),
        CompareTarget::Lease(operand) => (4, number_field(LEASE, operand)),
    };
    [
        number_field(RESULT, compare.operator as i64),
        number_field(TARGET, target),
        bytes_field(compare::KEY, compare.keys.key),
        operand,
        bytes_field(RANGE_END, compare.keys.end),
    ]
    .concat()
}

fn request_op(operation: &Operation<'_>) -> Vec<u8> {
    const RANGE_REVISION: u32 = 4;
    match operation {
        Operation::Read(revision) => {
            bytes_field(request_op::RANGE, &number_field(RANGE_REVISION, *revision))
        }
        Operation::Put(put) => bytes_field(request_op::PUT, &put_request(*put)),
        Operation::Delete(range) => bytes_field(request_op::DELETE_RANGE, &delete_request(*range)),
        Operation::Transaction(nested) => bytes_field(request_op::TXN, &txn_request(nested)),
    }
}
