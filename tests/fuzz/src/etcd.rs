//! etcd's records and paths, Kubernetes objects and YAML: nothing panics, and what is read comes
//! back the same.
//!
//! The first byte says what the rest is.

use boltfs::etcd::mvcc::record::{KeyValue, RecordKey};
use boltfs::k8s::display::{Form, Saved, Shown, read, save};
use boltfs::k8s::format::{cbor, json};
use boltfs::k8s::node::Node;
use boltfs::k8s::object::{self, MAGIC};
use boltfs::k8s::schema::Schema;
use boltfs::keyspace::names::{self, KeyKind};

pub fn run(input: &[u8]) {
    let Some((mode, rest)) = input.split_first() else {
        return;
    };
    match mode % 4 {
        _ if *mode == b'c' => stored(&[cbor::MAGIC, rest].concat()),
        0 => record(rest),
        1 => stored(&[MAGIC, rest].concat()),
        2 => written(rest),
        _ => path(rest),
    }
}

fn record(bytes: &[u8]) {
    if let Ok(key) = RecordKey::from_bytes(bytes) {
        assert_eq!(key.to_bytes(), bytes);
    }
    if let Ok(kv) = KeyValue::from_bytes(bytes) {
        assert_eq!(KeyValue::from_bytes(&kv.to_bytes()), Ok(kv));
    }
}

/// A stored object that is shown comes back from what is shown.
fn stored(value: &[u8]) {
    let Some(before) = object::read(value) else {
        assert_eq!(Shown::of(value, Form::Yaml), Shown::AsStored);
        return;
    };
    for form in [Form::Yaml, Form::Json] {
        let text = match Shown::of(value, form) {
            Shown::Object(text) => text,
            Shown::AsStored if value.starts_with(b"{") => value.to_vec(),
            Shown::AsStored => panic!("an object is shown as it is stored"),
        };
        assert_eq!(save(&text, Some(value)), Ok(Saved::Same));
        // The law: decode(encode(decode(x))) = decode(x). What a server would not read is refused.
        let node = read(std::str::from_utf8(&text).expect("text")).expect("what is shown is read");
        if let Ok(bytes) = object::encode(Schema::get(), &node, Some(value)) {
            assert_eq!(object::read(&bytes).map(said), Some(said(before.clone())));
        }
    }
}

/// What an object says: of one in JSON, the lines and the order of its members say nothing.
fn said(mut object: Node) -> String {
    let mut text = String::new();
    json::sort(&mut object);
    json::write(&mut text, &object);
    text
}

/// What is written and taken for an object is shown as one, and means the same then.
fn written(text: &[u8]) {
    if let Ok(Saved::Changed(value)) = save(text, None) {
        stored(&value);
    }
}

fn path(bytes: &[u8]) {
    if let Ok(key) = names::key(bytes) {
        let paths = [
            names::path(&key, KeyKind::Leaf),
            names::path(&key, KeyKind::Prefix),
        ];
        assert!(paths.iter().any(|path| path == bytes));
    }
    for is_directory in [false, true] {
        let path = names::path(bytes, KeyKind::prefix_if(is_directory));
        let is_cut = path.windows(2).any(|pair| pair == b"%~");
        if !is_cut && !bytes.is_empty() {
            assert_eq!(names::key(&path).as_deref(), Ok(bytes));
        }
    }
}
