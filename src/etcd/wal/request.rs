//! Parses `etcdserverpb.InternalRaftRequest`, the client request in a raft entry of the WAL.

use crate::codec::protobuf::{Field, Fields, Payload, WireError};

/// The deepest Txn nesting that is parsed. Real clients nest one or two levels.
const MAX_DEPTH: usize = 64;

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
    /// An encoded `ClusterMemberAttrSetRequest` {1 member ID, 2 {1 name, 2 client URLs}}.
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

/// A protobuf message with access by field number. A missing field has its default value.
#[derive(Debug, Clone, Copy)]
pub(in crate::etcd) struct Message<'a>(pub &'a [u8]);

impl<'a> Message<'a> {
    pub fn repeated(self, number: u32) -> impl Iterator<Item = &'a [u8]> {
        let fields = Fields::new(self.0).flatten();
        let fields = fields.filter(move |field| field.number == number);
        fields.filter_map(|field| field.bytes().ok())
    }

    pub fn bytes(self, number: u32) -> &'a [u8] {
        self.repeated(number).last().unwrap_or_default()
    }

    pub fn number(self, number: u32) -> u64 {
        let fields = Fields::new(self.0).flatten();
        let last = fields.filter(|field| field.number == number).last();
        last.and_then(|field| field.number().ok()).unwrap_or(0)
    }

    /// Returns the key range in these two fields.
    pub fn span(self, key: u32, end: u32) -> KeyRange<'a> {
        let (key, end) = (self.bytes(key), self.bytes(end));
        KeyRange { key, end }
    }

    /// Returns the message, or the reason why a field cannot be parsed.
    fn checked(data: &'a [u8]) -> Result<Message<'a>, WireError> {
        Fields::new(data).try_for_each(|field| field.map(drop))?;
        Ok(Message(data))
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

impl KeyRange<'_> {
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
    /// Calls `visitor` for each read, put and delete of both branches, including nested ones.
    pub(in crate::etcd) fn visit(&self, visitor: &mut impl FnMut(&Operation<'a>)) {
        for operation in self.success.iter().chain(&self.failure) {
            match operation {
                Operation::Transaction(nested) => nested.visit(visitor),
                other => visitor(other),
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

/// The field of a key that a comparison tests, with the operand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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
    /// 0 equal, 1 greater, 2 less, 3 not equal; any other number always holds.
    pub result: u64,
    /// The field and the operand.
    pub with: CompareTarget<'a>,
}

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
        if let Some(request) = v2store(data) {
            return Ok(request);
        }
        for field in Fields::new(data) {
            let field = field?;
            match field.number {
                // The request ID and the header.
                1 | 100 => {}
                2 => {
                    let inner = field.bytes()?;
                    return Ok(v2store(inner).unwrap_or(Request::Nothing));
                }
                _ => return request(&field),
            }
        }
        Ok(Request::Nothing)
    }
}

/// Parses a v2 `etcdserverpb.Request` {2 method, 3 path, 4 value}. etcd 3.4 and 3.5 write it
/// without the `InternalRaftRequest` around it.
fn v2store(data: &[u8]) -> Option<Request<'_>> {
    let (mut method, mut path, mut value) = (&[][..], &[][..], &[][..]);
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

fn request<'a>(field: &Field<'a>) -> Result<Request<'a>, RequestError> {
    let numbers = |wanted: [u32; 3]| -> Result<[u64; 3], WireError> {
        let mut numbers = [0; 3];
        for field in Fields::new(field.bytes()?) {
            let field = field?;
            if let Some(place) = wanted.iter().position(|&number| number == field.number) {
                numbers[place] = field.number()?;
            }
        }
        Ok(numbers)
    };
    Ok(match field.number {
        4 => Request::Put(put(field.bytes()?)?),
        5 => Request::Delete(span(field.bytes()?, 2)?),
        6 => Request::Transaction(transaction(field.bytes()?, MAX_DEPTH)?),
        7 => Request::Compact(numbers([1, 0, 0])?[0].cast_signed()),
        8 => {
            let [ttl, id, _] = numbers([1, 2, 0])?.map(u64::cast_signed);
            Request::Grant { id, ttl }
        }
        9 => Request::Revoke(numbers([1, 0, 0])?[0].cast_signed()),
        10 => match numbers([1, 2, 3])? {
            [1, member, kind] if kind != 0 => Request::Alarm {
                on: true,
                member,
                kind,
            },
            [2, member, kind] => Request::Alarm {
                on: false,
                member,
                kind,
            },
            _ => Request::Nothing,
        },
        11 => {
            let checkpoints = Message::checked(field.bytes()?)?.repeated(1).map(Message);
            let pair =
                |one: Message<'_>| (one.number(1).cast_signed(), one.number(2).cast_signed());
            Request::Checkpoint(checkpoints.map(pair).collect())
        }
        // Range, Authenticate, queries of users and roles, downgrades.
        3 | 1012 | 1013 | 1102 | 1106 | 1107 | 1202 | 1302 | 9900 => Request::Nothing,
        1000 | 1011 | 1100..=1105 | 1200..=1204 => Request::Auth(AuthChange {
            field: field.number,
            message: Message::checked(field.bytes()?)?.0,
        }),
        1300 => {
            let version = Fields::new(field.bytes()?).next().transpose()?;
            let version = version.filter(|field| field.number == 1);
            Request::ClusterVersion(match version {
                Some(version) => version.bytes()?,
                None => &[],
            })
        }
        1301 => Request::Member(field.bytes()?),
        other => Request::Other(other),
    })
}

fn put(data: &[u8]) -> Result<Put<'_>, WireError> {
    let mut put = Put::default();
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            1 => put.key = field.bytes()?,
            2 => put.value = field.bytes()?,
            3 => put.lease = field.signed()?,
            5 => put.ignore_value = field.number()? != 0,
            6 => put.ignore_lease = field.number()? != 0,
            _ => {}
        }
    }
    Ok(put)
}

/// Parses `key` (field 1) and `range_end` (field `end`) of a message.
fn span(data: &[u8], end: u32) -> Result<KeyRange<'_>, WireError> {
    let mut span = KeyRange::default();
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            1 => span.key = field.bytes()?,
            number if number == end => span.end = field.bytes()?,
            _ => {}
        }
    }
    Ok(span)
}

fn transaction(data: &[u8], depth: usize) -> Result<Txn<'_>, RequestError> {
    let depth = depth.checked_sub(1).ok_or(RequestError::TooDeep)?;
    let mut transaction = Txn::default();
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            1 => transaction.comparisons.push(comparison(field.bytes()?)?),
            2 => transaction
                .success
                .extend(operation(field.bytes()?, depth)?),
            3 => transaction
                .failure
                .extend(operation(field.bytes()?, depth)?),
            _ => {}
        }
    }
    Ok(transaction)
}

fn operation(data: &[u8], depth: usize) -> Result<Option<Operation<'_>>, RequestError> {
    let mut last = None;
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            1 => last = Some(Operation::Read(revision_read(field.bytes()?)?)),
            2 => last = Some(Operation::Put(put(field.bytes()?)?)),
            3 => last = Some(Operation::Delete(span(field.bytes()?, 2)?)),
            4 => last = Some(Operation::Transaction(transaction(field.bytes()?, depth)?)),
            _ => {}
        }
    }
    Ok(last)
}

fn revision_read(data: &[u8]) -> Result<i64, WireError> {
    let mut revision = 0;
    for field in Fields::new(data) {
        let field = field?;
        if field.number == 4 {
            revision = field.signed()?;
        }
    }
    Ok(revision)
}

fn comparison(data: &[u8]) -> Result<Compare<'_>, WireError> {
    let (mut result, mut target, mut operand) = (0, 0, None);
    let mut keys = KeyRange::default();
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            1 => result = field.number()?,
            2 => target = field.number()?,
            3 => keys.key = field.bytes()?,
            4..=8 => operand = Some(field),
            64 => keys.end = field.bytes()?,
            _ => {}
        }
    }
    // An operand whose type does not match the target counts as zero or empty.
    let is_of = |number: u32| operand.as_ref().filter(|field| field.number == number);
    let number = |field| match is_of(field).map(|field| &field.payload) {
        Some(Payload::Varint(number)) => number.cast_signed(),
        _ => 0,
    };
    let with = match target {
        0 => CompareTarget::Version(number(4)),
        1 => CompareTarget::Created(number(5)),
        2 => CompareTarget::Modified(number(6)),
        3 => CompareTarget::Value(is_of(7).map_or(Ok(&[][..]), Field::bytes)?),
        _ => CompareTarget::Lease(number(8)),
    };
    Ok(Compare { keys, result, with })
}
