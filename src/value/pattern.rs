//! The patterns of grep(1). A pattern matches as in GNU grep with the locale `C.UTF-8`, or is
//! refused.

mod longest;
mod translate;

use std::ops::Range;

use memchr::memchr;
use regex::bytes::{Regex, RegexBuilder};

use longest::{LongestMatcher, MAX_NFA_SIZE};
pub use translate::{Extent, Invalid, Options, Syntax};
use translate::{Translation, translate};

/// A compiled pattern.
pub struct Pattern {
    /// Matches wherever the pattern does, but ignores word boundaries.
    regex: Regex,
    longest: LongestMatcher,
    has_anchors: bool,
    has_word_boundaries: bool,
}

impl Pattern {
    /// Compiles `pattern`, each line of which is an alternative.
    ///
    /// # Errors
    /// GNU grep refuses the pattern, or may match it in another way.
    pub fn new(pattern: &str, options: Options) -> Result<Pattern, Invalid> {
        const TOO_LARGE: Invalid = "it is too large or too deeply nested";
        let Translation { exact, relaxed } = translate(pattern, options)?;
        // This comes first, because it limits the size.
        let regex =
            RegexBuilder::new(&relaxed).size_limit(MAX_NFA_SIZE).build().map_err(|_| TOO_LARGE)?;
        let hir = regex_syntax::parse(&exact).map_err(|_| TOO_LARGE)?;
        let properties = hir.properties();
        let may_be_empty = properties.minimum_len() == Some(0);
        if options.extent == Extent::Word && may_be_empty {
            return Err("with -w it must not match the empty string");
        }
        Ok(Pattern {
            regex,
            longest: LongestMatcher::new(&hir).ok_or(TOO_LARGE)?,
            has_anchors: properties.look_set().contains_anchor(),
            has_word_boundaries: properties.look_set().contains_word(),
        })
    }

    /// Returns false if no line of `value` matches, whether or not zero bytes end lines.
    #[inline]
    pub fn may_match(&self, value: &[u8]) -> bool {
        self.regex.is_match(value) || (self.has_anchors && memchr(0, value).is_some())
    }

    /// Returns true if the pattern matches in `line`, which has no newline.
    pub fn is_match(&self, line: &[u8]) -> bool {
        if self.has_word_boundaries {
            self.find_at(line, 0).is_some()
        } else {
            self.regex.is_match(line)
        }
    }

    /// Returns the matches in `line` that are not empty. Each is the leftmost and longest one after
    /// the previous match.
    pub fn find_all(&self, line: &[u8]) -> impl Iterator<Item = Range<usize>> {
        let next = |last: &Range<usize>| {
            let from = last.end + usize::from(last.is_empty());
            if from < line.len() { self.find_at(line, from) } else { None }
        };
        std::iter::successors(self.find_at(line, 0), next).filter(|found| !found.is_empty())
    }

    fn find_at(&self, line: &[u8], from: usize) -> Option<Range<usize>> {
        self.longest.find_at(line, self.regex.find_at(line, from)?.start())
    }
}
