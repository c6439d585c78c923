//! Formats a change as a line of `boltfs diff --json`.

use std::io::{self, Write};

use crate::fs::overlay::{Change, ChangeKind, naming};
use crate::value::dump;
use crate::value::editable::{self, Values};
use crate::value::json::{JsonStyle, Separators, collapse};

/// The old or the new state of a path.
#[derive(Clone, Copy)]
pub enum Side<'a> {
    /// A key with this stored value.
    Key(&'a [u8]),
    /// A bucket with this sequence, unless that is unreadable.
    Bucket(Option<u64>),
}

/// A change with both of its sides. No path is shortened, or ends in a slash.
pub struct JsonChange<'a> {
    /// The kind of change.
    pub kind: ChangeKind,
    /// The path of the key or bucket.
    pub path: String,
    /// The old path of a moved bucket.
    pub from: Option<String>,
    /// The paths have the decimal names of `--int`.
    pub has_int_names: bool,
    /// The old and the new state.
    pub sides: [Option<Side<'a>>; 2],
}

impl<'a> JsonChange<'a> {
    /// Converts a pending change.
    pub fn of(change: &Change<'a>) -> JsonChange<'a> {
        let pending = &change.pending;
        let sides = if pending.bucket {
            let [old, new] = change.sequences.map(Side::Bucket);
            [
                (pending.kind != ChangeKind::Added).then_some(old),
                (pending.kind != ChangeKind::Deleted).then_some(new),
            ]
        } else {
            [change.old, change.new].map(|value| value.map(Side::Key))
        };
        JsonChange {
            kind: pending.kind,
            path: naming::exact_path(&pending.path, pending.view),
            from: pending.from.as_ref().map(|from| naming::exact_path(from, pending.view)),
            has_int_names: pending.view.names.int,
            sides,
        }
    }

    /// Returns the line, without a newline. With `shows_fields`, a binary value also gets its JSON.
    pub fn line(&self, shows_fields: bool) -> String {
        let mut line = Vec::new();
        // A write to a vector cannot fail.
        let _ = self.write(&mut line, shows_fields);
        String::from_utf8_lossy(&line).into_owned()
    }

    fn write(&self, out: &mut Vec<u8>, shows_fields: bool) -> io::Result<()> {
        out.write_all(br#"{"path":"#)?;
        serde_json::to_writer(&mut *out, &self.path)?;
        write!(out, r#","kind":"{}""#, self.kind.name())?;
        if let Some(from) = &self.from {
            out.write_all(br#","from":"#)?;
            serde_json::to_writer(&mut *out, from)?;
        }
        if self.has_int_names {
            out.write_all(br#","int":true"#)?;
        }
        for (name, side) in ["old", "new"].into_iter().zip(self.sides) {
            if let Some(side) = side {
                write!(out, r#","{name}":{{"#)?;
                write_members(out, side, shows_fields)?;
                out.write_all(b"}")?;
            }
        }
        out.write_all(b"}")
    }
}

fn write_members(out: &mut Vec<u8>, side: Side<'_>, shows_fields: bool) -> io::Result<()> {
    let value = match side {
        Side::Bucket(Some(number)) => return write!(out, r#""bucket":true,"sequence":{number}"#),
        Side::Bucket(None) => return out.write_all(br#""bucket":true"#),
        Side::Key(value) => value,
    };
    dump::write::value_members(out, value)?;
    if shows_fields && let Some(fields) = editable::shown(value, Values::All) {
        let style = JsonStyle { separators: Separators::Compact, newline: false };
        out.write_all(br#","shown":"#)?;
        out.write_all(collapse(&fields, style).as_deref().unwrap_or(fields.trim_ascii()))?;
    }
    Ok(())
}
