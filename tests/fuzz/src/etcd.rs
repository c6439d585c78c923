//! MVCC records, key paths, Kubernetes objects and YAML: parsing never panics, and accepted input
//! survives a round trip.
//!
//! The first byte selects the format of the rest.

use boltfs::etcd::mvcc::record::{KeyValue, RecordKey};
use boltfs::fs::program::names::{self, KeyKind};
use boltfs::k8s::display::{ObjectForm, Saved, ShownValue, read, save};
use boltfs::k8s::format::cbor;
use boltfs::k8s::object::{self, MAGIC};
use boltfs::k8s::schema::Schema;
use boltfs::value::object::Node;
use boltfs::value::object::json;

pub fn run(input: &[u8]) {
    let Some((mode, rest)) = input.split_first() else {
        return;
    };
    if *mode == b'c' {
        return verify_stored(&[cbor::MAGIC, rest].concat());
    }
    match mode % 4 {
        0 => verify_record(rest),
        1 => verify_stored(&[MAGIC, rest].concat()),
        2 => verify_written(rest),
        _ => verify_path(rest),
    }
}

fn verify_record(bytes: &[u8]) {
    if let Ok(key) = RecordKey::from_bytes(bytes) {
        assert_eq!(key.to_bytes(), bytes);
    }
    if let Ok(kv) = KeyValue::from_bytes(bytes) {
        assert_eq!(KeyValue::from_bytes(&kv.to_bytes()), Ok(kv));
    }
}

/// Asserts that a stored object can be restored from its YAML and JSON forms.
fn verify_stored(value: &[u8]) {
    let Some(before) = object::read(value) else {
        assert_eq!(ShownValue::of(value, ObjectForm::Yaml), ShownValue::AsStored);
        return;
    };
    for form in [ObjectForm::Yaml, ObjectForm::Json] {
        let text = match ShownValue::of(value, form) {
            ShownValue::Object(text) => text,
            ShownValue::AsStored if value.starts_with(b"{") => value.to_vec(),
            ShownValue::AsStored => panic!("an object is shown as it is stored"),
        };
        assert_eq!(save(&text, Some(value)), Ok(Saved::Same));
        // decode(encode(decode(x))) must equal decode(x). Objects that a server would reject are
        // not encoded.
        let node = read(std::str::from_utf8(&text).unwrap()).expect("the shown text parses");
        if let Ok(bytes) = object::encode(Schema::get(), &node, Some(value)) {
            assert_eq!(object::read(&bytes).map(canonical), Some(canonical(before.clone())));
        }
    }
}

/// Returns `object` as JSON with sorted members, so that only its meaning is compared.
fn canonical(mut object: Node) -> String {
    let mut text = String::new();
    json::sort(&mut object);
    json::write(&mut text, &object);
    text
}

/// Saves `text`, and verifies the round trip if it is accepted as an object.
fn verify_written(text: &[u8]) {
    if let Ok(Saved::Changed(value)) = save(text, None) {
        verify_stored(&value);
    }
}

fn verify_path(bytes: &[u8]) {
    if let Ok(key) = names::key(bytes) {
        let paths = [names::path(&key, KeyKind::Leaf), names::path(&key, KeyKind::Prefix)];
        assert!(paths.iter().any(|path| path == bytes));
    }
    for kind in [KeyKind::Leaf, KeyKind::Prefix] {
        let path = names::path(bytes, kind);
        let is_cut = path.windows(2).any(|pair| pair == b"%~");
        if !is_cut && !bytes.is_empty() {
            assert_eq!(names::key(&path).as_deref(), Ok(bytes));
        }
    }
}
