//! A validating, non-recursive tokenizer for JSON objects and arrays.

/// Maximum nesting depth that is indented or [collapsed](super::collapse). Indentation grows with
/// the square of the depth, and few programs read more levels (jq 1.6 stops at 256, Python at about
/// 1,000).
pub const MAX_DEPTH: usize = 512;

/// A gap between two tokens, classified by its white space when indented. The number is the depth
/// of the next token.
#[derive(Clone, Copy)]
pub(super) enum Slot {
    /// After an opening bracket, or before a closing one: a line break.
    Edge(usize),
    /// After a comma: a line break.
    Comma(usize),
    /// After a colon: a space.
    Colon,
    /// Any other place, such as between the brackets of an empty object or array: nothing.
    Tight,
}

/// A consumer of the slots of a [`walk`].
pub(super) trait Sink {
    /// Takes a slot. Its white space in the text goes from `end`, where the token before it ends,
    /// to `next`, where the next token starts. `None` ends the walk.
    fn slot(&mut self, end: usize, next: usize, slot: Slot) -> Option<()>;
}

/// The result of a walk.
pub(super) struct Walked {
    /// Offset after the last token. The rest of the text has not been read.
    pub end: usize,
    /// Number of commas and colons.
    pub separator_count: usize,
    /// Number of commas and colons that white space follows.
    pub spaced_count: usize,
}

/// Walks over the tokens of an object or array. Returns `None` if the text is not one.
///
/// If `LOOSE`, white space may be anywhere. Otherwise only a single space after a comma or colon is
/// allowed.
pub(super) fn walk<const LOOSE: bool, S: Sink>(text: &[u8], sink: &mut S) -> Option<Walked> {
    let mut walker = Walker::<LOOSE, S> {
        text,
        sink,
        nesting: Nesting::default(),
        separator_count: 0,
        spaced_count: 0,
        string_bits: 0,
    };
    let end = walker.walk_document()?;
    let Walker {
        separator_count,
        spaced_count,
        string_bits,
        ..
    } = walker;
    // The grammar allows only ASCII outside of strings, so the text needs UTF-8 validation only if
    // a string has a non-ASCII byte.
    if string_bits & HIGH_BITS != 0 && std::str::from_utf8(text).is_err() {
        return None;
    }
    Some(Walked {
        end,
        separator_count,
        spaced_count,
    })
}

struct Walker<'t, 's, const LOOSE: bool, S> {
    text: &'t [u8],
    sink: &'s mut S,
    nesting: Nesting,
    separator_count: usize,
    spaced_count: usize,
    /// Bitwise OR of all string bytes, in eight lanes. A set top bit means non-ASCII.
    string_bits: u64,
}

impl<const LOOSE: bool, S: Sink> Walker<'_, '_, LOOSE, S> {
    /// Parses the whole object or array. Returns the offset of its end.
    fn walk_document(&mut self) -> Option<usize> {
        let text = self.text;
        let mut at = self.pass_tight_slot(0)?;
        if !matches!(text.get(at), Some(b'{' | b'[')) {
            return None;
        }
        // A value starts here, or there is an error.
        'value: loop {
            match *text.get(at)? {
                bracket @ (b'{' | b'[') => {
                    if self.nesting.depth == MAX_DEPTH {
                        return None;
                    }
                    let end = at + 1;
                    at = self.skip_loose_space(end);
                    // In ASCII both closing brackets come two places after their opening ones.
                    if *text.get(at)? == bracket + 2 {
                        self.sink.slot(end, at, Slot::Tight)?;
                        at += 1;
                    } else {
                        let is_object = bracket == b'{';
                        self.nesting.push(is_object)?;
                        self.sink.slot(end, at, Slot::Edge(self.nesting.depth))?;
                        if is_object {
                            at = self.skip_member_name(at)?;
                        }
                        continue 'value;
                    }
                }
                b'"' => at = self.skip_string(at + 1)?,
                b'-' | b'0'..=b'9' => at = skip_number(text, at)?,
                b't' => at = skip_literal(text, at, b"true")?,
                b'f' => at = skip_literal(text, at, b"false")?,
                b'n' => at = skip_literal(text, at, b"null")?,
                _ => return None,
            }
            // A value has ended: go on to the next one, or close the object or array that it ends.
            while self.nesting.depth > 0 {
                let end = at;
                at = self.skip_loose_space(end);
                match *text.get(at)? {
                    b',' => {
                        if LOOSE {
                            self.sink.slot(end, at, Slot::Tight)?;
                        }
                        at = self.pass_separator(at + 1, Slot::Comma(self.nesting.depth))?;
                        if self.nesting.is_object {
                            at = self.skip_member_name(at)?;
                        }
                        continue 'value;
                    }
                    bracket @ (b'}' | b']') if (bracket == b'}') == self.nesting.is_object => {
                        self.nesting.pop();
                        self.sink.slot(end, at, Slot::Edge(self.nesting.depth))?;
                        at += 1;
                    }
                    _ => return None,
                }
            }
            return Some(at);
        }
    }

    /// Skips the name of a member and the colon after it. Returns where its value starts.
    #[inline(always)]
    fn skip_member_name(&mut self, at: usize) -> Option<usize> {
        if *self.text.get(at)? != b'"' {
            return None;
        }
        let end = self.skip_string(at + 1)?;
        let at = self.pass_tight_slot(end)?;
        if *self.text.get(at)? != b':' {
            return None;
        }
        self.pass_separator(at + 1, Slot::Colon)
    }

    /// Passes the white space after a comma or colon. Returns where the next token starts.
    #[inline(always)]
    fn pass_separator(&mut self, end: usize, slot: Slot) -> Option<usize> {
        let next = if LOOSE {
            self.skip_loose_space(end)
        } else {
            end + usize::from(self.text.get(end) == Some(&b' '))
        };
        self.separator_count += 1;
        self.spaced_count += usize::from(next != end);
        self.sink.slot(end, next, slot)?;
        Some(next)
    }

    /// Passes a slot that is empty when shown. Returns where the next token starts.
    #[inline(always)]
    fn pass_tight_slot(&mut self, end: usize) -> Option<usize> {
        let next = self.skip_loose_space(end);
        if LOOSE {
            self.sink.slot(end, next, Slot::Tight)?;
        }
        Some(next)
    }

    #[inline(always)]
    fn skip_loose_space(&self, at: usize) -> usize {
        if LOOSE { skip_space(self.text, at) } else { at }
    }

    /// Skips a string from after its opening quote. Returns where it ends, after the closing one.
    #[inline(always)]
    fn skip_string(&mut self, mut at: usize) -> Option<usize> {
        let text = self.text;
        loop {
            while let Some(chunk) = text.get(at..).and_then(|rest| rest.first_chunk()) {
                let chunk = u64::from_le_bytes(*chunk);
                self.string_bits |= chunk;
                let mask = special_byte_mask(chunk);
                if mask != 0 {
                    at += mask.trailing_zeros() as usize / 8;
                    break;
                }
                at += 8;
            }
            match *text.get(at)? {
                b'"' => return Some(at + 1),
                b'\\' => at = skip_escape(text, at + 1)?,
                0..0x20 => return None,
                byte => {
                    self.string_bits |= u64::from(byte);
                    at += 1;
                }
            }
        }
    }
}

const LOW_BITS: u64 = u64::from_ne_bytes([0x01; 8]);
const HIGH_BITS: u64 = u64::from_ne_bytes([0x80; 8]);

/// Finds quotes, backslashes and control characters in eight bytes at once.
///
/// The lowest top bit that is set belongs to the first such byte. (Bits above it may be wrong: the
/// subtractions borrow.)
#[inline(always)]
const fn special_byte_mask(chunk: u64) -> u64 {
    let quote = (chunk ^ (LOW_BITS * b'"' as u64)).wrapping_sub(LOW_BITS);
    let backslash = (chunk ^ (LOW_BITS * b'\\' as u64)).wrapping_sub(LOW_BITS);
    let control = chunk.wrapping_sub(LOW_BITS * 0x20);
    (quote | backslash | control) & !chunk & HIGH_BITS
}

/// Skips the rest of an escape, from after the backslash.
fn skip_escape(text: &[u8], at: usize) -> Option<usize> {
    match *text.get(at)? {
        b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't' => Some(at + 1),
        b'u' => {
            let digits = text.get(at + 1..at + 5)?;
            digits.iter().all(u8::is_ascii_hexdigit).then_some(at + 5)
        }
        _ => None,
    }
}

#[inline(always)]
fn skip_number(text: &[u8], mut at: usize) -> Option<usize> {
    if *text.get(at)? == b'-' {
        at += 1;
    }
    at = if *text.get(at)? == b'0' {
        at + 1
    } else {
        skip_digits(text, at)?
    };
    if text.get(at) == Some(&b'.') {
        at = skip_digits(text, at + 1)?;
    }
    if let Some(b'e' | b'E') = text.get(at) {
        at += 1;
        if let Some(b'+' | b'-') = text.get(at) {
            at += 1;
        }
        at = skip_digits(text, at)?;
    }
    Some(at)
}

/// Skips one or more digits.
#[inline(always)]
fn skip_digits(text: &[u8], at: usize) -> Option<usize> {
    let mut end = at;
    while text.get(end).is_some_and(u8::is_ascii_digit) {
        end += 1;
    }
    (end > at).then_some(end)
}

#[inline(always)]
fn skip_literal(text: &[u8], at: usize, word: &[u8]) -> Option<usize> {
    text.get(at..)?.starts_with(word).then_some(at + word.len())
}

#[inline(always)]
pub(super) fn skip_space(text: &[u8], mut at: usize) -> usize {
    while let Some(b' ' | b'\n' | b'\t' | b'\r') = text.get(at) {
        at += 1;
    }
    at
}

/// A stack of the open brackets, one bit each.
#[derive(Default)]
struct Nesting {
    /// One bit for each depth but the innermost, from 0: set for an object.
    outer: [u64; MAX_DEPTH / 64],
    /// Number of open brackets.
    depth: usize,
    /// The innermost bracket opens an object.
    is_object: bool,
}

impl Nesting {
    #[inline(always)]
    fn push(&mut self, is_object: bool) -> Option<()> {
        let word = self.outer.get_mut(self.depth / 64)?;
        let bit = 1 << (self.depth % 64);
        *word = if self.is_object {
            *word | bit
        } else {
            *word & !bit
        };
        self.is_object = is_object;
        self.depth += 1;
        Some(())
    }

    /// Removes the innermost bracket. Requires a matching `push`.
    #[inline(always)]
    fn pop(&mut self) {
        self.depth = self.depth.saturating_sub(1);
        self.is_object = self
            .outer
            .get(self.depth / 64)
            .is_some_and(|word| word >> (self.depth % 64) & 1 == 1);
    }
}
