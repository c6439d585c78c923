//! `query`, `update` and `rm --where`. The real jq judges the language, and the real bbolt the edits.

mod edits;
mod keys;
mod language;
mod queries;
// Quick tier.
mod rules;

use crate::common::case::Case;

/// Returns a database with these paths and texts.
fn with_values(values: &[(&str, &str)]) -> Case {
    let case = Case::with(|_| {}).with_undo_records();
    let line = |(path, text)| serde_json::json!({"path": path, "text": text}).to_string() + "\n";
    std::fs::write(case.join("lines"), values.iter().copied().map(line).collect::<String>())
        .unwrap();
    case.sh_ok("boltfs load db lines");
    case
}

fn blog() -> Case {
    Case::copy_of(concat!(env!("CARGO_MANIFEST_DIR"), "/examples/app.db").as_ref())
}
