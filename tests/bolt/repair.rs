//! `boltfs repair`: one transaction without an edit, after which the real bbolt opens, checks and
//! writes the file; refused where content is damaged.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::process::Command;

use boltfs::bolt::check::check;
use boltfs::bolt::repair::Plan;
use boltfs::bolt::{Map, OpenOptions, Snapshot};

use crate::common::case::while_in_use;
use crate::common::disk::{MemDisk, Op, apply};
use crate::common::mount::BOLTFS;
use crate::common::process::{Output, run};
use crate::common::read::read;
use crate::common::tree::Tree;
use crate::common::{Fixture, Options, Oracle, TempDir};

/// What a repair has something to do about.
const MENDED: &[&str] = &[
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

/// Damaged, and the older of the two states is not.
const OLDER_IS_SOUND: &[&str] = &[
    "bucket-root-is-freelist.db",
    "bucket-root-past-hwm.db",
    "bucket-value-short.db",
    "shared-bucket-root.db",
];

fn repair(path: &Path, options: &[&str]) -> Output {
    run(Command::new(BOLTFS).arg("repair").arg(path).args(options))
}

/// The content of one state, by our own reader, which must be able to read all of it.
fn content(path: &Path, meta: Option<u8>) -> Tree {
    let map = Map::of(&File::open(path).unwrap()).unwrap();
    let options = OpenOptions {
        meta,
        allow_truncated: false,
    };
    let reading = read(&Snapshot::open(map, options).unwrap());
    assert!(reading.errors.is_empty(), "{:?}", reading.errors);
    reading.tree
}

/// bbolt opens, checks and writes the file, and reads `content`.
#[track_caller]
fn assert_bbolt_takes(path: &Path, content: &Tree, what: &str) {
    let oracle = Oracle::shared();
    oracle.assert_sound(path);
    let probe = oracle
        .probe(path, Options::default())
        .expect("bbolt opens it");
    assert_eq!(probe.before, [""; 0], "{what}");
    assert_eq!(probe.write, Ok(()), "{what}");
    assert_eq!(probe.after, [""; 0], "{what}");
    let found = oracle.dump(path).expect("bbolt reads it");
    content.assert_same(&found, what);
}

#[track_caller]
fn assert_said(output: &Output, status: i32, said: &str) {
    assert_eq!(output.code(), Some(status), "{output}");
    assert!(output.stderr.contains(said), "not {said:?} but {output}");
}

// Proves D15.
#[test]
fn everything_but_content_is_repaired() {
    for name in MENDED {
        let (_directory, path) = Fixture::named(name).copy();
        let before = content(&path, None);
        let mut options = Vec::new();
        if name.starts_with("meta-active") {
            assert_said(&repair(&path, &[]), 1, "boltfs salvage");
            options.push("--force");
        }
        let status = i32::from(UNVERIFIED.contains(name));
        assert_said(&repair(&path, &options), status, "boltfs: repaired ");
        assert_bbolt_takes(&path, &before, name);
        let check = run(Command::new(BOLTFS).arg("check").arg(&path)).expect_success();
        assert!(check.text().contains(": sound. Transaction "), "{check}");
        // What was done once is not done again.
        let bytes = fs::read(&path).unwrap();
        assert_said(&repair(&path, &[]), 0, "boltfs: nothing to repair in ");
        assert!(bytes == fs::read(&path).unwrap(), "{name}");
    }
}

// Proves D15.
#[test]
fn damaged_content_is_refused_and_the_file_stays() {
    let mut refused = 0;
    for fixture in Fixture::of_class("corrupt") {
        let name = fixture.name();
        if OLDER_IS_SOUND.contains(&name) {
            continue;
        }
        let (directory, path) = fixture.copy();
        let bytes = fs::read(&path).unwrap();
        for options in [&[][..], &["--dry-run"], &["--output", "made"]] {
            let output = run(Command::new(BOLTFS)
                .current_dir(directory.path())
                .args(["repair", name])
                .args(options));
            assert_eq!(output.code(), Some(1), "{name}: {output}");
            assert!(
                output.stderr.trim_end().ends_with(['.', ')', '`'])
                    || output.stderr.contains("MOUNTPOINT")
                    || output.stderr.trim_end().ends_with(" OUT"),
                "{output}"
            );
            assert!(!directory.join("made").exists(), "{name}");
        }
        assert!(bytes == fs::read(&path).unwrap(), "{name}");
        refused += 1;
    }
    assert!(refused > 36, "{refused}");
    for name in MENDED {
        assert_ne!(Fixture::named(name).class(), "corrupt", "{name}");
    }
}

/// The machine stops at any moment, or in the middle of any write: all content is there.
// Proves D15, R11.
#[test]
fn a_power_cut_leaves_all_content() {
    for name in MENDED {
        let (_directory, path) = Fixture::named(name).copy();
        let before = content(&path, None);
        let bytes = fs::read(&path).unwrap();
        let disk = MemDisk::new(bytes.clone());
        let base = disk.snapshot();
        let report = check(&base, Default::default(), &mut |_| ());
        let plan = Plan::of(&base, &report).expect("no content is damaged");
        plan.commit(&disk, &base, &report).unwrap();
        let mut done = bytes;
        for op in disk.ops() {
            if let Op::Write { offset, bytes } = &op {
                let torn = bytes[..bytes.len().min(60)].to_vec();
                let mut torn_file = done.clone();
                let (offset, bytes) = (*offset, torn);
                apply(&mut torn_file, &Op::Write { offset, bytes });
                assert_holds(&torn_file, &before, name);
            }
            apply(&mut done, &op);
            assert_holds(&done, &before, name);
        }
    }
}

#[track_caller]
fn assert_holds(file: &[u8], content: &Tree, what: &str) {
    let map = Map::from(file.to_vec());
    let snapshot = Snapshot::open(map, OpenOptions::default()).expect(what);
    let reading = read(&snapshot);
    assert!(reading.errors.is_empty(), "{what}: {:?}", reading.errors);
    content.assert_same(&reading.tree, what);
}

// Proves D15.
#[test]
fn every_other_file_is_left_alone() {
    let mut left = 0;
    for fixture in Fixture::all() {
        let name = fixture.name();
        let foreign = name == "big-endian-s390x.db";
        if fixture.class() == "corrupt" || MENDED.contains(&name) || foreign {
            continue;
        }
        let (_directory, path) = fixture.copy();
        let bytes = fs::read(&path).unwrap();
        assert_said(&repair(&path, &[]), 0, "boltfs: nothing to repair in ");
        assert!(bytes == fs::read(&path).unwrap(), "{name}");
        left += 1;
    }
    assert!(left > 30, "{left}");
}

// Proves D15.
#[test]
fn the_older_state_becomes_the_current_one() {
    for name in OLDER_IS_SOUND {
        let (_directory, path) = Fixture::named(name).copy();
        let before = content(&path, Some(1));
        let copy = path.with_extension("copy");
        let found = repair(&path, &["--output", copy.to_str().unwrap()]);
        assert_said(&found, 1, "rolled back to transaction 3");
        assert_bbolt_takes(&copy, &before, name);

        let done = repair(&path, &["--meta", "1"]);
        assert_said(&done, 0, "rolled back to transaction 3");
        assert_bbolt_takes(&path, &before, name);
    }
    // Of a sound file too; and one whose newer meta page leads nowhere is opened by its older one.
    let (_directory, path) = Fixture::named("three-levels.db").copy();
    let before = content(&path, Some(0));
    repair(&path, &["--meta", "0"]).expect_success();
    assert_bbolt_takes(&path, &before, "three-levels.db");
}

#[test]
fn a_check_names_the_repair() {
    for name in [
        "freelist-live-page.db",
        "freelist-missing.db",
        "meta-stale-bad.db",
    ] {
        let (_directory, path) = Fixture::named(name).copy();
        let check = run(Command::new(BOLTFS).arg("check").arg(&path));
        let next = format!(
            "with no change of content: boltfs repair {}\n",
            path.display()
        );
        assert!(check.text().contains(&next), "{check}");
    }
    let (_directory, path) = Fixture::named("page-zeroed.db").copy();
    let check = run(Command::new(BOLTFS).arg("check").arg(&path));
    assert!(!check.text().contains("boltfs repair"), "{check}");
}

// Proves D15.
#[test]
fn backup_output_and_dry_run() {
    let (directory, path) = Fixture::named("freelist-past-hwm.db").copy();
    let before = content(&path, None);
    let bytes = fs::read(&path).unwrap();
    let in_directory = |name: &str| directory.join(name).display().to_string();
    let (made, kept) = (in_directory("made"), in_directory("kept"));

    let dry = repair(&path, &["--dry-run"]);
    assert_said(
        &dry,
        0,
        "boltfs: dry run, nothing was written; would repair ",
    );
    assert!(bytes == fs::read(&path).unwrap());

    assert_said(
        &repair(&path, &["--output", &made]),
        0,
        &format!("boltfs: {made} is a repaired copy of {}: ", path.display()),
    );
    assert!(bytes == fs::read(&path).unwrap());
    assert_bbolt_takes(Path::new(&made), &before, "--output");
    assert_said(&repair(&path, &["--output", &made]), 1, "exists already");

    assert_said(&repair(&path, &["--backup", &kept]), 0, "boltfs: repaired ");
    assert!(bytes == fs::read(&kept).unwrap());
    assert_bbolt_takes(&path, &before, "--backup");
    assert_said(&repair(&path, &["--backup", &kept]), 1, "exists already");

    // A script's next line finds its file where nothing was to be done, too.
    let copy = in_directory("copy");
    let done = repair(&path, &["--output", &copy]);
    assert_said(&done, 0, "nothing to repair in ");
    assert!(fs::read(&path).unwrap() == fs::read(&copy).unwrap());
    let none = in_directory("none");
    for files in [["--output", &none], ["--backup", &none]] {
        let dry = repair(&path, &[&["--dry-run"], &files[..]].concat());
        assert_said(&dry, 0, "nothing to repair in ");
        assert!(!Path::new(&none).exists());
    }
}

/// Its hash is renewed, and a crash leaves the old file or the new one: it is replaced as a whole.
// Proves D15.
#[test]
fn an_etcd_snapshot_stays_one() {
    let (_directory, path) = Fixture::named("etcd-snapshot.db").copy();
    let before = content(&path, None);
    let inode = fs::metadata(&path).unwrap().ino();
    // The meta page that is not in use: no content, and a hash that does not match any more.
    let meta = 4096 + 60;
    File::options()
        .write(true)
        .open(&path)
        .unwrap()
        .write_all_at(&[1], meta)
        .unwrap();
    let done = repair(&path, &[]);
    assert_said(&done, 0, "both meta pages are valid");
    assert_said(&done, 0, "does not match its content, and is left out");
    assert_ne!(fs::metadata(&path).unwrap().ino(), inode);
    assert_bbolt_takes(&path, &before, "etcd-snapshot.db");

    // Going back: the hash was right, so it is made anew.
    let (_directory, path) = Fixture::named("etcd-snapshot.db").copy();
    repair(&path, &["--meta", "1"]).expect_success();
    let check = run(Command::new(BOLTFS).arg("check").arg(&path)).expect_success();
    assert!(check.text().contains("SHA-256 that matches"), "{check}");
    assert_eq!(fs::metadata(&path).unwrap().len() % 512, 32);
}

// Proves D15.
#[test]
fn the_edits_of_a_killed_mount_and_a_lock_are_respected() {
    let (directory, path) = Fixture::named("freelist-past-hwm.db").copy();
    let bytes = fs::read(&path).unwrap();
    let journal = directory.join("freelist-past-hwm.db.boltfs-journal");
    fs::write(&journal, b"edits").unwrap();
    assert_said(&repair(&path, &[]), 1, "holds edits of an earlier mount");
    assert_said(
        &repair(&path, &["--dry-run"]),
        0,
        "dry run, nothing was written",
    );
    fs::remove_file(&journal).unwrap();

    let refused = while_in_use(&path, || repair(&path, &[]));
    assert_said(&refused, 1, "is in use by ");
    assert!(bytes == fs::read(&path).unwrap());
}

/// A disk with no room left, and a repair that is killed at any write: the file is as it was.
#[test]
fn a_full_disk_leaves_the_file_as_it_was() {
    let (directory, path) = Fixture::named("freelist-live-page.db").copy();
    let bytes = fs::read(&path).unwrap();
    let made = directory.join("made");
    let limited = |options: &str| {
        let line = format!(
            "ulimit -f 8; exec {BOLTFS} repair {} {options}",
            path.display()
        );
        run(Command::new("bash").args(["-c", &line]))
    };
    let output = limited(&format!("--output {}", made.display()));
    assert_said(&output, 1, "nothing was committed");
    assert!(!made.exists());
    let output = limited(&format!("--backup {}", made.display()));
    assert_said(&output, 1, "the backup ");
    assert!(!made.exists());
    assert!(bytes == fs::read(&path).unwrap());
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
}

/// The file has a few megabytes of data and is 4 GiB long.
// Proves D18.
#[test]
fn holes_are_kept() {
    let directory = TempDir::new("holes");
    let (_fixture, path) = Fixture::named("freelist-past-hwm.db").copy();
    let file = File::options().write(true).open(&path).unwrap();
    let len = 4 << 30;
    file.set_len(len).unwrap();
    file.write_all_at(b"far", 3 << 30).unwrap();
    let (made, kept) = (directory.join("made"), directory.join("kept"));
    repair(&path, &["--output", made.to_str().unwrap()]).expect_success();
    repair(&path, &["--backup", kept.to_str().unwrap()]).expect_success();
    for copy in [&made, &kept] {
        let metadata = fs::metadata(copy).unwrap();
        assert_eq!(metadata.len(), len);
        assert!(
            metadata.blocks() * 512 < 8 << 20,
            "{} blocks",
            metadata.blocks()
        );
        let mut far = [0; 3];
        File::open(copy)
            .unwrap()
            .read_exact_at(&mut far, 3 << 30)
            .unwrap();
        assert_eq!(&far, b"far");
    }
}

/// Zeros at the head, and a database behind them: never to be removed.
// Proves D16.
#[test]
fn lost_meta_pages_are_no_reason_to_remove_a_file() {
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
        let data = bytes.iter().position(|&byte| byte != 0).unwrap();
        let shown = path.display().to_string();
        let point = directory.join("mnt").display().to_string();
        fs::create_dir(&point).unwrap();
        for args in [
            &["check", &shown][..],
            &["repair", &shown],
            &[&shown, &point],
            &["-r", &shown, &point],
        ] {
            let output = run(Command::new(BOLTFS).args(args));
            let said = format!("the file starts with {data} zero bytes, where the two meta pages");
            assert!(output.stderr.contains(&said), "{output}");
            assert!(
                output.stderr.contains("Keep this file as it is"),
                "{output}"
            );
            assert!(!output.stderr.contains("remove"), "{output}");
        }
        assert!(bytes == fs::read(&path).unwrap());
    }
    // Nothing but zeros: nothing is lost with it.
    let directory = TempDir::new("zeros");
    let path = directory.join("zeros");
    for len in [4096, 1 << 20] {
        fs::write(&path, vec![0; len]).unwrap();
        let output = run(Command::new(BOLTFS).arg("check").arg(&path));
        assert_said(&output, 2, "remove the file and use --create");
        let mut bytes = vec![0; len];
        bytes[len - 1] = 1;
        fs::write(&path, bytes).unwrap();
        let output = run(Command::new(BOLTFS).arg("check").arg(&path));
        assert_said(&output, 2, "Keep this file as it is");
    }
}
