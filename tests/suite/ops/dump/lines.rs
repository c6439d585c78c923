//! Property tests of the dump format, using the assertions of the fuzz target.

#[path = "../../../fuzz/src/dump.rs"]
mod target;

use boltfs::value::dump::parse::{DumpContent, DumpEntry};
use boltfs::value::dump::shown::LineValue;

use crate::common::Rng;
use crate::common::rng::{Floor, assert_floor, seeded};

#[rustfmt::skip]
const KEY_PARTS: [&[u8]; 14] = [
    b"/", b"%", b"%2F", b"0x", b"00ff", b".", b".bak", b"\0boltfs", b".boltfs", b"\"\\", b"\xff",
    "é\u{85}".as_bytes(), b"%~0123456789abcdef", &[b'k'; 130],
];

#[rustfmt::skip]
const SCALARS: [&str; 10] = [
    "18446744073709551617", "1e400", "-0.10", "null", "true", r#""\u003c\/""#, r#""\ud800""#,
    r#""}\",""#, "\"\u{7f}\u{9b}\"", "\"é\u{2028}\"",
];

#[rustfmt::skip]
const LINE_PARTS: [&str; 15] = [
    "{", "}", ",", ":", "\"", "\\", " ", "\r", "[", r#","sequence":7"#, r#","newline":true"#, "%",
    "\x0c", r#","shown":[1.0]"#, r#","int":true"#,
];

fn random_key(rng: &mut Rng) -> Vec<u8> {
    let parts = (0..rng.range(1, 4)).map(|_| {
        let len = *rng.pick(&[1, 8, 200]);
        if rng.one_in(5) {
            return rng.bytes(len);
        }
        rng.pick(&KEY_PARTS).to_vec()
    });
    parts.flatten().collect()
}

fn random_json(rng: &mut Rng, depth: usize, space: &str) -> String {
    if depth == 0 {
        return (*rng.pick(&SCALARS)).to_owned();
    }
    let (open, name, close) = match rng.below(2) {
        0 => ('[', String::new(), ']'),
        _ => ('{', format!("\"a\":{space}"), '}'),
    };
    let members = (0..rng.below(4))
        .map(|_| name.clone() + &random_json(rng, depth - 1, space))
        .collect::<Vec<_>>()
        .join(&format!(",{space}"));
    format!("{open}{members}{close}")
}

// Proves U11.
#[test]
fn any_key_and_value_round_trip_through_a_dump_line() {
    seeded(0x97bd_c4c3_2191, 3000, |_, rng| {
        let depth = rng.below(4);
        let space = *rng.pick(&["", "", " ", "\n"]);
        let value = random_json(rng, depth, space) + *rng.pick(&["", "", "\n", " ", "\r\n"]);
        target::round_trip(&DumpEntry {
            path: vec![random_key(rng), random_key(rng)],
            content: DumpContent::Value(LineValue::stored(value.into())),
        });
        let len = rng.below(400);
        target::run(&rng.bytes(len));
    });
}

#[test]
fn a_mutated_line_is_refused_or_valid() {
    let mut accepted = 0;
    seeded(0x4614_7117_37a5, 5000, |_, rng| {
        let value = random_json(rng, 2, " ");
        let mut line = format!(r#"{{"path":"b/0x00ff","json":{value}}}"#).into_bytes();
        for _ in 0..rng.below(3) {
            let at = rng.below(line.len());
            line.splice(at..at + rng.below(2), rng.pick(&LINE_PARTS).bytes());
        }
        accepted += usize::from(target::as_line(&line));
    });
    assert_floor("accepted lines", accepted, Floor { quick: 80, full: 800 });
}
