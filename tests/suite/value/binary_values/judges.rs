//! The real encoders and decoders: Go's for gob and JSON, and Python's for protobuf and
//! MessagePack.

use std::fs::{self, File};

use serde_json::{Value, json};

use crate::common::environment::new_command;
use crate::common::oracle;
use crate::common::temp::TempDir;
use crate::common::tree::{from_hex, to_hex};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Json,
    Gob,
    Protobuf,
    MessagePack,
}

/// A type of an application. tests/oracle/gob.go and `judges.py` define the names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Type {
    pub format: Format,
    pub name: &'static str,
}

/// Returns the gob type `name`.
pub const fn gob(name: &'static str) -> Type {
    Type { format: Format::Gob, name }
}

/// Encodes each value as its application does.
pub fn encode(values: &[(Type, Value)]) -> Vec<Vec<u8>> {
    ask("value", values).iter().map(|hex| from_hex(hex.as_str().unwrap())).collect()
}

/// Decodes each value as its application does. A rejected one yields `{"error": …}`.
pub fn decode(values: &[(Type, Vec<u8>)]) -> Vec<Value> {
    let values: Vec<_> = values.iter().map(|(it, bytes)| (*it, to_hex(bytes).into())).collect();
    ask("hex", &values)
}

fn ask(field: &str, values: &[(Type, Value)]) -> Vec<Value> {
    let is_for_go = |it: &Type| matches!(it.format, Format::Json | Format::Gob);
    let directory = TempDir::new("judge");
    let mut answers = [false, true].map(|is_go| {
        let requests: Vec<_> = (values.iter().filter(|(it, _)| is_for_go(it) == is_go))
            .map(|(it, value)| {
                let name = if it.format == Format::Json { "json" } else { it.name };
                json!({"type": name, field: value})
            })
            .collect();
        if requests.is_empty() {
            return Vec::new().into_iter();
        }
        let input = directory.join("requests");
        fs::write(&input, Value::from(requests).to_string()).unwrap();
        let mut judge;
        if is_go {
            judge = new_command(oracle::program());
            judge.arg("gob-convert");
        } else {
            judge = new_command("/usr/bin/python3");
            judge.args(["-c", include_str!("judges.py")]);
        }
        let output = judge.stdin(File::open(input).unwrap()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice::<Vec<Value>>(&output.stdout).unwrap().into_iter()
    });
    values.iter().map(|(it, _)| answers[usize::from(is_for_go(it))].next().unwrap()).collect()
}
