//! Reads the input of a load in blocks of whole lines, and parses them on all cores.

use std::cell::Cell;
use std::io::{self, BufRead, Read};
use std::mem;
use std::ops::ControlFlow::{self, Break, Continue};

use memchr::{memchr_iter, memrchr};

use crate::bolt::limits::MAX_VALUE;
use crate::host::pipeline::{Batch, with_pipeline};
use crate::value::dump::parse::{DumpContent, DumpEntry, Line, LineError, parse, verify_start};
use crate::value::dump::shown::Listing;

/// The number of bytes after which the start of a line is verified, before more of it is read.
const PIECE_LEN: u64 = 1 << 20;
/// Maximum length of a line in bytes. A dump escapes a byte of a value with at most two.
const MAX_LINE: u64 = 2 * MAX_VALUE + PIECE_LEN;
/// The maximum length of a block in bytes, apart from its last line.
const MAX_BLOCK_LEN: usize = 256 << 10;
/// A shorter block shows that the input arrives slowly. Its lines are handed out at once, so that a
/// user who types them sees an error without delay.
const MIN_DELAYED_LEN: usize = 16 << 10;

/// The meaning of a line, or the reason why it has none.
pub(super) type Parsed = Result<Line, LineError>;

/// The reason why not all lines were handed out.
pub(super) enum Interruption<E> {
    /// The receiver has refused a line.
    Refused(E),
    /// The next line is refused before its end is read.
    BadLine(LineError),
    /// The input cannot be read.
    Unreadable(io::Error),
}

/// Calls `each` with the text and the meaning of every line of `input`, in their order. The lines before
/// an error of the input are handed out too.
pub(super) fn for_each_line<E>(
    mut input: impl BufRead,
    listing: Listing,
    mut each: impl FnMut(&[u8], Parsed) -> Result<(), E>,
) -> ControlFlow<Interruption<E>> {
    // The pipeline only lends its results, so a cell lets the consumer take them.
    let parse_block = |block: &Vec<u8>, bytes: &mut Vec<u8>| {
        let mut packed = Vec::with_capacity(line_count(block));
        packed.extend(lines(block).map(|line| Packed::new(parse(line, listing), bytes)));
        Cell::new(packed)
    };
    let mut consume = |batch: &Batch<Vec<u8>, Cell<Vec<Packed>>>| {
        for (block, packed, mut bytes) in batch.rendered() {
            for (line, packed) in lines(block).zip(packed.take()) {
                if let Err(e) = each(line, packed.unpack(&mut bytes)) {
                    return Break(Interruption::Refused(e));
                }
            }
        }
        Continue(())
    };
    with_pipeline(&parse_block, |pipeline| {
        loop {
            let mut block = Vec::new();
            let read = read_block(&mut input, &mut block);
            let len = block.len();
            let parsed_bytes = line_count(&block) * size_of::<Packed>();
            pipeline.push(block, len + parsed_bytes, &mut consume)?;
            // A long line would otherwise stay in memory while the next one is read.
            let can_wait = (MIN_DELAYED_LEN..2 * MAX_BLOCK_LEN).contains(&len);
            if !can_wait || read.is_break() {
                pipeline.flush(&mut consume)?;
            }
            read?;
            if len == 0 {
                return Continue(());
            }
        }
    })
}

/// The meaning of a line on its way to another thread.
///
/// The keys and a short value travel in the buffer of their batch, each after its length. Freeing them
/// one by one on the other thread would cost half as much as parsing the line.
struct Packed {
    /// An entry lacks its path and its value, unless `depth` is 0.
    parsed: Parsed,
    /// The number of keys in the buffer.
    depth: usize,
}

impl Packed {
    fn new(mut parsed: Parsed, bytes: &mut Vec<u8>) -> Packed {
        let Ok(Line::Entry(DumpEntry { path, content })) = &mut parsed else {
            return Packed { parsed, depth: 0 };
        };
        let value = match content {
            DumpContent::Value(value) => Some(&mut value.bytes),
            DumpContent::Bucket { .. } => None,
        };
        if path.is_empty() || value.as_ref().is_some_and(|value| value.len() > MAX_BLOCK_LEN) {
            return Packed { parsed, depth: 0 };
        }
        let depth = path.len();
        for part in mem::take(path).into_iter().chain(value.map(mem::take)) {
            bytes.extend_from_slice(&part.len().to_ne_bytes());
            bytes.extend_from_slice(&part);
        }
        Packed { parsed, depth }
    }

    /// Reverses [`new`](Self::new), and advances `bytes` past the parts of this line.
    fn unpack(mut self, bytes: &mut &[u8]) -> Parsed {
        let mut next_part = || {
            let (len, rest) = bytes.split_first_chunk().expect("each part has its length");
            let (part, rest) = rest.split_at(usize::from_ne_bytes(*len));
            *bytes = rest;
            part.to_vec()
        };
        if let Ok(Line::Entry(DumpEntry { path, content })) = &mut self.parsed
            && self.depth > 0
        {
            *path = (0..self.depth).map(|_| next_part()).collect();
            if let DumpContent::Value(value) = content {
                value.bytes = next_part();
            }
        }
        self.parsed
    }
}

/// Returns the number of lines in `block`, or one more.
fn line_count(block: &[u8]) -> usize {
    memchr_iter(b'\n', block).count() + 1
}

/// Returns the lines of `block`, with their line ends.
fn lines(mut block: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let len = memchr::memchr(b'\n', block).map_or(block.len(), |end| end + 1);
        block.split_off(..len).filter(|line| !line.is_empty())
    })
}

/// Fills the empty `block` with the lines that have started to arrive. It stays empty at the end of the
/// input. After an error, it has the lines before that error.
fn read_block<E>(input: &mut impl BufRead, block: &mut Vec<u8>) -> ControlFlow<Interruption<E>> {
    let arrived = match input.fill_buf() {
        Ok(arrived) => arrived.get(..MAX_BLOCK_LEN).unwrap_or(arrived),
        Err(e) if e.kind() == io::ErrorKind::Interrupted => return read_block(input, block),
        Err(e) => return Break(Interruption::Unreadable(e)),
    };
    let whole_len = memrchr(b'\n', arrived).map_or(0, |end| end + 1);
    let has_partial_line = whole_len < arrived.len();
    block.reserve_exact(arrived.len() + arrived.len() / 16);
    block.extend_from_slice(&arrived[..whole_len]);
    input.consume(whole_len);
    if has_partial_line && let Err(interruption) = append_line(input, block) {
        block.truncate(whole_len);
        return Break(interruption);
    }
    Continue(())
}

/// Appends the next line of `input` to `block`, in pieces of [`PIECE_LEN`] bytes.
fn append_line<E>(input: &mut impl BufRead, block: &mut Vec<u8>) -> Result<(), Interruption<E>> {
    let start = block.len();
    loop {
        let read = input.by_ref().take(PIECE_LEN).read_until(b'\n', block);
        if (read.map_err(Interruption::Unreadable)? as u64) < PIECE_LEN || block.ends_with(b"\n") {
            return Ok(());
        }
        let line = &block[start..];
        verify_start(&line[..PIECE_LEN as usize]).map_err(Interruption::BadLine)?;
        if line.len() as u64 > MAX_LINE {
            return Err(Interruption::BadLine(LineError::ValueTooLong));
        }
        block
            .try_reserve(PIECE_LEN as usize)
            .map_err(|_| Interruption::Unreadable(io::ErrorKind::OutOfMemory.into()))?;
    }
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use super::*;

    /// A reader that fails.
    struct Broken;

    impl Read for Broken {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            Err(io::ErrorKind::BrokenPipe.into())
        }
    }

    /// Returns `count` lines, of which a few are longer than a block.
    fn input(count: usize) -> String {
        let line = |n: usize| {
            let text = "x".repeat(if n % 2500 == 7 { MAX_BLOCK_LEN + n } else { n % 500 });
            format!("{{\"path\":\"b/{n}\",\"text\":\"{text}\"}}\n")
        };
        (0..count).map(line).collect()
    }

    #[test]
    fn all_lines_before_an_error_come_in_order() {
        let whole_lines = input(8000);
        for buffer_len in [100, 20_000, 1 << 20] {
            let reader = whole_lines.as_bytes().chain(&b"{\"pa"[..]).chain(Broken);
            let reader = BufReader::with_capacity(buffer_len, reader);
            let mut seen = Vec::new();
            let end = for_each_line(reader, Listing::default(), |text, parsed| {
                assert_eq!(parsed, parse(text, Listing::default()));
                seen.extend_from_slice(text);
                parsed.map(drop)
            });
            assert!(matches!(end, Break(Interruption::Unreadable(_))));
            assert!(seen == whole_lines.as_bytes());
        }
    }

    #[test]
    fn a_typed_line_is_refused_before_the_next_is_read() {
        struct Unread;
        impl Read for Unread {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                panic!("the user is still typing")
            }
        }
        let reader = BufReader::new(b"[]\n".chain(Unread));
        let end = for_each_line(reader, Listing::default(), |_, parsed| parsed.map(drop));
        assert!(matches!(end, Break(Interruption::Refused(LineError::Array))));
    }
}
