//! Looks into a binary value: at the content of a compressed stream, and at the fields of a record.

use super::record;
use super::stored::StoredBytesTests;
use crate::value::decoded::content::{Content, may_be_compressed};
use crate::value::text::is_text;

/// The number of nested streams that are decompressed.
const MAX_LEVELS: usize = 4;
/// No further stream of a value is decompressed after this number of bytes. Each of many small members
/// or fields can hold megabytes.
const MAX_DECOMPRESSED: usize = 16 << 20;

/// The spellings of the names of JSON's members in which a text is searched.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Names {
    Quoted,
    /// The text is the JSON of a record, whose fields `cat` also shows as `Status: "paid"`.
    QuotedOrBare,
}

/// Passes the decoded forms of one value to a `search`, until that returns a result.
pub struct Decoder<'a, S> {
    stored_bytes: &'a StoredBytesTests,
    search: S,
    decompressed_len: usize,
    /// A part that may have a match could not be decoded.
    pub is_cut: bool,
}

impl<'a, T, S: Fn(&[u8], Names) -> Option<T>> Decoder<'a, S> {
    /// Creates a decoder that skips the records which `stored_bytes` rule out.
    pub fn new(stored_bytes: &'a StoredBytesTests, search: S) -> Self {
        Decoder { stored_bytes, search, decompressed_len: 0, is_cut: false }
    }

    /// Searches the decoded forms of `value`, but not `value` itself.
    pub fn search_decoded(&mut self, value: &[u8]) -> Option<T> {
        self.search_at_level(value, 0)
    }

    /// Searches the decoded forms of `value`, which lies inside `level` streams.
    fn search_at_level(&mut self, value: &[u8], level: usize) -> Option<T> {
        if !is_binary(value) {
            return None;
        }
        self.search_content(value, level).or_else(|| self.search_fields(value))
    }

    fn search_content(&mut self, value: &[u8], level: usize) -> Option<T> {
        if self.decompressed_len > MAX_DECOMPRESSED {
            self.is_cut |= may_be_compressed(value);
            return None;
        }
        let content = Content::of(value)?;
        if level == MAX_LEVELS {
            self.is_cut = true;
            return None;
        }
        self.decompressed_len += content.bytes.len();
        self.is_cut |= content.is_cut;
        (self.search)(&content.bytes, Names::Quoted)
            .or_else(|| content.records().find_map(|part| self.search_at_level(part, level + 1)))
    }

    fn search_fields(&mut self, value: &[u8]) -> Option<T> {
        if self.stored_bytes.rule_out_record(value) {
            return None;
        }
        let Some(json) = record::json(value) else {
            self.is_cut |= record::is_record(value);
            return None;
        };
        (self.search)(&json, Names::QuotedOrBare)
    }
}

/// Returns true if `value` can be compressed, or be a binary record.
#[inline]
pub fn is_binary(value: &[u8]) -> bool {
    starts_as_binary(value) && !is_text(value)
}

/// Returns false if `value` starts as ASCII text, which spares most texts a full scan. A binary
/// format has a tag or a length in this stretch, which spans a first string with a 1-byte length.
#[inline]
fn starts_as_binary(value: &[u8]) -> bool {
    const STRETCH: usize = 136;
    let is_binary = |byte: u8| (byte >= 0x7f) | ((byte < b' ') & (byte != b'\n'));
    // Without a branch, the loop is vectorized.
    value[..value.len().min(STRETCH)].iter().fold(false, |found, &byte| found | is_binary(byte))
}
