//! A rescue copy and the output of a repair take the path of the old data directory.

use crate::common::Etcd;
use crate::common::case::RELEASE_OTHER_MOUNTS;
use crate::common::etcd::{QUICK_ELECTION, server_through};
use crate::common::process::{free_url, needs_root};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::gateway::Gateway;
use crate::etcd::support::grown::grown_cluster;
use crate::etcd_ops::repair::damage::MemberFiles;
use crate::etcd_ops::repair::{assert_exact, fill, printed_after, put, read_keys};

const LINK_STEP: &str = "put a link to ";

/// Starts etcd as kubeadm does: in a mount namespace in which `host` is empty, and `volume` is the
/// directory to which the path `host/d` leads.
fn start_in_container(dirs: &DataDirs, flags: &[&str]) -> Etcd {
    let script = format!(
        r#"{RELEASE_OTHER_MOUNTS}; mkdir -p volume; mount --bind "$(realpath host/d)" volume
           mount -t tmpfs none host; exec etcd "$@""#
    );
    let mut command = server_through("unshare");
    command.current_dir(dirs.case.dir());
    command.args(["-m", "--propagation", "slave", "sh", "-ec", &script, "sh"]);
    let cluster = format!("--initial-cluster=one={}", dirs.peer);
    let listen = format!("--listen-peer-urls={}", free_url());
    let flags = [&QUICK_ELECTION, &[&*cluster, &*listen], flags].concat();
    let etcd = Etcd::launch_as(command, &dirs.case.join("volume"), "one", &dirs.peer, &flags);
    etcd.wait_until_healthy();
    etcd
}

/// Returns the rest of the line of `report` between `before` and `after`.
fn between<'a>(report: &'a str, before: &str, after: &str) -> Option<&'a str> {
    report.lines().find_map(|line| Some(line.split_once(before)?.1.split_once(after)?.0))
}

/// Takes the steps of `report` that give a new directory the path `host/d`.
fn take_steps(dirs: &DataDirs, report: &str) {
    let mut target = between(report, LINK_STEP, " at that path").expect(report).to_owned();
    if let Some(inner) = between(report, "first move ", " out of ") {
        assert!(report.find("first move ") < report.find(LINK_STEP), "{report}");
        dirs.sh(&format!("mv -T {inner} host/outside"));
        "$PWD/host/outside".clone_into(&mut target);
    }
    // A relative target would lead elsewhere from `host`.
    dirs.sh(&format!("mv -T host/d host/failing; ln -sT {target} host/d"));
}

// Proves K1003.
#[test]
#[ignore = "slow: scripts/test --all"]
fn etcd_in_a_container_serves_the_new_directory_after_the_printed_steps_as_root() {
    needs_root!();
    let dirs = DataDirs::new();
    dirs.sh("mkdir -p host/d");
    let wal_flag = format!("--wal-dir={}", dirs.case.join("wal").display());
    let etcd = start_in_container(&dirs, &[&wal_flag]);
    fill(&Gateway::new(&etcd), 0..5);
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.stop();
    dirs.sh("mkdir saved; mv host wal saved");

    for new in ["host/new", "host/d/new"] {
        for command in
            [format!("snapshot --rescue host/d {new}"), format!("repair host/d --output {new}")]
        {
            dirs.sh("rm -rf host wal; cp -a --sparse=always saved/* .");
            if command.starts_with("repair") {
                MemberFiles(dirs.case.join("host/d")).zero_meta_pages();
            }
            let report = dirs.sh(&format!("boltfs {command} --wal-dir wal"));
            assert!(!report.contains("--data-dir"), "{report}");
            take_steps(&dirs, &report);
            let keeps_flag = !report.contains("--wal-dir, remove that flag");
            let etcd = start_in_container(&dirs, &Vec::from_iter(keeps_flag.then_some(&*wal_flag)));
            assert_exact(&truth, &read_keys(&Gateway::new(&etcd)));
            put(&Gateway::new(&etcd), "/written", "x");
        }
    }
}

// Proves K1003.
#[test]
fn the_output_for_k3s_gets_its_files_before_the_old_directory_is_moved() {
    let case = grown_cluster("2-voter");
    let repair = "rm -rf new; not boltfs repair m0 --force-new-cluster --output new 2>&1";
    assert!(!case.sh_ok(repair).text().contains("`config`"));

    case.sh_ok("echo m0 >m0/name; echo flags >m0/config; touch m0/tombstone");
    let report = case.sh_ok(repair).text();
    let (before_link, _) = report.split_once(LINK_STEP).expect(&report);
    case.sh_ok(printed_after(before_link, "/new"));
    case.sh_ok("cmp m0/name new/name; cmp m0/config new/config; test ! -e new/tombstone");
    assert!(!report.contains("tombstone"), "{report}");
}

#[test]
fn an_output_at_the_old_path_is_not_moved() {
    let case = grown_cluster("2-voter");
    let repair = "not boltfs repair m0/member.bak --force-new-cluster --output m0 2>&1";
    let report = case.sh_ok(&format!("mv m0/member m0/member.bak; {repair}")).text();
    assert_contains(&report, "start etcd with its usual flags");
    assert!(!report.contains(LINK_STEP) && !report.contains("first move"), "{report}");
}

#[test]
fn etcd_serves_a_restore_into_a_new_directory_after_the_printed_step() {
    let dirs = DataDirs::stopped_after(&[], |etcd| fill(&Gateway::new(etcd), 0..5));
    let truth = dirs.keys_served("d").len();
    dirs.sh("cp -a --sparse=always d backup; rm -r d/member");

    assert_contains(&dirs.sh("boltfs etcd restore backup new"), " at its path");
    // A user repeats the restore to add an option, and reads only the second report.
    let report = dirs.sh("boltfs etcd restore backup new");
    let new = between(&report, "away, and put ", " at its path").expect(&report);
    assert!(report.find(" at its path") < report.find("start etcd"), "{report}");
    dirs.sh(&format!("mv -T d d.away; mv -T {new} d"));
    assert_eq!(dirs.keys_served("d").len(), truth);

    dirs.start("d").stop();
    for _ in 0..2 {
        assert!(!dirs.sh("boltfs etcd restore backup d").contains(" at its path"));
    }
}
