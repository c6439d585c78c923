//! Converts between stored values and file content.
//!
//! [`value::text`](crate::value::text) has the rules for the values of buckets. In a key tree, the
//! application's objects are also rendered as text. With `--values`, binary values are
//! rendered by [`editable`].

use std::borrow::Cow;

use super::key_tree::object_cache::ObjectCache;
use crate::fs::program::{ObjectFormat, Program, Saved};
use crate::value::decoded::{broken, decoded};
use crate::value::editable::{self, SaveOutcome, Search, Values};
use crate::value::number;
use crate::value::text::{self, Binary, Note, Stored};
use crate::value::warning::{self, Warning};

/// Like [`warnings`], for a key in a key tree.
pub(super) fn warnings_on_key(
    program: Option<&dyn Program>,
    old: Option<&[u8]>,
    new: &Stored<'_>,
) -> Vec<Warning> {
    if program.is_some_and(|program| program.reviews(old, &new.bytes)) {
        // The review of all changes checks the content of this key.
        return Vec::from_iter(warning::on_emptied(old, &new.bytes));
    }
    warnings(old, new)
}

/// Returns the warnings about changing a value from `old` (`None` for a new key) to `new`.
pub(super) fn warnings(old: Option<&[u8]>, new: &Stored<'_>) -> Vec<Warning> {
    match (&new.binary, warning::on_emptied(old, &new.bytes)) {
        (Some(Binary::Refused(why)), _) => vec![Warning::Refused(why.clone())],
        (_, Some(emptied)) => vec![emptied],
        (None, None) => warnings_on_bytes(old, &new.bytes, new.note),
        (Some(Binary::EncodedAlike), None) => vec![Warning::EncodedAlike],
        (Some(Binary::Encoded), None) => {
            Vec::from_iter(old.and_then(|old| rounding_warning(old, &new.bytes)))
        }
    }
}

/// Returns the warning about a rounded number in the JSON inside a binary value.
fn rounding_warning(old: &[u8], new: &[u8]) -> Option<Warning> {
    let old = editable::shown(old, Values::All)?;
    let new = editable::shown(new, Values::All)?;
    number::rounded(&old, &new).map(|number| Warning::Rounded(number.to_owned()))
}

fn warnings_on_bytes(old: Option<&[u8]>, new: &[u8], note: Note) -> Vec<Warning> {
    let mut warnings = warning::on_value(old, new, note);
    let Some(old) = old else {
        return warnings;
    };
    if let Some(broken) = broken(old, new) {
        warnings.push(Warning::NoLonger {
            format: broken.format,
            place: broken.place,
            lengths: broken.lengths,
        });
    }
    warnings
}

/// The objects of an application, and the format in which they are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Objects {
    /// The application.
    pub program: &'static dyn Program,
    /// The format.
    pub format: ObjectFormat,
}

impl Objects {
    fn render(self, value: &[u8]) -> Option<Vec<u8>> {
        self.program.render_object(value, self.format)
    }
}

/// The form in which a value is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Form {
    /// As it is stored.
    Raw,
    /// JSON indented, anything else as it is stored.
    Text,
    /// Objects in the given format, anything else as [`Form::Text`].
    Objects(Objects),
    /// Binary values as JSON where that is lossless, anything else as [`Form::Text`] or, with a
    /// format, as [`Form::Objects`].
    Json(Values, Option<Objects>),
    /// Text as it is, binary values decoded (a best guess). Read-only.
    Decoded,
}

impl Form {
    /// Returns the value to store for a file that holds `content` and whose key had the value
    /// `previous`. `object_cache` caches encoded objects, and `search` finds the original of a
    /// binary value that was copied as JSON.
    pub fn stored_of<'a>(
        self,
        content: Cow<'a, [u8]>,
        previous: Option<Cow<'a, [u8]>>,
        object_cache: &ObjectCache,
        search: &Search<'_>,
    ) -> Stored<'a> {
        let saved = match self {
            Form::Raw
            | Form::Decoded
            | Form::Objects(Objects { format: ObjectFormat::Raw, .. }) => {
                return text::stored_raw(content, previous);
            }
            Form::Text | Form::Json(_, None) => Some(Saved::AsWritten),
            Form::Objects(Objects { program, .. })
            | Form::Json(_, Some(Objects { program, .. })) => {
                let stored = previous.as_deref();
                object_cache.save(&content, stored, || program.save(&content, stored))
            }
        };
        match (saved, previous, self) {
            (Some(Saved::Same), Some(previous), _) => Stored::new(previous, Note::Unchanged),
            (Some(Saved::Changed(bytes)), ..) => Stored::new(Cow::Owned(bytes), Note::AsWritten),
            // The object cannot be encoded. The warnings give the reason.
            (None, ..) => Stored::new(content, Note::AsWritten),
            (Some(_), previous, Form::Json(values, _)) => {
                stored_of_json(content, previous, values, search)
            }
            (Some(_), previous, _) => text::stored_of(content, previous),
        }
    }

    /// Renders `value` as file content.
    pub fn shown(self, value: &[u8]) -> Cow<'_, [u8]> {
        let rendered = match self {
            Form::Raw | Form::Objects(Objects { format: ObjectFormat::Raw, .. }) => {
                return Cow::Borrowed(value);
            }
            Form::Decoded => return decoded(value),
            Form::Text => None,
            Form::Objects(objects) => objects.render(value),
            Form::Json(values, objects) => objects
                .and_then(|objects| objects.render(value))
                .or_else(|| editable::shown(value, values)),
        };
        rendered.map_or_else(|| text::shown(value), Cow::Owned)
    }

    /// Returns the rendered length of `value` in bytes.
    pub fn shown_len(self, value: &[u8]) -> u64 {
        match self {
            Form::Raw => value.len() as u64,
            Form::Text => text::shown_len(value),
            Form::Objects(_) | Form::Json(..) | Form::Decoded => self.shown(value).len() as u64,
        }
    }

    /// Returns true if the length of a file is known only once its value is rendered.
    pub fn is_costly(self) -> bool {
        !matches!(self, Form::Raw | Form::Text)
    }
}

/// Returns the value to store for `content` that may be the JSON of a binary value.
fn stored_of_json<'a>(
    content: Cow<'a, [u8]>,
    previous: Option<Cow<'a, [u8]>>,
    values: Values,
    search: &Search<'_>,
) -> Stored<'a> {
    let (bytes, binary) = match editable::save(&content, previous.as_deref(), values, search) {
        SaveOutcome::Other => return text::stored_of(content, previous),
        SaveOutcome::Encoded(bytes) => (Cow::Owned(bytes), Binary::Encoded),
        SaveOutcome::EncodedAlike(bytes) => (Cow::Owned(bytes), Binary::EncodedAlike),
        SaveOutcome::Guessed { bytes, doubt } => (Cow::Owned(bytes), Binary::Refused(doubt)),
        SaveOutcome::Refused(why) => {
            let why = format!("{why} (--force stores the file as written, not encoded)");
            (content, Binary::Refused(why))
        }
    };
    let note = if previous.as_ref() == Some(&bytes) { Note::Unchanged } else { Note::AsWritten };
    Stored { bytes, note, binary: Some(binary) }
}

#[cfg(test)]
mod tests {
    use super::*;

    // Proves V2.
    #[test]
    fn raw_json_is_not_indented() {
        let compact: &[u8] = br#"{"id":10501334649042878790,"isLearner":true}"#;
        assert_eq!(Form::Raw.shown(compact), Cow::Borrowed(compact));
        assert_eq!(Form::Raw.shown_len(compact), compact.len() as u64);
    }
}
