//! A backup that was salvaged or edited lacks records that no client has deleted. A repair must not
//! give up silently what the damaged directory has intact.

use std::fs;
use std::path::Path;

use boltfs::etcd::mvcc::record::Record;

use super::history::{Accident, Backup, Fate, State};
use super::operator::{Ending, Operator};
use super::unpack;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::etcd::support::keys;
use crate::etcd_ops::repair::damage::{PAGE, overwrite};

/// A readable put in the B+tree of a database.
struct StoredPut {
    key: String,
    checksum: u32,
    /// The key of the record in bucket `key`.
    record_key: Vec<u8>,
    page_offset: usize,
}

fn read_puts(file: &Path) -> Vec<StoredPut> {
    let snapshot = keys::open(file);
    let records = snapshot.root().bucket(b"key").unwrap().unwrap();
    let read = |element| {
        let Record { key, kv } = Record::read(&element).ok()?;
        (!key.is_tombstone).then(|| StoredPut {
            key: String::from_utf8_lossy(kv.key).into_owned(),
            checksum: crc32fast::hash(kv.value),
            record_key: element.key.to_vec(),
            page_offset: element.offset as usize / PAGE * PAGE,
        })
    };
    records.iter().flatten().filter_map(read).collect()
}

fn zero_a_leaf(file: &Path, rng: &mut Rng) {
    overwrite(file, rng.pick(&read_puts(file)).page_offset, &[0; PAGE]);
}

/// Makes `backup.db` a well-formed file that lacks some records.
fn make_incomplete(operator: &mut Operator<'_>, last: &State, rng: &mut Rng) {
    let backup = operator.path("backup.db");
    if rng.one_in(2) {
        zero_a_leaf(&backup, rng);
        operator.run("boltfs salvage backup.db saved && exit 2; mv saved backup.db");
    } else {
        let mut puts = read_puts(&backup);
        puts.retain(|put| last.get(&put.key) == Some(&put.checksum));
        let hex: String = rng.pick(&puts).record_key.iter().map(|b| format!("{b:02x}")).collect();
        let edit = format!("boltfs rm backup.db key/$(boltfs name --hex {hex}) --force");
        operator.run(&edit).expect_success();
    }
}

// Proves K700.
#[test]
#[ignore = "slow: scripts/test --all"]
fn generated_recoveries_name_each_intact_key_that_an_incomplete_backup_costs() {
    let recordings = unpack("histories");
    let mut with_named_loss = 0;
    seeded(1, 40, |_, rng| {
        let backup = *rng.pick(&["fresh.db", "nightly.db"].map(Backup::Own));
        let fates = vec![Fate::Sound];
        let accident = Accident { is_purged: !rng.one_in(4), fates, backup, is_moved: false };
        let ledger = accident.ledger(recordings.path());
        let last = ledger.state_at(i64::MAX);
        let mut operator = Operator::new(&accident, &ledger, recordings.path(), Ending::Files);
        make_incomplete(&mut operator, &last, rng);
        let database = operator.path("m0/member/snap/db");
        zero_a_leaf(&database, rng);
        let mut intact = read_puts(&database);
        intact.retain(|put| last.get(&put.key) == Some(&put.checksum));

        // --force accepts a backup that no record ties to the directory any more.
        let output = operator.run("boltfs repair m0 --from backup.db --force");
        let report = output.text();
        let (_, details) = report.split_once("how to go back: ").expect(&report);
        let details = fs::read_to_string(operator.path(details.lines().next().unwrap())).unwrap();
        let state = operator.read_state("m0");
        intact.retain(|put| state.get(&put.key) != Some(&put.checksum));
        for StoredPut { key, .. } in &intact {
            let is_named = details.contains(&format!(": {key}: "));
            assert!(is_named && !output.is_success(), "{key}\n{}", operator.recovery.transcript);
        }
        with_named_loss += usize::from(!intact.is_empty());
    });
    assert_floor("repairs that name a loss", with_named_loss, Floor { quick: 0, full: 7 });
}
