//! Go's `encoding/gob` judges the JSON and the edits of generated types; see tests/oracle/gob.go.

use boltfs::value::editable::{NoSearch, SaveOutcome, Values, save, shown};
use serde_json::Value;

use crate::common::environment::new_command;
use crate::common::oracle;
use crate::common::process::run;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::tree::{from_hex, to_hex};

fn ask_go(command: &str, seed: u64, values: &[String]) -> Vec<Value> {
    let mut go = new_command(oracle::program());
    let output = run(go.args([command, &seed.to_string()]).args(values)).expect_success();
    serde_json::from_str(&output.text()).unwrap()
}

/// Removes the differences that have no meaning: the spelling of numbers, and the order of a map.
fn normalized(json: &Value) -> Value {
    match json {
        Value::Number(number) => format!("number {:.14e}", number.as_f64().unwrap()).into(),
        Value::Object(members) => {
            members.iter().map(|(name, member)| (name.clone(), normalized(member))).collect()
        }
        Value::Array(items) => {
            let mut items: Vec<_> = items.iter().map(normalized).collect();
            items.sort_by_key(|item| {
                let key = item.get("key")?;
                Some((key.get("Name").unwrap_or(key).to_string(), key["N"].to_string()))
            });
            items.into()
        }
        other => other.clone(),
    }
}

fn json_of(value: &[u8]) -> Value {
    let text = shown(value, Values::All).unwrap_or_else(|| panic!("not shown: {}", to_hex(value)));
    normalized(&serde_json::from_slice(&text).unwrap())
}

fn save_over(stored: &[u8], json: &Value) -> SaveOutcome {
    save(json.to_string().as_bytes(), &[stored], Values::All, &NoSearch)
}

// Proves V18, V19.
#[test]
fn go_reads_each_edit_as_it_was_written() {
    let mut changed = 0;
    seeded(0x60b0_0001, 300, |seed, _| {
        let states = ask_go("gob-generate", seed, &[]);
        let (mut encoded, mut wanted) = (Vec::new(), Vec::new());
        for (index, state) in states.iter().enumerate() {
            let stored = from_hex(state["hex"].as_str().unwrap());
            assert_eq!(json_of(&stored), normalized(&state["shown"]));
            let text = shown(&stored, Values::All).unwrap();
            let unchanged = save(&text, &[&stored], Values::All, &NoSearch);
            assert_eq!(unchanged, SaveOutcome::Encoded(stored.clone()));

            for edit in [1, 7].map(|step| &states[(index + step) % states.len()]["shown"]) {
                let has_new_type = ["main.Leaf", "main.Nest"].iter().any(|name| {
                    edit.to_string().contains(name) && !state["shown"].to_string().contains(name)
                });
                let has_hex = state["shown"].to_string().contains("\"0x");
                let bytes = match save_over(&stored, edit) {
                    SaveOutcome::Refused(why) if has_new_type && why.contains("$type") => continue,
                    // A field that is shown in hex takes only hex.
                    SaveOutcome::Refused(why) if has_hex && why.contains("expected bytes") => {
                        continue;
                    }
                    SaveOutcome::Encoded(bytes) | SaveOutcome::Guessed { bytes, .. } => bytes,
                    other => panic!("{other:?}: {edit} over {state}"),
                };
                assert_eq!(json_of(&bytes), normalized(edit), "over {state}");
                changed += usize::from(bytes != stored);
                encoded.push(to_hex(&bytes));
                wanted.push(normalized(edit));
            }
        }
        let read: Vec<_> = ask_go("gob-read", seed, &encoded).iter().map(normalized).collect();
        assert_eq!(read, wanted);
    });
    assert_floor("edits that changed a value", changed, Floor { quick: 50, full: 501 });
}

#[test]
fn damaged_gob_is_not_shown_or_saves_unchanged() {
    let mut saves = 0;
    seeded(0x60b0_1001, 100, |seed, rng| {
        for state in ask_go("gob-generate", seed, &[]) {
            let stored = from_hex(state["hex"].as_str().unwrap());
            for _ in 0..10 {
                let mut damaged = stored.clone();
                let at = rng.below(damaged.len());
                match rng.below(4) {
                    0 => damaged.truncate(at),
                    1 => damaged[at] ^= 1 << rng.below(8),
                    2 => damaged[at] = *rng.pick(&[0, 1, 0x7f, 0xf8, 0xff]),
                    _ => damaged.extend(&stored[at..]),
                }
                boltfs::value::decoded::decoded(&damaged);
                if let Some(text) = shown(&damaged, Values::All) {
                    let saved = save(&text, &[&damaged], Values::All, &NoSearch);
                    assert_eq!(saved, SaveOutcome::Encoded(damaged.clone()));
                    save_over(&damaged, &state["shown"]);
                    saves += 1;
                }
            }
        }
    });
    assert_floor("damaged values that are shown", saves, Floor { quick: 100, full: 1000 });
}
