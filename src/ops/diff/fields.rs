//! Compares binary values by their decoded fields.

use similar::ChangeTag;

use super::lines::compare;
use crate::value::decoded::render_structure;
use crate::value::editable::{FieldLine, fields};

/// A field that only one of two values has.
pub enum Changed {
    Removed(String),
    Added(String),
}

/// A function that lists the fields of a value, if it knows the format.
type Decoder = fn(&[u8]) -> Option<Vec<FieldLine>>;

/// Returns the fields that differ between the old and the new value, either of which may be
/// missing. Returns `None` if a value cannot be decoded, or if no field shows the difference.
pub fn diff_fields(values: [Option<&[u8]>; 2]) -> Option<Vec<Changed>> {
    let decoders: [Decoder; 2] = [fields, decoded_lines];
    for decode in decoders {
        // A missing value has no fields.
        let [Some(old), Some(new)] = values.map(|value| value.map_or(Some(Vec::new()), decode))
        else {
            continue;
        };
        let changed = diff_field_lines(&old, &new);
        if !changed.is_empty() {
            return Some(changed);
        }
    }
    None
}

/// Returns the lines of `.boltfs/decoded`, for the formats that cannot be shown as JSON.
fn decoded_lines(value: &[u8]) -> Option<Vec<FieldLine>> {
    let line = |text: &str| FieldLine {
        text: text.to_owned(),
        identity: text.to_owned(),
    };
    Some(render_structure(value)?.lines().map(line).collect())
}

fn diff_field_lines(old: &[FieldLine], new: &[FieldLine]) -> Vec<Changed> {
    let old_identities: Vec<&str> = old.iter().map(|line| &*line.identity).collect();
    let new_identities: Vec<&str> = new.iter().map(|line| &*line.identity).collect();
    let text = |lines: &[FieldLine], index: Option<usize>| Some(lines.get(index?)?.text.clone());
    let diff = compare(&old_identities, &new_identities);
    let changed = diff.iter_all_changes().filter_map(|line| match line.tag() {
        ChangeTag::Equal => None,
        ChangeTag::Delete => text(old, line.old_index()).map(Changed::Removed),
        ChangeTag::Insert => text(new, line.new_index()).map(Changed::Added),
    });
    changed.collect()
}
