//! Random edits of etcd's tree of keys, with commits in between. After a kill at any point, the
//! recovered mount has the same files as the live one, and commits the same records.

use std::collections::BTreeMap;

use boltfs::etcd::mvcc::record::{KeyValue, RecordKey};
use boltfs::etcd::revision::Revision;
use boltfs::fs::overlay::NodeKind;
use boltfs::fs::vfs::{Error, RenameMode, SetXattr};

use super::model::View;
use crate::common::fs::{Fs, bucket, tree, value};
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::tree::{Node, Tree};
use crate::fs::partial_recovery::merge_into;

const LEASES: [i64; 2] = [0x11, 0x22];

/// A directory with objects that are being deleted.
const OBJECTS: &str = "/registry/example.com/things/shop";

/// Returns one segment of a key. The longest leaves no room for the `%` beside a directory.
fn random_segment(rng: &mut Rng) -> String {
    match rng.below(8) {
        0 => "l".repeat(255),
        n => ["p", "q", "r"][n % 3].to_owned(),
    }
}

fn object(name: &str) -> String {
    format!(
        "{{\"apiVersion\":\"example.com/v1\",\"kind\":\"Thing\",\"metadata\":{{\
         \"creationTimestamp\":\"2026-01-01T00:00:00Z\",\
         \"deletionTimestamp\":\"2026-01-02T00:00:00Z\",\"finalizers\":[\"a.example/b\"],\
         \"name\":\"{name}\",\"namespace\":\"shop\",\"uid\":\"1\"}}}}\n"
    )
}

fn random_database(rng: &mut Rng) -> Tree {
    let mut keys = BTreeMap::new();
    for _ in 0..rng.range(1, 12) {
        let path: Vec<_> = (0..rng.range(1, 3)).map(|_| random_segment(rng)).collect();
        keys.insert(format!("/{}", path.join("/")), super::random_value(rng, View::Formatted));
    }
    for name in ["one", "two"] {
        keys.insert(format!("{OBJECTS}/{name}"), object(name).into_bytes());
    }
    etcd_with_keys(&keys, || [0, 0, LEASES[0], LEASES[1]][rng.below(4)])
}

/// Returns the buckets of an etcd that has these keys.
fn etcd_with_keys(keys: &BTreeMap<String, Vec<u8>>, mut lease: impl FnMut() -> i64) -> Tree {
    let mut records = Tree::default();
    for (main, (key, value)) in (2..).zip(keys) {
        let record = RecordKey { revision: Revision::first_of(main), is_tombstone: false };
        let kv = KeyValue {
            key: key.as_bytes(),
            create_revision: main,
            mod_revision: main,
            version: 1,
            value,
            lease: lease(),
        };
        let node = Node::Value(kv.to_bytes());
        records.nodes.insert(record.to_bytes(), node);
    }
    let mut leases = Tree::default();
    for lease in LEASES {
        // A protobuf `Lease` with its ID (field 1) and a TTL of 60 seconds (field 2).
        let record = value([8, lease as u8, 16, 60]);
        leases.nodes.insert(lease.to_be_bytes().to_vec(), record);
    }
    let index = value(9u64.to_be_bytes());
    tree([
        ("key", Node::Bucket(records)),
        ("lease", Node::Bucket(leases)),
        ("meta", bucket([("consistent_index", index)])),
    ])
}

/// Returns the paths of all directories and of all files in the tree of keys.
fn walk(fs: &Fs) -> (Vec<String>, Vec<String>) {
    let mut dirs = vec![".etcd".to_owned()];
    let mut files = Vec::new();
    let mut next = 0;
    while let Some(dir) = dirs.get(next).cloned() {
        for name in fs.ls(&dir) {
            let path = format!("{dir}/{name}");
            match fs.stat(&path).unwrap().kind {
                NodeKind::Directory => dirs.push(path),
                NodeKind::File => files.push(path),
            }
        }
        next += 1;
    }
    (dirs, files)
}

/// Returns each key that has a file, with its lease.
fn leases_by_key(fs: &Fs) -> BTreeMap<String, Option<String>> {
    let attribute = |path: &str, name: &[u8]| {
        let found = fs.vfs.getxattr(fs.at(path).unwrap(), name);
        found.ok().map(|text| String::from_utf8(text).unwrap())
    };
    let entry = |path: String| {
        let key = attribute(&path, b"user.etcd.key").expect("a file has a key");
        (key, attribute(&path, b"user.etcd.lease"))
    };
    let (_, files) = walk(fs);
    files.into_iter().map(entry).collect()
}

/// Makes one random edit. Many are refused, as they are for a user.
fn make_random_edit(fs: &Fs, rng: &mut Rng) {
    let (dirs, files) = walk(fs);
    let plain: Vec<_> = dirs.iter().filter(|d| !d.contains("registry")).collect();
    let new_path = |rng: &mut Rng| {
        let name = match rng.below(6) {
            0 => "%key".to_owned(),
            1 | 2 => format!("{}%", random_segment(rng)),
            _ => random_segment(rng),
        };
        format!("{}/{name}", rng.pick(&plain))
    };
    let existing_path = |rng: &mut Rng| {
        if files.is_empty() { new_path(rng) } else { rng.pick(&files).clone() }
    };
    let path = existing_path(rng);
    let other = if rng.one_in(2) { existing_path(rng) } else { new_path(rng) };
    let choice = rng.below(16);
    eprintln!("edit {choice}: {path} {other}");
    let result = match choice {
        0..=2 => fs.save(&other, super::random_value(rng, View::Formatted)).map(drop),
        3 => fs.stat(&path).and_then(|file| {
            let offset = rng.below(file.size as usize + 1) as u64;
            fs.vfs.write(file.ino, offset, b"more")
        }),
        4 | 5 => fs.rm(&path),
        6 | 7 => fs.mv(&path, &other),
        8 | 9 => fs.rename(&path, &other, RenameMode::Exchange),
        10 => fs.mv(&path, &format!("{path}%")),
        11 => fs.mkdir(&new_path(rng)).map(drop),
        12 => fs.rmdir(rng.pick(&dirs).as_str()),
        13 => fs.at(&path).and_then(|ino| {
            let lease = format!("{:016x}", [0x11, 0x22, 0x33][rng.below(3)]);
            fs.vfs.setxattr(ino, b"user.etcd.lease", lease.as_bytes(), SetXattr::Any)
        }),
        14 => remove_finalizer(fs, ["one", "two"][rng.below(2)]),
        _ => undo_move_by_copies(fs, &path, &existing_path(rng)),
    };
    assert!(!matches!(result, Err(Error::Damaged(_))), "{result:?}");
}

fn remove_finalizer(fs: &Fs, name: &str) -> Result<(), Error> {
    let path = format!(".etcd{OBJECTS}/{name}");
    let text = String::from_utf8_lossy(&fs.read(&path)?).into_owned();
    let kept = text
        .split_inclusive('\n')
        .filter(|line| !line.contains("finalizers") && !line.contains("a.example/b"));
    fs.save_by_rename(&path, kept.collect::<String>()).map(drop)
}

fn undo_move_by_copies(fs: &Fs, from: &str, to: &str) -> Result<(), Error> {
    let from_content = fs.read(from)?;
    let to_content = fs.read(to)?;
    fs.mv(from, to)?;
    fs.save(from, from_content)?;
    fs.save(to, to_content).map(drop)
}

/// Commits as a mount does: edits that cancel each other out write nothing.
fn commit(fs: &mut Fs) {
    eprintln!("commit");
    if !fs.vfs.settle().unwrap() {
        fs.try_commit().unwrap();
    }
    assert_eq!(fs.vfs.pending_count().unwrap(), 0);
    assert_eq!(leases_by_key(fs), leases_by_key(&fs.recover()), "the mount and the database");
}

fn kill_and_compare(fs: &Fs) {
    let recovered = fs.recover();
    assert_eq!(leases_by_key(&recovered), leases_by_key(fs));
    assert_eq!(recovered.vfs.pending_count().unwrap(), fs.vfs.pending_count().unwrap());
    let what = "the commit of the recovered mount";
    fs.would_commit().assert_same(&recovered.would_commit(), what);

    let merged = Fs::over(fs.disk.bytes(), fs.vfs.options().clone());
    let skipped = merge_into(&merged, fs);
    assert!(skipped.is_empty(), "{skipped:?}");
    let what = "the commit after a partial recovery";
    fs.would_commit().assert_same(&merged.would_commit(), what);
}

/// `mv` copies and deletes a directory of etcd's keys, so the journal has no rename.
// Proves T103.
#[test]
fn a_key_stays_if_its_copy_is_not_recovered() {
    let etcd = |keys: &[&str]| {
        let keys = keys.iter().map(|key| (key.to_string(), key.as_bytes().to_vec()));
        Fs::new(&etcd_with_keys(&keys.collect(), || 0))
    };
    let old = ["/a/after", "/a/before", "/a/free", "/a/plain"];
    let killed = etcd(&old);
    killed.keep_journal();
    killed.save_by_rename(".etcd/a/before", "edited").unwrap();
    killed.mkdir(".etcd/b").unwrap();
    for name in killed.ls(".etcd/a") {
        let content = killed.text(&format!(".etcd/a/{name}"));
        killed.save(&format!(".etcd/b/{name}"), content).unwrap();
    }
    killed.rm_r(".etcd/a").unwrap();
    killed.save_by_rename(".etcd/b/after", "later").unwrap();

    let now = etcd(&[&old[..], &["/a/new", "/b/after", "/b/before", "/b/plain"]].concat());
    assert_eq!(merge_into(&now, &killed).len(), 6);
    assert_eq!(now.ls(".etcd/a"), ["after", "before", "new", "plain"]);
    assert_eq!(now.text(".etcd/b/free"), "/a/free");
    assert_eq!(now.text(".etcd/b/plain"), "/b/plain");
}

// Proves T6, V12, K9.
#[test]
fn a_recovered_mount_matches_the_live_one() {
    let mut removed_objects = 0;
    seeded(0x52a7_e919_722d, 40, |_, rng| {
        let mut fs = Fs::new(&random_database(rng));
        fs.keep_journal();
        for _ in 0..rng.range(1, 100) {
            let choice = rng.below(24);
            if choice <= 4 || rng.one_in(20) {
                kill_and_compare(&fs);
            }
            match choice {
                0..=3 => {
                    commit(&mut fs);
                    removed_objects += fs.vfs.take_removed_by_commit().names.len();
                }
                4 => {
                    eprintln!("discard");
                    fs.vfs.discard().unwrap();
                }
                _ => make_random_edit(&fs, rng),
            }
        }
        kill_and_compare(&fs);
        fs.recover().commit();
    });
    assert_floor("objects removed by a commit", removed_objects, Floor { quick: 1, full: 1 });
}

/// The first key after a missing prefix can have the same segment at the same offset.
#[test]
fn a_directory_is_not_found_below_another_prefix() {
    let keys = ["/a/file", "/a/one", "/b/shop/key"].map(|key| (key.to_owned(), b"v".to_vec()));
    let fs = Fs::new(&etcd_with_keys(&keys.into(), || 0));
    assert!(matches!(fs.at(".etcd/a/shop"), Err(Error::NotFound)));
    assert_eq!(fs.ls(".etcd/b/shop"), ["key"]);
}

#[test]
fn a_directory_takes_no_lease() {
    let fs = Fs::new(&etcd_with_keys(&[("/a".to_owned(), vec![])].into(), || 0));
    let dir = fs.mkdir(".etcd/new").unwrap();
    let result = fs.vfs.setxattr(dir, b"user.etcd.lease", b"11", SetXattr::Any);
    assert!(matches!(result, Err(Error::NotSupported)));
}
