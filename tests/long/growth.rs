//! Operations that are repeated 100,000 times must take linear time. Each case needs about a
//! second; a quadratic one would need many minutes, and exceed the timeout.

use std::ops::ControlFlow;
use std::sync::mpsc;
use std::thread;

use crate::common::fs::{Fs, bucket, tree, value};
use crate::common::process::WAIT_LIMIT;
use crate::common::tree::{Node, Tree};
use boltfs::fs::overlay::Ino;
use boltfs::value::name::{self, Parent};

const MANY: usize = 100_000;

/// Runs `work`, and fails the test if it takes longer than [`WAIT_LIMIT`].
pub fn run_within_limit(work: impl FnOnce() + Send + 'static) {
    let (finished, wait) = mpsc::channel();
    let worker = thread::spawn(move || {
        work();
        let _ = finished.send(());
    });
    match wait.recv_timeout(WAIT_LIMIT) {
        Err(mpsc::RecvTimeoutError::Timeout) => panic!("not finished after {WAIT_LIMIT:?}"),
        Ok(()) | Err(mpsc::RecvTimeoutError::Disconnected) => worker.join().unwrap(),
    }
}

/// Returns a bucket `b` with [`MANY`] keys, which `key` generates.
fn large_bucket(key: impl Fn(usize) -> Vec<u8>) -> Tree {
    let nodes = (0..MANY).map(|n| (key(n), Node::Value(b"value".to_vec())));
    let b = Tree { seq: 0, nodes: nodes.collect() };
    tree([("b", Node::Bucket(b))])
}

fn numbered_key(n: usize) -> Vec<u8> {
    format!("key-{n:06}").into_bytes()
}

/// Returns up to `batch_size` names of `dir` after `cookie`, and the next cookie.
fn list_batch(fs: &Fs, dir: Ino, cookie: u64, batch_size: usize) -> (Vec<Vec<u8>>, u64) {
    let mut names = Vec::new();
    let mut end = cookie;
    fs.vfs
        .readdir(dir, cookie, &mut |entry| {
            end = entry.cookie;
            if entry.name != b"." && entry.name != b".." {
                names.push(entry.name.to_vec());
            }
            if names.len() < batch_size {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })
        .unwrap();
    (names, end)
}

#[test]
fn a_directory_that_is_emptied_while_it_is_read() {
    run_within_limit(|| {
        let mut fs = Fs::new(&large_bucket(numbered_key));
        let dir = fs.at("b").unwrap();
        let mut cookie = 0;
        let mut removed = 0;
        loop {
            let (names, end) = list_batch(&fs, dir, cookie, 1);
            let Some(name) = names.first() else { break };
            fs.vfs.unlink(dir, name).unwrap();
            cookie = end;
            removed += 1;
        }
        assert_eq!(removed, MANY);
        assert!(fs.ls("b").is_empty());
        assert_eq!(fs.commit().nodes.len(), 1);
    });
}

#[test]
fn a_directory_that_is_emptied_from_its_start() {
    run_within_limit(|| {
        let fs = Fs::new(&large_bucket(numbered_key));
        let dir = fs.at("b").unwrap();
        let mut removed = 0;
        while let Some(name) = list_batch(&fs, dir, 0, 1).0.first() {
            fs.vfs.unlink(dir, name).unwrap();
            removed += 1;
        }
        assert_eq!(removed, MANY);
    });
}

#[test]
fn a_directory_that_is_filled_and_emptied_file_by_file() {
    run_within_limit(|| {
        let mut fs = Fs::new(&tree([("b", bucket([]))]));
        let dir = fs.at("b").unwrap();
        for n in 0..MANY {
            fs.vfs.create(dir, &numbered_key(n), 0o644, 0, 0).unwrap();
        }
        assert_eq!(fs.ls("b").len(), MANY);
        for n in 0..MANY {
            fs.vfs.unlink(dir, &numbered_key(n)).unwrap();
        }
        assert!(fs.ls("b").is_empty());
        fs.commit();
    });
}

#[test]
fn a_file_that_is_appended_to() {
    run_within_limit(|| {
        const LINE: &[u8] = b"one hundred bytes, more or less, are what a line of a log has; \
                              this one has a few less than that\n";
        let mut fs = Fs::new(&tree([("b", bucket([("log", value(LINE))]))]));
        fs.keep_journal();
        let ino = fs.at("b/log").unwrap();
        for n in 1..MANY {
            let end = (n * LINE.len()) as u64;
            fs.vfs.write(ino, end, LINE).unwrap();
        }
        let after = fs.commit();
        let expected = tree([("b", bucket([("log", value(LINE.repeat(MANY)))]))]);
        expected.assert_same(&after, "the database after the commit");
    });
}

#[test]
fn long_names_that_share_a_prefix() {
    run_within_limit(|| {
        let key = |n: usize| [&b"x".repeat(400)[..], &numbered_key(n)].concat();
        let mut fs = Fs::new(&large_bucket(key));
        let dir = fs.at("b").unwrap();
        for n in 0..MANY {
            let name = name::encode(&key(n), Parent::Other);
            assert!(name.len() <= 255);
            let found = fs.vfs.lookup(dir, &name).unwrap();
            if n % 2 == 0 {
                fs.vfs.write(found.ino, 0, b"V").unwrap();
            }
        }
        let after = fs.commit();
        let Some(Node::Bucket(b)) = after.nodes.get(&b"b"[..]) else {
            panic!("the bucket is gone");
        };
        let changed =
            b.nodes.values().filter(|node| matches!(node, Node::Value(v) if v == b"Value"));
        assert_eq!((b.nodes.len(), changed.count()), (MANY, MANY / 2));
    });
}

#[test]
fn many_nested_and_sibling_buckets() {
    run_within_limit(|| {
        let mut fs = Fs::new(&tree([("b", bucket([]))]));
        let mut dir = fs.at("b").unwrap();
        for n in 0..MANY {
            let made = fs.vfs.mkdir(dir, &numbered_key(n), 0o755, 0, 0).unwrap();
            if n % 100 == 0 {
                dir = made.ino;
            }
        }
        assert_eq!(fs.vfs.pending_count().unwrap(), MANY as u64);
        fs.try_commit().unwrap();
        assert_eq!(fs.vfs.pending_count().unwrap(), 0);
    });
}
