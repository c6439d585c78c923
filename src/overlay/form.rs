//! How values are shown.
//!
//! [`view::text`](crate::view::text) has the rules for the values of buckets. In a tree of keys the
//! program's own objects are text too.

use std::borrow::Cow;

use super::key_tree::object_cache::ObjectCache;
use crate::decoded::{broken, decoded};
use crate::keyspace::objects::{ObjectFormat, Saved};
use crate::programs;
use crate::view::remark::{self, Remark};
use crate::view::text::{self, Note, Stored};

/// The remarks on a key of a tree whose value was `old` (`None` for a new key) and will be `new`,
/// which came from the content as `note` says.
pub(super) fn remarks_on_key(old: Option<&[u8]>, new: &[u8], note: Note) -> Vec<Remark> {
    match programs::review(old, new) {
        true => Vec::new(), // which looks at all changes
        false => remarks(old, new, note),
    }
}

/// The remarks on a key whose value was `old` (`None` for a new key) and will be `new`, which came
/// from the content as `note` says.
pub(super) fn remarks(old: Option<&[u8]>, new: &[u8], note: Note) -> Vec<Remark> {
    let mut remarks = remark::on_value(old, new, note);
    let broken = old.and_then(|old| broken(old, new));
    remarks.extend(broken.map(|broken| Remark::NoLonger {
        format: broken.format,
        place: broken.place,
        lengths: broken.lengths,
    }));
    remarks
}

/// How a value is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Form {
    /// As it is stored.
    Raw,
    /// JSON indented, anything else as it is stored.
    Text,
    /// Objects so, anything else as text.
    Objects(ObjectFormat),
    /// Text as such, anything else as what it can be. Read-only.
    Decoded,
}

impl Form {
    /// The value to store for a key whose value was `previous`, and whose file holds `content` now.
    /// `saved` knows what objects mean that were asked for before.
    pub fn stored_of<'a>(
        self,
        content: Cow<'a, [u8]>,
        previous: Option<Cow<'a, [u8]>>,
        saved: &ObjectCache,
    ) -> Stored<'a> {
        let raw = match self {
            Form::Raw | Form::Decoded | Form::Objects(ObjectFormat::Raw) => true,
            Form::Text => false,
            Form::Objects(_) => match (saved.save(&content, previous.as_deref()), previous) {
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
                // Why it is refused is told by whoever asks for remarks.
                (None, _) => {
                    return Stored {
                        bytes: content,
                        note: Note::AsWritten,
                    };
                }
                (Some(_), previous) => return text::stored_of(content, previous, false),
            },
        };
        text::stored_of(content, previous, raw)
    }

    /// What is shown of `value`.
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

    /// The length in bytes of what is shown of `value`.
    pub fn shown_len(self, value: &[u8]) -> u64 {
        match self {
            Form::Raw => value.len() as u64,
            Form::Text => text::shown_len(value, false),
            Form::Objects(_) | Form::Decoded => self.shown(value).len() as u64,
        }
    }
}
