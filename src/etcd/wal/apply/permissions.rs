//! The permissions that a request needs when authentication is enabled, and the user who sent it.
//!
//! A transaction needs the permissions of both branches. Compactions, lease grants, checkpoints and
//! alarms need none when they are applied.

use crate::codec::protobuf::{Fields, WireError};
use crate::etcd::proto::raft_request::{
    AUTH_ENABLE, DELETE_RANGE, HEADER, ID, LEASE_REVOKE, PUT, ROLE_REVOKE_PERMISSION, TXN,
};
use crate::etcd::proto::{
    compare, delete_request, put_request, range_request, request_header, request_op,
    revoke_request, txn_request,
};
use crate::etcd::wal::request::{KeyRange, ProtoMessage};

/// The sender of a request, from its `RequestHeader`.
#[derive(Debug, Clone, Copy, Default)]
pub struct Caller<'a> {
    pub request_id: u64,
    /// Empty if the client was not authenticated.
    pub user: &'a [u8],
    /// The auth revision of the client's token.
    pub auth_revision: u64,
}

impl<'a> Caller<'a> {
    /// Reads the header of the request in an entry's data.
    pub fn read(data: &'a [u8]) -> Caller<'a> {
        let header = ProtoMessage(ProtoMessage(data).bytes(HEADER));
        Caller {
            request_id: header.number(request_header::ID),
            user: header.bytes(request_header::USERNAME),
            auth_revision: header.number(request_header::AUTH_REVISION),
        }
    }

    /// Returns true if authentication can have been enabled. With `--client-cert-auth` every
    /// request has a user, but the auth revision stays at 1 until a user or a role is added.
    pub fn suggests_auth(&self) -> bool {
        !self.user.is_empty() && self.auth_revision > 1
    }
}

/// A permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access<'a> {
    Read(KeyRange<'a>),
    Write(KeyRange<'a>),
    /// Write access to each key that is attached to this lease.
    LeaseKeys(i64),
    /// The root role.
    Admin,
}

/// The parts of a transaction that etcd checks.
#[derive(Debug, Clone, Copy)]
pub struct Scope {
    /// Nested transactions, and the lease and `prev_kv` of a put.
    pub whole_transaction: bool,
    pub reads: Reads,
}

/// The treatment of the reads at the top level of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reads {
    Checked,
    /// The member has removed them before the check.
    Dropped,
}

/// Lists the permissions that the request in `data` needs. [`Request::read`] must have accepted
/// `data`: that bounds the nesting.
///
/// [`Request::read`]: crate::etcd::wal::request::Request::read
pub fn required_access(data: &[u8], scope: Scope) -> Result<Vec<Access<'_>>, WireError> {
    let mut needs = Vec::new();
    let mut fields = Fields::new(data).flatten();
    let Some(field) = fields.find(|field| !matches!(field.number, ID | HEADER)) else {
        return Ok(needs);
    };
    match field.number {
        PUT => {
            let request = ProtoMessage(field.bytes()?);
            require_put(request, &mut needs);
            require_put_options(request, &mut needs);
        }
        DELETE_RANGE => require_delete(ProtoMessage(field.bytes()?), &mut needs),
        TXN => require_txn(field.bytes()?, scope, &mut needs)?,
        LEASE_REVOKE => {
            let lease = ProtoMessage(field.bytes()?).number(revoke_request::ID);
            needs.push(Access::LeaseKeys(lease.cast_signed()));
        }
        // All requests on authentication, users and roles.
        AUTH_ENABLE..=ROLE_REVOKE_PERMISSION => needs.push(Access::Admin),
        _ => {}
    }
    Ok(needs)
}

/// Adds the permission for the key of a `PutRequest`.
fn require_put<'a>(put: ProtoMessage<'a>, needs: &mut Vec<Access<'a>>) {
    needs.push(Access::Write(KeyRange::one(put.bytes(put_request::KEY))));
}

/// Adds the permissions for the options of a `PutRequest`.
fn require_put_options<'a>(put: ProtoMessage<'a>, needs: &mut Vec<Access<'a>>) {
    let lease = put.number(put_request::LEASE);
    if lease != 0 {
        needs.push(Access::LeaseKeys(lease.cast_signed()));
    }
    if put.number(put_request::PREV_KV) != 0 {
        needs.push(Access::Read(KeyRange::one(put.bytes(put_request::KEY))));
    }
}

/// Adds the permissions for a `DeleteRangeRequest`.
fn require_delete<'a>(delete: ProtoMessage<'a>, needs: &mut Vec<Access<'a>>) {
    let range = delete.key_range(delete_request::KEY, delete_request::RANGE_END);
    needs.push(Access::Write(range));
    if delete.number(delete_request::PREV_KV) != 0 {
        needs.push(Access::Read(range));
    }
}

/// Adds the permissions for a `TxnRequest`.
fn require_txn<'a>(
    data: &'a [u8],
    scope: Scope,
    needs: &mut Vec<Access<'a>>,
) -> Result<(), WireError> {
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            txn_request::COMPARE => {
                let condition = ProtoMessage(field.bytes()?);
                let range = condition.key_range(compare::KEY, compare::RANGE_END);
                needs.push(Access::Read(range));
            }
            txn_request::SUCCESS | txn_request::FAILURE => {
                require_operation(field.bytes()?, scope, needs)?
            }
            _ => {}
        }
    }
    Ok(())
}

/// Adds the permissions for a `RequestOp`.
fn require_operation<'a>(
    data: &'a [u8],
    scope: Scope,
    needs: &mut Vec<Access<'a>>,
) -> Result<(), WireError> {
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            request_op::RANGE if scope.reads == Reads::Checked => {
                let request = ProtoMessage(field.bytes()?);
                let range = request.key_range(range_request::KEY, range_request::RANGE_END);
                needs.push(Access::Read(range));
            }
            request_op::PUT => {
                let request = ProtoMessage(field.bytes()?);
                require_put(request, needs);
                if scope.whole_transaction {
                    require_put_options(request, needs);
                }
            }
            request_op::DELETE_RANGE => require_delete(ProtoMessage(field.bytes()?), needs),
            request_op::TXN if scope.whole_transaction => {
                // A member drops only the reads at the top level.
                let reads = Reads::Checked;
                require_txn(field.bytes()?, Scope { reads, ..scope }, needs)?;
            }
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_in_a_client_certificate_does_not_suggest_authentication() {
        let caller = |auth_revision| Caller {
            request_id: 1,
            user: b"kube-apiserver-etcd-client",
            auth_revision,
        };
        assert!(!caller(1).suggests_auth());
        assert!(caller(4).suggests_auth());
    }
}
