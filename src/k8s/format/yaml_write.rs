//! YAML as `kubectl get -o yaml` writes it.
//!
//! Names are sorted, lists are not indented below their name, texts of several lines are blocks.
//! A text is written without quotes only if every reader, of YAML 1.1 and of 1.2, takes it for
//! just that text. No line is folded: `grep` and `sed` work on what they see.

use std::fmt::Write;

use super::json;
use super::yaml_read::Plain;
use crate::k8s::node::{Member, Node, Value};

/// The longest name that may stand before a colon, in bytes; YAML allows 1024 characters.
const LONGEST_NAME: usize = 1000;

/// The document of an object.
pub fn write(node: &Node) -> String {
    let mut out = String::new();
    match &node.value {
        Value::Map(members) if !members.is_empty() => map(&mut out, members, 0),
        Value::List(items) if !items.is_empty() => list(&mut out, items, 0),
        _ => {
            scalar(&mut out, node, 0);
            out.push('\n');
        }
    }
    out
}

fn indent(out: &mut String, depth: usize) {
    for _ in 0..depth {
        out.push_str("  ");
    }
}

/// The members, each on lines of its own. The first is where the writer stands: after `- `, or at
/// the start of a line.
fn map(out: &mut String, members: &[Member], depth: usize) {
    let mut sorted: Vec<&Member> = members.iter().collect();
    sorted.sort_by(|a, b| a.name.cmp(&b.name));
    for (index, member) in sorted.into_iter().enumerate() {
        if index > 0 {
            indent(out, depth);
        }
        if member.name.len() > LONGEST_NAME {
            out.push_str("? ");
            quoted(out, &member.name);
            out.push('\n');
            indent(out, depth);
        } else {
            name(out, &member.name);
        }
        out.push(':');
        below(out, &member.node, depth);
    }
}

/// A value after `name:`, and the end of its line.
fn below(out: &mut String, node: &Node, depth: usize) {
    match &node.value {
        Value::Map(members) if !members.is_empty() => {
            out.push('\n');
            indent(out, depth + 1);
            map(out, members, depth + 1);
        }
        Value::List(items) if !items.is_empty() => {
            out.push('\n');
            indent(out, depth);
            list(out, items, depth);
        }
        _ => {
            out.push(' ');
            scalar(out, node, depth + 1);
            out.push('\n');
        }
    }
}

fn list(out: &mut String, items: &[Node], depth: usize) {
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            indent(out, depth);
        }
        out.push_str("- ");
        match &item.value {
            Value::Map(members) if !members.is_empty() => map(out, members, depth + 1),
            Value::List(items) if !items.is_empty() => list(out, items, depth + 1),
            _ => {
                scalar(out, item, depth + 1);
                out.push('\n');
            }
        }
    }
}

/// A value on the line in hand. The further lines of a block are indented by `depth`.
fn scalar(out: &mut String, node: &Node, depth: usize) {
    match &node.value {
        Value::Text(text) => {
            if !block(out, text, depth) {
                name(out, text);
            }
        }
        Value::Plain(text) => out.push_str(text),
        Value::List(_) => out.push_str("[]"),
        Value::Map(_) => out.push_str("{}"),
        Value::Null | Value::Bool(_) | Value::Number(_) => json::write(out, node),
    }
}

/// Writes a text of several lines as a block, if it can be one. Tabs, and spaces at the end of a
/// line, cannot be seen, and editors change them: they stand in quotes, as kubectl writes them.
fn block(out: &mut String, text: &str, depth: usize) -> bool {
    if text.ends_with(' ') || text.contains(" \n") {
        return false;
    }
    let is_plain = |c: char| c == '\n' || is_printable(c);
    let has_content = text.trim_start_matches('\n').len() < text.len() || !text.starts_with('\n');
    if !text.contains('\n') || !text.chars().all(is_plain) || !has_content {
        return false;
    }
    let lines = text.strip_suffix('\n').unwrap_or(text);
    // A reader must be able to tell where the block ends and what its indentation is.
    if lines.is_empty() || lines.ends_with('\n') && lines.trim_end_matches('\n').is_empty() {
        return false;
    }
    out.push('|');
    if text.starts_with([' ', '\n']) {
        out.push('2');
    }
    match text.strip_suffix('\n') {
        None => out.push('-'),
        Some(rest) if rest.ends_with('\n') => out.push('+'),
        Some(_) => {}
    }
    for line in lines.split('\n') {
        out.push('\n');
        if !line.is_empty() {
            indent(out, depth);
            out.push_str(line);
        }
    }
    true
}

/// A text on one line, in quotes where it needs them.
fn name(out: &mut String, text: &str) {
    if is_safe(text) {
        return out.push_str(text);
    }
    let is_one_line = text.chars().all(is_printable);
    // As kubectl does: what would be another type in double quotes, other signs in single ones.
    if !is_one_line || Plain::of(text) != Plain::Text || is_date(text) || text.contains('\'') {
        return quoted(out, text);
    }
    out.push('\'');
    out.push_str(text);
    out.push('\'');
}

/// A text in double quotes, which can hold any character.
fn quoted(out: &mut String, text: &str) {
    out.push('"');
    for c in text.chars() {
        if let Some(escape) = json::escape(c) {
            out.push_str(escape);
            continue;
        }
        match c {
            c if is_printable(c) => out.push(c),
            c => {
                let code = u32::from(c);
                // Writing into a String does not fail.
                let _ = match code {
                    0..=0xff => write!(out, "\\x{code:02x}"),
                    0x100..=0xffff => write!(out, "\\u{code:04x}"),
                    _ => write!(out, "\\U{code:08x}"),
                };
            }
        }
    }
    out.push('"');
}

/// Whether a character can stand in a text as it is: no control character, no line break of
/// Unicode's, no mark of byte order, none that Unicode does not have.
fn is_printable(c: char) -> bool {
    !c.is_control()
        && !matches!(
            c,
            '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}'
        )
}

/// Whether every reader takes a text without quotes for this text.
fn is_safe(text: &str) -> bool {
    let Some(first) = text.chars().next() else {
        return false;
    };
    let is_first = |c: char| c.is_alphanumeric() || "/_.$(-".contains(c);
    let is_inside =
        |c: char| c.is_alphanumeric() || " /_.-+=:@%$~^(),;!?*<>&|'\"\\[]{}".contains(c);
    is_first(first)
        && text.chars().all(|c| is_inside(c) && is_printable(c))
        && !text.ends_with([' ', ':'])
        && !text.contains(": ")
        && !text.contains(" #")
        && Plain::of(text) == Plain::Text
        && !is_date(text)
        // The marks of an item and of the ends of a document.
        && !["- ", "---", "..."].iter().any(|mark| text.starts_with(mark))
        && !matches!(text, "-" | "<<")
}

/// Whether YAML 1.1 takes the text for a date.
fn is_date(text: &str) -> bool {
    let mut parts = text.splitn(3, '-');
    let (Some(year), Some(month), Some(rest)) = (parts.next(), parts.next(), parts.next()) else {
        return false;
    };
    let digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    year.len() == 4
        && digits(year)
        && digits(month)
        && rest
            .bytes()
            .next()
            .is_some_and(|byte| byte.is_ascii_digit())
}
