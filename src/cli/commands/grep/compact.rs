//! Finds the parts of a pattern that ask for JSON on one line. Only these are tried on that form, in which
//! `.*` reaches into later members.

use crate::value::regex::{GrepRegex, RegexOptions, Syntax, alternatives};

/// The alternatives of a pattern that have two tokens of JSON which indentation would separate.
pub enum CompactPatterns {
    None,
    Some { typed: String, regex: GrepRegex },
    All,
}

impl CompactPatterns {
    /// Examines the valid pattern `typed`, each line of which is an alternative.
    pub fn within(typed: &str, options: RegexOptions) -> CompactPatterns {
        // A fixed string cannot reach into a member that it does not spell.
        if options.syntax == Syntax::Fixed {
            let is_any = typed.lines().any(is_compact_json);
            return if is_any { CompactPatterns::All } else { CompactPatterns::None };
        }
        let mut parts = Vec::new();
        for line in typed.split('\n').filter(|line| is_compact_json(line)) {
            let top_level = alternatives(line, options).ok().and_then(|mut groups| groups.pop());
            let top_level = top_level.into_iter().flatten().map(|place| &line[place]);
            parts
                .extend(top_level.filter(|it| is_compact_json(it)).map(|it| narrowed(it, options)));
        }
        let compact = parts.join("\n");
        if parts.is_empty() {
            CompactPatterns::None
        } else if compact == typed {
            CompactPatterns::All
        } else {
            GrepRegex::new(&compact, options).map_or(CompactPatterns::All, |regex| {
                CompactPatterns::Some { typed: compact, regex }
            })
        }
    }
}

/// Returns `pattern` with only the compact alternatives of the outermost group that has all of its
/// compact tokens. In `"on":(true|null)`, no group has them.
fn narrowed(pattern: &str, options: RegexOptions) -> String {
    let bar = if options.syntax == Syntax::Basic { r"\|" } else { "|" };
    for group in alternatives(pattern, options).unwrap_or_default().iter().rev() {
        let [first, .., last] = group.as_slice() else {
            continue;
        };
        let (before, after) = (&pattern[..first.start], &pattern[last.end..]);
        let branches = group.iter().map(|place| &pattern[place.clone()]);
        let kept: Vec<_> = branches.filter(|it| is_compact_json(it)).collect();
        if !kept.is_empty() && !is_compact_json(before) && !is_compact_json(after) {
            return format!("{before}{}{after}", kept.join(bar));
        }
    }
    pattern.to_owned()
}

/// Returns true if `regex` has two tokens of JSON that indentation would separate.
fn is_compact_json(regex: &str) -> bool {
    // A group does not separate two tokens, as in `("a"|"c"),("b"|"d")`.
    let regex = regex.replace(r"\(", "").replace(r"\)", "").replace(['(', ')'], "");
    // A bracket may come first, as in `"id":[0-9]`.
    let starts_value = |rest: &str| {
        let rest = rest.trim_start_matches(['[', '\\']);
        rest.starts_with(|c: char| c.is_ascii_digit() || "\"{-tfn".contains(c))
    };
    // Python puts a space after each comma and colon. A comma and a quote also occur in prose.
    let has_spaced_tokens = regex.contains("\", \"")
        || (regex.contains("\": ")
            && [", \"", ": [\"", ": \\["].iter().any(|it| regex.contains(it)));
    let compact_tokens = ["{\"", ",\"", "\"}", "\"\\}", "\":[\"", "\":[]", "\":\\["];
    compact_tokens.iter().any(|tokens| regex.contains(tokens))
        || has_spaced_tokens
        || regex.split("\":").skip(1).any(starts_value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tokens_without_space_are_compact_json() {
        for regex in [
            r#""status":"paid""#,
            r#"age":30"#,
            r#"{"id"#,
            r#"1,"b""#,
            r#"ids":[1,2]"#,
            r#"on":(true|null)"#,
            r#"("on"|"off"):true"#,
            r#"\("on"\|"off"\):1"#,
            r#""age": 30, "on"#,
            r#""tags": ["a"#,
        ] {
            assert!(is_compact_json(regex), "{regex}");
        }
        for regex in [
            r#""status": "paid""#,
            r#""status":.*paid"#,
            r#""status":"#,
            r#"id":\s1"#,
            r#"id":[ ]1"#,
            "a:1",
        ] {
            assert!(!is_compact_json(regex), "{regex}");
        }
    }
}
