//! Corrupted files, failing and full disks, power failures and kills: no data may be lost.

#[path = "../common/mod.rs"]
mod common;

mod corruption;
mod external_writes;
mod journal;
// Quick tier: needs bbolt, fuse.
mod kill;
mod lost_commit;
mod outcome_reports;
mod panic;
mod power_cut;
mod resource_limits;
mod slow_disk;
mod syscall_errors;
mod thread_limits;
mod truncation;
mod undo_records;
// Quick tier: needs bbolt.
mod writer_corruption;

use crate::common::case::assert_failed;
use crate::common::process::Output;
use crate::common::{Node, Options, Oracle, Tree};
use std::path::Path;

/// Creates a database with a bucket `b` that holds `k`, `l` and 100 more keys. Two later commits
/// leave some free pages.
fn create_database(db: &Path) {
    let mut bucket = Tree::default();
    for n in 0..100 {
        let key = format!("key{n:03}").into_bytes();
        bucket.nodes.insert(key, Node::Value(vec![b'a'; 100]));
    }
    bucket.nodes.insert(b"k".to_vec(), Node::Value(b"value".to_vec()));
    bucket.nodes.insert(b"l".to_vec(), Node::Value(b"other".to_vec()));
    let mut tree = Tree::default();
    tree.nodes.insert(b"b".to_vec(), Node::Bucket(bucket));
    Oracle::shared().create(db, &tree, Options::default()).unwrap();
    let put = |value: &[u8]| crate::common::Edit::Put {
        path: vec![b"b".to_vec()],
        key: b"key050".to_vec(),
        value: value.to_vec(),
    };
    let edits = [vec![put(b"once")], vec![put(b"twice")]];
    Oracle::shared().edit(db, &edits, Options::default()).unwrap();
}

/// Asserts that an unmount has failed, names the journal as the place of the edits, and gives the
/// command that recovers them.
#[track_caller]
fn assert_edits_are_in_journal(output: &Output, journal: &Path) {
    assert_failed(output, 1, &format!("your edits are safe in {}", journal.display()));
    assert!(output.advice("mount again").contains(" --recover "), "{output}");
}
