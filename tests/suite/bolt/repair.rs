//! `boltfs repair` commits an empty transaction, after which the real bbolt can open, check and
//! write the file. It refuses files with corrupted content.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

use boltfs::bolt::check::check;
use boltfs::bolt::repair::Plan;
use boltfs::bolt::{Map, OpenOptions, Snapshot};

use crate::bolt::assertions::{assert_holds, assert_stderr};
use crate::common::case::while_in_use;
use crate::common::disk::{MemDisk, Op, apply};
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::{Output, run};
use crate::common::read::read;
use crate::common::tree::Tree;
use crate::common::{Fixture, Options, Oracle, TempDir};

/// Fixtures that `repair` changes.
const REPAIRABLE: &[&str] = &[
    "freelist-count-huge.db",
    "freelist-count-past-page.db",
    "freelist-has-0-and-1.db",
    "freelist-live-page.db",
    "freelist-missing.db",
    "freelist-past-hwm.db",
    "freelist-zeroed.db",
    "meta-active-bad-checksum.db",
    "meta-active-torn.db",
    "meta-active-version-3.db",
    "meta-active-zeroed.db",
    "meta-page-header-wrong.db",
    "meta-stale-bad.db",
    "shape-all-leaves-empty.db",
    "shape-deep-120.db",
    "shape-empty-leaf.db",
    "shape-single-child.db",
];

/// The freelist of these files is lost or contradicts the tree, so their content is not verified.
pub const UNVERIFIED: &[&str] = &[
    "freelist-count-huge.db",
    "freelist-count-past-page.db",
    "freelist-live-page.db",
    "freelist-zeroed.db",
];

/// Corrupted fixtures whose older state is sound.
const OLDER_IS_SOUND: &[&str] = &[
    "bucket-root-is-freelist.db",
    "bucket-root-past-hwm.db",
    "bucket-value-short.db",
    "shared-bucket-root.db",
];

fn repair(path: &Path, options: &[&str]) -> Output {
    run(new_command(BOLTFS).arg("repair").arg(path).args(options))
}

/// Returns the content of one state, which our reader must read without errors.
fn content(path: &Path, meta: Option<u8>) -> Tree {
    let map = Map::of(&File::open(path).unwrap()).unwrap();
    let options = OpenOptions { meta, allow_truncated: false };
    let reading = read(&Snapshot::open(map, options).unwrap());
    assert!(reading.errors.is_empty(), "{:?}", reading.errors);
    reading.tree
}

/// Asserts that bbolt can open, check and write the file, and reads `content` from it.
#[track_caller]
fn assert_bbolt_accepts(path: &Path, content: &Tree, what: &str) {
    let oracle = Oracle::shared();
    oracle.assert_sound(path);
    let probe = oracle.probe(path, Options::default()).unwrap();
    assert_eq!(probe.before, [""; 0], "{what}");
    assert_eq!(probe.write, Ok(()), "{what}");
    assert_eq!(probe.after, [""; 0], "{what}");
    let found = oracle.dump(path).unwrap();
    content.assert_same(&found, what);
}

// Proves D15.
#[test]
fn freelists_metas_and_tree_shapes_are_repaired() {
    for name in REPAIRABLE {
        let (_directory, path) = Fixture::named(name).copy();
        let before = content(&path, None);
        let mut options = Vec::new();
        if name.starts_with("meta-active") {
            assert_stderr(&repair(&path, &[]), 1, "boltfs salvage");
            options.push("--force");
        }
        let status = i32::from(UNVERIFIED.contains(name));
        assert_stderr(&repair(&path, &options), status, "boltfs: repaired ");
        assert_bbolt_accepts(&path, &before, name);
        let check = run(new_command(BOLTFS).arg("check").arg(&path)).expect_success();
        assert!(check.text().contains(": sound ("), "{check}");
        // A second repair changes nothing.
        let bytes = fs::read(&path).unwrap();
        assert_stderr(&repair(&path, &[]), 0, "boltfs: nothing to repair in ");
        assert!(bytes == fs::read(&path).unwrap(), "{name}");
    }
}

// Proves D22.
#[test]
#[ignore = "slow: scripts/test --all"]
fn corrupted_content_is_refused_and_the_file_is_unchanged() {
    let mut refused = 0;
    for fixture in Fixture::of_class("corrupt") {
        let name = fixture.name();
        if OLDER_IS_SOUND.contains(&name) {
            continue;
        }
        let (directory, path) = fixture.copy();
        let bytes = fs::read(&path).unwrap();
        for options in [&[][..], &["--dry-run"], &["--output", "made"]] {
            let output = run(new_command(BOLTFS)
                .current_dir(directory.path())
                .args(["repair", name])
                .args(options));
            assert_eq!(output.code(), Some(1), "{name}: {output}");
            let last_line = output.stderr.lines().last().unwrap_or_default();
            assert!(last_line.starts_with("hint: "), "{output}");
            assert!(!directory.join("made").exists(), "{name}");
        }
        assert!(bytes == fs::read(&path).unwrap(), "{name}");
        refused += 1;
    }
    assert!(refused > 36, "{refused}");
    for name in REPAIRABLE {
        assert_ne!(Fixture::named(name).class(), "corrupt", "{name}");
    }
}

/// A power failure between two writes, or during one, loses no content.
// Proves D15.
#[test]
fn a_power_cut_leaves_all_content() {
    for name in REPAIRABLE {
        let (_directory, path) = Fixture::named(name).copy();
        let before = content(&path, None);
        let bytes = fs::read(&path).unwrap();
        let disk = MemDisk::new(bytes.clone());
        let base = disk.snapshot();
        let report = check(&base, Default::default(), &mut |_| ());
        let plan = Plan::of(&base, &report).expect("no content is damaged");
        plan.commit(&disk, &base, &report).unwrap();
        let mut written = bytes;
        for op in disk.ops() {
            if let Op::Write { offset, bytes } = &op {
                // The write ends inside the record of a meta page.
                let torn =
                    Op::Write { offset: *offset, bytes: bytes[..bytes.len().min(60)].to_vec() };
                let mut torn_file = written.clone();
                apply(&mut torn_file, &torn);
                assert_holds(&torn_file, &before, name);
            }
            apply(&mut written, &op);
            assert_holds(&written, &before, name);
        }
    }
}

// Proves D15.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_sound_file_is_not_modified() {
    let mut unchanged = 0;
    for fixture in Fixture::all() {
        let name = fixture.name();
        let is_big_endian = name == "big-endian-s390x.db";
        if fixture.class() == "corrupt" || REPAIRABLE.contains(&name) || is_big_endian {
            continue;
        }
        let (_directory, path) = fixture.copy();
        let bytes = fs::read(&path).unwrap();
        assert_stderr(&repair(&path, &[]), 0, "boltfs: nothing to repair in ");
        assert!(bytes == fs::read(&path).unwrap(), "{name}");
        unchanged += 1;
    }
    assert!(unchanged > 30, "{unchanged}");
}

// Quick tier: needs bbolt.
#[test]
fn the_older_state_becomes_the_current_one() {
    for name in OLDER_IS_SOUND {
        let (_directory, path) = Fixture::named(name).copy();
        let before = content(&path, Some(1));
        let copy = path.with_extension("copy");
        let to_copy = repair(&path, &["--output", copy.to_str().unwrap()]);
        assert_stderr(&to_copy, 1, "rolled back to transaction 3");
        assert_bbolt_accepts(&copy, &before, name);

        let in_place = repair(&path, &["--meta", "1"]);
        assert_stderr(&in_place, 0, "rolled back to transaction 3");
        assert_bbolt_accepts(&path, &before, name);
    }
}

#[test]
fn a_sound_file_can_be_rolled_back() {
    let (_directory, path) = Fixture::named("three-levels.db").copy();
    let before = content(&path, Some(0));
    repair(&path, &["--meta", "0"]).expect_success();
    assert_bbolt_accepts(&path, &before, "three-levels.db");
}

#[test]
fn check_advises_a_repair_only_if_it_helps() {
    for name in ["freelist-live-page.db", "meta-stale-bad.db"] {
        let (_directory, path) = Fixture::named(name).copy();
        let check = run(new_command(BOLTFS).arg("check").arg(&path));
        let next = format!("with no change of content: boltfs repair {}\n", path.display());
        assert!(check.text().contains(&next), "{check}");
    }
    let (_directory, path) = Fixture::named("page-zeroed.db").copy();
    let check = run(new_command(BOLTFS).arg("check").arg(&path));
    assert!(!check.text().contains("boltfs repair"), "{check}");
}

// Proves D15.
#[test]
fn backup_output_and_dry_run() {
    let (directory, path) = Fixture::named("freelist-past-hwm.db").copy();
    let before = content(&path, None);
    let bytes = fs::read(&path).unwrap();
    let in_directory = |name: &str| directory.join(name).display().to_string();
    let made = in_directory("made");
    let kept = in_directory("kept");

    let dry = repair(&path, &["--dry-run"]);
    assert_stderr(&dry, 0, "boltfs: dry run: would repair ");
    assert_stderr(&dry, 0, "nothing was written");
    assert!(bytes == fs::read(&path).unwrap());

    assert_stderr(
        &repair(&path, &["--output", &made]),
        0,
        &format!("boltfs: {made} is a repaired copy of {}: ", path.display()),
    );
    assert!(bytes == fs::read(&path).unwrap());
    assert_bbolt_accepts(Path::new(&made), &before, "--output");
    assert_stderr(&repair(&path, &["--output", &made]), 1, "exists already");

    assert_stderr(&repair(&path, &["--backup", &kept]), 0, "boltfs: repaired ");
    assert!(bytes == fs::read(&kept).unwrap());
    assert_bbolt_accepts(&path, &before, "--backup");
    assert_stderr(&repair(&path, &["--backup", &kept]), 1, "exists already");

    // `--output` creates its file even if there is nothing to repair.
    let copy = in_directory("copy");
    let done = repair(&path, &["--output", &copy]);
    assert_stderr(&done, 0, "nothing to repair in ");
    assert!(fs::read(&path).unwrap() == fs::read(&copy).unwrap());
    let none = in_directory("none");
    for files in [["--output", &none], ["--backup", &none]] {
        let dry = repair(&path, &[&["--dry-run"], &files[..]].concat());
        assert_stderr(&dry, 0, "nothing to repair in ");
        assert!(!Path::new(&none).exists());
    }
}

/// A snapshot is replaced atomically by a new file, with a new hash if the old one was valid.
// Proves D15.
#[test]
fn an_etcd_snapshot_is_replaced_and_gets_no_wrong_hash() {
    let (_directory, path) = Fixture::named("etcd-snapshot.db").copy();
    let before = content(&path, None);
    let inode = fs::metadata(&path).unwrap().ino();
    // Corrupt the unused meta page: the content is intact, but the hash no longer matches.
    let meta = 4096 + 60;
    File::options().write(true).open(&path).unwrap().write_all_at(&[1], meta).unwrap();
    let done = repair(&path, &[]);
    assert_stderr(&done, 1, "both meta pages are valid");
    assert_stderr(&done, 1, "SHA-256 is wrong, and is left out");
    assert_ne!(fs::metadata(&path).unwrap().ino(), inode);
    assert_bbolt_accepts(&path, &before, "etcd-snapshot.db");
}

// Proves D15.
#[test]
fn a_valid_snapshot_hash_is_recomputed_after_a_rollback() {
    let (_directory, path) = Fixture::named("etcd-snapshot.db").copy();
    repair(&path, &["--meta", "1"]).expect_success();
    let check = run(new_command(BOLTFS).arg("check").arg(&path)).expect_success();
    assert!(check.text().contains("SHA-256 that matches"), "{check}");
    assert_eq!(fs::metadata(&path).unwrap().len() % 512, 32);
}

// Proves T106.
#[test]
fn a_journal_or_a_lock_prevents_the_repair() {
    let (directory, path) = Fixture::named("freelist-past-hwm.db").copy();
    let bytes = fs::read(&path).unwrap();
    let journal = directory.join("freelist-past-hwm.db.boltfs-journal");
    fs::write(&journal, b"edits").unwrap();
    assert_stderr(&repair(&path, &[]), 1, "edits of an earlier mount");
    assert_stderr(&repair(&path, &["--dry-run"]), 0, "dry run: would repair ");
    fs::remove_file(&journal).unwrap();

    let refused = while_in_use(&path, || repair(&path, &[]));
    assert_stderr(&refused, 1, "is in use by ");
    assert!(bytes == fs::read(&path).unwrap());
}

/// A file size limit stands in for a full disk.
#[test]
fn a_full_disk_leaves_the_file_unchanged() {
    let (directory, path) = Fixture::named("freelist-live-page.db").copy();
    let bytes = fs::read(&path).unwrap();
    let made = directory.join("made");
    let repair_with_size_limit = |options: &str| {
        let line = format!("ulimit -f 8; exec boltfs repair {} {options}", path.display());
        run(new_command("bash").args(["-c", &line]))
    };
    let output = repair_with_size_limit(&format!("--output {}", made.display()));
    assert_stderr(&output, 1, "nothing was committed");
    assert!(!made.exists());
    let output = repair_with_size_limit(&format!("--backup {}", made.display()));
    assert_stderr(&output, 1, "the backup ");
    assert!(!made.exists());
    assert!(bytes == fs::read(&path).unwrap());
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
}

/// The file is 4 GiB long, and has only a few megabytes of data.
// Proves T13.
#[test]
fn copies_of_a_sparse_file_are_sparse() {
    let directory = TempDir::new("holes");
    let (_fixture, path) = Fixture::named("freelist-past-hwm.db").copy();
    let file = File::options().write(true).open(&path).unwrap();
    let len = 4 << 30;
    file.set_len(len).unwrap();
    file.write_all_at(b"far", 3 << 30).unwrap();
    let made = directory.join("made");
    let kept = directory.join("kept");
    repair(&path, &["--output", made.to_str().unwrap()]).expect_success();
    repair(&path, &["--backup", kept.to_str().unwrap()]).expect_success();
    // tmpfs allocates each hole that is read through a memory map, so the original may have grown.
    let allocated = file.metadata().unwrap().blocks() * 512;
    assert!(allocated < len / 100, "the original takes {allocated} bytes");
    for copy in [&made, &kept] {
        let metadata = fs::metadata(copy).unwrap();
        assert_eq!(metadata.len(), len);
        assert!(metadata.blocks() * 512 < allocated + (1 << 20), "{} blocks", metadata.blocks());
        let mut far = [0; 3];
        File::open(copy).unwrap().read_exact_at(&mut far, 3 << 30).unwrap();
        assert_eq!(&far, b"far");
    }
}

/// The advice must never be to remove a file that has data after zeroed meta pages.
// Proves R3.
#[test]
fn removal_is_not_advised_for_a_file_without_meta_pages() {
    for (name, zeros) in [
        ("all-bytes.db", 8 << 10),
        ("all-bytes.db", 16 << 10),
        ("three-levels.db", 64 << 10),
        ("three-levels.db", 2048),
    ] {
        let (directory, path) = Fixture::named(name).copy();
        let mut bytes = fs::read(&path).unwrap();
        bytes[..zeros].fill(0);
        fs::write(&path, &bytes).unwrap();
        let leading_zeros = bytes.iter().position(|&byte| byte != 0).unwrap();
        let db = path.display().to_string();
        let mount_point = directory.join("mnt").display().to_string();
        fs::create_dir(&mount_point).unwrap();
        for args in [
            &["check", &db][..],
            &["repair", &db],
            &[&db, &mount_point],
            &["-r", &db, &mount_point],
        ] {
            let output = run(new_command(BOLTFS).args(args));
            let expected = format!("starts with {leading_zeros} zero bytes: its meta pages");
            assert!(output.stderr.contains(&expected), "{output}");
            assert!(output.stderr.contains("keep this file as it is"), "{output}");
            assert!(!output.stderr.contains("remove"), "{output}");
        }
        assert!(bytes == fs::read(&path).unwrap());
    }
}

// Proves R3.
#[test]
fn removal_is_advised_only_for_a_file_of_zeros() {
    let directory = TempDir::new("zeros");
    let path = directory.join("zeros");
    for len in [4096, 1 << 20] {
        fs::write(&path, vec![0; len]).unwrap();
        let output = run(new_command(BOLTFS).arg("check").arg(&path));
        assert_stderr(&output, 2, "remove the file and use --create");
        let mut bytes = vec![0; len];
        bytes[len - 1] = 1;
        fs::write(&path, bytes).unwrap();
        let output = run(new_command(BOLTFS).arg("check").arg(&path));
        assert_stderr(&output, 2, "keep this file as it is");
    }
}
