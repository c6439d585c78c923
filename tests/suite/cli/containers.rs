//! Paths into a container. Its `data` is the directory `volume` of the host, whose own `data` has
//! other files of the same names.

use std::fs;

use crate::common::case::{Case, RELEASE_OTHER_MOUNTS, Running};
use crate::common::process::{Output, WAIT_LIMIT, needs_root, wait_until};
use crate::common::{Etcd, Oracle};
use crate::etcd::support::data_dirs::RARE_COMMITS;

/// A process in a mount namespace of its own, with `data` as its working directory.
struct Container {
    process: Running,
    case: Case,
}

impl Container {
    /// Mounts `volume` on `data`, and then runs `setup` there.
    fn start(case: Case, setup: &str) -> Container {
        let lines =
            format!("mount --bind volume data; cd data; {setup}; : >../ready; exec sleep 999");
        let process = case.start(&format!(
            "unshare -m --propagation slave sh -ec '{RELEASE_OTHER_MOUNTS}; {lines}'"
        ));
        wait_until("the container runs", WAIT_LIMIT, || case.join("ready").exists());
        Container { process, case }
    }

    /// Starts with a database `db` on each side, whose key `b/k` names the side.
    fn with_databases() -> Container {
        let case = Case::new();
        case.sh_ok(
            "mkdir data volume; cp db data/db; cp db volume/db
             printf host | boltfs put data/db b/k; printf container | boltfs put volume/db b/k
             ln -s $PWD/data volume/absolute; ln -s ../../../../../../../../..$PWD/data volume/up",
        );
        Container::start(case, "exec 7<db")
    }

    /// Runs `lines` with the container's `/proc/PID` in `$proc`, and its `data` in `$data`. Asserts
    /// that the host's `data` stays as it is.
    #[track_caller]
    fn sh(&self, lines: &str) -> Output {
        let state =
            || self.case.sh_ok("find data -type f -exec cksum {} + -o -print | sort").text();
        let before = state();
        let proc = format!("/proc/{}", self.process.id());
        let output = self.case.sh(&format!("proc={proc}; data=$proc/root$PWD/data; {lines}"));
        assert_eq!(state(), before, "the files of the host have changed: {output}");
        output
    }

    fn value_in(&self, database: &str) -> String {
        let content = Oracle::shared().dump(&self.case.join(database)).unwrap();
        String::from_utf8_lossy(content.value(&[b"b".to_vec()], b"k").unwrap()).into_owned()
    }
}

// Proves R53.
#[test]
fn every_way_into_a_container_leads_to_its_file_as_root() {
    needs_root!();
    let container = Container::with_databases();
    let mut expected = "container".to_owned();
    for (directory, path) in [
        (".", "$data/db"),
        (".", "$proc/fd/7"),
        (".", "$proc/cwd/db"),
        (".", "$proc/cwd/../data/db"),
        (".", "$proc/task/${proc#/proc/}/root$PWD/data/db"),
        (".", "$data/absolute/db"),
        (".", "$data/up/db"),
        (".", "link"),
        ("$data", "db"),
        ("$data/..", "data/db"),
    ] {
        let run = |command: &str| {
            let lines = format!("ln -sf $data/db link; top=$PWD; cd {directory}; {command}");
            container.sh(&lines).expect_success().text()
        };
        assert_eq!(run(&format!("boltfs cat {path} b/k")), expected, "{path}");
        run(&format!("rm -f $top/copy; boltfs snapshot {path} $top/copy"));
        assert_eq!(container.value_in("copy"), expected, "{path}");
        expected.push('!');
        run(&format!("printf '{expected}' | boltfs put {path} b/k"));
        assert_eq!(container.value_in("volume/db"), expected, "{path}");
    }
    // Without $PWD, the directory has no path that boltfs could find.
    let lost = container.sh("cd $data; env -u PWD boltfs rm db b/k").expect_failure();
    assert!(lost.stderr.contains("/proc/PID/root/PATH"), "{lost}");
}

// Proves R53.
#[test]
fn each_new_file_is_created_in_the_container_as_root() {
    needs_root!();
    let container = Container::with_databases();
    for command in [
        "snapshot $data/db $data/new",
        "compact $data/db $data/new",
        "salvage $data/db $data/new --report $data/report",
        "rm $data/db b/k --output $data/new",
        "sequence $data/db b 7 --backup $data/new",
        "$data/db mnt --output $data/new -- true",
    ] {
        container.sh(&format!("rm -f volume/new; boltfs {command}")).expect_success();
        Oracle::shared().assert_sound(&container.case.join("volume/new"));
    }
    let export = "boltfs export $data/db $data/files; printf exported >volume/files/b/k";
    container.sh(&format!("{export}; boltfs apply $data/files")).expect_success();
    assert_eq!(container.value_in("volume/db"), "exported");
}

/// Each name is behind a link that the kernel would follow to the host's `data`.
// Proves R53.
#[test]
fn new_names_and_inputs_behind_an_absolute_link_stay_in_the_container_as_root() {
    needs_root!();
    let container = Container::with_databases();
    fs::copy(Case::cluster().db(), container.case.join("cluster.db")).unwrap();
    container.case.sh_ok("boltfs dump db >volume/lines; ln -s $PWD/data/new volume/dangling");
    for command in [
        "create $in/new",
        "create $data/up/new",
        "load $in/new $in/lines",
        "load $data/dangling $in/lines",
        "put $in/db b/k $in/lines --output=$in/new",
        "export $in/db $in/new/",
        "etcd restore cluster.db $in/new/below",
        "--create $in/new -- true",
        "$in/db mnt -o backup=$in/new -- mkdir mnt/c",
    ] {
        let lines = format!("in=$data/absolute; boltfs {command}; rm -r volume/new");
        container.sh(&lines).expect_success();
    }
    container.sh("cd $data; boltfs load absolute/new - <lines").expect_success();
    Oracle::shared().assert_sound(&container.case.join("volume/new"));
    container.sh("ln -s $PWD/data/loop volume; boltfs create $data/loop/x").expect_failure();
}

// Proves R53.
#[test]
fn a_mount_has_its_journal_in_the_container_and_rescues_edits_after_its_end_as_root() {
    needs_root!();
    let container = Container::with_databases();
    let mounted = "boltfs $data/db mnt; printf one >mnt/b/k; test -s volume/db.boltfs-journal";
    container.sh(&format!("{mounted}; boltfs umount mnt")).expect_success();
    assert_eq!(container.value_in("volume/db"), "one");

    // A mount point of the container is not the host's of the same path.
    container.sh("TMPDIR=$PWD boltfs $proc/fd/7 mnt; printf two >mnt/b/k").expect_success();
    container.sh("boltfs umount --discard $proc/root$PWD/mnt").expect_failure();
    let refused = container.sh("mkdir other; boltfs -r db $proc/root$PWD/other").expect_failure();
    assert!(refused.stderr.contains("mount on a directory of the host"), "{refused}");

    let Container { process, case } = container;
    drop(process);
    let ended = case.sh("boltfs umount mnt").expect_failure();
    assert!(ended.stderr.contains("has ended") && ended.stderr.contains("rescued"), "{ended}");
    let values =
        "for db in boltfs-rescue-*/db.rescued-* volume/db data/db; do boltfs cat $db b/k; done";
    assert_eq!(case.sh_ok(values).text(), "twoonehost");
}

/// The container has its WAL on another volume, and behind an absolute link.
// Proves R53.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_data_directory_is_read_and_edited_with_its_own_wal_as_root() {
    needs_root!();
    let case = Case::with(|_| {});
    fs::create_dir(case.join("data")).unwrap();
    fs::create_dir(case.join("volume")).unwrap();
    let [_, peer] = [("data", "host"), ("volume", "container")].map(|(side, value)| {
        let etcd = Etcd::start_new_with(&case.join(side).join("d"), "one", RARE_COMMITS);
        etcd.ask(&["put", "/side", value]);
        let peer = etcd.peer().to_owned();
        etcd.kill();
        case.sh_ok(&format!(
            "mv {side}/d/member/wal {side}/wal; ln -s $PWD/data/wal {side}/d/member"
        ));
        peer
    });
    let container = Container::start(case, ":");
    let get = "boltfs etcd get $data/d /side";
    assert_eq!(container.sh(get).expect_success().text().trim(), "container");
    let put = "printf new | boltfs put $data/d .etcd/other";
    container.sh(&format!("{put}; boltfs check $data/d")).expect_success();
    // The repair opens each file without following links, to correct its owner.
    let wrong_owner = "chown -R 1234:1234 volume/d volume/wal; chown 0:0 volume/d/member/snap/db";
    let repair = "boltfs repair $data/d; stat -c %u volume/d/member/snap/db";
    assert!(container.sh(&format!("{wrong_owner}; {repair}")).text().ends_with("1234\n"));
    container.sh("boltfs etcd restore $data/d $data/restored").expect_success();

    let Container { process, case } = container;
    drop(process);
    case.sh_ok("mv data host; mv volume data");
    for directory in ["data/d", "data/restored"] {
        let etcd = Etcd::start_existing(&case.join(directory), "one", &peer);
        assert_eq!(etcd.ask(&["get", "/", "--prefix", "--print-value-only"]), "new\ncontainer\n");
    }
}

#[test]
fn a_covered_working_directory_does_not_lead_to_the_covering_file_as_root() {
    needs_root!();
    let case = Case::new();
    case.sh_ok("mkdir data volume; cp db data/db; cp db volume/db");
    let covered = "cd data; mount --bind ../volume ../data; boltfs rm db b/k";
    let refused = case.sh_in_namespace(covered).expect_failure();
    assert!(refused.stderr.contains("a mount covers the current directory"), "{refused}");
    case.sh_ok("cmp db data/db; cmp db volume/db");
}
