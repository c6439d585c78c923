//! `--decoded` and `--values all` agree on the format of a value.

use std::collections::BTreeMap;

use boltfs::value::decoded::{decoded, is_passed_through};
use boltfs::value::editable::{Values, shown};
use serde_json::Value;

use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::tree::to_hex;

/// The words with which `--decoded` names each format.
const GOB: &str = "can be gob";
const PROTOBUF: &str = "can be a protobuf message";
const MSGPACK: &str = "can be MessagePack";
const PREFIXED_JSON: &str = "can be JSON after the prefix";
const TIME: &str = "can be a time";

/// Returns `content`, which is shorter than 16 KiB, after its length as a varint.
fn protobuf_bytes(content: &[u8]) -> Vec<u8> {
    match content.len() {
        len @ ..128 => [&[len as u8], content].concat(),
        len => [&[len as u8 | 128, (len >> 7) as u8], content].concat(),
    }
}

/// Returns `content`, which is shorter than 64 KiB, after its length as gob writes it.
fn gob_bytes(content: &[u8]) -> Vec<u8> {
    match content.len() {
        len @ ..128 => [&[len as u8], content].concat(),
        len @ 128..256 => [&[0xff, len as u8], content].concat(),
        len => [&[0xfe, (len >> 8) as u8, len as u8], content].concat(),
    }
}

/// Returns values in each format. Many also parse in a second one: they end in JSON after 8 bytes,
/// or have the length of an integer or a time.
fn random_values(rng: &mut Rng) -> [Vec<u8>; 8] {
    let json = if rng.one_in(4) {
        format!(r#"{{"j":{}}}"#, rng.below(10))
    } else {
        format!(r#"{{"j":"{}"}}"#, "x".repeat(rng.below(400)))
    };
    let json = json.as_bytes();
    let name = protobuf_bytes(&b"abcdef"[..rng.range(3, 6)]);
    let map = [b"\x81\xa1m\xda", &(json.len() as u16).to_be_bytes()[..], json].concat();
    let tag = [rng.below(32) as u8];
    let index = if rng.one_in(2) { 1 } else { rng.below(1000) as u64 };
    [
        gob_bytes(&[b"\x0c\0", &gob_bytes(json)[..]].concat()),
        [b"\n", &name[..], b"\x12", &protobuf_bytes(json)].concat(),
        [b"\n", &name[..]].concat(),
        map.clone(),
        [&tag, &map[..]].concat(),
        [&tag, json].concat(),
        [&index.to_le_bytes(), json].concat(),
        [b"\x01\0\0\0\x0e", &rng.bytes(4)[..], b"\0\0\0\0\xff\xff"].concat(),
    ]
}

/// Returns the format in which one of [`random_values`] was parsed, given its JSON.
fn format_of(json: &Value) -> &'static str {
    match json.as_str() {
        Some(text) if text.ends_with('Z') => TIME,
        Some(_) => GOB,
        None if json.get("j").is_some() => PREFIXED_JSON,
        None if json.get("m").is_some() => MSGPACK,
        None => PROTOBUF,
    }
}

// Proves C9, V18.
#[test]
fn the_first_decoded_reading_has_the_format_of_the_json() {
    let mut counts =
        BTreeMap::from([GOB, PROTOBUF, MSGPACK, PREFIXED_JSON, TIME].map(|it| (it, 0)));
    seeded(0xf0a7_0001, 1000, |_, rng| {
        // `--decoded` names no format for text, such as JSON after a tab.
        for value in random_values(rng).iter().filter(|value| !is_passed_through(value)) {
            let Some(json) = shown(value, Values::All) else {
                continue;
            };
            let format = format_of(&serde_json::from_slice(&json).unwrap());
            let readings = String::from_utf8(decoded(value).into_owned()).unwrap();
            assert!(readings.starts_with(format), "{}: not {format:?}:\n{readings}", to_hex(value));
            *counts.get_mut(format).unwrap() += 1;
        }
    });
    for (format, count) in counts {
        assert_floor(&format!("values that {format}"), count, Floor { quick: 95, full: 950 });
    }
}
