//! Runs the POSIX test suite pjdfstest as root, in a bucket of a mount that all users can access.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::common::fs::{bucket, tree};
use crate::common::process::{needs_root, run_within};
use crate::common::{Mount, Oracle, TempDir};

/// The version that tests/pjdfstest.toml is written for, which scripts/test installs.
const VERSION: &str = "0.2.2";

/// The number of tests of that version on Linux.
const TESTS: usize = 398;

/// The tests that the suite skips: without hard links, there is no limit for them.
const SKIPPED: [&str; 1] = ["link::link_count_max"];

/// Returns the path of the suite's program.
fn suite_path() -> PathBuf {
    let suite = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join(format!("target/tools/pjdfstest-{VERSION}/bin/pjdfstest"));
    assert!(
        suite.exists(),
        "{} is missing. scripts/test installs it; by hand: cargo install pjdfstest --version \
         {VERSION} --locked --root target/tools/pjdfstest-{VERSION}",
        suite.display()
    );
    suite
}

/// Returns a command that runs the suite under strace. The suite does not print the names that the
/// file system refuses, but `trace` shows them.
fn traced_command(suite: &Path, trace: &Path) -> Command {
    let mut command = Command::new("strace");
    command
        .args(["-f", "--seccomp-bpf", "-qq", "-Z", "-e", "trace=%file"])
        .arg("-o")
        .arg(trace)
        .arg(suite)
        .env("NO_COLOR", "1");
    command
}

// Proves A2, A4, A5, F2, F9, X4.
#[test]
fn pjdfstest_as_root() {
    needs_root!();
    let suite = suite_path();
    let directory = TempDir::new("posix");
    let database = directory.join("db");
    let mount = Mount::new(&database, &["--create", "-o", "allow_other"]);
    let test_dir = mount.join("bucket");
    fs::create_dir(&test_dir).unwrap();
    // The suite's other users need access to every directory on the path.
    for ancestor in [
        directory.path(),
        mount.path().parent().unwrap(),
        mount.path(),
        &test_dir,
    ] {
        fs::set_permissions(ancestor, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let configuration = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/pjdfstest.toml");
    let trace = directory.join("trace");
    let run = |configuration: &Path, tests: &[String]| {
        let mut suite = traced_command(&suite, &trace);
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
    let tests_to_retry = tests_to_retry(&text, &fs::read_to_string(&trace).unwrap());
    if tests_to_retry.is_empty() {
        let failures = failures(&text).join("\n");
        assert!(output.is_success(), "{failures}\n{output}");
    } else {
        let again = run(
            &configuration,
            &[&["--exact".to_owned()], &tests_to_retry[..]].concat(),
        );
        let failures = failures(&again.text()).join("\n");
        assert!(again.is_success(), "{failures}\n{again}");
    }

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
        fs::write(
            &mount,
            format!("#!/bin/sh\nPATH='{path}' exec mount -i \"$@\"\n"),
        )
        .unwrap();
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

/// Returns the tests to run again, if refused names explain all failures. The suite generates
/// random alphanumeric names. One in 3844 starts with `0x` without being valid hex, and gets
/// EINVAL. The trace must show such a refusal for each failed test.
fn tests_to_retry(text: &str, trace: &str) -> Vec<String> {
    let refused = trace
        .lines()
        .filter(|line| line.contains("/0x") && line.contains(" EINVAL "))
        .count();
    let lines: Vec<_> = text.lines().collect();
    let failed = failures(text);
    let tests_to_retry = lines.windows(2).filter_map(|pair| {
        let test = pair[0].strip_suffix(" FAILED")?.trim();
        // Some tests print the error, and others only that creating their file failed.
        let symptoms = ["EINVAL", "Invalid argument", "is_ok()"];
        let has_symptom = symptoms.iter().any(|words| pair[1].contains(words));
        has_symptom.then(|| format!("pjdfstest::tests::{test}"))
    });
    let tests_to_retry: Vec<_> = tests_to_retry.collect();
    if tests_to_retry.len() == failed.len() && tests_to_retry.len() <= refused {
        tests_to_retry
    } else {
        Vec::new()
    }
}

#[test]
fn only_failures_from_refused_names_are_retried() {
    let one = "  a::b FAILED\nassertion failed: made.is_ok()\n  c::d ok\n";
    let refused =
        "7 mknodat(AT_FDCWD, \"/mnt/bucket/0xAb1\", S_IFREG|0644) = -1 EINVAL (Invalid argument)\n";
    let other = "7 mkdir(\"/mnt/bucket/ab1\", 0755) = -1 EINVAL (Invalid argument)\n7 \
                 open(\"/mnt/0x1\", 0) = -1 ENOENT (No such file)\n";
    assert_eq!(tests_to_retry(one, refused), ["pjdfstest::tests::a::b"]);
    assert!(tests_to_retry(one, other).is_empty());
    assert!(tests_to_retry(one, "").is_empty());
    let two = format!("{one}  e::f FAILED\nEINVAL\n");
    assert!(tests_to_retry(&two, refused).is_empty());
    assert_eq!(
        tests_to_retry(&two, &format!("{refused}{refused}")).len(),
        2
    );
    let real = format!("{one}  e::f FAILED\nexpected ENOTDIR\n");
    assert!(tests_to_retry(&real, &format!("{refused}{refused}")).is_empty());
}
