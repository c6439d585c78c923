//! A model test with random values and edits. An independent encoder computes the expected bytes.

use boltfs::value::editable::{NoSearch, SaveOutcome, Values, save, shown};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::common::rng::{Rng, seeded};
use crate::common::tree::to_hex;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Protobuf,
    /// Without `str8` and `bin`.
    OldMessagePack,
}

#[derive(Debug, Clone)]
enum Model {
    Unsigned(i64),
    Negative(i64),
    Text(String),
    Bytes(Vec<u8>),
    Time(Timestamp),
    /// At least two items of one type, which is not a list.
    List(Vec<Model>),
    /// Ascending numbers. Number 1 is text, by which the format is recognized.
    Map(Vec<(u64, Model)>),
}

fn random_text(rng: &mut Rng) -> Model {
    let len = *rng.pick(&[3, 5, 31, 32, 127, 128, 300]);
    let letters = ['a', 'Z', ' ', '"', '\\', '<', 'é', '😀'];
    Model::Text((0..len).map(|_| *rng.pick(&letters)).collect())
}

fn random_map(rng: &mut Rng, depth: usize) -> Model {
    let mut fields = vec![(1, random_text(rng))];
    for index in 1..rng.range(1, 6) as u64 {
        let prototype = match rng.below(if depth < 3 { 7 } else { 5 }) {
            0 => Model::Unsigned(0),
            1 => Model::Negative(-1),
            2 => Model::Text(String::new()),
            3 => Model::Bytes(Vec::new()),
            4 => Model::Time(Timestamp::UNIX_EPOCH),
            _ => random_map(rng, depth + 1),
        };
        let field = if rng.one_in(3) {
            Model::List((0..rng.range(2, 5)).map(|_| prototype.random_like(rng)).collect())
        } else {
            prototype.random_like(rng)
        };
        fields.push((index * 7, field));
    }
    Model::Map(fields)
}

fn varint(mut number: u64) -> Vec<u8> {
    let mut out = Vec::new();
    while number > 127 {
        out.push(number as u8 | 128);
        number >>= 7;
    }
    out.push(number as u8);
    out
}

impl Model {
    /// Returns a value of the same type with other content.
    fn random_like(&self, rng: &mut Rng) -> Model {
        let magnitude = (rng.next() >> rng.range(1, 63)) as i64;
        match self {
            Model::Unsigned(_) => Model::Unsigned(magnitude),
            Model::Negative(_) => Model::Negative(-1 - magnitude),
            Model::Text(_) => random_text(rng),
            Model::Bytes(_) => {
                let len = rng.below(40);
                Model::Bytes([vec![0xff; 4], rng.bytes(len)].concat())
            }
            Model::Time(_) => {
                let seconds = rng.below(1 << 33) as i64 - (1 << 32);
                Model::Time(Timestamp::new(seconds, rng.below(1_000_000_000) as i32).unwrap())
            }
            Model::List(items) => {
                Model::List(items.iter().map(|item| item.random_like(rng)).collect())
            }
            Model::Map(fields) => {
                let random_like =
                    |(number, field): &(u64, Model)| (*number, field.random_like(rng));
                Model::Map(fields.iter().map(random_like).collect())
            }
        }
    }

    /// Changes a scalar, inserts, removes or moves a list item, or adds or removes a field.
    fn edit(&mut self, rng: &mut Rng) {
        match self {
            Model::List(items) => {
                let at = rng.below(items.len());
                match rng.below(4) {
                    0 => items.insert(at, items[0].random_like(rng)),
                    1 if items.len() > 2 => {
                        items.remove(at);
                    }
                    2 => items.rotate_left(at),
                    _ => items[at] = items[at].random_like(rng),
                }
            }
            Model::Map(fields) => {
                let at = rng.below(fields.len());
                match rng.below(6) {
                    0 => {
                        let (last_number, _) = fields[fields.len() - 1];
                        fields.push((last_number + 1, random_text(rng)));
                    }
                    1 if at > 0 => {
                        fields.remove(at);
                    }
                    _ => {
                        let (_, field) = &mut fields[at];
                        field.edit(rng);
                    }
                }
            }
            scalar => *scalar = scalar.random_like(rng),
        }
    }

    fn to_json(&self, format: Format) -> Value {
        match self {
            Model::Unsigned(n) | Model::Negative(n) if n.unsigned_abs() > 1 << 53 => {
                json!(n.to_string())
            }
            Model::Unsigned(n) | Model::Negative(n) => json!(n),
            Model::Text(text) => json!(text),
            Model::Bytes(bytes) => json!(format!("0x{}", to_hex(bytes))),
            Model::Time(time) => json!(time.to_string()),
            Model::List(items) => items.iter().map(|item| item.to_json(format)).collect(),
            Model::Map(fields) => fields
                .iter()
                .map(|(number, field)| (field_name(*number, format), field.to_json(format)))
                .collect(),
        }
    }

    /// Returns the bytes of a whole value, or the content of a string.
    fn to_bytes(&self, format: Format) -> Vec<u8> {
        let mut out = Vec::new();
        match self {
            Model::Text(text) => out.extend(text.as_bytes()),
            Model::Bytes(bytes) => out.extend(bytes),
            Model::Time(time) => {
                // Go's encoding: version 1, seconds since the year 1, nanoseconds, and -1 for UTC.
                let nanos = time.as_nanosecond() + 62_135_596_800_000_000_000;
                out.push(1);
                out.extend(((nanos / 1_000_000_000) as i64).to_be_bytes());
                out.extend(((nanos % 1_000_000_000) as i32).to_be_bytes());
                out.extend([0xff, 0xff]);
            }
            Model::Map(fields) if format == Format::Protobuf => {
                for (number, field) in fields {
                    field.write_protobuf(*number, &mut out);
                }
            }
            _ => self.write_msgpack(&mut out),
        }
        out
    }

    fn write_protobuf(&self, number: u64, out: &mut Vec<u8>) {
        match self {
            Model::Unsigned(n) | Model::Negative(n) => {
                out.extend([varint(number << 3), varint(*n as u64)].concat());
            }
            Model::List(items) => items.iter().for_each(|item| item.write_protobuf(number, out)),
            _ => {
                let bytes = self.to_bytes(Format::Protobuf);
                out.extend([varint(number << 3 | 2), varint(bytes.len() as u64), bytes].concat());
            }
        }
    }

    fn write_msgpack(&self, out: &mut Vec<u8>) {
        let format = Format::OldMessagePack;
        match self {
            Model::Unsigned(n) | Model::Negative(n) => {
                rmp::encode::write_sint(out, *n).unwrap();
            }
            Model::List(items) => {
                rmp::encode::write_array_len(out, items.len() as u32).unwrap();
                items.iter().for_each(|item| item.write_msgpack(out));
            }
            Model::Map(fields) => {
                rmp::encode::write_map_len(out, fields.len() as u32).unwrap();
                for (number, field) in fields {
                    Model::Text(field_name(*number, format)).write_msgpack(out);
                    field.write_msgpack(out);
                }
            }
            _ => {
                let bytes = self.to_bytes(format);
                // A `fixstr` or a `str16`.
                match bytes.len() as u16 {
                    len @ ..32 => out.push(0xa0 | len as u8),
                    len => out.extend([0xda, (len >> 8) as u8, len as u8]),
                }
                out.extend(bytes);
            }
        }
    }
}

fn field_name(number: u64, format: Format) -> String {
    match format {
        Format::Protobuf => number.to_string(),
        Format::OldMessagePack => format!("Field{number}"),
    }
}

// Proves V19.
#[test]
fn an_edit_gives_the_bytes_that_an_encoder_writes_for_the_edited_value() {
    seeded(0x174a_d45e_cb28, 1000, |_, rng| {
        let format = *rng.pick(&[Format::Protobuf, Format::OldMessagePack]);
        let mut model = random_map(rng, 0);
        for _ in 0..3 {
            let stored = model.to_bytes(format);
            let text = shown(&stored, Values::Json).expect("the value is shown as JSON");
            let read: Value = serde_json::from_slice(&text).unwrap();
            assert_eq!(read, model.to_json(format));
            model.edit(rng);
            let edited = model.to_json(format).to_string();
            let saved = save(edited.as_bytes(), &[&stored], Values::Json, &NoSearch);
            assert_eq!(saved, SaveOutcome::Encoded(model.to_bytes(format)), "{edited}");
        }
    });
}

// Proves V18.
#[test]
fn random_bytes_are_almost_never_taken_for_a_structure() {
    let mut count = 0;
    seeded(0xb698_096a_569a, 200, |_, rng| {
        for _ in 0..100 {
            let len = rng.range(8, 64);
            count += usize::from(shown(&rng.bytes(len), Values::Json).is_some());
        }
    });
    assert!(count <= 3, "{count} of 20,000");
}
