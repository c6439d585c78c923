//! A YAML reader that keeps line numbers and leaves unquoted scalars unresolved.
//!
//! Such a scalar stays [`Value::Plain`] until its type is known: Kubernetes' reader (YAML 1.1)
//! reads `0644` as a number and `yes` as a boolean, whatever the user meant.

use std::collections::HashMap;

use granit_parser::{Event, Options, Parser, ScalarStyle, Span, Tag};

use crate::value::object::json::MAX_DEPTH;
use crate::value::object::{FieldPath, MapMember, Node, Reason, ValidationError, Value};

/// The key whose value is merged into the enclosing map.
const MERGE_KEY: &str = "<<";

/// Parses a single YAML document.
///
/// Typographic quotes are refused, and so is a merge that repeats an earlier key.
pub fn read(text: &str) -> Result<Node, ValidationError> {
    let mut reader = YamlReader::new(text);
    loop {
        match reader.next_event(&FieldPath::Object)? {
            Event::StreamStart { .. } | Event::DocumentStart { .. } => {}
            Event::StreamEnd { .. } => {
                let reason = Reason::Wanted { wanted: "an object", found: "nothing".to_owned() };
                return Err(FieldPath::Object.refuse(0, reason));
            }
            event => {
                let node = reader.read_node(event, &FieldPath::Object)?;
                reader.expect_end()?;
                return Ok(node);
            }
        }
    }
}

/// Parses a stream of YAML documents, and omits the empty ones.
pub fn read_all(text: &str) -> Result<Vec<Node>, ValidationError> {
    let mut reader = YamlReader::new(text);
    let mut documents = Vec::new();
    loop {
        match reader.next_event(&FieldPath::Object)? {
            Event::StreamStart { .. } | Event::DocumentStart { .. } | Event::DocumentEnd { .. } => {
            }
            Event::StreamEnd { .. } => return Ok(documents),
            event => match reader.read_node(event, &FieldPath::Object)? {
                Node { value: Value::Plain(text), .. } if Plain::of(&text) == Plain::Null => {}
                document => documents.push(document),
            },
        }
    }
}

struct YamlReader<'a> {
    parser: Parser<'a, granit_parser::StrInput<'a>>,
    /// The line of the last event.
    line: usize,
}

impl<'a> YamlReader<'a> {
    fn new(text: &'a str) -> YamlReader<'a> {
        let mut options = Options::default();
        options.emit_comments = false;
        YamlReader { parser: Parser::new_from_str_with_options(text, options), line: 1 }
    }

    fn next_event(&mut self, path: &FieldPath<'_>) -> Result<Event<'a>, ValidationError> {
        match self.parser.next() {
            Some(Ok((event, span))) => {
                self.line = start_line(&span);
                Ok(event)
            }
            Some(Err(e)) => {
                let reason = Reason::Syntax(e.info());
                Err(path.refuse(e.marker().line(), reason))
            }
            None => {
                let reason = Reason::Syntax("the text ends too early".to_owned());
                Err(path.refuse(self.line, reason))
            }
        }
    }

    /// Checks that only empty documents follow the first one.
    fn expect_end(&mut self) -> Result<(), ValidationError> {
        loop {
            match self.next_event(&FieldPath::Object)? {
                Event::DocumentStart { .. } | Event::DocumentEnd { .. } => {}
                Event::Scalar {
                    value,
                    style: ScalarStyle::Plain { .. },
                    anchor_id: 0,
                    tag: None,
                    ..
                } if Plain::of(&value) == Plain::Null => {}
                Event::StreamEnd { .. } => return Ok(()),
                _ => return Err(FieldPath::Object.refuse(self.line, Reason::SecondDocument)),
            }
        }
    }

    fn read_node(
        &mut self,
        event: Event<'a>,
        path: &FieldPath<'_>,
    ) -> Result<Node, ValidationError> {
        let line = self.line;
        if path.depth() > MAX_DEPTH {
            return Err(path.refuse(line, Reason::TooDeep));
        }
        let unsupported = |what| Err(path.refuse(line, Reason::Form(what)));
        const ANCHOR: &str = "anchors and aliases cannot be stored; write the value out";
        let value = match event {
            Event::Scalar { anchor_id, .. }
            | Event::SequenceStart { anchor_id, .. }
            | Event::MappingStart { anchor_id, .. }
                if anchor_id != 0 =>
            {
                return unsupported(ANCHOR);
            }
            Event::Alias { .. } | Event::UnresolvedAlias { .. } | Event::Anchor { .. } => {
                return unsupported(ANCHOR);
            }
            Event::Scalar { value, style, tag, .. } => match (tag, style) {
                (None, ScalarStyle::Plain { .. }) if is_in_curly_quotes(&value) => {
                    let reason = Reason::CurlyQuotes(value.into_owned());
                    return Err(path.refuse(line, reason));
                }
                (None, ScalarStyle::Plain { .. }) => Value::Plain(value.into()),
                (None, _) => Value::Text(value.into()),
                (Some(tag), _) if is_text_tag(&tag) => Value::Text(value.into()),
                (Some(_), _) => return unsupported("the tag cannot be stored; leave it out"),
            },
            Event::SequenceStart { tag: None, .. } => self.read_list(path)?,
            Event::MappingStart { tag: None, .. } => self.read_map(path)?,
            Event::SequenceStart { .. } | Event::MappingStart { .. } => {
                return unsupported("the tag cannot be stored; leave it out");
            }
            _ => return unsupported("expected a value"),
        };
        Ok(Node { line, value })
    }

    fn read_list(&mut self, path: &FieldPath<'_>) -> Result<Value, ValidationError> {
        let mut items = Vec::new();
        loop {
            match self.next_event(path)? {
                Event::SequenceEnd { .. } => return Ok(Value::List(items)),
                event => {
                    let child_path = FieldPath::Item(path, items.len());
                    items.push(self.read_node(event, &child_path)?);
                }
            }
        }
    }

    fn read_map(&mut self, path: &FieldPath<'_>) -> Result<Value, ValidationError> {
        let mut members = Vec::new();
        let mut lines_by_name = HashMap::new();
        let mut merged: Vec<MapMember> = Vec::new();
        loop {
            let event = self.next_event(path)?;
            let line = self.line;
            let name = match event {
                Event::MappingEnd { .. } => {
                    // The map's own keys win, and then the first map that is merged.
                    for member in merged {
                        if lines_by_name.insert(member.name.to_string(), member.line).is_none() {
                            members.push(member);
                        }
                    }
                    return Ok(Value::Map(members));
                }
                Event::Scalar {
                    value,
                    style: ScalarStyle::Plain { .. },
                    anchor_id: 0,
                    tag: None,
                    ..
                } if value == MERGE_KEY => {
                    let new = self.read_merged_members(path, &lines_by_name, &merged)?;
                    merged.extend(new);
                    continue;
                }
                Event::Scalar { value, style, anchor_id: 0, tag: None, .. } => {
                    read_key(&value, style).map_err(|reason| path.refuse(line, reason))?
                }
                _ => {
                    let what = "a key must be a string, without a tag or an anchor";
                    return Err(path.refuse(line, Reason::Form(what)));
                }
            };
            let child_path = FieldPath::Field(path, &name);
            if let Some(first) = lines_by_name.insert(name.clone(), line) {
                return Err(child_path.refuse(line, Reason::DuplicateKey { first }));
            }
            let event = self.next_event(&child_path)?;
            let node = self.read_node(event, &child_path)?;
            members.push(MapMember { name: name.into(), line, node });
        }
    }

    /// Reads the value of a merge key: a map or a list of maps. `lines_by_name` and `earlier`
    /// have the keys that precede the merge key. Repeating one is an error, because kubectl and the
    /// YAML specification disagree on which value wins.
    fn read_merged_members(
        &mut self,
        path: &FieldPath<'_>,
        lines_by_name: &HashMap<String, usize>,
        earlier: &[MapMember],
    ) -> Result<Vec<MapMember>, ValidationError> {
        let child_path = FieldPath::Field(path, MERGE_KEY);
        if let Some(first) = earlier.first().map(|member| member.line) {
            return Err(child_path.refuse(self.line, Reason::DuplicateKey { first }));
        }
        let event = self.next_event(&child_path)?;
        let maps = match self.read_node(event, &child_path)? {
            Node { value: Value::List(maps), .. } => maps,
            map => vec![map],
        };
        let mut merged = Vec::new();
        for map in maps {
            let Value::Map(members) = map.value else {
                let what = "a merge key needs a map or a list of maps";
                return Err(child_path.refuse(map.line, Reason::Form(what)));
            };
            merged.extend(members);
        }
        for member in &merged {
            if let Some(&first) = lines_by_name.get(&*member.name) {
                let repeated = FieldPath::Field(path, &member.name);
                return Err(repeated.refuse(member.line, Reason::DuplicateKey { first }));
            }
        }
        Ok(merged)
    }
}

/// Reads a map key. Kubernetes' reader resolves a number or boolean and then converts it to a
/// string, so `0644:` would become `420`.
fn read_key(name: &str, style: ScalarStyle) -> Result<String, Reason> {
    if !matches!(style, ScalarStyle::Plain { .. }) {
        return Ok(name.to_owned());
    }
    if is_in_curly_quotes(name) {
        return Err(Reason::CurlyQuotes(name.to_owned()));
    }
    match Plain::of(name) {
        Plain::Text => Ok(name.to_owned()),
        Plain::Number if crate::value::object::json::is_number(name) => Ok(name.to_owned()),
        Plain::Null | Plain::Bool(_) | Plain::Number => Err(Reason::Quotes(name.to_owned())),
    }
}

/// Returns true if `text` starts with a typographic quote. boltfs always quotes such strings.
fn is_in_curly_quotes(text: &str) -> bool {
    text.starts_with(['“', '”', '„', '‟', '‘', '’', '‚', '‛', '«', '»'])
}

fn start_line(span: &Span) -> usize {
    span.start.line()
}

fn is_text_tag(tag: &Tag) -> bool {
    tag.handle() == "tag:yaml.org,2002:" && tag.suffix() == "str"
}

/// The type of an unquoted scalar in YAML 1.1, which Kubernetes' reader implements.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plain {
    /// Null.
    Null,
    /// True or false.
    Bool(bool),
    /// A number in any notation.
    Number,
    /// A string.
    Text,
}

impl Plain {
    /// Returns the type of `text`.
    pub fn of(text: &str) -> Plain {
        match text {
            "" | "~" | "null" | "Null" | "NULL" => Plain::Null,
            "true" | "True" | "TRUE" | "yes" | "Yes" | "YES" | "y" | "Y" | "on" | "On" | "ON" => {
                Plain::Bool(true)
            }
            "false" | "False" | "FALSE" | "no" | "No" | "NO" | "n" | "N" | "off" | "Off"
            | "OFF" => Plain::Bool(false),
            _ if is_number(text) => Plain::Number,
            _ => Plain::Text,
        }
    }
}

/// Returns true if any YAML reader treats `text` as a number: decimal, octal, hexadecimal, binary,
/// with underscores, sexagesimal, or infinite.
fn is_number(text: &str) -> bool {
    // After a sign or a digit, kubectl ignores every underscore: `-_1` and `0_x1` are numbers.
    let ignores_underscores =
        text.starts_with(|c: char| c.is_ascii_digit() || c == '+' || c == '-');
    has_number_syntax(text)
        || (ignores_underscores && text.contains('_') && has_number_syntax(&text.replace('_', "")))
}

fn has_number_syntax(text: &str) -> bool {
    // kubectl also accepts a sign after the prefix of a binary number.
    if let Some(digits) = text.strip_prefix("0b-").or_else(|| text.strip_prefix("0b+")) {
        return !digits.is_empty() && digits.bytes().all(|byte| matches!(byte, b'0' | b'1'));
    }
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if !unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
        return false;
    }
    let lower = unsigned.to_ascii_lowercase();
    if matches!(&*lower, ".inf" | ".nan") {
        return true;
    }
    let consists_of = |text: &str, allowed: fn(u8) -> bool| {
        !text.is_empty() && text.bytes().all(|byte| byte == b'_' || allowed(byte))
    };
    if let Some(digits) = lower.strip_prefix("0x") {
        return consists_of(digits, |byte| byte.is_ascii_hexdigit());
    }
    if let Some(digits) = lower.strip_prefix("0o").or_else(|| lower.strip_prefix("0b")) {
        return consists_of(digits, |byte| byte.is_ascii_digit());
    }
    let (mantissa, exponent) = lower.split_once('e').unwrap_or((&lower, "0"));
    let exponent = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
    mantissa.bytes().any(|byte| byte.is_ascii_digit())
        && consists_of(mantissa, |byte| byte.is_ascii_digit() || b".:".contains(&byte))
        && mantissa.bytes().filter(|&byte| byte == b'.').count() <= 1
        && consists_of(exponent, |byte| byte.is_ascii_digit())
}

/// Parses an unquoted integer as Kubernetes' reader does: `0644` is 420.
pub fn parse_integer(text: &str) -> Option<i128> {
    if Plain::of(text) != Plain::Number {
        return None;
    }
    let (sign, unsigned) = match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    let digits = unsigned.replace('_', "");
    let after_prefix =
        |prefixes: [&str; 2]| prefixes.iter().find_map(|prefix| digits.strip_prefix(prefix));
    let magnitude = if let Some(hex) = after_prefix(["0x", "0X"]) {
        i128::from_str_radix(hex, 16)
    } else if let Some(octal) = after_prefix(["0o", "0O"]) {
        i128::from_str_radix(octal, 8)
    } else if let Some(binary) = after_prefix(["0b", "0B"]) {
        i128::from_str_radix(binary, 2)
    } else if digits.len() > 1 && digits.starts_with('0') {
        i128::from_str_radix(&digits, 8)
    } else {
        digits.parse()
    };
    Some(sign * magnitude.ok()?)
}
