//! A word is planted in values of every format. Each search finds the word, or says that it may have
//! missed it, and no value without the word matches. The generator's own list is the judge.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io::Write;

use flate2::Compression;
use flate2::write::{GzEncoder, ZlibEncoder};
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::fs::{tree, value};
use crate::common::process::Output;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::tree::Node;
use crate::common::{Options, Oracle, Tree};

/// Each word, and a similar one for the values that must not match.
const WORDS: [(&str, &str); 7] = [
    ("legal-hold", "legal-hol"),
    ("user472", "user48"),
    ("/api/v1", "/api/v2"),
    ("Zürich", "Zurich"),
    ("R&D <x>", "R&D <y>"),
    (r"C:\legal", r"C:\leg"),
    ("go🙂go", "go🙃go"),
];

/// The size above which boltfs decodes nothing.
const LIMIT: usize = 4 << 20;

/// A value under construction.
struct Planted {
    bytes: Vec<u8>,
    /// The bytes contain the text as it is, so that a container of an unknown format shows it.
    is_literal: bool,
    /// A limit may keep a search from finding the text.
    is_doubtful: bool,
}

fn letters(rng: &mut Rng, max_len: usize) -> String {
    (0..rng.below(max_len)).map(|_| *rng.pick(&['n', 'o', 'p', 'q', ' '])).collect()
}

/// Writes `text` as a string of JSON, with the escapes of Go, PHP, .NET, or none.
fn json_string(text: &str, rng: &mut Rng) -> String {
    let encoder = rng.below(4);
    let mut json = String::new();
    for c in serde_json::Value::from(text).to_string().chars() {
        let units = c.encode_utf16(&mut [0; 2]).to_vec();
        match (encoder, c) {
            (0, '&' | '<' | '>') | (1, '\u{80}'..) => {
                units.iter().for_each(|unit| write!(json, r"\u{unit:04x}").unwrap());
            }
            (1, '/') => json.push_str(r"\/"),
            (2, '&' | '<' | '>' | '\u{80}'..) => {
                units.iter().for_each(|unit| write!(json, r"\u{unit:04X}").unwrap());
            }
            _ => json.push(c),
        }
    }
    json
}

fn leaf(word: &str, rng: &mut Rng) -> Planted {
    let text = format!("{}{word}", letters(rng, 90));
    let literal = |bytes: Vec<u8>| Planted { bytes, is_literal: true, is_doubtful: false };
    match rng.below(6) {
        0 => literal(format!("\x1b[31m{text}\x1b[m").into()),
        1 => literal([b"\xff\xfe", text.as_bytes()].concat()),
        2 => literal(format!("say \"{text}\"\n\tnext line").into()),
        3 | 4 => {
            let document = format!(r#"{{"id":7,"note":{}}}"#, json_string(&text, rng));
            let json = if rng.one_in(3) { format!("{document}\r\n").repeat(2) } else { document };
            let is_literal = json.contains(word);
            Planted { bytes: json.into(), is_literal, is_doubtful: false }
        }
        _ => literal(text.into()),
    }
}

fn protobuf(content: &[u8]) -> Vec<u8> {
    let mut message = b"\x0a\x03abc\x12".to_vec();
    let mut len = content.len();
    while len >= 0x80 {
        message.push(len as u8 | 0x80);
        len >>= 7;
    }
    [&message[..], &[len as u8], content, b"\x32\x03abc\x38\x01"].concat()
}

/// Returns `content` after `start` and its length in 4 bytes, as MessagePack and CBOR have it.
fn counted(start: &[u8], content: &[u8]) -> Vec<u8> {
    [start, &(content.len() as u32).to_be_bytes(), content].concat()
}

/// Encodes `struct { B []byte }`.
fn gob(content: &[u8]) -> Vec<u8> {
    let with_len = |bytes: &[u8]| {
        let len = bytes.len().to_be_bytes();
        let digits = &len[len.iter().position(|&byte| byte != 0).unwrap()..];
        let count = [(digits.len() as u8).wrapping_neg()];
        [if bytes.len() < 0x80 { &[][..] } else { &count }, digits, bytes].concat()
    };
    let definition = b"\xff\x81\x03\x01\x01\x01T\x01\xff\x82\0\x01\x01\x01\x01B\x01\x0a\0\0\0";
    let record = [&b"\xff\x82\x01"[..], &with_len(content), b"\0"].concat();
    [with_len(definition), with_len(&record)].concat()
}

fn compressed(content: &[u8], rng: &mut Rng) -> Vec<u8> {
    let mut packed = Vec::new();
    let format = rng.below(5);
    // A program has appended to the value.
    if format == 0 && rng.one_in(3) {
        GzEncoder::new(&mut packed, Compression::fast()).write_all(b"first").unwrap();
    } else if format == 3 && rng.one_in(3) {
        packed = compress_to_vec(&b"first"[..], CompressionLevel::Fastest);
    }
    match format {
        0 => GzEncoder::new(&mut packed, Compression::fast()).write_all(content).unwrap(),
        1 => ZlibEncoder::new(&mut packed, Compression::fast()).write_all(content).unwrap(),
        2 => snap::write::FrameEncoder::new(&mut packed).write_all(content).unwrap(),
        3 if content.len() < LIMIT => {
            packed.extend(compress_to_vec(content, CompressionLevel::Fastest));
        }
        _ => packed = snap::raw::Encoder::new().compress_vec(content).unwrap(),
    }
    packed
}

fn wrapped(inner: Planted, rng: &mut Rng) -> Planted {
    let content = &inner.bytes[..];
    let bytes = match rng.below(7) {
        0 => protobuf(content),
        1 => counted(b"\x82\xa2id\x07\xa4data\xc6", content),
        2 => gob(content),
        3 if inner.is_literal => counted(b"\xa2\x62id\x07\x64data\x5a", content),
        4 if content.starts_with(b"{") && content.ends_with(b"}") => {
            [&9u64.to_le_bytes()[..], content].concat()
        }
        _ => return Planted { bytes: compressed(content, rng), is_literal: false, ..inner },
    };
    Planted { bytes, ..inner }
}

fn planted(word: &str, rng: &mut Rng) -> Planted {
    let mut planted = leaf(word, rng);
    if rng.one_in(60) {
        planted.bytes.splice(..0, vec![b' '; LIMIT]);
        planted.is_doubtful = true;
    }
    for _ in 0..rng.below(4) {
        planted = wrapped(planted, rng);
    }
    if rng.one_in(30) {
        let nest = if rng.one_in(2) { protobuf } else { gob };
        planted.bytes = (0..20).fold(planted.bytes, |bytes, _| nest(&bytes));
        planted.is_doubtful = true;
    }
    planted
}

fn listed(output: &Output) -> BTreeSet<String> {
    output.text().lines().map(String::from).collect()
}

// Proves U741.
#[test]
fn a_search_finds_a_planted_word_or_says_that_it_may_have_missed_it() {
    let (mut found_count, mut omitted_count) = (0, 0);
    seeded(1, 24, |seed, rng| {
        let (word, similar) = WORDS[seed as usize % WORDS.len()];
        let mut values = Tree::default();
        let mut keys = Vec::new();
        for n in 0..100 {
            let has_word = n % 2 == 0;
            let Planted { bytes, is_doubtful, .. } =
                planted(if has_word { word } else { similar }, rng);
            values.nodes.insert(n.to_string().into(), value(bytes));
            keys.push((format!("b/{n}"), has_word, is_doubtful));
        }
        let content = tree([("b", Node::Bucket(values))]);
        let case = Case::with(|db| {
            Oracle::shared().create(db, &content, Options::default()).unwrap();
        });
        let [with, without] =
            ["-lF", "-LF"].map(|flags| case.boltfs(&["grep", flags, "--decoded", "db", word]));
        let (matched, unmatched) = (listed(&with), listed(&without));
        for (path, has_word, is_doubtful) in keys {
            let (wrong, right) =
                if has_word { (&unmatched, &matched) } else { (&matched, &unmatched) };
            assert!(!wrong.contains(&path), "{path} has the wrong result for {word}");
            if right.contains(&path) {
                found_count += usize::from(has_word);
                continue;
            }
            assert!(is_doubtful, "{path} has no result for {word}: {without}");
            assert_eq!(without.code(), Some(2), "{path}: {without}");
            omitted_count += 1;
            let alone = case.boltfs(&["grep", "-F", "--decoded", "db", word, &path]);
            assert!(alone.stderr.contains("may have a match"), "{alone}");
        }
    });
    assert_floor("words found", found_count, Floor { quick: 60, full: 800 });
    assert_floor("keys omitted", omitted_count, Floor { quick: 1, full: 30 });
}

#[test]
fn bytes_that_the_text_does_not_show_are_printed_as_plain_grep_prints_them() {
    Case::new().sh_ok(
        r#"printf '\x0a\x03abc\x12\x08C:\\legal' | boltfs put -p db b/string
           printf '\x0a\x03bob\x12\x05\xff\x81@\xe1\xc0' | boltfs put db b/hash
           printf '\xa1\x64note\x74one line with a w@rd\0' | boltfs put db b/unknown --force
           test "$(boltfs grep -F --decoded db 'C:\legal')" = 'b/string:C:\legal'
           boltfs grep --decoded db 'line with a w@rd' 2>msgs; grep 'b/unknown: binary file' msgs
           test "$(boltfs grep -l --decoded db @)" = b/unknown
           # The tag of the next field is the digit 2.
           printf '\x0a\x06user47\x32\x03abc' | boltfs put db b/proto --force
           not boltfs grep --decoded db user472
           boltfs cat --decoded db b/unknown >text; not grep 'line with a w@rd' text
           boltfs grep -v --decoded db 'line with a w@rd' b/unknown | cmp - text"#,
    );
}

// Proves U741.
#[test]
fn cut_values_get_one_warning_and_are_listed_only_by_force() {
    Case::new().sh_ok(
        "head -c 5000000 /dev/zero | gzip | boltfs put -p db files/a
         seq 100 | xz | boltfs put db files/b --force
         head -c 5000000 /dev/zero | boltfs put db files/plain --force
         printf needle | boltfs put db files/text --force
         boltfs grep -l --decoded db needle files >listed 2>msgs
         test $(wc -l <msgs) = 1; grep '2 values .*files/a' msgs
         not 2 boltfs grep -L --decoded db needle files >listed 2>msgs
         test $(cat listed) = files/plain; grep -e --force msgs
         boltfs grep -L --force --decoded db needle files >listed; test $(wc -l <listed) = 3
         boltfs grep -q --decoded db needle 2>msgs; test ! -s msgs",
    );
}

#[test]
fn no_key_is_listed_that_only_its_spacing_keeps_from_matching() {
    commit_unsafe_edits();
    Case::new().sh_ok(
        r#"n=0
           for json in '{"on":%s}' '{"on": %s}\r\n' '{"a":1}\n{"on":%s}\n' '{ "on" : %s }' \
               '{\n  "on":%s\n}'; do
               n=$((n + 1))
               printf "$json" true | boltfs put -p --raw db teams/true$n
               printf "$json" false | boltfs put --raw db teams/false$n
           done
           boltfs ls db 'teams/false*' >expected
           for pattern in '"on":true' '"on": true'; do
               boltfs grep -L db "$pattern" teams >listed 2>msgs; cmp listed expected; test ! -s msgs
           done
           boltfs grep -l db '"on":true' teams | cmp - <(boltfs ls db 'teams/true*')
           boltfs grep -L db '"on" *: *true' teams | cmp - expected
           printf '{"role":"user","boss":"admin"}\n%.0s' 1 2 | boltfs put -p db lines/a
           not boltfs grep -L db '"role": .*admin' lines >listed; test "$(cat listed)" = lines/a
           printf '{"on":true}' | gzip | boltfs put -p db packed/a
           boltfs grep -L --decoded db '"on":true' packed >listed; test ! -s listed"#,
    );
}

// Proves U741, V1103.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_search_reads_as_much_of_a_stream_as_can_be_decoded() {
    let case = Case::new();
    let text: String = (0..30_000).map(|n| format!("user{n}@example.com\n")).collect();
    let mut zlib = Vec::new();
    ZlibEncoder::new(&mut zlib, Compression::fast()).write_all(text.as_bytes()).unwrap();
    std::fs::write(case.join("zlib"), zlib).unwrap();
    std::fs::write(case.join("text"), text).unwrap();
    case.sh_ok(
        r#"store() { boltfs put -p db $1 2>/dev/null; }
           zstd -q --long=27 <text | store whole/window
           pzstd -q <text | store whole/skippable
           # A hash with the header of zlib.
           printf '\x78\x9c\x4b\x04\x13\xfe\x77\x01\xc8\x9a\x31\x02' | store whole/hash
           { head -c -4 zlib; printf 0000; } | store cut/checksum
           head -c -20 zlib | store cut/zlib
           gzip <text | head -c -20 | store cut/gzip
           zstd -q --long=27 <text | head -c -20 | store cut/zstd
           { cat text; head -c 5000000 /dev/zero | tr '\0' x; } >large
           zstd -q --long=27 <large | store cut/large-zstd
           gzip <large | store cut/large-gzip
           boltfs cat --decoded db whole/window >shown; grep 'can be zstd' shown
           test "$(boltfs grep -L --decoded db user1234@ whole cut)" = whole/hash
           test "$(boltfs grep -l --decoded db user1234@ | wc -l)" = 8
           not 2 boltfs grep -L --decoded db absent whole cut >listed 2>msgs
           boltfs ls db whole | cmp - listed; grep '6 values' msgs"#,
    );
}
