//! What clients have asked for, as entries of the log hold it.

use std::fmt;

use crate::codec::protobuf::{Field, Fields, Payload, WireError};

/// Transactions within transactions that are read. People and programs nest one or two.
const DEEPEST: usize = 64;

/// A request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request<'a> {
    /// It changes nothing that the database holds.
    Nothing,
    /// It sets a path of the old store, where the members' names and the version of the cluster
    /// were.
    V2 {
        /// What is set.
        path: &'a [u8],
        /// What to.
        value: &'a [u8],
    },
    /// It sets a key.
    Put(Put<'a>),
    /// It deletes keys.
    Delete(KeyRange<'a>),
    /// It does one thing or another.
    Transaction(Txn<'a>),
    /// It drops the revisions below this one.
    Compact(i64),
    /// It makes a lease.
    Grant {
        /// The lease.
        id: i64,
        /// How many seconds it lives.
        ttl: i64,
    },
    /// It ends a lease, and deletes its keys.
    Revoke(i64),
    /// It raises an alarm or ends it.
    Alarm {
        /// It is raised.
        on: bool,
        /// The member.
        member: u64,
        /// What it is about.
        kind: u64,
    },
    /// It sets the version of the cluster.
    ClusterVersion(&'a [u8]),
    /// A member tells its name and addresses: a message with the fields 1 number, 2 {1 name, 2
    /// addresses for clients}.
    Member(&'a [u8]),
    /// It records the remaining TTL of leases: pairs of lease ID and seconds.
    Checkpoint(Vec<(i64, i64)>),
    /// It changes users or roles, or enables or disables authentication.
    Auth(AuthChange<'a>),
    /// A request of a later etcd, with its field number.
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

/// Sets a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Put<'a> {
    /// The key.
    pub key: &'a [u8],
    /// Its value.
    pub value: &'a [u8],
    /// The lease that it is attached to; 0 for none.
    pub lease: i64,
    /// The value stays as it is.
    pub ignore_value: bool,
    /// The lease stays as it is.
    pub ignore_lease: bool,
}

/// One key, or all keys in a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct KeyRange<'a> {
    /// The key, or the first one.
    pub key: &'a [u8],
    /// Empty for one key, a zero byte for all from `key` on; else the first key after the range.
    pub end: &'a [u8],
}

impl KeyRange<'_> {
    /// Whether the key is meant.
    pub fn contains(&self, key: &[u8]) -> bool {
        match self.end {
            [] => key == self.key,
            [0] => key >= self.key,
            end => (self.key..end).contains(&key),
        }
    }
}

/// Does one thing if all comparisons hold, and another if not.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Txn<'a> {
    /// What must hold.
    pub comparisons: Vec<Compare<'a>>,
    /// What is done then.
    pub success: Vec<Operation<'a>>,
    /// What is done else.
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

/// A part of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation<'a> {
    /// Reads keys at this revision; 0 for the latest.
    Read(i64),
    /// Sets a key.
    Put(Put<'a>),
    /// Deletes keys.
    Delete(KeyRange<'a>),
    /// A transaction within.
    Transaction(Txn<'a>),
}

/// What is compared of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompareTarget<'a> {
    /// Its version.
    Version(i64),
    /// The revision at which it was made.
    Created(i64),
    /// The revision at which it was last set.
    Modified(i64),
    /// Its value.
    Value(&'a [u8]),
    /// Its lease.
    Lease(i64),
}

/// A comparison of keys with a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Compare<'a> {
    /// The keys. All of them must compare so.
    pub keys: KeyRange<'a>,
    /// 0 equal, 1 greater, 2 less, 3 not equal; any other number always holds.
    pub result: u64,
    /// What it is compared with.
    pub with: CompareTarget<'a>,
}

/// Why a request cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestError {
    /// It is no message of etcd's.
    Wire(WireError),
    /// There are too many transactions within transactions.
    TooDeep,
}

impl fmt::Display for RequestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RequestError::Wire(e) => e.fmt(f),
            RequestError::TooDeep => {
                write!(f, "more than {DEEPEST} transactions are nested")
            }
        }
    }
}

impl std::error::Error for RequestError {}

impl From<WireError> for RequestError {
    fn from(e: WireError) -> RequestError {
        RequestError::Wire(e)
    }
}

impl<'a> Request<'a> {
    /// Reads the data of an entry.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn read(data: &'a [u8]) -> Result<Request<'a>, RequestError> {
        if let Some(request) = v2store(data) {
            return Ok(request);
        }
        for field in Fields::new(data) {
            let field = field?;
            match field.number {
                // Its number, and who asked.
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

/// A request to the store of etcd 2: 2 method, 3 path, 4 value. etcd 3.4 and 3.5 write them bare.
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
        6 => Request::Transaction(transaction(field.bytes()?, DEEPEST)?),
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
        // Reads, log-ins, queries of users and roles; downgrades.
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

/// Reads the keys that a message is about. `end` is the field of the range's end.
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
    // An operand of another kind than the target counts as none.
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
