//! A commit of the library to a file that has lost writes leaves `repair` as much to recover.

use std::fs;
use std::io::ErrorKind;

use boltfs::bolt::{Db, Error, Map, OpenOptions, Snapshot};

use super::boltfs;
use super::power_cuts::{COMMITS, record_histories, replay};
use super::workloads::{Commit, PAGE};
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::tier::scaled;
use crate::common::{Oracle, TempDir};

/// The bucket that the commit adds.
const MARKER: &[u8] = b"marker";

/// Repairs a copy of `disk`. Returns the number of the commit whose content bbolt then reads, or
/// `None` if the repair is refused or gives a state that never existed.
fn recovered_commit(history: &[Commit], disk: &[u8]) -> Option<usize> {
    let directory = TempDir::new("repaired");
    let path = directory.join("db");
    fs::write(&path, disk).unwrap();
    let repaired = boltfs(&directory, &["repair", "db"]);
    if !repaired.is_success() && fs::read(&path).unwrap() == disk {
        return None;
    }
    let mut content = Oracle::shared().dump(&path).unwrap();
    content.nodes.remove(MARKER);
    history.iter().rposition(|commit| commit.content == content)
}

#[derive(Debug, Default)]
struct Tally {
    /// Files in which `Db::check` finds nothing. A stale page that fits its place is invisible.
    sound: usize,
    appended: usize,
    refused: usize,
    /// Refused files of which `repair` recovers less after a commit with the opt-in.
    lost_by_opt_in: usize,
}

impl Tally {
    /// Commits to `disk`, which is what `history` has left.
    fn add(&mut self, history: &[Commit], disk: &[u8]) {
        let directory = TempDir::new("library");
        let path = directory.join("db");
        fs::write(&path, disk).unwrap();
        let Ok(mut db) = Db::open(&path) else {
            return;
        };
        if db.check().is_sound() {
            self.sound += 1;
            return;
        }
        let commit = |db: &mut Db| {
            let tx = db.begin_write()?;
            tx.create_bucket(MARKER)?.put("k", [b'm'; 3 * PAGE])?;
            tx.commit()
        };
        let before = recovered_commit(history, disk);
        let result = commit(&mut db);
        let after = fs::read(&path).unwrap();
        match result {
            Ok(()) => {
                let state = Snapshot::open(Map::from(disk.to_vec()), OpenOptions::default());
                let data = 2 * PAGE..state.unwrap().meta().hwm as usize * PAGE;
                assert!(after[data.clone()] == disk[data], "a page was overwritten");
                let recovered = recovered_commit(history, &after);
                assert!(recovered >= before, "commit {recovered:?} instead of {before:?}");
                self.appended += 1;
            }
            Err(Error::Io { source, .. }) if source.kind() == ErrorKind::InvalidData => {
                assert!(after == disk);
                self.refused += 1;
                db.allow_commit_after_lost_write();
                if commit(&mut db).is_ok() {
                    let recovered = recovered_commit(history, &fs::read(&path).unwrap());
                    self.lost_by_opt_in += usize::from(recovered < before);
                }
            }
            // The edit leads through a damaged page.
            Err(Error::Page { .. }) => assert!(recovered_commit(history, &after) >= before),
            Err(e) => panic!("{e}"),
        }
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn repair_recovers_as_much_after_a_commit() {
    seeded(0x3c1f_60b2_d847, 1, |_, rng| {
        let mut tally = Tally::default();
        for history in record_histories(rng) {
            for _ in 0..scaled(60) {
                let end = rng.range(COMMITS / 2, COMMITS);
                let window = *rng.pick(&[1, 1, 2, 3, 10]);
                let one_lost_in = *rng.pick(&[2, 5]);
                let disk = replay(&history[end - window - 1..end], |_| !rng.one_in(one_lost_in));
                tally.add(&history[..end], &disk);
            }
        }
        println!("{tally:?}");
        assert_floor("commits that append", tally.appended, Floor { quick: 1, full: 20 });
        assert_floor("refused commits", tally.refused, Floor { quick: 3, full: 40 });
        // Appending alone does not protect the rollback, so the refusal is needed.
        assert_floor("lost rollbacks", tally.lost_by_opt_in, Floor { quick: 1, full: 10 });
    });
}
