//! The permissions that a request needs when authentication is enabled, and the user who sent it.
//!
//! A transaction needs the permissions of both branches. Compactions, lease grants, checkpoints and
//! alarms need none when they are applied.

use crate::codec::protobuf::{Fields, WireError};
use crate::etcd::wal::request::{KeyRange, ProtoMessage};

// Fields of `InternalRaftRequest`.
const ID: u32 = 1;
const PUT: u32 = 4;
const DELETE_RANGE: u32 = 5;
const TXN: u32 = 6;
const LEASE_REVOKE: u32 = 9;
const HEADER: u32 = 100;
const FIRST_AUTH: u32 = 1000;
const LAST_AUTH: u32 = 1204;

/// The sender of a request: RequestHeader {1 ID, 2 user name, 3 auth revision}.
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
            request_id: header.number(1),
            user: header.bytes(2),
            auth_revision: header.number(3),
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
            let lease = ProtoMessage(field.bytes()?).number(1);
            needs.push(Access::LeaseKeys(lease.cast_signed()));
        }
        FIRST_AUTH..=LAST_AUTH => needs.push(Access::Admin),
        _ => {}
    }
    Ok(needs)
}

/// Adds the permission for the key of a PutRequest {1 key}.
fn require_put<'a>(put: ProtoMessage<'a>, needs: &mut Vec<Access<'a>>) {
    needs.push(Access::Write(KeyRange::one(put.bytes(1))));
}

/// Adds the permissions for the options of a PutRequest {1 key, 3 lease, 4 prev_kv}.
fn require_put_options<'a>(put: ProtoMessage<'a>, needs: &mut Vec<Access<'a>>) {
    if put.number(3) != 0 {
        needs.push(Access::LeaseKeys(put.number(3).cast_signed()));
    }
    if put.number(4) != 0 {
        needs.push(Access::Read(KeyRange::one(put.bytes(1))));
    }
}

/// Adds the permissions for a DeleteRangeRequest {1 key, 2 range_end, 3 prev_kv}.
fn require_delete<'a>(delete: ProtoMessage<'a>, needs: &mut Vec<Access<'a>>) {
    needs.push(Access::Write(delete.key_range(1, 2)));
    if delete.number(3) != 0 {
        needs.push(Access::Read(delete.key_range(1, 2)));
    }
}

/// Adds the permissions for a TxnRequest {1 comparisons, 2 success, 3 failure}.
fn require_txn<'a>(
    data: &'a [u8],
    scope: Scope,
    needs: &mut Vec<Access<'a>>,
) -> Result<(), WireError> {
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            1 => needs.push(Access::Read(ProtoMessage(field.bytes()?).key_range(3, 64))),
            2 | 3 => require_operation(field.bytes()?, scope, needs)?,
            _ => {}
        }
    }
    Ok(())
}

/// Adds the permissions for a RequestOp {1 range, 2 put, 3 delete, 4 transaction}.
fn require_operation<'a>(
    data: &'a [u8],
    scope: Scope,
    needs: &mut Vec<Access<'a>>,
) -> Result<(), WireError> {
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            1 if scope.reads == Reads::Checked => {
                needs.push(Access::Read(ProtoMessage(field.bytes()?).key_range(1, 2)));
            }
            2 => {
                let request = ProtoMessage(field.bytes()?);
                require_put(request, needs);
                if scope.whole_transaction {
                    require_put_options(request, needs);
                }
            }
            3 => require_delete(ProtoMessage(field.bytes()?), needs),
            4 if scope.whole_transaction => {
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
