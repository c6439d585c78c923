//! Concurrent operations on real threads, repeated many times.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use boltfs::fs::overlay::Ino;
use boltfs::fs::vfs::Error;

use crate::common::Node;
use crate::common::fs::{Fs, bucket, options, tree, value};

/// Returns a bucket `b` with `count` keys, each of which holds its own name.
fn fs_with_keys(count: usize) -> Fs {
    let mut keys = crate::common::Tree::default();
    for number in 0..count {
        let key = format!("key{number:04}");
        keys.nodes.insert(key.clone().into_bytes(), Node::Value(key.into_bytes()));
    }
    Fs::new(&tree([("b", Node::Bucket(keys))]))
}

// Proves C15.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_discard_racing_with_forget_keeps_committed_content() {
    const KEYS: usize = 200;
    for _ in 0..60 {
        let mut fs = fs_with_keys(KEYS);
        for number in 0..KEYS {
            let path = format!("b/key{number:04}");
            fs.save(&path, format!("committed {number}")).unwrap();
        }
        fs.commit();
        let b = fs.at("b").unwrap();
        let nodes: Vec<Ino> =
            (0..KEYS).map(|number| fs.at(&format!("b/key{number:04}")).unwrap()).collect();
        let unlinked = AtomicBool::default();
        thread::scope(|scope| {
            let vfs = &fs.vfs;
            let unlinked = &unlinked;
            let nodes = &nodes;
            for start in 0..4 {
                scope.spawn(move || {
                    for number in (start..KEYS).step_by(4) {
                        let name = format!("key{number:04}");
                        // The discard restores keys that were unlinked before it.
                        if vfs.unlink(b, name.as_bytes()).is_ok() {
                            unlinked.store(true, Ordering::Relaxed);
                            vfs.forget(nodes[number]);
                        }
                    }
                });
            }
            scope.spawn(move || {
                while !unlinked.load(Ordering::Relaxed) {
                    thread::yield_now();
                }
                vfs.discard().unwrap();
            });
        });
        for number in 0..KEYS {
            // The key may have been unlinked after the discard.
            let content = fs.read(&format!("b/key{number:04}"));
            let committed = format!("committed {number}").into_bytes();
            match content {
                Err(Error::NotFound) => {}
                content => assert_eq!(content.unwrap(), committed),
            }
        }
        let pending = fs.pending();
        let is_deletion = |line: &String| line.starts_with("deleted\t");
        assert!(pending.iter().all(is_deletion), "{pending:?}");
    }
}

// Proves C15.
#[test]
fn a_late_forget_keeps_discarded_nodes() {
    let mut fs = fs_with_keys(1);
    let ino = fs.save("b/key0000", "committed").unwrap();
    fs.commit();
    fs.rm("b/key0000").unwrap();
    let late = fs.vfs.leftover(ino).unwrap();
    fs.vfs.discard().unwrap();
    // The file is unlinked again while it is open. A late drop must not remove its content.
    fs.rm("b/key0000").unwrap();
    fs.vfs.drop_leftover(late);
    assert_eq!(fs.read_node(ino).unwrap(), b"committed");
    // The current leftover can be dropped.
    let leftover = fs.vfs.leftover(ino).unwrap();
    fs.vfs.drop_leftover(leftover);
    assert_eq!(fs.vfs.leftover(ino), None);
}

// Proves C15.
#[test]
fn a_discarded_file_has_a_new_number_and_the_old_one_is_refused() {
    let mut fs = Fs::new(&tree([("b", bucket([("k", value("value"))]))]));
    fs.save("b/committed", "committed").unwrap();
    fs.commit();
    for path in ["b/k", "b/committed"] {
        let before = fs.text(path);
        let mut known = vec![fs.at(path).unwrap()];
        for _ in 0..3 {
            let ino = fs.save(path, "longer than it was").unwrap();
            assert_eq!(known.last(), Some(&ino), "{path} keeps its number so far");
            fs.vfs.discard().unwrap();
            for &old in &known {
                let stale = [
                    fs.read_node(old).map(drop),
                    fs.vfs.write(old, 0, b"x"),
                    fs.vfs.fallocate(old, 0, 30, 0),
                    fs.truncate(old, 0).map(drop),
                    fs.vfs.getattr(old).map(drop),
                    fs.vfs.getxattr(old, b"user.bbolt.key").map(drop),
                    fs.vfs.listxattr(old).map(drop),
                ];
                let is_stale = |done: &Result<(), Error>| matches!(done, Err(Error::Stale));
                assert!(stale.iter().all(is_stale), "{path}: {stale:?}");
                // The kernel eventually forgets the old inode.
                fs.vfs.forget(old);
            }
            assert_eq!(fs.text(path), before);
            assert_eq!(fs.stat(path).unwrap().size, before.len() as u64);
            assert!(fs.pending().is_empty());
            let new = fs.at(path).unwrap();
            assert!(!known.contains(&new), "{path} has a new number");
            known.push(new);
        }
    }
    // An unedited file keeps its inode number, so that its readers are not disturbed.
    let k = fs.at("b/k").unwrap();
    let committed = fs.at("b/committed").unwrap();
    fs.save("b/k", "edited").unwrap();
    fs.vfs.discard().unwrap();
    assert_ne!(fs.at("b/k").unwrap(), k);
    assert_eq!(fs.at("b/committed").unwrap(), committed);
    fs.save("b/k", "edited").unwrap();
    let content = fs.commit();
    let k = content.value(&[b"b".to_vec()], b"k");
    assert_eq!(k, Some(&b"edited"[..]));
}

// Proves F2.
#[test]
fn fallocate_does_not_truncate_a_growing_file() {
    const PIECES: usize = 3000;
    for _ in 0..10 {
        let fs = Fs::new(&tree([("b", bucket([("k", value(""))]))]));
        let ino = fs.at("b/k").unwrap();
        let grown = AtomicBool::default();
        thread::scope(|scope| {
            let vfs = &fs.vfs;
            let grown = &grown;
            scope.spawn(move || {
                for _ in 0..PIECES {
                    let len = vfs.getattr(ino).unwrap().size;
                    vfs.write(ino, len, b"0123456789").unwrap();
                }
                grown.store(true, Ordering::Relaxed);
            });
            scope.spawn(move || {
                while !grown.load(Ordering::Relaxed) {
                    // Extend the file by one byte past a length that may be outdated.
                    let len = vfs.getattr(ino).unwrap().size;
                    vfs.fallocate(ino, len, 1, 0).unwrap();
                }
            });
        });
        let written = fs.read("b/k").unwrap();
        let digits = written.iter().filter(|byte| byte.is_ascii_digit()).count();
        assert_eq!(digits, PIECES * 10, "all that was appended is there");
    }
}

/// A slow `readdir` callback stands in for a slow page fault on the database.
#[test]
fn a_slow_reader_blocks_no_other_operation() {
    const TIMEOUT: Duration = Duration::from_secs(60);
    let mut fs = fs_with_keys(3);
    fs.save("b/new", "new").unwrap();
    let vfs = &fs.vfs;
    let b = fs.at("b").unwrap();
    let mut names = Vec::new();
    thread::scope(|scope| {
        let listed = vfs.readdir(b, 0, &mut |entry| {
            names.push(String::from_utf8_lossy(entry.name).into_owned());
            if entry.name == b"new" {
                let (done, others) = mpsc::channel();
                scope.spawn(move || {
                    vfs.create(b, b"later", 0o644, 0, 0).unwrap();
                    vfs.unlink(b, b"key0002").unwrap();
                    done.send(vfs.lookup(b, b"later").is_ok()).unwrap();
                });
                assert_eq!(others.recv_timeout(TIMEOUT), Ok(true), "other threads are blocked");
            }
            ControlFlow::Continue(())
        });
        listed.unwrap();
    });
    // The listing shows the state at its start.
    assert_eq!(names, [".", "..", "new", "key0000", "key0001", "key0002"]);
    let pending = ["deleted\tb/key0002\t7\t-\t", "added\tb/later\t-\t0\t", "added\tb/new\t-\t3\t"];
    assert_eq!(fs.pending(), pending);
    fs.commit();
}

// Proves T92.
#[test]
fn readers_do_not_wait_for_a_commit() {
    let mut fs =
        Fs::with(&tree([("b", bucket([("k", value("value"))])), ("c", bucket([]))]), options());
    fs.save("b/new", "new").unwrap();
    let c = fs.at("c").unwrap();
    // The commit stays in progress while this closure runs.
    fs.commit_while(|vfs| {
        let b = vfs.lookup(Ino::ROOT, b"b").unwrap().ino;
        let k = vfs.lookup(b, b"k").unwrap();
        assert_eq!(vfs.read(k.ino, 0, 100, <[u8]>::to_vec).unwrap(), b"value");
        let mut names = 0;
        vfs.readdir(b, 0, &mut |_| {
            names += 1;
            ControlFlow::Continue(())
        })
        .unwrap();
        assert_eq!(names, 4);
        assert_eq!(vfs.pending_count().unwrap(), 1);
        vfs.sync().unwrap();
        // An edit must wait for the commit, which a FUSE thread never does.
        let created = boltfs::fs::vfs::without_blocking(|| vfs.create(c, b"later", 0o644, 0, 0));
        assert!(matches!(created, Err(Error::Busy)), "{created:?}");
    });
    fs.create("c/later").unwrap();
    assert_eq!(fs.pending(), ["added\tc/later\t-\t0\t"]);
}
