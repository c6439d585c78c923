//! `boltfs snapshot` of an etcd that clients write to: each copy is one state that etcd committed.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use crate::common::case::{Case, signal};
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::{KillOnDrop, WAIT_LIMIT, run, wait_until};
use crate::common::read::read_all;
use crate::common::steps::stopped_at;
use crate::common::tier::scaled;
use crate::common::{Etcd, Node, Oracle, TempDir};

/// Starts clients that write to `etcd` until the result is dropped.
fn start_clients(etcd: &Etcd) -> KillOnDrop {
    let address = etcd.client().trim_start_matches("http://");
    let python = new_command("python3")
        .args(["-c", include_str!("live_snapshot_clients.py"), address])
        .spawn();
    KillOnDrop(python.expect("python3 runs"))
}

/// Returns the last revision of a copy, which must have all revisions before it.
#[track_caller]
fn verified_revision(copy: &Path) -> u64 {
    Oracle::shared().assert_sound(copy);
    let tree = read_all(copy);
    let Some(Node::Bucket(records)) = tree.nodes.get(&b"key"[..]) else {
        panic!("the bucket `key` is missing");
    };
    let main = |key: &Vec<u8>| u64::from_be_bytes(key[..8].try_into().expect("8 bytes"));
    let revisions: Vec<u64> = records.nodes.keys().map(main).collect();
    // A new etcd is at revision 1, without a record.
    let last = revisions.last().copied().unwrap_or(1);
    assert!(revisions.into_iter().eq(2..=last), "a revision is missing");
    last
}

// Proves R6.
#[test]
fn each_copy_of_a_busy_etcd_is_one_state() {
    let directory = TempDir::new("live-etcd");
    let copy = directory.join("copy");
    // etcd commits after every write, instead of ten times a second.
    let often = ["--backend-batch-limit=1", "--backend-batch-interval=1ms"];
    let etcd = Etcd::start_new_with(&directory.join("data"), "busy", &often);
    let _clients = start_clients(&etcd);
    let mut last = 0;
    for round in 0..3 * scaled(4) {
        let mut command = new_command(BOLTFS);
        command.arg("snapshot").arg(etcd.database()).arg(&copy);
        let is_frozen = round % 3 == 2;
        command.args(["--wait", "300"]);
        let expected = if is_frozen {
            command.arg("--freeze");
            "and has resumed"
        } else {
            " is transaction "
        };
        let output = run(&mut command).expect_success();
        assert!(output.stderr.contains(expected), "{output}");
        let now = verified_revision(&copy);
        assert!(now >= last, "{now} after {last}");
        fs::remove_file(&copy).unwrap();
        last = now;
    }
    // `--freeze` has not left etcd stopped.
    wait_until("etcd takes writes again", WAIT_LIMIT, || {
        run(new_command(BOLTFS)
            .args(["snapshot", "--wait", "300"])
            .arg(etcd.database())
            .arg(&copy))
        .expect_success();
        let now = verified_revision(&copy);
        fs::remove_file(&copy).unwrap();
        now > last
    });
}

/// strace stops boltfs when it has opened the database and begins the copy.
// Proves R6.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_copy_starts_again_after_a_defragmentation() {
    let case = Case::with(|_| {});
    let etcd = Etcd::start_new(&case.join("d"), "one");
    for (round, command) in ["snapshot d copy", "compact --snapshot d copy"].iter().enumerate() {
        case.sh_ok("rm -f copy");
        let arguments = format!("{command} --ignore-wal --wait 300");
        let (running, stopped) = stopped_at(&case, "ftruncate", 1, &arguments);
        assert!(stopped.is_some(), "{command}");
        // The second defragmentation commits the key, which the first file lacks.
        for request in [&["defrag"][..], &["put", "round", &round.to_string()], &["defrag"]] {
            etcd.ask(request);
        }
        running.signal_group("CONT");
        let (status, message) = running.end();
        assert_eq!(status, 0, "{message}");
        assert_eq!(verified_revision(&case.join("copy")), 2 + round as u64);
    }
}

/// Fills the 64 MB of a WAL segment quickly.
const LARGE_PUTS: &str =
    "while kill -0 $PPID; do head -c 1000000 /dev/zero | tr '\\0' x | etcdctl put large; done";

// Proves R7.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_wal_that_grows_and_rotates_is_not_damage() {
    let directory = TempDir::new("live-wal");
    let data = directory.join("data");
    let etcd = Etcd::start_new_with(&data, "busy", &["--snapshot-count=20"]);
    etcd.ask(&["put", "first", "1"]);
    let _clients = start_clients(&etcd);
    let mut large = new_command("bash");
    large.args(["-c", LARGE_PUTS]).env("ETCDCTL_API", "3").env("ETCDCTL_ENDPOINTS", etcd.client());
    let mut large = Some(KillOnDrop(large.stdout(Stdio::null()).spawn().unwrap()));

    let read = |arguments: &[&str]| {
        let (command, rest) = arguments.split_first().unwrap();
        let mut boltfs = new_command(BOLTFS);
        boltfs.args(command.split(' ')).arg(&data).args(["--snapshot", "--wait", "300"]).args(rest);
        let output = run(&mut boltfs).expect_success();
        assert!(!output.stderr.contains("damaged"), "{output}");
        output.text()
    };
    let has_rotated = || {
        let names =
            fs::read_dir(data.join("member/wal")).unwrap().map(|it| it.unwrap().file_name());
        names.filter(|name| name.to_string_lossy().ends_with(".wal")).count() > 1
    };
    let mut rounds_since_rotation = 0;
    for round in 0.. {
        // A write that etcd has acknowledged is in the WAL, if not yet in the database.
        etcd.ask(&["put", "round", &round.to_string()]);
        assert_eq!(read(&["etcd get", "round"]).trim(), round.to_string());
        for command in ["check", "etcd status", "etcd du"] {
            read(&[command]);
        }
        read(&["etcd log", "first"]);
        if has_rotated() {
            drop(large.take());
            rounds_since_rotation += 1;
        }
        if rounds_since_rotation == 2 {
            break;
        }
    }
}

// Proves R7.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_running_etcd_whose_wal_is_elsewhere_or_deleted_is_not_sent_to_repair() {
    let directory = TempDir::new("live-wal-dir");
    let flag = format!("--wal-dir={}", directory.join("wal").display());
    let etcd = Etcd::start_new_with(&directory.join("d"), "one", &[&flag]);
    etcd.ask(&["put", "a", "1"]);
    let boltfs =
        |line: &str| run(new_command(BOLTFS).args(line.split(' ')).current_dir(directory.path()));

    boltfs("check d --snapshot --wal-dir wal").expect_success();
    let compared = boltfs("check d d --snapshot --wal-dir wal");
    assert_eq!(compared.code(), Some(2), "{compared}");
    assert!(compared.stderr.ends_with("boltfs check d --wal-dir wal --snapshot\n"), "{compared}");
    let without_option = boltfs("check d --snapshot");
    assert_eq!(without_option.code(), Some(2), "{without_option}");
    assert!(without_option.stderr.contains("give boltfs the same option"), "{without_option}");

    // A paused etcd cannot notice the deletion and exit.
    signal("STOP", &etcd.pid().to_string());
    fs::remove_file(directory.join("wal/0000000000000000-0000000000000000.wal")).unwrap();
    for command in ["snapshot d out", "etcd status d --snapshot", "check d --snapshot"] {
        let output = boltfs(&format!("{command} --wal-dir wal"));
        assert!(output.stderr.contains("do NOT stop or restart etcd"), "{output}");
    }
    etcd.kill();
}
