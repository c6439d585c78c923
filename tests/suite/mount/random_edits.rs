//! Makes random edits in a real mount and in a model. After the commit, bbolt must read the model's
//! content, find no errors, and be able to write to the database.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use crate::common::environment::commit_unsafe_edits;
use crate::common::rng::seeded;
use crate::common::tree::to_hex;
use crate::common::{Edit, Mount, Node, Options, Oracle, Rng, TempDir, Tree};

type Path = Vec<Vec<u8>>;

/// Returns either plain text, which is its own file name, or a binary key.
fn random_key(rng: &mut Rng) -> Vec<u8> {
    if rng.one_in(4) {
        vec![0, rng.below(40) as u8, 0xff]
    } else {
        let length = if rng.one_in(10) { rng.range(30, 200) } else { rng.range(1, 3) };
        (0..length).map(|_| b'a' + rng.below(4) as u8).collect()
    }
}

fn random_value(rng: &mut Rng) -> Vec<u8> {
    let length = match rng.below(10) {
        0 => 0,
        1 => rng.below(20_000),
        2 => rng.below(2_000),
        _ => rng.below(100),
    };
    rng.bytes(length)
}

fn file_name(key: &[u8]) -> Vec<u8> {
    if key.first() == Some(&0) { format!("0x{}", to_hex(key)).into_bytes() } else { key.to_vec() }
}

fn path_in(mount: &Mount, path: &[Vec<u8>]) -> PathBuf {
    let names = path.iter().map(|key| PathBuf::from(std::ffi::OsString::from_vec(file_name(key))));
    std::iter::once(mount.path().to_path_buf()).chain(names).collect()
}

fn child_path(path: &[Vec<u8>], key: &[u8]) -> Path {
    path.iter().cloned().chain([key.to_vec()]).collect()
}

/// Picks a bucket and a key, which is either an existing or a random one.
fn choose_entry(rng: &mut Rng, tree: &Tree, buckets: &[Path]) -> (Path, Vec<u8>) {
    let bucket = if buckets.is_empty() { vec![] } else { rng.pick(buckets).clone() };
    let keys: Vec<Vec<u8>> = tree.bucket(&bucket).unwrap().nodes.keys().cloned().collect();
    let key =
        if !keys.is_empty() && rng.one_in(2) { rng.pick(&keys).clone() } else { random_key(rng) };
    (bucket, key)
}

/// Makes one random edit, both in the mount and in the model.
fn make_random_edit(rng: &mut Rng, mount: &Mount, tree: &mut Tree) {
    let buckets = tree.bucket_paths();
    let (bucket, key) = choose_entry(rng, tree, &buckets);
    let target = path_in(mount, &child_path(&bucket, &key));
    let existing = tree.bucket(&bucket).unwrap().nodes.get(&key).cloned();
    match (rng.below(12), existing) {
        // Create a bucket, possibly in the root.
        (0, _) => {
            let parent = if rng.one_in(3) { vec![] } else { bucket };
            let path = child_path(&parent, &key);
            let created = fs::create_dir(path_in(mount, &path));
            let expected = tree.apply(&Edit::CreateBucket { path: path.clone() });
            assert_eq!(created.is_ok(), expected.is_ok(), "mkdir {path:?}: {created:?}");
        }
        (1, Some(Node::Bucket(_))) if rng.one_in(3) => {
            fs::remove_dir_all(&target).unwrap();
            tree.apply(&Edit::DeleteBucket { path: child_path(&bucket, &key) }).unwrap();
        }
        // Move a bucket with its content.
        (2 | 3, Some(Node::Bucket(_))) => {
            let from = child_path(&bucket, &key);
            let outside = buckets.iter().filter(|path| !path.starts_with(&from));
            let parents: Vec<Path> = outside.cloned().collect();
            let is_to_root = parents.is_empty() || rng.one_in(4);
            let parent = if is_to_root { vec![] } else { rng.pick(&parents).clone() };
            let to = child_path(&parent, &random_key(rng));
            if node_at(tree, &to).is_none() {
                move_node(mount, tree, &from, &to);
            }
        }
        (_, Some(Node::Bucket(_))) => {
            assert!(fs::remove_file(&target).is_err(), "unlink of a bucket");
            assert!(File::create(&target).is_err(), "writing to a bucket");
        }
        // The root cannot hold keys.
        _ if bucket.is_empty() => assert!(File::create(&target).is_err(), "a key in the root"),
        (0..=3, Some(Node::Value(_))) => {
            fs::remove_file(&target).unwrap();
            tree.apply(&Edit::Delete { path: bucket, key }).unwrap();
        }
        // Move a key, possibly over another one.
        (4 | 5, Some(Node::Value(_))) => {
            let to = child_path(&rng.pick(&buckets).clone(), &random_key(rng));
            if !matches!(node_at(tree, &to), Some(Node::Bucket(_))) {
                move_node(mount, tree, &child_path(&bucket, &key), &to);
            }
        }
        (_, existing) => {
            let value = match existing {
                Some(Node::Value(value)) => value,
                _ => vec![],
            };
            let value = make_random_write(rng, &target, value);
            let path = bucket;
            tree.apply(&Edit::Put { path, key, value }).unwrap();
        }
    }
}

fn node_at<'a>(tree: &'a Tree, path: &[Vec<u8>]) -> Option<&'a Node> {
    let (key, bucket) = path.split_last()?;
    tree.bucket(bucket)?.nodes.get(key)
}

fn move_node(mount: &Mount, tree: &mut Tree, from: &[Vec<u8>], to: &[Vec<u8>]) {
    fs::rename(path_in(mount, from), path_in(mount, to)).unwrap();
    let (key, bucket) = from.split_last().unwrap();
    let moved = tree.bucket_mut(bucket).unwrap().nodes.remove(key).unwrap();
    let (key, bucket) = to.split_last().unwrap();
    let target = tree.bucket_mut(bucket).unwrap();
    target.nodes.insert(key.clone(), moved);
}

/// Makes one random kind of write to `target`, whose content is `value`. Returns the new content.
fn make_random_write(rng: &mut Rng, target: &std::path::Path, mut value: Vec<u8>) -> Vec<u8> {
    let open = || OpenOptions::new().write(true).create(true).truncate(false).open(target);
    match rng.below(6) {
        0 => {
            let more = random_value(rng);
            let file = OpenOptions::new().append(true).create(true).open(target);
            file.unwrap().write_all(&more).unwrap();
            value.extend(more);
        }
        1 => {
            let length = rng.below(3_000);
            open().unwrap().set_len(length as u64).unwrap();
            value.resize(length, 0);
        }
        // Write in the middle, or past the end.
        2 => {
            let at = rng.below(3_000);
            let bytes = rng.bytes(50);
            open().unwrap().write_all_at(&bytes, at as u64).unwrap();
            value.resize(value.len().max(at + bytes.len()), 0);
            value[at..at + bytes.len()].copy_from_slice(&bytes);
        }
        _ => {
            value = random_value(rng);
            fs::write(target, &value).unwrap();
        }
    }
    value
}

fn read_tree(directory: &std::path::Path) -> Tree {
    let mut tree = Tree::default();
    for entry in fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_vec();
        let key = match name.strip_prefix(b"0x") {
            Some(hex) => crate::common::tree::from_hex(std::str::from_utf8(hex).unwrap()),
            None => name,
        };
        let node = if entry.file_type().unwrap().is_dir() {
            Node::Bucket(read_tree(&entry.path()))
        } else {
            Node::Value(fs::read(entry.path()).unwrap())
        };
        tree.nodes.insert(key, node);
    }
    tree
}

/// Clears all sequences, which a directory listing does not show.
fn without_sequences(tree: &Tree) -> Tree {
    let nodes = tree.nodes.iter().map(|(key, node)| match node {
        Node::Bucket(sub) => (key.clone(), Node::Bucket(without_sequences(sub))),
        value => (key.clone(), value.clone()),
    });
    Tree { seq: 0, nodes: nodes.collect() }
}

fn random_tree(rng: &mut Rng) -> Tree {
    let mut tree = Tree::default();
    for _ in 0..rng.below(150) {
        let paths = tree.bucket_paths();
        let mut path =
            if paths.is_empty() || rng.one_in(9) { vec![] } else { rng.pick(&paths).clone() };
        let key = random_key(rng);
        let edit = match rng.below(8) {
            0 => Edit::SetSequence { path, seq: rng.next() },
            1 => {
                path.push(key);
                Edit::CreateBucket { path }
            }
            _ => Edit::Put { path, key, value: random_value(rng) },
        };
        let _ = tree.apply(&edit);
    }
    tree
}

// Proves T2.
#[test]
fn bbolt_finds_what_was_edited_in_a_mount() {
    commit_unsafe_edits();
    let oracle = Oracle::new();
    seeded(0x4425_e855_ae09, 15, |seed, rng| {
        let dir = TempDir::new("edits");
        let file = dir.join("db");
        let options = Options {
            page_size: Some(*rng.pick(&[1024, 4096, 16384])),
            hashmap: rng.one_in(2),
            no_freelist_sync: rng.one_in(3),
            no_sync: true,
            ..Options::default()
        };
        let mut tree = random_tree(rng);
        oracle.create(&file, &tree, options).unwrap();
        for round in 0..3 {
            let context = format!("seed {seed}, round {round}");
            let before = tree.clone();
            let mount = Mount::new(&file, &["--raw"]);
            for _ in 0..rng.range(1, 80) {
                make_random_edit(rng, &mount, &mut tree);
            }
            without_sequences(&tree)
                .assert_same(&read_tree(mount.path()), &format!("{context}: what the mount shows"));
            if rng.one_in(5) {
                let report = mount.umount_with(&["--discard"]).expect_success();
                assert!(report.stderr.contains("discard"), "{report}");
                tree = before;
            } else {
                mount.umount();
            }
            tree.assert_same(&oracle.dump(&file).unwrap(), &format!("{context}: what bbolt finds"));
            oracle.assert_sound(&file);
            let probe = oracle.probe(&file, options).unwrap();
            assert_eq!(
                (probe.before, probe.write, probe.after),
                (vec![], Ok(()), vec![]),
                "{context}"
            );
            // bbolt then edits the database that boltfs wrote.
            if let Some(path) = tree.bucket_paths().first() {
                let edit = Edit::Put {
                    path: path.clone(),
                    key: b"from bbolt".to_vec(),
                    value: rng.bytes(300),
                };
                tree.apply(&edit).unwrap();
                oracle.edit(&file, &[vec![edit]], options).unwrap();
            }
        }
    });
}
