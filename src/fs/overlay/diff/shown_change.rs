//! One pending change, as a mount daemon sends it to `boltfs status` and `boltfs diff`.

use std::fmt;

use serde_json::{Value, json};

use super::pending::{ChangeKind, Pending};
use crate::host::text::visible::line;

/// The kind of a [`ShownChange`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShownKind {
    /// The key or bucket is new.
    Added,
    /// A key's value or a bucket's sequence number changes.
    Changed,
    /// The key or bucket is deleted.
    Deleted,
    /// A bucket is moved here.
    Moved,
    /// A kind that the daemon of another version has sent. It is shown by its name.
    Unknown(String),
}

impl From<&str> for ShownKind {
    fn from(name: &str) -> ShownKind {
        match name {
            "added" => ShownKind::Added,
            "changed" => ShownKind::Changed,
            "deleted" => ShownKind::Deleted,
            "moved" => ShownKind::Moved,
            _ => ShownKind::Unknown(name.to_owned()),
        }
    }
}

impl From<ChangeKind> for ShownKind {
    fn from(kind: ChangeKind) -> ShownKind {
        match kind {
            ChangeKind::Added => ShownKind::Added,
            ChangeKind::Changed => ShownKind::Changed,
            ChangeKind::Deleted => ShownKind::Deleted,
            ChangeKind::Moved => ShownKind::Moved,
        }
    }
}

impl fmt::Display for ShownKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            ShownKind::Added => "added",
            ShownKind::Changed => "changed",
            ShownKind::Deleted => "deleted",
            ShownKind::Moved => "moved",
            ShownKind::Unknown(name) => name,
        })
    }
}

/// A change, as commands show it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShownChange {
    /// The kind of change.
    pub kind: ShownKind,
    /// The path in the mount; a bucket's path ends in `/`.
    pub path: String,
    /// A bucket, not a key.
    pub bucket: bool,
    /// The previous path of a moved bucket.
    pub from: Option<String>,
    /// Length of the value in the database, in bytes.
    pub old_len: Option<u64>,
    /// Length of the value to be stored, in bytes.
    pub new_len: Option<u64>,
    /// Old and new sequence number of a bucket, where they differ.
    pub sequence: Option<[u64; 2]>,
    /// Warnings about the content.
    pub warnings: Vec<String>,
}

impl From<&Pending<'_>> for ShownChange {
    /// Converts a change of this process. Its strings are escaped as [`from_json`] escapes them.
    fn from(pending: &Pending<'_>) -> ShownChange {
        let escape = |text: String| line(&text).into_owned();
        ShownChange {
            kind: pending.kind.into(),
            path: escape(pending.shown_path()),
            bucket: pending.bucket,
            from: pending.shown_from().map(escape),
            old_len: pending.old_len,
            new_len: pending.new_len,
            sequence: pending.sequence,
            warnings: pending.short_warnings().into_iter().map(escape).collect(),
        }
    }
}

/// Serializes a change.
pub fn to_json(pending: &Pending) -> Value {
    json!({
        "kind": pending.kind.name(),
        "path": pending.shown_path(),
        "bucket": pending.bucket,
        "from": pending.shown_from(),
        "old_len": pending.old_len,
        "new_len": pending.new_len,
        "sequence": pending.sequence,
        "remarks": pending.short_warnings(),
    })
}

/// Parses a change. It may come from another user's process, so its strings are escaped for the
/// terminal. Returns `None` if `value` is not a change.
pub fn from_json(value: &Value) -> Option<ShownChange> {
    let text = |value: &Value| value.as_str().map(|text| line(text).into_owned());
    let sequence = match &value["sequence"] {
        Value::Array(pair) => Some([pair.first()?.as_u64()?, pair.get(1)?.as_u64()?]),
        _ => None,
    };
    Some(ShownChange {
        kind: text(&value["kind"])?.as_str().into(),
        path: text(&value["path"])?,
        bucket: value["bucket"].as_bool()?,
        from: text(&value["from"]),
        old_len: value["old_len"].as_u64(),
        new_len: value["new_len"].as_u64(),
        sequence,
        warnings: value["remarks"]
            .as_array()?
            .iter()
            .filter_map(text)
            .collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fs::overlay::{ChangeKind, ViewOptions};
    use crate::value::warning::Warning;

    #[test]
    fn a_change_round_trips_through_json() {
        let pending = Pending {
            kind: ChangeKind::Moved,
            path: vec![b"new".to_vec(), vec![0xff]].into(),
            bucket: true,
            old_len: None,
            new_len: Some(7),
            warnings: vec![Warning::NoLongerJson],
            from: Some(vec![b"o/d".to_vec()]),
            sequence: Some([3, u64::MAX]),
            view: &ViewOptions::default(),
        };
        let parsed = from_json(&to_json(&pending)).unwrap();
        let wanted = ShownChange {
            kind: ShownKind::Moved,
            path: "new/0xff/".to_owned(),
            bucket: true,
            from: Some("o%2Fd/".to_owned()),
            old_len: None,
            new_len: Some(7),
            sequence: Some([3, u64::MAX]),
            warnings: vec!["no longer JSON".to_owned()],
        };
        assert_eq!(parsed, wanted);
        assert_eq!(ShownChange::from(&pending), wanted);
    }

    #[test]
    fn untrusted_json_is_escaped_or_rejected() {
        let value = json!({
            "kind": "added\x1b]0;", "path": "a\nb\x1b[2J", "bucket": false, "remarks": ["\r", 7]
        });
        let parsed = from_json(&value).unwrap();
        assert_eq!(parsed.path, "a b^[[2J");
        assert_eq!(parsed.kind.to_string(), "added^[]0;");
        assert_eq!(parsed.warnings, ["^M"]);
        for no_change in [
            json!(null),
            json!({}),
            json!({ "kind": "added", "path": 7, "bucket": false, "remarks": [] }),
            json!({ "kind": "x", "path": "", "bucket": true, "remarks": [], "sequence": [1] }),
        ] {
            assert_eq!(from_json(&no_change), None);
        }
    }
}
