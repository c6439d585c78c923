//! Another program waits for the lock while boltfs changes the database. That program must see the
//! new content or get an error. It must never write to a file that was replaced.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::thread;

use crate::common::case::{Case, signal};
use crate::common::oracle::Failure;
use crate::common::process::{WAIT_LIMIT, wait_until};
use crate::common::read::read_all;
use crate::common::steps::stopped_at;
use crate::common::{Edit, Options, Oracle};

/// Lets the real bbolt open the database while `boltfs arguments` runs, and then write a key.
fn write_concurrently(case: &Case, arguments: &str) -> Result<(), Failure> {
    let (boltfs, stopped) = stopped_at(case, "pwrite64", 1, arguments);
    let stopped = stopped.unwrap();
    let path = [b"from outside".to_vec()];
    let edits = vec![
        Edit::CreateBucket { path: path.into() },
        Edit::Put {
            path: vec![b"from outside".to_vec()],
            key: b"key".to_vec(),
            value: b"value".to_vec(),
        },
    ];
    let db = case.db();
    let inode = fs::metadata(&db).unwrap().ino();
    let before = count_openers(inode);
    let writer = thread::spawn(move || {
        let options = Options { patient: true, ..Options::default() };
        Oracle::new().edit(&db, &[edits], options)
    });
    wait_until("the program has opened the database", WAIT_LIMIT, || count_openers(inode) > before);
    signal("CONT", &stopped);
    let (status, stderr) = boltfs.end();
    assert_eq!(status, 0, "{stderr}");
    writer.join().unwrap().map(drop)
}

/// Returns the number of processes that have the file with this inode open.
fn count_openers(inode: u64) -> usize {
    let has_open = |process: &fs::DirEntry| {
        let files = fs::read_dir(process.path().join("fd"));
        files
            .into_iter()
            .flatten()
            .flatten()
            .any(|file| fs::metadata(file.path()).is_ok_and(|m| m.ino() == inode))
    };
    let processes = fs::read_dir("/proc").unwrap().flatten();
    processes.filter(has_open).count()
}

fn has_key_of_waiter(db: &Path) -> bool {
    read_all(db).value(&[b"from outside".to_vec()], b"key").is_some()
}

// Proves R2.
#[test]
fn a_waiter_can_write_after_a_compaction_in_place() {
    let case = Case::of_fixture("three-levels.db");
    write_concurrently(&case, "compact --in-place db").unwrap();
    assert!(has_key_of_waiter(&case.db()));
    Oracle::shared().assert_sound(&case.db());
}

// Proves T80.
#[test]
fn a_waiter_for_a_replaced_snapshot_gets_an_error() {
    let edit = "rm db cluster/clusterVersion";
    for (before, arguments) in
        [("check db", edit), (edit, "wipe db"), ("check db", "compact --in-place db")]
    {
        let case = Case::of_fixture("etcd-snapshot.db");
        case.sh_ok(&format!("boltfs {before}"));
        match write_concurrently(&case, arguments) {
            Ok(()) => panic!("{arguments}: bbolt wrote to the replaced file"),
            Err(failure) => assert!(failure.to_string().contains("invalid"), "{failure}"),
        }
        Oracle::shared().assert_sound(&case.db());
    }
}
