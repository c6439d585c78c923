//! Translates the patterns of grep(1) into the syntax of the `regex` crate. Without that, `a+b` and
//! `a\|b` would silently select other keys than GNU grep does in a mount.

use regex::bytes::{Regex, RegexBuilder};

use crate::host::failure::{Failure, Result};
use crate::host::text::visible::line;

/// A syntax of patterns, as in POSIX with GNU's extensions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Syntax {
    /// `( ) { } | + ?` are operators only after a backslash.
    Basic,
    /// These characters are operators, unless they follow a backslash.
    Extended,
    /// No character is an operator.
    Fixed,
}

/// The reason why a pattern is invalid.
type Invalid = &'static str;

/// Compiles `pattern`, each line of which is an alternative. `^` and `$` match at every line of
/// a value.
///
/// # Errors
/// The pattern is invalid, or has a back-reference.
pub fn compile(pattern: &str, syntax: Syntax, ignore_case: bool) -> Result<Regex> {
    let failure = |why: &str| {
        let what = format!("invalid pattern '{}': {why}", line(pattern));
        Failure::new(what, "To search for exactly this text, add -F.")
    };
    let alternatives: std::result::Result<Vec<_>, _> = pattern
        .split('\n')
        .map(|alternative| translate(alternative, syntax))
        .collect();
    RegexBuilder::new(&alternatives.map_err(failure)?.join("|"))
        .case_insensitive(ignore_case)
        .multi_line(true)
        .build()
        .map_err(|e| {
            // The other lines of the error show the translated pattern.
            let text = e.to_string();
            failure(text.rsplit("error: ").next().unwrap_or_default())
        })
}

fn translate(pattern: &str, syntax: Syntax) -> std::result::Result<String, Invalid> {
    if syntax == Syntax::Fixed {
        return Ok(regex::escape(pattern));
    }
    let is_basic = syntax == Syntax::Basic;
    let mut out = String::new();
    let mut rest = pattern;
    // No operand precedes this position in its group or alternative.
    let mut at_start = true;
    while let Some(first) = take(&mut rest) {
        let is_escaped = first == '\\';
        let c = if is_escaped {
            take(&mut rest).ok_or("it ends in a backslash")?
        } else {
            first
        };
        let is_operator = match c {
            '(' | ')' | '{' | '|' | '+' | '?' => is_escaped == is_basic,
            '.' | '*' | '[' | '^' | '$' => !is_escaped,
            _ => is_escaped && (c.is_ascii_alphanumeric() || "<>".contains(c)),
        };
        let at_end = rest.is_empty() || rest.starts_with(r"\)") || rest.starts_with(r"\|");
        let was_at_start = std::mem::replace(&mut at_start, false);
        match c {
            _ if !is_operator => push_literal(&mut out, c),
            '*' | '+' | '?' | '{' if was_at_start => push_literal(&mut out, c),
            '^' if is_basic && (!was_at_start || out.ends_with('^')) => push_literal(&mut out, c),
            '$' if is_basic && !at_end => push_literal(&mut out, c),
            '(' | '|' | '^' => {
                out.push(c);
                at_start = true;
            }
            // After another repetition, `?` would make that one lazy.
            '?' => out.push_str("{0,1}"),
            '{' => match take_interval(&mut rest, if is_basic { r"\}" } else { "}" }) {
                Some(interval) => out.push_str(&interval),
                None if is_basic => return Err(r"\{ starts no repetition such as \{2,5\}"),
                None => push_literal(&mut out, c),
            },
            '[' => out.push_str(&take_brackets(&mut rest)?),
            'w' | 'W' | 's' | 'S' | 'b' | 'B' | '<' | '>' => out.extend(['\\', c]),
            '1'..='9' => return Err("back-references are not supported"),
            _ if is_escaped && c.is_ascii_alphanumeric() => {
                return Err(r"grep has only the escapes \w \W \s \S \b \B \< \>; a digit is [0-9]");
            }
            _ => out.push(c),
        }
    }
    Ok(out)
}

fn take(rest: &mut &str) -> Option<char> {
    let mut chars = rest.chars();
    let first = chars.next()?;
    *rest = chars.as_str();
    Some(first)
}

fn push_literal(out: &mut String, c: char) {
    out.push_str(&regex::escape(c.encode_utf8(&mut [0; 4])));
}

/// Translates the `N`, `N,`, `,M` or `N,M` before `close`.
fn take_interval(rest: &mut &str, close: &str) -> Option<String> {
    let (bounds, after) = rest.split_once(close)?;
    if bounds.is_empty() || !bounds.chars().all(|c| c.is_ascii_digit() || c == ',') {
        return None;
    }
    *rest = after;
    Some(format!("{{0{bounds}}}"))
}

/// Translates a bracket expression, whose `[` was taken. A backslash is an ordinary character there.
fn take_brackets(rest: &mut &str) -> std::result::Result<String, Invalid> {
    let mut out = String::from("[");
    if let Some(after) = rest.strip_prefix('^') {
        out.push('^');
        *rest = after;
    }
    let start = out.len();
    loop {
        if let Some((name, after)) = rest.strip_prefix("[:").and_then(|r| r.split_once(":]")) {
            out.push_str(character_class(name).ok_or("a character class is unknown")?);
            *rest = after;
            continue;
        }
        let is_first = out.len() == start;
        match take(rest).ok_or("a [ is not closed")? {
            ']' if !is_first => return Ok(out + "]"),
            '-' if !is_first && !rest.starts_with(']') => out.push('-'),
            c => push_literal(&mut out, c),
        }
    }
}

/// Returns the characters of a POSIX class in a UTF-8 locale.
fn character_class(name: &str) -> Option<&'static str> {
    Some(match name {
        "alpha" => r"\pL",
        "alnum" => r"\pL0-9",
        "lower" => r"\p{Ll}",
        "upper" => r"\p{Lu}",
        "digit" => "0-9",
        "xdigit" => "0-9A-Fa-f",
        "space" => r"\s",
        "blank" => r"\t\p{Zs}",
        "punct" => r"\pP\pS",
        "cntrl" => r"\p{Cc}",
        "print" => r"\P{Cc}",
        "graph" => r"[^\p{Cc}\s]",
        _ => return None,
    })
}
