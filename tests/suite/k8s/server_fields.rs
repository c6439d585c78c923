//! The fields that kube-apiserver would set in a manifest, and values that it could not decode.

use boltfs::k8s::display::{Saved, save};
use boltfs::k8s::object::{self, MAGIC};
use boltfs::k8s::schema::Schema;
use boltfs::k8s::server_defaults::{Finished, finish};
use boltfs::k8s::verify::verify;
use boltfs::value::object::Node;

use super::{fixture_values, protobuf_objects, yaml_of};

const CONFIG: &str = "/registry/configmaps/default/cm-1";

fn encode_manifest(text: &str, before: Option<&[u8]>) -> Vec<u8> {
    match save(text.as_bytes(), before) {
        Ok(Saved::Changed(bytes)) => bytes,
        other => panic!("{other:?}: {text}"),
    }
}

fn finish_manifest(key: &str, text: &str, before: Option<&[u8]>) -> Node {
    match finish(key.as_bytes(), &encode_manifest(text, before), before, None) {
        Finished::Value(value) => object::read(&value).unwrap(),
        other => panic!("{other:?}: {text}"),
    }
}

// Proves K27.
#[test]
fn a_manifest_gets_its_name_from_the_key_and_the_server_set_fields() {
    let text = "apiVersion: v1\nkind: ConfigMap\nmetadata: {resourceVersion: \"7\"}\n";
    let new = finish_manifest("/registry/configmaps/shop/app", text, None);
    let metadata = |name| new.text_at(&["metadata", name]);
    assert_eq!((metadata("name"), metadata("namespace")), ("app", "shop"));
    assert!(metadata("creationTimestamp").ends_with('Z'));
    // A random UUID has the form xxxxxxxx-xxxx-4xxx-xxxx-xxxxxxxxxxxx.
    assert_eq!((metadata("uid").len(), &metadata("uid")[14..15]), (36, "4"));
    assert_eq!(metadata("resourceVersion"), "");
    let other = finish_manifest("/registry/configmaps/shop/other", text, None);
    assert_ne!(other.text_at(&["metadata", "uid"]), metadata("uid"));

    let text = "apiVersion: v1\nkind: Namespace\n";
    let new = finish_manifest("/registry/namespaces/shop", text, None);
    assert_eq!(new.items_at(&["spec", "finalizers"]), [Node::text("kubernetes")]);
}

// Proves K27.
#[test]
fn an_object_that_replaces_another_keeps_its_uid() {
    let stored = &protobuf_objects()[CONFIG];
    let old = object::read(stored).unwrap();
    let manifest = r"
apiVersion: v1
kind: ConfigMap
metadata:
  name: cm-1
  uid: other
data: {a: b}
";
    let new = finish_manifest(CONFIG, manifest, Some(stored));
    for name in ["uid", "creationTimestamp", "namespace"] {
        let path = ["metadata", name];
        assert_eq!(new.text_at(&path), old.text_at(&path));
    }
    assert_eq!(new.text_at(&["data", "a"]), "b");
    // The key implies the removed namespace, so nothing changes.
    let shorter = yaml_of(stored).replace("  namespace: default\n", "");
    let value = encode_manifest(&shorter, Some(stored));
    assert_eq!(
        finish(CONFIG.as_bytes(), &value, Some(stored), None),
        Finished::Value(stored.clone())
    );
}

// Proves K27.
#[test]
fn removing_the_last_finalizer_deletes_a_terminating_object() {
    let key = "/registry/persistentvolumes/pv-1";
    let head = r#"
apiVersion: v1
kind: PersistentVolume
metadata:
  name: pv-1
  uid: a
  creationTimestamp: "2026-01-01T00:00:00Z"
"#;
    let volume =
        |metadata: &[&str]| encode_manifest(&(head.to_owned() + &metadata.join("\n")), None);
    let is_removed = |before: &[&str], after: &[&str]| {
        finish(key.as_bytes(), &volume(after), Some(&volume(before)), None) == Finished::Removed
    };
    let deleted = r#"  deletionTimestamp: "2026-01-02T00:00:00Z""#;
    let held = "  finalizers: [a, b]";
    let still_held = "  finalizers: [a]";
    let grace = "  deletionGracePeriodSeconds: 30";

    assert!(is_removed(&[deleted, held], &[deleted]));
    // This is a copy from before the deletion began.
    assert!(!is_removed(&[deleted, held], &[]));
    assert!(!is_removed(&[deleted, held], &[deleted, still_held]));
    assert!(!is_removed(&[held], &[]));
    assert!(!is_removed(&[deleted, grace, held], &[deleted, grace]));
}

/// Simulates `sed` on the stored bytes. A mount shows these for kinds that are newer than boltfs.
#[test]
fn a_text_edit_that_breaks_the_lengths_is_found_in_every_kind() {
    let replace = |stored: &[u8], from: &[u8], to: &[u8]| {
        let at = stored
            .windows(from.len())
            .position(|part| part == from)
            .expect("the fixture has the value");
        [&stored[..at], to, &stored[at + from.len()..]].concat()
    };
    let verify = |value: &[u8]| verify(Schema::get(), value);
    let known = protobuf_objects()[CONFIG].clone();
    let unknown = replace(&known, b"ConfigMap", b"ConfigMaq");
    for stored in [known, unknown] {
        assert_eq!(verify(&stored), Ok(()));
        assert_eq!(verify(&replace(&stored, b"10.0.0.99", b"10.0.0.11")), Ok(()));
        for to in [&b"10.0.0.100"[..], b"10.0.0.9", b"10.0.", b"a longer one altogether"] {
            let broken = replace(&stored, b"10.0.0.99", to);
            assert!(verify(&broken).is_err(), "{}", String::from_utf8_lossy(to));
        }
    }
    // The CBOR of `{kind: Foo, spec: {a: [1, 258]}}`.
    let cbor = b"\xd9\xd9\xf7\xa2\x44kind\x43Foo\x44spec\xa1\x41a\x82\x01\x19\x01\x02";
    assert_eq!(verify(cbor), Ok(()));
    assert!(verify(&replace(cbor, b"Foo", b"Gadget")).is_err());
    assert!(verify(&cbor[..cbor.len() - 1]).is_err());
}

#[test]
fn every_object_of_a_real_server_passes_verification() {
    for file in ["k136.snap.db", "k136-encrypted.db"] {
        for (key, value) in fixture_values(file) {
            let is_object = key.starts_with("/registry/");
            assert!(!is_object || verify(Schema::get(), &value).is_ok(), "{key}");
            assert!(is_object || !value.starts_with(MAGIC), "{key}");
        }
    }
}
