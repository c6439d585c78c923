//! The output and the exit status of `boltfs check`.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use super::fields::Field;
use crate::common::build::{Build, paged, plain};
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::{Output, run};
use crate::common::{Fixture, TempDir};

fn boltfs() -> Command {
    new_command(BOLTFS)
}

fn check(path: &Path) -> Output {
    run(boltfs().arg("check").arg(path))
}

#[track_caller]
fn assert_status(output: &Output, status: i32) {
    assert_eq!(output.code(), Some(status), "{output}");
}

#[test]
fn sound_files_pass_and_are_not_modified() {
    for name in ["three-levels.db", "nofreelistsync.db", "etcd-snapshot.db"] {
        let (_directory, path) = Fixture::named(name).copy();
        // Read permission is sufficient.
        fs::set_permissions(&path, fs::Permissions::from_mode(0o400)).unwrap();
        let before = (fs::read(&path).unwrap(), fs::metadata(&path).unwrap().modified().unwrap());
        let output = check(&path);
        assert_status(&output, 0);
        assert!(output.text().contains(": sound ("), "{output}");
        // Progress is only printed to a terminal.
        assert_eq!(output.stderr, "");
        let after = (fs::read(&path).unwrap(), fs::metadata(&path).unwrap().modified().unwrap());
        assert!(before == after, "{name} was changed");
    }
}

#[test]
fn corruption_is_reported_with_the_next_step() {
    let (_directory, path) = Fixture::named("page-zeroed.db").copy();
    let output = check(&path);
    assert_status(&output, 1);
    let text = output.text();
    let finding = text.lines().nth(1).unwrap();
    assert!(finding.starts_with("error: bucket bad: page 9 is all zeros"), "{output}");
    assert!(text.contains("from \"key-010\" to before \"key-021\""), "{output}");
    assert!(text.contains("/page-zeroed.db is damaged: 1 error; keys may be lost ("), "{output}");
    assert!(output.text().contains("new database: boltfs salvage "), "{output}");
}

#[test]
fn repeated_errors_are_counted_after_their_cause() {
    for repeats in [600, 1500] {
        let mut build = Build::new(512);
        let shared = build.leaf(&[plain(b"k", b"v")]);
        let names = (0..=repeats).map(|number| format!("b{number:04}"));
        let mut buckets: Vec<_> = names.map(|name| paged(name.as_bytes(), shared)).collect();
        buckets.push(paged(b"last", build.empty()));
        build.root = build.leaf(&buckets);
        let directory = TempDir::new("check");
        let path = directory.join("db");
        fs::write(&path, build.file()).unwrap();

        let text = check(&path).text();
        let lines: Vec<_> = text.lines().collect();
        assert!(lines.len() <= 12, "{text}");
        let outcome = format!("db is damaged: {} errors;", repeats + 1);
        assert!(lines[0].contains(&outcome), "{text}");
        assert!(lines[1].starts_with("error: bucket last: "), "{text}");
        let mut errors = text.split("\nerror: ").skip(1);
        assert!(errors.nth(1).unwrap().contains("more of this kind)\n"), "{text}");
        assert!(text.ends_with(" OUT\n"), "{text}");
        for option in ["-v", "--json"] {
            let all = run(boltfs().args(["check", option]).arg(&path)).text();
            assert_eq!(all.matches("used in two places").count(), repeats.min(999));
        }
    }
}

#[test]
fn a_wrong_freelist_is_reported_with_the_next_step() {
    let (_directory, path) = Fixture::named("freelist-live-page.db").copy();
    let output = check(&path);
    assert_status(&output, 1);
    assert!(output.text().contains("no change of content: boltfs repair "), "{output}");
}

#[test]
fn leaked_pages_are_only_a_warning() {
    let (_directory, path) = Fixture::named("freelist-missing.db").copy();
    let output = check(&path);
    assert_status(&output, 0);
    assert!(output.text().contains("\nwarning: file: 1 page is neither in use nor listed"));
}

#[test]
fn the_summary_claims_only_what_was_verified() {
    // The newer meta page is corrupted, so the last transaction is lost.
    let (_directory, path) = Fixture::named("meta-active-bad-checksum.db").copy();
    let output = check(&path);
    assert!(output.text().contains("all content of transaction 3 can be read\n"), "{output}");
    // Shorten one value on page 6. The page size is 1024.
    let (_directory, path) = Fixture::named("freelist-missing.db").copy();
    let mut bytes = fs::read(&path).unwrap();
    let value_size = 6 * 1024 + Field::leaf_vsize(3).offset;
    bytes[value_size] -= 1;
    fs::write(&path, bytes).unwrap();
    let output = check(&path);
    assert!(output.text().contains("all keys can be read; only a comparison"), "{output}");
}

#[test]
fn the_hash_of_an_etcd_snapshot_is_compared() {
    let (_directory, path) = Fixture::named("etcd-snapshot.db").copy();
    let output = check(&path);
    assert!(output.text().contains("SHA-256 that matches"), "{output}");
    let mut bytes = fs::read(&path).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&path, bytes).unwrap();
    let output = check(&path);
    assert_status(&output, 1);
    let expected = "error: file: the SHA-256 of the etcd snapshot is wrong";
    assert!(output.text().contains(expected), "{output}");
}

#[test]
fn the_state_of_the_other_meta_page_can_be_checked() {
    let (_directory, path) = Fixture::named("shared-bucket-root.db").copy();
    let output = check(&path);
    assert_status(&output, 1);
    assert!(output.text().contains("transaction 3 passes"), "{output}");
    let next = format!(": boltfs repair {}\n", path.display());
    assert!(output.text().ends_with(&next), "{output}");
    let output = run(boltfs().args(["check", "--meta", "1"]).arg(&path));
    assert_status(&output, 0);
    assert!(output.text().contains("keys, transaction 3)"), "{output}");
}

#[test]
fn files_that_are_not_databases_exit_with_2() {
    let directory = TempDir::new("check");
    let missing = check(&directory.path().join("missing"));
    assert_status(&missing, 2);
    assert!(missing.stderr.contains("does not exist"), "{missing}");
    assert_status(&check(directory.path()), 2);
    for name in ["zero-length.db", "random-16k.db", "big-endian-s390x.db", "meta-hwm-huge.db"] {
        let (_directory, path) = Fixture::named(name).copy();
        let output = check(&path);
        assert_status(&output, 2);
        assert!(output.stderr.starts_with("boltfs: error: "), "{output}");
        assert_eq!(output.text(), "");
        // The advice must not be to run the same command again.
        assert!(!output.stderr.contains("boltfs check"), "{output}");
    }
    assert_status(&run(boltfs().arg("check")), 2);
    assert_status(&run(boltfs().args(["check", "--meta", "2", "db"])), 2);
}

#[test]
fn a_truncated_file_is_checked_up_to_its_end() {
    let (_directory, path) = Fixture::named("three-levels.db").copy();
    let len = fs::metadata(&path).unwrap().len();
    File::options().write(true).open(&path).unwrap().set_len(len / 3).unwrap();
    let output = check(&path);
    assert_status(&output, 1);
    assert!(output.text().contains("error: file: ends after "), "{output}");
    assert!(
        output.text().contains("if this is a copy, take another")
            && output.text().contains("save what is left in a new database: boltfs salvage "),
        "{output}"
    );
}

#[test]
fn a_locked_database_fails_without_waiting() {
    let (_directory, path) = Fixture::named("one-bucket.db").copy();
    let holder = File::options().read(true).write(true).open(&path).unwrap();
    holder.lock().unwrap();
    let output = check(&path);
    assert_status(&output, 2);
    let pid = format!("(pid {})", std::process::id());
    assert!(output.stderr.contains("is in use by ") && output.stderr.contains(&pid), "{output}");
    // A shared lock does not block the check.
    holder.unlock().unwrap();
    holder.lock_shared().unwrap();
    assert_status(&check(&path), 0);
}
