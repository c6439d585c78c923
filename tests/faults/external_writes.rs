//! Another program truncates or modifies a database while `boltfs` mounts or checks it.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use boltfs::bolt::check;
use boltfs::bolt::{CommitOptions, commit, empty_database};
use rustix::io::Errno;

use super::truncation::open_writable;
use crate::common::case::{Case, assert_failed, signal};
use crate::common::commits::findings;
use crate::common::mount::boltfs;
use crate::common::process::WAIT_LIMIT;
use crate::common::staged::{Item, Staged};
use crate::common::steps::stopped_at;
use crate::common::{Mount, Node, TempDir, Tree};

/// Creates a database of several megabytes, in which each value names its bucket and key. The
/// buckets are stored one after the other, and the root page is near the start.
fn create_large(file: &Path, buckets: usize, keys: usize) -> Tree {
    fs::write(file, empty_database(4096)).unwrap();
    let mut tree = Tree::default();
    let mut commit_change = |change: &dyn Fn(&mut Staged)| {
        let (disk, base) = open_writable(file);
        let free = findings(&base).0.free;
        let mut staged = Staged::new(&tree, vec![]);
        change(&mut staged);
        let options = CommitOptions { free: free.as_ref(), ..CommitOptions::default() };
        commit(&disk, &base, None, staged.changes(&base, &tree), &options).unwrap();
        tree = staged.tree();
    };
    let add_junk = |staged: &mut Staged| {
        let mut bucket = Staged::default();
        bucket.nodes.insert(b"k".to_vec(), Item::Value(vec![b'x'; 100_000]));
        staged.nodes.insert(b"junk".to_vec(), Item::Bucket(bucket));
    };
    commit_change(&add_junk);
    for b in 0..buckets {
        commit_change(&|staged| {
            let mut bucket = Staged::default();
            for n in 0..keys {
                let value = format!("bucket {b} key {n:06} ").repeat(20);
                bucket
                    .nodes
                    .insert(format!("{n:06}").into_bytes(), Item::Value(value.into_bytes()));
            }
            staged.nodes.insert(format!("b{b}").into_bytes(), Item::Bucket(bucket));
        });
    }
    commit_change(&|staged| drop(staged.nodes.remove(&b"junk"[..])));
    commit_change(&|staged| {
        staged.nodes.extend([(b"last".to_vec(), Item::Bucket(Staged::default()))])
    });
    tree
}

/// Reads every value of `tree` through the mount, and asserts that it is correct or gives EIO.
/// Returns the numbers of correct and of failed reads.
fn read_through(point: &Path, tree: &Tree) -> (usize, usize) {
    let mut correct = 0;
    let mut failed = 0;
    for (name, node) in &tree.nodes {
        let Node::Bucket(bucket) = node else { continue };
        let directory = point.join(String::from_utf8_lossy(name).as_ref());
        for (key, value) in &bucket.nodes {
            let Node::Value(value) = value else { continue };
            match fs::read(directory.join(String::from_utf8_lossy(key).as_ref())) {
                Ok(found) => {
                    assert!(found == *value, "{}", key.escape_ascii());
                    correct += 1;
                }
                Err(e) => {
                    assert_eq!(Errno::from_io_error(&e), Some(Errno::IO), "{e}");
                    failed += 1;
                }
            }
        }
    }
    (correct, failed)
}

// Proves C7, D12, D1.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_mount_outlives_the_truncation_of_its_database() {
    let dir = TempDir::new("truncated");
    let original = dir.join("original");
    let tree = create_large(&original, 4, 1500);
    for (round, kept_percent) in [95, 60, 30, 2].into_iter().enumerate() {
        let file = dir.join(&format!("{round}.db"));
        fs::copy(&original, &file).unwrap();
        let len = fs::metadata(&file).unwrap().len();
        let mount = Mount::new(&file, &[]);
        fs::write(mount.join("b0/new"), "an edit that is to be kept").unwrap();
        let should_stop = AtomicBool::default();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !should_stop.load(Ordering::Relaxed) {
                    // Reads of lost files may fail, but must not hang.
                    crate::common::process::sh(
                        mount.path(),
                        "grep -r nothing . >/dev/null 2>&1 || true",
                    );
                    crate::common::process::sh(mount.path(), "ls -lR . >/dev/null 2>&1 || true");
                }
            });
            let other = File::options().write(true).open(&file).unwrap();
            for percent in (kept_percent..100).rev() {
                other.set_len(len * percent / 100 - percent).unwrap();
                std::thread::sleep(Duration::from_millis(10));
            }
            should_stop.store(true, Ordering::Relaxed);
        });
        let started = Instant::now();
        let (correct, failed) = read_through(mount.path(), &tree);
        println!("cut to {kept_percent} %: {correct} files can be read, {failed} cannot");
        assert!(started.elapsed() < WAIT_LIMIT);
        // Each quarter of the file holds one bucket. The kernel may also have cached lost values.
        assert!(correct + failed == 6000 && correct >= 1500 * (kept_percent as usize / 25));
        assert!(failed > 0 || kept_percent > 90, "the kernel may know the rest of the last bucket");
        // The base view and the control files also give correct content or EIO.
        let (correct, failed) = read_through(&mount.join(".boltfs/base"), &tree);
        assert!(correct + failed == 6000 && failed > 0, "{correct} {failed}");
        let [diff, status] =
            ["diff", "status"].map(|name| boltfs().arg(name).arg(mount.path()).run());
        // Both commands need the pages of the edited bucket, which is in the first quarter.
        if kept_percent > 25 {
            assert_eq!((diff.code(), status.code()), (Some(1), Some(0)), "{diff}{status}");
            assert!(diff.text().contains("+an edit that is to be kept"), "{diff}");
            assert!(status.text().contains("b0/new"), "{status}");
            assert!(status.text().contains("truncated"), "{status}");
        } else {
            assert_failed(&diff, 2, "truncated");
            assert_failed(&status, 1, "truncated");
        }
        for read in ["pending", "info", "control"] {
            match fs::read(mount.join(".boltfs").join(read)) {
                Ok(_) => {}
                Err(e) => assert_eq!(Errno::from_io_error(&e), Some(Errno::IO), "{read}: {e}"),
            }
        }
        let commit = fs::write(mount.join(".boltfs/control"), "commit");
        assert_eq!(Errno::from_io_error(&commit.unwrap_err()), Some(Errno::IO));
        assert_eq!(mount.processes().len(), 1, "the daemon has died");
        let output = mount.umount_with(&[]).expect_failure();
        assert_eq!(output.code(), Some(1), "{output}");
        assert!(output.stderr.contains("NOT COMMITTED"), "{output}");
        assert!(output.stderr.contains("was truncated from"), "{output}");
        assert!(output.stderr.contains("your edits are safe in"), "{output}");
        mount.wait_until_gone();
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_dump_of_a_file_that_shrinks_lacks_its_last_line() {
    // The full pipe holds the dump at its start. The loss of a single byte raises no signal.
    for lost_bytes in [1, 1_000_000] {
        let case = Case::with(|db| drop(create_large(db, 4, 5_000)));
        let output = case.sh(&format!(
            "set -o pipefail
             boltfs dump db | {{ read -r; truncate -s -{lost_bytes} db; tail -1; }}"
        ));
        assert_eq!(output.code(), Some(1), "{output}");
        assert!(output.stderr.contains("a dump would be incomplete"), "{output}");
        assert!(!output.text().contains(r#""end":true"#), "{output}");
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_check_terminates_while_the_file_shrinks() {
    let dir = TempDir::new("check-shrinks");
    let file = dir.join("db");
    create_large(&file, 4, 6000);
    let whole = fs::read(&file).unwrap();
    let len = whole.len() as u64;
    for (threads, percent) in [(1, 90), (1, 50), (1, 1), (2, 90), (2, 50), (2, 1)] {
        fs::write(&file, &whole).unwrap();
        let (_file, snapshot) = open_writable(&file);
        let truncate = || {
            let other = File::options().write(true).open(&file).unwrap();
            other.set_len(len * percent / 100).unwrap();
        };
        let options = check::Options { threads, ..check::Options::default() };
        if threads == 1 {
            // Truncate from the progress callback, in the middle of the check.
            let mut once = Some(truncate);
            let report = check::check(&snapshot, options, &mut |_| {
                if let Some(truncate) = once.take() {
                    truncate();
                }
            });
            assert!(once.is_none(), "the check reported no progress");
            assert!(!report.is_sound(), "{percent}");
        } else {
            // Truncate concurrently.
            std::thread::scope(|scope| {
                scope.spawn(truncate);
                check::check(&snapshot, options, &mut |_| {});
            });
        }
        assert!(snapshot.map().has_lost_since(0));
        assert_eq!(snapshot.map().cut(), Some(len * percent / 100));
    }
}

#[test]
fn the_check_command_reports_a_file_that_shrinks() {
    // The command is stopped when it has locked the file, and when it has mapped the file: it then
    // asks a second time whether stderr is a terminal.
    for (call, number, expected, words) in
        [("flock", 1, 1, "cut short"), ("ioctl", 2, 2, "truncated")]
    {
        let case = Case::with(|db| drop(create_large(db, 4, 600)));
        let (check, stopped) = stopped_at(&case, call, number, "check db >report");
        let other = File::options().write(true).open(case.db()).unwrap();
        other.set_len(other.metadata().unwrap().len() / 2).unwrap();
        signal("CONT", &stopped.expect("the command makes this call"));
        let (status, stderr) = check.end();
        let report = fs::read_to_string(case.join("report")).unwrap() + &stderr;
        assert!(status == expected && report.contains(words), "{call}: {status}: {report}");
    }
}

/// A modification of the database by another program.
struct Modification {
    name: &'static str,
    apply: fn(&Path),
    /// A part of the commit's error message.
    message: &'static str,
}

const MODIFICATIONS: [Modification; 5] = [
    Modification {
        // A new modification time cannot be distinguished from a write in place.
        name: "touched",
        apply: |file| {
            let other = File::options().write(true).open(file).unwrap();
            other.set_modified(SystemTime::now()).unwrap();
        },
        message: "modification time has changed",
    },
    Modification {
        name: "one byte",
        apply: |file| {
            let other = File::options().write(true).open(file).unwrap();
            other.write_all_at(b"?", 40_000).unwrap();
        },
        message: "another program wrote to",
    },
    Modification {
        name: "longer",
        apply: |file| {
            let other = File::options().append(true).open(file).unwrap();
            other.write_all_at(&[0; 4096], other.metadata().unwrap().len()).unwrap();
        },
        message: "another program wrote to",
    },
    Modification {
        name: "replaced",
        apply: |file| {
            let new = file.with_extension("new");
            fs::copy(file, &new).unwrap();
            fs::rename(new, file).unwrap();
        },
        message: "another file was put in the place",
    },
    Modification {
        name: "gone",
        apply: |file| fs::rename(file, file.with_extension("moved")).unwrap(),
        message: "was moved or deleted",
    },
];

/// After a write that ignores the lock, the commit is refused and the journal keeps the edits.
// Proves D12.
#[test]
fn a_commit_is_refused_after_an_external_write() {
    let dir = TempDir::new("foreign");
    let file = dir.join("db");
    create_large(&file, 1, 100);
    for Modification { name, apply, message } in MODIFICATIONS {
        // File times are coarse. Backdate the file, so that any write changes its time.
        let yesterday = SystemTime::now() - Duration::from_secs(24 * 60 * 60);
        File::open(&file).unwrap().set_modified(yesterday).unwrap();
        let mount = Mount::new(&file, &[]);
        fs::write(mount.join("b0/000001"), "changed").unwrap();
        apply(&file);
        let before = fs::read(&file).ok();
        let output = mount.umount_with(&[]).expect_failure();
        assert_eq!(output.code(), Some(1), "{name}: {output}");
        assert!(output.stderr.contains("NOT COMMITTED"), "{name}: {output}");
        assert!(output.stderr.contains(message), "{name}: {output}");
        assert!(output.stderr.contains("your edits are safe"), "{name}: {output}");
        mount.wait_until_gone();
        assert_eq!(fs::read(&file).ok(), before, "{name}: it was written to");
        if name == "gone" {
            break;
        }
        if name == "replaced" {
            let rescued_file = fs::read_dir(dir.path())
                .unwrap()
                .map(|entry| entry.unwrap().path())
                .find(|path| path.to_string_lossy().contains("rescued"));
            let rescued = Mount::new(&rescued_file.expect("the edits are in a file"), &["-r"]);
            assert_eq!(fs::read(rescued.join("b0/000001")).unwrap(), b"changed");
            rescued.umount();
            fs::remove_file(dir.join("db.boltfs-journal")).unwrap();
            continue;
        }
        let mount = Mount::new(&file, &["--recover"]);
        assert_eq!(fs::read(mount.join("b0/000001")).unwrap(), b"changed", "{name}");
        mount.umount_with(&["--discard"]).expect_success();
    }
}
