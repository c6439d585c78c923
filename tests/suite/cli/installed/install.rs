//! Tests of `scripts/install`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::cli::help::listed_commands;
use crate::common::TempDir;
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::{Output, run};

/// Runs the script with the program under test, so that nothing is built.
#[track_caller]
fn install(destdir: Option<&Path>, args: &[&str]) -> Output {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/install");
    let mut command = new_command(script);
    command.args(args).env("BINARY", BOLTFS).current_dir("/");
    command.envs(destdir.map(|destdir| ("DESTDIR", destdir)));
    run(&mut command)
}

/// Returns the files and links below a directory, sorted.
fn list_files(dir: &Path) -> Vec<String> {
    fn walk(dir: &Path, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(dir).unwrap().flatten() {
            if entry.file_type().unwrap().is_dir() {
                walk(&entry.path(), found);
            } else {
                found.push(entry.path());
            }
        }
    }
    let mut found = Vec::new();
    walk(dir, &mut found);
    let mut names: Vec<_> =
        found.iter().map(|path| path.strip_prefix(dir).unwrap().display().to_string()).collect();
    names.sort();
    names
}

/// Returns the files that every installation has below its prefix, sorted.
fn installed_files() -> Vec<String> {
    let mut files = [
        "bin/boltfs",
        "share/bash-completion/completions/boltfs",
        "share/fish/vendor_completions.d/boltfs.fish",
        "share/man/man1/boltfs.1",
        "share/man/man7/boltfs-semantics.7",
        "share/zsh/site-functions/_boltfs",
    ]
    .map(String::from)
    .to_vec();
    for command in listed_commands() {
        files.push(format!("share/man/man1/boltfs-{}.1", command.replace(' ', "-")));
    }
    files.sort();
    files
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_system_installation_has_the_mount_helpers() {
    let dir = TempDir::new("install");
    let sbin = fs::canonicalize("/sbin").unwrap();
    let sbin = sbin.strip_prefix("/").unwrap();
    for prefix in ["/usr/local", "/usr"] {
        let args = if prefix == "/usr" { &["/usr"][..] } else { &[] };
        let output = install(Some(dir.path()), args).expect_success();
        let in_prefix = |path: &str| format!("{}/{path}", &prefix[1..]);
        let mut expected: Vec<_> = installed_files().iter().map(|file| in_prefix(file)).collect();
        for helper in ["mount.fuse.boltfs", "umount.fuse.boltfs"] {
            expected.push(in_prefix(&format!("share/man/man8/{helper}.8")));
            expected.push(sbin.join(helper).display().to_string());
            let link = fs::read_link(dir.path().join(sbin).join(helper)).unwrap();
            assert_eq!(link, Path::new(prefix).join("bin/boltfs"));
        }
        expected.sort();
        assert_eq!(list_files(dir.path()), expected, "{output}");
        // The script prints the path of each file.
        assert_eq!(output.text().lines().count(), expected.len(), "{output}");
        let binary = fs::metadata(dir.join(&in_prefix("bin/boltfs"))).unwrap();
        assert_eq!(binary.permissions().mode() & 0o7777, 0o755);
        let again = install(Some(dir.path()), args).expect_success();
        assert_eq!(again.text(), output.text());
        let man = run(new_command("man")
            .args(["-M"])
            .arg(dir.join(&in_prefix("share/man")))
            .args(["8", "umount.fuse.boltfs"]));
        assert!(man.expect_success().text().contains("EXIT STATUS"));

        let mut args = args.to_vec();
        args.insert(0, "--uninstall");
        install(Some(dir.path()), &args).expect_success();
        assert_eq!(list_files(dir.path()), Vec::<String>::new());
    }
}

#[test]
fn a_user_installation_has_no_mount_helpers() {
    let dir = TempDir::new("install");
    let prefix = dir.join("home/.local");
    let prefix = prefix.to_str().unwrap();
    let output = install(None, &[prefix]).expect_success();
    assert_eq!(list_files(Path::new(prefix)), installed_files());
    for note in ["Without helpers in /sbin", "bin is not in your PATH"] {
        assert!(output.text().contains(note), "{output}");
    }
    let program = Path::new(prefix).join("bin/boltfs");
    let version = run(new_command(program).arg("--version")).expect_success();
    assert!(version.text().starts_with("boltfs "));
    // A second uninstall succeeds, too.
    install(None, &["--uninstall", prefix]).expect_success();
    assert_eq!(list_files(Path::new(prefix)), Vec::<String>::new());
    install(None, &["--uninstall", prefix]).expect_success();
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn an_uninstall_keeps_the_helpers_of_another_prefix() {
    let dir = TempDir::new("install");
    install(Some(dir.path()), &["/opt/boltfs"]).expect_success();
    install(Some(dir.path()), &["/usr/local"]).expect_success();
    install(Some(dir.path()), &["--uninstall", "/opt/boltfs"]).expect_success();
    let left = list_files(dir.path());
    assert!(left.iter().any(|file| file.ends_with("sbin/umount.fuse.boltfs")), "{left:?}");
    assert!(!left.iter().any(|file| file.starts_with("opt/")), "{left:?}");
}

#[test]
fn wrong_arguments_are_refused() {
    for wrong in [&["relative"][..], &["--help"], &["/a", "/b"]] {
        let output = install(Some(Path::new("/no/such/place")), wrong).expect_failure();
        assert!(!output.stderr.is_empty(), "{output}");
    }
    let output = install(None, &["/proc/boltfs"]).expect_failure();
    assert!(output.stderr.contains("is not yours to write"), "{output}");
}
