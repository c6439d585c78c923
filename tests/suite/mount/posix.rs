//! Runs the POSIX test suite pjdfstest as root, in a bucket of a mount that all users can access.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::common::environment::new_command;
use crate::common::fs::{bucket, tree};
use crate::common::process::{needs_root, run_within};
use crate::common::{Mount, Oracle, TempDir};

/// The version that tests/pjdfstest.toml is written for, which scripts/build-pjdfstest builds.
const VERSION: &str = "0.2.2";

/// The number of tests of that version on Linux.
const TESTS: usize = 398;

/// The tests that the suite skips: without hard links, there is no limit for them.
const SKIPPED: [&str; 1] = ["link::link_count_max"];

/// Returns the path of the suite's program.
fn suite_path() -> PathBuf {
    let suite = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join(format!("target/tools/pjdfstest-{VERSION}-patched/bin/pjdfstest"));
    assert!(suite.exists(), "{} is missing: run scripts/build-pjdfstest", suite.display());
    suite
}

// Proves A1, A3, F2.
#[test]
#[ignore = "needs pjdfstest: scripts/test --all"]
fn pjdfstest_as_root() {
    needs_root!();
    let suite = suite_path();
    let directory = TempDir::new("posix");
    let database = directory.join("db");
    let mount = Mount::new(&database, &["--create", "-o", "allow_other"]);
    let test_dir = mount.join("bucket");
    fs::create_dir(&test_dir).unwrap();
    // The suite's other users need access to every directory on the path.
    for ancestor in [directory.path(), mount.path().parent().unwrap(), mount.path(), &test_dir] {
        fs::set_permissions(ancestor, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let configuration = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/pjdfstest.toml");
    let run = |configuration: &Path, tests: &[String]| {
        let mut suite = new_command(&suite);
        suite.env("NO_COLOR", "1");
        suite.arg("--configuration-file").arg(configuration);
        suite.arg("--path").arg(&test_dir);
        suite.arg("--secondary-fs").arg(directory.path());
        suite.env("PATH", path_with_mount(directory.path()));
        run_within(Duration::from_secs(300), suite.args(tests))
    };

    let output = run(&configuration, &[]);
    let text = output.text();
    assert!(text.contains(&format!(" {TESTS} total")), "{output}");
    let (erofs_tests, skipped): (Vec<_>, Vec<_>) = text
        .lines()
        .filter_map(|line| Some(line.strip_suffix(" skipped")?.trim()))
        .partition(|test| test.contains("::erofs_"));
    assert_eq!(skipped, SKIPPED, "{output}");
    assert!(output.is_success(), "{}\n{output}", failures(&text).join("\n"));

    // The EROFS tests need their own process, because other tests leave files open for writing.
    let text = fs::read_to_string(&configuration).unwrap();
    let may_remount = text.replace("allow_remount = false", "allow_remount = true");
    assert_ne!(text, may_remount);
    let configuration = directory.join("pjdfstest.toml");
    fs::write(&configuration, may_remount).unwrap();
    let output = run(&configuration, &["::erofs_".to_owned()]);
    assert!(output.is_success(), "{output}");
    let text = output.text();
    let passed = text.lines().filter(|line| line.ends_with(" ok")).count();
    assert_eq!(passed, erofs_tests.len(), "{output}");

    // The suite removes its own files.
    mount.umount();
    let empty = tree([("bucket", bucket([]))]);
    let oracle = Oracle::shared();
    oracle.assert_sound(&database);
    empty.assert_same(&oracle.dump(&database).unwrap(), "committed");
}

/// Returns a `PATH` in which `mount` runs mount(8) without its helper. The suite calls `mount -o
/// remount,ro`, which the kernel supports. The boltfs helper refuses any remount, because it could
/// not make a read-only mount writable.
fn path_with_mount(directory: &Path) -> String {
    let mount = directory.join("mount");
    let path = std::env::var("PATH").unwrap_or_default();
    if !mount.exists() {
        fs::write(&mount, format!("#!/bin/sh\nPATH='{path}' exec mount -i \"$@\"\n")).unwrap();
        fs::set_permissions(&mount, fs::Permissions::from_mode(0o755)).unwrap();
    }
    format!("{}:{path}", directory.display())
}

/// Returns the lines that report an unexpected result.
fn failures(text: &str) -> Vec<&str> {
    let is_failure =
        |line: &&str| line.ends_with(" FAILED") || line.ends_with("PASSED UNEXPECTEDLY");
    text.lines().filter(is_failure).collect()
}
