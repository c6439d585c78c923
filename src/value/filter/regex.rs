//! Regular expressions by the crate regex. jaq's own engine knows only ASCII letters, and compiles its
//! pattern at each call.

use std::borrow::Cow;
use std::cell::RefCell;
use std::mem;
use std::ops::Range;

use jaq_json::{Error, Map, Rc, Val, ValR, ValX};
use jaq_std::ValT as _;
use regex::{Captures, Regex, RegexBuilder};

/// The number of compiled patterns that a thread keeps.
const MAX_CACHED: usize = 64;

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
        Ok(self.regex.is_match(text_of(&as_utf8(input))?).into())
    }

    fn matches_in<'t>(&self, text: &'t str) -> impl Iterator<Item = (Range<usize>, Captures<'t>)> {
        let all = self.regex.captures_iter(text).take(if self.is_global { usize::MAX } else { 1 });
        all.filter_map(|groups| Some((groups.get(0)?.range(), groups)))
    }

    /// Returns the parts of the string `input` around the matches.
    pub fn split(&self, input: &Val) -> ValR {
        let parts = self.regex.split(text_of(input)?);
        Ok(parts.map(|part| input.as_sub_str(part.as_bytes())).collect())
    }

    /// Returns the groups of each match in the string `input`, as jaq's `match` and `scan` expect them.
    pub fn matches(&self, input: &Val) -> ValR {
        let input = &as_utf8(input);
        let text = text_of(input)?;
        let (mut last_start, mut chars_before) = (0, 0);
        let matches = self.matches_in(text).map(|(all, groups)| {
            chars_before +=
                text[mem::replace(&mut last_start, all.start)..all.start].chars().count();
            self.describe(input, &groups, &text[all], chars_before)
        });
        Ok(matches.collect())
    }

    /// Replaces the matches in the string `input`. `replacement` gets an object of the named groups.
    pub fn replace<'a>(&self, input: &Val, replacement: impl Fn(Val) -> ValX<'a>) -> ValX<'a> {
        let text = text_of(input)?;
        let mut replaced = String::with_capacity(text.len());
        let mut end = 0;
        for (all, groups) in self.matches_in(text) {
            let named =
                self.regex.capture_names().zip(groups.iter()).filter_map(|(name, group)| {
                    let group = group.map(|group| input.as_sub_str(group.as_str().as_bytes()));
                    Some((name?.to_owned().into(), group.unwrap_or_default()))
                });
            replaced.push_str(&text[mem::replace(&mut end, all.end)..all.start]);
            match replacement(Val::obj(named.collect()))? {
                Val::Null => {}
                new => replaced.push_str(text_of(&new)?),
            }
        }
        replaced.push_str(&text[end..]);
        Ok(Val::utf8_str(replaced))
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

/// Replaces the bytes of a string that are not UTF-8, as jq does. A binary key has such bytes.
fn as_utf8(value: &Val) -> Val {
    match value.as_utf8_bytes().map(String::from_utf8_lossy) {
        Some(Cow::Owned(text)) => text.into(),
        _ => value.clone(),
    }
}

fn text_of(value: &Val) -> Result<&str, Error> {
    let bytes = value.as_utf8_bytes().ok_or_else(|| Error::typ(value.clone(), "string"))?;
    str::from_utf8(bytes).map_err(|_| {
        Error::str("sub and splits need a string in UTF-8; use capture, or split with a fixed text")
    })
}
