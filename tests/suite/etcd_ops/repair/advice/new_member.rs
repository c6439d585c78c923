//! The options and the steps of the commands that write a new `member`.

use std::time::Duration;

use crate::common::environment::new_command;
use crate::common::process::{run, wait_until};
use crate::datadir::cluster::Cluster;
use crate::datadir::nospace::{QUOTA, fill_to_quota};
use crate::etcd::support::data_dirs::DataDirs;

const WAIT_LIMIT: Duration = Duration::from_secs(120);

/// Returns the data directory `d` of a stopped one-member cluster, with the keys `/a` to `/c`.
fn single_member() -> DataDirs {
    DataDirs::stopped_after(&[], |etcd| {
        for key in ["/a", "/b", "/c"] {
            etcd.ask(&["put", key, "x"]);
        }
    })
}

#[test]
fn a_peer_url_is_accepted_if_etcdctl_accepts_it() {
    let dirs = single_member();
    dirs.sh("cp d/member/snap/db db; rm -r d/member/wal");
    let mut accepted = 0;
    for url in [
        "http://127.0.0.1:2380",
        "https://[::1]:2380",
        "unix://localhost:2380",
        "URL",
        "127.0.0.1:2380",
        "localhost:2380",
        "tcp://127.0.0.1:2380",
        "http://127.0.0.1",
        "http://127.0.0.1:2380/",
        "http://127.0.0.1:port",
        "http://::1:2380",
    ] {
        // The restore only writes files, and connects to no URL.
        let restore = format!(
            "snapshot restore db --skip-hash-check --data-dir out --name a \
             --initial-cluster a={url} --initial-advertise-peer-urls {url}"
        );
        let mut etcdctl = new_command("etcdctl");
        let is_valid =
            run(etcdctl.args(restore.split(' ')).current_dir(dirs.case.join("."))).is_success();
        accepted += usize::from(is_valid);
        for command in [
            format!("etcd restore db out --name a --peer-url '{url}'"),
            format!("etcd restore db out --initial-cluster 'a={url}'"),
        ] {
            let output = dirs.case.sh(&format!("rm -rf out; boltfs {command}"));
            assert_eq!(dirs.case.join("out/member").exists(), is_valid, "{command}: {output}");
        }
        for command in ["etcd restore db out", "repair d --output out"] {
            let forced =
                format!("rm -rf out; boltfs {command} --force --name a --peer-url '{url}'");
            let output = dirs.case.sh(&forced);
            assert_eq!(dirs.case.join("out/member").exists(), url != "URL", "{forced}: {output}");
            let has_warned = (output.text() + &output.stderr).contains("is not a peer URL");
            assert_eq!(has_warned, !is_valid && url != "URL", "{forced}: {output}");
        }
        dirs.sh("rm -rf out");
    }
    assert_eq!(accepted, 3);
}

#[test]
fn no_task_on_a_one_member_cluster_has_steps_for_other_members() {
    let dirs = single_member();
    for task in
        ["rm d /a", "rm d /b", "etcd restore d d", "etcd restore d new", "put new /d /dev/null"]
    {
        let report = dirs.case.sh_ok(&format!("boltfs {task}")).stderr;
        assert!(report.contains("start etcd") && !report.contains("member add"), "{report}");
    }
    assert_eq!(dirs.keys_served("new").len(), 2);
}

// Proves K1736.
#[test]
fn a_restored_state_of_one_member_leaves_adding_members_to_the_runbook() {
    let dirs = single_member();
    let members = format!("one={},two=http://127.0.0.1:1", dirs.peer);
    let report = dirs.sh(&format!(
        "cp d/member/snap/db alone.db
         boltfs etcd restore d d --name one --initial-cluster {members} --keep-revisions 2>/dev/null
         boltfs etcd restore alone.db d"
    ));
    assert!(report.contains("on each other member, stop etcd"), "{report}");
    assert!(!report.contains("etcdctl member"), "{report}");
    let (_, rest) = report.split_once("follow \"").expect(&report);
    let (heading, _) = rest.split_once("\" in docs/etcd/runbooks.md").expect(&report);
    let runbook = include_str!("../../../../../docs/etcd/runbooks.md");
    assert!(runbook.contains(&format!("\n## {heading}\n")), "{heading}");
}

/// Returns the arguments of the etcdctl command in `report` that starts with `words`.
#[track_caller]
fn printed_etcdctl<'a>(report: &'a str, words: &str) -> Vec<&'a str> {
    let (_, after_start) = report.split_once(". start etcd").expect(report);
    let mut commands = after_start.lines().filter_map(|line| line.split_once(": etcdctl "));
    let (_, command) = commands.find(|(_, command)| command.starts_with(words)).expect(report);
    command.split(' ').map(|word| if word == "root" { "root:secret" } else { word }).collect()
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_etcdctl_commands_follow_the_start_and_work_with_authentication() {
    let cluster = Cluster::new(&[QUOTA, "--bcrypt-cost=4"]);
    let members = cluster.grow(cluster.start(0));
    members[0].ask(&["user", "add", "root:secret"]);
    members[0].ask(&["user", "grant-role", "root", "root"]);
    fill_to_quota(&members[0]);
    members[0].ask(&["auth", "enable"]);
    drop(members);
    cluster.sh("mv m0 saved");

    for task in ["repair m0 --force-new-cluster", "etcd restore m0 m0", "sequence m0 cluster 7"] {
        let report = cluster.sh(&format!(
            "rm -rf m0; cp -a --sparse=always saved m0
             boltfs {task} || test $? = 1"
        ));
        let etcd = cluster.launch(0);
        let disarm = printed_etcdctl(&report, "alarm disarm");
        wait_until("the alarm is cleared", WAIT_LIMIT, || etcd.ctl(&disarm).is_success());
        let filled_in =
            report.replace("--peer-urls=URL", &format!("--peer-urls={}", cluster.peers[1]));
        etcd.ask(&printed_etcdctl(&filled_in, "member add"));
    }
}
