//! The best guess for the state of one key while the WAL is joined with the pages, and whether the
//! guess is proved.

use super::scan::{PageRecord, Removal};
use crate::etcd::mvcc::record::KeyValue;
use crate::etcd::wal::apply::compares;
use crate::etcd::wal::request::{Compare, CompareTarget};

/// An answer that is either proved or the likeliest one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Guess {
    pub holds: bool,
    pub is_certain: bool,
}

impl Guess {
    pub const YES: Guess = Guess::certain(true);

    pub const fn certain(holds: bool) -> Guess {
        Guess {
            holds,
            is_certain: true,
        }
    }

    pub fn likely(holds: bool) -> Guess {
        Guess {
            holds,
            is_certain: false,
        }
    }

    pub fn and(self, other: Guess) -> Guess {
        match [self, other].contains(&Guess::certain(false)) {
            true => Guess::certain(false),
            false => Guess {
                holds: self.holds && other.holds,
                is_certain: self.is_certain && other.is_certain,
            },
        }
    }
}

/// The revision at one point of the WAL, and what the pages show of the time up to it.
#[derive(Debug, Clone, Copy)]
pub struct Moment {
    /// The bounds of the revision, and its likeliest value.
    pub min: i64,
    pub max: i64,
    pub estimate: i64,
    /// The compact revision of the newest B+tree. The tree shows no earlier state.
    pub compacted: i64,
    /// The last revision so far that neither the WAL nor the B+tree accounts for, or 0.
    pub last_unknown: i64,
    /// The last revision that an unreadable WAL entry can have created so far, or 0.
    pub last_lost_entry: i64,
}

/// The state of a key.
#[derive(Debug, Clone, Default)]
pub struct KeyState<'p, 'a> {
    /// `None` if the key does not exist.
    pub kv: Option<KeyValue<'a>>,
    /// Existence, value and lease are proved.
    pub is_certain: bool,
    /// `create_revision` and `version` are proved.
    pub has_exact_counters: bool,
    /// The state comes from a request of the WAL, not from a record.
    pub is_from_wal: bool,
    /// The key's last record so far.
    pub last_record: Option<&'p PageRecord<'a>>,
    /// The lowest `mod_revision` that the key can have.
    lowest: i64,
    /// The highest revision at which a request so far can have changed the key; 0 if none can.
    pub highest: i64,
    /// A request that may have decided the state falls into a gap of the B+tree.
    is_in_gap: bool,
    /// The key's records that are not known to be in the past yet.
    later: &'p [&'p PageRecord<'a>],
}

impl<'p, 'a> KeyState<'p, 'a> {
    /// Creates the state before all of the key's `records`, which are in revision order.
    pub fn before(records: &'p [&'p PageRecord<'a>]) -> KeyState<'p, 'a> {
        KeyState {
            later: records,
            ..KeyState::default()
        }
    }

    /// Takes in the records up to `now`, and the state that the B+tree proves.
    pub fn catch_up(&mut self, now: &Moment) {
        while let Some((&next, rest)) = self.later.split_first()
            && next.record.key.revision.main <= now.min
        {
            (self.later, self.last_record) = (rest, Some(next));
            let (revision, kv) = (next.record.key.revision.main, next.record.kv);
            let is_same = |own: KeyValue<'_>| (own.value, own.lease) == (kv.value, kv.lease);
            if revision > self.highest {
                self.take_record();
                self.is_in_gap = false;
            } else if revision >= self.lowest
                && !next.record.key.is_tombstone
                && self.kv.is_some_and(is_same)
            {
                // The record of the request that put the key.
                (self.kv, self.lowest, self.has_exact_counters) = (Some(kv), revision, true);
            }
        }
        self.is_certain &= !self.is_from_wal || self.lowest > now.last_lost_entry;
        let is_in_tree = !self.is_in_gap && self.highest <= now.min && now.compacted <= now.min;
        if !is_in_tree || self.is_certain && self.is_from_wal {
            return;
        }
        self.take_record();
        self.is_certain = match self.last_record {
            Some(last) if last.is_in_tree => last.record.key.revision.main > now.last_unknown,
            _ => now.last_unknown == 0 && self.kv.is_none(),
        };
    }

    /// Returns the state that the last record shows.
    pub fn recorded(&self) -> Option<KeyValue<'a>> {
        let last = self
            .last_record
            .filter(|last| !last.record.key.is_tombstone)?;
        (last.is_in_tree || last.removal == Removal::None).then_some(last.record.kv)
    }

    fn take_record(&mut self) {
        self.kv = self.recorded();
        self.lowest = self
            .last_record
            .map_or(0, |last| last.record.key.revision.main);
        (self.is_from_wal, self.is_certain, self.has_exact_counters) = (false, false, true);
    }

    /// Returns true if the WAL proves a state that the B+tree should have, and has not.
    pub fn contradicts_tree(&self) -> bool {
        let content = |kv: Option<KeyValue<'a>>| kv.map(|kv| (kv.value, kv.lease));
        let is_in_tree = self.last_record.is_none_or(|last| last.is_in_tree);
        self.is_certain
            && self.is_from_wal
            && !self.is_in_gap
            && is_in_tree
            && content(self.kv) != content(self.recorded())
    }

    /// Returns true if a request that was guessed to fail may have changed the key.
    pub fn is_guessed(&self) -> bool {
        !self.is_certain && self.is_in_gap
    }

    /// Returns true if `mod_revision` is proved.
    pub fn has_exact_revision(&self) -> bool {
        !self.is_from_wal
            || self.lowest == self.highest
            || self
                .last_record
                .is_some_and(|last| self.kv == Some(last.record.kv))
    }

    /// Evaluates a compare of a Txn on this key.
    pub fn satisfies(&mut self, compare: &Compare<'_>, now: &Moment) -> Guess {
        let holds = match (self.kv, compare.with) {
            (None, CompareTarget::Value(_)) => false,
            (kv, _) => compares(&kv.unwrap_or_default(), compare),
        };
        let is_exact = match compare.with {
            CompareTarget::Value(_) | CompareTarget::Lease(_) => true,
            CompareTarget::Version(0) | CompareTarget::Created(0) | CompareTarget::Modified(0) => {
                true
            }
            CompareTarget::Modified(_) => self.has_exact_revision(),
            _ => self.has_exact_counters,
        };
        if self.is_certain && (is_exact || self.kv.is_none()) {
            return Guess::certain(holds);
        }
        if compare.result != 0 {
            return Guess::likely(holds);
        }
        // Clients compare with a number that they have read, so a possible number is the right one.
        let is_open = !self.is_from_wal || self.lowest <= now.last_lost_entry;
        match compare.with {
            CompareTarget::Version(0) | CompareTarget::Created(0) | CompareTarget::Modified(0) => {
                let is_kept = self.last_record.is_some_and(|last| last.is_in_tree);
                Guess::likely(holds || is_open && !is_kept)
            }
            CompareTarget::Modified(revision) => {
                let last = self
                    .last_record
                    .map_or(0, |last| last.record.key.revision.main);
                let highest = if is_open { now.max } else { self.highest };
                let is_possible = (self.lowest..=highest).contains(&revision);
                match revision < last || self.is_certain && !is_possible {
                    true => Guess::certain(false),
                    false => Guess::likely(is_possible),
                }
            }
            CompareTarget::Version(version) => {
                let holds = version >= self.kv.map_or(0, |kv| kv.version);
                if let Some(kv) = self.kv.as_mut().filter(|_| holds) {
                    kv.version = version;
                }
                Guess::likely(holds)
            }
            _ => Guess::likely(holds),
        }
    }

    /// Notes that the request after `now` may have changed the key, and probably has not.
    pub fn doubt(&mut self, now: &Moment, is_in_gap: bool) {
        self.is_certain = false;
        self.highest = now.max.saturating_add(1);
        self.is_in_gap |= is_in_gap;
    }

    /// Notes that the request after `now` has put `kv`, or has deleted the key.
    pub fn write(
        &mut self,
        kv: Option<KeyValue<'a>>,
        is_certain: bool,
        now: &Moment,
        is_in_gap: bool,
    ) {
        let revision = now.estimate.saturating_add(1);
        let is_known = is_certain && self.is_certain;
        self.has_exact_counters = is_known
            && self
                .kv
                .map_or(now.min == now.max, |_| self.has_exact_counters);
        let before = self.kv;
        self.kv = kv.map(|kv| KeyValue {
            create_revision: before.map_or(revision, |before| before.create_revision),
            mod_revision: revision,
            version: before.map_or(1, |before| before.version.saturating_add(1)),
            ..kv
        });
        self.highest = now.max.saturating_add(1);
        self.lowest = match kv {
            Some(_) => self.lowest.max(now.min).saturating_add(1).min(self.highest),
            None => self.highest.saturating_add(1),
        };
        self.is_in_gap = is_in_gap || self.is_in_gap && !is_certain;
        (self.is_from_wal, self.is_certain) = (true, is_certain);
    }

    /// Notes that the key had the `mod_revision` that a Txn has compared it with.
    pub fn had_revision(&mut self, revision: i64) {
        self.lowest = self.lowest.max(revision);
    }

    /// Notes that the last write happened as it was guessed, at the estimated revision.
    pub fn confirm(&mut self) {
        self.is_certain = true;
        if let Some(kv) = self.kv {
            (self.lowest, self.highest) = (kv.mod_revision, kv.mod_revision);
        }
    }
}
