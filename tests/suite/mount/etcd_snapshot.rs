//! etcd snapshots, which are a database followed by its SHA-256.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::OnceLock;

use boltfs::bolt::{Map, OpenOptions, Snapshot};

use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;
use crate::common::environment::new_command;
use crate::common::etcd::{Etcd, etcdctl};
use crate::common::mount::BOLTFS;
use crate::common::process::{free_url, run};
use crate::common::steps::inject;
use crate::common::tree::from_hex;
use crate::common::{Oracle, TempDir, Tree};

/// Writes the snapshot that all tests share to `path`.
fn save_snapshot(path: &Path) {
    static SNAPSHOT: OnceLock<Vec<u8>> = OnceLock::new();
    fs::write(path, SNAPSHOT.get_or_init(take_snapshot)).unwrap();
}

/// Returns a snapshot of a real etcd with 200 keys, one of which is deleted.
fn take_snapshot() -> Vec<u8> {
    let dir = TempDir::new("snapshot");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    for number in 0..200 {
        etcd.ask(&["put", &format!("/k/{number}"), &"v".repeat(number)]);
    }
    etcd.ask(&["del", "/k/7"]);
    let path = dir.join("snapshot");
    etcd.ask(&["snapshot", "save", path.to_str().unwrap()]);
    etcd.kill();
    fs::read(path).unwrap()
}

/// Asserts that the file consists of the used pages and their SHA-256.
#[track_caller]
fn assert_valid_hash(file: &Path) {
    let snapshot =
        Snapshot::open(Map::of(&File::open(file).unwrap()).unwrap(), OpenOptions::default())
            .unwrap();
    // `check` refuses a mounted database, so check a copy.
    let copy = file.with_extension("checked");
    fs::copy(file, &copy).unwrap();
    let check = run(new_command(BOLTFS).arg("check").arg(&copy)).expect_success();
    fs::remove_file(&copy).unwrap();
    assert!(check.text().contains("SHA-256 that matches"), "{check}");
    let in_use = snapshot.meta().bytes_in_use().unwrap();
    assert_eq!(fs::metadata(file).unwrap().len(), in_use + 32);
}

/// Restores `file` with `etcdctl snapshot restore`, which verifies the hash, and starts etcd on it.
fn restore(case: &Case, file: &Path) -> Etcd {
    let data = case.join("restored");
    let _ = fs::remove_dir_all(&data);
    let peer = free_url();
    run(etcdctl()
        .args(["snapshot", "restore"])
        .arg(file)
        .arg("--data-dir")
        .arg(&data)
        .args(["--name", "one", "--initial-cluster", &format!("one={peer}")])
        .args(["--initial-advertise-peer-urls", &peer]))
    .expect_success();
    Etcd::start_existing(&data, "one", &peer)
}

fn content(file: &Path) -> Tree {
    // bbolt ignores the bytes after the last page.
    Oracle::shared().assert_sound(file);
    Oracle::shared().dump(file).unwrap()
}

// Proves T16.
#[test]
fn reading_leaves_a_snapshot_unchanged() {
    let case = Case::with(save_snapshot);
    let bytes = fs::read(case.db()).unwrap();
    case.sh_ok(
        "
        boltfs db mnt
        ls mnt/key > /dev/null
        touch mnt/key
        boltfs umount mnt
    ",
    );
    assert!(fs::read(case.db()).unwrap() == bytes);
}

// Proves T16.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_edited_snapshot_passes_the_hash_check_of_restore() {
    commit_unsafe_edits();
    let case = Case::with(save_snapshot);
    assert_valid_hash(&case.db());
    case.sh_ok("chmod 604 db; [ $(id -u) != 0 ] || chown 1:2 db");
    let before = fs::metadata(case.db()).unwrap();
    let expected = content(&case.db());

    case.sh_ok(
        "
        mkdir two
        boltfs db mnt
        ls mnt/key | sed -n 1p > first
        echo hello > mnt/meta/note
    ",
    );
    let first = fs::read_to_string(case.join("first")).unwrap();
    let first = first.trim();
    // After a commit in a live mount, the new file is in place, locked and valid. The mount keeps
    // the old state as its base.
    case.sh_ok("echo commit > mnt/.boltfs/control");
    assert_valid_hash(&case.db());
    assert!(case.is_locked(), "the new file is not locked");
    assert_failed(&case.boltfs(&["db", "two"]), 1, "is mounted on");
    case.sh_ok(&format!(
        "[ -e mnt/meta/note ]
         not [ -e mnt/.boltfs/base/meta/note ]
         rm mnt/key/{first}
         echo commit > mnt/.boltfs/control"
    ));
    assert_valid_hash(&case.db());
    case.sh_ok("rm mnt/meta/note");
    let output = case.boltfs(&["umount", "mnt"]).expect_success();
    assert!(output.stderr.contains("committed transaction"), "{output}");
    assert_valid_hash(&case.db());
    let after = fs::metadata(case.db()).unwrap();
    assert_eq!(
        (after.mode(), after.uid(), after.gid()),
        (before.mode(), before.uid(), before.gid())
    );
    assert!(!case.is_locked());
    let key = from_hex(&first[2..]);
    let mut edited = expected.clone();
    edited.apply(&crate::common::Edit::Delete { path: vec![b"key".to_vec()], key }).unwrap();
    edited.assert_same(&content(&case.db()), "the edited snapshot");
    assert_eq!(case.sh("ls -A").text(), "db\nfirst\nmnt\ntwo\n", "stray files");

    let etcd = restore(&case, &case.db());
    assert_eq!(etcd.ask(&["get", "/k/5"]), "/k/5\nvvvvv\n");
    etcd.kill();
}

// Proves T16.
#[test]
#[ignore = "slow: scripts/test --all"]
fn output_and_backup_of_a_snapshot_are_snapshots() {
    commit_unsafe_edits();
    let case = Case::with(save_snapshot);
    let before = fs::read(case.db()).unwrap();
    case.sh_ok(
        "
        boltfs --output out db mnt
        rm mnt/key/$(ls mnt/key | tail -1)
        boltfs umount mnt
    ",
    );
    assert!(fs::read(case.db()).unwrap() == before);
    assert_valid_hash(&case.join("out"));
    case.sh_ok(
        "
        boltfs --backup bak db mnt
        rm mnt/key/$(ls mnt/key | tail -1)
        boltfs umount mnt
    ",
    );
    assert!(fs::read(case.join("bak")).unwrap() == before);
    content(&case.db()).assert_same(&content(&case.join("out")), "the same edit");
    restore(&case, &case.join("out")).kill();
}

// Proves T16.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_commit_removes_a_wrong_hash() {
    let case = Case::with(save_snapshot);
    case.sh_ok("printf X | dd of=db bs=1 seek=$(($(stat -c %s db) - 5)) conv=notrunc");
    let output = case.sh_ok("boltfs db mnt; echo x > mnt/meta/note; boltfs umount mnt");
    let warning = "boltfs: warning: ";
    assert!(output.stderr.starts_with(warning), "{output}");
    assert!(output.stderr.contains("SHA-256 is wrong"), "{output}");
    assert!(output.stderr.contains("--skip-hash-check"), "{output}");
    let len = fs::metadata(case.db()).unwrap().len();
    assert_eq!(len % 512, 0, "etcd would take the end for a hash");
    content(&case.db());
    let refused = run(etcdctl()
        .args(["snapshot", "restore"])
        .arg(case.db())
        .arg("--data-dir")
        .arg(case.join("data")));
    assert!(!refused.is_success(), "{refused}");
    assert!(refused.stderr.contains("hash"), "{refused}");
}

/// Kills the daemon at each writing system call of a commit. The file is the old or the new
/// snapshot, with a valid hash, and the next mount knows which.
// Proves T16.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_killed_commit_leaves_the_old_or_the_new_snapshot() {
    let case = Case::with(save_snapshot).with_undo_records();
    let old = content(&case.db());
    let original = fs::read(case.db()).unwrap();
    let calls = "ioctl copy_file_range sendfile flock ftruncate pwrite64 write fdatasync fsync \
                 fchown fchmod fremovexattr linkat rename renameat2 unlink";
    let mut old_count = 0;
    let mut new_count = 0;
    for call in calls.split_whitespace() {
        for number in 1.. {
            assert!(number < 100, "too many calls of {call}");
            fs::write(case.db(), &original).unwrap();
            case.sh_ok("boltfs db mnt; echo hello > mnt/meta/note");
            let strace = inject(&case, call, &format!("signal=KILL:when={number}"));
            if case.sh("echo commit > mnt/.boltfs/control").is_success() {
                drop(strace);
                case.boltfs(&["umount", "mnt"]).expect_success();
                break;
            }
            case.await_unlocked();
            drop(strace);
            assert_valid_hash(&case.db());
            let current = content(&case.db());
            let _ = case.boltfs(&["umount", "mnt"]);
            let has_journal = case.join("db.boltfs-journal").exists();
            if current == old {
                old_count += 1;
                assert!(has_journal, "{call} {number}: the edit is lost");
                case.sh_ok("boltfs --recover db mnt; boltfs umount mnt");
            } else {
                new_count += 1;
                // The next mount recognizes that the journal was committed.
                case.sh_ok(
                    r#"
                    boltfs db mnt
                    [ -z "$(cat mnt/.boltfs/pending)" ]
                    boltfs umount mnt
                "#,
                );
            }
            assert_valid_hash(&case.db());
            let edited = content(&case.db());
            let note = edited.value(&[b"meta".to_vec()], b"note");
            assert_eq!(note, Some(&b"hello\n"[..]), "{call} {number}");
            let left = case.sh("ls -A -I .local -I trace").text();
            assert_eq!(left, "db\nmnt\n", "{call} {number}: stray files");
        }
    }
    assert!(
        old_count >= 5 && new_count >= 2,
        "the file was old {old_count} times, and new {new_count} times"
    );
    restore(&case, &case.db()).kill();
}
