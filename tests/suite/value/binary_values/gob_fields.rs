//! The rules for single fields, which gob shares with the other formats. Go decodes the results.

use boltfs::value::editable::{NoSearch, SaveOutcome, Values, save, shown};
use serde_json::{Value, json};

use super::judges::{self, gob};

fn encode(settings: Value) -> Vec<u8> {
    judges::encode(&[(gob("settings"), settings)]).remove(0)
}

fn json_of(value: &[u8]) -> Value {
    serde_json::from_slice(&shown(value, Values::All).unwrap()).unwrap()
}

fn edit(stored: &[u8], change: impl FnOnce(&mut Value)) -> SaveOutcome {
    let mut json = json_of(stored);
    change(&mut json);
    save(json.to_string().as_bytes(), &[stored], Values::All, &NoSearch)
}

#[track_caller]
fn encoded(outcome: SaveOutcome) -> Vec<u8> {
    match outcome {
        SaveOutcome::Encoded(bytes) => bytes,
        other => panic!("{other:?}"),
    }
}

fn go_reads(value: &[u8]) -> Value {
    judges::decode(&[(gob("settings"), value.to_vec())]).remove(0)
}

// Proves V48.
#[test]
fn a_stored_field_stays_stored_and_an_omitted_one_omitted() {
    let stored = encode(json!({"On": true, "Limit": 5, "Parts": [{"On": true}, {}]}));
    let zeros = encoded(edit(&stored, |json| {
        json["On"] = false.into();
        json["Limit"] = 0.into();
        json["Parts"].as_array_mut().unwrap().reverse();
    }));
    let read = go_reads(&zeros);
    assert_eq!([&read["On"], &read["Limit"]], [&json!(false), &json!(0)]);
    assert_eq!(read["Parts"], json!([{"On": null}, {"On": true}]));

    let read = go_reads(&encoded(edit(&zeros, |json| json["On"] = Value::Null)));
    assert_eq!([&read["On"], &read["Limit"]], [&Value::Null, &json!(0)]);
}

// Proves V48.
#[test]
fn a_field_in_hex_takes_only_hex() {
    let stored = encode(json!({"IP": "CgAAAQ==", "Total": 1000}));
    let without_total = encode(json!({}));
    for (stored, field) in [(&stored, "IP"), (&stored, "Total"), (&without_total, "Total")] {
        let outcome = edit(stored, |json| json[field] = "2000".into());
        let expected = format!("{field}: expected bytes");
        assert!(
            matches!(&outcome, SaveOutcome::Refused(why) if why.contains(&expected)),
            "{outcome:?}"
        );
    }
    let changed = encoded(edit(&stored, |json| json["IP"] = "0x0a000009".into()));
    assert_eq!(go_reads(&changed)["IP"], "CgAACQ==");
}

// Proves V48.
#[test]
fn every_time_from_year_1_to_9999_is_a_time() {
    let other = encode(json!({"Until": "2025-01-01T00:00:00Z"}));
    for time in [
        "0001-01-01T00:00:00+01:00",
        "0001-01-01T00:00:00.5Z",
        "9999-12-31T23:59:59Z",
        "9999-12-31T23:59:59.999999999-05:30",
    ] {
        assert_eq!(json_of(&encode(json!({"Until": time})))["Until"], time);
        let changed = encoded(edit(&other, |json| json["Until"] = time.into()));
        assert_eq!(go_reads(&changed)["Until"], time);
    }
    let never = "9999-12-31T23:59:59Z";
    let packed = encoded(edit(b"\x81\xa1t\xd6\xff\0\0\0\0", |json| json["t"] = never.into()));
    assert_eq!(packed, b"\x81\xa1t\xc7\x0c\xff\0\0\0\0\0\0\0\x3a\xff\xf4\x41\x7f");
    assert_eq!(json_of(&packed)["t"], never);
    // The form in an export of 0.5.0.
    let in_hex = edit(&packed, |json| json["t"] = "0x000000000000003afff4417f".into());
    assert_eq!(encoded(in_hex), packed);
}

// Proves V48.
#[test]
fn a_time_with_seconds_in_its_zone_keeps_its_bytes() {
    let definition = b"\x10\xff\x81\x05\x01\x01\x04Time\x01\xff\x82\0\0\0";
    let time = b"\x02\0\0\0\x0e\xe1\x0f\xe5\xc0\0\0\0\0\0\x35\x1c";
    let stream = |number: &[u8]| {
        [definition, &b"\x14\xff\x82\0\x10"[..], time, b"\x03\x04\0", number].concat()
    };
    assert_eq!(json_of(&stream(b"\x02")), json!({"$stream": ["2026-01-31T12:00:00Z", 1]}));
    assert_eq!(
        encoded(edit(&stream(b"\x02"), |json| json["$stream"][1] = 2.into())),
        stream(b"\x04")
    );
}
