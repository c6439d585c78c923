//! etcd's protobuf messages, with the fields that boltfs refers to. Decoding borrows from the input,
//! which is usually a memory map; the messages of prost would own their bytes.
//!
//! A message with a `oneof`, or one that is examined field by field, has a module of field numbers
//! instead of a struct.

use raft_request::{HEADER, V2};

use crate::value::codec::protobuf::{Field, Fields, WireError, put_bytes, put_number};

/// The type of a field.
trait FieldType<'a>: Default {
    /// Takes one occurrence of the field: the last one counts, unless the field is repeated.
    fn merge(&mut self, field: &Field<'a>) -> Result<(), WireError>;

    /// Appends the field, even if it has the default value.
    fn put(&self, number: u32, out: &mut Vec<u8>);

    /// Returns the bytes to reserve for the field. By default these are a tag and a varint.
    fn capacity(&self) -> usize {
        11
    }
}

macro_rules! varints {
    ($($type:ty: $convert:expr),*) => {$(
        impl FieldType<'_> for $type {
            fn merge(&mut self, field: &Field<'_>) -> Result<(), WireError> {
                field.varint().map(|number| *self = $convert(number))
            }

            fn put(&self, number: u32, out: &mut Vec<u8>) {
                put_number(out, number, *self as u64);
            }
        }
    )*};
}

varints!(u64: u64::from, i64: u64::cast_signed, bool: |number| number != 0);

impl<'a> FieldType<'a> for &'a [u8] {
    fn merge(&mut self, field: &Field<'a>) -> Result<(), WireError> {
        field.bytes().map(|bytes| *self = bytes)
    }

    fn put(&self, number: u32, out: &mut Vec<u8>) {
        put_bytes(out, number, self);
    }

    fn capacity(&self) -> usize {
        11 + self.len()
    }
}

/// A field whose absence differs from its default value.
impl<'a, T: FieldType<'a>> FieldType<'a> for Option<T> {
    fn merge(&mut self, field: &Field<'a>) -> Result<(), WireError> {
        let mut value = T::default();
        value.merge(field).map(|()| *self = Some(value))
    }

    fn put(&self, number: u32, out: &mut Vec<u8>) {
        self.iter().for_each(|value| value.put(number, out));
    }
}

/// A repeated field that is not packed.
impl<'a, T: FieldType<'a>> FieldType<'a> for Vec<T> {
    fn merge(&mut self, field: &Field<'a>) -> Result<(), WireError> {
        let mut item = T::default();
        item.merge(field).map(|()| self.push(item))
    }

    fn put(&self, number: u32, out: &mut Vec<u8>) {
        self.iter().for_each(|item| item.put(number, out));
    }
}

/// Declares messages, with their fields as `name: type = number`. A nested message is declared as
/// bytes. With `writes_defaults`, a field with the default value is encoded too.
macro_rules! messages {
    (writes_defaults = $writes_defaults:literal; $(
        $(#[$attribute:meta])*
        struct $name:ident $(<$a:lifetime>)? {
            $($(#[$doc:meta])* $field:ident: $type:ty = $number:tt,)*
        }
    )*) => {$(
        $(#[$attribute])*
        #[derive(Debug, Clone, Default, PartialEq, Eq)]
        pub struct $name $(<$a>)? {
            $($(#[$doc])* pub $field: $type,)*
        }

        #[allow(dead_code)] // Few messages need all three functions.
        impl<'a> $name $(<$a>)? {
            /// Parses the message. Like etcd, ignores unknown fields.
            pub fn from_bytes(bytes: &'a [u8]) -> Result<Self, WireError> {
                let mut message = Self::default();
                for field in Fields::new(bytes) {
                    message.merge(&field?)?;
                }
                Ok(message)
            }

            /// Parses the message as far as it is well-formed, without fields of the wrong type.
            pub fn from_bytes_lossy(bytes: &'a [u8]) -> Self {
                let mut message = Self::default();
                for field in Fields::new(bytes).flatten() {
                    let _ = message.merge(&field);
                }
                message
            }

            /// Encodes the message as etcd does.
            #[allow(clippy::wrong_self_convention, reason = "only some messages are Copy")]
            pub fn to_bytes(&self) -> Vec<u8> {
                let mut out = Vec::with_capacity(0 $(+ FieldType::capacity(&self.$field))*);
                $(if $writes_defaults || self.$field != <$type as Default>::default() {
                    self.$field.put($number, &mut out);
                })*
                out
            }

            #[inline]
            fn merge(&mut self, field: &Field<'a>) -> Result<(), WireError> {
                match field.number {
                    $($number => self.$field.merge(field),)*
                    _ => Ok(()),
                }
            }
        }
    )*};
}

pub const RECORD_TYPE: u32 = 1;
pub const RECORD_CRC: u32 = 2;
pub const RECORD_DATA: u32 = 3;

// The WAL and the `.snap` files, in proto2.
messages! {
    writes_defaults = true;

    /// `walpb.Record`.
    struct Record<'a> {
        kind: u64 = RECORD_TYPE,
        crc: u64 = RECORD_CRC,
        data: Option<&'a [u8]> = RECORD_DATA,
    }
    /// `walpb.Snapshot`: the last entry that a snapshot covers.
    struct WalSnapshot<'a> {
        index: u64 = 1,
        term: u64 = 2,
        conf_state: Option<&'a [u8]> = 3,
    }
    /// An `etcdserverpb.Metadata`: identifies the member that wrote the WAL.
    #[derive(Copy)]
    struct Metadata {
        /// The member ID.
        member: u64 = 1,
        /// The cluster ID.
        cluster: u64 = 2,
    }
    /// A `raftpb.HardState`: the raft state that a member persists.
    #[derive(Copy)]
    struct HardState {
        /// The current term.
        term: u64 = 1,
        /// The ID of the member that this one voted for in that term.
        vote: u64 = 2,
        /// The committed index: the last entry known to be stored on a quorum.
        commit: u64 = 3,
    }
    /// `raftpb.Entry`.
    struct Entry<'a> {
        kind: u64 = 1,
        term: u64 = 2,
        index: u64 = 3,
        data: &'a [u8] = 4,
    }
    /// `raftpb.ConfChange`. The context is the member, in JSON.
    struct ConfChange<'a> {
        id: u64 = 1,
        kind: u64 = 2,
        member: u64 = 3,
        context: &'a [u8] = 4,
    }
    /// `raftpb.ConfState`: lists of member IDs.
    struct ConfState {
        voters: Vec<u64> = 1,
        learners: Vec<u64> = 2,
        voters_outgoing: Vec<u64> = 3,
        learners_next: Vec<u64> = 4,
        auto_leave: bool = 5,
    }
    /// `snappb.Snapshot`.
    struct SnapFile<'a> {
        crc: u64 = 1,
        data: &'a [u8] = 2,
    }
    /// `raftpb.Snapshot`.
    struct Snapshot<'a> {
        data: &'a [u8] = 1,
        metadata: &'a [u8] = 2,
    }
    /// `raftpb.SnapshotMetadata`.
    struct SnapshotMetadata<'a> {
        conf_state: &'a [u8] = 1,
        index: Option<u64> = 2,
        term: u64 = 3,
    }
    /// `etcdserverpb.Request`, a request to the v2 store.
    struct V2Request<'a> {
        method: &'a [u8] = 2,
        path: &'a [u8] = 3,
        value: &'a [u8] = 4,
        is_directory: bool = 5,
        previous_value: &'a [u8] = 6,
        previous_index: u64 = 7,
        previous_exists: Option<bool> = 8,
        expiration: u64 = 9,
        recursive: bool = 12,
        time: u64 = 15,
        refresh: bool = 17,
    }
}

// Requests.
messages! {
    writes_defaults = false;

    /// `etcdserverpb.InternalRaftRequest`, without the v3 request: see [`raft_request`].
    struct RaftRequest<'a> {
        v2: &'a [u8] = V2,
        header: &'a [u8] = HEADER,
    }
    /// The sender of a request: `etcdserverpb.RequestHeader`.
    #[derive(Copy)]
    struct Caller<'a> {
        request_id: u64 = 1,
        /// Empty if the client was not authenticated.
        user: &'a [u8] = 2,
        /// The auth revision of the client's token.
        auth_revision: u64 = 3,
    }
    /// `etcdserverpb.RangeRequest`.
    struct RangeRequest<'a> {
        key: &'a [u8] = 1,
        end: &'a [u8] = 2,
        revision: i64 = 4,
    }
    /// `etcdserverpb.PutRequest`.
    struct PutRequest<'a> {
        key: &'a [u8] = 1,
        value: &'a [u8] = 2,
        lease: i64 = 3,
        prev_kv: bool = 4,
        ignore_value: bool = 5,
        ignore_lease: bool = 6,
    }
    /// `etcdserverpb.DeleteRangeRequest`.
    struct DeleteRequest<'a> {
        key: &'a [u8] = 1,
        end: &'a [u8] = 2,
        prev_kv: bool = 3,
    }
    /// `etcdserverpb.CompactionRequest`.
    struct CompactionRequest {
        revision: i64 = 1,
    }
    /// `etcdserverpb.AlarmRequest`.
    struct AlarmRequest {
        action: u64 = 1,
        member: u64 = 2,
        kind: u64 = 3,
    }
    /// `etcdserverpb.LeaseGrantRequest`.
    struct GrantRequest {
        ttl: i64 = 1,
        id: i64 = 2,
    }
    /// `etcdserverpb.LeaseRevokeRequest`.
    struct RevokeRequest {
        id: i64 = 1,
    }
    /// `etcdserverpb.LeaseCheckpointRequest`.
    struct CheckpointRequest<'a> {
        checkpoints: Vec<&'a [u8]> = 1,
    }
    /// `etcdserverpb.LeaseCheckpoint`.
    struct Checkpoint {
        id: i64 = 1,
        remaining_ttl: i64 = 2,
    }
    /// `membershippb.ClusterVersionSetRequest`.
    struct VersionRequest<'a> {
        version: &'a [u8] = 1,
    }
    /// `membershippb.ClusterMemberAttrSetRequest`.
    struct AttributesRequest<'a> {
        member: u64 = 1,
        attributes: &'a [u8] = 2,
    }
    /// `membershippb.Attributes`.
    struct Attributes<'a> {
        name: &'a [u8] = 1,
        client_urls: Vec<&'a [u8]> = 2,
    }
    /// The field that all requests to change a user or a role have in common.
    struct AuthRequest<'a> {
        name: &'a [u8] = 1,
    }
    /// `etcdserverpb.AuthUserAddRequest`.
    struct UserAdd<'a> {
        password: &'a [u8] = 2,
        options: &'a [u8] = 3,
        hashed_password: &'a [u8] = 4,
    }
    /// `etcdserverpb.AuthUserChangePasswordRequest`.
    struct ChangePassword<'a> {
        password: &'a [u8] = 2,
        hashed_password: &'a [u8] = 3,
    }
    /// `etcdserverpb.AuthUserGrantRoleRequest` and `AuthUserRevokeRoleRequest`.
    struct UserRole<'a> {
        role: &'a [u8] = 2,
    }
    /// `etcdserverpb.AuthRoleGrantPermissionRequest`.
    struct GrantPermission<'a> {
        permission: &'a [u8] = 2,
    }
    /// `etcdserverpb.AuthRoleRevokePermissionRequest`.
    struct RevokePermission<'a> {
        key: &'a [u8] = 2,
        end: &'a [u8] = 3,
    }
}

/// `etcdserverpb.InternalRaftRequest`. Beside `ID` and `HEADER`, it has one field: the request.
pub mod raft_request {
    pub const ID: u32 = 1;
    pub const V2: u32 = 2;
    pub const RANGE: u32 = 3;
    pub const PUT: u32 = 4;
    pub const DELETE_RANGE: u32 = 5;
    pub const TXN: u32 = 6;
    pub const COMPACTION: u32 = 7;
    pub const LEASE_GRANT: u32 = 8;
    pub const LEASE_REVOKE: u32 = 9;
    pub const ALARM: u32 = 10;
    pub const LEASE_CHECKPOINT: u32 = 11;
    pub const HEADER: u32 = 100;
    pub const AUTH_ENABLE: u32 = 1000;
    pub const AUTH_DISABLE: u32 = 1011;
    pub const AUTHENTICATE: u32 = 1012;
    pub const AUTH_STATUS: u32 = 1013;
    pub const USER_ADD: u32 = 1100;
    pub const USER_DELETE: u32 = 1101;
    pub const USER_GET: u32 = 1102;
    pub const USER_CHANGE_PASSWORD: u32 = 1103;
    pub const USER_GRANT_ROLE: u32 = 1104;
    pub const USER_REVOKE_ROLE: u32 = 1105;
    pub const USER_LIST: u32 = 1106;
    pub const ROLE_LIST: u32 = 1107;
    pub const ROLE_ADD: u32 = 1200;
    pub const ROLE_DELETE: u32 = 1201;
    pub const ROLE_GET: u32 = 1202;
    pub const ROLE_GRANT_PERMISSION: u32 = 1203;
    pub const ROLE_REVOKE_PERMISSION: u32 = 1204;
    pub const CLUSTER_VERSION_SET: u32 = 1300;
    pub const CLUSTER_MEMBER_ATTR_SET: u32 = 1301;
    pub const DOWNGRADE_INFO_SET: u32 = 1302;
    pub const DOWNGRADE_VERSION_TEST: u32 = 9900;
}

/// `etcdserverpb.TxnRequest`.
pub mod txn_request {
    pub const COMPARE: u32 = 1;
    pub const SUCCESS: u32 = 2;
    pub const FAILURE: u32 = 3;
}

/// `etcdserverpb.RequestOp`.
pub mod request_op {
    pub const RANGE: u32 = 1;
    pub const PUT: u32 = 2;
    pub const DELETE_RANGE: u32 = 3;
    pub const TXN: u32 = 4;
}

/// `etcdserverpb.Compare`. One of the fields from `VERSION` to `LEASE` is the operand.
pub mod compare {
    pub const RESULT: u32 = 1;
    pub const TARGET: u32 = 2;
    pub const KEY: u32 = 3;
    pub const VERSION: u32 = 4;
    pub const CREATE_REVISION: u32 = 5;
    pub const MOD_REVISION: u32 = 6;
    pub const VALUE: u32 = 7;
    pub const LEASE: u32 = 8;
    pub const RANGE_END: u32 = 64;
}

pub const USER_NAME: u32 = 1;
pub const USER_PASSWORD: u32 = 2;

// The database.
messages! {
    writes_defaults = false;

    /// An `mvccpb.KeyValue`: the state of an etcd key at one revision. etcd does not start with a
    /// malformed one.
    #[derive(Copy)]
    struct KeyValue<'a> {
        /// The etcd key.
        key: &'a [u8] = 1,
        /// The main revision at which the key was created.
        create_revision: i64 = 2,
        /// The main revision of this record.
        mod_revision: i64 = 3,
        /// The number of puts since the key was created, including this one.
        version: i64 = 4,
        /// The value.
        value: &'a [u8] = 5,
        /// The ID of the attached lease; 0 for none.
        lease: i64 = 6,
    }
    /// `etcdserverpb.AlarmMember`.
    struct AlarmMember {
        member: u64 = 1,
        kind: u64 = 2,
    }
    /// `authpb.User`.
    struct AuthUser<'a> {
        name: &'a [u8] = USER_NAME,
        password: &'a [u8] = USER_PASSWORD,
        roles: Vec<&'a [u8]> = 3,
        options: Option<&'a [u8]> = 4,
    }
    /// `authpb.UserAddOptions`.
    struct UserOptions {
        no_password: bool = 1,
    }
    /// `authpb.Role`.
    struct AuthRole<'a> {
        name: &'a [u8] = 1,
        permissions: Vec<&'a [u8]> = 2,
    }
    /// `authpb.Permission`.
    struct AuthPermission<'a> {
        kind: u64 = 1,
        key: &'a [u8] = 2,
        end: &'a [u8] = 3,
    }
}

/// `leasepb.Lease`.
pub mod lease {
    pub const ID: u32 = 1;
    pub const TTL: u32 = 2;
    pub const REMAINING_TTL: u32 = 3;
}
