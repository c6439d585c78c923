//! Changes the length of a string in values of each format: correctly, and as `sed` does.

use super::*;
use crate::splitmix::Rng;
use crate::value::codec::varint;

/// The names and values of the fields of a struct.
type Fields = Vec<(String, Item)>;

/// The value of a field.
enum Item {
    Text(String),
    Number(u8),
    Fields(Fields),
}

/// Returns random fields, and the path of the one that holds `text`.
fn random_fields(rng: &mut Rng, depth: usize, text: &str) -> (Fields, String) {
    let count = 1 + rng.below(5);
    let chosen = rng.below(count);
    let mut path = String::new();
    let fields = (0..count).map(|n| {
        let name = format!("F{depth}x{n}");
        let item = match rng.below(3) {
            0 if n == chosen && depth < 3 => {
                let (fields, below) = random_fields(rng, depth + 1, text);
                path = format!("{name}.{below}");
                Item::Fields(fields)
            }
            _ if n == chosen => {
                path.clone_from(&name);
                Item::Text(text.to_owned())
            }
            0 => Item::Number(1 + rng.below(60) as u8),
            1 if depth < 3 => {
                let (fields, _) = random_fields(rng, depth + 1, "another text");
                Item::Fields(fields)
            }
            _ => Item::Text(format!("text {n}")),
        };
        (name, item)
    });
    (fields.collect(), path)
}

fn encode_msgpack(fields: &Fields) -> Vec<u8> {
    let mut out = vec![0x80 | fields.len() as u8];
    let text = |out: &mut Vec<u8>, text: &str| {
        out.extend([0xd9, text.len() as u8]);
        out.extend(text.as_bytes());
    };
    for (name, item) in fields {
        text(&mut out, name);
        match item {
            Item::Text(value) => text(&mut out, value),
            Item::Number(number) => out.push(*number),
            Item::Fields(fields) => out.extend(encode_msgpack(fields)),
        }
    }
    out
}

fn encode_protobuf(fields: &Fields) -> Vec<u8> {
    let mut out = Vec::new();
    for (number, (_, item)) in (1..).zip(fields) {
        let bytes = match item {
            Item::Text(value) => value.as_bytes().to_vec(),
            Item::Number(value) => {
                out.extend([number << 3, *value]);
                continue;
            }
            Item::Fields(fields) => encode_protobuf(fields),
        };
        out.push(number << 3 | 2);
        varint::put(&mut out, bytes.len() as u64);
        out.extend(bytes);
    }
    out
}

/// Encodes an unsigned integer in gob.
fn put_gob_number(out: &mut Vec<u8>, number: usize) {
    match u8::try_from(number) {
        Ok(short @ ..0x80) => out.push(short),
        _ => {
            out.push(0xfe);
            out.extend((number as u16).to_be_bytes());
        }
    }
}

/// Encodes a non-negative signed integer in gob, whose lowest bit is the sign.
fn put_gob_signed(out: &mut Vec<u8>, number: usize) {
    put_gob_number(out, number << 1);
}

fn put_gob_text(out: &mut Vec<u8>, text: &str) {
    put_gob_number(out, text.len());
    out.extend(text.as_bytes());
}

/// Returns the type ID and the encoded value of `fields`, and adds the definition to `types`.
fn encode_gob_struct(types: &mut Vec<Vec<u8>>, fields: &Fields) -> (usize, Vec<u8>) {
    const INT_TYPE: usize = 2;
    const STRING_TYPE: usize = 6;
    const FIRST_USER_TYPE: usize = 65;
    const NEXT_FIELD: u8 = 1;
    const END: u8 = 0;

    let mut value = Vec::new();
    let mut members = Vec::new();
    for (name, item) in fields {
        value.push(NEXT_FIELD);
        let id = match item {
            Item::Text(text) => {
                put_gob_text(&mut value, text);
                STRING_TYPE
            }
            Item::Number(number) => {
                put_gob_signed(&mut value, usize::from(*number));
                INT_TYPE
            }
            Item::Fields(fields) => {
                let (id, inside) = encode_gob_struct(types, fields);
                value.extend(inside);
                id
            }
        };
        members.push(NEXT_FIELD);
        put_gob_text(&mut members, name);
        members.push(NEXT_FIELD);
        put_gob_signed(&mut members, id);
        members.push(END);
    }
    value.push(END);
    let id = FIRST_USER_TYPE + types.len();
    let mut definition = Vec::new();
    // A definition starts with `-id`: its complement, `id - 1`, followed by a set sign bit.
    put_gob_number(&mut definition, (id - 1) * 2 + 1);
    // StructT: a name, and the members.
    definition.extend([3, 1, 1, 1, b'T', 0, 1]);
    put_gob_number(&mut definition, fields.len());
    definition.extend(members);
    definition.extend([END, END]);
    types.push(definition);
    (id, value)
}

fn encode_gob(fields: &Fields) -> Vec<u8> {
    let mut messages = Vec::new();
    let (id, value) = encode_gob_struct(&mut messages, fields);
    let mut value_message = Vec::new();
    put_gob_signed(&mut value_message, id);
    value_message.extend(value);
    messages.push(value_message);
    let mut out = Vec::new();
    for message in messages {
        put_gob_number(&mut out, message.len());
        out.extend(message);
    }
    out
}

// Proves V6.
#[test]
fn only_an_edit_that_leaves_the_lengths_breaks_a_value() {
    const OLD: &str = "10.0.0.12:2380";
    const REPLACEMENTS: [&str; 5] =
        ["10.0.0.9:2380", "10.0.0.123:2380", "x", "10.0.0.12:2380/v1", ""];
    type Format = (&'static str, fn(&Fields) -> Vec<u8>);
    let formats: [Format; 3] =
        [("MessagePack", encode_msgpack), ("protobuf", encode_protobuf), ("gob", encode_gob)];
    for seed in 0..300 {
        let fields_with = |text| random_fields(&mut Rng::new(seed), 0, text);
        let (before, path) = fields_with(OLD);
        for new in REPLACEMENTS {
            let (after, _) = fields_with(new);
            for (format, write) in formats {
                let value = write(&before);
                let at = value
                    .windows(OLD.len())
                    .position(|part| part == OLD.as_bytes())
                    .expect("the value contains the old text");
                let by_sed = [&value[..at], new.as_bytes(), &value[at + OLD.len()..]].concat();
                let found = broken(&value, &by_sed)
                    .unwrap_or_else(|| panic!("{format} {seed} {new:?} {value:?}"));
                assert_eq!(found.format, format);
                assert_eq!(
                    found.lengths,
                    Some(Lengths { prefix: OLD.len(), actual: new.len() }),
                    "{found:?}"
                );
                if format != "protobuf" {
                    assert_eq!(found.place, path);
                }
                assert_eq!(broken(&value, &write(&after)), None, "{format} {seed} {new:?}");
            }
        }
    }
}

#[test]
fn other_changes_break_nothing() {
    let pairs: [(&[u8], &[u8]); 7] = [
        // A field is added after a string, or before a similar one.
        (b"\x12\x03abc", b"\x12\x03abc\x1a\x03abd"),
        (b"\x12\x03abc", b"\x12\x03abd\x12\x03abc"),
        (b"\x12\x03abd\x12\x03abc", b"\x12\x03abc"),
        // Neither was a structure.
        (b"\x01\x02\x03\x04", b"\x01\x02\x03"),
        (b"text", b"other"),
        (b"\n\nHeading\n", b"\n\nAnother heading\n"),
        (b"", b"\x12\x03abc"),
    ];
    for (old, new) in pairs {
        assert_eq!(broken(old, new), None, "{old:?} {new:?}");
    }
    // The digits alone would be a field.
    assert!(broken(b"\x12\x03:80\x18\x01", b"\x12\x03:8000\x18\x01").is_some());
    let found = broken(b"\x12\x03abc", b"text").expect("plain text is not a protobuf message");
    assert_eq!((found.format, &*found.place), ("protobuf", "byte 0"));
}
