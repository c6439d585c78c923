//! Detects edits that would keep the application from starting.

use crate::bolt::Element;
use crate::bolt::page::BUCKET_FLAG;
use crate::fs::program::Program;
use crate::value::warning::Warning;

/// Returns the reason why `program` would not start with the entry at `path`. `value` is `None` for
/// a bucket.
pub(in crate::fs::overlay) fn refusal(
    program: &dyn Program,
    path: &[Vec<u8>],
    value: Option<&[u8]>,
) -> Option<Warning> {
    let [bucket, key] = path else {
        return None;
    };
    let element = Element {
        flags: if value.is_some() { 0 } else { BUCKET_FLAG },
        key,
        value: value.unwrap_or_default(),
        offset: 0,
        value_offset: 0,
    };
    let why = program.refusal(bucket, &element)?;
    let title = program.title();
    Some(Warning::Refused(format!(
        "{title} does not start with it: {why}"
    )))
}

/// Returns the reason why `program` would not start without the entry at `path`.
pub(in crate::fs::overlay) fn refusal_of_deletion(
    program: &dyn Program,
    path: &[Vec<u8>],
) -> Option<Warning> {
    let is_needed = matches!(path, [bucket] if program.needs_bucket(bucket));
    is_needed.then(|| {
        let title = program.title();
        Warning::Refused(format!("{title} does not start without this bucket"))
    })
}
