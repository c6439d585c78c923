//! The library's `Db` and the real bbolt take turns writing to one file.

mod handles;

use std::fs::{self, File};
use std::path::Path;

use boltfs::bolt::error::ErrorKind;
use boltfs::bolt::{CommitError, Db, Error, empty_database};
use rustix::process::{Resource, Rlimit, setrlimit};

use crate::common::environment::new_command;
use crate::common::process::run;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::tree::{Edit, Tree};
use crate::common::{Options, Oracle, TempDir};

fn random_name(rng: &mut Rng) -> Vec<u8> {
    format!("n{:02}", rng.below(40)).into_bytes()
}

fn random_edit(rng: &mut Rng, model: &Tree) -> Edit {
    let paths: Vec<_> = model.bucket_paths().into_iter().filter(|p| !p.is_empty()).collect();
    if paths.is_empty() || rng.one_in(12) {
        let mut path =
            if paths.is_empty() || rng.one_in(3) { Vec::new() } else { rng.pick(&paths).clone() };
        path.truncate(3);
        path.push(random_name(rng));
        return Edit::CreateBucket { path };
    }
    let path = rng.pick(&paths).clone();
    match rng.below(20) {
        0 => Edit::DeleteBucket { path },
        1 => Edit::SetSequence { path, seq: rng.next() },
        2..7 => Edit::Delete { path, key: random_name(rng) },
        _ => {
            let len = match rng.below(10) {
                0 => rng.below(9000),
                _ => rng.below(200),
            };
            let key = random_name(rng);
            let value = rng.bytes(len);
            Edit::Put { path, key, value }
        }
    }
}

/// Returns the edits that create a bucket of several pages, with one long value.
fn first_edits() -> Vec<Edit> {
    let path = vec![b"first".to_vec()];
    let bucket = Edit::CreateBucket { path: path.clone() };
    let put =
        |key: String, len| Edit::Put { path: path.clone(), key: key.into(), value: vec![7; len] };
    let short = (0..40).step_by(2).map(|n| put(format!("n{n:02}"), 300));
    [bucket, put("k".into(), 8192)].into_iter().chain(short).collect()
}

// Quick tier: needs bbolt.
#[test]
fn db_and_bbolt_edit_the_same_file_in_turn() {
    let oracle = Oracle::shared();
    let mut counts = handles::Counts::default();
    seeded(0xbf56_ff5f_ed3f, 30, |_, rng| {
        let dir = TempDir::new("db");
        let path = dir.join("db");
        let options = Options {
            page_size: Some(*rng.pick(&[1024, 4096, 16384])),
            hashmap: rng.one_in(2),
            no_freelist_sync: rng.one_in(4),
            no_sync: true,
            ..Options::default()
        };
        let mut model = Tree::default();
        let start = first_edits();
        for edit in &start {
            model.apply(edit).unwrap();
        }
        oracle.edit(&path, &[start], options).unwrap();
        for _ in 0..4 {
            let mut db = Db::open(&path).unwrap();
            for _ in 0..rng.range(1, 4) {
                let rolls_back = rng.one_in(4);
                let mut next = model.clone();
                let tx = db.begin_write().unwrap();
                handles::edit(&tx, &mut next, rng, &mut counts);
                if rolls_back {
                    tx.rollback();
                } else {
                    tx.commit().unwrap();
                    model = next;
                }
                let tx = db.begin_read().unwrap();
                model.assert_same(&handles::read(tx.root()), "begin_read");
                // The set of free pages is carried over from one transaction to the next.
                let report = db.check();
                assert!(report.is_sound(), "{:?}", report.findings);
            }
            drop(db);
            oracle.assert_sound(&path);
            model.assert_same(&oracle.dump(&path).unwrap(), "bbolt's dump");
            handles::compare_ranges(oracle, &path, &model, rng);
            let mut edits = Vec::new();
            for _ in 0..rng.range(1, 40) {
                let edit = random_edit(rng, &model);
                if model.apply(&edit).is_ok() {
                    edits.push(edit);
                }
            }
            oracle.edit(&path, &[edits], options).unwrap();
        }
    });
    assert_floor("edits through a kept handle", counts.kept, Floor { quick: 100, full: 1000 });
    assert_floor("uses of a deleted bucket", counts.deleted, Floor { quick: 20, full: 200 });
    assert_floor("keys from open iterators", counts.steps, Floor { quick: 50, full: 500 });
}

#[test]
fn impossible_edits_are_refused() {
    let dir = TempDir::new("db");
    let path = dir.join("db");
    std::fs::write(&path, boltfs::bolt::empty_database(4096)).unwrap();
    let mut db = Db::open(&path).unwrap();
    let busy = Db::open(&path).err().unwrap();
    let Error::Io { source, .. } = busy else {
        panic!("{busy}");
    };
    assert_eq!(source.kind(), std::io::ErrorKind::WouldBlock);
    let tx = db.begin_write().unwrap();
    assert!(tx.root().put("k", "v").is_err(), "the root holds buckets");
    assert!(tx.create_bucket("").is_err());
    let bucket = tx.create_bucket("b").unwrap();
    assert!(bucket.put("", "v").is_err());
    assert!(bucket.put([b'k'; 32769], "v").is_err());
    bucket.put([b'k'; 32768], "v").unwrap();
    assert_eq!(bucket.next_sequence().unwrap(), 1);
    bucket.create_bucket("inner").unwrap();
    assert!(bucket.put("inner", "v").is_err());
    assert!(bucket.delete("inner").is_err());
    assert!(tx.create_bucket("b").is_err());
    tx.create_bucket_if_missing("b").unwrap();
    tx.commit().unwrap();
    drop(db);
    Oracle::shared().assert_sound(&path);
    let db = Db::open_read_only(&path).unwrap();
    let second_reader = Db::open_read_only(&path).unwrap();
    for reader in [db, second_reader] {
        assert_eq!(reader.begin_read().unwrap().open_bucket("b").unwrap().sequence(), 1);
    }
}

/// A file that is truncated during a read gives an error, not zeros.
#[test]
fn truncation_during_a_read_is_an_error() {
    let dir = TempDir::new("db");
    let path = dir.join("db");
    std::fs::write(&path, boltfs::bolt::empty_database(4096)).unwrap();
    let mut db = Db::open(&path).unwrap();
    let tx = db.begin_write().unwrap();
    tx.create_bucket("b").unwrap().put("k", [7; 5000]).unwrap();
    tx.commit().unwrap();
    let tx = db.begin_read().unwrap();
    File::options().write(true).open(&path).unwrap().set_len(16384 + 8192).unwrap();
    let result = tx.finish();
    assert!(matches!(result, Err(Error::Io { .. })), "{result:?}");
}

/// After a durable commit the file is mapped again, which needs address space. If that fails, the
/// error must report the commit: otherwise the caller would apply the change twice.
#[test]
fn a_failed_remap_reports_that_the_commit_is_durable() {
    const FILE: &str = "BOLTFS_TEST_ADDRESS_SPACE";
    if let Some(file) = std::env::var_os(FILE) {
        return commit_without_address_space(Path::new(&file));
    }
    let directory = TempDir::new("address-space");
    let path = directory.join("db");
    fs::write(&path, empty_database(4096)).unwrap();
    let file = File::options().write(true).open(&path).unwrap();
    file.set_len(4 << 30).unwrap();
    let test = std::thread::current().name().unwrap().to_owned();
    let mut child = new_command(std::env::current_exe().unwrap());
    run(child.args([&test, "--exact", "--nocapture"]).env(FILE, &path)).expect_success();
    let content = Oracle::shared().dump(&path).unwrap();
    assert_eq!(content.nodes.len(), 1);
}

fn commit_without_address_space(path: &Path) {
    let mut db = Db::open(path).unwrap();
    let sizes = fs::read_to_string("/proc/self/statm").unwrap();
    let pages: u64 = sizes.split(' ').next().unwrap().parse().unwrap();
    let bytes = Some(pages * 4096 + (1 << 30));
    let limit = Rlimit { current: bytes, maximum: bytes };
    setrlimit(Resource::As, limit).unwrap();
    let tx = db.begin_write().unwrap();
    tx.create_bucket("b").unwrap();
    let e = tx.commit().unwrap_err();
    assert!(e.to_string().starts_with("transaction 2 is committed"), "{e}");
    assert_eq!(e.kind(), ErrorKind::AfterCommit);
    let outcome = e.as_commit_error().unwrap();
    assert!(outcome.is_committed() && matches!(outcome, CommitError::Unknown { txid: 2, .. }));
    // The snapshot lacks the bucket `b`.
    assert_eq!(db.begin_write().unwrap_err().kind(), ErrorKind::NeedsReopen);
    assert!(db.begin_read().is_err());
}
