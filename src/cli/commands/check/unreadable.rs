//! The output of `boltfs check` after a read error. A verdict would rest on bytes that were not
//! read, so the rescue copy replaces all advice and promises.

use std::path::Path;

use serde_json::{Value, json};

use super::json::advice_json;
use crate::cli::read_errors::ReadErrors;
use crate::host::terminal::message::{Message, Note};
use crate::host::text::quote::Quotable;

/// Returns the report on `path`, with the `findings` about its pages.
pub(super) fn report(path: &Path, findings: Vec<Note>, errors: &ReadErrors) -> Message {
    Message::outcome(format!("{} cannot be read completely; keys may be lost", path.maybe_quote()))
        .with_all(findings)
        .with_all(errors.notes())
}

/// Returns the JSON for a database that could not be opened.
pub(super) fn empty_json(path: &Path) -> Value {
    json!({"database": path.to_string_lossy(), "errors": 0, "warnings": 0, "omitted": 0,
        "findings": []})
}

/// Adds the `errors` to the `result` of a check, and withdraws its advice and promises.
pub(super) fn amend_json(result: &mut Value, errors: &ReadErrors) {
    let mut findings = Vec::new();
    for statement in errors.statements() {
        findings.push(json!({"severity": "error", "layer": "disk", "place": null, "bucket": null,
            "page": null, "message": statement}));
    }
    result["errors"] = json!(result["errors"].as_u64().unwrap_or(0) + findings.len() as u64);
    findings.extend(result["findings"].as_array().into_iter().flatten().cloned());
    result["findings"] = findings.into();
    result["advice"] = advice_json(&errors.advice()).into();
    if let Some(rollback) = result.get_mut("rollback") {
        *rollback = Value::Null;
    }
    if let Some(directory) = result.get_mut("data_directory") {
        directory["is_sound"] = false.into();
        directory["repair_is_exact"] = false.into();
        directory["prediction"] = "etcd may fail to read its files".into();
    }
}
