//! Edits of `.etcd/` in a mount: a real etcd serves them, and all other keys are unchanged.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use boltfs::etcd::mvcc::index::Index;
use boltfs::k8s::display::{ObjectForm, ShownValue};

use crate::common::case::Running;
use crate::common::environment::new_command;
use crate::common::mount::boltfs;
use crate::common::process::run;
use crate::common::{Mount, TempDir};
use crate::etcd::support::keys::{live_values, open, unpack};

fn yaml(value: &[u8]) -> String {
    match ShownValue::of(value, ObjectForm::Yaml) {
        ShownValue::Object(text) => String::from_utf8(text).unwrap(),
        ShownValue::AsStored => panic!("not shown as an object"),
    }
}

/// Unpacks and mounts a snapshot of a real cluster.
fn mount_cluster(dir: &TempDir) -> (PathBuf, Mount) {
    let file = unpack("k136.snap.db", dir);
    let mount = Mount::new(&file, &[]);
    (file, mount)
}

pub const CONFIG: &str = "/registry/configmaps/default/cm-1";

// Proves K9.
#[test]
fn objects_are_edited_with_ordinary_tools() {
    let dir = TempDir::new("etcd-mount-tools");
    let (file, mount) = mount_cluster(&dir);
    let mut expected = live_values(&file);
    // Saving a file without a change is no edit.
    mount.sh("cd .etcd/registry/configmaps/default
         ex -sc x immutable
         touch immutable");
    mount.sh("sed -i s/10.0.0.99/10.0.0.11/ .etcd/registry/configmaps/default/cm-1");
    mount.sh("rm -r .etcd/registry/validatingwebhookconfigurations");
    mount.sh("cd .etcd/registry/configmaps
         mkdir shop
         sed 's/default/shop/' default/cm-1 > shop/cm-1");
    mount.sh("mv .etcd/registry/configmaps/default/immutable .etcd/registry/configmaps/shop/");
    let pending = mount.sh("cat .boltfs/pending");
    assert_eq!(pending.lines().count(), 5, "{pending}");
    // The moved object still names its old namespace.
    let report = mount.umount_with(&["--force"]).expect_success().stderr;
    assert!(report.contains("etcd keys: 2 added, 1 changed, 2 deleted"), "{report}");

    let found = live_values(&file);
    let config = yaml(&found[CONFIG]);
    assert_eq!(config, yaml(&expected[CONFIG]).replace("10.0.0.99", "10.0.0.11"));
    let copied = &found["/registry/configmaps/shop/cm-1"];
    let shop: Vec<_> = config.lines().map(|line| line.replacen("default", "shop", 1)).collect();
    assert_eq!(yaml(copied).lines().collect::<Vec<_>>(), shop);
    // Everything else is as it was, byte for byte.
    let moved = expected.remove("/registry/configmaps/default/immutable").unwrap();
    expected.insert("/registry/configmaps/shop/immutable".to_owned(), moved);
    expected.insert("/registry/configmaps/shop/cm-1".to_owned(), copied.clone());
    expected.insert(CONFIG.to_owned(), found[CONFIG].clone());
    expected.retain(|key, _| !key.contains("/validatingwebhookconfigurations/"));
    assert_eq!(found, expected);
}

/// `boltfs put` and `rm` do to the database what the tools do in a mount.
// Proves U1, U3.
#[test]
fn objects_are_edited_without_a_mount_too() {
    let dir = TempDir::new("etcd-direct");
    let (file, mount) = mount_cluster(&dir);
    let copy = dir.join("copy");
    fs::copy(&file, &copy).unwrap();
    mount.sh(&format!("sed -i s/10.0.0.99/10.0.0.11/ .etcd{CONFIG}"));
    mount.sh("rm -r .etcd/registry/validatingwebhookconfigurations");
    mount.umount();

    let path = format!(".etcd{CONFIG}");
    let run_script = |line: &str| {
        let script = format!("set -euo pipefail; {line}");
        let mut bash = new_command("bash");
        run(bash.args(["-c", &script]).current_dir(dir.path()))
    };
    run_script(&format!(
        "boltfs cat copy {path} | sed s/10.0.0.99/10.0.0.11/ | boltfs put copy {path}
         boltfs rm --glob copy '.etcd/registry/validatingwebhookconfigurations/*'"
    ))
    .expect_success();
    assert_eq!(live_values(&copy), live_values(&file));
    run_script(&format!(
        "boltfs export --etcd copy files
         sed -i s/10.0.0.11/10.0.0.12/ files{CONFIG}
         boltfs apply files"
    ))
    .expect_success();
    let config = yaml(&live_values(&file)[CONFIG]);
    assert_eq!(yaml(&live_values(&copy)[CONFIG]), config.replace("10.0.0.11", "10.0.0.12"));
    // An object that kube-apiserver could not decode is refused here too.
    let before = fs::read(&copy).unwrap();
    let refused = run_script(&format!(
        "boltfs cat copy {path} | sed 's/^data:/data: 5/' | boltfs put copy {path}"
    ))
    .expect_failure();
    assert!(refused.stderr.contains("could not use these edits"), "{refused}");
    assert!(refused.stderr.contains("nothing was changed"), "{refused}");
    assert!(refused.stderr.ends_with("anyway with --force\n"), "{refused}");
    assert!(fs::read(&copy).unwrap() == before);
}

#[test]
fn the_last_of_several_edits_is_stored_whatever_was_listed_between_them() {
    let dir = TempDir::new("etcd-mount-again");
    let (file, mount) = mount_cluster(&dir);
    let original = yaml(&live_values(&file)[CONFIG]);
    let mut before = "10.0.0.99".to_owned();
    for number in 11..15 {
        let after = format!("10.0.0.{number}");
        mount.sh(&format!("sed -i s/{before}/{after}/ .etcd{CONFIG}"));
        let pending = mount.sh("cat .boltfs/pending");
        assert_eq!(pending.lines().count(), 1, "{pending}");
        before = after;
    }
    mount.umount();
    let expected = original.replace("10.0.0.99", &before);
    assert_ne!(expected, original);
    assert_eq!(yaml(&live_values(&file)[CONFIG]), expected);
}

/// Returns the command of docs/etcd/kubernetes.md that removes an object's finalizers, for `key`.
fn remove_finalizers_command(key: &str) -> String {
    let page = include_str!("../../../../docs/etcd/kubernetes.md");
    let mut commands = page.lines().filter_map(|line| line.strip_prefix("$ "));
    let command = commands.find(|line| line.contains("finalizers:")).expect("the recipe");
    let (command, _) = command.split_once("mnt/.etcd/").expect("a key");
    format!("{command}.etcd{key}")
}

/// Follows docs/etcd/kubernetes.md.
#[test]
fn the_documented_recipes_remove_a_finalizer_and_undelete_an_object() {
    let dir = TempDir::new("etcd-mount-recipes");
    let (file, mount) = mount_cluster(&dir);
    let original = live_values(&file);
    let revision = Index::latest(&open(&file)).unwrap().revision();
    let volumes = mount.sh("ls .etcd/registry/persistentvolumes");
    let volume = volumes.lines().next().expect("there is a volume").to_owned();
    let key = format!("/registry/persistentvolumes/{volume}");
    let before = yaml(&original[&key]);
    assert!(before.contains("\n  finalizers:\n"), "{before}");
    // An attached volume has two.
    mount.sh(&format!("sed -i 's/^  finalizers:/&\\n  - example.com\\/attached/' .etcd{key}"));
    mount.sh(&format!("grep -A 1 example.com/attached .etcd{key} | grep -q pv-protection"));
    mount.sh(&remove_finalizers_command(&key));
    mount.sh(&format!("rm .etcd{CONFIG}"));
    boltfs().arg("commit").arg(mount.path()).run().expect_success();
    let seen = mount.sh(&format!("diff -r .etcd@{revision}/registry .etcd/registry || true"));
    assert!(seen.contains("cm-1") && seen.contains("finalizers"), "{seen}");
    mount.sh(&format!("cp .etcd@{revision}{CONFIG} .etcd{CONFIG}"));
    assert!(mount.umount().contains("etcd keys: 1 added"));
    let now = live_values(&file);
    let (start, rest) = before.split_once("  finalizers:\n").unwrap();
    let (_, rest) = rest.split_once('\n').unwrap();
    assert_eq!(yaml(&now[&key]), [start, rest].concat());
    assert_eq!(yaml(&now[CONFIG]), yaml(&original[CONFIG]));
}

#[test]
fn an_undecodable_object_is_refused_before_the_unmount() {
    let dir = TempDir::new("etcd-mount-refused");
    let (file, mount) = mount_cluster(&dir);
    let before = fs::read(&file).unwrap();
    mount.sh("sed -i 's/^data:/dota:/' .etcd/registry/configmaps/default/cm-1");
    let refused = mount.umount_with(&[]).expect_failure();
    for word in ["NOT UNMOUNTED", "configmaps/default/cm-1", "dota", "no such field", "--force"] {
        assert!(refused.stderr.contains(word), "{word} in {refused}");
    }
    let refused = boltfs().arg("commit").arg(mount.path()).run().expect_failure();
    assert!(refused.stderr.contains("dota"), "{refused}");
    assert_eq!(fs::read(&file).unwrap(), before);
    mount.sh("sed -i 's/^dota:/data:/' .etcd/registry/configmaps/default/cm-1");
    // New objects have no stored version to compare with.
    let head = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: new\n  namespace: default\n";
    let secret = head.replace("ConfigMap", "Secret");
    for (value, why) in [
        ("", "expected an object, found nothing"),
        (&format!("{head}data:\n\ta: b\n"), "line 7: data: this is not YAML"),
        (&head.replace("apiVersion", "apiversion"), "with apiVersion, kind and metadata"),
        (&secret, "belongs at /registry/secrets/default/new"),
    ] {
        fs::write(mount.join(".etcd/registry/configmaps/default/new"), value).unwrap();
        let refused = mount.umount_with(&[]).expect_failure();
        assert!(refused.stderr.contains(why), "{value}: {refused}");
    }
    mount.sh("rm .etcd/registry/configmaps/default/new");
    assert!(mount.umount().contains("nothing to commit"));
}

#[test]
fn a_failed_forced_unmount_does_not_force_a_later_commit() {
    let dir = TempDir::new("etcd-mount-force");
    let (file, mount) = mount_cluster(&dir);
    let before = fs::read(&file).unwrap();
    mount.sh("sed -i 's/^data:/dota:/' .etcd/registry/configmaps/default/cm-1");
    let user = Running::start(new_command("sleep").arg("1000").current_dir(mount.path()));
    let refused = mount.umount_with(&["--force"]).expect_failure();
    assert!(refused.stderr.contains("in use"), "{refused}");
    drop(user);
    let refused = boltfs().arg("commit").arg(mount.path()).run().expect_failure();
    assert!(refused.stderr.contains("no such field"), "{refused}");
    mount.umount_with(&["--discard"]).expect_success();
    assert_eq!(fs::read(&file).unwrap(), before);
}

#[test]
fn encrypted_values_are_not_copied_and_not_mixed_with_others() {
    let dir = TempDir::new("etcd-mount-encrypted");
    let file = unpack("k136-encrypted.db", &dir);
    let mut encrypted =
        live_values(&file).into_iter().filter(|(_, value)| value.starts_with(b"k8s:enc:"));
    let (key, _) = encrypted.next().expect("an encrypted value");
    let mount = Mount::new(&file, &[]);
    let path = format!(".etcd{key}");
    mount.sh(&format!("cp {path} {path}-copy"));
    let refused = mount.umount_with(&[]).expect_failure();
    assert!(refused.stderr.contains("copy with --encryption-config"), "{refused}");
    let secret = "apiVersion: v1\nkind: Secret\nmetadata:\n  name: new\n  namespace: default\n";
    fs::write(mount.join(&format!("{path}-copy")), secret).unwrap();
    let refused = mount.umount_with(&[]).expect_failure();
    assert!(refused.stderr.contains("not encrypted, but all others"), "{refused}");
    mount.umount_with(&["--force"]).expect_success();
    assert!(live_values(&file).contains_key(&format!("{key}-copy")));
}

// Proves K9.
#[test]
fn a_later_commit_keeps_the_revisions_of_an_earlier_one() {
    let dir = TempDir::new("etcd-mount-commits");
    let (file, mount) = mount_cluster(&dir);
    let first = {
        let snapshot = open(&file);
        Index::latest(&snapshot).unwrap().revision() + 1
    };
    mount.sh("sed -i s/8080/8081/ .etcd/registry/configmaps/default/cm-1");
    let output = boltfs().arg("commit").arg(mount.path()).run().expect_success();
    assert!(output.stderr.contains(&format!("revision {first}")), "{output}");
    mount.sh("rm .etcd/registry/configmaps/default/immutable");
    mount.sh("sed -i s/8081/8082/ .etcd/registry/configmaps/default/cm-1");
    let output = mount.umount();
    let revisions = format!("revisions {} to {}", first + 1, first + 2);
    assert!(output.contains(&revisions), "{output}");
    let snapshot = open(&file);
    let version = |revision| {
        let index = Index::at(&snapshot, revision).unwrap();
        let position = index.find(&snapshot, CONFIG.as_bytes()).unwrap();
        let kv = index.get(&snapshot, position).unwrap();
        (kv.version, yaml(kv.value).contains("port = 8081"))
    };
    assert_eq!(version(first), (2, true));
    assert_eq!(version(first + 2), (3, false));
}

// Proves K9.
#[test]
fn edits_of_a_killed_mount_are_recovered() {
    let dir = TempDir::new("etcd-mount-killed");
    let (file, mount) = mount_cluster(&dir);
    let before = live_values(&file);
    mount.sh("sed -i s/8080/8081/ .etcd/registry/configmaps/default/cm-1");
    mount.sh("rm -r .etcd/registry/events
         mkdir .etcd/registry/new
         sync .");
    for pid in mount.processes() {
        run(new_command("kill").args(["-9", &pid.to_string()])).expect_success();
    }
    drop(mount);
    let refused = Mount::try_new(&file, &["--recover", "-o", "k8s=json"])
        .err()
        .expect("the edits were made in YAML");
    assert!(refused.stderr.contains("k8s=yaml"), "{refused}");
    let mount = Mount::new(&file, &["--recover"]);
    let report = mount.umount();
    assert!(report.contains("etcd keys: 1 changed"), "{report}");
    let after = live_values(&file);
    assert!(yaml(&after[CONFIG]).contains("port = 8081"));
    let events = |values: &BTreeMap<String, Vec<u8>>| {
        values.keys().filter(|key| key.starts_with("/registry/events/")).count()
    };
    assert_eq!((events(&after), after.len()), (0, before.len() - events(&before)));
}

// Proves K11.
#[test]
fn records_and_the_tree_are_not_edited_in_one_mount() {
    let dir = TempDir::new("etcd-mount-views");
    let (file, mount) = mount_cluster(&dir);
    let assert_read_only = |mount: &Mount, line| {
        let output = crate::common::process::sh(mount.path(), line).expect_failure();
        assert!(output.stderr.contains("Read-only file system"), "{output}");
    };
    mount.sh("rm .etcd/registry/configmaps/default/cm-1");
    assert_read_only(&mount, "rm key/$(ls key | head -1)");
    boltfs().arg("discard").arg(mount.path()).run().expect_success();
    assert!(mount.join(".etcd/registry/configmaps/default/cm-1").exists());
    mount.sh("rm key/$(ls key | head -1)");
    assert_read_only(&mount, "rm .etcd/registry/configmaps/default/cm-1");
    mount.umount_with(&["--discard"]).expect_success();
    assert_eq!(live_values(&file).len(), live_values(&unpack("k136.snap.db", &dir)).len());
}

/// The kernel writes the page back when the records are already read-only, and the program ignores
/// the result of `close`.
// Proves F5.
#[test]
fn a_refused_change_of_a_mapped_file_is_reported() {
    let dir = TempDir::new("etcd-mount-mapped");
    let (_, mount) = mount_cluster(&dir);
    mount.sh("python3 - <<'end'
import mmap, os
record = open('key/' + os.listdir('key')[0], 'r+b')
mapping = mmap.mmap(record.fileno(), 0)
mapping[0] ^= 1
os.remove('.etcd/registry/configmaps/default/cm-1')
os._exit(0)
end");
    let commit = || boltfs().arg("commit").arg(mount.path()).run().expect_success();
    let report = commit().stderr;
    let note = "a write through a memory mapping was rejected (read-only)";
    assert!(report.contains("1 deleted") && report.contains(note), "{report}");
    assert!(!commit().stderr.contains(note));
}
