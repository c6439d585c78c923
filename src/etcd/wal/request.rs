//! The client request in a raft entry of the WAL: `etcdserverpb.InternalRaftRequest`.

mod parse;

use std::cmp::Ordering;

use crate::etcd::proto::raft_request;
pub use parse::RequestError;
pub(in crate::etcd) use parse::parse_compare;

/// An `etcdserverpb.InternalRaftRequest`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request<'a> {
    /// A request that does not change the database.
    Nothing,
    /// A PUT to the v2 store, where etcd 3.4 and 3.5 keep member attributes and the cluster
    /// version.
    V2 {
        /// The path in the v2 store.
        path: &'a [u8],
        /// The new value.
        value: &'a [u8],
    },
    /// A `PutRequest`.
    Put(Put<'a>),
    /// A `DeleteRangeRequest`.
    Delete(KeyRange<'a>),
    /// A `TxnRequest`.
    Transaction(Txn<'a>),
    /// A `CompactionRequest` at this revision.
    Compact(i64),
    /// A `LeaseGrantRequest`.
    Grant {
        /// The lease ID.
        id: i64,
        /// The TTL in seconds.
        ttl: i64,
    },
    /// A `LeaseRevokeRequest`: deletes the lease with this ID, and its keys.
    Revoke(i64),
    /// An `AlarmRequest`.
    Alarm {
        /// True to activate the alarm, false to disarm it.
        on: bool,
        /// The member ID.
        member: u64,
        /// The alarm type.
        kind: u64,
    },
    /// A `ClusterVersionSetRequest`.
    ClusterVersion(&'a [u8]),
    /// An encoded `ClusterMemberAttrSetRequest`: the name and client URLs of a member.
    Member(&'a [u8]),
    /// A `LeaseCheckpointRequest`: pairs of lease ID and remaining TTL in seconds.
    Checkpoint(Vec<(i64, i64)>),
    /// A change of users or roles, or a request to enable or disable authentication.
    Auth(AuthChange<'a>),
    /// A request from a later version of etcd, with its field number.
    Other(u32),
}

/// A change of the auth store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AuthChange<'a> {
    /// The field number in InternalRaftRequest, which names the kind of change.
    pub field: u32,
    /// The arguments.
    pub message: &'a [u8],
}

impl AuthChange<'_> {
    /// The field of an `AuthEnableRequest`.
    pub(in crate::etcd) const ENABLE: u32 = raft_request::AUTH_ENABLE;
    /// The field of an `AuthDisableRequest`.
    pub(in crate::etcd) const DISABLE: u32 = raft_request::AUTH_DISABLE;

    /// Returns true if the request enables or disables authentication.
    pub(in crate::etcd) fn is_switch(&self) -> bool {
        matches!(self.field, AuthChange::ENABLE | AuthChange::DISABLE)
    }
}

/// An `etcdserverpb.PutRequest`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Put<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The value.
    pub value: &'a [u8],
    /// The ID of the lease to attach the key to; 0 for none.
    pub lease: i64,
    /// Keep the current value.
    pub ignore_value: bool,
    /// Keep the current lease.
    pub ignore_lease: bool,
}

/// etcd's `key` and `range_end`: one key, or a range of keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct KeyRange<'a> {
    /// The key, or the start of the range.
    pub key: &'a [u8],
    /// `range_end`: empty for one key, `\0` for all keys from `key` on, else the exclusive end.
    pub end: &'a [u8],
}

impl<'a> KeyRange<'a> {
    /// Returns the range of one key.
    pub fn one(key: &'a [u8]) -> KeyRange<'a> {
        KeyRange { key, end: &[] }
    }

    /// Returns true if `key` is in the range.
    pub fn contains(&self, key: &[u8]) -> bool {
        match self.end {
            [] => key == self.key,
            [0] => key >= self.key,
            end => (self.key..end).contains(&key),
        }
    }
}

/// An `etcdserverpb.TxnRequest`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Txn<'a> {
    /// The conditions.
    pub comparisons: Vec<Compare<'a>>,
    /// The operations to run if all comparisons hold.
    pub success: Vec<Operation<'a>>,
    /// The operations to run otherwise.
    pub failure: Vec<Operation<'a>>,
}

impl<'a> Txn<'a> {
    /// Returns the Txn that has the effect of `put`.
    pub(in crate::etcd) fn of_put(put: Put<'a>) -> Txn<'a> {
        Txn {
            success: vec![Operation::Put(put)],
            ..Txn::default()
        }
    }

    /// Returns the Txn that has the effect of deleting `range`.
    pub(in crate::etcd) fn of_deletion(range: KeyRange<'a>) -> Txn<'a> {
        Txn {
            success: vec![Operation::Delete(range)],
            ..Txn::default()
        }
    }

    /// Calls `visitor` for each read, put and delete of both branches, including nested ones.
    pub(in crate::etcd) fn visit(&self, visitor: &mut impl FnMut(&Operation<'a>)) {
        Operation::visit(&self.success, visitor);
        Operation::visit(&self.failure, visitor);
    }

    /// Calls `visitor` for the keys of each compare, put and delete, including nested ones.
    pub(in crate::etcd) fn visit_keys(&self, visitor: &mut impl FnMut(KeyRange<'a>)) {
        self.comparisons
            .iter()
            .for_each(|compare| visitor(compare.keys));
        for operation in self.success.iter().chain(&self.failure) {
            match operation {
                Operation::Put(put) => visitor(KeyRange::one(put.key)),
                Operation::Delete(range) => visitor(*range),
                Operation::Transaction(nested) => nested.visit_keys(visitor),
                Operation::Read(_) => {}
            }
        }
    }
}

/// An `etcdserverpb.RequestOp`: one operation of a Txn.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation<'a> {
    /// A `RangeRequest` at this revision; 0 for the latest.
    Read(i64),
    /// A `PutRequest`.
    Put(Put<'a>),
    /// A `DeleteRangeRequest`.
    Delete(KeyRange<'a>),
    /// A nested Txn.
    Transaction(Txn<'a>),
}

impl<'a> Operation<'a> {
    /// Calls `visitor` for each read, put and delete of a branch, including nested ones.
    pub(in crate::etcd) fn visit(branch: &[Self], visitor: &mut impl FnMut(&Operation<'a>)) {
        for operation in branch {
            match operation {
                Operation::Transaction(nested) => nested.visit(visitor),
                other => visitor(other),
            }
        }
    }
}

/// A `Compare.CompareResult`: the order that a field must have to the operand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompareOperator {
    /// `EQUAL`.
    Equal,
    /// `GREATER`.
    Greater,
    /// `LESS`.
    Less,
    /// `NOT_EQUAL`.
    NotEqual,
    /// An undefined number, with which etcd accepts every order.
    Undefined,
}

impl CompareOperator {
    /// Returns true if a field with this order to the operand passes.
    pub fn accepts(self, order: Ordering) -> bool {
        match self {
            CompareOperator::Equal => order.is_eq(),
            CompareOperator::Greater => order.is_gt(),
            CompareOperator::Less => order.is_lt(),
            CompareOperator::NotEqual => order.is_ne(),
            CompareOperator::Undefined => true,
        }
    }
}

/// The field of a key that a comparison tests, with the operand.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CompareTarget<'a> {
    /// `version`.
    Version(i64),
    /// `create_revision`.
    Created(i64),
    /// `mod_revision`.
    Modified(i64),
    /// The value.
    Value(&'a [u8]),
    /// The lease ID.
    Lease(i64),
}

/// An `etcdserverpb.Compare`: one condition of a Txn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Compare<'a> {
    /// The keys. The condition must hold for each of them.
    pub keys: KeyRange<'a>,
    /// The operator.
    pub operator: CompareOperator,
    /// The field and the operand.
    pub with: CompareTarget<'a>,
}

impl<'a> Request<'a> {
    /// Returns a put, a deletion or a Txn in the form of a Txn, and `None` for other requests.
    pub(in crate::etcd) fn into_txn(self) -> Option<Txn<'a>> {
        match self {
            Request::Transaction(txn) => Some(txn),
            Request::Put(put) => Some(Txn::of_put(put)),
            Request::Delete(range) => Some(Txn::of_deletion(range)),
            _ => None,
        }
    }
}
