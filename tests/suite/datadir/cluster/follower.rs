//! A follower that has received a snapshot keeps its old, deleted database open for a while.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::json;

use super::{Cluster, WAIT_LIMIT, run_under_load};
use crate::common::case::signal;
use crate::common::process::wait_until;
use crate::etcd::support::assert_contains;
use crate::etcd::support::gateway::{Gateway, text};

/// More than the 5,000 entries that a leader keeps for slow followers.
const MISSED_ENTRIES: usize = 5_500;

// Proves K52.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_old_database_of_a_follower_is_not_a_lost_one() {
    let cluster = Cluster::new(&["--snapshot-count=200", "--unsafe-no-fsync", "--pre-vote"]);
    let members = cluster.grow(cluster.start(0));
    let is_leader = |n: usize| {
        let status = Gateway::new(&members[n]).call("maintenance/status", &json!({}));
        status.unwrap().is_some_and(|it| it["leader"] == it["header"]["member_id"])
    };
    let n = if is_leader(2) { 1 } else { 2 };
    let (gateway, follower) = (Gateway::new(&members[0]), &members[n]);
    let put = |key: &str, value: &[u8]| {
        let request = json!({"key": text(key), "value": text(value)});
        wait_until("a put succeeds", WAIT_LIMIT, || {
            gateway.call("kv/put", &request).unwrap().is_some()
        });
    };
    for _ in 0..30 {
        put("large", &vec![b'x'; 1_000_000]);
    }
    Gateway::new(follower).wait_for_revision(31);

    // A download that nobody reads keeps a transaction on the old database open.
    let mut download = TcpStream::connect(follower.client().trim_start_matches("http://")).unwrap();
    let request = "POST /v3/maintenance/snapshot HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}";
    download.write_all(request.as_bytes()).unwrap();
    download.read_exact(&mut [0; 1000]).unwrap();

    let pid = follower.pid().to_string();
    signal("STOP", &pid);
    // These fill the socket and the leader's window, so that no later entry is under way.
    for _ in 0..10 {
        put("large", &vec![b'y'; 1_000_000]);
    }
    run_under_load(&gateway, 2 * MISSED_ENTRIES, || {});
    put("last", b"written");
    signal("CONT", &pid);
    let open_databases = || cluster.sh(&format!("ls -l /proc/{pid}/fd | grep snap/db || true"));
    wait_until("the follower has both databases open", WAIT_LIMIT, || {
        let open = open_databases();
        open.contains("db (deleted)") && open.contains("snap/db\n")
    });
    wait_until("the follower has caught up", WAIT_LIMIT, || {
        follower.ctl(&["get", "last"]).text().contains("written")
    });

    let report = cluster.sh(&format!("boltfs snapshot m{n} copy; not 2 boltfs check m{n}"));
    assert!(!report.contains("deleted"), "{report}");
    assert_eq!(cluster.sh("boltfs etcd get copy last").trim(), "written");
    assert_contains(&open_databases(), "db (deleted)");

    // Now both are deleted, and the advice saves the newer one, whichever was written last.
    cluster
        .sh(&format!("find /proc/{pid}/fd -lname '*/db (deleted)' -exec touch -d tomorrow {{}} +"));
    let report = cluster.sh(&format!("rm m{n}/member/snap/db; not 2 boltfs check m{n}"));
    let advice = &report[report.find("kill -STOP").expect("a rescue is advised")..];
    cluster.sh(advice.lines().next().unwrap());
    let saved = format!("boltfs etcd get m{n} last --wait 120 2>said || {{ cat said; false; }}");
    assert_eq!(cluster.sh(&saved).trim(), "written");
}
