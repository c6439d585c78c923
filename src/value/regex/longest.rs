//! Finds POSIX's leftmost-longest match, with the word boundaries of GNU grep.
//!
//! The `regex` crate prefers the first alternative to the longest, has other word characters, and
//! looks past invalid bytes. Its NFA is therefore simulated here, in one pass over the line.

use std::cell::RefCell;
use std::mem;
use std::ops::Range;
use std::sync::LazyLock;

use regex_automata::nfa::thompson::{NFA, State, WhichCaptures};
use regex_automata::util::look::Look;
use regex_automata::util::primitives::StateID;
use regex_syntax::hir::{Class, ClassUnicode, Hir, HirKind};

use super::translate::WORD;

/// The limit for the memory of an NFA, in bytes. `\w{1,255}` needs more than the default of `regex`.
pub const MAX_NFA_SIZE: usize = 64 << 20;

/// The maximum length of a character in UTF-8.
const MAX_CHAR_LEN: usize = 4;

/// An NFA, and the buffers of its simulation.
pub struct LongestMatcher {
    nfa: NFA,
    buffers: RefCell<Buffers>,
}

#[derive(Default)]
struct Buffers {
    threads: Vec<Thread>,
    next_threads: Vec<Thread>,
    stack: Vec<StateID>,
    /// For each state, the last step that has visited it.
    visited_in: Vec<u64>,
    step: u64,
}

/// A match in progress.
struct Thread {
    state: StateID,
    start: usize,
}

impl LongestMatcher {
    /// Compiles `hir`. Returns `None` if it is too large.
    pub fn new(hir: &Hir) -> Option<LongestMatcher> {
        let config =
            NFA::config().which_captures(WhichCaptures::None).nfa_size_limit(Some(MAX_NFA_SIZE));
        let nfa = NFA::compiler().configure(config).build_from_hir(hir).ok()?;
        let buffers = Buffers { visited_in: vec![0; nfa.states().len()], ..Buffers::default() };
        Some(LongestMatcher { nfa, buffers: RefCell::new(buffers) })
    }

    /// Returns the leftmost-longest match in `line` that starts at `from` or later.
    pub fn find_at(&self, line: &[u8], from: usize) -> Option<Range<usize>> {
        let Buffers { threads, next_threads, stack, visited_in, step } =
            &mut *self.buffers.borrow_mut();
        let mut found: Option<Range<usize>> = None;
        // The threads are ordered by their start. Two threads in one state have the same future,
        // so the first one, which starts further left, takes the state.
        for at in from..=line.len() {
            *step += 1;
            if found.is_some() && threads.is_empty() {
                break;
            }
            if !is_inside_character(line, at) {
                threads.push(Thread { state: self.nfa.start_anchored(), start: at });
            }
            for Thread { state, start } in threads.drain(..) {
                if found.as_ref().is_some_and(|found| found.start < start) {
                    break;
                }
                stack.push(state);
                while let Some(state) = stack.pop() {
                    if mem::replace(&mut visited_in[state.as_usize()], *step) == *step {
                        continue;
                    }
                    let mut advance = |next: Option<StateID>| {
                        next_threads.extend(next.map(|state| Thread { state, start }));
                    };
                    match self.nfa.state(state) {
                        State::ByteRange { trans } => {
                            advance(trans.matches(line, at).then_some(trans.next));
                        }
                        State::Sparse(transitions) => advance(transitions.matches(line, at)),
                        State::Dense(transitions) => advance(transitions.matches(line, at)),
                        State::Look { look, next } if holds(*look, line, at) => stack.push(*next),
                        State::Union { alternates } => stack.extend(alternates),
                        State::BinaryUnion { alt1, alt2 } => stack.extend([alt1, alt2]),
                        State::Capture { next, .. } => stack.push(*next),
                        State::Match { .. } => found = Some(start..at),
                        State::Look { .. } | State::Fail => {}
                    }
                }
            }
            mem::swap(threads, next_threads);
        }
        found
    }
}

/// Returns true if the part `found` of `line` has no word character next to it, as `-w` requires.
pub fn is_whole_word(line: &[u8], found: &Range<usize>) -> bool {
    holds(Look::WordStartHalfUnicode, line, found.start)
        && holds(Look::WordEndHalfUnicode, line, found.end)
}

/// Returns true if the assertion `look` holds before the byte `at` of `line`.
fn holds(look: Look, line: &[u8], at: usize) -> bool {
    let (left, right) = line.split_at(at);
    match look {
        Look::StartLF => left.is_empty(),
        Look::EndLF => right.is_empty(),
        Look::WordUnicode => ends_in_word(left) != starts_with_word(right),
        Look::WordUnicodeNegate => ends_in_word(left) == starts_with_word(right),
        Look::WordStartUnicode => !ends_in_word(left) && starts_with_word(right),
        Look::WordEndUnicode => ends_in_word(left) && !starts_with_word(right),
        // For `-w`, an invalid byte is never part of a word.
        Look::WordStartHalfUnicode => !last_char(left).is_some_and(is_word),
        Look::WordEndHalfUnicode => !first_char(right).is_some_and(is_word),
        // The translation has no other assertion.
        _ => false,
    }
}

/// Returns true if `bytes` ends in a word character. For `\b`, `\B`, `\<` and `\>`, glibc takes an
/// invalid byte for a character of Latin-1.
fn ends_in_word(bytes: &[u8]) -> bool {
    match last_char(bytes) {
        Some(c) => is_word(c),
        None => bytes.last().is_some_and(|&byte| is_word(char::from(byte))),
    }
}

/// Returns true if `bytes` starts with a word character, by the rule of [`ends_in_word`].
fn starts_with_word(bytes: &[u8]) -> bool {
    match first_char(bytes) {
        Some(c) => is_word(c),
        None => bytes.first().is_some_and(|&byte| is_word(char::from(byte))),
    }
}

fn is_word(c: char) -> bool {
    static CLASS: LazyLock<ClassUnicode> =
        LazyLock::new(|| match regex_syntax::parse(WORD).map(Hir::into_kind) {
            Ok(HirKind::Class(Class::Unicode(class))) => class,
            _ => ClassUnicode::empty(),
        });
    if c.is_ascii() {
        return c.is_ascii_alphanumeric() || c == '_';
    }
    let ranges = CLASS.ranges();
    let index = ranges.partition_point(|range| range.end() < c);
    ranges.get(index).is_some_and(|range| range.start() <= c)
}

fn first_char(bytes: &[u8]) -> Option<char> {
    bytes[..bytes.len().min(MAX_CHAR_LEN)].utf8_chunks().next()?.valid().chars().next()
}

fn last_char(bytes: &[u8]) -> Option<char> {
    let chunk = bytes[bytes.len().saturating_sub(MAX_CHAR_LEN)..].utf8_chunks().last()?;
    chunk.valid().chars().next_back().filter(|_| chunk.invalid().is_empty())
}

fn is_inside_character(line: &[u8], at: usize) -> bool {
    let covers = |start| first_char(&line[start..]).is_some_and(|c| start + c.len_utf8() > at);
    line.get(at).is_some_and(|byte| !byte.is_ascii())
        && (at.saturating_sub(MAX_CHAR_LEN - 1)..at).any(covers)
}
