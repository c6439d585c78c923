//! A real kube-apiserver on a data directory that `boltfs repair` has rebuilt.

use serde_json::json;

use super::server::{ApiServer, await_widgets, start_new};
use super::{OBJECTS, adapt_to_server, all_objects, served_resources};
use crate::common::mount::boltfs;
use crate::common::{Etcd, TempDir};
use crate::etcd::support::gateway::{Gateway, number};
use crate::etcd::wal::history::purge_wal_before;
use crate::etcd_ops::repair::damage::{MemberFiles, remove};

/// The WAL has a gap and both meta pages are lost, so the keys must come from the pages.
#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn every_object_of_a_repaired_directory_is_served() {
    let dir = TempDir::new("apiserver-repaired");
    let server = start_new(&dir, "before");
    let objects = adapt_to_server(&served_resources(&server), OBJECTS);
    server.kubectl_with_manifests(&["create"], &objects).expect_success();
    await_widgets(&server);
    let patch = |server: &ApiServer, value: &str| {
        let patch = format!("{{\"data\":{{\"a\":\"{value}\"}}}}");
        server.ask(&["-n", "shop", "patch", "configmap", "app", "-p", &patch]);
    };
    patch(&server, "before");
    server.ask(&["-n", "shop", "delete", "secret", "leaked"]);
    let expected = all_objects(&server);
    let data = server.etcd.data.clone();
    let peer = server.etcd.peer().to_owned();
    server.save_and_stop(&dir.join("unused.snapshot"));

    let files = MemberFiles(data.clone());
    files.corrupt_record("/registry/namespaces/shop");
    files.zero_meta_pages();
    let log = Etcd::launch(&data, "one", &peer, &[]).wait_for_exit();
    assert!(log.contains("invalid database"), "{log}");
    let path = data.to_str().expect("a UTF-8 path");
    let run = |arguments: &[&str]| boltfs().args(arguments).run();
    let check = run(&["check", path]).expect_failure();
    assert!(check.text().contains("invalid database"), "{check}");
    let repair = run(&["repair", path]);
    assert!(run(&["check", path]).is_success(), "{repair}");

    let etcd = Etcd::start_existing(&data, "one", &peer);
    let server = ApiServer::start(etcd, &dir.join("after"));
    await_widgets(&server);
    let served = all_objects(&server);
    for (path, object) in &expected {
        assert_eq!(served.get(path), Some(object), "{path}\n{repair}");
    }
    assert_eq!(served.len(), expected.len(), "{repair}");
    patch(&server, "after");
    let app = server.object("/api/v1/namespaces/shop/configmaps/app");
    assert_eq!(app["data"]["a"], "after");
    server.ask(&["-n", "shop", "create", "configmap", "new"]);
    server.ask(&["-n", "shop", "delete", "secret", "db-password"]);
}

/// The deletion of a NodePort Service gives the bitmap of ports the value that the backup has.
#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn a_released_node_port_does_not_make_an_older_backup_the_newer_state() {
    let dir = TempDir::new("apiserver-node-port");
    let server = start_new(&dir, "before");
    let use_node_port = || {
        server.ask(&["create", "service", "nodeport", "web", "--tcp=80"]);
        server.ask(&["delete", "service", "web"]);
    };
    use_node_port();
    let backup = dir.join("nightly.db");
    let backup = backup.to_str().expect("a UTF-8 path");
    server.etcd.ask(&["snapshot", "save", backup]);
    server.ask(&["create", "configmap", "purged"]);
    let status = Gateway::new(&server.etcd).call("maintenance/status", &json!({}));
    let last_purged = number(&status.unwrap().unwrap()["raftIndex"]).unsigned_abs();
    let names = ["first", "second", "third"];
    for name in names {
        server.ask(&["create", "configmap", name]);
    }
    use_node_port();
    let data = server.etcd.data.clone();
    let peer = server.etcd.peer().to_owned();
    server.save_and_stop(&dir.join("unused.snapshot"));

    purge_wal_before(&data, last_purged + 1);
    remove(&MemberFiles(data.clone()).db());
    let path = data.to_str().expect("a UTF-8 path");
    let repair = boltfs().args(&["repair", path, "--from", backup]).run().expect_failure();
    assert!(repair.text().contains("Repaired"), "{repair}");

    let server = ApiServer::start(Etcd::start_existing(&data, "one", &peer), &dir.join("after"));
    for name in names {
        assert!(server.kubectl(&["get", "configmap", name]).is_success(), "{name}\n{repair}");
    }
    server.ask(&["create", "service", "nodeport", "web", "--tcp=80"]);
}
