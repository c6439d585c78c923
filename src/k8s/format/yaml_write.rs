//! YAML as `kubectl get -o yaml` writes it.
//!
//! Keys are sorted, lists are not indented below their key, and multi-line strings are block
//! scalars. A string is unquoted only if both YAML 1.1 and YAML 1.2 read it as that string. Lines
//! are never folded, so that `grep` and `sed` work.
//!
//! [`search`](crate::k8s::search) skips objects by their stored bytes, so it must know each word and
//! each escape that this file can write.

use std::fmt::Write;

use super::yaml_read::Plain;
use crate::value::object::{MapMember, Node, Value, json};

/// The maximum length of an implicit key, in bytes. YAML allows 1024 characters.
const MAX_NAME_LEN: usize = 1000;

/// Writes an object as a YAML document.
pub fn write(node: &Node) -> String {
    let mut out = String::new();
    match &node.value {
        Value::Map(members) if !members.is_empty() => write_map(&mut out, members, 0),
        Value::List(items) if !items.is_empty() => write_list(&mut out, items, 0),
        _ => {
            write_scalar(&mut out, node, 0);
            out.push('\n');
        }
    }
    out
}

fn write_indent(out: &mut String, depth: usize) {
    for _ in 0..depth {
        out.push_str("  ");
    }
}

/// Writes each member on its own lines. The first starts at the current position: after `- `, or at
/// the start of a line.
fn write_map(out: &mut String, members: &[MapMember], depth: usize) {
    // The maps of protobuf and of embedded JSON are sorted already.
    if members.is_sorted_by(|a, b| a.name <= b.name) {
        return write_members(out, members.iter(), depth);
    }
    let mut sorted: Vec<&MapMember> = members.iter().collect();
    sorted.sort_by(|a, b| a.name.cmp(&b.name));
    write_members(out, sorted.into_iter(), depth);
}

fn write_members<'a>(out: &mut String, members: impl Iterator<Item = &'a MapMember>, depth: usize) {
    for (index, member) in members.enumerate() {
        if index > 0 {
            write_indent(out, depth);
        }
        if member.name.len() > MAX_NAME_LEN {
            out.push_str("? ");
            write_quoted(out, &member.name);
            out.push('\n');
            write_indent(out, depth);
        } else {
            write_string(out, &member.name);
        }
        out.push(':');
        write_member_value(out, &member.node, depth);
    }
}

/// Writes the value after `name:`, and ends its line.
fn write_member_value(out: &mut String, node: &Node, depth: usize) {
    match &node.value {
        Value::Map(members) if !members.is_empty() => {
            out.push('\n');
            write_indent(out, depth + 1);
            write_map(out, members, depth + 1);
        }
        Value::List(items) if !items.is_empty() => {
            out.push('\n');
            write_indent(out, depth);
            write_list(out, items, depth);
        }
        _ => {
            out.push(' ');
            write_scalar(out, node, depth + 1);
            out.push('\n');
        }
    }
}

fn write_list(out: &mut String, items: &[Node], depth: usize) {
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            write_indent(out, depth);
        }
        out.push_str("- ");
        match &item.value {
            Value::Map(members) if !members.is_empty() => write_map(out, members, depth + 1),
            Value::List(items) if !items.is_empty() => write_list(out, items, depth + 1),
            _ => {
                write_scalar(out, item, depth + 1);
                out.push('\n');
            }
        }
    }
}

/// Writes a value on the current line. The lines of a block scalar are indented by `depth`.
fn write_scalar(out: &mut String, node: &Node, depth: usize) {
    match &node.value {
        Value::Text(text) => {
            if !try_write_block(out, text, depth) {
                write_string(out, text);
            }
        }
        Value::Plain(text) => out.push_str(text),
        Value::List(_) => out.push_str("[]"),
        Value::Map(_) => out.push_str("{}"),
        Value::Null | Value::Bool(_) | Value::Number(_) => json::write(out, node),
    }
}

/// Writes a multi-line string as a block scalar, and returns false if that is not possible. Tabs
/// and trailing spaces are invisible and editors change them, so such strings are quoted, as
/// kubectl does.
fn try_write_block(out: &mut String, text: &str, depth: usize) -> bool {
    if !text.contains('\n') || text.ends_with(' ') || text.contains(" \n") {
        return false;
    }
    let is_plain = |c: char| c == '\n' || is_printable(c);
    if !text.chars().all(is_plain) {
        return false;
    }
    let lines = text.strip_suffix('\n').unwrap_or(text);
    // A reader must be able to tell where the block ends and what its indentation is.
    if lines.trim_end_matches('\n').is_empty() {
        return false;
    }

    out.push('|');
    // The indentation indicator is needed if the first line does not show the indentation.
    if text.starts_with([' ', '\n']) {
        out.push('2');
    }
    // The chomping indicator: `-` for no final line break, `+` for several.
    match text.strip_suffix('\n') {
        None => out.push('-'),
        Some(rest) if rest.ends_with('\n') => out.push('+'),
        Some(_) => {}
    }
    for line in lines.split('\n') {
        out.push('\n');
        if !line.is_empty() {
            write_indent(out, depth);
            out.push_str(line);
        }
    }
    true
}

/// Writes a string on one line, quoted if necessary.
fn write_string(out: &mut String, text: &str) {
    if can_be_unquoted(text) {
        out.push_str(text);
        return;
    }
    let is_one_line = text.chars().all(is_printable);
    // Like kubectl: double quotes if the string resembles another type, otherwise single quotes.
    if !is_one_line || Plain::of(text) != Plain::Text || is_date(text) || text.contains('\'') {
        write_quoted(out, text);
        return;
    }
    out.push('\'');
    out.push_str(text);
    out.push('\'');
}

/// Writes a string in double quotes, which can hold any character.
fn write_quoted(out: &mut String, text: &str) {
    out.push('"');
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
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

/// Returns true if `c` needs no escape: it is not a control character, a Unicode line break, a byte
/// order mark or a noncharacter.
fn is_printable(c: char) -> bool {
    !c.is_control() && !matches!(c, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Returns true if every YAML reader reads the unquoted `text` as this string.
fn can_be_unquoted(text: &str) -> bool {
    let Some(first) = text.chars().next() else {
        return false;
    };
    if is_identifier(text) {
        return Plain::of(text) == Plain::Text;
    }
    let may_start = |c: char| c.is_alphanumeric() || "/_.$(-".contains(c);
    let may_occur =
        |c: char| c.is_alphanumeric() || " /_.-+=:@%$~^(),;!?*<>&|'\"\\[]{}".contains(c);
    may_start(first)
        && text.chars().all(|c| may_occur(c) && is_printable(c))
        && !text.ends_with([' ', ':'])
        && !text.contains(": ")
        && !text.contains(" #")
        && Plain::of(text) == Plain::Text
        && !is_date(text)
        // The sequence indicator and the document markers.
        && !["- ", "---", "..."].iter().any(|mark| text.starts_with(mark))
        && !matches!(text, "-" | "<<")
}

/// Returns true for a word such as `f:app.kubernetes.io/name`, in which no character has a meaning
/// for YAML. Most strings of an object are such words, and need no further test of their characters.
fn is_identifier(text: &str) -> bool {
    let is_part =
        |byte: u8| byte.is_ascii_alphanumeric() | matches!(byte, b'-' | b'.' | b'/' | b':' | b'_');
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && !text.ends_with(':')
        && text.bytes().fold(true, |all, byte| all & is_part(byte))
}

/// Returns true if YAML 1.1 reads `text` as a timestamp.
fn is_date(text: &str) -> bool {
    let mut parts = text.splitn(3, '-');
    let (Some(year), Some(month), Some(rest)) = (parts.next(), parts.next(), parts.next()) else {
        return false;
    };
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    year.len() == 4
        && is_digits(year)
        && is_digits(month)
        && rest.starts_with(|c: char| c.is_ascii_digit())
}
