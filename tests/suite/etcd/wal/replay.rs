//! boltfs replays a WAL to the same state as etcd does.

use crate::common::mount::boltfs;
use crate::common::rng::seeded;
use crate::common::{Etcd, TempDir};
use crate::etcd::support::cluster_state::ClusterState;
use crate::etcd::support::data_dirs::{RARE_COMMITS, copy_directory};
use crate::etcd::support::gateway::Gateway;
use crate::etcd::support::traffic::{Random, Writers};

// Proves K18.
#[test]
fn replay_of_random_requests_matches_etcd() {
    seeded(0xaeeb_0296_16d7, 2, |_, rng| {
        let dir = TempDir::new("etcd-wal-requests");
        let etcd = Etcd::start_new_with(&dir.join("data"), "one", RARE_COMMITS);
        Random::new(Gateway::new(&etcd), rng).send(700).expect("etcd answers");
        kill_and_compare(&dir, etcd);
    });
}

// Proves K18, K31.
#[test]
#[ignore = "slow: scripts/test --all"]
fn no_confirmed_write_is_missing_after_a_kill() {
    seeded(0x52b3_1bef_591c, 1, |seed, _| {
        let dir = TempDir::new("etcd-wal-load");
        let etcd = Etcd::start_new(&dir.join("data"), "one");
        let gateway = Gateway::new(&etcd);
        let writers = Writers::start(&gateway, 4, seed);
        gateway.wait_for_revision(1000);
        let state = kill_and_compare(&dir, etcd);
        let last = writers
            .join()
            .into_iter()
            .map(|write| write.revision)
            .max()
            .expect("writes were confirmed");
        assert!(last > 100 && state.revision >= last, "{last}, {}", state.revision);
    });
}

/// Kills etcd. Checks that etcd's own replay of the directory and `boltfs etcd restore --wal` give
/// the same state, and returns that state.
#[track_caller]
fn kill_and_compare(dir: &TempDir, etcd: Etcd) -> ClusterState {
    let data = etcd.data.clone();
    let peer = etcd.peer().to_owned();
    etcd.kill();
    let copy = dir.join("copy");
    copy_directory(&data, &copy);
    let expected = {
        let etcd = Etcd::start_existing(&copy, "one", &peer);
        ClusterState::of(&etcd)
    };
    let restored = dir.join("restored");
    boltfs()
        .args(&["etcd", "restore", "--keep-revisions"])
        .arg(data.join("member/snap/db"))
        .arg(&restored)
        .arg("--wal")
        .arg(&data)
        .run()
        .expect_success();
    let found = ClusterState::of(&Etcd::start_existing(&restored, "one", &peer));
    assert_eq!(found, expected);
    found
}
