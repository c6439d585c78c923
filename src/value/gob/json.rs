//! Writes a gob value as JSON, with every field of each struct. boltfs(1) has the table of
//! forms. The text is written directly, because a mount renders every value that it lists.
//!
//! [`search`](super::search) skips values by their stored bytes, so it must know each word and each
//! escape that this file can write.

use std::borrow::Cow;
use std::fmt::Write;

use super::{
    BOOL, BYTES, COMPLEX, FLOAT, Gob, INT, Item, STRING, Type, TypeId, UINT, are_distinct,
};
use crate::value::codec::hex;
use crate::value::editable::part::{MAX_PARTS, MAX_SAFE_INTEGER, MAX_TEXT};
use crate::value::editable::time;
use crate::value::encoding::needs_no_escape;
use crate::value::text::is_text;

/// Parses `value`, and returns it with its compact JSON. Returns `None` past a limit.
pub fn compact(value: &[u8]) -> Option<(Gob<'_>, String)> {
    let gob = Gob::parse_within(value, MAX_PARTS)?;
    let mut writer = Writer { gob: &gob, out: String::with_capacity(2 * value.len()) };
    if let [(_, only)] = &gob.values[..] {
        writer.write_item(only)?;
    } else {
        writer.out.push_str(r#"{"$stream":"#);
        writer.write_all(['[', ']'], &gob.values, |writer, (_, item)| writer.write_item(item))?;
        writer.out.push('}');
    }
    let text = writer.out;
    Some((gob, text))
}

struct Writer<'g> {
    gob: &'g Gob<'g>,
    out: String,
}

impl Writer<'_> {
    /// Writes `items` with commas between `brackets`. Returns `None` if the text gets too long: a
    /// name is stored once, but written for each struct.
    fn write_all<T>(
        &mut self,
        [open, close]: [char; 2],
        items: impl IntoIterator<Item = T>,
        mut write: impl FnMut(&mut Self, T) -> Option<()>,
    ) -> Option<()> {
        self.out.push(open);
        for (index, item) in items.into_iter().enumerate() {
            if index > 0 {
                self.out.push(',');
            }
            write(self, item).filter(|()| self.out.len() <= MAX_TEXT)?;
        }
        self.out.push(close);
        Some(())
    }

    fn write_item(&mut self, item: &Item<'_>) -> Option<()> {
        match *item {
            Item::Nil => self.out.write_str("null").ok(),
            Item::Bool(value) => write!(self.out, "{value}").ok(),
            Item::Int(number) => self.write_integer(number.into()),
            Item::Uint(number) => self.write_integer(number.into()),
            Item::Float(number) => self.write_float(number),
            Item::Complex(real, imaginary) => {
                self.write_all(['[', ']'], [real, imaginary], Writer::write_float)
            }
            Item::String(bytes) => match str::from_utf8(bytes) {
                Ok(text) => self.write_string(text),
                Err(_) => write!(self.out, r#"{{"$bytes":"0x{}"}}"#, hex::encode(bytes)).ok(),
            },
            Item::Opaque(bytes) => match time::format_go(bytes) {
                Some(time) => self.write_string(&time),
                None => self.write_bytes(bytes),
            },
            Item::Bytes(bytes) => self.write_bytes(bytes),
            Item::Interface(name, ref value) => {
                self.write_pair([("$type", &Item::String(name.as_bytes())), ("$value", value)])
            }
            Item::List(ref items) => self.write_all(['[', ']'], items, Writer::write_item),
            Item::Map(key_type, ref entries) => match key_names(key_type, entries) {
                Some(names) => {
                    let members = names.iter().zip(entries);
                    self.write_all(['{', '}'], members, |writer, (name, (_, value))| {
                        writer.write_member(name, value)
                    })
                }
                None => self.write_all(['[', ']'], entries, |writer, (key, value)| {
                    writer.write_pair([("key", key), ("value", value)])
                }),
            },
            Item::Struct(id, ref stored) => {
                let gob = self.gob;
                let mut stored = stored.iter().peekable();
                let fields = gob.fields(id)?.iter().enumerate();
                self.write_all(['{', '}'], fields, |writer, (index, field)| {
                    match stored.next_if(|(stored_index, _)| *stored_index == index) {
                        Some((_, value)) => writer.write_member(field.name, value),
                        None => writer.write_member(field.name, &omitted(gob, field.id)),
                    }
                })
            }
        }
    }

    fn write_pair(&mut self, members: [(&str, &Item<'_>); 2]) -> Option<()> {
        self.write_all(['{', '}'], members, |writer, (name, item)| writer.write_member(name, item))
    }

    fn write_member(&mut self, name: &str, value: &Item<'_>) -> Option<()> {
        self.write_string(name)?;
        self.out.push(':');
        self.write_item(value)
    }

    fn write_integer(&mut self, number: i128) -> Option<()> {
        if number.unsigned_abs() > MAX_SAFE_INTEGER {
            write!(self.out, "\"{number}\"").ok()
        } else {
            write!(self.out, "{number}").ok()
        }
    }

    fn write_float(&mut self, number: f64) -> Option<()> {
        if !number.is_finite() {
            return write!(self.out, "\"{number:?}\"").ok();
        }
        write!(self.out, "{number:?}").ok()?;
        if let Some(whole) = self.out.strip_suffix(".0") {
            self.out.truncate(whole.len());
        }
        Some(())
    }

    fn write_bytes(&mut self, bytes: &[u8]) -> Option<()> {
        match str::from_utf8(bytes) {
            Ok(text) if is_text(bytes) && !text.starts_with("0x") => self.write_string(text),
            _ => write!(self.out, r#""0x{}""#, hex::encode(bytes)).ok(),
        }
    }

    /// Writes a string. All control characters are escaped, so the JSON is safe for a terminal.
    fn write_string(&mut self, text: &str) -> Option<()> {
        self.out.push('"');
        if needs_no_escape(text.as_bytes()) {
            self.out.push_str(text);
            return self.out.write_char('"').ok();
        }
        for c in text.chars() {
            match c {
                '"' | '\\' | '\n' | '\r' | '\t' => self.out.extend(c.escape_default()),
                c if c.is_control() => write!(self.out, "\\u{:04x}", u32::from(c)).ok()?,
                c => self.out.push(c),
            }
        }
        self.out.write_char('"').ok()
    }
}

/// Returns the item that stands for an omitted field of type `id`.
fn omitted(gob: &Gob<'_>, id: TypeId) -> Item<'static> {
    match (id, gob.types.get(&id)) {
        (BOOL, _) => Item::Bool(false),
        (INT | UINT | FLOAT, _) => Item::Int(0),
        (COMPLEX, _) => Item::Complex(0.0, 0.0),
        (BYTES | STRING, _) => Item::String(b""),
        (_, Some(Type::List { len: None, .. })) => Item::List(Vec::new()),
        _ => Item::Nil,
    }
}

/// Returns the keys of a map as the names of an object, if they are distinct integers or UTF-8.
fn key_names<'a>(key_type: TypeId, entries: &[(Item<'a>, Item<'a>)]) -> Option<Vec<Cow<'a, str>>> {
    let names: Vec<_> = entries.iter().map(|(key, _)| key_name(key)).collect::<Option<_>>()?;
    let is_object = matches!(key_type, INT | UINT | STRING) && are_distinct(names.iter().collect());
    is_object.then_some(names)
}

/// Returns the key of a map as a name, if it is an integer or UTF-8.
pub fn key_name<'a>(key: &Item<'a>) -> Option<Cow<'a, str>> {
    match *key {
        Item::Int(number) => Some(number.to_string().into()),
        Item::Uint(number) => Some(number.to_string().into()),
        Item::String(bytes) => str::from_utf8(bytes).ok().map(Cow::Borrowed),
        _ => None,
    }
}
