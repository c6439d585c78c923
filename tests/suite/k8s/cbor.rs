//! Custom resources that kube-apiserver 1.34 has stored as CBOR, with its CBORServingAndStorage on.

use std::collections::BTreeMap;
use std::fs;

use boltfs::etcd::mvcc::index::Index;
use boltfs::k8s::display::{ObjectForm, Saved, ShownValue, save};
use boltfs::k8s::format::cbor::{self, CborError};
use boltfs::k8s::object;
use boltfs::k8s::schema::Schema;
use boltfs::k8s::verify::{Unreadable, verify};
use boltfs::value::object::json;
use boltfs::value::object::{MapMember, Node, Value};

use super::{fixture_values, mutate};
use crate::common::mount::boltfs;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::{Mount, Rng, TempDir};
use crate::etcd::support::keys::{live_values, open, unpack};

const GADGETS: &str = "/registry/example.com/gadgets/shop/";

/// Returns the stored gadgets by name.
fn gadgets() -> BTreeMap<String, Vec<u8>> {
    fixture_values("k134-cbor.db")
        .into_iter()
        .filter_map(|(key, value)| {
            let name = key.strip_prefix(GADGETS)?.to_owned();
            Some((name, value))
        })
        .collect()
}

fn shown_text(stored: &[u8], form: ObjectForm) -> String {
    match ShownValue::of(stored, form) {
        ShownValue::Object(text) => String::from_utf8(text).unwrap(),
        ShownValue::AsStored => panic!("not shown as an object"),
    }
}

/// Returns the object as JSON with sorted fields. Go writes a whole float as an integer.
fn canonical_json(mut node: Node) -> String {
    fn plain(node: &mut Node) {
        match &mut node.value {
            Value::Number(number) if number.parse::<i64>().is_err() => {
                *number = number.parse::<f64>().unwrap().to_string().into();
            }
            Value::List(items) => items.iter_mut().for_each(plain),
            Value::Map(members) => members.iter_mut().for_each(|member| plain(&mut member.node)),
            _ => {}
        }
    }
    let mut text = String::new();
    plain(&mut node);
    json::sort(&mut node);
    json::write(&mut text, &node);
    text
}

// Proves K3.
#[test]
fn stored_cbor_decodes_to_the_object_that_kube_apiserver_serves() {
    let gadgets = gadgets();
    assert_eq!(gadgets.len(), 3);
    for (name, stored) in &gadgets {
        let node = cbor::read(stored).unwrap();
        assert_eq!(cbor::write(&node).unwrap(), *stored, "{name}");
        for form in [ObjectForm::Yaml, ObjectForm::Json] {
            let text = shown_text(stored, form);
            assert_eq!(save(text.as_bytes(), Some(stored)), Ok(Saved::Same), "{name}");
            // The parsed text encodes to the original bytes.
            let read = boltfs::k8s::display::read(&text).unwrap();
            let encoded = object::encode(Schema::get(), &read, Some(stored)).unwrap();
            assert_eq!(encoded, *stored, "{name}");
        }
    }
    let served = include_str!("../../fixtures/etcd/k134-cbor.all.json");
    let mut served = json::read(served).unwrap();
    let metadata = served.get_mut("metadata").unwrap();
    metadata.remove(&["resourceVersion"]);
    let shown = json::read(&shown_text(&gadgets["all"], ObjectForm::Json)).unwrap();
    assert_eq!(canonical_json(shown), canonical_json(served));
}

// Proves K91.
#[test]
fn cbor_objects_are_edited_as_yaml_and_new_ones_are_stored_as_cbor() {
    let dir = TempDir::new("cbor");
    let file = unpack("k134-cbor.db", &dir);
    let before = live_values(&file);
    let mount = Mount::new(&file, &["--etcd"]);
    mount.sh(r"cd registry/example.com/gadgets/shop
         cp all ../all
         cat ../all >all
         rm ../all
         sed -i s/10.0.0.99/10.0.0.100/ one
         printf 'apiVersion: example.com/v1\nkind: Gadget\nspec: {size: 1.5}\n' >new");
    assert_eq!(mount.sh("cut -f 1 .boltfs/pending"), "added\nchanged\n");
    mount.umount();
    let manifest = dir.join("manifest.json");
    fs::write(
        &manifest,
        r#"{"apiVersion": "example.com/v1", "kind": "Gadget", "metadata": {"labels": {"a": "b"}}}"#,
    )
    .unwrap();
    let put = boltfs().arg("put").arg(&file).arg(format!(".etcd{GADGETS}put")).arg(&manifest);
    put.run().expect_success();
    let after = live_values(&file);
    for (key, value) in &after {
        assert_eq!(verify(Schema::get(), value), Ok(()), "{key}");
        let Some(name) = key.strip_prefix(GADGETS) else {
            assert_eq!(before.get(key), Some(value), "{key}");
            continue;
        };
        let node = cbor::read(value).unwrap_or_else(|e| panic!("{key} is no CBOR: {e:?}"));
        assert_eq!(cbor::write(&node).unwrap(), *value);
        assert_eq!(node.text_at(&["metadata", "name"]), name);
        assert_eq!(node.text_at(&["metadata", "namespace"]), "shop");
        assert_eq!(node.text_at(&["metadata", "uid"]).len(), 36);
        let is_changed = before.get(key) != Some(value);
        assert_eq!(is_changed, ["new", "one", "put"].contains(&name), "{name}");
        match name {
            "one" => assert_eq!(node.text_at(&["spec", "host"]), "10.0.0.100"),
            "two" => assert_eq!(node.text_at(&["spec", "host"]), "10.0.0.99"),
            _ => {}
        }
    }
    assert_eq!(after.len(), before.len() + 2);
}

// Proves K9.
#[test]
fn a_deleted_cbor_object_is_restored_byte_for_byte() {
    let dir = TempDir::new("cbor-deleted");
    let file = unpack("k134-cbor.db", &dir);
    // The object was deleted at revision 207.
    let mount = Mount::new(&file, &[]);
    let key = format!("{GADGETS}gone");
    mount.sh(&format!("cd .etcd@206; cp --parents .{key} ../.etcd/"));
    mount.umount();
    let snapshot = open(&file);
    let index = Index::at(&snapshot, 206).unwrap();
    let position = index.find(&snapshot, key.as_bytes()).unwrap();
    let was = index.get(&snapshot, position).unwrap().value;
    assert!(was.starts_with(cbor::MAGIC));
    assert_eq!(live_values(&file)[&key], was);
}

/// An older kube-apiserver reads no CBOR.
// Proves K91.
#[test]
fn a_cbor_object_that_is_copied_among_json_objects_becomes_json() {
    let dir = TempDir::new("cbor-copied");
    let file = unpack("k136.snap.db", &dir);
    let two = dir.join("two");
    let stored = &gadgets()["two"];
    fs::write(&two, stored).unwrap();
    let key = "/registry/example.com/widgets/default/two";
    let put = boltfs().arg("put").arg(&file).arg(format!(".etcd{key}"));
    put.arg(&two).arg("--force").run().expect_success();
    let value = &live_values(&file)[key];
    let text = std::str::from_utf8(value).unwrap();
    assert!(text.starts_with("{\"apiVersion\":\"example.com/v1\",\"kind\":\"Gadget\""), "{text}");
}

// Proves K3.
#[test]
fn invalid_cbor_is_found() {
    let verify = |body: &[u8]| verify(Schema::get(), &[cbor::MAGIC, body].concat());
    let broken = [
        &b"\x1b\x80\0\0\0\0\0\0\0"[..],          // more than an int64
        b"\xf9\x7e\x00",                         // NaN
        b"\xf9\x7c\x00",                         // infinity
        b"\xf7",                                 // undefined
        b"\xa2\x41a\x01\x41a\x02",               // a name twice
        b"\x82\x01",                             // an item is missing
        b"\x9b\xff\xff\xff\xff\xff\xff\xff\xff", // an array of 2^64 - 1 items
        b"\xbb\xff\xff\xff\xff\xff\xff\xff\xff", // a map of that length
        b"\x5b\xff\xff\xff\xff\xff\xff\xff\xff", // a string of that length
        b"\x01\x01",                             // a second value
        b"",
    ];
    for body in broken {
        assert_eq!(verify(body), Err(Unreadable::Cbor), "{body:x?}");
    }
    // These values are valid CBOR without a JSON form, so they are shown as stored.
    let not_utf8 = b"\xa1\x41a\x41\xff";
    let tagged = b"\xa1\x41a\xc0\x41b";
    let nested_arrays = [&[0x81; 500][..], &[0]].concat();
    for body in [&not_utf8[..], tagged, &nested_arrays] {
        assert_eq!(verify(body), Ok(()));
        let stored = [cbor::MAGIC, body].concat();
        assert_eq!(cbor::read(&stored), Err(CborError::Foreign));
        assert_eq!(ShownValue::of(&stored, ObjectForm::Yaml), ShownValue::AsStored);
    }
    let number = Node::new(Value::Number("1e999".into()));
    let refusal = cbor::write(&number).unwrap_err();
    assert_eq!(refusal.to_string(), "expected a 64-bit number, found 1e999");
}

fn random_node(rng: &mut Rng, depth: usize) -> Node {
    let name = |rng: &mut Rng| {
        let length = *rng.pick(&[0, 1, 5, 23, 24, 300]);
        (0..length).map(|_| *rng.pick(&['a', 'é', '\n', '0', '😀'])).collect::<String>()
    };
    Node::new(match rng.below(if depth > 4 { 5 } else { 7 }) {
        0 => Value::Null,
        1 => Value::Bool(rng.one_in(2)),
        2 => Value::Number(((rng.next() as i64) >> rng.below(64)).to_string().into()),
        3 => match f64::from_bits(rng.next()) {
            number if number.is_finite() => Value::Number(format!("{number:e}").into()),
            _ => Value::Number("1e5".into()),
        },
        4 => Value::Text(name(rng).into()),
        5 => Value::List((0..rng.below(30)).map(|_| random_node(rng, depth + 1)).collect()),
        _ => {
            let members: BTreeMap<String, Node> =
                (0..rng.below(30)).map(|_| (name(rng), random_node(rng, depth + 2))).collect();
            let members = members.into_iter();
            Value::Map(members.map(|(name, node)| MapMember::new(name, node)).collect())
        }
    })
}

// Proves K91.
#[test]
fn any_value_round_trips_through_cbor_and_damage_never_panics() {
    let gadgets: Vec<Vec<u8>> = gadgets().into_values().collect();
    let mut readable = 0;
    seeded(0x4611_fca8_e309, 500, |_, rng| {
        let node = random_node(rng, 0);
        let stored = cbor::write(&node).unwrap();
        let back = cbor::read(&stored).unwrap();
        assert_eq!(cbor::write(&back).unwrap(), stored);
        assert!(canonical_json(back) == canonical_json(node), "the round trip changes the value");

        let gadget = rng.pick(&gadgets[..]).clone();
        let damaged = mutate(rng, &gadget);
        if let Some(node) = object::read(&damaged) {
            let text = shown_text(&damaged, ObjectForm::Yaml);
            assert_eq!(save(text.as_bytes(), Some(&damaged)), Ok(Saved::Same), "{text}");
            let stored = cbor::write(&node).unwrap();
            assert_eq!(cbor::read(&stored), Ok(node));
            readable += 1;
        }
    });
    assert_floor("damaged objects that are readable", readable, Floor { quick: 2, full: 25 });
}
