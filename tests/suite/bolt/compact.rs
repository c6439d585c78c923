//! `boltfs compact` copies all content to a file without free pages. The real bbolt verifies it.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use crate::bolt::assertions::assert_stderr;
use crate::common::case::while_in_use;
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::oracle::Page;
use crate::common::process::{Output, run};
use crate::common::read::{open, read, read_all};
use crate::common::steps::{Step, at_each_step};
use crate::common::{Bulk, Fixture, Options, Oracle, TempDir};

fn compact(arguments: &[&dyn AsRef<std::ffi::OsStr>]) -> Output {
    run(new_command(BOLTFS).arg("compact").args(arguments))
}

/// Returns the number of free pages, as bbolt counts them.
fn count_free_pages(file: &Path) -> usize {
    let pages = Oracle::shared().pages(file).unwrap();
    pages.iter().filter(|page| page.kind == "free").count()
}

// Proves R1.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_readable_fixture_keeps_its_content_and_loses_its_free_pages() {
    let mut compacted = 0;
    for fixture in Fixture::all() {
        let name = fixture.name();
        if fixture.class() == "corrupt" || name == "big-endian-s390x.db" {
            continue;
        }
        let (directory, path) = fixture.copy();
        let bytes = fs::read(&path).unwrap();
        let content = read(&open(&path).unwrap()).tree;
        let copy = directory.join("made");
        let output = compact(&[&path, &copy]);
        assert_stderr(&output, 0, "made has all content of ");
        assert!(bytes == fs::read(&path).unwrap(), "{name} was changed");
        content.assert_same(&read_all(&copy), name);
        Oracle::shared().assert_sound(&copy);
        let theirs = Oracle::shared().dump(&copy).unwrap();
        content.assert_same(&theirs, name);
        assert_eq!(count_free_pages(&copy), 0, "{name}");
        let probe = Oracle::shared().probe(&copy, Options::default()).unwrap();
        assert_eq!(probe.write, Ok(()), "{name}");
        assert_eq!(probe.after, [""; 0], "{name}");
        compacted += 1;
    }
    assert!(compacted > 45, "{compacted}");
}

// Proves R22.
#[test]
#[ignore = "slow: scripts/test --all"]
fn corrupted_content_is_refused_without_an_output_file() {
    let mut refused = 0;
    for fixture in Fixture::of_class("corrupt") {
        let name = fixture.name();
        let (directory, path) = fixture.copy();
        let bytes = fs::read(&path).unwrap();
        let copy = directory.join("made");
        for target in [copy.to_str().unwrap(), "--in-place"] {
            let output = compact(&[&path, &target]);
            assert_eq!(output.code(), Some(1), "{name}: {output}");
            assert!(output.stderr.contains("error: "), "{name}: {output}");
        }
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1, "{name}");
        assert!(bytes == fs::read(&path).unwrap(), "{name} was changed");
        refused += 1;
    }
    assert!(refused > 40, "{refused}");
}

// Proves R2.
#[test]
fn compaction_in_place_keeps_the_inode() {
    let (directory, path) = Fixture::named("freelist-66000.db").copy();
    let content = read_all(&path);
    fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
    let before = fs::metadata(&path).unwrap();
    let other = directory.join("other name");
    fs::hard_link(&path, &other).unwrap();
    assert_stderr(&compact(&[&path, &"--in-place"]), 0, "boltfs: compacted ");
    let after = fs::metadata(&path).unwrap();
    assert!(after.len() < before.len() / 100, "{}", after.len());
    assert_eq!(after.ino(), before.ino(), "the file was replaced");
    assert_eq!((after.mode(), after.uid()), (before.mode(), before.uid()));
    assert_eq!(count_free_pages(&path), 0);
    fs::remove_file(&other).unwrap();
    Oracle::shared().assert_sound(&path);
    content.assert_same(&read_all(&path), "--in-place");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
}

// Proves R1.
#[test]
fn an_etcd_snapshot_keeps_a_valid_hash() {
    let (directory, path) = Fixture::named("etcd-snapshot.db").copy();
    let copy = directory.join("made");
    compact(&[&path, &copy]).expect_success();
    compact(&[&path, &"--in-place"]).expect_success();
    for file in [&copy, &path] {
        let check = run(new_command(BOLTFS).arg("check").arg(file)).expect_success();
        assert!(check.text().contains("SHA-256 that matches"), "{check}");
        assert_eq!(fs::metadata(file).unwrap().len() % 512, 32);
    }
    // A wrong hash is dropped, not recomputed.
    let mut bytes = fs::read(&path).unwrap();
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    fs::write(&path, bytes).unwrap();
    let output = compact(&[&path, &"--in-place"]);
    assert_stderr(&output, 1, "SHA-256 is wrong, and is left out");
    assert_eq!(fs::metadata(&path).unwrap().len() % 512, 0);
}

/// An etcd snapshot is replaced by a new file, which gets all attributes of the old one.
// Proves T16, T80.
#[test]
fn a_snapshot_that_is_replaced_keeps_its_attributes() {
    let (directory, path) = Fixture::named("etcd-snapshot.db").copy();
    let shell = |line: &str| {
        let mut bash = new_command("bash");
        run(bash.args(["-ec", line]).current_dir(directory.path())).expect_success()
    };
    shell("setfattr -n user.origin -v talos *.db; chmod 640 *.db; ln *.db other");
    let output = compact(&[&path, &"--in-place"]);
    assert_stderr(&output, 0, "remains under 1 other name (hard links)");
    let kept = shell("getfattr --only-values -n user.origin *.db; stat -c ' %a %h' *.db");
    assert_eq!(kept.stdout, b"talos 640 1\n");
    // A wipe is refused, because the other hard link would keep the deleted data.
    shell("rm other; ln *.db other");
    run(new_command(BOLTFS).args(["rm", path.to_str().unwrap(), "cluster/clusterVersion"]))
        .expect_success();
    shell("ln -f *.db other");
    let wipe = run(new_command(BOLTFS).arg("wipe").arg(&path));
    assert_stderr(&wipe, 1, "has 1 other name (hard links), which would keep the deleted data");
}

/// At 100% fill the result has no more leaves than bbolt's compaction.
// Proves R1.
#[test]
#[ignore = "slow: scripts/test --all"]
fn pages_are_filled_to_the_requested_percentage() {
    let directory = TempDir::new("fill");
    let path = directory.join("db");
    let theirs = directory.join("theirs");
    let bulk = Bulk { buckets: 3, keys: 5000, value: 100, ..Bulk::default() };
    let oracle = Oracle::shared();
    oracle.create_bulk(&path, &bulk, Options::default()).unwrap();
    oracle.compact(&path, &theirs).unwrap();
    let count_leaves = |file: &Path| {
        let pages = oracle.pages(file).unwrap();
        let is_leaf = |page: &&Page| page.kind == "leaf";
        pages.iter().filter(is_leaf).count()
    };
    let leaves_at_fill = |percent: &str| {
        let copy = directory.join(percent);
        compact(&[&path, &copy, &"--fill", &percent]).expect_success();
        read_all(&path).assert_same(&read_all(&copy), percent);
        oracle.assert_sound(&copy);
        count_leaves(&copy)
    };
    let full = leaves_at_fill("100");
    let most = leaves_at_fill("90");
    let half = leaves_at_fill("50");
    let their_leaves = count_leaves(&theirs);
    assert!(full <= their_leaves, "{full} pages, bbolt {their_leaves}");
    assert!(most > full && most < full * 12 / 10, "{most}, {full}");
    assert!(half > full * 19 / 10 && half < full * 22 / 10, "{half}, {full}");
    assert_eq!(compact(&[&path, &"x", &"--fill", &"49"]).code(), Some(2));
}

/// Values slightly longer than a whole number of pages must not waste the rest of a page.
#[test]
fn long_values_share_pages() {
    let directory = TempDir::new("long-values");
    for value in [4100, 5000, 6000, 9000, 17_000, 33_000] {
        let path = directory.join("db");
        let copy = directory.join("made");
        let bulk = Bulk { keys: 300, value, ..Bulk::default() };
        let oracle = Oracle::shared();
        oracle.create_bulk(&path, &bulk, Options::default()).unwrap();
        compact(&[&path, &copy]).expect_success();
        read_all(&path).assert_same(&read_all(&copy), "compacted");
        oracle.assert_sound(&copy);
        let len = fs::metadata(&copy).unwrap().len();
        // Each value also needs an element header of 16 bytes, and a key of 12.
        let content = 300 * (u64::from(value) + 28);
        assert!(len < content * 115 / 100 + (64 << 10), "{value}: {len}");
        fs::remove_file(&path).unwrap();
        fs::remove_file(&copy).unwrap();
    }
}

// Proves R1.
#[test]
fn invalid_input_is_refused_with_a_reason() {
    let (directory, path) = Fixture::named("three-levels.db").copy();
    let copy = directory.join("made");
    fs::write(&copy, "mine").unwrap();
    assert_stderr(&compact(&[&path, &copy]), 1, "exists already, and is never");
    assert_eq!(fs::read(&copy).unwrap(), b"mine");
    assert_stderr(&compact(&[&path, &path]), 1, "exists already, and is never");
    fs::remove_file(&copy).unwrap();

    let compact_to_copy = |db: &Path| compact(&[&db, &copy]);
    assert_stderr(&compact_to_copy(directory.path()), 1, "is a directory");
    assert_stderr(&compact_to_copy(&directory.join("none")), 1, "does not exist");
    assert_stderr(
        &compact(&[&path, &directory.join("none/made")]),
        1,
        "give a file in a directory that exists",
    );
    assert_eq!(compact(&[&path]).code(), Some(2));
    assert_eq!(compact(&[&path, &copy, &"--in-place"]).code(), Some(2));
    let (_other, foreign) = Fixture::named("big-endian-s390x.db").copy();
    assert_stderr(&compact_to_copy(&foreign), 1, "big-endian");

    let refused = while_in_use(&path, || compact_to_copy(&path));
    assert_stderr(&refused, 1, "is in use by ");

    let journal = directory.join("three-levels.db.boltfs-journal");
    fs::write(&journal, "edits").unwrap();
    let in_place = compact(&[&path, &"--in-place"]);
    assert_stderr(&in_place, 1, "edits of an earlier mount");
    fs::remove_file(&journal).unwrap();

    let original = fs::read(&path).unwrap();
    let limited = format!("ulimit -f 8; exec boltfs compact {} {}", path.display(), copy.display());
    let output = run(new_command("bash").args(["-c", &limited]));
    assert_stderr(&output, 1, "a higher limit (ulimit -f)");
    assert!(original == fs::read(&path).unwrap());
    fs::write(&path, &original[..original.len() / 2]).unwrap();
    assert_stderr(&compact_to_copy(&path), 1, "truncated");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
}

/// After a kill or an error at any system call that writes, the output is complete or absent. With
/// `--in-place` the database has all content at every step.
// Proves R2, R1.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_interrupted_compaction_leaves_no_partial_file() {
    for (fixture, target) in [
        ("three-levels.db", "made"),
        ("three-levels.db", "--in-place"),
        ("etcd-snapshot.db", "--in-place"),
    ] {
        let (directory, path) = Fixture::named(fixture).copy();
        let content = read_all(&path);
        let bytes = fs::read(&path).unwrap();
        let copy = directory.join("made");
        let target = match target {
            "made" => copy.to_str().unwrap(),
            option => option,
        };
        let command = [BOLTFS, "compact", path.to_str().unwrap(), target];
        let steps = at_each_step(&command, |step: &Step| {
            let names: Vec<_> = fs::read_dir(directory.path())
                .unwrap()
                .flatten()
                .map(|entry| entry.file_name())
                .collect();
            for name in names {
                if name.to_string_lossy().starts_with('.') {
                    // A hidden temporary link, which the next run removes.
                    assert!(step.is_kill && target == "--in-place", "{step:?}: {name:?}");
                    continue;
                }
                let file = directory.join(name.to_str().unwrap());
                content.assert_same(&read_all(&file), &step.what);
                Oracle::shared().assert_sound(&file);
            }
            let _ = fs::remove_file(&copy);
            fs::write(&path, &bytes).unwrap();
        });
        assert!(steps > 8, "{steps}");
        let left = fs::read_dir(directory.path()).unwrap().count();
        assert_eq!(left, 1, "temporary files remain");
    }
}
