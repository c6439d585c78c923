//! The library's `Db` and the real bbolt take turns writing to one file.

mod handles;

use std::fs::{self, File};
use std::path::Path;

use boltfs::bolt::error::ErrorKind;
use boltfs::bolt::{Bucket, BucketMut, CommitError, Db, Error, empty_database};
use rustix::process::{Resource, Rlimit, setrlimit};

use crate::common::environment::new_command;
use crate::common::process::run;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::tree::{Edit, Node, Tree};
use crate::common::{Options, Oracle, TempDir};

/// Applies one edit, or returns the error that refuses it.
fn apply(root: &mut BucketMut<'_, '_>, edit: &Edit) -> Result<(), Error> {
    match edit {
        Edit::Put { path, key, value } => with_bucket_at(root, path, |b| b.put(key, value)),
        Edit::Delete { path, key } => with_bucket_at(root, path, |b| b.delete(key)),
        Edit::CreateBucket { path } => {
            let (name, parent) = path.split_last().unwrap();
            with_bucket_at(root, parent, |b| b.create_bucket(name).map(drop))
        }
        Edit::DeleteBucket { path } => {
            let (name, parent) = path.split_last().unwrap();
            with_bucket_at(root, parent, |b| b.delete_bucket(name))
        }
        Edit::SetSequence { path, seq } => with_bucket_at(root, path, |b| {
            b.set_sequence(*seq);
            Ok(())
        }),
    }
}

/// Calls `then` with the bucket at `path`. Fails if there is no such bucket.
fn with_bucket_at<T>(
    bucket: &mut BucketMut<'_, '_>,
    path: &[Vec<u8>],
    then: impl FnOnce(&mut BucketMut<'_, '_>) -> Result<T, Error>,
) -> Result<T, Error> {
    let Some((name, rest)) = path.split_first() else {
        return then(bucket);
    };
    match bucket.bucket(name)? {
        Some(mut inner) => with_bucket_at(&mut inner, rest, then),
        None => Err(Error::other("there is no such bucket")),
    }
}

/// Returns the content that a write transaction sees.
fn read_uncommitted(bucket: &mut BucketMut<'_, '_>) -> Tree {
    let mut tree = Tree { seq: bucket.sequence(), ..Tree::default() };
    let mut names = Vec::new();
    assert!(bucket.range(..).map(Result::unwrap).eq(bucket.iter().map(Result::unwrap)));
    for item in bucket.iter() {
        let (key, value) = item.expect("nothing is damaged");
        match value {
            Some(value) => {
                tree.nodes.insert(key.to_vec(), Node::Value(value.to_vec()));
            }
            None => names.push(key.to_vec()),
        }
    }
    for name in names {
        let mut inner = bucket.bucket(&name).unwrap().unwrap();
        let inner = read_uncommitted(&mut inner);
        tree.nodes.insert(name, Node::Bucket(inner));
    }
    tree
}

/// Returns the content that a read transaction sees.
fn read(bucket: Bucket<'_>) -> Result<Tree, Error> {
    let mut tree = Tree { seq: bucket.sequence(), ..Tree::default() };
    for element in bucket.iter() {
        let e = element?;
        let node = match bucket.bucket(e.key)? {
            Some(inner) => Node::Bucket(read(inner)?),
            None => Node::Value(bucket.value(e.key)?.unwrap().to_vec()),
        };
        tree.nodes.insert(e.key.to_vec(), node);
    }
    Ok(tree)
}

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

/// Makes the same random edits with `Db::update` and in `model`.
fn edit_in_closure(db: &mut Db, model: &mut Tree, rng: &mut Rng, rolls_back: bool) {
    let result = db.update(|root| {
        for _ in 0..rng.range(1, 60) {
            let edit = random_edit(rng, model);
            let ours = apply(root, &edit);
            let expected = model.apply(&edit);
            assert_eq!(ours.is_ok(), expected.is_ok(), "{edit:?}: {ours:?} {expected:?}");
        }
        model.assert_same(&read_uncommitted(root), "update");
        if rolls_back { Err(Error::other("roll back")) } else { Ok(()) }
    });
    assert_eq!(result.is_err(), rolls_back, "{result:?}");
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
                if rng.one_in(3) {
                    edit_in_closure(&mut db, &mut next, rng, rolls_back);
                } else {
                    let tx = db.begin_write().unwrap();
                    handles::edit(&tx, &mut next, rng, &mut counts);
                    if !rolls_back {
                        tx.commit().unwrap();
                    }
                }
                if !rolls_back {
                    model = next;
                }
                let tx = db.begin_read().unwrap();
                model.assert_same(&handles::read(tx.root()), "begin_read");
                model.assert_same(&db.view(read).unwrap(), "view");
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
    db.update(|root| {
        assert!(root.put(b"k", b"v").is_err(), "the root holds buckets");
        assert!(root.create_bucket(b"").is_err());
        let mut bucket = root.create_bucket(b"b")?;
        assert!(bucket.put(b"", b"v").is_err());
        assert!(bucket.put(&[b'k'; 32769], b"v").is_err());
        bucket.put(&[b'k'; 32768], b"v")?;
        assert_eq!(bucket.next_sequence(), 1);
        bucket.create_bucket(b"inner")?;
        assert!(bucket.put(b"inner", b"v").is_err());
        assert!(bucket.delete(b"inner").is_err());
        assert!(root.create_bucket(b"b").is_err());
        root.create_bucket_if_missing(b"b").map(drop)
    })
    .unwrap();
    drop(db);
    Oracle::shared().assert_sound(&path);
    let db = Db::open_read_only(&path).unwrap();
    let second_reader = Db::open_read_only(&path).unwrap();
    let sequence = |root: Bucket<'_>| Ok(root.bucket(b"b")?.map(|b| b.sequence()));
    assert_eq!(db.view(sequence).unwrap(), Some(1));
    assert_eq!(second_reader.view(sequence).unwrap(), Some(1));
}

/// A file that is truncated during a read gives an error, not zeros.
#[test]
fn truncation_during_a_read_is_an_error() {
    let dir = TempDir::new("db");
    let path = dir.join("db");
    std::fs::write(&path, boltfs::bolt::empty_database(4096)).unwrap();
    let mut db = Db::open(&path).unwrap();
    db.update(|root| root.create_bucket(b"b")?.put(b"k", &[7; 5000])).unwrap();
    let result = db.view(|root| {
        let other = std::fs::File::options().write(true).open(&path).unwrap();
        other.set_len(16384 + 8192).unwrap();
        Ok(root.sequence())
    });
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
    let e = db.update(|root| root.create_bucket(b"b").map(drop)).unwrap_err();
    assert!(e.is_committed(), "{e}");
    assert!(e.to_string().starts_with("transaction 2 is committed"), "{e}");
    assert!(matches!(e, CommitError::Unknown { txid: 2, .. }));
    assert_eq!(Error::from(e).kind(), ErrorKind::AfterCommit);
    let e = db.update(|root| root.create_bucket(b"c").map(drop)).unwrap_err();
    assert!(matches!(e, CommitError::NotCommitted(_)) && !e.is_committed());
    assert_eq!(Error::from(e).kind(), ErrorKind::NeedsReopen);
    // The snapshot lacks the bucket `b`.
    assert!(db.begin_read().is_err() && db.begin_write().is_err());
}
