//! Salvage of an etcd database after the loss of each page in turn, compared with the keys that
//! etcd served.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use boltfs::bolt::writer::{Shape, write_whole};
use boltfs::bolt::{Map, Snapshot};
use boltfs::datadir::rebuild;
use boltfs::datadir::salvage::missing_revisions;
use boltfs::etcd::meta::CompactionState;
use boltfs::etcd::mvcc::index::Index;
use boltfs::etcd::mvcc::record::{Record, RecordKey};

use crate::common::case::{Case, assert_failed};
use crate::common::disk::MemDisk;
use crate::common::etcd::etcdctl;
use crate::common::fs::{database, tree, value};
use crate::common::mount::boltfs;
use crate::common::process::run_with_input;
use crate::common::{Etcd, Mount, Node, Rng, TempDir, Tree};
use crate::etcd::support::keys::{
    indexed_keys, open, save_snapshot, send_random_changes, served_keys_at, served_revision,
    served_state, start_restored, unpack,
};

/// The length of the SHA-256 at the end of a snapshot.
const HASH_LEN: usize = 32;

/// Returns every record of the bucket `key`.
fn records(snapshot: &Snapshot) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let bucket = snapshot.root().bucket(b"key").unwrap().unwrap();
    let records = bucket.iter().flatten();
    records.map(|record| (record.key.to_vec(), record.value.to_vec())).collect()
}

/// Returns the records of the bucket `key`, without the tombstones at the compact revision. etcd 3.5
/// keeps those for watches, but no key depends on them.
fn needed_records(snapshot: &Snapshot) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let compacted = CompactionState::read(snapshot).revision();
    let mut needed = records(snapshot);
    needed.retain(|key, _| {
        let key = RecordKey::from_bytes(key).unwrap();
        !(key.is_tombstone && key.revision.main == compacted)
    });
    needed
}

/// Returns the ID of each page of the bucket `key`, and its length in pages.
fn key_bucket_pages(snapshot: &Snapshot) -> Vec<(u64, u64)> {
    let root = snapshot.root().bucket(b"key").unwrap().unwrap().at().root;
    let mut found = Vec::new();
    let mut left = vec![root];
    while let Some(pgid) = left.pop() {
        let page = snapshot.page(pgid).unwrap();
        found.push((pgid, u64::from(page.overflow()) + 1));
        if !page.is_leaf() {
            left.extend((0..page.count()).map(|index| page.child(index).unwrap().pgid));
        }
    }
    found
}

/// The records that a salvage restores.
#[derive(PartialEq)]
enum Confidence {
    Certain,
    /// Also probable records, as with `--likely`.
    Likely,
}

/// Returns the database that is salvaged from `bytes`.
fn salvage_bytes(bytes: Vec<u8>, confidence: Confidence) -> Snapshot {
    let likely = confidence == Confidence::Likely;
    let map = Map::from(bytes);
    let salvaged =
        rebuild::salvage::salvage(&map, likely, &|| ()).expect("the database is damaged");
    let shape = Shape { page_size: 4096, txid: 2, fill: 90 };
    let disk = MemDisk::new(Vec::new());
    write_whole(&disk, shape, salvaged.content.edits(), &mut || ()).unwrap();
    disk.snapshot()
}

/// Zeroes each page of the bucket `key` of `file` in turn. Salvage must restore no compacted
/// record, and no outdated value unless it reports missing revisions.
fn lose_each_page(file: &Path) {
    let sound = open(file);
    let whole = records(&sound);
    let bytes = fs::read(file).unwrap();
    let original = indexed_keys(&sound, &Index::latest(&sound).unwrap());
    let latest = latest_revision(&sound);
    for (pgid, run) in key_bucket_pages(&sound) {
        let mut damaged = bytes.clone();
        let page_size = sound.page_size();
        damaged[pgid as usize * page_size..][..run as usize * page_size].fill(0);
        let new = salvage_bytes(damaged, Confidence::Certain);
        let saved = records(&new);
        for (key, value) in &saved {
            assert_eq!(whole.get(key), Some(value), "page {pgid}: {key:?} came back");
        }
        // An outdated value is only allowed together with a reported loss.
        let missing = missing_revisions(&new);
        let index = Index::latest(&new).unwrap();
        if missing.is_empty() && index.revision() == latest {
            for (key, key_state) in indexed_keys(&new, &index) {
                assert_eq!(original.get(&key), Some(&key_state), "page {pgid}: an old value");
            }
        }
    }
}

/// For each etcd key, the last record up to the compaction revision on any page, used or free.
/// Tombstones are omitted.
fn last_traces(snapshot: &Snapshot) -> BTreeSet<Vec<u8>> {
    let compacted = CompactionState::read(snapshot).revision();
    let pages = (2..snapshot.meta().hwm).filter_map(|pgid| snapshot.page(pgid).ok());
    let elements = pages
        .filter(|page| page.is_leaf())
        .flat_map(|page| (0..page.count()).filter_map(move |index| page.leaf(index).ok()));
    let mut last = BTreeMap::new();
    for element in elements {
        if let Ok(Record { key, kv }) = Record::read(&element)
            && key.revision.main <= compacted
        {
            let trace = (element.key, key.is_tombstone);
            let last = last.entry(kv.key).or_insert(trace);
            *last = trace.max(*last);
        }
    }
    let puts = last.into_values().filter(|(_, is_tombstone)| !is_tombstone);
    puts.map(|(key, _)| key.to_vec()).collect()
}

/// Zeroes each branch page of bucket `key` of `file` in turn. `--likely` must restore every needed
/// record, and a compacted one only if it is the last trace of its key. Returns the number of those.
fn lose_each_branch(file: &Path) -> usize {
    let sound = open(file);
    let whole = records(&sound);
    let bytes = fs::read(file).unwrap();
    let last_traces = last_traces(&sound);
    let page_size = sound.page_size();
    let mut branches = 0;
    let mut returned = 0;
    for (pgid, _) in key_bucket_pages(&sound) {
        if sound.page(pgid).unwrap().is_leaf() {
            continue;
        }
        let mut damaged = bytes.clone();
        damaged[pgid as usize * page_size..][..page_size].fill(0);
        let saved = records(&salvage_bytes(damaged, Confidence::Likely));
        for (key, value) in &needed_records(&sound) {
            assert_eq!(saved.get(key), Some(value), "page {pgid}: {key:?}");
        }
        for key in saved.keys().filter(|key| !whole.contains_key(*key)) {
            assert!(last_traces.contains(key), "page {pgid}: {key:?} came back");
            returned += 1;
        }
        branches += 1;
    }
    assert!(branches > 0);
    returned
}

fn latest_revision(snapshot: &Snapshot) -> i64 {
    Index::latest(snapshot).unwrap().revision()
}

#[test]
fn salvage_restores_no_compacted_record() {
    let dir = TempDir::new("etcd-salvaged");
    let file = unpack("k136.snap.db", &dir);
    lose_each_page(&file);
    lose_each_branch(&file);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_chosen_root_without_meta_pages_restores_no_compacted_record() {
    let dir = TempDir::new("etcd-chosen-root");
    let file = unpack("compacted.snap.db", &dir);
    let sound = open(&file);
    let (whole, size) = (records(&sound), sound.page_size());
    let root = sound.meta().root.to_string();
    for (pgid, _) in key_bucket_pages(&sound).into_iter().rev().take(8) {
        let mut bytes = fs::read(&file).unwrap();
        bytes[..2 * size].fill(0);
        bytes[pgid as usize * size..][..size].fill(0);
        let (damaged, out) = (dir.join("damaged"), dir.join(&format!("out{pgid}")));
        fs::write(&damaged, bytes).unwrap();
        let output = boltfs().args(&["salvage", "--root", &root]).arg(&damaged).arg(&out).run();
        assert_eq!(output.code(), Some(1), "{output}");
        let saved = records(&open(&out));
        assert!(saved.keys().all(|key| whole.contains_key(key)), "page {pgid}: {output}");
        assert!(saved.len() + sound.page(pgid).unwrap().count() >= whole.len(), "{output}");
    }
}

/// Runs `changes`, in the syntax of `etcdctl txn`, as one transaction.
fn run_transaction(etcd: &Etcd, changes: &str) {
    let mut command = etcdctl();
    command.args(["--endpoints", etcd.client(), "txn"]);
    let input = format!("\n{changes}\n\n");
    let output = run_with_input(&mut command, input.as_bytes());
    assert!(output.is_success(), "{output}\n{changes}");
}

/// The fixture is a snapshot that the next test saved from etcd 3.4.23. The count needs a fixed
/// file: the stale pages that etcd leaves differ from run to run, even under the same load.
#[test]
fn likely_restores_no_record_that_other_pages_show_as_compacted() {
    let dir = TempDir::new("etcd-likely-fixed");
    assert_eq!(lose_each_branch(&unpack("compacted.snap.db", &dir)), 0);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn likely_restores_the_records_that_a_compaction_kept() {
    let dir = TempDir::new("etcd-likely");
    let mut rng = Rng::new(7);
    let flags = ["--max-txn-ops=1000", "--backend-batch-interval=1h"];
    let etcd = Etcd::start_new_with(&dir.join("data"), "one", &flags);
    for round in 0..40 {
        let mut changes = String::new();
        // etcd takes each key once in a transaction.
        let first = rng.below(1000);
        for key in first..first + 200 {
            let value = "x".repeat(rng.range(50, 400));
            match rng.below(6) {
                0 => changes += &format!("del /key/{key}\n"),
                _ => changes += &format!("put /key/{key} {value}\n"),
            }
        }
        run_transaction(&etcd, &changes);
        if round % 5 == 4 {
            let revision = served_revision(&etcd);
            etcd.ask(&["compact", "--physical", &(revision - 2).to_string()]);
        }
    }
    let file = dir.join("snapshot.db");
    save_snapshot(&etcd, &file);
    lose_each_branch(&file);

    // The branch page above the first records.
    let sound = open(&file);
    let root = sound.root().bucket(b"key").unwrap().unwrap().at().root;
    let branch = sound.page(root).unwrap().child(0).unwrap().pgid;
    let page_size = sound.page_size();
    let mut bytes = fs::read(&file).unwrap();
    bytes[branch as usize * page_size..][..page_size].fill(0);
    let damaged = dir.join("damaged.db");
    fs::write(&damaged, &bytes[..bytes.len() - HASH_LEN]).unwrap();
    let salvage = |options: &[&str], name: &str| {
        let salvaged = dir.join(name);
        let command = boltfs().arg("salvage").args(options);
        let output = command.arg(&damaged).arg(&salvaged).run();
        assert_eq!(output.code(), Some(1), "{output}");
        (output.text(), records(&open(&salvaged)).len())
    };
    let (report, certain) = salvage(&[], "certain.db");
    assert!(report.contains("--likely restores the ones "), "{report}");
    let (report, likely) = salvage(&["--likely"], "likely.db");
    assert!(report.contains(" that probably belong there"), "{report}");
    assert!(certain < likely && likely >= needed_records(&sound).len());
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn etcd_serves_a_salvaged_database() {
    let dir = TempDir::new("etcd-salvaged-real");
    let mut rng = Rng::new(5);
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let large = "x".repeat(900);
    for number in 0..30 {
        etcd.ask(&["put", &format!("/large/{number}"), &large]);
    }
    send_random_changes(&etcd, &mut rng, 40);
    let middle = served_revision(&etcd);
    etcd.ask(&["compact", &middle.to_string()]);
    for number in 0..30 {
        etcd.ask(&["put", &format!("/late/{number}"), &large]);
        etcd.ask(&["del", &format!("/large/{number}")]);
    }
    let file = dir.join("snapshot.db");
    let sound = save_snapshot(&etcd, &file);
    lose_each_page(&file);
    lose_each_branch(&file);

    // The last leaf is lost, with the latest records.
    let latest = served_revision(&etcd);
    let last = records(&sound).into_keys().next_back().unwrap();
    let bucket = sound.root().bucket(b"key").unwrap().unwrap();
    let element = bucket.get(&last).unwrap().unwrap();
    let page_size = sound.page_size();
    let mut bytes = fs::read(&file).unwrap();
    bytes[element.offset as usize / page_size * page_size..][..page_size].fill(0);
    // The hash at the end is that of the sound file.
    let damaged = dir.join("damaged.db");
    fs::write(&damaged, &bytes[..bytes.len() - HASH_LEN]).unwrap();
    let salvaged = dir.join("made.db");
    let output = boltfs().arg("salvage").arg(&damaged).arg(&salvaged).run();
    assert_eq!(output.code(), Some(1), "{output}");
    let restored = start_restored(&dir, "restored", &salvaged);
    let (salvaged_state, revision) = served_state(&restored);
    // etcd serves the state of that revision, without any deleted key.
    assert!(latest - revision < 20, "{revision} of {latest}: {output}");
    let expected = served_keys_at(&etcd, revision);
    assert_eq!(salvaged_state, expected, "{output}");
    restored.ask(&["put", "/after", "1"]);

    let mount = Mount::new(&damaged, &["-o", "salvage"]);
    let found = mount.sh("find .etcd -type f | wc -l");
    assert_eq!(found.trim(), expected.len().to_string());
}

/// Salvages `file` with `options`. Returns the exit status and the keys of the new file.
fn salvaged_keys(file: &Path, options: &[&str]) -> (Option<i32>, BTreeSet<String>) {
    let dir = TempDir::new("salvaged-keys");
    let saved = dir.join("saved");
    let output = boltfs().arg("salvage").args(options).arg(file).arg(&saved).run();
    let get = boltfs().args(&["etcd", "get", "-o", "keys"]).arg(&saved);
    let keys = get.run().text();
    println!("{output}");
    (output.code(), keys.lines().map(str::to_owned).collect())
}

#[test]
fn likely_restores_the_keys_of_a_truncated_file_without_a_root() {
    let dir = TempDir::new("salvaged-cut");
    let file = unpack("k136.snap.db", &dir);
    let (status, all) = salvaged_keys(&file, &[]);
    assert_eq!((status, all.len()), (Some(0), 227));
    let bytes = fs::read(&file).unwrap();
    fs::write(&file, &bytes[..70 * 4096]).unwrap();
    let (status, likely) = salvaged_keys(&file, &["--likely"]);
    assert_eq!(status, Some(1));
    let found = likely.intersection(&all).count();
    let extra = likely.difference(&all).count();
    assert!(found >= 210 && extra <= 5, "{found} found, {extra} extra");
}

// Proves K45.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_stale_top_page_loses_no_key_of_a_file_or_a_data_directory() {
    let dir = TempDir::new("salvaged-stale");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    for number in 0..30 {
        etcd.ask(&["put", &format!("/key/{number}"), &"x".repeat(900)]);
    }
    etcd.stop();
    let file = dir.join("data/member/snap/db");
    let (_, all) = salvaged_keys(&file, &[]);
    assert_eq!(all.len(), 30);

    // The top page is the first leaf again, as it was before the first split.
    let sound = open(&file);
    let size = sound.page_size();
    let pages = key_bucket_pages(&sound);
    let (top, _) = pages[0];
    // The walk takes the last child first, so it ends at the first leaf.
    let (leaf, _) = pages[pages.len() - 1];
    let mut bytes = fs::read(&file).unwrap();
    drop(sound);
    bytes.copy_within(leaf as usize * size..(leaf as usize + 1) * size, top as usize * size);
    bytes[top as usize * size..][..8].copy_from_slice(&top.to_le_bytes());
    let alone = dir.join("alone.db");
    for path in [&file, &alone] {
        fs::write(path, &bytes).unwrap();
    }
    assert_eq!(salvaged_keys(&dir.join("data"), &[]), (Some(0), all.clone()));
    assert_eq!(salvaged_keys(&file, &[]), (Some(0), all.clone()));
    assert_eq!(salvaged_keys(&file, &["--ignore-wal"]), (Some(1), all.clone()));
    assert_eq!(salvaged_keys(&alone, &[]), (Some(1), all));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_advice_for_a_torn_copy_gives_etcd_every_key() {
    let dir = TempDir::new("salvaged-torn");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    for number in 0..30 {
        etcd.ask(&["put", &format!("/key/{number}"), &"x".repeat(900)]);
        if number == 24 {
            etcd.ask(&["compact", "20", "--physical"]);
        }
    }
    let served = etcd.ask(&["get", "--prefix", "/"]);
    let peer = etcd.peer().to_owned();
    etcd.stop();
    // After a restart, both meta pages lead to the same keys, so no rollback avoids the damage.
    Etcd::start_existing(&dir.join("data"), "one", &peer).stop();

    // The top page of bucket `key` was reused as a root page, whose `key` is on another page.
    let file = dir.join("data/member/snap/db");
    let sound = open(&file);
    let (size, root) = (sound.page_size(), sound.meta().root as usize);
    let pages = key_bucket_pages(&sound);
    let top = pages[0].0 as usize;
    let link = sound.root().get(b"key").unwrap().unwrap().value_offset as usize % size;
    let is_used = |pgid| pages.iter().any(|&(first, run)| (first..first + run).contains(&pgid));
    let mut unused = (2..sound.meta().hwm).filter(|&pgid| !is_used(pgid));
    let spare = unused.find(|&pgid| pgid != root as u64).unwrap() as usize;
    let mut bytes = fs::read(&file).unwrap();
    for (from, to) in [(top, spare), (root, top)] {
        bytes.copy_within(from * size + 8..(from + 1) * size, to * size + 8);
    }
    bytes[top * size + link..][..8].copy_from_slice(&(spare as u64).to_le_bytes());

    let case = Case::with(|db| fs::write(db, &bytes).unwrap());
    assert_failed(&case.sh("boltfs etcd restore db new"), 1, "damaged");
    case.sh_ok(
        r"not boltfs check db >report
          grep 'is stale: it has the keys of another bucket' report
          not boltfs repair db 2>&1 | grep 'is damaged'
          not $(sed -n '$s/.*: boltfs/boltfs/p' report)",
    );
    let restored = start_restored(&dir, "restored", &case.join("OUT"));
    assert_eq!(restored.ask(&["get", "--prefix", "/"]), served);
}

#[test]
fn a_bad_first_record_is_damage_only_beside_the_buckets_of_etcd() {
    let with_buckets = |names: &[&str]| {
        let mut content = tree([("key", Node::Bucket(tree([("name", value(b"text"))])))]);
        for name in names {
            content.nodes.insert(name.as_bytes().to_vec(), Node::Bucket(Tree::default()));
        }
        Case::with(|db| fs::write(db, database(&content, 4096)).unwrap())
    };
    with_buckets(&["meta"]).sh_ok("boltfs check db");
    with_buckets(&["meta", "members_removed"])
        .sh_ok("not boltfs check db >report; grep '^error: key/name' report");
}

#[test]
fn the_highest_sub_revision_does_not_overflow() {
    let put_key = [&2i64.to_be_bytes()[..], b"_", &i64::MAX.to_be_bytes()].concat();
    let tombstone_key = [&put_key[..], b"t"].concat();
    // A KeyValue with only the key `k`.
    let record = value(b"\x0a\x01k");
    let records =
        Tree { seq: 0, nodes: [(put_key, record.clone()), (tombstone_key, record)].into() };
    let bytes = database(&tree([("key", Node::Bucket(records))]), 4096);
    let snapshot = Snapshot::open(Map::from(bytes), Default::default()).unwrap();
    assert_eq!(missing_revisions(&snapshot), [2..=2]);
}
