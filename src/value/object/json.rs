//! A JSON reader that keeps line numbers and number literals, and a writer that matches Go's
//! `encoding/json`.
//!
//! [`stored_word`](crate::value::stored_word) lets a search skip values by their stored bytes, so it
//! must know each escape that the writer can write.

use std::collections::HashMap;
use std::ops::Range;

use compact_str::CompactString;
use memchr::memchr2;

use super::{FieldPath, MapMember, Node, Reason, ValidationError, Value};
use crate::value::codec::go_json;
use crate::value::encoding::needs_no_escape;

/// The maximum nesting depth of JSON and YAML.
pub const MAX_DEPTH: usize = 100;

/// Parses one JSON value.
pub fn read(text: &str) -> Result<Node, ValidationError> {
    let mut reader = JsonReader::new(text);
    let node = reader.read_value(&FieldPath::Object)?;
    reader.skip_space();
    match reader.peek() {
        None => Ok(node),
        Some(_) => Err(reader.syntax_error(&FieldPath::Object, "unexpected text after the value")),
    }
}

/// Parses a sequence of JSON values, as `jq` prints them.
pub fn read_all(text: &str) -> Result<Vec<Node>, ValidationError> {
    let mut reader = JsonReader::new(text);
    let mut values = Vec::new();
    loop {
        values.push(reader.read_value(&FieldPath::Object)?);
        reader.skip_space();
        if reader.peek().is_none() {
            return Ok(values);
        }
    }
}

struct JsonReader<'a> {
    text: &'a str,
    at: usize,
    line: usize,
}

impl<'a> JsonReader<'a> {
    fn new(text: &'a str) -> JsonReader<'a> {
        JsonReader { text, at: 0, line: 1 }
    }

    fn syntax_error(&self, path: &FieldPath<'_>, what: &str) -> ValidationError {
        path.refuse(self.line, Reason::JsonSyntax(what.to_owned()))
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn skip_space(&mut self) {
        while let Some(byte @ (b' ' | b'\n' | b'\r' | b'\t')) = self.peek() {
            if byte == b'\n' {
                self.line += 1;
            }
            self.at += 1;
        }
    }

    /// Consumes `byte` if it comes next, and returns true if it did.
    fn consume(&mut self, byte: u8) -> bool {
        self.skip_space();
        let is_next = self.peek() == Some(byte);
        if is_next {
            self.at += 1;
        }
        is_next
    }

    fn read_value(&mut self, path: &FieldPath<'_>) -> Result<Node, ValidationError> {
        self.skip_space();
        let line = self.line;
        if path.depth() > MAX_DEPTH {
            return Err(path.refuse(line, Reason::TooDeep));
        }
        let value = match self.peek() {
            Some(b'{') => self.read_map(path)?,
            Some(b'[') => self.read_list(path)?,
            Some(b'"') => Value::Text(self.read_string(path)?),
            Some(_) => self.read_literal(path)?,
            None => return Err(self.syntax_error(path, "unexpected end: expected a value")),
        };
        Ok(Node { line, value })
    }

    fn read_map(&mut self, path: &FieldPath<'_>) -> Result<Value, ValidationError> {
        self.at += 1;
        let mut members: Vec<MapMember> = Vec::new();
        let mut lines_by_name = HashMap::new();
        while !self.consume(b'}') {
            if !members.is_empty() && !self.consume(b',') {
                return Err(self.syntax_error(path, "a comma is missing in an object"));
            }
            self.skip_space();
            let line = self.line;
            if self.peek() != Some(b'"') {
                return Err(self.syntax_error(path, "expected a quoted key"));
            }
            let name = self.read_string(path)?;
            let child_path = FieldPath::Field(path, &name);
            if let Some(first) = earlier_line(&name, &members, &mut lines_by_name) {
                return Err(child_path.refuse(line, Reason::DuplicateKey { first }));
            }
            if !self.consume(b':') {
                return Err(self.syntax_error(&child_path, "a colon is missing"));
            }
            let node = self.read_value(&child_path)?;
            members.push(MapMember { name, line, node });
        }
        Ok(Value::Map(members))
    }

    fn read_list(&mut self, path: &FieldPath<'_>) -> Result<Value, ValidationError> {
        self.at += 1;
        let mut items = Vec::new();
        while !self.consume(b']') {
            if !items.is_empty() && !self.consume(b',') {
                return Err(self.syntax_error(path, "a comma is missing in a list"));
            }
            let child_path = FieldPath::Item(path, items.len());
            items.push(self.read_value(&child_path)?);
        }
        Ok(Value::List(items))
    }

    fn read_string(&mut self, path: &FieldPath<'_>) -> Result<CompactString, ValidationError> {
        let rest = self.text.get(self.at..).unwrap_or_default();
        let Some(quoted) = string_len(rest.as_bytes()).and_then(|len| rest.get(..len)) else {
            return Err(self.syntax_error(path, "a string has no closing quote"));
        };
        let text = match quoted.get(1..quoted.len() - 1) {
            Some(inner) if needs_no_escape(inner.as_bytes()) => inner.into(),
            _ => serde_json::from_str::<String>(quoted).map(Into::into).map_err(|_| {
                self.syntax_error(path, "a string has an invalid escape or character")
            })?,
        };
        self.at += quoted.len();
        Ok(text)
    }

    /// Parses a number, `null`, `true` or `false`.
    fn read_literal(&mut self, path: &FieldPath<'_>) -> Result<Value, ValidationError> {
        let rest = self.text.get(self.at..).unwrap_or_default();
        let is_part = |byte: u8| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte);
        let end = rest.bytes().position(|byte| !is_part(byte));
        let word = rest.get(..end.unwrap_or(rest.len())).unwrap_or_default();
        let value = match word {
            "null" => Value::Null,
            "true" => Value::Bool(true),
            "false" => Value::Bool(false),
            number if is_number(number) => Value::Number(number.into()),
            _ => return Err(self.syntax_error(path, "expected a value")),
        };
        self.at += word.len();
        Ok(value)
    }
}

/// Returns the line of the member `name`, if `members` has one. `lines_by_name` is an index of the
/// first members, which is extended once a linear search would be slow.
fn earlier_line(
    name: &str,
    members: &[MapMember],
    lines_by_name: &mut HashMap<CompactString, usize>,
) -> Option<usize> {
    const MAX_UNINDEXED: usize = 16;
    if members.len() <= MAX_UNINDEXED {
        return members.iter().find(|member| member.name == name).map(|member| member.line);
    }
    let unindexed = members.iter().skip(lines_by_name.len());
    lines_by_name.extend(unindexed.map(|member| (member.name.clone(), member.line)));
    lines_by_name.get(name).copied()
}

/// Returns the length of the string literal that `text` starts with, including its quotes; `None` if
/// it has no closing quote.
pub fn string_len(text: &[u8]) -> Option<usize> {
    let mut at = 1;
    loop {
        at += memchr2(b'"', b'\\', text.get(at..)?)?;
        if text[at] == b'"' {
            return Some(at + 1);
        }
        at += r"\n".len();
    }
}

/// Splits a valid array into its items, or a valid object into alternating names and values. Calls
/// `each` with the range of each part, without the white space around it.
pub fn for_each_part(container: &[u8], mut each: impl FnMut(Range<usize>)) {
    let mut depth = 0usize;
    let (mut start, mut at) = (1, 1);
    while at < container.len() {
        match container[at] {
            b'"' => at += string_len(&container[at..]).unwrap_or(container.len()) - 1,
            b'{' | b'[' => depth += 1,
            b'}' | b']' if depth > 0 => depth -= 1,
            b',' | b':' | b'}' | b']' if depth == 0 => {
                let part = container[start..at].trim_ascii_start();
                let part_start = at - part.len();
                if !part.is_empty() {
                    each(part_start..part_start + part.trim_ascii_end().len());
                }
                start = at + 1;
            }
            _ => {}
        }
        at += 1;
    }
}

/// Sorts the keys of each map, as Go's encoder does. Their order has no meaning.
pub fn sort(node: &mut Node) {
    match &mut node.value {
        Value::List(items) => items.iter_mut().for_each(sort),
        Value::Map(members) => {
            members.sort_by(|a, b| a.name.cmp(&b.name));
            members.iter_mut().for_each(|member| sort(&mut member.node));
        }
        _ => {}
    }
}

/// Returns true if `text` is a JSON number.
pub fn is_number(text: &str) -> bool {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, Some(exponent)),
        None => (unsigned, None),
    };
    let (whole, fraction) = match mantissa.split_once('.') {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (mantissa, None),
    };
    let is_exponent = |text: &str| is_digits(text.strip_prefix(['+', '-']).unwrap_or(text));
    is_digits(whole)
        && (whole == "0" || !whole.starts_with('0'))
        && fraction.is_none_or(is_digits)
        && exponent.is_none_or(is_exponent)
}

/// Appends a value as Go's encoder writes it: compact, with `<`, `>`, `&` escaped. A plain scalar
/// is written as text.
pub fn write(out: &mut String, node: &Node) {
    match &node.value {
        Value::Null => out.push_str("null"),
        Value::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
        Value::Number(number) => out.push_str(number),
        Value::Text(text) | Value::Plain(text) => write_text(out, text),
        Value::List(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    out.push(',');
                }
                write(out, item);
            }
            out.push(']');
        }
        Value::Map(members) => {
            out.push('{');
            for (index, member) in members.iter().enumerate() {
                if index > 0 {
                    out.push(',');
                }
                write_text(out, &member.name);
                out.push(':');
                write(out, &member.node);
            }
            out.push('}');
        }
    }
}

/// Writes a value as [`write`] does, and indents the result.
pub fn indented(node: &Node) -> Vec<u8> {
    let mut compact = String::new();
    write(&mut compact, node);
    let mut shown = Vec::new();
    match crate::value::json::render(compact.as_bytes(), &mut shown) {
        Some(_) => shown,
        None => compact.into_bytes(),
    }
}

/// Appends a quoted string.
fn write_text(out: &mut String, text: &str) {
    go_json::push_escaped(out, &serde_json::Value::from(text).to_string());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_escaped_as_go_escapes_them() {
        let mut out = String::new();
        let text = "\"\\/\u{8}\u{c}\n\r\t\0\u{1f}\u{7f}<>&\u{2028}\u{2029}ü";
        write(&mut out, &Node::text(text));
        let before = r#""\"\\/\b\f\n\r\t\u0000\u001f"#;
        let after = r#"\u003c\u003e\u0026\u2028\u2029ü""#;
        assert_eq!(out, format!("{before}\u{7f}{after}"));
    }
}
