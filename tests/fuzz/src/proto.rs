//! The field numbers of etcd's protobuf messages, and encoders for them.

use boltfs::value::codec::protobuf::{put_bytes, put_number};

/// `walpb.Record`.
pub mod record {
    pub const DATA: u32 = 3;
}

/// `raftpb.Entry`.
pub mod entry {
    pub const TERM: u32 = 2;
    pub const INDEX: u32 = 3;
    pub const DATA: u32 = 4;
}

/// `InternalRaftRequest`.
pub mod raft_request {
    pub const PUT: u32 = 4;
    pub const DELETE_RANGE: u32 = 5;
    pub const TXN: u32 = 6;
    pub const COMPACTION: u32 = 7;
    pub const LEASE_GRANT: u32 = 8;
    pub const LEASE_REVOKE: u32 = 9;
    pub const ALARM: u32 = 10;
}

/// `PutRequest`.
pub mod put {
    pub const KEY: u32 = 1;
    pub const VALUE: u32 = 2;
    pub const LEASE: u32 = 3;
    pub const IGNORE_VALUE: u32 = 5;
    pub const IGNORE_LEASE: u32 = 6;
}

/// `DeleteRangeRequest`.
pub mod delete_range {
    pub const KEY: u32 = 1;
    pub const RANGE_END: u32 = 2;
}

/// `TxnRequest`.
pub mod txn {
    pub const COMPARE: u32 = 1;
    pub const SUCCESS: u32 = 2;
    pub const FAILURE: u32 = 3;
}

/// `Compare`.
pub mod compare {
    pub const KEY: u32 = 3;
    /// The operand for target 0. The operands for the other targets follow in their order.
    pub const FIRST_OPERAND: u32 = 4;
}

/// `RequestOp`.
pub mod request_op {
    pub const RANGE: u32 = 1;
    pub const PUT: u32 = 2;
    pub const DELETE_RANGE: u32 = 3;
    pub const TXN: u32 = 4;
}

/// Encodes a message that has `numbers` in its fields 1, 2, and so on.
pub fn encode_numbers(numbers: &[u64]) -> Vec<u8> {
    let mut message = Vec::new();
    for (field, &number) in (1..).zip(numbers) {
        put_number(&mut message, field, number);
    }
    message
}

/// Encodes a raft entry without a term.
pub fn encode_entry(index: u64, request: &[u8]) -> Vec<u8> {
    let mut message = Vec::new();
    put_number(&mut message, entry::INDEX, index);
    put_bytes(&mut message, entry::DATA, request);
    message
}
