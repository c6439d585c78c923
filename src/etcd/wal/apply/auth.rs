//! etcd's auth store during a replay: users, roles, and the permissions that they grant.
//!
//! | bucket | content |
//! | --- | --- |
//! | `auth` | `authEnabled` (one byte), `authRevision` (8 bytes, big-endian) |
//! | `authUsers` | name → `authpb.User`, with a bcrypt hash of the password |
//! | `authRoles` | name → `authpb.Role` |

use std::collections::BTreeMap;

use base64::Engine;
use base64::alphabet::BCRYPT;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD, STANDARD};
use sha2::{Digest, Sha256};

use crate::bolt::Snapshot;
use crate::etcd::buckets::{AUTH_BUCKET, ROLES_BUCKET, USERS_BUCKET};
use crate::etcd::meta::elements;
pub use crate::etcd::proto::Caller;
use crate::etcd::proto::raft_request::{
    AUTH_ENABLE, DELETE_RANGE, HEADER, ID, LEASE_REVOKE, PUT, ROLE_ADD, ROLE_DELETE,
    ROLE_GRANT_PERMISSION, ROLE_REVOKE_PERMISSION, TXN, USER_ADD, USER_CHANGE_PASSWORD,
    USER_DELETE, USER_GRANT_ROLE, USER_REVOKE_ROLE,
};
use crate::etcd::proto::{
    AuthPermission, AuthRequest, AuthRole, AuthUser, ChangePassword, DeleteRequest,
    GrantPermission, PutRequest, RaftRequest, RangeRequest, RevokePermission, RevokeRequest,
    UserAdd, UserOptions, UserRole, request_op, txn_request,
};
use crate::etcd::wal::buckets::Buckets;
use crate::etcd::wal::request::{AuthChange, KeyRange, parse_compare};
use crate::value::codec::protobuf::{Fields, WireError};

const ENABLED: &[u8] = b"authEnabled";
const REVISION: &[u8] = b"authRevision";
/// The name of the administrator, and of the role that permits everything.
pub const ROOT: &[u8] = b"root";
/// The default of etcd's `--bcrypt-cost`.
const BCRYPT_COST: u32 = 10;

// The types of a permission.
const READ: u64 = 0;
const WRITE: u64 = 1;
const READ_WRITE: u64 = 2;

/// The effect of an accepted change on the auth revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AuthRevision {
    Raised,
    Kept,
}

#[derive(Debug, Clone, Default)]
struct User {
    password: Vec<u8>,
    /// Sorted.
    roles: Vec<Vec<u8>>,
    /// `None` for a user of etcd 3.3 or older, which had no options.
    no_password: Option<bool>,
}

#[derive(Debug, Clone)]
struct Permission {
    kind: u64,
    key: Vec<u8>,
    end: Vec<u8>,
}

/// The auth store. Each change is also written to [`Buckets`].
#[derive(Debug, Clone, Default)]
pub struct Auth {
    pub is_enabled: bool,
    /// Counts the changes. etcd refuses a request whose token has an older revision.
    revision: u64,
    users: BTreeMap<Vec<u8>, User>,
    /// The permissions of each role, sorted by key.
    roles: BTreeMap<Vec<u8>, Vec<Permission>>,
}

impl Auth {
    pub fn read(base: &Snapshot) -> Auth {
        Auth::from_entries(|bucket| elements(base, bucket).map(|e| (e.key, e.value)))
    }

    /// Reads the auth store from `entries`, which returns the keys and values of a bucket.
    pub fn from_entries<'e, I>(entries: impl Fn(&'static [u8]) -> I) -> Auth
    where
        I: Iterator<Item = (&'e [u8], &'e [u8])>,
    {
        let setting =
            |name| entries(AUTH_BUCKET).find_map(|(key, value)| (key == name).then_some(value));
        let revision = setting(REVISION).and_then(|bytes| bytes.try_into().ok());
        let users = entries(USERS_BUCKET).map(|(name, user)| (name.to_vec(), User::read(user)));
        let roles = entries(ROLES_BUCKET).map(|(name, role)| {
            let permissions = AuthRole::from_bytes_lossy(role).permissions.into_iter();
            (name.to_vec(), permissions.map(Permission::read).collect())
        });
        Auth {
            is_enabled: setting(ENABLED) == Some(&[1]),
            // etcd sets a missing revision to 1 when it starts.
            revision: revision.map_or(0, u64::from_be_bytes).max(1),
            users: users.collect(),
            roles: roles.collect(),
        }
    }

    /// Returns true if no user or role has ever been added.
    pub fn is_unused(&self) -> bool {
        self.revision <= 1 && self.users.is_empty()
    }

    /// Returns the number that each change raises.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    pub fn has_user(&self, user: &[u8]) -> bool {
        self.users.contains_key(user)
    }

    /// Returns true if the user has the root role.
    pub fn is_admin(&self, user: &[u8]) -> bool {
        let user = self.users.get(user);
        user.is_some_and(|user| user.roles.iter().any(|role| role == ROOT))
    }

    /// Returns true if the caller has a permission, given that authentication is enabled.
    /// [`RequiredAccess::LeaseKeys`] needs the root role here; other users are checked key by key.
    pub fn permits(&self, caller: &Caller<'_>, access: RequiredAccess<'_>) -> bool {
        let (kind, range) = match access {
            RequiredAccess::Admin | RequiredAccess::LeaseKeys(_) => {
                return self.is_admin(caller.user);
            }
            RequiredAccess::Read(range) => (READ, range),
            RequiredAccess::Write(range) => (WRITE, range),
        };
        caller.auth_revision >= self.revision
            && (self.is_admin(caller.user) || self.grants(caller.user, kind, range))
    }

    /// Returns true if every release of etcd permits the request in the entry `data`.
    pub fn permits_request(&self, data: &[u8]) -> bool {
        let scope = Scope { whole_transaction: true, reads: Reads::Checked };
        let permits = |access| self.permits(&Caller::read(data), access);
        !self.is_enabled
            || required_access(data, scope).is_ok_and(|needs| needs.into_iter().all(permits))
    }

    /// Returns true if the union of the user's permissions covers `range`.
    fn grants(&self, user: &[u8], kind: u64, range: KeyRange<'_>) -> bool {
        let mut granted = self
            .users
            .get(user)
            .into_iter()
            .flat_map(|u| &u.roles)
            .filter_map(|role| self.roles.get(role))
            .flatten()
            .filter(|p| [kind, READ_WRITE].contains(&p.kind) && p.is_valid())
            .map(Permission::range);
        // A range without keys needs permission for its start. (If it is reversed, etcd's search of
        // its interval tree can also miss that permission, depending on the shape of the tree.)
        if range.end.is_empty() || !range.contains(range.key) {
            return granted.any(|granted| granted.contains(range.key));
        }
        let mut granted: Vec<_> = granted.collect();
        granted.sort_unstable_by_key(|granted| granted.key);
        // Each key of `range` below `next` is covered.
        let mut next = range.key.to_vec();
        for granted in granted {
            if granted.contains(&next) {
                next = match granted.end {
                    [0] => return true,
                    [] => [granted.key, &[0]].concat(),
                    end => end.to_vec(),
                };
                if !range.contains(&next) {
                    return true;
                }
            }
        }
        false
    }

    /// Applies a change. Returns false if etcd refuses it.
    pub fn change(
        &mut self,
        change: AuthChange<'_>,
        request_id: u64,
        buckets: &mut Buckets,
    ) -> bool {
        let message = change.message;
        let name = AuthRequest::from_bytes_lossy(message).name;
        let accepted = match change.field {
            AuthChange::ENABLE => self.enable(buckets),
            AuthChange::DISABLE => Some(self.disable(buckets)),
            USER_ADD..=USER_REVOKE_ROLE => {
                self.change_user(change.field, message, request_id, buckets)
            }
            ROLE_ADD if name.is_empty() || self.roles.contains_key(name) => None,
            ROLE_ADD => Some(self.save_role(name, Vec::new(), buckets)),
            ROLE_DELETE => self.delete_role(name, buckets),
            ROLE_GRANT_PERMISSION => {
                let permission = GrantPermission::from_bytes_lossy(message).permission;
                self.grant(name, Permission::read(permission), buckets)
            }
            ROLE_REVOKE_PERMISSION => {
                let RevokePermission { key, end } = RevokePermission::from_bytes_lossy(message);
                self.revoke(name, KeyRange { key, end }, buckets)
            }
            _ => None,
        };
        if accepted == Some(AuthRevision::Raised) {
            self.revision = self.revision.saturating_add(1);
            let stored = self.revision.to_be_bytes().to_vec();
            buckets.set(AUTH_BUCKET, REVISION, Some(stored));
        }
        accepted.is_some()
    }

    // The functions below return `None` if etcd refuses the change.

    fn enable(&mut self, buckets: &mut Buckets) -> Option<AuthRevision> {
        if !self.is_enabled {
            if !self.is_admin(ROOT) {
                return None;
            }
            self.is_enabled = true;
            buckets.set(AUTH_BUCKET, ENABLED, Some(vec![1]));
        }
        Some(AuthRevision::Kept)
    }

    fn disable(&mut self, buckets: &mut Buckets) -> AuthRevision {
        if !self.is_enabled {
            return AuthRevision::Kept;
        }
        self.is_enabled = false;
        buckets.set(AUTH_BUCKET, ENABLED, Some(vec![0]));
        AuthRevision::Raised
    }

    fn change_user(
        &mut self,
        field: u32,
        message: &[u8],
        request_id: u64,
        buckets: &mut Buckets,
    ) -> Option<AuthRevision> {
        let name = AuthRequest::from_bytes_lossy(message).name;
        let is_protected = self.is_enabled && name == ROOT;
        let user = match (field, self.users.get(name).cloned()) {
            (USER_ADD, None) if !name.is_empty() => {
                let request = UserAdd::from_bytes_lossy(message);
                let mut user = User {
                    no_password: Some(UserOptions::from_bytes_lossy(request.options).no_password),
                    ..User::default()
                };
                user.set_password(request.password, request.hashed_password, request_id)?;
                user
            }
            (USER_DELETE, Some(_)) if !is_protected => {
                self.users.remove(name);
                buckets.set(USERS_BUCKET, name, None);
                return Some(AuthRevision::Raised);
            }
            (USER_CHANGE_PASSWORD, Some(mut user)) => {
                let request = ChangePassword::from_bytes_lossy(message);
                user.set_password(request.password, request.hashed_password, request_id)?;
                user
            }
            (USER_GRANT_ROLE, Some(mut user)) => {
                let role = UserRole::from_bytes_lossy(message).role;
                if role != ROOT && !self.roles.contains_key(role) {
                    return None;
                }
                let Err(position) = user.roles.binary_search(&role.to_vec()) else {
                    return Some(AuthRevision::Kept);
                };
                user.roles.insert(position, role.to_vec());
                user
            }
            (USER_REVOKE_ROLE, Some(mut user)) => {
                let role = UserRole::from_bytes_lossy(message).role;
                if is_protected && role == ROOT {
                    return None;
                }
                let position = user.roles.iter().position(|granted| granted == role)?;
                user.roles.remove(position);
                user
            }
            _ => return None,
        };
        buckets.set(USERS_BUCKET, name, Some(user.to_bytes(name)));
        self.users.insert(name.to_vec(), user);
        Some(AuthRevision::Raised)
    }

    fn delete_role(&mut self, name: &[u8], buckets: &mut Buckets) -> Option<AuthRevision> {
        if self.is_enabled && name == ROOT {
            return None;
        }
        self.roles.remove(name)?;
        buckets.set(ROLES_BUCKET, name, None);
        for (user_name, user) in &mut self.users {
            if let Some(position) = user.roles.iter().position(|role| role == name) {
                user.roles.remove(position);
                buckets.set(USERS_BUCKET, user_name, Some(user.to_bytes(user_name)));
            }
        }
        Some(AuthRevision::Raised)
    }

    fn grant(
        &mut self,
        role: &[u8],
        new: Permission,
        buckets: &mut Buckets,
    ) -> Option<AuthRevision> {
        // etcd before 3.4.25 and 3.5.8 stores an invalid range, which permits nothing.
        if !new.is_valid() {
            return None;
        }
        let mut permissions = self.roles.get(role)?.clone();
        // etcd updates only the first permission with the key, and otherwise adds a duplicate.
        let first = permissions.iter_mut().find(|old| old.key >= new.key);
        match first.filter(|old| old.range() == new.range()) {
            Some(old) => old.kind = new.kind,
            None => permissions.push(new),
        }
        permissions.sort_by(|one, other| one.key.cmp(&other.key));
        Some(self.save_role(role, permissions, buckets))
    }

    fn revoke(
        &mut self,
        role: &[u8],
        range: KeyRange<'_>,
        buckets: &mut Buckets,
    ) -> Option<AuthRevision> {
        let before = self.roles.get(role)?;
        let kept: Vec<_> = before.iter().filter(|old| old.range() != range).cloned().collect();
        (kept.len() < before.len()).then(|| self.save_role(role, kept, buckets))
    }

    fn save_role(
        &mut self,
        name: &[u8],
        granted: Vec<Permission>,
        buckets: &mut Buckets,
    ) -> AuthRevision {
        let encoded: Vec<_> = granted.iter().map(Permission::to_bytes).collect();
        let permissions = encoded.iter().map(Vec::as_slice).collect();
        let role = AuthRole { name, permissions }.to_bytes();
        buckets.set(ROLES_BUCKET, name, Some(role));
        self.roles.insert(name.to_vec(), granted);
        AuthRevision::Raised
    }
}

impl User {
    fn read(user: &[u8]) -> User {
        let user = AuthUser::from_bytes_lossy(user);
        User {
            password: user.password.to_vec(),
            roles: user.roles.into_iter().map(<[u8]>::to_vec).collect(),
            no_password: user
                .options
                .map(|options| UserOptions::from_bytes_lossy(options).no_password),
        }
    }

    fn to_bytes(&self, name: &[u8]) -> Vec<u8> {
        let options = self.no_password.map(|no_password| UserOptions { no_password }.to_bytes());
        let user = AuthUser {
            name,
            password: &self.password,
            roles: self.roles.iter().map(Vec::as_slice).collect(),
            options: options.as_deref(),
        };
        user.to_bytes()
    }

    /// Sets the password from a request. Since 3.5 a request holds the hash, in base64. In 3.4 it
    /// holds the plaintext, and each member hashes it with a salt of its own. The salt here derives
    /// from the unique request ID, so that each replay of a WAL yields the same database.
    fn set_password(&mut self, plaintext: &[u8], hash: &[u8], request_id: u64) -> Option<()> {
        self.password = if self.no_password == Some(true) {
            Vec::new()
        } else if hash.is_empty() && !plaintext.is_empty() {
            let digest: [u8; 32] = Sha256::digest(request_id.to_be_bytes()).into();
            bcrypt_hash(plaintext, *digest.first_chunk()?).into_bytes()
        } else {
            STANDARD.decode(hash).ok()?
        };
        Some(())
    }
}

/// Hashes a password as Go's bcrypt does: at most 72 bytes count, with a terminating zero byte.
fn bcrypt_hash(password: &[u8], salt: [u8; 16]) -> String {
    const ENCODING: GeneralPurpose = GeneralPurpose::new(&BCRYPT, NO_PAD);
    let key: Vec<u8> = password.iter().copied().chain([0]).take(72).collect();
    // bcrypt's text form leaves out the last byte of the hash.
    let [hash @ .., _] = bcrypt::bcrypt(BCRYPT_COST, salt, &key);
    let salt = ENCODING.encode(salt);
    let hash = ENCODING.encode(hash);
    format!("$2a${BCRYPT_COST}${salt}{hash}")
}

impl Permission {
    fn read(permission: &[u8]) -> Permission {
        let AuthPermission { kind, key, end } = AuthPermission::from_bytes_lossy(permission);
        Permission { kind, key: key.to_vec(), end: end.to_vec() }
    }

    fn to_bytes(&self) -> Vec<u8> {
        AuthPermission { kind: self.kind, key: &self.key, end: &self.end }.to_bytes()
    }

    fn range(&self) -> KeyRange<'_> {
        KeyRange { key: &self.key, end: &self.end }
    }

    /// Returns true if the range holds at least one key.
    fn is_valid(&self) -> bool {
        !self.key.is_empty() && self.range().contains(&self.key)
    }
}

// The permissions that a request needs when authentication is enabled, and the user who sent it.
//
// A transaction needs the permissions of both branches. Compactions, lease grants, checkpoints and
// alarms need none when they are applied.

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
pub enum RequiredAccess<'a> {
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
pub fn required_access(data: &[u8], scope: Scope) -> Result<Vec<RequiredAccess<'_>>, WireError> {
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
            needs.push(RequiredAccess::LeaseKeys(lease));
        }
        // All requests on authentication, users and roles.
        AUTH_ENABLE..=ROLE_REVOKE_PERMISSION => needs.push(RequiredAccess::Admin),
        _ => {}
    }
    Ok(needs)
}

/// Adds the permission for the key of a `PutRequest`.
fn require_put<'a>(put: &PutRequest<'a>, needs: &mut Vec<RequiredAccess<'a>>) {
    needs.push(RequiredAccess::Write(KeyRange::one(put.key)));
}

/// Adds the permissions for the options of a `PutRequest`.
fn require_put_options<'a>(put: &PutRequest<'a>, needs: &mut Vec<RequiredAccess<'a>>) {
    if put.lease != 0 {
        needs.push(RequiredAccess::LeaseKeys(put.lease));
    }
    if put.prev_kv {
        needs.push(RequiredAccess::Read(KeyRange::one(put.key)));
    }
}

/// Adds the permissions for a `DeleteRangeRequest`.
fn require_delete<'a>(delete: DeleteRequest<'a>, needs: &mut Vec<RequiredAccess<'a>>) {
    let range = KeyRange { key: delete.key, end: delete.end };
    needs.push(RequiredAccess::Write(range));
    if delete.prev_kv {
        needs.push(RequiredAccess::Read(range));
    }
}

/// Adds the permissions for a `TxnRequest`.
fn require_txn<'a>(
    data: &'a [u8],
    scope: Scope,
    needs: &mut Vec<RequiredAccess<'a>>,
) -> Result<(), WireError> {
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            txn_request::COMPARE => {
                needs.push(RequiredAccess::Read(parse_compare(field.bytes()?)?.keys))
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
    needs: &mut Vec<RequiredAccess<'a>>,
) -> Result<(), WireError> {
    for field in Fields::new(data) {
        let field = field?;
        match field.number {
            request_op::RANGE if scope.reads == Reads::Checked => {
                let RangeRequest { key, end, .. } = RangeRequest::from_bytes(field.bytes()?)?;
                needs.push(RequiredAccess::Read(KeyRange { key, end }));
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
    fn adjacent_permissions_cover_a_range_together() {
        let granted = [("b", "d"), ("d", ""), ("d\0", "f"), ("g", "h"), ("x", "\0")];
        let permission =
            |(key, end): (&str, &str)| Permission { kind: WRITE, key: key.into(), end: end.into() };
        let user = User { roles: vec![b"role".to_vec()], ..User::default() };
        let auth = Auth {
            users: [(b"user".to_vec(), user)].into(),
            roles: [(b"role".to_vec(), granted.map(permission).to_vec())].into(),
            ..Auth::default()
        };
        let grants = |kind, key: &str, end: &str| {
            let key = key.as_bytes();
            let end = end.as_bytes();
            auth.grants(b"user", kind, KeyRange { key, end })
        };
        for (key, end) in [("b", "f"), ("c", "e"), ("d", ""), ("y", "\0"), ("x", "z")] {
            assert!(grants(WRITE, key, end), "{key}..{end}");
            assert!(!grants(READ, key, end), "{key}..{end}");
        }
        for (key, end) in [("a", "c"), ("e", "h"), ("f", ""), ("g", "\0"), ("g", "i")] {
            assert!(!grants(WRITE, key, end), "{key}..{end}");
        }
    }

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
