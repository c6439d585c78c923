//! The JSON of the old and the new value of a changed key.

use super::excerpt;
use crate::fs::overlay::Form;
use crate::value::format::{Format, readings};
use crate::value::{editable, gob, int, json};

/// The result of decoding two values. It does not depend on other changes.
#[derive(Default)]
pub(super) struct Decoded {
    json: [Option<Json>; 2],
    /// The description of a new format or prefix.
    pub changed_encoding: Option<String>,
}

/// The valid JSON of a value.
enum Json {
    /// The value is JSON.
    Stored,
    /// `--values all` or `--int` shows the value as this text.
    OfBinary(Vec<u8>),
}

impl Decoded {
    /// Decodes `values` for a view that shows them in `form`.
    pub fn new(values: Option<[&[u8]; 2]>, form: Form) -> Decoded {
        let Some(values) = values.filter(|[old, new]| old != new) else {
            return Decoded::default();
        };
        let json = values.map(|value| as_json(value, form));
        let changed_encoding = match json {
            [None, _] | [_, None] | [Some(Json::Stored), Some(Json::Stored)] => None,
            _ => changed_encoding(values),
        };
        Decoded { json, changed_encoding }
    }

    /// Returns the JSON of each of the decoded `values` that has one.
    pub fn texts<'a>(&'a self, values: [&'a [u8]; 2]) -> [Option<&'a [u8]>; 2] {
        [0, 1].map(|side| match self.json[side].as_ref()? {
            Json::Stored => Some(values[side]),
            Json::OfBinary(text) => Some(text.as_slice()),
        })
    }
}

fn as_json(value: &[u8], form: Form) -> Option<Json> {
    if matches!(form, Form::Int(_))
        && let Some(number) = int::shown(value)
    {
        return Some(Json::OfBinary(number));
    }
    if json::is_json(value) {
        return Some(Json::Stored);
    }
    if form == Form::Raw {
        return None;
    }
    editable::compact(value).map(|text| Json::OfBinary(text.into_bytes()))
}

/// Describes a change of the format or the prefix, neither of which the JSON of a value shows.
fn changed_encoding(values: [&[u8]; 2]) -> Option<String> {
    // This test saves a second parse.
    if values.into_iter().all(gob::starts_with_definition) {
        return None;
    }
    let [old, new] = values.map(|value| {
        let reading = readings(value, &Format::ALL).next();
        let name = match reading.map(|reading| reading.format) {
            Some(Format::Json) => "JSON",
            Some(format) => format.name(),
            None if json::is_json(value) => "JSON",
            None => return None,
        };
        Some(match value.get(..reading.map_or(0, |reading| reading.prefix_len)) {
            None | Some([]) => name.to_owned(),
            Some(prefix) => format!("{name} after {}", excerpt::of_binary(prefix)),
        })
    });
    let (old, new) = (old?, new?);
    (old != new).then(|| format!("{old} → {new}"))
}
