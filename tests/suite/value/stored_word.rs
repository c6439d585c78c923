//! `grep` skips a value that lacks a word of the pattern. No piece of a value's own text may rule
//! that value out.

use std::collections::HashSet;

use boltfs::k8s::display::{ObjectForm, ShownValue};
use boltfs::k8s::object::MAGIC;
use boltfs::k8s::schema::{Cardinality, FieldType, MessageId, Schema, WellKnownType};
use boltfs::k8s::search::ObjectSearch;
use boltfs::value::codec::protobuf::{put_bytes, put_double, put_number};
use boltfs::value::editable::{Values, shown};
use boltfs::value::gob::search::GobSearch;
use boltfs::value::stored_word::{Literals, Rendering, StoredWord};
use boltfs::value::text;
use serde_json::{Value, json};

use crate::common::environment::new_command;
use crate::common::process::run;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::tree::from_hex;
use crate::common::{TempDir, oracle};
use crate::etcd::support::keys::{live_values, unpack};

/// The lines that have been tried, and the number of their pieces that can skip a value at all.
#[derive(Default)]
struct Trial {
    lines: HashSet<Vec<u8>>,
    selective_pieces: usize,
}

impl Trial {
    /// Tries each piece of 3 to 40 bytes of each new line in `text`, some of them with `-i`.
    /// `rules_out` returns `None` for a piece that skips no value.
    fn try_pieces(&mut self, text: &[u8], rules_out: impl Fn(&Literals) -> Option<bool>) {
        for line in text.split(|&byte| byte == b'\n') {
            // One space of the indentation stands for all.
            let indentation = line.iter().take_while(|&&byte| byte == b' ').count();
            let line = &line[indentation.saturating_sub(1)..];
            if !self.lines.insert(line.to_vec()) {
                continue;
            }
            for (index, piece) in (3..=40).flat_map(|len| line.windows(len)).enumerate() {
                let ignore_case = index % 4 == 3;
                if let Some(is_ruled_out) = rules_out(&Literals::of_text(piece, ignore_case)) {
                    let (piece, line) = (piece.escape_ascii(), line.escape_ascii());
                    assert!(!is_ruled_out, "the pattern {piece} loses the line {line}");
                    self.selective_pieces += 1;
                }
            }
        }
    }

    /// Tries an etcd value as YAML and as JSON. Returns true if it is shown as an object.
    fn try_object(&mut self, stored: &[u8]) -> bool {
        let mut is_object = false;
        for form in [ObjectForm::Yaml, ObjectForm::Json] {
            let text = match ShownValue::of(stored, form) {
                ShownValue::Object(text) => {
                    is_object = true;
                    text
                }
                ShownValue::AsStored => text::shown(stored).into_owned(),
            };
            self.try_pieces(&text, |piece| Some(ObjectSearch::new(piece)?.rules_out(stored)));
        }
        is_object
    }
}

// Proves U910.
#[test]
#[ignore = "slow: scripts/test --all"]
fn no_piece_of_a_real_object_rules_it_out() {
    let dir = TempDir::new("stored-word");
    let mut trial = Trial::default();
    for fixture in ["k136.snap.db", "k136-encrypted.db", "k134-cbor.db"] {
        for stored in live_values(&unpack(fixture, &dir)).values() {
            trial.try_object(stored);
        }
    }
    assert!(trial.selective_pieces > 100_000, "{}", trial.selective_pieces);
}

/// Returns a string in which words follow the characters that YAML or JSON escapes.
fn random_text(rng: &mut Rng) -> String {
    const PARTS: [&str; 20] = [
        "\n", "\t", "\r", "\u{1b}", "\u{8}", "\u{feff}", "\u{2028}", "<", "&", "\"", "\\", "é",
        " ", ":", "/", "ginx:1.2", "web-7", "b@c.org", "Q_x", "null",
    ];
    (0..rng.below(4)).map(|_| *rng.pick(&PARTS)).collect()
}

/// Returns JSON in which some letters are spelled as escapes.
fn random_json(rng: &mut Rng) -> String {
    let json = json!({"spec": {random_text(rng): [random_text(rng), 1.5e-9, true, null]}});
    let json = json.to_string();
    if rng.one_in(3) { json.replace("web", r"w\u0065b") } else { json }
}

fn random_well_known(rng: &mut Rng, special: WellKnownType) -> Vec<u8> {
    let mut out = Vec::new();
    match special {
        WellKnownType::Time => put_number(&mut out, 1, rng.next() >> 32),
        WellKnownType::MicroTime => {
            put_number(&mut out, 1, rng.next() >> 32);
            put_number(&mut out, 2, rng.below(1_000_000_000) as u64);
        }
        WellKnownType::Duration => put_number(&mut out, 1, rng.next() >> rng.below(64)),
        WellKnownType::Quantity => put_bytes(&mut out, 1, b"1.5Gi"),
        WellKnownType::IntOrString => put_number(&mut out, 2, rng.below(70_000) as u64),
        WellKnownType::Json => put_bytes(&mut out, 1, random_json(rng).as_bytes()),
    }
    out
}

fn put_random_value(out: &mut Vec<u8>, rng: &mut Rng, number: u32, kind: FieldType, depth: usize) {
    match kind {
        FieldType::Text => put_bytes(out, number, random_text(rng).as_bytes()),
        FieldType::Bytes => put_bytes(out, number, &rng.bytes(9)),
        FieldType::Bool => put_number(out, number, 1),
        FieldType::Int(_) => put_number(out, number, rng.next() >> 40),
        FieldType::Double => put_double(out, number, *rng.pick(&[-1.5, 2.5e-9, 1e30])),
        FieldType::Special(special) => put_bytes(out, number, &random_well_known(rng, special)),
        FieldType::Message(id) => put_bytes(out, number, &random_message(rng, id, depth + 1)),
    }
}

/// Returns a message with some of its fields, and sometimes with one that the schema lacks.
fn random_message(rng: &mut Rng, id: MessageId, depth: usize) -> Vec<u8> {
    let fields = &Schema::get().message(id).unwrap().fields;
    let mut out = Vec::new();
    for field in fields {
        // Narrow messages are filled, so that the deep ones are reached.
        if depth > 6 || (depth > 0 && rng.below(fields.len()) > 3) {
            continue;
        }
        if field.shape == Cardinality::Map {
            let mut entry = Vec::new();
            put_bytes(&mut entry, 1, random_text(rng).as_bytes());
            put_random_value(&mut entry, rng, 2, field.kind, depth);
            put_bytes(&mut out, field.number, &entry);
        } else {
            put_random_value(&mut out, rng, field.number, field.kind, depth);
        }
    }
    if depth == 0 && rng.one_in(4) {
        put_bytes(&mut out, 999, &rng.bytes(9));
    }
    out
}

fn random_object(rng: &mut Rng, api_version: &str, kind: &str) -> Vec<u8> {
    let mut type_meta = Vec::new();
    put_bytes(&mut type_meta, 1, api_version.as_bytes());
    put_bytes(&mut type_meta, 2, kind.as_bytes());
    let message = random_message(rng, Schema::get().kind(api_version, kind).unwrap(), 0);
    let mut out = MAGIC.to_vec();
    for (number, bytes) in (1..).zip([&type_meta[..], &message, b"", b""]) {
        put_bytes(&mut out, number, bytes);
    }
    out
}

/// Iterates over the words of those lines of the schema that start with `letter`.
fn schema_lines(letter: &str) -> impl Iterator<Item = Vec<&'static str>> {
    let files = [
        include_str!("../../../src/k8s/types/kubernetes.txt"),
        include_str!("../../../src/k8s/types/openshift.txt"),
    ];
    let lines = files.into_iter().flat_map(str::lines);
    lines.map(|line| Vec::from_iter(line.split(' '))).filter(move |words| words[0] == letter)
}

// Proves U910.
#[test]
#[ignore = "slow: scripts/test --all"]
fn no_piece_of_a_generated_object_rules_it_out() {
    let kinds: Vec<_> = schema_lines("K").map(|words| (words[1], words[2])).collect();
    let (mut trial, mut objects) = (Trial::default(), 0);
    seeded(0x5702_0001, 2000, |seed, rng| {
        let (api_version, kind) = kinds[seed as usize % kinds.len()];
        objects += usize::from(trial.try_object(&random_object(rng, api_version, kind)));
        let custom = random_json(rng).replacen('{', r#"{"apiVersion":"a.org/v1","kind":"Job","#, 1);
        assert!(trial.try_object(custom.as_bytes()), "{custom}");
    });
    assert_floor("decoded objects", objects, Floor { quick: 150, full: 1500 });
    assert_floor(
        "selective pieces",
        trial.selective_pieces,
        Floor { quick: 50_000, full: 300_000 },
    );
}

// Proves U910.
#[test]
fn no_name_of_a_field_rules_out_an_object() {
    let mut trial = Trial::default();
    for name in schema_lines("F").map(|words| words[2]) {
        let rules_out = |piece: &Literals| Some(ObjectSearch::new(piece)?.rules_out(MAGIC));
        trial.try_pieces(format!("{name}:").as_bytes(), rules_out);
    }
    assert!(trial.lines.len() > 1000);
}

// Proves U910.
#[test]
#[ignore = "slow: scripts/test --all"]
fn no_piece_of_a_generated_gob_value_rules_it_out() {
    let mut trial = Trial::default();
    seeded(0x5703_0001, 300, |seed, rng| {
        let mut go = new_command(oracle::program());
        let output = run(go.args(["gob-generate", &seed.to_string()])).expect_success();
        for state in serde_json::from_str::<Vec<Value>>(&output.text()).unwrap() {
            let mut stored = from_hex(state["hex"].as_str().unwrap());
            // Go's long string gets characters with escapes, and words that follow them.
            if let Some(at) = stored.windows(8).position(|it| it == b"longlong") {
                let text = random_text(rng);
                stored[at..at + text.len()].copy_from_slice(text.as_bytes());
            }
            let text = shown(&stored, Values::All).unwrap();
            trial.try_pieces(&text, |piece| Some(GobSearch::new(piece)?.rules_out(&stored)));
        }
    });
    assert_floor("selective pieces", trial.selective_pieces, Floor { quick: 5000, full: 50_000 });
}

// Proves U910.
#[test]
fn a_stream_and_a_value_that_is_no_gob_are_not_ruled_out() {
    // The definition of `[]int`, and two values of that type.
    let stream = from_hex(
        "0cff81020102ff820001040000\
        05ff8200010205ff82000104",
    );
    let message_pack =
        b"\x83\xa4name\xa3bob\xa4data\xc4\x03\x01\x02\xff\xa2at\xd6\xff\x65\x53\xf1\x00";
    for stored in [&stream[..], message_pack] {
        let text = shown(stored, Values::All).unwrap();
        let rules_out = |piece: &Literals| Some(GobSearch::new(piece)?.rules_out(stored));
        Trial::default().try_pieces(&text, rules_out);
    }
    let search = GobSearch::new(&Literals::of_text(b"user471", false)).unwrap();
    assert!(search.rules_out(&stream) && !search.rules_out(message_pack));
}

#[test]
fn images_uids_and_addresses_rule_out_other_objects() {
    let stored = b"k8s\0\x0a\x09\x0a\x02v1\x12\x03Pod\x12\x00\x1a\x00\x22\x00";
    for pattern in ["image: registry.k8s.io/pause:3.10", "c8e691e5-008e-44c6", "bob@example.org"] {
        for ignore_case in [false, true] {
            let search = ObjectSearch::new(&Literals::of_text(pattern.as_bytes(), ignore_case));
            assert!(search.unwrap().rules_out(stored), "{pattern}");
        }
    }
}

// Proves U910.
#[test]
fn no_piece_of_a_record_rules_it_out() {
    let message_pack = b"\x86\xa3url\xb2http://a.b/?c=1&d=\xa4city\xa8Z\xc3\xbcrich\n\
        \xa2at\xd6\xff\x65\x53\xf1\x00\xa1f\xca\xff\x80\0\0\xa1g\xca\x30\x89\x70\x5f\xa2on\xc2";
    let json_in_protobuf = b"\x0a\x03abc\x12\x19{\"w\\u0065b\":\"a\\/b\",\"n\":1}";
    let mut trial = Trial::default();
    for stored in [&message_pack[..], json_in_protobuf] {
        trial.try_pieces(&shown(stored, Values::All).unwrap(), |piece| {
            Some(StoredWord::choose(piece, Rendering::RECORD)?.is_missing_from(stored))
        });
    }
    assert!(trial.selective_pieces > 300, "{}", trial.selective_pieces);
}

#[test]
fn a_record_is_ruled_out_if_it_lacks_any_word_in_any_case() {
    let stored = "\u{1}Status\u{4}done\u{9}10.0.0.1 http://a/b?c=1 ſent".as_bytes();
    let is_missing = |pattern: &str, ignore_case| {
        let literals = Literals::of_text(pattern.as_bytes(), ignore_case);
        StoredWord::choose(&literals, Rendering::RECORD).unwrap().is_missing_from(stored)
    };
    for pattern in [r#""Status": "gone""#, r#""Role": "done""#, "http://a/b?c=2", " 10.0.0.2"] {
        assert!(is_missing(pattern, false), "{pattern}");
    }
    assert!(is_missing("STATUS", false) && !is_missing("STATUS", true));
    assert!(!is_missing("SENT", true));
    assert!(StoredWord::choose(&Literals::of_text(b"12.5", false), Rendering::RECORD).is_none());
}
