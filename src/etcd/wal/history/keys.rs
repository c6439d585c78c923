//! The partly known keys of a simulation.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use crate::etcd::wal::key_state::KeyState;
use crate::etcd::wal::request::KeyRange;

/// The states of all keys.
#[derive(Default)]
pub struct KeyStates<'a> {
    /// Keys that no request has named yet may exist.
    pub has_older_keys: bool,
    /// The keys that a request may have put, and that may still exist.
    live: BTreeMap<&'a [u8], KeyState<'a>>,
    /// Keys that were known to be absent at some time. `live` takes precedence.
    absent: HashSet<&'a [u8]>,
    /// The keys that a request may have attached to each lease.
    pub attached: HashMap<i64, BTreeSet<&'a [u8]>>,
}

impl<'a> KeyStates<'a> {
    pub fn new(has_older_keys: bool) -> KeyStates<'a> {
        KeyStates {
            has_older_keys,
            ..KeyStates::default()
        }
    }

    pub fn get(&self, key: &[u8]) -> KeyState<'a> {
        match self.live.get(key) {
            Some(&state) => state,
            None if self.has_older_keys && !self.absent.contains(key) => KeyState::Unknown,
            None => KeyState::Absent,
        }
    }

    pub fn set(&mut self, key: &'a [u8], state: KeyState<'a>) {
        if state == self.get(key) {
            return;
        }
        if state == KeyState::Absent {
            self.live.remove(key);
            self.absent.insert(key);
        } else {
            self.live.insert(key, state);
        }
    }

    /// Returns the keys in `range` that may exist, except older keys that no request has named.
    pub fn in_range(&self, range: KeyRange<'a>) -> impl Iterator<Item = &'a [u8]> + '_ {
        self.live
            .range(range.key..)
            .map(|(&key, _)| key)
            .take_while(move |key| range.contains(key))
    }

    /// Iterates over the states of the keys in `range`, older keys included.
    pub fn states(&self, range: KeyRange<'a>) -> impl Iterator<Item = KeyState<'a>> {
        // `in_range` lacks the older keys of a range, and a single key that is not live.
        let rest = if !range.end.is_empty() {
            self.has_older_keys.then_some(KeyState::Unknown)
        } else if self.live.contains_key(range.key) {
            None
        } else {
            Some(self.get(range.key))
        };
        self.in_range(range).map(|key| self.get(key)).chain(rest)
    }
}
