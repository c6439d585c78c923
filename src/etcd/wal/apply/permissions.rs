//! The permissions that a request needs when authentication is enabled, and the user who sent it.
//!
//! A transaction needs the permissions of both branches. Compactions, lease grants, checkpoints and
//! alarms need none when they are applied.

pub use crate::etcd::proto::Caller;
use crate::etcd::proto::raft_request::{
    AUTH_ENABLE, DELETE_RANGE, HEADER, ID, LEASE_REVOKE, PUT, ROLE_REVOKE_PERMISSION, TXN,
};
use crate::etcd::proto::{
    DeleteRequest, PutRequest, RaftRequest, RangeRequest, RevokeRequest, request_op, txn_request,
};
use crate::etcd::wal::request::{KeyRange, parse_compare};
use crate::value::codec::protobuf::{Fields, WireError};

impl<'a> Caller<'a> {
    /// Reads the header of the request in an entry's data.
    pub fn read(data: &'a [u8]) -> Caller<'a> {
        Caller::from_bytes_lossy(RaftRequest::from_bytes_lossy(data).header)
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
            let request = &PutRequest::from_bytes(field.bytes()?)?;
            require_put(request, &mut needs);
            require_put_options(request, &mut needs);
        }
        DELETE_RANGE => require_delete(DeleteRequest::from_bytes(field.bytes()?)?, &mut needs),
        TXN => require_txn(field.bytes()?, scope, &mut needs)?,
        LEASE_REVOKE => {
            let lease = RevokeRequest::from_bytes(field.bytes()?)?.id;
            needs.push(Access::LeaseKeys(lease));
        }
        // All requests on authentication, users and roles.
        AUTH_ENABLE..=ROLE_REVOKE_PERMISSION => needs.push(Access::Admin),
        _ => {}
    }
    Ok(needs)
}

/// Adds the permission for the key of a `PutRequest`.
fn require_put<'a>(put: &PutRequest<'a>, needs: &mut Vec<Access<'a>>) {
    needs.push(Access::Write(KeyRange::one(put.key)));
}

/// Adds the permissions for the options of a `PutRequest`.
fn require_put_options<'a>(put: &PutRequest<'a>, needs: &mut Vec<Access<'a>>) {
    if put.lease != 0 {
        needs.push(Access::LeaseKeys(put.lease));
    }
    if put.prev_kv {
        needs.push(Access::Read(KeyRange::one(put.key)));
    }
}

/// Adds the permissions for a `DeleteRangeRequest`.
fn require_delete<'a>(delete: DeleteRequest<'a>, needs: &mut Vec<Access<'a>>) {
    let range = KeyRange {
        key: delete.key,
        end: delete.end,
    };
    needs.push(Access::Write(range));
    if delete.prev_kv {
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
            txn_request::COMPARE => needs.push(Access::Read(parse_compare(field.bytes()?)?.keys)),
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
                let RangeRequest { key, end, .. } = RangeRequest::from_bytes(field.bytes()?)?;
                needs.push(Access::Read(KeyRange { key, end }));
            }
            request_op::PUT => {
                let request = &PutRequest::from_bytes(field.bytes()?)?;
                require_put(request, needs);
                if scope.whole_transaction {
                    require_put_options(request, needs);
                }
            }
            request_op::DELETE_RANGE => {
                require_delete(DeleteRequest::from_bytes(field.bytes()?)?, needs)
            }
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
