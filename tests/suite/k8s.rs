//! Objects of a real kube-apiserver: decoding, and round trips through YAML and JSON.

mod cbor;
// Quick tier.
mod custom_resources;
mod encryption;
mod field_types;
mod manifests;
// Quick tier.
mod manual_edits;
mod prefixes;
mod records;
mod redact;
mod replace;
// Quick tier.
mod server_fields;
mod unreadable;
// Quick tier.
mod yaml_input;

use std::collections::BTreeMap;

use boltfs::k8s::display::{ObjectForm, Saved, ShownValue, read, save};
use boltfs::k8s::format::protobuf_decode::DecodeError;
use boltfs::k8s::format::{yaml_read, yaml_write};
use boltfs::k8s::schema::Schema;
use boltfs::k8s::{apply_form, object};
use boltfs::value::object::json;
use boltfs::value::object::{MapMember, Node, Value};

use crate::common::environment::new_command;
use crate::common::process::run;
use crate::common::{Rng, TempDir};
use crate::etcd::support::keys::{live_values, unpack};

/// Returns the live values of a fixture.
fn fixture_values(name: &str) -> BTreeMap<String, Vec<u8>> {
    let dir = TempDir::new("kubernetes");
    live_values(&unpack(name, &dir))
}

/// Returns the fixture's objects that are stored as protobuf.
fn protobuf_objects() -> BTreeMap<String, Vec<u8>> {
    let mut values = fixture_values("k136.snap.db");
    values.retain(|_, value| value.starts_with(object::MAGIC));
    values
}

fn decode(stored: &[u8]) -> Node {
    object::decode(Schema::get(), stored).unwrap()
}

fn yaml_of(stored: &[u8]) -> String {
    yaml_write::write(&decode(stored))
}

// Proves K3.
#[test]
fn every_object_decodes_as_in_kubernetes() {
    let dir = TempDir::new("kubernetes-expected");
    let expected = std::fs::read_to_string(unpack("k136.expected.tsv", &dir)).unwrap();
    let objects = protobuf_objects();
    assert_eq!(expected.lines().count(), objects.len());
    for line in expected.lines() {
        let (key, expected) = line.split_once('\t').expect("key and JSON");
        let mut shown = String::new();
        json::write(&mut shown, &decode(&objects[key]));
        assert_eq!(shown, expected, "{key}");
    }
    assert!(objects.len() > 200);
}

// Proves K91.
#[test]
fn every_object_round_trips_through_yaml_and_json() {
    let objects = protobuf_objects();
    let mut same = 0;
    for (key, stored) in &objects {
        let before = decode(stored);
        for form in [ObjectForm::Yaml, ObjectForm::Json] {
            let ShownValue::Object(text) = ShownValue::of(stored, form) else {
                panic!("{key} is shown as it is stored");
            };
            assert_eq!(save(&text, Some(stored)), Ok(Saved::Same), "{key}");
            let node = read(std::str::from_utf8(&text).unwrap()).unwrap();
            let bytes = object::encode(Schema::get(), &node, Some(stored)).unwrap();
            assert_eq!(decode(&bytes), before, "{key}");
            same += usize::from(bytes == *stored);
        }
    }
    // One object was stored by an encoder that omits a zero value, so its bytes differ.
    assert_eq!(same, 2 * (objects.len() - 1));
}

#[test]
fn an_edit_changes_the_field_and_nothing_else() {
    let stored = &protobuf_objects()["/registry/configmaps/default/cm-1"];
    let edited = yaml_of(stored).replace("10.0.0.99", "10.0.0.11");
    let Saved::Changed(bytes) = save(edited.as_bytes(), Some(stored)).unwrap() else {
        panic!("the edit is not saved as a change");
    };
    assert_eq!(yaml_of(&bytes), edited);
    assert_ne!(bytes, *stored);
    // YAML for a new key is encoded too. Stored bytes and plain text are left as they are.
    assert_eq!(save(edited.as_bytes(), None), Ok(Saved::Changed(bytes)));
    assert_eq!(save(stored, None), Ok(Saved::AsWritten));
    assert_eq!(save(b"plain text\n", None), Ok(Saved::AsWritten));
    // A kind that the schema lacks is stored as JSON.
    let custom = b"kind: Foo\napiVersion: example.com/v1\n";
    let json = b"{\"apiVersion\":\"example.com/v1\",\"kind\":\"Foo\"}\n".to_vec();
    assert_eq!(save(custom, None), Ok(Saved::Changed(json)));
}

// Proves K9.
#[test]
fn comments_and_quoting_are_no_change() {
    let stored = &protobuf_objects()["/registry/configmaps/default/cm-1"];
    let yaml = yaml_of(stored);
    let save_text = |text: &str| save(text.as_bytes(), Some(stored));
    let commented = format!("# a comment\n---\n{yaml}\n\n");
    let requoted = yaml.replace("octal: \"0123\"", "octal: '0123'");
    let blank = yaml.replace("  empty: \"\"\n", "  empty:\n");
    for text in [commented, requoted] {
        assert_eq!(save_text(&text), Ok(Saved::Same), "{text}");
    }
    // A missing value is accepted, but counts as a change.
    assert_eq!(save_text(&blank).map(|saved| saved == Saved::Same), Ok(false));
}

// Proves K3.
#[test]
fn encrypted_values_and_unknown_kinds_are_shown_as_stored() {
    let encrypted = fixture_values("k136-encrypted.db");
    let is_encrypted = |value: &&Vec<u8>| value.starts_with(object::ENCRYPTED);
    assert!(encrypted.values().filter(is_encrypted).count() >= 3);
    for (key, value) in &encrypted {
        let shown = ShownValue::of(value, ObjectForm::Yaml);
        let is_object = value.starts_with(object::MAGIC) || value.starts_with(b"{");
        assert_eq!(matches!(shown, ShownValue::Object(_)), is_object, "{key}");
    }
    // An envelope with the apiVersion `v9`, the kind `Foo` and an empty object.
    let unknown = b"k8s\0\x0a\x09\x0a\x02v9\x12\x03Foo\x12\x00\x1a\x00\x22\x00";
    let error = object::decode(Schema::get(), unknown).unwrap_err();
    assert!(matches!(error, DecodeError::UnknownKind { .. }), "{error}");
}

/// Objects of Kubernetes 1.20 have field 15 of ObjectMeta, and later releases will have fields that
/// the schema lacks.
// Proves K91, K100, K140.
#[test]
fn fields_that_the_schema_lacks_are_preserved() {
    let stored = &protobuf_objects()["/registry/configmaps/default/immutable"];
    // Field 100 with the text `new`, which is `ogYDbmV3` in base64.
    let extra = b"\xa2\x06\x03new";
    // The envelope ends with two empty fields of two bytes: contentEncoding and contentType.
    let (up_to_object_end, trailer) = stored.split_at(stored.len() - 4);
    let newer = [up_to_object_end, extra, trailer].concat();
    let newer = grow_envelope_length(&newer, extra.len());
    let yaml = yaml_of(&newer);
    assert!(yaml.contains("$unknown: ogYDbmV3\n"), "{yaml}");
    assert_eq!(save(yaml.as_bytes(), Some(&newer)), Ok(Saved::Same));
    let edited = yaml.replace("immutable: true", "immutable: false");
    let Ok(Saved::Changed(bytes)) = save(edited.as_bytes(), Some(&newer)) else {
        panic!("the edit is not saved as a change");
    };
    assert!(bytes.windows(extra.len()).any(|part| part == extra));
    // Applying the object without these fields would change it.
    assert_eq!(
        apply_form::to_manifest(decode(&newer), None),
        Err(apply_form::NotApplicable::UnknownFields)
    );
    let report = String::from_utf8(apply_form::render(&newer).unwrap()).unwrap();
    assert!(report.starts_with("leftOut: "), "{report}");
}

// Proves K100.
#[test]
fn an_unknown_field_in_the_status_omits_no_manifest() {
    // The Namespace `shop`, with field 63 in its status.
    let stored = b"k8s\0\x0a\x0f\x0a\x02v1\x12\x09Namespace\
        \x12\x0d\x0a\x06\x0a\x04shop\x1a\x03\xf8\x03\0\x1a\0\x22\0";
    assert!(yaml_of(stored).contains("$unknown"));
    let manifest = apply_form::to_manifest(decode(stored), None).unwrap();
    assert_eq!(manifest.text_at(&["metadata", "name"]), "shop");
}

// Proves K4.
#[test]
fn a_definition_is_applied_in_the_version_that_is_served() {
    let widgets = "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com";
    let stored = &fixture_values("k136.snap.db")[&format!("/registry/{widgets}")];
    let stored = object::read(stored).unwrap();
    assert_eq!(stored.text_at(&["apiVersion"]), "apiextensions.k8s.io/v1beta1");
    let applied = apply_form::to_manifest(stored, Some(&["v1"])).unwrap();
    assert_eq!(applied.text_at(&["apiVersion"]), "apiextensions.k8s.io/v1");
    assert_eq!(applied.get("spec").unwrap().get("validation"), None);
    for version in applied.items_at(&["spec", "versions"]) {
        assert!(version.get("schema").is_some(), "{version:?}");
    }
}

/// Kubernetes 1.25 still stores them as v1beta1, and does not serve that any more.
// Proves K4.
#[test]
fn an_endpoint_slice_is_applied_in_the_version_that_is_served() {
    let text = r"
apiVersion: discovery.k8s.io/v1beta1
kind: EndpointSlice
addressType: IPv4
endpoints:
- addresses: [10.1.1.2]
  topology: {kubernetes.io/hostname: n1, a: b, topology.kubernetes.io/zone: z}
metadata: {name: es}
";
    let Ok(Saved::Changed(stored)) = save(text.as_bytes(), None) else {
        panic!("not shown as an object");
    };
    let applied = apply_form::to_manifest(decode(&stored), Some(&["v1"])).unwrap();
    let endpoint = &applied.items_at(&["endpoints"])[0];
    assert_eq!(endpoint.text_at(&["zone"]), "z");
    assert_eq!(endpoint.text_at(&["nodeName"]), "n1");
    assert_eq!(endpoint.text_at(&["deprecatedTopology", "a"]), "b");
    assert_eq!(endpoint.get("topology"), None);
}

/// Adds `more` to the length of the object in an envelope. That length must be a two-byte varint.
fn grow_envelope_length(stored: &[u8], more: usize) -> Vec<u8> {
    let mut stored = stored.to_vec();
    // The layout is: magic, tag, one-byte length, TypeMeta, tag, length, object.
    let type_meta_start = object::MAGIC.len() + 2;
    let type_meta_len = usize::from(stored[type_meta_start - 1]);
    let at = type_meta_start + type_meta_len + 1;
    let length = usize::from(stored[at] & 0x7f) | usize::from(stored[at + 1]) << 7;
    let length = length + more;
    stored[at] = (length & 0x7f) as u8 | 0x80;
    stored[at + 1] = (length >> 7) as u8;
    stored
}

// Proves K4.
#[test]
fn an_object_to_apply_has_nothing_that_the_server_sets() {
    for (key, stored) in protobuf_objects() {
        let node = decode(&stored);
        let applied = apply_form::strip(node);
        let text = yaml_write::write(&applied);
        let metadata = applied.get("metadata");
        for name in ["uid", "resourceVersion", "creationTimestamp", "managedFields"] {
            let found = metadata.and_then(|metadata| metadata.get(name));
            assert_eq!(found, None, "{key}: {name}");
        }
        assert_eq!(applied.get("status"), None, "{key}");
        // The result is still a valid object of its kind.
        assert!(object::is_known(Schema::get(), &applied), "{key}");
        object::encode(Schema::get(), &read(&text).unwrap(), None).unwrap();
    }
    // kubectl has set the node of this Pod. Without the records of that, the scheduler has.
    let mut pod = decode(&protobuf_objects()["/registry/pods/default/pod-1"]);
    assert_eq!(apply_form::strip(pod.clone()).text_at(&["spec", "nodeName"]), "node-1");
    pod.get_mut("metadata").unwrap().remove(&["managedFields", "annotations"]);
    assert!(!yaml_write::write(&apply_form::strip(pod)).contains("nodeName"));
}

#[test]
fn the_manifest_of_a_debugged_pod_has_no_ephemeral_containers() {
    let pod = "{apiVersion: v1, kind: Pod, spec: {containers: [{name: app}], \
               ephemeralContainers: [{name: debugger}]}}";
    let manifest = yaml_write::write(&apply_form::strip(read(pod).unwrap()));
    assert!(manifest.contains("name: app") && !manifest.contains("debugger"), "{manifest}");
}

/// Fragments of test strings, most of which are special in YAML.
#[rustfmt::skip]
const FRAGMENTS: &[&str] = &[
    "a", " ", "\n", "\t", ":", "#", "-", "'", "\"", "\\", "0", "{", "[", "&", "*", "!", "|", ">",
    "%", "@", "`", "é", "\u{85}", "\u{2028}", "\u{7f}", "\r", "\0", "😀", "\u{feff}", "no", "1e3",
    "0x1", "~", "null", "12:30", "2026-11-28", "...", "---", ", ", "? ", "=", "<<",
];

// Proves K91.
#[test]
#[ignore = "slow: scripts/test --all"]
fn any_string_round_trips_through_yaml_and_pyyaml_agrees() {
    let mut rng = Rng::new(17);
    let mut texts: Vec<String> = FRAGMENTS.iter().map(ToString::to_string).collect();
    for _ in 0..4000 {
        texts.push((0..rng.range(0, 7)).map(|_| *rng.pick(FRAGMENTS)).collect());
    }
    texts.sort();
    texts.dedup();
    let members: Vec<MapMember> = texts
        .iter()
        .map(|text| {
            let list = Node::new(Value::List(vec![Node::text(text), Node::text(text)]));
            MapMember::new(text, list)
        })
        .collect();
    let node = Node::new(Value::Map(members));
    let written = yaml_write::write(&node);
    let back = yaml_read::read(&written).unwrap();
    let mut json = String::new();
    json::write(&mut json, &node);
    let mut again = String::new();
    json::write(&mut again, &back);
    assert_eq!(again, json);

    // PyYAML reads YAML 1.1, as Kubernetes does.
    let dir = TempDir::new("yaml");
    std::fs::write(dir.join("texts.yaml"), &written).unwrap();
    std::fs::write(dir.join("texts.json"), &json).unwrap();
    let script = r"
import json, sys, yaml
def text(name):
    return open(sys.argv[1] + name, encoding='utf-8', newline='')
assert yaml.safe_load(text('/texts.yaml')) == json.load(text('/texts.json'))
";
    let output = run(new_command("/usr/bin/python3").args(["-c", script]).arg(dir.path()));
    assert!(output.is_success(), "apt-get install python3-yaml? {output}");
}

/// Mutates real objects and their YAML. If the result is accepted, saving its text again is no
/// change.
// Proves K91.
#[test]
#[ignore = "slow: scripts/test --all"]
fn damaged_objects_and_texts_never_panic_and_still_round_trip() {
    let mut rng = Rng::new(23);
    let objects: Vec<Vec<u8>> = protobuf_objects().into_values().collect();
    let mut shown = 0;
    let mut taken = 0;
    for round in 0..6000 {
        let stored = &objects[round % objects.len()];
        let damaged = mutate(&mut rng, stored);
        if let Ok(node) = object::decode(Schema::get(), &damaged) {
            let text = yaml_write::write(&node);
            let saved = save(text.as_bytes(), Some(&damaged));
            assert_eq!(saved, Ok(Saved::Same), "{text}");
            shown += 1;
        }
        let text = mutate(&mut rng, yaml_of(stored).as_bytes());
        if let Ok(Saved::Changed(bytes)) = save(&text, Some(stored)) {
            let text = yaml_of(&bytes);
            assert_eq!(save(text.as_bytes(), Some(&bytes)), Ok(Saved::Same), "{text}");
            taken += 1;
        }
    }
    assert!(shown > 100 && taken > 100, "{shown} shown, {taken} taken");
}

fn mutate(rng: &mut Rng, bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for _ in 0..rng.range(1, 4) {
        let at = rng.below(bytes.len());
        match rng.below(4) {
            0 => bytes[at] ^= 1 << rng.below(8),
            1 => {
                bytes.remove(at);
            }
            2 => bytes.insert(at, rng.next() as u8),
            _ => bytes[at] = *rng.pick(b" :-#\"'{}[]0\n"),
        }
        if bytes.is_empty() {
            break;
        }
    }
    bytes
}

#[test]
fn a_field_that_was_added_after_the_beta_of_1_37_has_its_name() {
    // A Node with status (3), nodeInfo (7), and in that field 12.
    let stored = b"k8s\0\x0a\x0a\x0a\x02v1\x12\x04Node\x12\x06\x1a\x04\x3a\x02\x60\x01\x1a\0\x22\0";
    assert!(yaml_of(stored).contains("runningInUserNamespace: true"));
}
