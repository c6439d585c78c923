//! Converts between stored values and file content.
//!
//! [`view::text`](crate::view::text) has the rules for the values of buckets. In a key tree, the
//! application's objects are also rendered as text.

use std::borrow::Cow;

use super::key_tree::object_cache::ObjectCache;
use crate::decoded::is_emptied_message;
use crate::decoded::{broken, decoded};
use crate::keyspace::objects::{ObjectFormat, Saved};
use crate::programs;
use crate::view::remark::{self, Remark};
use crate::view::text::{self, Note, Stored};

/// Like [`remarks`], for a key in a key tree.
pub(super) fn remarks_on_key(old: Option<&[u8]>, new: &[u8], note: Note) -> Vec<Remark> {
    match programs::review(old, new) {
        true => Vec::new(), // the review of all changes covers this key
        false => remarks(old, new, note),
    }
}

/// Returns the warnings about changing a value from `old` (`None` for a new key) to `new`. `note`
/// describes how the content was converted to `new`.
pub(super) fn remarks(old: Option<&[u8]>, new: &[u8], note: Note) -> Vec<Remark> {
    let mut remarks = remark::on_value(old, new, note);
    let broken = old.and_then(|old| broken(old, new));
    remarks.extend(broken.map(|broken| Remark::NoLonger {
        format: broken.format,
        place: broken.place,
        lengths: broken.lengths,
    }));
    if old.is_some_and(|old| is_emptied_message(old, new)) {
        remarks.push(Remark::EmptiedMessage);
    }
    remarks
}

/// The form in which a value is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Form {
    /// As it is stored.
    Raw,
    /// JSON indented, anything else as it is stored.
    Text,
    /// Objects in the given format, anything else as [`Form::Text`].
    Objects(ObjectFormat),
    /// Text as it is, binary values decoded (a best guess). Read-only.
    Decoded,
}

impl Form {
    /// Returns the value to store for a file that holds `content` and whose key had the value
    /// `previous`. `object_cache` caches encoded objects.
    pub fn stored_of<'a>(
        self,
        content: Cow<'a, [u8]>,
        previous: Option<Cow<'a, [u8]>>,
        object_cache: &ObjectCache,
    ) -> Stored<'a> {
        let raw = match self {
            Form::Raw | Form::Decoded | Form::Objects(ObjectFormat::Raw) => true,
            Form::Text => false,
            Form::Objects(_) => {
                match (object_cache.save(&content, previous.as_deref()), previous) {
                    (Some(Saved::Same), Some(previous)) => {
                        return Stored {
                            bytes: previous,
                            note: Note::Unchanged,
                        };
                    }
                    (Some(Saved::Changed(bytes)), _) => {
                        return Stored {
                            bytes: Cow::Owned(bytes),
                            note: Note::AsWritten,
                        };
                    }
                    // The reason for the refusal is reported with the warnings.
                    (None, _) => {
                        return Stored {
                            bytes: content,
                            note: Note::AsWritten,
                        };
                    }
                    (Some(_), previous) => return text::stored_of(content, previous, false),
                }
            }
        };
        text::stored_of(content, previous, raw)
    }

    /// Renders `value` as file content.
    pub fn shown(self, value: &[u8]) -> Cow<'_, [u8]> {
        match self {
            Form::Raw | Form::Objects(ObjectFormat::Raw) => Cow::Borrowed(value),
            Form::Text => text::shown(value, false),
            Form::Decoded => decoded(value),
            Form::Objects(objects) => match programs::shown(value, objects) {
                Some(text) => Cow::Owned(text),
                None => text::shown(value, false),
            },
        }
    }

    /// Returns the rendered length of `value` in bytes.
    pub fn shown_len(self, value: &[u8]) -> u64 {
        match self {
            Form::Raw => value.len() as u64,
            Form::Text => text::shown_len(value, false),
            Form::Objects(_) | Form::Decoded => self.shown(value).len() as u64,
        }
    }
}
