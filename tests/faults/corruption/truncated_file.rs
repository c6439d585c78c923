//! Mounts of a truncated file, such as an interrupted copy.

use std::fs::{self, File};

use crate::common::case::{Case, assert_failed};
use crate::common::{Edit, Options, Oracle};
use crate::corruption::{daemon_stderr, mount, read_files, values_by_path};

/// Creates four buckets of 300 values, with their root pages near the start of the file.
fn large_case() -> Case {
    let bucket = |name: &str| Edit::CreateBucket { path: vec![name.into()] };
    let put = |name: &str, key: String, value: Vec<u8>| Edit::Put {
        path: vec![name.into()],
        key: key.into_bytes(),
        value,
    };
    let mut script = vec![vec![bucket("junk"), put("junk", "k".to_owned(), vec![0; 200_000])]];
    for name in ["b0", "b1", "b2", "b3"] {
        let value = |n: i32| format!("value {n} of {name}. ").repeat(30).into_bytes();
        let puts = (0..300).map(|n| put(name, format!("{n:03}"), value(n)));
        script.push([vec![bucket(name)], puts.collect()].concat());
    }
    script.push(vec![Edit::DeleteBucket { path: vec![b"junk".to_vec()] }]);
    // Each of these commits moves a root page to the lowest free page.
    for name in ["b0", "b1", "b2", "b3", "b0"] {
        script.push(vec![put(name, "000".to_owned(), b"changed".to_vec())]);
    }
    Case::with(|db| {
        Oracle::shared().edit(db, &script, Options::default()).map(drop).unwrap();
    })
}

fn truncate(case: &Case, len: u64) {
    let file = File::options().write(true).open(case.db()).unwrap();
    file.set_len(len).unwrap();
}

// Proves D2.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_rest_of_the_file_can_be_read() {
    let case = large_case();
    let whole = fs::read(case.db()).unwrap();
    let content = values_by_path(&case.content());
    let in_use = Oracle::shared().stats(&case.db()).unwrap()["size"].as_u64().unwrap();
    let mut readable_counts = Vec::new();
    for percent in [95, 70, 40] {
        fs::write(case.db(), &whole).unwrap();
        let len = in_use * percent / 100 + 7;
        truncate(&case, len);
        let before = fs::read(case.db()).unwrap();
        for options in ["", "--dry-run", "--output out"] {
            let output = case.sh(&format!("boltfs {options} db mnt"));
            assert_failed(&output, 1, "truncated: the meta page says");
            assert!(output.advice("to browse it").starts_with("boltfs -r db "), "{output}");
            assert!(case.mount_entry().is_none() && !case.join("out").exists());
        }
        mount(&case, "-r");
        let (found, failed) = read_files(&case.join("mnt"));
        for (path, value) in &found {
            assert!(content.get(path) == Some(value), "{path}");
        }
        assert!(failed > 0);
        let again = read_files(&case.join("mnt"));
        assert!(again == (found.clone(), failed));
        let _ = case.sh("grep -r nothing mnt mnt/.boltfs/base");
        let stderr = daemon_stderr(&case);
        assert!(stderr.starts_with("boltfs: warning: db is truncated: "), "{stderr}");
        assert_eq!(stderr.matches("boltfs: ").count(), 1, "{stderr}");
        assert!(stderr.contains(&format!("but it has only {len}\n")), "{stderr}");
        let status = case.boltfs(&["status", "mnt"]).expect_success().text();
        assert!(status.contains("\n  damage: file: ends after "), "{status}");
        assert_failed(&case.sh("echo x > mnt/new"), 1, "Read-only file system");
        case.boltfs(&["umount", "mnt"]).expect_success();
        case.await_end();
        assert!(fs::read(case.db()).unwrap() == before);
        readable_counts.push(found.len());
    }
    println!("values that could be read: {readable_counts:?} of {}", content.len());
    assert!(readable_counts.iter().all(|&n| n >= 100), "{readable_counts:?}");
}

#[test]
fn a_file_with_only_meta_pages_mounts_read_only() {
    let case = Case::of_fixture("truncated-2-pages.db");
    assert_failed(&case.boltfs(&["db", "mnt"]), 1, "it cannot be edited as it is");
    let output = case.boltfs(&["-r", "db", "mnt"]).expect_success();
    assert!(
        output.stderr.contains(" is truncated: 18432 bytes are in use, but it has only 2048\n"),
        "{output}"
    );
    // The exit status of ls differs between GNU and uutils.
    let listed = case.sh("ls mnt").expect_failure();
    assert!(listed.stderr.contains("Input/output error"), "{listed}");
    case.boltfs(&["umount", "mnt"]).expect_success();
}

/// Only the newer state extends past the end of the file.
// Proves D2.
#[test]
fn the_message_names_a_complete_older_state() {
    let case = Case::new();
    let older = case.content();
    let len = Oracle::shared().stats(&case.db()).unwrap()["size"].as_u64().unwrap();
    let put =
        Edit::Put { path: vec![b"b".to_vec()], key: b"large".to_vec(), value: vec![1; 100_000] };
    Oracle::shared().edit(&case.db(), &[vec![put]], Options::default()).unwrap();
    truncate(&case, len.max(16384));
    assert_failed(&case.boltfs(&["db", "mnt"]), 1, "is complete: boltfs --meta 0 -r db ");
    let output = case.boltfs(&["-r", "db", "mnt"]).expect_success();
    let advice = output.advice("meta page 0, has no such error");
    assert!(advice.starts_with("boltfs --meta 0 -r db "), "{output}");
    let output = case.sh_ok(
        "boltfs umount mnt
             boltfs --meta 0 db mnt
             echo x > mnt/b/x
             boltfs umount mnt",
    );
    assert!(output.stderr.contains("and gives up transaction 3"), "{output}");
    let mut expected = older;
    let path = vec![b"b".to_vec()];
    let key = b"x".to_vec();
    let value = b"x\n".to_vec();
    expected.apply(&Edit::Put { path, key, value }).unwrap();
    expected.assert_same(&case.content(), "bbolt's dump");
    case.boltfs(&["check", "db"]).expect_success();
}

/// Like the previous test, but with the current state in meta page 0.
// Proves D2.
#[test]
fn the_message_names_a_complete_older_state_in_slot_1() {
    let case = Case::new();
    let put =
        |len| Edit::Put { path: vec![b"b".to_vec()], key: b"large".to_vec(), value: vec![1; len] };
    Oracle::shared()
        .edit(&case.db(), &[vec![put(1)], vec![put(100_000)]], Options::default())
        .unwrap();
    let len = fs::metadata(case.db()).unwrap().len();
    truncate(&case, len - 100_000);
    let output = case.boltfs(&["db", "mnt"]);
    for command in ["boltfs -r", "complete: boltfs --meta 1 -r"] {
        assert_failed(&output, 1, &format!("{command} db "));
    }
    case.sh_ok(
        "boltfs --meta 1 db mnt
         [ $(cat mnt/b/large | wc -c) = 1 ]
         boltfs umount mnt",
    );
}
