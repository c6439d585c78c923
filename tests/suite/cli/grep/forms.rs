//! The same records are stored in many encodings. A question is a pattern together with a test of the
//! record's data, so neither a regex nor a text of boltfs takes part in the judgement.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;

use flate2::Compression;
use flate2::write::{GzEncoder, ZlibEncoder};
use serde_json::{Value, json};

use crate::common::case::Case;
use crate::common::environment::new_command;
use crate::common::fs::{database, tree, value};
use crate::common::oracle;
use crate::common::process::run_with_input;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::tree::{Node, Tree, from_hex};

const ROLES: [&str; 4] = ["admin", "guest", "staff", "owner"];
const PORTS: [u16; 4] = [22, 80, 443, 8080];
const NOTES: [&str; 10] = [
    "R&D <lab>",
    "Zürich 東京",
    "a/b/c",
    r"C:\data\new",
    r#"up{job="api"}"#,
    "first\nurgent",
    "urgently",
    "x, y: z",
    "Bob <bob@example.org>",
    "jimbob@example.org",
];

/// Returns a `Ticket` of tests/oracle/gob.go. The names are sorted, as Go writes those of a map.
fn random_record(id: usize, rng: &mut Rng) -> Value {
    let ports: Vec<_> = (0..rng.range(1, 3)).map(|_| *rng.pick(&PORTS)).collect();
    let tags: Vec<_> = (0..rng.range(1, 2)).map(|_| *rng.pick(&ROLES)).collect();
    let host = *rng.pick(&["old", "new"]);
    json!({
        "Geo": {"Lat": rng.range(1, 2), "Lon": rng.range(3, 4)},
        "ID": id,
        "Image": rng.pick(&["a.png", "b.jpg"]),
        "Name": rng.pick(&ROLES),
        "Note": rng.pick(&NOTES),
        "On": rng.one_in(2),
        "Ports": ports,
        "Role": rng.pick(&ROLES),
        "Tags": tags,
        "URL": format!("https://{host}.example/p?a={}&b={}", rng.below(2), rng.below(2)),
    })
}

/// Returns the `records` as Go encodes the type `name`.
fn encoded_by_go(name: &str, records: &[Value]) -> Vec<Vec<u8>> {
    let requests: Value = records.iter().map(|it| json!({"type": name, "value": it})).collect();
    let mut go = new_command(oracle::program());
    let output = run_with_input(go.arg("gob-convert"), requests.to_string().as_bytes());
    let answers: Vec<String> = serde_json::from_str(&output.expect_success().text()).unwrap();
    answers.iter().map(|hex| from_hex(hex)).collect()
}

/// Writes `value` on one line, with these separators.
fn spaced(value: &Value, comma: &str, colon: &str) -> String {
    let inner = |it| spaced(it, comma, colon);
    match value {
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(inner)).join(comma)),
        Value::Object(members) => {
            let members =
                members.iter().map(|(name, it)| format!("\"{name}\"{colon}{}", inner(it)));
            format!("{{{}}}", Vec::from_iter(members).join(comma))
        }
        scalar => scalar.to_string(),
    }
}

/// Escapes all characters beyond ASCII, as Python and PHP do.
fn in_ascii(json: &str) -> String {
    let spell = |c: char| if c.is_ascii() { c.into() } else { format!(r"\u{:04x}", u32::from(c)) };
    json.chars().map(spell).collect()
}

fn push_msgpack(out: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Bool(it) => rmp::encode::write_bool(out, *it).unwrap(),
        Value::Number(it) => drop(rmp::encode::write_uint(out, it.as_u64().unwrap()).unwrap()),
        Value::String(it) => rmp::encode::write_str(out, it).unwrap(),
        Value::Array(items) => {
            rmp::encode::write_array_len(out, items.len() as u32).unwrap();
            items.iter().for_each(|item| push_msgpack(out, item));
        }
        Value::Object(members) => {
            rmp::encode::write_map_len(out, members.len() as u32).unwrap();
            for (name, member) in members {
                rmp::encode::write_str(out, name).unwrap();
                push_msgpack(out, member);
            }
        }
        Value::Null => rmp::encode::write_nil(out).unwrap(),
    }
}

fn gzip(content: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(content).unwrap();
    encoder.finish().unwrap()
}

fn zlib(content: &[u8]) -> Vec<u8> {
    let mut encoder = ZlibEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(content).unwrap();
    encoder.finish().unwrap()
}

/// The encodings in which `cat` prints the whole JSON on one line.
const ON_ONE_LINE: [&str; 3] = ["protojson", "prefix", "lines"];
/// The encodings that have fields, and no JSON.
const BINARY: [&str; 3] = ["gob", "msgpack", "gzip-gob"];

fn encodings(record: &Value, go: &[u8], gob: &[u8]) -> [(&'static str, Vec<u8>); 13] {
    let python = in_ascii(&spaced(record, ", ", ": "));
    let pretty = serde_json::to_string_pretty(record).unwrap();
    let mut msgpack = Vec::new();
    push_msgpack(&mut msgpack, record);
    [
        ("go", go.to_vec()),
        ("tabs", pretty.replace("  ", "\t").into()),
        ("php", in_ascii(&record.to_string()).replace('/', r"\/").into()),
        ("protojson", spaced(record, ", ", ":").into()),
        ("prefix", [b"\x01", go].concat()),
        ("lines", [b"{\"v\":0}\n", go, b"\n"].concat()),
        ("gob", gob.to_vec()),
        ("msgpack", msgpack),
        ("gzip", gzip(go)),
        ("gzip-gob", gzip(gob)),
        ("zlib", zlib(python.as_bytes())),
        ("four-levels", gzip(&zlib(&gzip(&zlib(go))))),
        ("python", python.into()),
    ]
}

/// The encodings for which a question has a known answer.
#[derive(Clone, Copy, PartialEq)]
enum Scope {
    All,
    /// A wildcard means one member. It may cross members wherever `cat` prints one line.
    Wildcard,
    /// The pattern has a bare name, which only the fields of a binary record have.
    Binary,
}

struct Question {
    flags: &'static str,
    pattern: String,
    is_meant: Box<dyn Fn(&Value) -> bool>,
    scope: Scope,
}

fn ask(
    flags: &'static str,
    pattern: impl Into<String>,
    is_meant: impl Fn(&Value) -> bool + 'static,
) -> Question {
    Question { flags, pattern: pattern.into(), is_meant: Box::new(is_meant), scope: Scope::All }
}

fn note(record: &Value) -> &str {
    record["Note"].as_str().unwrap()
}

fn has_item(list: &Value, item: impl Into<Value>) -> bool {
    list.as_array().unwrap().contains(&item.into())
}

fn has_web_ports(record: &Value) -> bool {
    record["Ports"].as_array().unwrap().windows(2).any(|pair| pair[0] == 80 && pair[1] == 443)
}

/// Returns a question for one or two neighbouring members of `model`.
fn ask_for_members(model: &Value, [comma, colon]: [&str; 2], rng: &mut Rng) -> Question {
    let members = model.as_object().unwrap().clone().into_iter();
    // The first two are left out, because `"ID": 1` also starts `"ID": 12`.
    let members = members.skip(rng.range(2, 8)).take(rng.range(1, 2));
    let part = Value::Object(members.collect());
    let text = spaced(&part, comma, colon);
    let text = &text[1..text.len() - 1];
    let (flags, text) =
        if rng.one_in(3) { ("-Fi", text.to_lowercase()) } else { ("-F", text.into()) };
    ask(flags, text, move |it| part.as_object().unwrap().iter().all(|(name, v)| it[name] == *v))
}

fn random_question(model: &Value, rng: &mut Rng) -> Question {
    let separators @ [comma, colon] = *rng.pick(&[[",", ":"], [", ", ": "]]);
    let (role, other, port) = (*rng.pick(&ROLES), *rng.pick(&ROLES), *rng.pick(&PORTS));
    let piece = *rng.pick(&["R&D", "<lab>", "Zürich", "東京", "a/b/c", r"C:\data", r#"job="api""#]);
    let (id, url) = (model["ID"].clone(), model["URL"].as_str().unwrap().to_owned());
    let within = |scope, question| Question { scope, ..question };
    match rng.below(20) {
        0..4 => ask_for_members(model, separators, rng),
        4 => ask("-E", format!(r#""ID"{colon}{id}\b"#), move |it| it["ID"] == id),
        5 => ask("-Fw", format!("80{comma}443"), has_web_ports),
        6 => ask("-F", format!(r#"["{role}""#), move |it| it["Tags"][0] == role),
        7 => ask("-F", format!("{colon}4}}"), |it| it["Geo"]["Lon"] == 4),
        8 => ask("-E", format!(r#""{role}", ?"{other}""#), move |it| {
            it["Tags"] == json!([role, other])
        }),
        9 => ask("-E", format!(r#""Tags"{colon}\[[^]]*"{role}""#), move |it| {
            has_item(&it["Tags"], role)
        }),
        10 => ask("-E", format!(r#""Ports": ?\[[0-9, ]*\b{port}\b"#), move |it| {
            has_item(&it["Ports"], port)
        }),
        11 => ask("-F", piece, move |it| note(it).contains(piece)),
        12 => ask("-Fi", piece.to_uppercase(), move |it| note(it).contains(piece)),
        13 => ask("-F", url.clone(), move |it| it["URL"] == url),
        14 => ask("-Fw", "bob@example.org", |it| note(it).starts_with("Bob")),
        15 => ask("-Fw", "urgent", |it| note(it).starts_with("first")),
        16 => ask("-F", *rng.pick(&["can be", "bytes", "gzip", "MessagePack", "value"]), |_| false),
        17 => within(
            Scope::Binary,
            ask("-F", format!(r#"Role: "{role}""#), move |it| it["Role"] == role),
        ),
        18 => within(
            Scope::Wildcard,
            ask("-E", format!(r#""Name":.*{role}"#), move |it| it["Name"] == role),
        ),
        _ => {
            let pattern = format!(r#""Name":.{{0,200}}{role}|\b80,443\b"#);
            within(
                Scope::Wildcard,
                ask("-E", pattern, move |it| it["Name"] == role || has_web_ports(it)),
            )
        }
    }
}

/// Returns the keys that `-l` lists, after a test that the other modes agree.
fn selected(case: &Case, question: &Question, key_count: usize) -> BTreeSet<String> {
    let Question { flags, pattern, .. } = question;
    let grep = |mode| {
        let output = case.boltfs(&["grep", mode, flags, "db", "-e", pattern]);
        assert!(output.code() != Some(2) && output.stderr.is_empty(), "{pattern}: {output}");
        BTreeSet::from_iter(output.text().lines().map(String::from))
    };
    let [with, without, counts] = ["-l", "-L", "-c"].map(grep);
    assert!(with.is_disjoint(&without) && with.len() + without.len() == key_count, "{pattern}");
    let uncounted = counts.iter().filter_map(|line| line.strip_suffix(":0"));
    assert_eq!(BTreeSet::from_iter(uncounted.map(String::from)), without, "{pattern}");
    with
}

// Proves U1760.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_mode_selects_the_records_that_a_pattern_means_in_every_encoding() {
    let (mut misses, mut false_matches, mut found_count) = (Vec::new(), Vec::new(), 0);
    seeded(0xf0a5_0001, 12, |seed, rng| {
        let records: Vec<_> = (1..=12).map(|id| random_record(id, rng)).collect();
        let [go, gob] = ["json", "ticket"].map(|name| encoded_by_go(name, &records));
        let (mut values, mut keys) = (Tree::default(), Vec::new());
        for (n, record) in records.iter().enumerate() {
            for (encoding, bytes) in encodings(record, &go[n], &gob[n]) {
                values.nodes.insert(format!("{encoding}{n}").into(), value(bytes));
                keys.push((format!("b/{encoding}{n}"), encoding, record));
            }
        }
        let content = tree([("b", Node::Bucket(values))]);
        let case = Case::with(|db| fs::write(db, database(&content, 4096)).unwrap());
        for _ in 0..12 {
            let question = random_question(rng.pick(&records), rng);
            let Question { flags, pattern, is_meant, scope } = &question;
            let listed = selected(&case, &question, keys.len());
            let decoded = case.boltfs(&["grep", "-l", "--decoded", flags, "db", "-e", pattern]);
            let decoded = BTreeSet::from_iter(decoded.text().lines().map(String::from));
            assert!(decoded.is_superset(&listed), "--decoded loses a match of {pattern}");
            for (path, encoding, record) in &keys {
                let name = || format!("seed {seed}: {flags} {pattern} on {path}: {record}");
                match (is_meant(record), listed.contains(path)) {
                    (true, true) => found_count += 1,
                    (true, false) if *scope == Scope::Binary && !BINARY.contains(encoding) => {}
                    (true, false) => misses.push(name()),
                    (false, true)
                        if *scope == Scope::Wildcard && ON_ONE_LINE.contains(encoding) => {}
                    (false, true) => false_matches.push(name()),
                    (false, false) => {}
                }
            }
        }
    });
    assert!(misses.is_empty(), "{} misses: {misses:#?}", misses.len());
    assert!(false_matches.is_empty(), "{} false matches: {false_matches:#?}", false_matches.len());
    assert_floor("keys found", found_count, Floor { quick: 150, full: 3000 });
}

/// Returns a case whose bucket `b` has these keys and values.
fn stored<const N: usize>(values: [(&str, Vec<u8>); N]) -> Case {
    let nodes = values.into_iter().map(|(key, bytes)| (key.into(), value(bytes))).collect();
    let content = tree([("b", Node::Bucket(Tree { seq: 0, nodes }))]);
    Case::with(|db| fs::write(db, database(&content, 4096)).unwrap())
}

// Proves U1760.
#[test]
fn a_decoded_line_is_printed_only_on_request() {
    let record = b"\x82\xa4user\xa3ann\xa4pass\xa7hunter2";
    let text = "some text\n".repeat(50) + "{\"user\": \"ann\"} hunter2\n";
    stored([("record", record.to_vec()), ("text", gzip(text.as_bytes()))]).sh_ok(
        r#"for options in -s -a -o -aC9; do
               boltfs grep $options db '"user": "ann"' >out 2>msgs
               test ! -s out; not grep hunter2 msgs
               test $(grep -c ': binary file matches$' msgs) = 2
           done
           test $(boltfs grep $(sed -n 's/.*, add //p' msgs) db '"user": "ann"' | grep -c ann) = 2
           test "$(boltfs grep --values all db 'user: "ann"')" = 'b/record:  user: "ann"'
           not boltfs grep --raw db '"user": "ann"'
           not boltfs grep -I db '"user": "ann"'
           test $(boltfs grep -c db 'some text$' b/text) = 50"#,
    );
}

// Proves U1760.
#[test]
fn nothing_that_boltfs_adds_to_a_record_matches() {
    let ledger =
        |note| json!({"Notes": {"2026-01-01T00:00:00Z": "x"}, "Note": note, "Sum": "R5Hu3q0="});
    let [plain, named] =
        encoded_by_go("ledger", &[ledger("none"), ledger("key")]).try_into().unwrap();
    let invoices = Case::new();
    invoices.sh_ok(&format!(
        r#"'{}' gob-invoices | boltfs load db
           boltfs cat --values all db invoices/2 | grep -F '"$type"'
           for pattern in type value '"[$]'; do not boltfs grep db "$pattern" invoices; done
           test "$(boltfs grep -l db '"Status": "open"' | wc -l)" = 3"#,
        oracle::program().display()
    ));
    stored([("plain", plain), ("named", named), ("hex", b"\x81\xa2id\xa60x4711".to_vec())]).sh_ok(
        r#"boltfs cat --values all db b/plain >shown
           grep '"key": ' shown; grep '"value": "x"' shown; grep 0x4791eedead shown
           for pattern in value '"value"' 4791 dead; do not boltfs grep db "$pattern"; done
           test "$(boltfs grep -l db '"key"')" = b/named
           test "$(boltfs grep -l db '"id": "0x4711"')" = b/hex"#,
    );
}

// Proves U741.
#[test]
fn a_value_that_cannot_be_decoded_in_full_is_omitted_or_gets_a_warning() {
    let text: String = (0..300).map(|n| format!("line {n} of the Text\n")).collect();
    let whole = gzip(text.as_bytes());
    let truncated = whole[..whole.len() / 2].to_vec();
    let mut wrong_checksum = whole.clone();
    wrong_checksum[whole.len() - 8] ^= 1;
    let deep = (0..4).fold(whole.clone(), |bytes, _| gzip(&bytes));
    // JSON cannot show a name twice.
    let twice = b"\x82\xa6Status\xa4done\xa6Status\xa4open".to_vec();
    let mut job = encoded_by_go("ledger", &[json!({"Note": "Status done"})]).remove(0);
    job.pop();
    stored([
        ("deep", deep),
        ("job", job),
        ("truncated", truncated),
        ("twice", twice),
        ("whole", whole),
        ("wrong-checksum", wrong_checksum),
    ])
    .sh_ok(
        r#"pattern='"Status": "done"'
           not 2 boltfs grep -L db "$pattern" >listed 2>msgs
           test "$(cat listed)" = b/whole; grep '5 values' msgs
           for mode in -l -c -q -n; do
               not boltfs grep $mode db "$pattern" 2>msgs; grep 'warning: 5 values' msgs
           done
           not boltfs grep -L --force db "$pattern" >listed; test $(wc -l <listed) = 6
           boltfs grep -q db 'line 5 of' b/truncated"#,
    );
}

// Proves U1761.
#[test]
fn a_blank_line_in_a_list_is_refused() {
    stored([("ann", b"{\"to\":\"ann\"}".to_vec()), ("eve", b"{\"to\":\"eve\"}".to_vec())]).sh_ok(
        r#"for list in 'eve\n\n' 'eve\r\n\r\n' 'eve\n \n' 'eve\n\t'; do
               printf "$list" >list
               not 2 boltfs grep -lF -f list db >listed 2>msgs; test ! -s listed; grep 'line 2' msgs
               not 2 boltfs grep -L -f - db <list >listed; test ! -s listed
           done
           test $(printf 'eve\n\n' | boltfs grep -l --force -f - db | wc -l) = 2
           test "$(printf 'eve\n' | boltfs grep -l -f - db)" = b/eve
           test $(boltfs grep -l -e '' db | wc -l) = 2"#,
    );
}
