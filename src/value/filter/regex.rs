//! Regular expressions by the crate regex. jaq's own engine knows only ASCII letters, and compiles its
//! pattern at each call.

use std::cell::RefCell;

use jaq_json::{Error, Map, Rc, Val, ValR};
use jaq_std::ValT as _;
use regex::{Captures, Regex, RegexBuilder};

/// The number of compiled patterns that a thread keeps.
const MAX_CACHED: usize = 64;

/// The result that jaq's definitions of `match`, `sub` and `split` expect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Parts {
    /// The groups of each match.
    Matches,
    /// The text around the matches.
    Gaps,
    /// Both, in their order.
    All,
}

/// A pattern with its flags.
pub struct Search {
    regex: Regex,
    is_global: bool,
}

impl Search {
    /// Compiles `pattern`, unless this thread has done so before. `flags` may be null.
    pub fn compiled(pattern: Val, flags: Val) -> Result<Rc<Search>, Error> {
        thread_local!(static CACHE: RefCell<Map<(Val, Val), Rc<Search>>> = RefCell::default());
        CACHE.with_borrow_mut(|cache| {
            let key = (pattern, flags);
            if let Some(search) = cache.get(&key) {
                return Ok(Rc::clone(search));
            }
            let flags = if key.1 == Val::Null { "" } else { text_of(&key.1)? };
            if !flags.chars().all(|flag| "gix".contains(flag)) {
                return Err(Error::str("the flags of a regular expression are g, i and x"));
            }
            let regex = RegexBuilder::new(text_of(&key.0)?)
                .case_insensitive(flags.contains('i'))
                .ignore_whitespace(flags.contains('x'))
                .build();
            let regex = regex.map_err(|e| {
                // The last line has the reason, and those before it repeat the pattern.
                let why = e.to_string();
                let why = why.rsplit("error: ").next().unwrap_or_default();
                Error::str(format_args!("{} is an invalid regular expression: {why}", key.0))
            })?;
            let search = Rc::new(Search { regex, is_global: flags.contains('g') });
            cache.truncate(MAX_CACHED - 1);
            cache.insert(key, Rc::clone(&search));
            Ok(search)
        })
    }

    /// Returns true if the string `input` has a match.
    pub fn test(&self, input: &Val) -> ValR {
        Ok(self.regex.is_match(text_of(input)?).into())
    }

    /// Returns the `wanted` parts of the string `input`.
    pub fn split(&self, input: &Val, wanted: Parts) -> ValR {
        let text = text_of(input)?;
        let mut parts = Vec::new();
        let mut end = 0;
        let mut chars_before = 0;
        let limit = if self.is_global { usize::MAX } else { 1 };
        for groups in self.regex.captures_iter(text).take(limit) {
            let all = groups.get(0).map_or(end..end, |all| all.range());
            let gap = &text[end..all.start];
            chars_before += gap.chars().count();
            if wanted != Parts::Matches {
                parts.push(input.as_sub_str(gap.as_bytes()));
            }
            if wanted != Parts::Gaps {
                parts.push(self.describe(input, &groups, &text[all.clone()], chars_before));
            }
            end = all.end;
            chars_before += text[all].chars().count();
        }
        if wanted != Parts::Matches {
            parts.push(input.as_sub_str(&text.as_bytes()[end..]));
        }
        Ok(parts.into_iter().collect())
    }

    /// Returns an object for each of the `groups` of the match `all`, which starts at character `offset`.
    fn describe(&self, input: &Val, groups: &Captures<'_>, all: &str, offset: usize) -> Val {
        let start = groups.get(0).map_or(0, |all| all.start());
        let named_groups = groups.iter().zip(self.regex.capture_names());
        let objects = named_groups.enumerate().map(|(index, (group, name))| {
            let mut members = match group {
                Some(group) => vec![
                    ("offset", (offset + all[..group.start() - start].chars().count()).into()),
                    ("length", group.as_str().chars().count().into()),
                    ("string", input.as_sub_str(group.as_str().as_bytes())),
                ],
                None => {
                    vec![
                        ("offset", Val::from(-1isize)),
                        ("string", Val::Null),
                        ("length", 0usize.into()),
                    ]
                }
            };
            if index > 0 {
                members.push(("name", name.map_or(Val::Null, |name| name.to_owned().into())));
            }
            Val::obj(
                members.into_iter().map(|(name, value)| (Val::utf8_str(name), value)).collect(),
            )
        });
        objects.collect()
    }
}

fn text_of(value: &Val) -> Result<&str, Error> {
    let text = value.as_utf8_bytes().and_then(|bytes| str::from_utf8(bytes).ok());
    text.ok_or_else(|| Error::typ(value.clone(), "string"))
}
