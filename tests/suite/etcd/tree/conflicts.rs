//! Warnings about values that are valid by themselves, but conflict with their key or with the
//! database.

use std::collections::BTreeMap;

use boltfs::bolt::Snapshot;
use boltfs::etcd::cluster::validation::{Concern, review};
use boltfs::etcd::mvcc::append::{AppendOptions, KeyChange, MvccAdditions, append};
use boltfs::etcd::mvcc::index::Index;
use boltfs::fs::program::EditSource;
use boltfs::k8s::display::{ObjectForm, Saved, ShownValue, save};
use boltfs::k8s::object::{ENCRYPTED, MAGIC};
use boltfs::k8s::placement::Misplaced;

use crate::common::TempDir;
use crate::etcd::support::keys::{commit_to, open, open_writable, unpack};

/// Returns the concerns about one change, fatal or not.
fn concerns(snapshot: &Snapshot, key: &str, value: &[u8]) -> Vec<Concern> {
    let index = Index::latest(snapshot).unwrap();
    let changes = BTreeMap::from([(key.as_bytes().to_vec(), KeyChange::Put(value))]);
    let warnings = review(snapshot, &index, None, EditSource::Files, &changes);
    assert!(warnings.iter().all(|warning| warning.key == key.as_bytes()));
    warnings.into_iter().map(|warning| warning.concern).collect()
}

fn stored_value(snapshot: &Snapshot, key: &str) -> Vec<u8> {
    let index = Index::latest(snapshot).unwrap();
    let position = index.find(snapshot, key.as_bytes()).unwrap();
    index.get(snapshot, position).unwrap().value.to_vec()
}

fn edit_as_yaml(stored: &[u8], edit: impl Fn(&str) -> String) -> Vec<u8> {
    let ShownValue::Object(text) = ShownValue::of(stored, ObjectForm::Yaml) else {
        panic!("not shown as an object");
    };
    match save(edit(std::str::from_utf8(&text).unwrap()).as_bytes(), Some(stored)) {
        Ok(Saved::Changed(bytes)) => bytes,
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_object_under_another_name_or_without_a_uid_has_a_warning() {
    let dir = TempDir::new("reviewed");
    let snapshot = open(&unpack("k136.snap.db", &dir));
    let app = stored_value(&snapshot, "/registry/configmaps/default/cm-1");
    let found = concerns(&snapshot, "/registry/configmaps/default/copy", &app);
    let misplaced = |field, found: &str| {
        let found = found.to_owned();
        let key = "/registry/configmaps/default/cm-1".to_owned();
        [Concern::Misplaced(Misplaced::OtherName { field, found, key })]
    };
    assert_eq!(found, misplaced("metadata.name", "cm-1"));
    let found = concerns(&snapshot, "/registry/configmaps/shop/cm-1", &app);
    assert_eq!(found, misplaced("metadata.namespace", "default"));
    let new = b"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: new, namespace: default}\n";
    let Ok(Saved::Changed(new)) = save(new, None) else {
        panic!("not shown as an object");
    };
    let found = concerns(&snapshot, "/registry/configmaps/default/new", &new);
    assert_eq!(found, [Concern::NoUid]);
    assert!(!found[0].rule().is_some_and(|rule| rule.needs_force()));
}

#[test]
fn an_edit_that_breaks_an_object_or_removes_its_identity_has_a_warning() {
    let dir = TempDir::new("reviewed-changed");
    let snapshot = open(&unpack("k136.snap.db", &dir));
    let key = "/registry/configmaps/default/cm-1";
    let cut = edit_as_yaml(&stored_value(&snapshot, key), |text| {
        text.split("metadata:").next().unwrap().to_owned()
    });
    let lost = Concern::Misplaced(Misplaced::Missing("metadata.name"));
    assert_eq!(concerns(&snapshot, key, &cut), [lost]);
    let no_uid =
        edit_as_yaml(&stored_value(&snapshot, key), |text| text.replace("\n  uid:", "\n  #"));
    assert_eq!(concerns(&snapshot, key, &no_uid), [Concern::Lost("metadata.uid")]);
    let widget = "/registry/example.com/widgets/default/w1";
    let broken = concerns(&snapshot, widget, b"{\"a\"");
    let [Concern::Unreadable(why)] = &broken[..] else {
        panic!("{broken:?}");
    };
    assert!(why.contains("a colon is missing"), "{why}");
    let other = String::from_utf8(stored_value(&snapshot, widget)).unwrap();
    let other = other.replace("\"Widget\"", "\"Gadget\"");
    let found = concerns(&snapshot, widget, other.as_bytes());
    assert!(matches!(&found[..], [Concern::OtherKind { .. }]), "{found:?}");
}

#[test]
fn harmless_edits_have_no_warning() {
    let dir = TempDir::new("reviewed-same");
    let snapshot = open(&unpack("k136.snap.db", &dir));
    let index = Index::latest(&snapshot).unwrap();
    let from = "\nmetadata:\n";
    let to = "\nmetadata:\n  selfLink: /x\n";
    let objects = index.iter(&snapshot).filter(|kv| kv.value.starts_with(MAGIC));
    let changed: Vec<(&[u8], Vec<u8>)> = objects
        // The allocated ranges of ports have no metadata.
        .filter(|kv| !kv.key.starts_with(b"/registry/ranges/"))
        .map(|kv| (kv.key, edit_as_yaml(kv.value, |text| text.replacen(from, to, 1))))
        .collect();
    let changes = to_changes(&changed);
    assert!(changes.len() > 200);
    assert_eq!(review(&snapshot, &index, None, EditSource::Files, &changes), []);
}

fn to_changes<'a>(changed: &'a [(&[u8], Vec<u8>)]) -> BTreeMap<Vec<u8>, KeyChange<'a>> {
    changed.iter().map(|(key, value)| (key.to_vec(), KeyChange::Put(value))).collect()
}

#[test]
fn a_pod_that_is_being_deleted_and_loses_a_finalizer_has_a_warning() {
    let dir = TempDir::new("reviewed-pod");
    let file = unpack("k136.snap.db", &dir);
    let key = "/registry/pods/default/pod-1";
    let finalizers = "  finalizers:\n  - example.com/stuck\n";
    let without = |text: &str| text.replacen(finalizers, "", 1);
    let snapshot = open(&file);
    let running = stored_value(&snapshot, key);
    assert_eq!(concerns(&snapshot, key, &edit_as_yaml(&running, without)), []);

    let deleted = format!("  deletionTimestamp: \"2026-11-28T12:00:00Z\"\n{finalizers}");
    let terminating = edit_as_yaml(&running, |text| text.replacen(finalizers, &deleted, 1));
    let changes = [(key.as_bytes(), terminating.clone())];
    let index = Index::latest(&snapshot).unwrap();
    let none = MvccAdditions::default();
    let options = AppendOptions::default();
    let appended = append(&snapshot, &index, &to_changes(&changes), options, &none).unwrap();
    commit_to(&open_writable(&file), &snapshot, appended.edits());
    let found = concerns(&open(&file), key, &edit_as_yaml(&terminating, without));
    assert_eq!(found, [Concern::Finalizer]);
}

#[test]
fn values_that_kube_apiserver_could_not_read_are_fatal() {
    let dir = TempDir::new("reviewed-encrypted");
    let snapshot = open(&unpack("k136-encrypted.db", &dir));
    let index = Index::latest(&snapshot).unwrap();
    let secrets: Vec<_> =
        index.iter(&snapshot).filter(|kv| kv.value.starts_with(ENCRYPTED)).collect();
    let first = secrets[0];
    let second = secrets[1];
    let key = |kv: &[u8]| String::from_utf8(kv.to_vec()).unwrap();
    let found = concerns(&snapshot, &key(first.key), second.value);
    assert_eq!(found, [Concern::EncryptedElsewhere]);
    assert!(found[0].rule().is_some_and(|rule| rule.needs_force()));
    // The key's own ciphertext can be restored.
    assert_eq!(concerns(&snapshot, &key(first.key), first.value), []);
    let found = concerns(&snapshot, &key(first.key), b"plain");
    assert_eq!(found, [Concern::NotEncrypted]);
    let found = concerns(&snapshot, "/registry/namespaces/new", b"plain");
    assert!(matches!(&found[..], [Concern::Unreadable(_)]), "{found:?}");
    assert_eq!(concerns(&snapshot, "/other/new", b"plain"), []);
}
