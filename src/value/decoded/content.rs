//! The content of a compressed value, as `grep` searches it without `--decoded`.

use std::collections::BTreeSet;
use std::iter;

pub use super::packed::may_be_compressed;
use super::packed::{self, Compression, End, Stream};

/// As much of the content of a compressed value as can be decoded.
pub struct Content {
    /// The bytes of all members.
    pub bytes: Vec<u8>,
    /// The value has more content, which could not be decoded, or its checksum is wrong.
    pub is_cut: bool,
    /// The length of each member, if there are several.
    member_lens: Vec<usize>,
}

impl Content {
    /// Decompresses the stream with which `value` starts. Returns `None` if there is none.
    pub fn of(value: &[u8]) -> Option<Content> {
        let Some(stream) = packed::stream(value) else {
            let bytes = packed::decompress_short_snappy(value)?;
            return Some(Content { bytes, is_cut: false, member_lens: Vec::new() });
        };
        let is_cut = match stream.end {
            End::Reached { rest, is_sound } => {
                (!is_sound && !may_be_chance(&stream)) || packed::stream(rest).is_some()
            }
            End::TooLarge | End::Unsupported => true,
            End::Damaged => !may_be_chance(&stream),
        };
        let member_lens = match stream.members().nth(1) {
            Some(_) => stream.members().map(<[u8]>::len).collect(),
            None => Vec::new(),
        };
        Some(Content { bytes: stream.content, is_cut, member_lens })
    }

    /// Returns the parts that can be a value of their own: the whole, and each of several members.
    pub fn records(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.bytes[..];
        let members = self.member_lens.iter().map_while(move |&len| rest.split_off(..len));
        iter::once(&self.bytes[..]).chain(members)
    }
}

/// Returns true if a damaged `stream` can be random bytes after a short header.
///
/// Such bytes inflate to a few random bytes and their repetitions, and then fail. A third of all bytes
/// are printable, so fewer than one such value in ten million starts with 16 different characters.
fn may_be_chance(stream: &Stream<'_>) -> bool {
    const MAX_DISTINCT_BYTES: usize = 128;
    const MAX_DISTINCT_CHARACTERS: usize = 16;
    const MAX_LEN: usize = 8 << 10;
    let content = &stream.content;
    if !matches!(stream.format, Compression::Gzip | Compression::Zlib) || content.len() > MAX_LEN {
        return false;
    }
    let text =
        content.iter().take_while(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace());
    BTreeSet::from_iter(content).len() < MAX_DISTINCT_BYTES
        && BTreeSet::from_iter(text).len() < MAX_DISTINCT_CHARACTERS
}
