//! Edits of protobuf messages with random schemas, judged by Google's library in `schemas.py`.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use boltfs::value::codec::hex;
use boltfs::value::editable::{NoSearch, SaveOutcome, Values, save, shown};
use serde_json::{Value, json};

use crate::common::environment::new_command;
use crate::common::rng::seeded;

/// Shows a stored value as JSON, or saves edited JSON over it.
fn answer(request: &Value) -> Value {
    let stored = hex::decode(request["stored"].as_str().unwrap()).unwrap();
    let Some(edited) = request["edited"].as_str() else {
        return shown(&stored, Values::Json)
            .map_or(Value::Null, |text| serde_json::from_slice(&text).unwrap());
    };
    match save(edited.as_bytes(), &[&stored], Values::Json, &NoSearch) {
        SaveOutcome::Encoded(bytes) => json!({"encoded": hex::encode(&bytes)}),
        SaveOutcome::Guessed { bytes, .. } => json!({"guessed": hex::encode(&bytes)}),
        SaveOutcome::Refused(why) => json!({"refused": why}),
        other => panic!("{request}: {other:?}"),
    }
}

// Proves V19, V20.
#[test]
fn the_application_reads_what_was_typed_or_the_edit_is_refused() {
    seeded(0x768a_bf5c_1e40, 1, |_, rng| {
        let mut judge = new_command("/usr/bin/python3")
            .args(["-c", include_str!("schemas.py"), &rng.next().to_string(), "1000"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("python3 and python3-protobuf are installed");
        let mut answers = judge.stdin.take().unwrap();
        let mut counts = Value::Null;
        for line in BufReader::new(judge.stdout.take().unwrap()).lines() {
            let request: Value = serde_json::from_str(&line.unwrap()).unwrap();
            let reply = if let Some(totals) = request.get("counts") {
                counts = totals.clone();
                Value::Null
            } else {
                answer(&request)
            };
            answers.write_all(format!("{reply}\n").as_bytes()).unwrap();
        }
        assert!(judge.wait().unwrap().success(), "see the judge's error above");
        eprintln!("{counts:#}");

        let count = |kind: &str, outcome: &str| counts[kind][outcome].as_u64().unwrap_or(0);
        for kind in ["new number", "string in a message that is shown as text"] {
            assert!(count(kind, "refused, harmful") > 10, "{kind}");
        }
        assert!(count("all", "stored") > 3000);
        assert!(count("all", "refused, harmless") * 10 < count("all", "stored"));
        assert!(
            count("changed string", "refused, harmless") * 100 < count("changed string", "stored")
        );
    });
}
