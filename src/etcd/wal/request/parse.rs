//! Parses the protobuf encoding of a request.

use super::{
    AuthChange, Compare, CompareOperator, CompareTarget, KeyRange, Operation, ProtoMessage, Put,
    Request, Txn,
};
use crate::codec::protobuf::{Field, Fields, Payload, WireError};
use crate::etcd::wal::entry::parse_varint_fields;

/// The deepest Txn nesting that is parsed. Real clients nest one or two levels.
const MAX_DEPTH: usize = 64;

// The actions of an `AlarmRequest` {1 action, 2 member ID, 3 alarm type}.
const ALARM_ACTIVATE: u64 = 1;
const ALARM_DEACTIVATE: u64 = 2;

/// An error from parsing a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The data is not a valid `InternalRaftRequest`.
    #[error(transparent)]
    Wire(#[from] WireError),
    /// Transactions are nested too deeply.
    #[error("more than {MAX_DEPTH} transactions are nested")]
    TooDeep,
}

impl<'a> Request<'a> {
    /// Parses the data of a raft entry.
    ///
    /// # Errors
    /// The protobuf is malformed, or transactions are nested too deeply.
    pub fn read(data: &'a [u8]) -> Result<Request<'a>, RequestError> {
        if let Some(request) = parse_v2(data) {
            return Ok(request);
        }
        for field in Fields::new(data) {
            let field = field?;
            match field.number {
                // The request ID and the header.
                1 | 100 => {}
                2 => {
                    let inner = field.bytes()?;
                    return Ok(parse_v2(inner).unwrap_or(Request::Nothing));
                }
                _ => return parse_request(&field),
            }
        }
        Ok(Request::Nothing)
    }

    /// Returns true if the data of a raft entry is a request to the v2 store, with any method.
    pub fn is_v2(data: &[u8]) -> bool {
        parse_v2(data).is_some() || parse_v2(ProtoMessage(data).bytes(2)).is_some()
    }
}

/// Parses a v2 `etcdserverpb.Request` {2 method, 3 path, 4 value}. etcd 3.4 and 3.5 write it
/// without the `InternalRaftRequest` around it.
fn parse_v2(data: &[u8]) -> Option<Request<'_>> {
    let mut method: &[u8] = &[];
    let mut path: &[u8] = &[];
    let mut value: &[u8] = &[];
    for field in Fields::new(data) {
        let field = field.ok()?;
        match field.number {
            2 => method = field.bytes().ok()?,
            3 => path = field.bytes().ok()?,
            4 => value = field.bytes().ok()?,
            _ => {}
        }
    }
    match method {
        b"PUT" => Some(Request::V2 { path, value }),
        b"POST" | b"DELETE" | b"QGET" | b"SYNC" | b"GET" | b"HEAD" => Some(Request::Nothing),
        _ => None,
    }
}

fn parse_request<'a>(field: &Field<'a>) -> Result<Request<'a>, RequestError> {
    Ok(match field.number {
        4 => Request::Put(parse_put(field.bytes()?)?),
        5 => Request::Delete(parse_delete_range(field.bytes()?)?),
        6 => Request::Transaction(parse_txn(field.bytes()?, MAX_DEPTH)?),
        7 => {
            let [revision] = parse_varint_fields(field.bytes()?)?;
            Request::Compact(revision.cast_signed())
        }
        8 => {
            let [ttl, id] = parse_varint_fields(field.bytes()?)?.map(u64::cast_signed);
            Request::Grant { id, ttl }
        }
        9 => {
            let [id] = parse_varint_fields(field.bytes()?)?;
            Request::Revoke(id.cast_signed())
        }
        10 => match parse_varint_fields(field.bytes()?)? {
            [ALARM_ACTIVATE, member, kind] if kind != 0 => Request::Alarm {
                on: true,
                member,
                kind,
            },
            [ALARM_DEACTIVATE, member, kind] => Request::Alarm {
                on: false,
                member,
                kind,
            },
            _ => Request::Nothing,
        },
        11 => {
            let checkpoints = ProtoMessage::checked(field.bytes()?)?
                .repeated(1)
                .map(ProtoMessage);
            let pair = |checkpoint: ProtoMessage<'_>| {
                (
                    checkpoint.number(1).cast_signed(),
                    checkpoint.number(2).cast_signed(),
                )
            };
            Request::Checkpoint(checkpoints.map(pair).collect())
        }
        // Range, Authenticate, queries of users and roles, downgrades.
        3 | 1012 | 1013 | 1102 | 1106 | 1107 | 1202 | 1302 | 9900 => Request::Nothing,
        1000 | 1011 | 1100..=1105 | 1200..=1204 => Request::Auth(AuthChange {
            field: field.number,
            message: ProtoMessage::checked(field.bytes()?)?.0,
        }),
        1300 => {
            let version = Fields::new(field.bytes()?)
                .next()
                .transpose()?
                .filter(|field| field.number == 1);
            Request::ClusterVersion(match version {
                Some(version) => version.bytes()?,
                None => &[],
            })
        }
        1301 => Request::Member(field.bytes()?),
        other => Request::Other(other),
    })
}

fn parse_put(data: &[u8]) -> Result<Put<'_>, WireError> {
    let mut put = Put::default();
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            1 => put.key = field.bytes()?,
            2 => put.value = field.bytes()?,
            3 => put.lease = field.signed()?,
            5 => put.ignore_value = field.varint()? != 0,
            6 => put.ignore_lease = field.varint()? != 0,
            _ => {}
        }
    }
    Ok(put)
}

/// Parses a `DeleteRangeRequest` {1 key, 2 range_end}.
fn parse_delete_range(data: &[u8]) -> Result<KeyRange<'_>, WireError> {
    let mut range = KeyRange::default();
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            1 => range.key = field.bytes()?,
            2 => range.end = field.bytes()?,
            _ => {}
        }
    }
    Ok(range)
}

fn parse_txn(data: &[u8], depth: usize) -> Result<Txn<'_>, RequestError> {
    let depth = depth.checked_sub(1).ok_or(RequestError::TooDeep)?;
    let mut transaction = Txn::default();
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            1 => transaction.comparisons.push(parse_compare(field.bytes()?)?),
            2 => transaction
                .success
                .extend(parse_operation(field.bytes()?, depth)?),
            3 => transaction
                .failure
                .extend(parse_operation(field.bytes()?, depth)?),
            _ => {}
        }
    }
    Ok(transaction)
}

fn parse_operation(data: &[u8], depth: usize) -> Result<Option<Operation<'_>>, RequestError> {
    let mut last = None;
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            1 => last = Some(Operation::Read(parse_range_revision(field.bytes()?)?)),
            2 => last = Some(Operation::Put(parse_put(field.bytes()?)?)),
            3 => last = Some(Operation::Delete(parse_delete_range(field.bytes()?)?)),
            4 => last = Some(Operation::Transaction(parse_txn(field.bytes()?, depth)?)),
            _ => {}
        }
    }
    Ok(last)
}

fn parse_range_revision(data: &[u8]) -> Result<i64, WireError> {
    let mut revision = 0;
    for field in Fields::new(data) {
        let field = field?;
        if field.number == 4 {
            revision = field.signed()?;
        }
    }
    Ok(revision)
}

fn parse_compare(data: &[u8]) -> Result<Compare<'_>, WireError> {
    let mut result = 0;
    let mut target = 0;
    let mut operand = None;
    let mut keys = KeyRange::default();
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            1 => result = field.varint()?,
            2 => target = field.varint()?,
            3 => keys.key = field.bytes()?,
            4..=8 => operand = Some(field),
            64 => keys.end = field.bytes()?,
            _ => {}
        }
    }
    // An operand whose type does not match the target counts as zero or empty.
    let operand_in = |number: u32| operand.as_ref().filter(|field| field.number == number);
    let number = |field| match operand_in(field).map(|field| &field.payload) {
        Some(Payload::Varint(number)) => number.cast_signed(),
        _ => 0,
    };
    let with = match target {
        0 => CompareTarget::Version(number(4)),
        1 => CompareTarget::Created(number(5)),
        2 => CompareTarget::Modified(number(6)),
        3 => CompareTarget::Value(operand_in(7).map_or(Ok(&[][..]), Field::bytes)?),
        _ => CompareTarget::Lease(number(8)),
    };
    let operator = match result {
        0 => CompareOperator::Equal,
        1 => CompareOperator::Greater,
        2 => CompareOperator::Less,
        3 => CompareOperator::NotEqual,
        _ => CompareOperator::Undefined,
    };
    Ok(Compare {
        keys,
        operator,
        with,
    })
}
