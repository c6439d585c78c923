//! etcd's auth store during a replay: users, roles, and the permissions that they grant.
//!
//! | bucket | content |
//! | --- | --- |
//! | `auth` | `authEnabled` (one byte), `authRevision` (8 bytes, big-endian) |
//! | `authUsers` | name → User {1 name, 2 bcrypt hash, 3 roles, 4 options {1 no password}} |
//! | `authRoles` | name → Role {1 name, 2 permissions {1 type, 2 key, 3 range_end}} |

use std::collections::BTreeMap;

use base64::Engine;
use base64::alphabet::BCRYPT;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD, STANDARD};
use sha2::{Digest, Sha256};

use super::permissions::{Access, Caller, Scope, required};
use crate::bolt::Snapshot;
use crate::codec::protobuf::{put_bytes, put_number};
use crate::etcd::buckets::{AUTH_BUCKET, ROLES_BUCKET, USERS_BUCKET};
use crate::etcd::meta::elements;
use crate::etcd::wal::buckets::Buckets;
use crate::etcd::wal::request::{AuthChange, KeyRange, Message};

const ENABLED: &[u8] = b"authEnabled";
const REVISION: &[u8] = b"authRevision";
/// The name of the administrator, and of the role that permits everything.
const ROOT: &[u8] = b"root";
/// The default of etcd's `--bcrypt-cost`.
const BCRYPT_COST: u32 = 10;

/// The types of a permission.
const READ: u64 = 0;
const WRITE: u64 = 1;
const READ_WRITE: u64 = 2;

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
#[derive(Debug, Default)]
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
        Auth::of(|bucket| elements(base, bucket).map(|e| (e.key, e.value)))
    }

    /// Reads the auth store from `entries`, which returns the keys and values of a bucket.
    pub fn of<'e, I>(entries: impl Fn(&'static [u8]) -> I) -> Auth
    where
        I: Iterator<Item = (&'e [u8], &'e [u8])>,
    {
        let setting =
            |name| entries(AUTH_BUCKET).find_map(|(key, value)| (key == name).then_some(value));
        let revision = setting(REVISION).and_then(|bytes| bytes.try_into().ok());
        let users =
            entries(USERS_BUCKET).map(|(name, user)| (name.to_vec(), User::read(Message(user))));
        let roles = entries(ROLES_BUCKET).map(|(name, role)| {
            let permissions = Message(role).repeated(2).map(Message);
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

    /// Returns true if the user has the root role.
    pub fn is_admin(&self, user: &[u8]) -> bool {
        let user = self.users.get(user);
        user.is_some_and(|user| user.roles.iter().any(|role| role == ROOT))
    }

    /// Returns true if the caller has a permission, given that authentication is enabled.
    /// [`Access::LeaseKeys`] needs the root role here; other users are checked key by key.
    pub fn permits(&self, caller: &Caller<'_>, access: Access<'_>) -> bool {
        let (kind, range) = match access {
            Access::Admin | Access::LeaseKeys(_) => return self.is_admin(caller.user),
            Access::Read(range) => (READ, range),
            Access::Write(range) => (WRITE, range),
        };
        caller.auth_revision >= self.revision
            && (self.is_admin(caller.user) || self.grants(caller.user, kind, range))
    }

    /// Returns true if every release of etcd permits the request in the entry `data`.
    pub fn permits_request(&self, data: &[u8]) -> bool {
        let scope = Scope {
            whole_transaction: true,
            reads: true,
        };
        let permits = |access| self.permits(&Caller::read(data), access);
        !self.is_enabled || required(data, scope).is_ok_and(|all| all.into_iter().all(permits))
    }

    /// Returns true if the union of the user's permissions covers `range`.
    fn grants(&self, user: &[u8], kind: u64, range: KeyRange<'_>) -> bool {
        let roles = self.users.get(user).into_iter().flat_map(|u| &u.roles);
        let granted = roles.filter_map(|role| self.roles.get(role)).flatten();
        let granted = granted.filter(|p| [kind, READ_WRITE].contains(&p.kind) && p.is_valid());
        let mut granted = granted.map(Permission::range);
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
    pub fn change(&mut self, change: AuthChange<'_>, request: u64, buckets: &mut Buckets) -> bool {
        let message = Message(change.message);
        let name = message.bytes(1);
        let is_changed = match change.field {
            1000 => self.set_enabled(true, buckets),
            1011 => self.set_enabled(false, buckets),
            1100..=1105 => self.change_user(change.field, message, request, buckets),
            1200 if name.is_empty() || self.roles.contains_key(name) => None,
            1200 => Some(self.save_role(name, Vec::new(), buckets)),
            1201 => self.delete_role(name, buckets),
            1203 => self.grant(name, Permission::read(Message(message.bytes(2))), buckets),
            1204 => self.revoke(name, message.key_range(2, 3), buckets),
            _ => None,
        };
        if is_changed == Some(true) {
            self.revision = self.revision.saturating_add(1);
            buckets.set(
                AUTH_BUCKET,
                REVISION,
                Some(self.revision.to_be_bytes().to_vec()),
            );
        }
        is_changed.is_some()
    }

    // The functions below return `None` if etcd refuses the change, and otherwise true if the auth
    // revision increases.

    fn set_enabled(&mut self, is_enabled: bool, buckets: &mut Buckets) -> Option<bool> {
        if self.is_enabled == is_enabled {
            return Some(false);
        }
        if is_enabled && !self.is_admin(ROOT) {
            return None;
        }
        self.is_enabled = is_enabled;
        buckets.set(AUTH_BUCKET, ENABLED, Some(vec![u8::from(is_enabled)]));
        Some(!is_enabled)
    }

    fn change_user(
        &mut self,
        field: u32,
        message: Message<'_>,
        request: u64,
        buckets: &mut Buckets,
    ) -> Option<bool> {
        let (name, argument) = (message.bytes(1), message.bytes(2));
        let is_protected = self.is_enabled && name == ROOT;
        let user = match (field, self.users.get(name).cloned()) {
            // Add {1 name, 2 password, 3 options, 4 hash}
            (1100, None) if !name.is_empty() => {
                let mut user = User {
                    no_password: Some(Message(message.bytes(3)).number(1) != 0),
                    ..User::default()
                };
                user.set_password(argument, message.bytes(4), request)?;
                user
            }
            // Delete {1 name}
            (1101, Some(_)) if !is_protected => {
                self.users.remove(name);
                buckets.set(USERS_BUCKET, name, None);
                return Some(true);
            }
            // ChangePassword {1 name, 2 password, 3 hash}
            (1103, Some(mut user)) => {
                user.set_password(argument, message.bytes(3), request)?;
                user
            }
            // GrantRole {1 name, 2 role}
            (1104, Some(mut user)) if argument == ROOT || self.roles.contains_key(argument) => {
                let Err(position) = user.roles.binary_search(&argument.to_vec()) else {
                    return Some(false);
                };
                user.roles.insert(position, argument.to_vec());
                user
            }
            // RevokeRole {1 name, 2 role}
            (1105, Some(mut user)) if !(is_protected && argument == ROOT) => {
                let position = user.roles.iter().position(|role| role == argument)?;
                user.roles.remove(position);
                user
            }
            _ => return None,
        };
        buckets.set(USERS_BUCKET, name, Some(user.to_bytes(name)));
        self.users.insert(name.to_vec(), user);
        Some(true)
    }

    fn delete_role(&mut self, name: &[u8], buckets: &mut Buckets) -> Option<bool> {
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
        Some(true)
    }

    fn grant(&mut self, role: &[u8], new: Permission, buckets: &mut Buckets) -> Option<bool> {
        // etcd before 3.4.25 and 3.5.8 stores an invalid range, which permits nothing.
        let mut permissions = self.roles.get(role).filter(|_| new.is_valid())?.clone();
        // etcd updates only the first permission with the key, and otherwise adds a duplicate.
        let first = permissions.iter_mut().find(|old| old.key >= new.key);
        match first.filter(|old| old.range() == new.range()) {
            Some(old) => old.kind = new.kind,
            None => permissions.push(new),
        }
        permissions.sort_by(|one, other| one.key.cmp(&other.key));
        Some(self.save_role(role, permissions, buckets))
    }

    fn revoke(&mut self, role: &[u8], range: KeyRange<'_>, buckets: &mut Buckets) -> Option<bool> {
        let before = self.roles.get(role)?;
        let kept = before.iter().filter(|old| old.range() != range);
        let kept: Vec<_> = kept.cloned().collect();
        (kept.len() < before.len()).then(|| self.save_role(role, kept, buckets))
    }

    fn save_role(&mut self, name: &[u8], granted: Vec<Permission>, buckets: &mut Buckets) -> bool {
        let mut role = Vec::new();
        put_bytes(&mut role, 1, name);
        for permission in &granted {
            put_bytes(&mut role, 2, &permission.to_bytes());
        }
        buckets.set(ROLES_BUCKET, name, Some(role));
        self.roles.insert(name.to_vec(), granted);
        true
    }
}

impl User {
    fn read(user: Message<'_>) -> User {
        let options = user.repeated(4).last();
        User {
            password: user.bytes(2).to_vec(),
            roles: user.repeated(3).map(<[u8]>::to_vec).collect(),
            no_password: options.map(|options| Message(options).number(1) != 0),
        }
    }

    fn to_bytes(&self, name: &[u8]) -> Vec<u8> {
        let mut user = Vec::new();
        put_bytes(&mut user, 1, name);
        if !self.password.is_empty() {
            put_bytes(&mut user, 2, &self.password);
        }
        for role in &self.roles {
            put_bytes(&mut user, 3, role);
        }
        if let Some(no_password) = self.no_password {
            let mut options = Vec::new();
            if no_password {
                put_number(&mut options, 1, 1);
            }
            put_bytes(&mut user, 4, &options);
        }
        user
    }

    /// Sets the password from a request. Since 3.5 a request holds the hash, in base64. In 3.4 it
    /// holds the plaintext, and each member hashes it with a salt of its own. The salt here derives
    /// from the unique request ID, so that each replay of a WAL yields the same database.
    fn set_password(&mut self, plaintext: &[u8], hash: &[u8], request: u64) -> Option<()> {
        self.password = if self.no_password == Some(true) {
            Vec::new()
        } else if hash.is_empty() && !plaintext.is_empty() {
            let digest: [u8; 32] = Sha256::digest(request.to_be_bytes()).into();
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
    let [hash @ .., _] = bcrypt::bcrypt(BCRYPT_COST, salt, &key);
    let (salt, hash) = (ENCODING.encode(salt), ENCODING.encode(hash));
    format!("$2a${BCRYPT_COST}${salt}{hash}")
}

impl Permission {
    fn read(permission: Message<'_>) -> Permission {
        Permission {
            kind: permission.number(1),
            key: permission.bytes(2).to_vec(),
            end: permission.bytes(3).to_vec(),
        }
    }

    fn to_bytes(&self) -> Vec<u8> {
        let mut permission = Vec::new();
        if self.kind != READ {
            put_number(&mut permission, 1, self.kind);
        }
        for (field, bytes) in [(2, &self.key), (3, &self.end)] {
            if !bytes.is_empty() {
                put_bytes(&mut permission, field, bytes);
            }
        }
        permission
    }

    fn range(&self) -> KeyRange<'_> {
        KeyRange {
            key: &self.key,
            end: &self.end,
        }
    }

    /// Returns true if the range holds at least one key.
    fn is_valid(&self) -> bool {
        !self.key.is_empty() && self.range().contains(&self.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adjacent_permissions_cover_a_range_together() {
        let granted = [("b", "d"), ("d", ""), ("d\0", "f"), ("g", "h"), ("x", "\0")];
        let permission = |(key, end): (&str, &str)| Permission {
            kind: WRITE,
            key: key.into(),
            end: end.into(),
        };
        let user = User {
            roles: vec![b"role".to_vec()],
            ..User::default()
        };
        let auth = Auth {
            users: [(b"user".to_vec(), user)].into(),
            roles: [(b"role".to_vec(), granted.map(permission).to_vec())].into(),
            ..Auth::default()
        };
        let grants = |kind, key: &str, end: &str| {
            let (key, end) = (key.as_bytes(), end.as_bytes());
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
}
