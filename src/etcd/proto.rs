//! The field numbers of etcd's protobuf messages, with one module for each message. Only the fields
//! that boltfs refers to are listed.

// The WAL and the `.snap` files.

/// `walpb.Record`.
pub mod wal_record {
    pub const TYPE: u32 = 1;
    pub const CRC: u32 = 2;
    pub const DATA: u32 = 3;
}

/// `walpb.Snapshot`.
pub mod wal_snapshot {
    pub const INDEX: u32 = 1;
    pub const TERM: u32 = 2;
    pub const CONF_STATE: u32 = 3;
}

/// `etcdserverpb.Metadata`.
pub mod wal_metadata {
    pub const NODE_ID: u32 = 1;
    pub const CLUSTER_ID: u32 = 2;
}

/// `raftpb.HardState`.
pub mod hard_state {
    pub const TERM: u32 = 1;
    pub const VOTE: u32 = 2;
    pub const COMMIT: u32 = 3;
}

/// `snappb.Snapshot`.
pub mod snap_file {
    pub const CRC: u32 = 1;
    pub const DATA: u32 = 2;
}

/// `raftpb.Snapshot`.
pub mod raft_snapshot {
    pub const DATA: u32 = 1;
    pub const METADATA: u32 = 2;
}

/// `raftpb.SnapshotMetadata`.
pub mod snapshot_metadata {
    pub const CONF_STATE: u32 = 1;
    pub const INDEX: u32 = 2;
    pub const TERM: u32 = 3;
}

/// `raftpb.Entry`.
pub mod raft_entry {
    pub const TYPE: u32 = 1;
    pub const TERM: u32 = 2;
    pub const INDEX: u32 = 3;
    pub const DATA: u32 = 4;
}

/// `raftpb.ConfState`. The fields from `VOTERS` to `LEARNERS_NEXT` are lists of member IDs.
pub mod conf_state {
    pub const VOTERS: u32 = 1;
    pub const LEARNERS_NEXT: u32 = 4;
    pub const AUTO_LEAVE: u32 = 5;
}

/// `raftpb.ConfChange`. The context is the member, in JSON.
pub mod conf_change {
    pub const ID: u32 = 1;
    pub const TYPE: u32 = 2;
    pub const NODE_ID: u32 = 3;
    pub const CONTEXT: u32 = 4;
}

// Requests.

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

/// `etcdserverpb.RequestHeader`.
pub mod request_header {
    pub const ID: u32 = 1;
    pub const USERNAME: u32 = 2;
    pub const AUTH_REVISION: u32 = 3;
}

/// `etcdserverpb.Request`, a request to the v2 store.
pub mod v2_request {
    pub const METHOD: u32 = 2;
    pub const PATH: u32 = 3;
    pub const VALUE: u32 = 4;
    pub const IS_DIRECTORY: u32 = 5;
    pub const PREVIOUS_VALUE: u32 = 6;
    pub const PREVIOUS_INDEX: u32 = 7;
    pub const PREVIOUS_EXISTS: u32 = 8;
    pub const EXPIRATION: u32 = 9;
    pub const RECURSIVE: u32 = 12;
    pub const TIME: u32 = 15;
    pub const REFRESH: u32 = 17;
}

/// `etcdserverpb.RangeRequest`.
pub mod range_request {
    pub const KEY: u32 = 1;
    pub const RANGE_END: u32 = 2;
    pub const REVISION: u32 = 4;
}

/// `etcdserverpb.PutRequest`.
pub mod put_request {
    pub const KEY: u32 = 1;
    pub const VALUE: u32 = 2;
    pub const LEASE: u32 = 3;
    pub const PREV_KV: u32 = 4;
    pub const IGNORE_VALUE: u32 = 5;
    pub const IGNORE_LEASE: u32 = 6;
}

/// `etcdserverpb.DeleteRangeRequest`.
pub mod delete_request {
    pub const KEY: u32 = 1;
    pub const RANGE_END: u32 = 2;
    pub const PREV_KV: u32 = 3;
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

/// `etcdserverpb.LeaseRevokeRequest`.
pub mod revoke_request {
    pub const ID: u32 = 1;
}

/// `etcdserverpb.LeaseCheckpointRequest`.
pub mod checkpoint_request {
    pub const CHECKPOINTS: u32 = 1;
}

/// `etcdserverpb.LeaseCheckpoint`.
pub mod lease_checkpoint {
    pub const ID: u32 = 1;
    pub const REMAINING_TTL: u32 = 2;
}

/// `membershippb.ClusterVersionSetRequest`.
pub mod version_request {
    pub const VERSION: u32 = 1;
}

/// `membershippb.ClusterMemberAttrSetRequest`.
pub mod attributes_request {
    pub const MEMBER_ID: u32 = 1;
    pub const ATTRIBUTES: u32 = 2;
}

/// `membershippb.Attributes`.
pub mod member_attributes {
    pub const NAME: u32 = 1;
    pub const CLIENT_URLS: u32 = 2;
}

/// The field that all requests to change a user or a role have in common.
pub mod auth_request {
    pub const NAME: u32 = 1;
}

/// `etcdserverpb.AuthUserAddRequest`.
pub mod user_add {
    pub const PASSWORD: u32 = 2;
    pub const OPTIONS: u32 = 3;
    pub const HASHED_PASSWORD: u32 = 4;
}

/// `etcdserverpb.AuthUserChangePasswordRequest`.
pub mod change_password {
    pub const PASSWORD: u32 = 2;
    pub const HASHED_PASSWORD: u32 = 3;
}

/// `etcdserverpb.AuthUserGrantRoleRequest` and `AuthUserRevokeRoleRequest`.
pub mod user_role {
    pub const ROLE: u32 = 2;
}

/// `etcdserverpb.AuthRoleGrantPermissionRequest`.
pub mod grant_permission {
    pub const PERMISSION: u32 = 2;
}

/// `etcdserverpb.AuthRoleRevokePermissionRequest`.
pub mod revoke_permission {
    pub const KEY: u32 = 2;
    pub const RANGE_END: u32 = 3;
}

// The database.

/// `mvccpb.KeyValue`.
pub mod key_value {
    pub const KEY: u32 = 1;
    pub const CREATE_REVISION: u32 = 2;
    pub const MOD_REVISION: u32 = 3;
    pub const VERSION: u32 = 4;
    pub const VALUE: u32 = 5;
    pub const LEASE: u32 = 6;
}

/// `leasepb.Lease`.
pub mod lease {
    pub const ID: u32 = 1;
    pub const TTL: u32 = 2;
    pub const REMAINING_TTL: u32 = 3;
}

/// `etcdserverpb.AlarmMember`.
pub mod alarm_member {
    pub const MEMBER_ID: u32 = 1;
    pub const ALARM: u32 = 2;
}

/// `authpb.User`.
pub mod auth_user {
    pub const NAME: u32 = 1;
    pub const PASSWORD: u32 = 2;
    pub const ROLES: u32 = 3;
    pub const OPTIONS: u32 = 4;
}

/// `authpb.UserAddOptions`.
pub mod user_options {
    pub const NO_PASSWORD: u32 = 1;
}

/// `authpb.Role`.
pub mod auth_role {
    pub const NAME: u32 = 1;
    pub const PERMISSIONS: u32 = 2;
}

/// `authpb.Permission`.
pub mod auth_permission {
    pub const TYPE: u32 = 1;
    pub const KEY: u32 = 2;
    pub const RANGE_END: u32 = 3;
}
