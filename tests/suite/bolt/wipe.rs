//! `boltfs wipe` removes deleted data from the file, and keeps all content.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

use boltfs::bolt::check::check;
use boltfs::bolt::wipe::{overwrite, renew};

use crate::bolt::assertions::{assert_holds, assert_stderr};
use crate::common::case::Case;
use crate::common::case::while_in_use;
use crate::common::disk::{MemDisk, Op, apply};
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::{Output, run};
use crate::common::read::{open, read_all};
use crate::common::steps::at_each_step;
use crate::common::tree::{Edit, Tree};
use crate::common::{Fixture, Options, Oracle, TempDir};

const SECRET: &[u8] = b"correct horse battery staple";

fn wipe(arguments: &[&dyn AsRef<std::ffi::OsStr>]) -> Output {
    run(new_command(BOLTFS).arg("wipe").args(arguments))
}

/// Counts the occurrences of the secret in `file`.
fn count_secrets(file: &Path) -> usize {
    let bytes = fs::read(file).unwrap();
    bytes.windows(SECRET.len()).filter(|&bytes| bytes == SECRET).count()
}

/// Creates a database from which bbolt has deleted the secret three times: as a short value, as a
/// long value, and with a whole bucket.
pub fn with_deleted_secret(path: &Path) {
    let put = |bucket: &str, key: String, value: Vec<u8>| Edit::Put {
        path: vec![bucket.into()],
        key: key.into(),
        value,
    };
    let bucket = |name: &str| Edit::CreateBucket { path: vec![name.into()] };
    let mut first = vec![bucket("b"), bucket("gone")];
    for n in 0..400 {
        first.push(put("b", format!("key-{n:04}"), vec![b'v'; n]));
        first.push(put("gone", format!("key-{n:04}"), SECRET.to_vec()));
    }
    first.push(put("b", "short".into(), SECRET.to_vec()));
    first.push(put("b", "long".into(), SECRET.repeat(1000)));
    let delete = |key: &str| Edit::Delete { path: vec![b"b".to_vec()], key: key.into() };
    let gone = Edit::DeleteBucket { path: vec![b"gone".to_vec()] };
    let last = vec![put("b", "last".into(), b"x".to_vec())];
    let script = [first, vec![delete("short"), delete("long"), gone], last];
    Oracle::shared().edit(path, &script, Options::default()).unwrap();
}

/// Asserts that bbolt can check and write the file, and reads `content` from it.
#[track_caller]
fn assert_bbolt_accepts(path: &Path, content: &Tree, what: &str) {
    let oracle = Oracle::shared();
    oracle.assert_sound(path);
    content.assert_same(&oracle.dump(path).unwrap(), what);
    let probe = oracle.probe(path, Options::default()).unwrap();
    assert_eq!(probe.write, Ok(()), "{what}");
    assert_eq!(probe.after, [""; 0], "{what}");
}

/// The MVCC records of deleted etcd keys are live bbolt content, so a wipe keeps them.
// Proves R9.
#[test]
fn mvcc_records_of_deleted_keys_are_reported() {
    let directory = TempDir::new("wipe-etcd");
    let path = directory.join("db");
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/etcd-sample.db");
    fs::copy(sample, &path).unwrap();
    for _ in 0..2 {
        assert_stderr(&wipe(&[&path]), 0, "etcd keeps 3 old records of deleted keys");
    }
}

// Proves R9.
#[test]
fn a_deleted_secret_is_overwritten() {
    let directory = TempDir::new("wipe");
    let path = directory.join("db");
    with_deleted_secret(&path);
    let content = read_all(&path);
    let before = fs::metadata(&path).unwrap().len();
    assert!(count_secrets(&path) > 900);
    assert_stderr(&wipe(&[&path]), 0, "of unused space overwritten with zeros");
    assert_eq!(count_secrets(&path), 0);
    assert_eq!(fs::metadata(&path).unwrap().len(), before);
    assert_bbolt_accepts(&path, &content, "wiped");
    // A second wipe changes nothing.
    let bytes = fs::read(&path).unwrap();
    assert_stderr(&wipe(&[&path]), 0, "boltfs: nothing to wipe in ");
    assert!(bytes == fs::read(&path).unwrap());
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
}

// Proves R9.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_sound_fixture_keeps_its_content() {
    let mut wiped = 0;
    for fixture in Fixture::of_class("healthy") {
        let name = fixture.name();
        let (_directory, path) = fixture.copy();
        let content = read_all(&path);
        let output = wipe(&[&path]);
        assert_eq!(output.code(), Some(0), "{name}: {output}");
        assert_bbolt_accepts(&path, &content, name);
        let snapshot = open(&path).unwrap();
        let report = check(&snapshot, Default::default(), &mut |_| {});
        for pgid in report.free.unwrap().iter() {
            let size = snapshot.page_size();
            let page = &snapshot.map()[pgid as usize * size..][..size];
            assert!(page.iter().all(|&b| b == 0), "{name}: page {pgid}");
        }
        wiped += 1;
    }
    assert!(wiped > 20, "{wiped}");
}

/// A power failure loses no content: between writes, during a write, or with only one of the
/// unsynced writes on the disk.
// Proves R9.
#[test]
fn a_power_cut_leaves_all_content() {
    for name in ["three-levels.db", "nofreelistsync.db", "freelist-missing.db"] {
        let (_directory, path) = Fixture::named(name).copy();
        let content = read_all(&path);
        let bytes = fs::read(&path).unwrap();
        let disk = MemDisk::new(bytes.clone());
        let base = disk.snapshot();
        let report = check(&base, Default::default(), &mut |_| {});
        let done = renew(&disk, &base, &report).unwrap();
        overwrite(&disk, &base, &report, &done, &mut |_| {}).unwrap();
        let mut synced = bytes.clone();
        let mut written = bytes;
        for op in disk.ops() {
            if let Op::Write { offset, bytes } = &op {
                for len in [60, bytes.len() / 2, bytes.len()] {
                    let offset = *offset;
                    let bytes = bytes[..bytes.len().min(len)].to_vec();
                    let part = Op::Write { offset, bytes };
                    for before in [&synced, &written] {
                        let mut file = before.clone();
                        apply(&mut file, &part);
                        assert_holds(&file, &content, name);
                    }
                }
            }
            apply(&mut written, &op);
            if op == Op::Sync {
                synced.clone_from(&written);
            }
        }
        assert!(written == disk.bytes());
        assert_holds(&written, &content, name);
    }
}

// Proves R9.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_kill_or_an_error_leaves_all_content() {
    let directory = TempDir::new("wipe-steps");
    let path = directory.join("db");
    with_deleted_secret(&path);
    let content = read_all(&path);
    let bytes = fs::read(&path).unwrap();
    let command = [BOLTFS, "wipe", path.to_str().unwrap()];
    let steps = at_each_step(&command, |step| {
        content.assert_same(&read_all(&path), &step.what);
        Oracle::shared().assert_sound(&path);
        // The next run completes the wipe.
        wipe(&[&path]).expect_success();
        assert_eq!(count_secrets(&path), 0, "{step:?}");
        content.assert_same(&read_all(&path), &step.what);
        fs::write(&path, &bytes).unwrap();
    });
    assert!(steps > 8, "{steps}");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
}

#[test]
fn an_etcd_snapshot_keeps_a_valid_hash() {
    let (directory, path) = Fixture::named("etcd-snapshot.db").copy();
    let content = read_all(&path);
    let is_snapshot = || {
        let check = run(new_command(BOLTFS).arg("check").arg(&path)).expect_success();
        check.text().contains("SHA-256 that matches")
    };
    assert!(is_snapshot());
    wipe(&[&path]).expect_success();
    assert!(is_snapshot());
    assert_stderr(&wipe(&[&path]), 0, "boltfs: nothing to wipe in ");
    content.assert_same(&read_all(&path), "wiped");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
}

/// bbolt leaves no data after the content of a page, but other tools and corruption can.
// Proves R9.
#[test]
fn stale_data_in_live_pages_is_reported() {
    let directory = TempDir::new("wipe-slack");
    let path = directory.join("db");
    with_deleted_secret(&path);
    let content = read_all(&path);
    wipe(&[&path]).expect_success();
    let snapshot = open(&path).unwrap();
    let report = check(&snapshot, Default::default(), &mut |_| {});
    let has_slack = |&pgid: &u64| {
        let page = snapshot.page(pgid);
        page.is_ok_and(|page| page.used().unwrap() + 2 * SECRET.len() < page.bytes().len())
    };
    let pgid = report.reachable.iter().find(has_slack).unwrap();
    let page = snapshot.page(pgid).unwrap();
    let end = page.offset() + page.bytes().len() as u64;
    let file = File::options().write(true).open(&path).unwrap();
    file.write_all_at(SECRET, end - SECRET.len() as u64).unwrap();
    let output = wipe(&[&path]);
    assert_stderr(&output, 1, "boltfs: error: 1 page in use");
    let next = format!("boltfs compact --in-place {}", path.display());
    assert_stderr(&output, 1, &next);
    assert_eq!(count_secrets(&path), 1);
    run(new_command(BOLTFS).args(["compact", "--in-place"]).arg(&path)).expect_success();
    assert_eq!(count_secrets(&path), 0);
    content.assert_same(&read_all(&path), "compacted");
}

// Proves R9.
#[test]
fn backup_and_dry_run() {
    let directory = TempDir::new("wipe-backup");
    let path = directory.join("db");
    let backup = directory.join("before");
    with_deleted_secret(&path);
    let bytes = fs::read(&path).unwrap();
    assert_stderr(&wipe(&[&path, &"--dry-run"]), 0, "nothing was written; ");
    assert!(bytes == fs::read(&path).unwrap());
    let output = wipe(&[&path, &"--backup", &backup]);
    assert_stderr(&output, 0, "as it was before is kept in ");
    assert!(bytes == fs::read(&backup).unwrap());
    assert_eq!(count_secrets(&path), 0);
    let again = wipe(&[&path, &"--backup", &backup]);
    assert_stderr(&again, 1, "exists already, and is never replaced");
}

// Proves R22.
#[test]
fn invalid_input_is_refused_with_a_reason() {
    let (directory, path) = Fixture::named("three-levels.db").copy();
    assert_stderr(&wipe(&[&directory.path()]), 1, "is a directory");
    assert_stderr(&wipe(&[&directory.join("none")]), 1, "does not exist");
    let refused = while_in_use(&path, || wipe(&[&path]));
    assert_stderr(&refused, 1, "is in use by ");
    let journal = directory.join("three-levels.db.boltfs-journal");
    fs::write(&journal, "edits").unwrap();
    assert_stderr(&wipe(&[&path]), 1, "edits of an earlier mount");
    fs::remove_file(&journal).unwrap();
    let whole = fs::read(&path).unwrap();
    fs::write(&path, &whole[..whole.len() / 2]).unwrap();
    assert_stderr(&wipe(&[&path]), 1, "it was cut short");
    let (_other, foreign) = Fixture::named("big-endian-s390x.db").copy();
    assert_stderr(&wipe(&[&foreign]), 1, "big-endian");
}

// Proves R22.
#[test]
fn corrupted_fixtures_are_refused_and_unchanged() {
    let mut refused = 0;
    for fixture in Fixture::of_class("corrupt") {
        let (_directory, path) = fixture.copy();
        let bytes = fs::read(&path).unwrap();
        let output = wipe(&[&path]);
        assert_eq!(output.code(), Some(1), "{}: {output}", fixture.name());
        assert!(bytes == fs::read(&path).unwrap(), "{}", fixture.name());
        refused += 1;
    }
    assert!(refused > 40, "{refused}");
}

// Proves U1713.
#[test]
fn a_wipe_removes_the_kept_journals_and_names_the_whole_copies() {
    Case::rich().sh_ok(
        r#"printf hunter2 | boltfs put db b/secret
           copies='db.old-2026-12-31T23-59-59 db.old-2026-12-31T23-59-59.2 db.rescued-42'
           others='db.old-2 db.rescued-mine db2.rescued-42 db.boltfs-journal.kept-mine db2.boltfs-journal.kept'
           for file in $copies; do cp db $file; done; touch $others
           for end in committed refused{,-10} kept{,.txt,-2.txt} damaged{,-2}; do
               echo hunter2 >db.boltfs-journal.$end
           done
           boltfs rm db b/secret

           not boltfs wipe db 2>out; ls $copies $others
           for file in $copies; do grep -x "  $file" out; done
           for file in $others; do not grep -E "$file(\$| )" out; done
           mv db away; not boltfs wipe db 2>out; grep db.rescued-42 out; mv away db
           rm $copies; not grep -r hunter2 .; boltfs wipe db"#,
    );
}
