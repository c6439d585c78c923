//! Tests on generated JSON that an update stores the filter's result, and keeps all other bytes. They also
//! test that it reports a lost member.

use serde_json::{Value, json};

use super::*;
use crate::splitmix::Rng;

struct Nowhere;

impl Place for Nowhere {
    fn path(&self) -> String {
        String::new()
    }

    fn key(&self) -> Val {
        Val::Null
    }
}

fn updated(stored: &str, code: &str) -> Result<String, FilterError> {
    let filter = Program::compile(code, &[], Inputs::Each)?;
    let update = Record::decode(stored.as_bytes(), false).update(&filter, &Nowhere)?;
    Ok(update.map_or(stored.to_owned(), |update| String::from_utf8(update.content).unwrap()))
}

/// Spellings that a parser and a writer would not restore.
const SCALARS: [&str; 10] = [
    "1.10",
    "1E3",
    "-0",
    "18446744073709551617",
    r#""R\u0026D \/ \u00fc""#,
    r#""a,\"]}\\""#,
    r#""""#,
    "null",
    "true",
    "7",
];
const SPACES: [&str; 6] = ["", "", "", " ", "\n\t", "\r\n  "];
/// Stands for the one part that a filter replaces.
const HOLE: &str = "\0";

/// Appends a value. Adds the path and the range of each part to `parts`.
fn generate(rng: &mut Rng, path: &str, text: &mut String, parts: &mut Vec<(String, usize, usize)>) {
    let start = text.len();
    if !path.is_empty() && (path.len() > 12 || rng.one_in(2)) {
        text.push_str(rng.pick::<&str>(&SCALARS));
    } else {
        let is_object = rng.one_in(2);
        text.push(if is_object { '{' } else { '[' });
        for index in 0..rng.below(4) {
            text.push_str(if index > 0 { "," } else { "" });
            text.push_str(rng.pick::<&str>(&SPACES));
            let step = if is_object { format!("[\"k{index}\"]") } else { format!("[{index}]") };
            if is_object {
                *text += &format!("\"\\u006b{index}\"{}:{}", rng.pick(&SPACES), rng.pick(&SPACES));
            }
            generate(rng, &format!("{path}{step}"), text, parts);
            text.push_str(rng.pick::<&str>(&SPACES));
        }
        text.push(if is_object { '}' } else { ']' });
    }
    if !path.is_empty() {
        parts.push((format!(".{path}"), start, text.len()));
    }
}

// Proves Q4.
#[test]
fn an_assignment_changes_only_its_target_and_a_deletion_only_removes_it() {
    let mut edits = 0;
    for seed in 0..150 {
        let rng = &mut Rng::new(seed);
        let (mut text, mut parts) = (String::from(*rng.pick(&SPACES)), Vec::new());
        generate(rng, "", &mut text, &mut parts);
        text.push_str(rng.pick::<&str>(&SPACES));
        if parts.is_empty() {
            continue;
        }
        let (path, start, end) = rng.pick(&parts);
        let around = [&text[..*start], HOLE, &text[*end..]].concat();
        let assigned = updated(&text, &format!("{path} = \"<new>\"")).unwrap();
        assert_eq!(assigned, around.replace(HOLE, r#""\u003cnew\u003e""#), "{text} {path}");

        let mut expected: Value = serde_json::from_str(&around.replace(HOLE, "\"gone\"")).unwrap();
        remove_gone(&mut expected);
        let deleted = updated(&text, &format!("del({path})")).unwrap();
        assert_eq!(serde_json::from_str::<Value>(&deleted).unwrap(), expected, "{text} {path}");
        edits += 1;
    }
    assert!(edits > 80, "{edits}");
}

fn remove_gone(value: &mut Value) {
    match value {
        Value::Array(items) => {
            items.retain(|item| item != "gone");
            items.iter_mut().for_each(remove_gone);
        }
        Value::Object(members) => {
            members.retain(|_, member| member != "gone");
            members.values_mut().for_each(remove_gone);
        }
        _ => {}
    }
}

// Proves Q5.
#[test]
fn a_rename_in_an_array_is_a_loss_exactly_if_it_overwrites_a_value() {
    let renames = [
        "map(.new = .old | del(.old))",
        "map({id, kind, new: .old})",
        "map({new: .old, price: (.price * 2), kind, id})",
    ];
    let orders = [".", "reverse", "sort_by(.id)", "sort_by(.price)", "(group_by(.kind) | add)"];
    let (mut losses, mut others) = (0, 0);
    for seed in 0..300 {
        let rng = &mut Rng::new(seed);
        let (mut items, mut is_loss) = (Vec::new(), false);
        for id in 0..rng.range(2, 7) {
            let mut item = json!({"id": id, "kind": rng.below(2), "price": rng.range(1, 9)});
            // An item has the old name, the new name, both or neither.
            let (has_old, has_new) = (rng.one_in(2), rng.one_in(4));
            for (name, _) in [("old", has_old), ("new", has_new)].iter().filter(|(_, has)| *has) {
                item[name] = rng.below(3).into();
            }
            is_loss |= has_new && !has_old;
            items.insert(rng.below(id + 1), item);
        }
        let stored = json!({"items": items}).to_string();
        let (rename, order) = (rng.pick(&renames), rng.pick(&orders));
        let (first, second) = if rng.one_in(2) { (rename, order) } else { (order, rename) };
        let code = format!(".items |= ({first} | {second})");
        let filter = Program::compile(&code, &[], Inputs::Each).unwrap();
        let update = Record::decode(stored.as_bytes(), false).update(&filter, &Nowhere).unwrap();
        let lost = update.and_then(|update| update.lost_member);
        assert_eq!(lost.is_some(), is_loss, "seed {seed}: {code} on {stored}");
        *if is_loss { &mut losses } else { &mut others } += 1;
    }
    assert!(losses > 75 && others > 75, "{losses}, {others}");
}

#[test]
fn a_new_child_follows_the_layout_of_the_others() {
    for (stored, code, expected) in [
        (r#"{"a":1}"#, ".b = 2", r#"{"a":1,"b":2}"#),
        (r#"{"a": 1}"#, ".b = 2", r#"{"a": 1, "b": 2}"#),
        ("{\n\t\"a\": 1\n}\n", ".b = 2", "{\n\t\"a\": 1,\n\t\"b\": 2\n}\n"),
        ("[1.0, 2.0]", ". + [3]", "[1.0, 2.0, 3]"),
        (r#"["\u0061", "\u0062"]"#, "reverse", r#"["\u0062", "\u0061"]"#),
    ] {
        assert_eq!(updated(stored, code).unwrap(), expected);
    }
}

#[test]
fn only_a_changed_object_needs_distinct_names() {
    let stored = r#"{"a":1,"b":{"x":1,"x":2}}"#;
    assert_eq!(updated(stored, ".a = 2").unwrap(), r#"{"a":2,"b":{"x":1,"x":2}}"#);
    assert!(updated(stored, ".b.y = 2").unwrap_err().what.contains("two members of one name"));
}

#[test]
fn stored_numbers_are_exact() {
    let stored = r#"{"n":1700000000999999999}"#;
    for (code, expected) in [
        (".n += 1e18", "2700000000999999999"),
        (".n *= 100", "170000000099999999900"),
        (".n |= (. / 1e9 | floor)", "1700000000"),
        (".n |= (-. / 1000 | ceil)", "-1700000000999999"),
        (".n |= . * 100 / 4", "42500000024999999975"),
        (".n = (.n - .n % 2) / 2", "850000000499999999"),
        (".n = 1e3", "1000"),
    ] {
        assert_eq!(updated(stored, code).unwrap(), format!(r#"{{"n":{expected}}}"#), "{code}");
    }
    for code in [".n *= 1.5", ".n |= (. * 1.5 | round)", ".n /= 2", ".n = nan", ".n = infinite"] {
        assert!(updated(stored, code).is_err(), "{code}");
    }
}
