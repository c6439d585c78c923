//! Indents JSON values and restores them, by changing white space only.
//!
//! A JSON object or array is *shown* indented if its white space follows a known
//! [style](JsonStyle), so that the stored bytes can be restored. The layout matches `jq .`: two
//! spaces per level and a final newline. But tokens are copied verbatim, so numbers, escapes,
//! member order and duplicate members are preserved. For every `v`
//!
//! ```text
//! render(v) gives text and style  =>  collapse(text, style) == v
//! ```
//!
//! The syntax is strictly RFC 8259: no byte order mark, no comment, no trailing comma, valid UTF-8,
//! no raw control character in a string. As in the RFC, an escaped lone surrogate (`"\ud800"`) is
//! allowed.
//!
//! All functions use one tokenizer. It needs one bit of memory for each level, and calls a `Sink`
//! at each `Slot` between two tokens. One sink measures the white space there, another writes it.

mod walk;

pub use walk::MAX_DEPTH;
use walk::{Sink, Slot, Walked, skip_space, walk};

/// A value longer than this, in bytes, is shown as stored: it is too long to read by eye, and every
/// `stat` would have to parse it.
pub const MAX_VALUE: usize = 32 << 20;

/// A value whose text would be longer than this, in bytes, is shown as it is stored. Indentation
/// can turn one byte into a thousand, and 32 MiB of a hostile value must not become 32 GiB of text.
pub const MAX_SHOWN: u64 = 128 << 20;

/// The tokenizer accepts white space between any two tokens.
const ANY_SPACE: bool = true;
/// The tokenizer accepts only a single space after a comma or colon.
const STORED_SPACE: bool = false;

/// The white space after the commas and colons of a stored value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Separators {
    /// Nothing, as Go writes it (`{"a":[1,2]}`).
    Compact,
    /// One space, as Python writes it (`{"a": [1, 2]}`).
    Spaced,
}

/// The white space of a stored value: enough to restore it from its tokens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JsonStyle {
    /// After each comma and colon. A value that has neither is [`Separators::Compact`].
    pub separators: Separators,
    /// A line feed ends the value. There is no other white space.
    pub newline: bool,
}

/// The properties of a value that is shown indented.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShownJson {
    /// The style of the stored value.
    pub style: JsonStyle,
    /// The length of the shown text in bytes, at most [`MAX_SHOWN`].
    pub len: u64,
}

/// Returns the style and the indented length of `value`; `None` if it is shown as stored.
///
/// Allocates nothing, and stops as soon as the answer is `None`: for most non-JSON values at the
/// first byte.
pub fn inspect(value: &[u8]) -> Option<ShownJson> {
    let mut measure = Measure { len: value.len() };
    let style = walk_stored(value, &mut measure)?;
    // The shown text always ends in a newline.
    let added_newline = usize::from(!style.newline);
    let len = (measure.len + added_newline) as u64;
    (len <= MAX_SHOWN).then_some(ShownJson { style, len })
}

/// Appends the indented text of `value` to `out`. Returns `None`, and leaves `out` unchanged, if
/// the value is shown as stored.
pub fn render(value: &[u8], out: &mut Vec<u8>) -> Option<ShownJson> {
    let start = out.len();
    if let Some(b'{' | b'[') = value.first() {
        // This estimate is usually enough. Growing in steps would double the running time.
        out.reserve(value.len().min(MAX_VALUE) * 2);
    }
    let mut rewrite = Rewrite {
        text: value,
        out,
        copied: 0,
        limit: MAX_SHOWN as usize + start,
        space: indented_space,
    };
    let shown = walk_stored(value, &mut rewrite).and_then(|style| {
        // A final newline, if there is one, is the last byte of the value and copied with it.
        rewrite.copy_up_to(value.len(), if style.newline { b"" } else { b"\n" })?;
        Some(ShownJson {
            style,
            len: (rewrite.out.len() - start) as u64,
        })
    });
    if shown.is_none() {
        out.truncate(start);
    }
    shown
}

/// Reformats `text`, a JSON object or array with any white space, in `style`.
///
/// Returns `None` if `text` is anything else, or nested deeper than [`MAX_DEPTH`].
pub fn collapse(text: &[u8], style: JsonStyle) -> Option<Vec<u8>> {
    match style.separators {
        Separators::Compact => rewrite_loose(text, style.newline, |_| b""),
        Separators::Spaced => rewrite_loose(text, style.newline, |slot| match slot {
            Slot::Comma(_) | Slot::Colon => b" ",
            Slot::Edge(_) | Slot::Tight => b"",
        }),
    }
}

/// Returns true if `text` is a JSON object or array, with any white space.
pub fn is_json(text: &[u8]) -> bool {
    walk::<ANY_SPACE, _>(text, &mut NullSink)
        .is_some_and(|walked| skip_space(text, walked.end) == text.len())
}

/// A sink that does nothing, for validation.
struct NullSink;

impl Sink for NullSink {
    fn slot(&mut self, _end: usize, _next: usize, _slot: Slot) -> Option<()> {
        Some(())
    }
}

/// A line feed, and the indentation of the deepest level.
static LINE_BREAK: [u8; 1 + 2 * MAX_DEPTH] = {
    let mut bytes = [b' '; 1 + 2 * MAX_DEPTH];
    bytes[0] = b'\n';
    bytes
};

/// Returns the white space of a slot in indented text.
fn indented_space(slot: Slot) -> &'static [u8] {
    match slot {
        Slot::Edge(depth) | Slot::Comma(depth) => &LINE_BREAK[..1 + 2 * depth.min(MAX_DEPTH)],
        Slot::Colon => b" ",
        Slot::Tight => b"",
    }
}

/// A sink that computes the length of the indented text.
struct Measure {
    /// The length of the text, with the slots so far as they are shown.
    len: usize,
}

impl Sink for Measure {
    #[inline(always)]
    fn slot(&mut self, end: usize, next: usize, slot: Slot) -> Option<()> {
        // Up to MAX_VALUE bytes and slots of up to LINE_BREAK.len() each cannot overflow.
        self.len += match slot {
            Slot::Edge(depth) | Slot::Comma(depth) => 1 + 2 * depth,
            Slot::Colon => 1,
            Slot::Tight => 0,
        };
        self.len -= next - end;
        Some(())
    }
}

/// A sink that copies the text with new white space.
struct Rewrite<'t, 'o, W> {
    text: &'t [u8],
    out: &'o mut Vec<u8>,
    /// Number of input bytes that have been copied or skipped.
    copied: usize,
    /// `out` must not grow longer than this.
    limit: usize,
    /// Returns the new white space of a slot.
    space: W,
}

impl<W: Fn(Slot) -> &'static [u8]> Rewrite<'_, '_, W> {
    /// Copies the text up to `end`, and adds `space`. Returns `None` past the limit.
    #[inline(always)]
    fn copy_up_to(&mut self, end: usize, space: &[u8]) -> Option<()> {
        self.out.extend_from_slice(self.text.get(self.copied..end)?);
        self.out.extend_from_slice(space);
        (self.out.len() <= self.limit).then_some(())
    }
}

impl<W: Fn(Slot) -> &'static [u8]> Sink for Rewrite<'_, '_, W> {
    #[inline(always)]
    fn slot(&mut self, end: usize, next: usize, slot: Slot) -> Option<()> {
        let space = (self.space)(slot);
        if !space.is_empty() || end != next {
            self.copy_up_to(end, space)?;
            self.copied = next;
        }
        Some(())
    }
}

fn rewrite_loose(
    text: &[u8],
    newline: bool,
    space: impl Fn(Slot) -> &'static [u8],
) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    let mut rewrite = Rewrite {
        text,
        out: &mut out,
        copied: 0,
        limit: usize::MAX,
        space,
    };
    let end = walk::<ANY_SPACE, _>(text, &mut rewrite)?.end;
    if skip_space(text, end) != text.len() {
        return None;
    }
    rewrite.copy_up_to(end, if newline { b"\n" } else { b"" })?;
    Some(out)
}

/// Walks a stored value. Returns its style, if it has a known one.
fn walk_stored(value: &[u8], sink: &mut impl Sink) -> Option<JsonStyle> {
    if value.len() > MAX_VALUE {
        return None;
    }
    let Walked {
        end,
        separator_count,
        spaced_count,
    } = walk::<STORED_SPACE, _>(value, sink)?;
    let newline = match value.get(end..)? {
        b"" => false,
        b"\n" => true,
        _ => return None,
    };
    let separators = if spaced_count == 0 {
        Separators::Compact
    } else if spaced_count == separator_count {
        Separators::Spaced
    } else {
        return None;
    };
    Some(JsonStyle {
        separators,
        newline,
    })
}

#[cfg(test)]
mod tests;
