//! The options and the steps of the commands that write a new `member`.

use crate::common::environment::new_command;
use crate::common::process::run;
use crate::etcd::support::data_dirs::DataDirs;

/// Returns the data directory `d` of a stopped one-member cluster, with the keys `/a` to `/c`.
fn single_member() -> DataDirs {
    DataDirs::stopped_after(&[], |etcd| {
        for key in ["/a", "/b", "/c"] {
            etcd.ask(&["put", key, "x"]);
        }
    })
}

// Proves K400.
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
            format!("repair d --output out --force --name a --peer-url '{url}'"),
        ] {
            let output = dirs.case.sh(&format!("rm -rf out; boltfs {command}"));
            assert_eq!(dirs.case.join("out/member").exists(), is_valid, "{command}: {output}");
        }
        dirs.sh("rm -rf out");
    }
    assert_eq!(accepted, 3);
}

// Proves K330.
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
