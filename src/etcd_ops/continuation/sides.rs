//! The data in which the sides of a split cluster differ. Their revisions cannot be compared, so only
//! keys, values, users and roles count.

use std::collections::HashSet;

use crate::bolt::Snapshot;
use crate::datadir::audit::LiveKeys;
use crate::etcd::buckets::{AUTH_BUCKETS, bucket};

/// The result of the repair of one side.
pub struct SideState<'a> {
    pub database: &'a Snapshot,
    pub live: LiveKeys<'a>,
    pub revision: i64,
}

/// The data of one side, compared with all others.
#[derive(Debug, Clone, Default)]
pub struct SideData {
    /// The number of live keys.
    pub keys: u64,
    /// The revision, including the writes in the WAL.
    pub revision: i64,
    /// The keys that no other side has.
    pub own_keys: u64,
    /// The keys that other sides have too, but none with this value.
    pub own_values: u64,
    /// The first of both kinds.
    pub first_own: Option<Vec<u8>>,
    /// The keys that another side has, and this one lacks or has with another value.
    pub lacking: u64,
    /// Another side has other users, roles or authentication settings.
    pub has_other_auth: bool,
}

impl SideData {
    /// Compares `own` with `others`.
    pub fn of(own: &SideState<'_>, others: &[&SideState<'_>]) -> SideData {
        let mut data =
            SideData { keys: own.live.count(), revision: own.revision, ..SideData::default() };
        for (&key, kv) in own.live.by_key() {
            let mut elsewhere = others.iter().filter_map(|it| it.live.by_key().get(key)).peekable();
            if elsewhere.peek().is_none() {
                data.own_keys += 1;
            } else if elsewhere.all(|other| other.value != kv.value) {
                data.own_values += 1;
            } else {
                continue;
            }
            if data.first_own.as_deref().is_none_or(|first| key < first) {
                data.first_own = Some(key.to_vec());
            }
        }
        let foreign = others.iter().flat_map(|other| other.live.by_key().values());
        let lacking = foreign
            .filter(|kv| own.live.by_key().get(kv.key).is_none_or(|it| it.value != kv.value));
        data.lacking = lacking.map(|kv| kv.key).collect::<HashSet<_>>().len() as u64;
        data.has_other_auth =
            others.iter().any(|other| auth_of(other.database).ne(auth_of(own.database)));
        data
    }

    /// Returns true if this side has the data of all others.
    pub fn lacks_nothing(&self) -> bool {
        self.lacking == 0 && !self.has_other_auth
    }
}

fn auth_of(database: &Snapshot) -> impl Iterator<Item = (&[u8], &[u8])> {
    let buckets = AUTH_BUCKETS.into_iter().filter_map(|name| bucket(database, name).ok()?);
    let elements = buckets.flat_map(|bucket| bucket.iter().flatten());
    // Only some starts of etcd store this counter.
    elements.filter(|element| element.key != b"authRevision").map(|it| (it.key, it.value))
}
