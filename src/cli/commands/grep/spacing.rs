//! Writes the JSON documents of a text with other white space.

use std::ops::Range;

use crate::value::json;
use crate::value::object::json::string_len;

/// A character that the usual wildcards match: `.`, `\S`, `[^"]` and `[ -~]`.
const GAP_MARK: &[u8] = b"`";

/// A usual way to put white space into JSON.
#[derive(Clone, Copy)]
pub struct Spacing {
    pub is_one_line: bool,
    /// A space follows each colon, and on one line each comma.
    has_spaces: bool,
}

impl Spacing {
    /// As `cat`, Go and Python write JSON, and indented without the space after a colon.
    pub const ALL: [Spacing; 4] = [
        Spacing { is_one_line: false, has_spaces: true },
        Spacing { is_one_line: true, has_spaces: false },
        Spacing { is_one_line: true, has_spaces: true },
        Spacing { is_one_line: false, has_spaces: false },
    ];
}

/// A text, and the places of its outermost JSON objects and arrays.
pub struct Documents<'a> {
    text: &'a [u8],
    places: Vec<Range<usize>>,
}

impl<'a> Documents<'a> {
    /// Returns `None` if `text` has no document.
    pub fn within(text: &'a [u8]) -> Option<Documents<'a>> {
        let place_of = |document: &[u8]| {
            let start = document.as_ptr().addr() - text.as_ptr().addr();
            start..start + document.len()
        };
        let places: Vec<_> = json::documents(text).map(place_of).collect();
        (!places.is_empty()).then_some(Documents { text, places })
    }

    /// Returns the text with each document in `spacing`.
    pub fn spaced(&self, spacing: Spacing) -> Vec<u8> {
        self.rewritten(spacing, b"")
    }

    /// Like [`spaced`](Self::spaced), with a mark at each place where the white space differs from that
    /// of indented JSON, and before the bracket of a member. For example, `{"a": [1, 2]}` becomes
    /// ``{`"a":` [`1,` 2`]`}``.
    pub fn marked(&self, spacing: Spacing) -> Vec<u8> {
        self.rewritten(spacing, GAP_MARK)
    }

    fn rewritten(&self, spacing: Spacing, mark: &[u8]) -> Vec<u8> {
        let (mut out, mut copied) = (Vec::with_capacity(self.text.len()), 0);
        for place in &self.places {
            out.extend_from_slice(&self.text[copied..place.start]);
            push_document(&mut out, &self.text[place.clone()], spacing, mark);
            copied = place.end;
        }
        out.extend_from_slice(&self.text[copied..]);
        out
    }
}

/// Appends the valid `document` in `spacing`.
fn push_document(out: &mut Vec<u8>, document: &[u8], spacing: Spacing, mark: &[u8]) {
    let opens = |byte| matches!(byte, b'{' | b'[');
    let (mut rest, mut previous, mut depth) = (document, 0, 0);
    while let Some(&next) = rest.first() {
        let closes = matches!(next, b'}' | b']');
        depth = depth + usize::from(opens(previous)) - usize::from(closes);
        // Indented JSON has a line break here, except inside an empty object or array.
        let has_break = previous == b',' || opens(previous) != closes;
        if has_break && !spacing.is_one_line {
            // Indentation can turn one byte into a thousand.
            let width = if out.len() < json::MAX_SHOWN as usize { 2 * depth } else { 0 };
            out.push(b'\n');
            out.resize(out.len() + width, b' ');
        } else if has_break || previous == b':' {
            if has_break || !spacing.has_spaces || opens(next) {
                out.extend_from_slice(mark);
            }
            if spacing.has_spaces && matches!(previous, b',' | b':') {
                out.push(b' ');
            }
        }
        let len = if next == b'"' { string_len(rest).unwrap_or(rest.len()) } else { 1 };
        out.extend_from_slice(&rest[..len]);
        (previous, rest) = (next, rest[len..].trim_ascii_start());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_document_is_respaced_and_the_rest_is_kept() {
        let documents = Documents::within(br#"at: { "a" :[10,"b, c"],"d":{ }} [x]"#).unwrap();
        let spaced = Spacing::ALL.map(|it| String::from_utf8(documents.spaced(it)).unwrap());
        let indented = "at: {\n  \"a\": [\n    10,\n    \"b, c\"\n  ],\n  \"d\": {}\n} [x]";
        assert_eq!(spaced[0], indented);
        assert_eq!(spaced[1], r#"at: {"a":[10,"b, c"],"d":{}} [x]"#);
        assert_eq!(spaced[2], r#"at: {"a": [10, "b, c"], "d": {}} [x]"#);
        assert_eq!(spaced[3], indented.replace("\": ", "\":"));
    }

    #[test]
    fn marks_stand_where_one_line_differs_from_indented_json() {
        let documents = Documents::within(br#"{"a":[1,2],"b":3}"#).unwrap();
        assert_eq!(documents.marked(Spacing::ALL[1]), br#"{`"a":`[`1,`2`],`"b":`3`}"#);
        assert_eq!(documents.marked(Spacing::ALL[2]), br#"{`"a":` [`1,` 2`],` "b": 3`}"#);
    }
}
