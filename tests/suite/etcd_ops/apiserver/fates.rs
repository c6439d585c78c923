//! Edits after which Kubernetes may erase a volume. The real controllers judge them: they must erase
//! the storage after each edit that boltfs refuses, and keep it after a restore. They also judge the
//! advice for a terminating namespace.

use std::{fs, thread};

use super::server::{ApiServer, start_new};
use super::undelete::{ControllerManager, await_field};
use crate::common::case::Case;
use crate::common::process::{WAIT_LIMIT, wait_until};
use crate::common::{Etcd, TempDir};

const FUNCTIONS: &str = include_str!("fates.sh");

/// What the controllers do with the storage after an edit.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Storage {
    Kept,
    Erased,
    /// The claim belongs to a Pod, and the user has chosen that it ends with that Pod.
    EndsWithPod,
}

struct Operation {
    name: &'static str,
    /// The commands that create the objects in a running cluster.
    set_up: &'static str,
    /// The commands that edit the files of the objects.
    edit: &'static str,
    storage: Storage,
}

const OPERATIONS: [Operation; 9] = [
    Operation {
        name: "claim",
        set_up: "disk Delete",
        edit: "rm persistentvolumeclaims/$n/data",
        storage: Storage::Erased,
    },
    Operation {
        name: "retained-claim",
        set_up: "disk Delete",
        edit: "rm persistentvolumeclaims/$n/data
               sed -i 's/Policy: Delete/Policy: Retain/' persistentvolumes/$n",
        storage: Storage::Kept,
    },
    Operation {
        name: "indirect-owner",
        set_up: r#"cm a; cm b "$(owners cm/a)"; disk Delete "$(owners cm/b)""#,
        edit: "rm configmaps/$n/a",
        storage: Storage::Erased,
    },
    Operation {
        name: "one-of-two-owners",
        set_up: r#"cm a; cm b; disk Delete "$(owners cm/a cm/b)""#,
        edit: "rm configmaps/$n/a",
        storage: Storage::Kept,
    },
    Operation {
        name: "renamed-owner",
        set_up: r#"cm a; disk Delete "$(owners cm/a)""#,
        edit: "rename configmaps a b",
        storage: Storage::Erased,
    },
    Operation {
        name: "renamed-claim",
        set_up: "disk Delete",
        edit: "rename persistentvolumeclaims data b
               sed -i 's/ name: data/ name: b/' persistentvolumes/$n",
        storage: Storage::Kept,
    },
    Operation {
        name: "stuck-claim",
        set_up: r#"disk Delete "$held"; k delete pvc data --wait=false"#,
        edit: "remove_finalizers persistentvolumeclaims/$n/data",
        storage: Storage::Erased,
    },
    Operation {
        name: "stuck-owner",
        set_up: r#"cm a "$held"; disk Delete "$(owners cm/a)"; k delete cm a --wait=false"#,
        edit: "remove_finalizers configmaps/$n/a",
        storage: Storage::Erased,
    },
    Operation {
        name: "namespace-key",
        set_up: "disk Delete",
        edit: "rm namespaces/$n",
        storage: Storage::Kept,
    },
];

/// These need Kubernetes 1.27.
const ON_STATEFUL_SETS: [Operation; 3] = [
    Operation {
        name: "when-deleted",
        set_up: "stateful_set whenDeleted
                 await pvc/data-db-0 'metadata.ownerReferences[0].kind' StatefulSet",
        edit: "rm statefulsets/$n/db pods/$n/db-0",
        storage: Storage::Erased,
    },
    Operation {
        name: "when-scaled",
        set_up: "stateful_set whenScaled",
        edit: "rm statefulsets/$n/db pods/$n/db-0",
        storage: Storage::Kept,
    },
    Operation {
        name: "scaled-down",
        set_up: "stateful_set whenScaled; k scale sts db --replicas=0
                 await pvc/data-db-0 'metadata.ownerReferences[0].kind' Pod",
        edit: "rm pods/$n/db-0",
        storage: Storage::EndsWithPod,
    },
];

// Proves K1611, K1720.
#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn the_controllers_erase_what_is_refused_and_nothing_that_a_restore_protects() {
    let dir = TempDir::new("apiserver-fates");
    // kube-controller-manager erases a hostPath volume only below /tmp.
    let storage = tempfile::tempdir_in("/tmp").unwrap();
    let case = Case::with(|_| {});
    let functions = format!("STORAGE={}\n{FUNCTIONS}", storage.path().display());
    fs::write(case.join("functions"), &functions).unwrap();

    let server = ApiServer::start(Etcd::start_new(&dir.join("etcd"), "one"), &dir.join("before"));
    let controllers = ControllerManager::start(&server, &dir.join("before"));
    let mut operations = Vec::from_iter(&OPERATIONS);
    if server.minor >= 27 {
        operations.extend(&ON_STATEFUL_SETS);
    }
    // An older garbage collector notices an owner's new name only if it sees the dependent first
    // (Kubernetes issue 65200), so it erases that storage by chance.
    if server.minor < 20 {
        operations.retain(|operation| operation.name != "renamed-owner");
    }
    // Most of the time of a set-up is spent waiting for a controller.
    thread::scope(|scope| {
        for Operation { name, set_up, .. } in &operations {
            let script = format!("{functions}\nn={name}; kubectl create namespace $n; {set_up}");
            let (server, dir) = (&server, dir.path());
            scope.spawn(move || server.bash(dir, &script).expect_success());
        }
    });
    let peer = server.etcd.peer().to_owned();
    drop(controllers);
    server.save_and_stop(&case.join("db"));

    for operation in &operations {
        commit_with_the_least_consent(&case, operation);
    }
    let restore = format!("boltfs etcd restore db d --name one --peer-url {peer}");
    let report = case.sh_ok(&restore).stderr;

    let etcd = Etcd::start_existing(&case.join("d"), "one", &peer);
    let server = ApiServer::start(etcd, &dir.join("after"));
    let _controllers = ControllerManager::start(&server, &dir.join("after"));
    let names_with = |storage| {
        operations.iter().filter(move |it| it.storage == storage).map(|operation| operation.name)
    };
    let has_data = |volume: &str| fs::exists(storage.path().join(volume).join("data")).unwrap();
    for name in names_with(Storage::Erased) {
        let script = format!("{functions}\nn={name}; await pv/$n status.phase Released");
        server.bash(dir.path(), &script).expect_success();
    }
    wait_until("the volume of the Pod is erased", WAIT_LIMIT, || {
        !names_with(Storage::EndsWithPod).any(has_data)
    });
    assert!(names_with(Storage::Erased).all(has_data), "{report}");

    let revert = report.lines().find_map(|line| Some(&line[line.find("kubectl patch")?..]));
    server.bash(dir.path(), revert.expect(&report)).expect_success();
    wait_until("the storage is erased", WAIT_LIMIT, || !names_with(Storage::Erased).any(has_data));
    for name in names_with(Storage::Kept) {
        assert!(has_data(name) && !report.contains(&format!("volume {name},")), "{name}: {report}");
    }
}

/// Commits the edit to `db`. A mount and an export must both refuse it if it erases the storage.
fn commit_with_the_least_consent(case: &Case, operation: &Operation) {
    let Operation { name, edit, storage, .. } = operation;
    fs::write(case.join("edit"), format!("source functions; n={name}; cd $1/registry\n{edit}"))
        .unwrap();
    let mount =
        |options| case.sh(&format!("mkdir -p m; boltfs {options} db m -- bash edit m/.etcd"));
    let apply = case
        .sh("rm -rf files; cp db copy; boltfs export --etcd copy files; bash edit files
         boltfs apply files");
    let commit = mount("");
    for output in [apply, commit] {
        if *storage == Storage::Erased {
            let output = output.expect_failure();
            let words = [&format!("storage of /registry/persistentvolumes/{name},"), "Retain"];
            assert!(words.iter().all(|word| output.stderr.contains(word)), "{output}");
        } else {
            output.expect_success();
        }
    }
    if *storage == Storage::Erased {
        mount("--force").expect_success();
    }
}

#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn a_terminating_namespace_is_usable_again_after_the_advised_edit() {
    let dir = TempDir::new("apiserver-terminating");
    let case = Case::with(|_| {});
    // Without controllers, the namespace stays in the phase Terminating.
    let server = start_new(&dir, "before");
    server.ask(&["create", "namespace", "shop"]);
    server.ask(&["-n", "shop", "create", "configmap", "old"]);
    server.ask(&["delete", "namespace", "shop", "--wait=false"]);
    let peer = server.etcd.peer().to_owned();
    server.save_and_stop(&case.join("db"));

    fs::write(case.join("new"), "apiVersion: v1\nkind: ConfigMap\ndata: {a: b}\n").unwrap();
    let put = "boltfs put db .etcd/registry/configmaps/shop/new new";
    let refusal = case.sh(put).expect_failure().stderr;
    for step in ["remove metadata.deletionTimestamp from", "status.phase Active"] {
        assert!(refusal.contains(step), "{refusal}");
    }
    case.sh_ok(&format!(
        "boltfs cat db .etcd/registry/namespaces/shop |
             sed '/^  deletionTimestamp:/d; s/phase: Terminating/phase: Active/' >namespace
         boltfs put db .etcd/registry/namespaces/shop namespace
         {put}
         boltfs etcd restore db d --name one --peer-url {peer}"
    ));

    let etcd = Etcd::start_existing(&case.join("d"), "one", &peer);
    let server = ApiServer::start(etcd, &dir.join("after"));
    let _controllers = ControllerManager::start(&server, &dir.join("after"));
    // The controllers create this account only in an active namespace.
    await_field(&server, "serviceaccounts", "metadata.name", "default");
    server.ask(&["-n", "shop", "create", "configmap", "online"]);
    await_field(&server, "configmaps", "metadata.name", "new old online");
}
