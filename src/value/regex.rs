//! The regular expressions of grep(1). Each matches as in GNU grep with the locale `C.UTF-8`, or is
//! refused.

mod longest;
mod translate;

use std::ops::Range;

use memchr::memchr;
use regex::bytes::{Regex, RegexBuilder};

use longest::{LongestMatcher, MAX_NFA_SIZE};
pub use translate::{Extent, Invalid, RegexOptions, Syntax};
use translate::{Translation, translate};

/// A compiled regex.
pub struct GrepRegex {
    /// Matches wherever the regex does, but ignores word boundaries.
    relaxed: Regex,
    longest: LongestMatcher,
    has_anchors: bool,
    has_word_boundaries: bool,
}

impl GrepRegex {
    /// Compiles `regex`, each line of which is an alternative.
    ///
    /// # Errors
    /// GNU grep refuses the regex, or may match it in another way.
    pub fn new(regex: &str, options: RegexOptions) -> Result<GrepRegex, Invalid> {
        const TOO_LARGE: Invalid = "it is too large or too deeply nested";
        let Translation { exact, relaxed } = translate(regex, options)?;
        // This comes first, because it limits the size.
        let relaxed =
            RegexBuilder::new(&relaxed).size_limit(MAX_NFA_SIZE).build().map_err(|_| TOO_LARGE)?;
        let hir = regex_syntax::parse(&exact).map_err(|_| TOO_LARGE)?;
        let properties = hir.properties();
        let may_be_empty = properties.minimum_len() == Some(0);
        if options.extent == Extent::Word && may_be_empty {
            return Err("with -w it must not match the empty string");
        }
        Ok(GrepRegex {
            relaxed,
            longest: LongestMatcher::new(&hir).ok_or(TOO_LARGE)?,
            has_anchors: properties.look_set().contains_anchor(),
            has_word_boundaries: properties.look_set().contains_word(),
        })
    }

    /// Returns false if no line of `value` matches, whether or not zero bytes end lines.
    #[inline]
    pub fn may_match(&self, value: &[u8]) -> bool {
        self.relaxed.is_match(value) || (self.has_anchors && memchr(0, value).is_some())
    }

    /// Returns true if the regex matches in `line`, which has no newline.
    pub fn is_match(&self, line: &[u8]) -> bool {
        if self.has_word_boundaries {
            self.find_at(line, 0).is_some()
        } else {
            self.relaxed.is_match(line)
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
        self.longest.find_at(line, self.relaxed.find_at(line, from)?.start())
    }
}
