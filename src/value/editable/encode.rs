//! Encodes edited JSON over its template, the stored value.
//!
//! Each function first compares its JSON with the template, and copies the stored bytes if they are
//! the same. A changed part keeps the encoding of its template. A part without a template gets the
//! obvious encoding of its JSON type, and is refused if there is none. In protobuf, [`Usage`]
//! then decides whether the encoding of a changed field was only a guess.

use std::cell::OnceCell;
use std::collections::HashMap;
use std::str::FromStr;

use rmp::{Marker, encode};

use super::align::{self, JsonType};
use super::part::{Encoding, MapEntry, Part, View, parse_binary};
use super::usage::Usage;
use super::{read, time};
use crate::value::binary_number::ByteOrder;
use crate::value::codec::protobuf::{self, MAX_FIELD_NUMBER};
use crate::value::decoded::msgpack::{self, Item};
use crate::value::json::{Separators, inspect};
use crate::value::object::{FieldPath, MapMember, Node, Reason, ValidationError, Value, json};
use crate::value::text::is_text;

pub type Result<T> = std::result::Result<T, ValidationError>;

pub const TIME: &str = "a time such as \"2026-01-31T12:00:00Z\"";
pub const HEX: &str = "bytes such as \"0x00ff\"";

/// The relation of encoded JSON to its template.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TemplateRelation {
    /// The JSON is the next state of the template.
    Edit,
    /// The JSON is another value, for which the template is only an example.
    NewValue,
}

/// The result of encoding.
pub struct Encoded {
    pub bytes: Vec<u8>,
    /// The first field whose encoding is a guess.
    pub doubt: Option<ValidationError>,
}

/// Encodes `node` over the stored value `template`.
pub fn value(template: &Part<'_>, node: &Node) -> Result<Encoded> {
    encode_root(template, None, node)
}

/// Like [`value`]. Where the template's MessagePack has nil or no field, a time or bytes are encoded
/// as in the same field of the value `example`.
pub fn with_example(template: &Part<'_>, example: &Part<'_>, node: &Node) -> Result<Encoded> {
    encode_root(template, Some(example), node)
}

fn encode_root(template: &Part<'_>, example: Option<&Part<'_>>, node: &Node) -> Result<Encoded> {
    let doubt = OnceCell::new();
    let bytes = encode_content(template, Edited { example, ..Edited::root(node, &doubt) })?;
    Ok(Encoded { bytes, doubt: doubt.into_inner() })
}

/// Returns the part of `root` at `path`. The last item of a list stands for those after it.
fn part_at<'a>(root: &'a Part<'a>, path: &FieldPath<'_>) -> Option<&'a Part<'a>> {
    let content_at = |parent| {
        let mut part = part_at(root, parent)?;
        while let View::Inner(inner) = &part.view {
            part = inner;
        }
        Some(part)
    };
    match *path {
        FieldPath::Object => Some(root),
        FieldPath::Field(parent, name) => {
            let entry = stored_entries(content_at(parent)).iter().find(|entry| entry.name == name);
            entry.map(|entry| &entry.part)
        }
        FieldPath::Item(parent, index) => {
            let items = stored_items(content_at(parent));
            items.get(index).or(items.last())
        }
    }
}

/// A node of the edited JSON, and its path for messages.
#[derive(Clone, Copy)]
pub struct Edited<'a> {
    pub node: &'a Node,
    pub path: &'a FieldPath<'a>,
    /// The stored occurrences of this protobuf field; `None` if there are none, and outside of a
    /// message.
    usage: Option<&'a Usage>,
    /// The root of another value of the template's type.
    example: Option<&'a Part<'a>>,
    /// Receives the first guess.
    doubt: &'a OnceCell<ValidationError>,
}

impl<'a> Edited<'a> {
    /// Returns the root of the edited JSON. `doubt` receives the first guess.
    pub fn root(node: &'a Node, doubt: &'a OnceCell<ValidationError>) -> Edited<'a> {
        Edited { node, path: &FieldPath::Object, usage: None, example: None, doubt }
    }

    /// Returns another `node` of the same JSON.
    pub fn at(self, node: &'a Node, path: &'a FieldPath<'a>) -> Edited<'a> {
        Edited { node, path, ..self }
    }

    /// Records that the encoding of this node is a guess, if there is a `doubt`.
    pub fn note_doubt(self, doubt: Option<&'static str>) {
        if let Some(why) = doubt {
            self.doubt.get_or_init(|| self.refuse(Reason::Form(why)));
        }
    }

    /// Returns this node as the root of a value in another format.
    fn without_usage(self) -> Edited<'a> {
        Edited { usage: None, ..self }
    }

    pub fn refuse(self, reason: Reason) -> ValidationError {
        self.path.refuse(self.node.line, reason)
    }

    pub fn expected(self, wanted: &'static str) -> ValidationError {
        /// The number of characters of a scalar that a message quotes.
        const MAX_QUOTED: usize = 40;
        let mut found = String::new();
        match &self.node.value {
            Value::List(_) => found.push_str("an array"),
            Value::Map(_) => found.push_str("an object"),
            _ => json::write(&mut found, self.node),
        }
        if let Some((end, _)) = found.char_indices().nth(MAX_QUOTED) {
            found.replace_range(end.., "…");
        }
        self.refuse(Reason::Wanted { wanted, found })
    }

    /// Converts a string with `parse`.
    pub fn parse_text<T>(
        self,
        wanted: &'static str,
        parse: impl Fn(&'a str) -> Option<T>,
    ) -> Result<T> {
        self.node.as_text().and_then(parse).ok_or_else(|| self.expected(wanted))
    }

    /// Returns the example's part for this node, if both are a time or both are bytes.
    fn example_part(self) -> Option<&'a Part<'a>> {
        let example = self.example?;
        let json_type = JsonType::of(self.node);
        if !matches!(json_type, JsonType::Time | JsonType::Hex) {
            return None;
        }
        part_at(example, self.path).filter(|part| JsonType::of(&part.node()) == json_type)
    }

    /// Returns a string that has no template. Its form must not be that of a binary field.
    fn new_text(self) -> Result<&'a str> {
        if JsonType::of(self.node) != JsonType::Text {
            return Err(self.refuse(Reason::Form(
                "this new string could be text, or stand for bytes, a time or an integer",
            )));
        }
        self.parse_text("a string", Some)
    }

    fn integer(self) -> Result<i128> {
        self.integer_within(i64::MIN.into(), u64::MAX.into())
    }

    pub fn integer_within(self, low: i128, high: i128) -> Result<i128> {
        let (Value::Number(digits) | Value::Text(digits)) = &self.node.value else {
            return Err(self.expected("an integer"));
        };
        match digits.parse() {
            Ok(number) if (low..=high).contains(&number) => Ok(number),
            Ok(_) => {
                let found = digits.clone();
                Err(self.refuse(Reason::Range { low, high, found: found.into() }))
            }
            Err(_) => Err(self.expected("an integer")),
        }
    }

    pub fn float<F: FromStr + Into<f64> + Copy>(self) -> Result<F> {
        let is_finite = |number: &F| f64::is_finite((*number).into());
        let number = match &self.node.value {
            Value::Number(digits) => digits.parse().ok().filter(is_finite),
            Value::Text(word) => word.parse().ok().filter(|number| !is_finite(number)),
            _ => None,
        };
        number.ok_or_else(|| self.expected("a number that fits the stored float"))
    }

    /// Calls `each` with each of `items` and its template among `stored`.
    fn for_each_item(
        self,
        stored: &[Part<'_>],
        items: &[Node],
        mut each: impl FnMut(Option<&Part<'_>>, Edited<'_>) -> Result<()>,
    ) -> Result<()> {
        let templates = align::match_items(stored, items);
        for (index, (node, template)) in items.iter().zip(templates).enumerate() {
            let path = &FieldPath::Item(self.path, index);
            each(template, Edited { node, path, ..self })?;
        }
        Ok(())
    }

    /// Calls `each` with `member` of this node.
    pub fn with_member(
        self,
        member: &MapMember,
        each: impl FnOnce(Edited<'_>) -> Result<()>,
    ) -> Result<()> {
        let path = &FieldPath::Field(self.path, &member.name);
        each(Edited {
            node: &member.node,
            path,
            usage: self.usage.and_then(|usage| usage.field(&member.name)),
            example: self.example,
            doubt: self.doubt,
        })
    }
}

fn stored_items<'p, 'a>(template: Option<&'p Part<'a>>) -> &'p [Part<'a>] {
    match template.map(|template| &template.view) {
        Some(View::List(items)) => items,
        _ => &[],
    }
}

fn stored_entries<'p, 'a>(template: Option<&'p Part<'a>>) -> &'p [MapEntry<'a>] {
    match template.map(|template| &template.view) {
        Some(View::Map(entries)) => entries,
        _ => &[],
    }
}

/// Encodes a whole value, or the content of a string.
fn encode_content(template: &Part<'_>, at: Edited<'_>) -> Result<Vec<u8>> {
    if template.is_same(at.node) {
        return Ok(template.raw.to_vec());
    }
    let mut out = Vec::new();
    match (template.encoding, &template.view) {
        (Encoding::Prefixed, View::Inner(rest)) => {
            let prefix = template.prefix().unwrap_or_default();
            let bytes = encode_content(rest, at)?;
            if bytes.len() != rest.raw.len() && may_hold_length(prefix, rest.raw.len()) {
                return Err(at.refuse(Reason::Form(
                    "the bytes before it may be a length prefix: keep the length, or omit --values",
                )));
            }
            out = [prefix, &bytes].concat();
        }
        (Encoding::Json, View::Inner(root)) => {
            require_type_of(root, at)?;
            let style = inspect(template.raw).map(|shown| shown.style);
            let separators = style.map_or(Separators::Compact, |style| style.separators);
            put_json_item(&mut out, Some(root), at, separators)?;
            if style.is_some_and(|style| style.newline) {
                out.push(b'\n');
            }
        }
        (Encoding::MessagePack, View::Inner(root)) => {
            require_type_of(root, at)?;
            put_msgpack_item(&mut out, Some(root), at.without_usage(), Dialect::of(root))?;
        }
        (Encoding::Message, View::Map(entries)) if at.usage.is_some() => {
            put_message(&mut out, entries, at)?;
        }
        (Encoding::Message, View::Map(entries)) => {
            let usage = Some(&Usage::of(template));
            put_message(&mut out, entries, Edited { usage, ..at })?;
        }
        (Encoding::GoTime, _) => {
            out = at.parse_text(TIME, |text| time::encode_go(text, template.raw))?
        }
        (Encoding::Binary, _) => out = at.parse_text(HEX, parse_binary)?,
        _ => out.extend(at.parse_text("a string", Some)?.as_bytes()),
    }
    Ok(out)
}

/// Returns true if `prefix`, or a half of it, is the number `len` in either byte order, or if
/// `prefix` ends in that number, as the bytes before a protobuf string do.
fn may_hold_length(prefix: &[u8], len: usize) -> bool {
    let orders = [ByteOrder::BigEndian, ByteOrder::LittleEndian];
    let is_length = |bytes| orders.iter().any(|order| order.read(bytes) == len as u64);
    prefix.chunks(4).chain(prefix.rchunks(1).take(1)).any(is_length)
}

/// Verifies that an array stays an array, and an object an object.
fn require_type_of(template: &Part<'_>, at: Edited<'_>) -> Result<()> {
    match (&template.view, &at.node.value) {
        (View::List(_), Value::List(_)) | (View::Map(_), Value::Map(_)) => Ok(()),
        (View::List(_), _) => Err(at.expected("an array")),
        _ => Err(at.expected("an object")),
    }
}

/// Encodes the content of a string inside a value, whose format is only a guess.
fn encode_string_content(template: &Part<'_>, at: Edited<'_>) -> Result<Vec<u8>> {
    let is_structure = !matches!(template.view, View::Scalar(_));
    match &at.node.value {
        // Text that was JSON, or a message by chance, can become other text.
        Value::Text(text) if is_structure && is_text(template.raw) => Ok(text.as_bytes().to_vec()),
        // An empty string says nothing about the type of its field.
        Value::Text(text) if template.raw.is_empty() && !text.is_empty() => {
            Ok(at.new_text()?.into())
        }
        // Protobuf is detected by its strings, and an earlier commit may have removed them all.
        Value::Map(_) if template.encoding == Encoding::Binary => {
            let message = read::message(template.raw);
            encode_content(message.as_ref().unwrap_or(template), at.without_usage())
        }
        _ => encode_content(template, at),
    }
}

/// Appends a protobuf message. Sorted fields stay sorted; otherwise new fields come last.
fn put_message(out: &mut Vec<u8>, stored: &[MapEntry<'_>], at: Edited<'_>) -> Result<()> {
    let members = at.node.members().ok_or_else(|| at.expected("an object"))?;
    let numbers = stored.iter().filter_map(|entry| field_number(&entry.name));
    let positions: HashMap<u32, usize> = numbers.clone().zip(0..).collect();
    let is_ascending = numbers.is_sorted();
    let mut fields = Vec::new();
    for member in members {
        let number = field_number(&member.name).ok_or_else(|| {
            let why = Reason::Form("the name of a protobuf field is its number, such as \"3\"");
            FieldPath::Field(at.path, &member.name).refuse(member.line, why)
        })?;
        fields.push((number, positions.get(&number).copied(), member));
    }
    fields.sort_by_key(|&(number, ..)| number);
    if !is_ascending {
        fields.sort_by_key(|&(_, position, _)| position.unwrap_or(usize::MAX));
    }
    for (number, position, member) in fields {
        let template = position.and_then(|position| stored.get(position));
        at.with_member(member, |at| {
            put_fields(out, number, template.map(|entry| &entry.part), at)
        })?;
    }
    Ok(())
}

fn field_number(name: &str) -> Option<u32> {
    let number: u32 = name.parse().ok()?;
    ((1..=MAX_FIELD_NUMBER).contains(&number) && number.to_string() == name).then_some(number)
}

/// Appends all fields with one number. The wire format does not tell a single field from a list of
/// one, so either can become the other.
fn put_fields(
    out: &mut Vec<u8>,
    number: u32,
    template: Option<&Part<'_>>,
    at: Edited<'_>,
) -> Result<()> {
    let stored = match template {
        Some(single) if single.encoding != Encoding::Repeated => std::slice::from_ref(single),
        _ => stored_items(template),
    };
    let holds_array = matches!(stored, [single] if JsonType::of(&single.node()) == JsonType::List);
    match &at.node.value {
        Value::List(items) if !holds_array => {
            at.for_each_item(stored, items, |template, at| put_field(out, number, template, at))
        }
        _ if stored.len() > 1 => {
            let templates = align::match_items(stored, std::slice::from_ref(at.node));
            put_field(out, number, templates.first().copied().flatten(), at)
        }
        _ => put_field(out, number, stored.first(), at),
    }
}

/// Appends one protobuf field.
fn put_field(
    out: &mut Vec<u8>,
    number: u32,
    template: Option<&Part<'_>>,
    at: Edited<'_>,
) -> Result<()> {
    if let Some(same) = template.filter(|template| template.is_same(at.node)) {
        out.extend(same.raw);
        return Ok(());
    }
    let inner = template.and_then(|template| match &template.view {
        View::Inner(inner) => Some(&**inner),
        _ => None,
    });
    let start = out.len();
    match (template.map(|template| template.encoding), &at.node.value) {
        (_, Value::Null) => {
            let why = "protobuf has no null: delete the field instead";
            return Err(at.refuse(Reason::Form(why)));
        }
        (None | Some(Encoding::Varint), Value::Bool(value)) => {
            protobuf::put_number(out, number, (*value).into());
        }
        (Some(Encoding::Varint), _) | (None, Value::Number(_)) => {
            // A negative number is stored as its two's complement.
            protobuf::put_number(out, number, at.integer()? as u64);
        }
        (Some(Encoding::Fixed32), _) => {
            let bytes =
                at.parse_text("4 bytes in hex", |text| parse_binary(text)?.try_into().ok())?;
            protobuf::put_fixed32(out, number, u32::from_le_bytes(bytes));
        }
        (Some(Encoding::Fixed64), _) => {
            let bytes =
                at.parse_text("8 bytes in hex", |text| parse_binary(text)?.try_into().ok())?;
            protobuf::put_fixed64(out, number, u64::from_le_bytes(bytes));
        }
        // An empty message is shown as an empty string.
        (_, Value::Map(_)) if inner.is_none_or(|inner| inner.raw.is_empty()) => {
            let mut bytes = Vec::new();
            put_message(&mut bytes, &[], at)?;
            protobuf::put_bytes(out, number, &bytes);
        }
        (None, Value::List(_)) => return Err(at.expected("a string, an integer or an object")),
        _ => match inner {
            Some(inner) => protobuf::put_bytes(out, number, &encode_string_content(inner, at)?),
            None => protobuf::put_bytes(out, number, at.new_text()?.as_bytes()),
        },
    }
    let written = out.get(start..).unwrap_or_default();
    if let Some(Ok(field)) = protobuf::Fields::new(written).next() {
        let unused = Usage::default();
        at.note_doubt(at.usage.unwrap_or(&unused).doubt(at.node, field.payload));
    }
    Ok(())
}

/// Returns the encoding of an item of MessagePack that has no template.
fn obvious_encoding(node: &Node) -> Encoding {
    match &node.value {
        Value::Null => Encoding::Nil,
        Value::Bool(_) => Encoding::Bool,
        Value::Number(digits) if digits.contains(['.', 'e', 'E']) => Encoding::Float64,
        Value::Number(_) => Encoding::Integer,
        Value::Text(_) | Value::Plain(_) => Encoding::Str,
        Value::List(_) => Encoding::Array,
        Value::Map(_) => Encoding::Map,
    }
}

/// Appends one item of MessagePack.
fn put_msgpack_item(
    out: &mut Vec<u8>,
    template: Option<&Part<'_>>,
    at: Edited<'_>,
    dialect: Dialect,
) -> Result<()> {
    if let Some(old) = template
        && old.is_same(at.node)
    {
        out.extend(old.raw);
        return Ok(());
    }
    let value = &at.node.value;
    let template = match template {
        // Nil stands for a missing value of any type, so a change from or to nil keeps no encoding.
        Some(old) if old.encoding != Encoding::Nil && *value != Value::Null => Some(old),
        _ => at.example_part(),
    };
    let (encoding, mut stored) = match template {
        Some(old) => (old.encoding, old.raw),
        None => (obvious_encoding(at.node), &[][..]),
    };
    match (encoding, value) {
        (Encoding::Nil, _) => out.push(Marker::Null.to_u8()),
        (Encoding::Bool, Value::Bool(true)) => out.push(Marker::True.to_u8()),
        (Encoding::Bool, Value::Bool(false)) => out.push(Marker::False.to_u8()),
        (Encoding::Bool, _) => return Err(at.expected("true or false")),
        (Encoding::Integer, _) => put_integer(out, at.integer()?, stored),
        (Encoding::Float32, _) => {
            out.push(Marker::F32.to_u8());
            out.extend(at.float::<f32>()?.to_be_bytes());
        }
        (Encoding::Float64, _) => {
            out.push(Marker::F64.to_u8());
            out.extend(at.float::<f64>()?.to_be_bytes());
        }
        (Encoding::Timestamp, _) => {
            let data = at.parse_text(TIME, time::encode_msgpack)?;
            put_extension(out, msgpack::TIMESTAMP, &data);
        }
        (Encoding::Extension, _) => {
            // The template was parsed as an extension, so this always matches.
            let Some(Item::Extension { kind, .. }) = msgpack::read_item(&mut stored) else {
                return Err(at.expected(HEX));
            };
            put_extension(out, kind, &at.parse_text(HEX, parse_binary)?);
        }
        (Encoding::Array, Value::List(items)) => {
            put_array_header(out, items.len());
            let each = |template: Option<&Part<'_>>, at: Edited<'_>| {
                put_msgpack_item(out, template, at, dialect)
            };
            at.for_each_item(stored_items(template), items, each)?;
        }
        (Encoding::Array, _) => return Err(at.expected("an array")),
        (Encoding::Map, _) => put_msgpack_map(out, stored_entries(template), at, dialect)?,
        (Encoding::Bin, _) => put_bin(out, &msgpack_string_content(template, at)?),
        _ => put_string(out, &msgpack_string_content(template, at)?, dialect),
    }
    Ok(())
}

/// Returns the content of a `str` or `bin` item: in the form of the template's content, or else as
/// plain text.
fn msgpack_string_content(template: Option<&Part<'_>>, at: Edited<'_>) -> Result<Vec<u8>> {
    if let Some(template) = template
        && let View::Inner(inner) = &template.view
    {
        return encode_string_content(inner, at);
    }
    at.new_text().map(Vec::from)
}

/// Appends a map of MessagePack. A new key is an integer if the stored keys are.
fn put_msgpack_map(
    out: &mut Vec<u8>,
    stored: &[MapEntry<'_>],
    at: Edited<'_>,
    dialect: Dialect,
) -> Result<()> {
    let members = at.node.members().ok_or_else(|| at.expected("an object"))?;
    let first_key = stored.first().map_or(&[][..], |entry| entry.key);
    let has_integer_keys =
        matches!(msgpack::read_item(&mut &first_key[..]), Some(Item::Integer(_)));
    put_map_header(out, members.len());
    for aligned in align::match_members(stored, members) {
        let name = &aligned.member.name;
        at.with_member(aligned.member, |at| {
            match aligned.key {
                Some(key) => out.extend(key),
                None if has_integer_keys => {
                    let node = &Node::text(name.as_str());
                    put_integer(out, Edited { node, ..at }.integer()?, first_key);
                }
                None => put_string(out, name.as_bytes(), dialect),
            }
            put_msgpack_item(out, aligned.template, at, dialect)
        })?;
    }
    Ok(())
}

/// Appends one value of JSON. Unchanged strings keep their escapes, and numbers their spelling.
fn put_json_item(
    out: &mut Vec<u8>,
    template: Option<&Part<'_>>,
    at: Edited<'_>,
    separators: Separators,
) -> Result<()> {
    if let Some(same) = template.filter(|template| template.is_same(at.node)) {
        out.extend(same.raw);
        return Ok(());
    }
    let space = (separators == Separators::Spaced).then_some(b' ');
    let start = out.len();
    // Only the opening bracket precedes the first item.
    let separate = |out: &mut Vec<u8>| {
        if out.len() > start + 1 {
            out.push(b',');
            out.extend(space);
        }
    };
    match &at.node.value {
        Value::List(items) => {
            out.push(b'[');
            at.for_each_item(stored_items(template), items, |template, at| {
                separate(out);
                put_json_item(out, template, at, separators)
            })?;
            out.push(b']');
        }
        Value::Map(members) => {
            out.push(b'{');
            for aligned in align::match_members(stored_entries(template), members) {
                separate(out);
                match aligned.key {
                    Some(key) => out.extend(key),
                    None => put_json_scalar(out, &Node::text(aligned.member.name.as_str())),
                }
                out.push(b':');
                out.extend(space);
                at.with_member(aligned.member, |at| {
                    put_json_item(out, aligned.template, at, separators)
                })?;
            }
            out.push(b'}');
        }
        _ => put_json_scalar(out, at.node),
    }
    Ok(())
}

fn put_json_scalar(out: &mut Vec<u8>, node: &Node) {
    let mut text = String::new();
    json::write(&mut text, node);
    out.extend(text.as_bytes());
}

// Writes the scalars and headers of MessagePack, each in its shortest form.
//
// A write to a `Vec` cannot fail, and the limit on the length of the JSON keeps each length in 32
// bits.

/// The version of MessagePack that the reader of a value knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Dialect {
    /// Without `str8` and `bin`, as HashiCorp's codec writes it.
    Old,
    New,
}

impl Dialect {
    /// Returns [`Dialect::New`] if `item` contains a `str8` or `bin`. Only then is the application
    /// known to read these types.
    pub fn of(item: &Part<'_>) -> Dialect {
        let is_new = |item: &Part<'_>| Dialect::of(item) == Dialect::New;
        let has_new = match &item.view {
            View::List(items) => items.iter().any(is_new),
            View::Map(entries) => {
                entries.iter().any(|entry| is_str8(entry.key) || is_new(&entry.part))
            }
            View::Scalar(_) | View::Inner(_) => item.encoding == Encoding::Bin || is_str8(item.raw),
        };
        if has_new { Dialect::New } else { Dialect::Old }
    }
}

fn is_str8(item: &[u8]) -> bool {
    item.first() == Some(&Marker::Str8.to_u8())
}

fn put_array_header(out: &mut Vec<u8>, len: usize) {
    let _ = encode::write_array_len(out, len as u32);
}

fn put_map_header(out: &mut Vec<u8>, len: usize) {
    let _ = encode::write_map_len(out, len as u32);
}

fn put_string(out: &mut Vec<u8>, bytes: &[u8], dialect: Dialect) {
    if dialect == Dialect::Old
        && let Ok(len @ 32..) = u8::try_from(bytes.len())
    {
        out.extend([Marker::Str16.to_u8(), 0, len]);
    } else {
        let _ = encode::write_str_len(out, bytes.len() as u32);
    }
    out.extend(bytes);
}

fn put_bin(out: &mut Vec<u8>, bytes: &[u8]) {
    let _ = encode::write_bin(out, bytes);
}

fn put_extension(out: &mut Vec<u8>, kind: i8, data: &[u8]) {
    let _ = encode::write_ext_meta(out, data.len() as u32, kind);
    out.extend(data);
}

/// Appends an integer between `i64::MIN` and `u64::MAX`. If the replaced item `stored` has a
/// signed type, a signed type is used again, provided that the number fits.
fn put_integer(out: &mut Vec<u8>, number: i128, stored: &[u8]) {
    use Marker::{FixNeg, I8, I16, I32, I64, U8, U16, U32, U64};
    let bytes = number.to_be_bytes();
    let low_bytes = |width: usize| &bytes[bytes.len() - width..];
    // A fixint is its own marker.
    if (-32..128).contains(&number) {
        out.extend(low_bytes(1));
        return;
    }
    let marker = stored.first().copied().map(Marker::from_u8);
    let was_signed = matches!(marker, Some(FixNeg(_) | I8 | I16 | I32 | I64));
    let is_signed = number < 0 || (was_signed && i64::try_from(number).is_ok());
    let markers = if is_signed { [I8, I16, I32, I64] } else { [U8, U16, U32, U64] };
    for (marker, width) in markers.into_iter().zip([1, 2, 4, 8]) {
        let value_bits = 8 * width - usize::from(is_signed);
        // The number fits if only copies of its sign bit remain above the value bits.
        if matches!(number >> value_bits, 0 | -1) {
            out.push(marker.to_u8());
            out.extend(low_bytes(width));
            return;
        }
    }
}
