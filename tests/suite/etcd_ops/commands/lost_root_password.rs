//! The recipe for a cluster whose root password is lost.

use super::status_and_get::run_etcd_command;
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::run;
use crate::common::{Etcd, TempDir};
use crate::etcd::support::keys::start_restored;

#[test]
fn removing_auth_enabled_unlocks_a_cluster_without_its_root_password() {
    let dir = TempDir::new("etcd-locked-out");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    etcd.ask(&["put", "/app", "1"]);
    etcd.ask(&["user", "add", "root:forgotten"]);
    etcd.ask(&["auth", "enable"]);
    etcd.ctl(&["get", "/app"]).expect_failure();
    let file = dir.join("db");
    let database = etcd.database();
    etcd.kill();
    std::fs::copy(database, &file).unwrap();
    let report = run_etcd_command(&["status"], &file).expect_success().text();
    assert!(report.contains("auth              on: clients must authenticate"), "{report}");

    run(new_command(BOLTFS).arg(&file).args([
        "--",
        "sh",
        "-c",
        "rm \"$BOLTFS_MOUNT\"/auth/authEnabled",
    ]))
    .expect_success();

    let etcd = start_restored(&dir, "restored", &file);
    assert_eq!(etcd.ask(&["get", "/app", "--print-value-only"]), "1\n");
    // The users are still there, and get new passwords.
    etcd.ask(&["user", "delete", "root"]);
    etcd.ask(&["user", "add", "root:new"]);
    etcd.ask(&["user", "grant-role", "root", "root"]);
    etcd.ask(&["auth", "enable"]);
    etcd.ctl(&["get", "/app"]).expect_failure();
    let again = ["--user", "root:new", "get", "/app", "--print-value-only"];
    assert_eq!(etcd.ask(&again), "1\n");
}
