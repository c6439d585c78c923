//! The recorded histories, and the accidents that are made from them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::common::rng::Rng;
use crate::etcd::support::keys::live_values;
use crate::etcd::support::sparse;

const PAGE: usize = 4096;

/// The CRC-32 of the value of each live key.
pub type State = BTreeMap<String, u32>;

/// Reads the keys in the database of a data directory.
pub fn read_state(directory: &Path) -> State {
    let values = live_values(&directory.join("member/snap/db"));
    values.into_iter().map(|(key, value)| (key, crc32fast::hash(&value))).collect()
}

/// An acknowledged write.
#[derive(Deserialize)]
pub struct Write {
    pub revision: i64,
    pub key: String,
    /// `None` for a deletion.
    pub checksum: Option<u32>,
}

/// The acknowledged writes of one history.
#[derive(Deserialize)]
pub struct Ledger {
    pub writes: Vec<Write>,
    /// The revision of each copy and snapshot of this history.
    pub revisions: BTreeMap<String, i64>,
    /// The keys of the older copies after they have run again, and have acknowledged more writes.
    #[serde(skip)]
    pub continuation: State,
    /// The revision of the first put that the last WAL has. Earlier requests are purged.
    #[serde(skip)]
    pub wal_start: i64,
}

impl Ledger {
    fn read(history: &Path) -> Ledger {
        let mut ledger: Ledger =
            serde_json::from_slice(&fs::read(history.join("ledger.json")).unwrap()).unwrap();
        let continued = history.join("older-written/m0");
        if continued.exists() {
            ledger.continuation = read_state(&continued);
        }
        let logged = checksums_in_wal(&history.join("last/m0/member/wal"));
        let is_logged = |write: &&Write| write.checksum.is_some_and(|sum| logged.contains(&sum));
        ledger.wal_start = ledger.writes.iter().find(is_logged).unwrap().revision;
        ledger
    }

    pub fn state_at(&self, revision: i64) -> State {
        let mut state = State::new();
        for write in self.writes.iter().take_while(|write| write.revision <= revision) {
            match write.checksum {
                Some(checksum) => state.insert(write.key.clone(), checksum),
                None => state.remove(&write.key),
            };
        }
        state
    }
}

/// Returns the checksums of the values at the start of the only segment in `wal`.
fn checksums_in_wal(wal: &Path) -> BTreeSet<u32> {
    let segment = fs::read_dir(wal).unwrap().next().unwrap().unwrap().path();
    let mut bytes = Vec::new();
    File::open(segment).unwrap().take(8 * PAGE as u64).read_to_end(&mut bytes).unwrap();
    let text = String::from_utf8_lossy(&bytes);
    let values = text
        .match_indices(r#"{"apiVersion""#)
        .filter_map(|(start, _)| text[start..].split_inclusive(r#"x"}"#).next());
    values.map(|value| crc32fast::hash(value.as_bytes())).collect()
}

/// The fate of one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    Sound,
    StoppedEarly,
    Older,
    /// An older copy that has run, and has taken writes.
    OlderWritten,
    Emptied,
    EmptiedWritten,
    Truncated {
        percent: usize,
    },
    LostPages {
        seed: u64,
    },
    NoDatabase,
    NoWal,
    Gone,
    /// The recorded `copy` after an attempt of the operator, which may then have lost pages.
    Attempted {
        copy: &'static str,
        lost_pages: Option<u64>,
    },
}

impl Fate {
    fn random(rng: &mut Rng) -> Fate {
        let fates = [
            Fate::Sound,
            Fate::StoppedEarly,
            Fate::Older,
            Fate::OlderWritten,
            Fate::Emptied,
            Fate::EmptiedWritten,
            Fate::Truncated { percent: rng.range(5, 40) },
            Fate::Truncated { percent: rng.range(40, 95) },
            Fate::LostPages { seed: rng.next() % 1000 },
            Fate::LostPages { seed: rng.next() % 1000 },
            Fate::NoDatabase,
            Fate::NoWal,
            Fate::Gone,
        ];
        *rng.pick(&fates)
    }

    /// Returns the name of the recorded copy that the member starts from.
    fn copy(self) -> Option<&'static str> {
        Some(match self {
            Fate::Gone => return None,
            Fate::StoppedEarly => "early",
            Fate::Older => "older",
            Fate::OlderWritten => "older-written",
            Fate::Emptied => "emptied",
            Fate::EmptiedWritten => "emptied-written",
            Fate::Attempted { copy, .. } => copy,
            _ => "last",
        })
    }

    /// Returns the member's revision before the damage; `None` if it has left the ledger's history.
    pub fn revision(self, ledger: &Ledger) -> Option<i64> {
        ledger.revisions.get(self.copy()?).copied()
    }

    /// Returns true if the member has run with a raft log that the ledger's cluster never had.
    pub fn has_diverged(self) -> bool {
        matches!(
            self,
            Fate::OlderWritten | Fate::Emptied | Fate::EmptiedWritten | Fate::Attempted { .. }
        )
    }

    /// Applies the damage of this fate to a `member` directory.
    pub fn damage(self, member: &Path) {
        let database = member.join("snap/db");
        // A start that has panicked may have left no database.
        let Ok(mut bytes) = fs::read(&database) else {
            return;
        };
        match self {
            Fate::NoDatabase => return fs::remove_file(database).unwrap(),
            Fate::NoWal => return fs::remove_dir_all(member.join("wal")).unwrap(),
            Fate::Truncated { percent } => {
                let used = bytes.iter().rposition(|&byte| byte != 0).unwrap();
                bytes.truncate(used * percent / 100 / PAGE * PAGE);
            }
            Fate::LostPages { seed } | Fate::Attempted { lost_pages: Some(seed), .. } => {
                let mut rng = Rng::new(seed);
                let rarity = rng.range(2, 10);
                bytes.chunks_mut(PAGE).filter(|_| rng.one_in(rarity)).for_each(|page| page.fill(0));
            }
            _ => return,
        }
        fs::write(database, bytes).unwrap();
    }
}

/// The machine of a member after the accident. No file shows its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Machine {
    Unchanged,
    Deleted,
    /// The machine has another peer URL than the recorded one.
    Moved,
}

/// The snapshot that the operator has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Backup {
    None,
    Own(&'static str),
    /// A snapshot of a cluster with the same IDs and key names.
    Foreign(&'static str),
}

/// The files that are left of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Accident {
    pub is_purged: bool,
    pub fates: Vec<Fate>,
    pub backup: Backup,
    /// The operator has renamed the `member` of the first directory to `member.bak`.
    pub is_moved: bool,
}

impl Accident {
    pub fn random(rng: &mut Rng) -> Accident {
        let mut fates = vec![Fate::random(rng)];
        if !rng.one_in(3) {
            // One cause often strikes two members.
            fates.push(if rng.one_in(3) { fates[0] } else { Fate::random(rng) });
            fates.insert(rng.below(3), Fate::random(rng));
        }
        let foreign = *rng.pick(&["fresh.db", "nightly.db"].map(Backup::Foreign));
        let backups = [Backup::None, Backup::Own("fresh.db"), Backup::Own("nightly.db"), foreign];
        let (is_purged, backup) = (!rng.one_in(4), *rng.pick(&backups));
        let accident = Accident { is_purged, fates, backup, is_moved: false };
        if accident.has_survivor() {
            Accident { is_moved: rng.one_in(6), ..accident }
        } else {
            Accident::random(rng)
        }
    }

    /// Returns the machine of each member. A member that is gone has lost its machine, and a member
    /// that was stopped early has been moved meanwhile.
    pub fn machines(&self) -> Vec<Machine> {
        let machine = |fate: &Fate| match fate {
            Fate::Gone => Machine::Deleted,
            Fate::StoppedEarly => Machine::Moved,
            _ => Machine::Unchanged,
        };
        self.fates.iter().map(machine).collect()
    }

    /// Returns true if a member of the ledger's history is left. Otherwise no file knows of it.
    fn has_survivor(&self) -> bool {
        self.fates.iter().any(|&fate| fate != Fate::Gone && !fate.has_diverged())
    }

    /// Returns the accidents that lack the backup, one member, or one damaged database.
    pub fn with_less_input(&self) -> Vec<Accident> {
        let mut lesser = vec![Accident { backup: Backup::None, ..self.clone() }];
        for (number, fate) in self.fates.iter().enumerate() {
            let is_damaged = matches!(fate, Fate::Truncated { .. } | Fate::LostPages { .. });
            for worse in is_damaged.then_some(Fate::NoDatabase).into_iter().chain([Fate::Gone]) {
                let mut accident = self.clone();
                accident.fates[number] = worse;
                lesser.push(accident);
            }
        }
        lesser.retain(|accident| accident != self && accident.has_survivor());
        lesser
    }

    pub fn history(&self, recordings: &Path, is_purged: bool) -> PathBuf {
        let wal = if is_purged { "purged" } else { "whole" };
        recordings.join(format!("{}-{wal}", self.fates.len()))
    }

    pub fn ledger(&self, recordings: &Path) -> Ledger {
        Ledger::read(&self.history(recordings, self.is_purged))
    }

    /// Creates `backup.db` and the data directories in `place`. Returns the paths of the latter.
    pub fn create(&self, recordings: &Path, place: &Path) -> Vec<String> {
        let own = self.history(recordings, self.is_purged);
        let backup = place.join("backup.db");
        match self.backup {
            Backup::None => {}
            Backup::Own(name) => sparse::copy(&own.join(name), &backup),
            Backup::Foreign(name) => {
                sparse::copy(&self.history(recordings, !self.is_purged).join(name), &backup);
            }
        }
        let mut names = Vec::new();
        for (number, fate) in self.fates.iter().enumerate() {
            let Some(copy) = fate.copy() else {
                continue;
            };
            let name = format!("m{number}");
            sparse::copy(&own.join(copy).join(&name), &place.join(&name));
            let member = place.join(&name).join("member");
            fate.damage(&member);
            if self.is_moved && names.is_empty() {
                fs::rename(&member, member.with_extension("bak")).unwrap();
                names.push(format!("{name}/member.bak"));
            } else {
                names.push(name);
            }
        }
        names
    }
}
