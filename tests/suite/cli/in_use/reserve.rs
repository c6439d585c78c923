//! No command fills the disk of a running application, which is the real bbolt.

use std::fs;

use super::READERS;
use crate::common::case::{Case, Running};
use crate::common::process::{Output, WAIT_LIMIT, needs_root, wait_until};
use crate::common::read::open;
use crate::common::{Oracle, oracle};

/// An application that commits to `disk/db`, on a file system of its own.
struct Application {
    writer: Running,
    case: Case,
}

impl Application {
    /// Starts on a database that the etcd commands can read too. `small` is another database.
    fn start() -> Application {
        let case = Case::cluster();
        case.sh_ok("mkdir disk tmp; mount -t tmpfs disk disk; cp db disk/db; mv db small");
        let churn = format!("'{}' churn disk/db 4000 20 >ready", oracle::program().display());
        let writer = case.start(&churn);
        wait_until("bbolt commits", WAIT_LIMIT, || {
            fs::read(case.join("ready")).is_ok_and(|text| !text.is_empty())
        });
        Application { writer, case }
    }

    /// Resizes the file system, so that its free space is `percent` of the database's size.
    fn leave_free(&self, percent: u64) {
        self.case.sh_ok(&format!(
            "used=$(df --output=used -B1 disk | tail -n 1)
             mount -o remount,size=$((used + used * {percent} / 100)) disk"
        ));
    }

    /// Runs `boltfs ARGUMENTS`. Asserts that none of its writes has met a full disk.
    #[track_caller]
    fn run(&self, temp_dir: &str, arguments: &str) -> Output {
        let output = self.case.sh(&format!(
            "rm -rf out disk/out; : >trace
             TMPDIR=$PWD/{temp_dir} strace -fZ -o trace -e trace=%desc boltfs {arguments}"
        ));
        assert!(
            !fs::read_to_string(self.case.join("trace")).unwrap().contains("ENOSPC"),
            "{output}"
        );
        output
    }

    /// Asserts that the application still commits: it exits at its first error.
    fn end(mut self) {
        let path = self.case.join("disk/db");
        let txid = || open(&path).map_or(0, |state| state.meta().txid);
        let before = txid();
        wait_until("bbolt commits", WAIT_LIMIT, || txid() > before || !self.writer.is_running());
        assert!(self.writer.is_running(), "{:?}", self.writer.end());
        drop(self.writer);
        Oracle::shared().assert_sound(&path);
    }
}

/// Returns the arguments of each command that takes `--snapshot`, with these `options`.
fn readers(options: &str) -> impl Iterator<Item = String> {
    READERS.into_iter().map(move |(command, arguments)| {
        let arguments = arguments.replace("db db", "db small").replacen("db", "disk/db", 1);
        format!("{command} --snapshot --wait 120 {options} {arguments}")
    })
}

#[track_caller]
fn assert_refused(output: &Output, reason: &str) {
    assert!(!output.is_success() && output.stderr.contains(reason), "{output}");
}

// Proves R50.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_copy_that_cannot_fit_is_refused_even_with_force_as_root() {
    needs_root!();
    let application = Application::start();
    application.leave_free(50);
    let others = [
        "snapshot --force disk/db disk/out",
        "snapshot --force --freeze disk/db disk/out",
        "-r --snapshot --force disk/db mnt",
    ];
    for arguments in readers("--force").chain(others.map(String::from)) {
        assert_refused(&application.run("disk", &arguments), ", and only ");
    }
    application.end();
}

// Proves R50.
#[test]
#[ignore = "slow: scripts/test --all"]
fn only_force_gives_up_the_reserve_as_root() {
    needs_root!();
    let application = Application::start();
    application.leave_free(170);
    let others = ["snapshot disk/db disk/out", "-r --snapshot disk/db mnt"];
    for arguments in readers("").chain(others.map(String::from)) {
        assert_refused(&application.run("disk", &arguments), "give up the reserve with --force");
    }
    for (forced, elsewhere) in readers("--force").zip(readers("")) {
        let expected = application.run("tmp", &elsewhere).code();
        let output = application.run("disk", &forced);
        // `undo` needs the previous state, which a commit during the copy overwrites.
        if !forced.starts_with("undo") {
            assert_eq!(output.code(), expected, "{output}");
        }
        assert!(!output.stderr.contains("fit"), "{output}");
    }
    application.run("tmp", "snapshot --force --wait 120 disk/db disk/out").expect_success();
    application.end();
}

// Proves R50.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_output_leaves_the_reserve_as_root() {
    needs_root!();
    let application = Application::start();
    let with_output = || {
        let commands = readers("").filter(|arguments| arguments.contains(" out"));
        commands.map(|arguments| arguments.replace(" out", " disk/out").replace(" members", ""))
    };
    application.leave_free(120);
    assert_eq!(with_output().count(), 4);
    for arguments in with_output() {
        assert_refused(&application.run("tmp", &arguments), "give up the reserve with --force");
        assert_eq!(application.case.sh_ok("ls -A disk").text(), "db\n");
    }
    application.leave_free(2000);
    for arguments in with_output() {
        application.run("tmp", &arguments).expect_success();
    }
    application.end();
}

// Proves R50.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_copy_of_one_key_is_measured_as_it_grows_as_root() {
    needs_root!();
    let case = Case::new();
    case.sh_ok(
        "head -c 3000000 /dev/urandom | boltfs put db b/large
         mkdir disk; mount -t tmpfs -o size=7M disk disk; cp db disk/db
         exec 7<disk/db; flock 7; export TMPDIR=$PWD/disk
         boltfs ls --snapshot disk/db 7<&-
         not boltfs cat --snapshot disk/db b/large 7<&- 2>refusal
         grep -q 'give up the reserve' refusal
         boltfs cat --snapshot --force disk/db b/large 7<&- | cmp - <(boltfs cat db b/large)",
    );
}

// Proves R50.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_reserve_is_only_on_the_file_systems_of_a_running_application_as_root() {
    needs_root!();
    let case = Case::new();
    case.sh_ok(
        "head -c 3000000 /dev/urandom | boltfs put db b/large
         mkdir disk; mount -t tmpfs -o size=4M disk disk
         exec 7<db; flock 7
         boltfs snapshot db disk/copy 7<&-; rm disk/copy
         mkdir disk/wal; not boltfs snapshot --wal-dir disk/wal db disk/copy 7<&- 2>refusal
         grep -q 'give up the reserve' refusal
         mount -o remount,size=7M disk; cp db disk/idle; boltfs snapshot disk/idle disk/copy",
    );
}
