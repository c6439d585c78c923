//! Records are written with the escapes, spacings and prefixes of several programs. `grep -L` must list
//! exactly the records whose data lack what the pattern asks for. The generator's data are the judge.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::common::case::Case;
use crate::common::fs::{tree, value};
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::tree::Node;
use crate::common::{Options, Oracle, Tree};

/// The pieces of a note.
const PHRASES: [&str; 14] = [
    "Bob <bob@example.org>",
    "jimbob@example.org",
    "first\nurgent",
    "first\turgently",
    r#"up{job="api"}"#,
    r#"up{job="web"}"#,
    r"C:\data\home",
    r"C:\data\old",
    "/api/v1?a&b",
    "Zürich",
    r#"was "admin""#,
    r#"{"on": true,"team":"Q&A"}"#,
    "\nactive\n",
    "nothing",
];

struct Record {
    is_on: bool,
    team: &'static str,
    note: String,
    /// The record is an array with only the note.
    is_array: bool,
}

impl Record {
    fn has_word(&self, word: &str) -> bool {
        let is_in_word = |c: char| c.is_alphanumeric() || c == '_';
        self.note.match_indices(word).any(|(at, _)| {
            !self.note[..at].ends_with(is_in_word)
                && !self.note[at + word.len()..].starts_with(is_in_word)
        })
    }

    fn is_in_team(&self, team: &str) -> bool {
        !self.is_array && self.team == team
    }
}

/// The flags, the pattern, and the records that it asks for.
type Question = (&'static str, &'static str, fn(&Record) -> bool);

const QUESTIONS: [Question; 12] = [
    ("-LwF", "bob@example.org", |record| record.has_word("bob@example.org")),
    ("-Lw", "urgent", |record| record.has_word("urgent")),
    ("-LF", r#"job="api""#, |record| record.note.contains(r#"job="api""#)),
    ("-LF", r"C:\data\home", |record| record.note.contains(r"C:\data\home")),
    ("-L", "v1.a[[:punct:]]b", |record| record.note.contains("v1?a&b")),
    ("-L", "Z.rich", |record| record.note.contains("Zürich")),
    // These ask for members and whole strings, and not for such a text inside a note.
    ("-L", r#""on": true"#, |record| !record.is_array && record.is_on),
    ("-L", r#""on":true"#, |record| !record.is_array && record.is_on),
    ("-L", r#""on" *: *true"#, |record| !record.is_array && record.is_on),
    ("-L", r#""team":"Q&A""#, |record| record.is_in_team("Q&A")),
    ("-L", r#""admin""#, |record| record.is_in_team("admin")),
    ("-Lx", "active", |_| false),
];

/// Writes `text` as a string of JSON, with the escapes of Go, PHP, .NET, or the fewest.
fn json_string(text: &str, encoder: usize) -> String {
    let mut json = String::from('"');
    for c in text.chars() {
        match (encoder, c) {
            (0, '&' | '<' | '>') | (1, 'ü') => write!(json, r"\u{:04x}", u32::from(c)).unwrap(),
            (1, '/') => json.push_str(r"\/"),
            (2, '&' | '<' | '>' | '"' | 'ü') => write!(json, r"\u{:04X}", u32::from(c)).unwrap(),
            (_, '"' | '\\') => json.extend(['\\', c]),
            (_, '\n') => json.push_str(r"\n"),
            (_, '\t') => json.push_str(r"\t"),
            _ => json.push(c),
        }
    }
    json + "\""
}

fn stored(record: &Record, rng: &mut Rng) -> Vec<u8> {
    let encoder = rng.below(4);
    let [team, note] = [record.team, &record.note].map(|text| json_string(text, encoder));
    let (on, space) = (record.is_on, *rng.pick(&["", " ", "  "]));
    let json = if record.is_array {
        format!("[{note}]")
    } else {
        format!(r#"{{"on":{space}{on},{space}"team":{space}{team},"note":{space}{note}}}"#)
    };
    // A length of 91 or 123 is a bracket.
    let (before, after): (&[u8], &[u8]) = match rng.below(8) {
        0 => (b"\x01", b""),
        1 => (b"\0\0\0[", b"\xff\xfe"),
        2 => (b"\0\0\0{", b""),
        3 => (b"[INFO] ", b" done\n"),
        4 => (b"{\"first\":1}\n", b"\n"),
        _ => (b"", b""),
    };
    [before, json.as_bytes(), after].concat()
}

#[test]
fn files_without_match_lists_exactly_the_records_that_lack_the_text() {
    let (mut matched_count, mut listed_count) = (0, 0);
    let (mut misses, mut false_alarms) = (Vec::new(), Vec::new());
    seeded(1, 12, |seed, rng| {
        let mut values = Tree::default();
        let mut records = Vec::new();
        for n in 0..200 {
            let phrases: Vec<_> = (0..rng.below(4)).map(|_| *rng.pick(&PHRASES)).collect();
            let record = Record {
                is_on: rng.one_in(2),
                team: ["Q&A", "R&D", "admin"][rng.below(3)],
                note: phrases.join(" "),
                is_array: rng.one_in(5),
            };
            values.nodes.insert(format!("k{n}").into(), value(stored(&record, rng)));
            records.push((format!("b/k{n}"), record));
        }
        let content = tree([("b", Node::Bucket(values))]);
        let case = Case::with(|db| {
            Oracle::shared().create(db, &content, Options::default()).unwrap();
        });
        for (flags, pattern, is_meant) in QUESTIONS {
            let output = case.boltfs(&["grep", flags, "db", pattern]);
            assert_ne!(output.code(), Some(2), "{pattern}: {output}");
            let listed: BTreeSet<_> = output.text().lines().map(String::from).collect();
            for (path, record) in &records {
                let name = || format!("seed {seed}: {flags} {pattern} on {path}: {}", record.note);
                match (is_meant(record), listed.contains(path)) {
                    (true, true) => misses.push(name()),
                    (false, false) => false_alarms.push(name()),
                    (true, false) | (false, true) => {}
                }
            }
            matched_count += records.len() - listed.len();
            listed_count += listed.len();
        }
    });
    assert!(misses.is_empty(), "{} misses: {misses:#?}", misses.len());
    assert!(false_alarms.is_empty(), "{} false alarms: {false_alarms:#?}", false_alarms.len());
    assert_floor("keys with a match", matched_count, Floor { quick: 200, full: 3000 });
    assert_floor("keys listed", listed_count, Floor { quick: 1500, full: 20_000 });
}

#[test]
fn only_json_is_unescaped_and_a_line_break_stays_an_escape() {
    Case::new().sh_ok(
        r#"printf %s '{"to":"\u003cbob\u0040example.org\u003e","q":"job=\"api\"\nnext"}' | boltfs put db b/json
           printf %s 'copy C:\new\table [1]' | boltfs put -p db scripts/batch
           for arguments in '-w bob' 'job="api"' '<bob' bob@example.org '-i BOB@' '-w next'; do
               test "$(boltfs grep -l db $arguments 2>&1)" = b/json
           done
           for pattern in '^next' '"api"' $'\r'; do not boltfs grep db "$pattern"; done
           not boltfs grep -w db able scripts"#,
    );
}
