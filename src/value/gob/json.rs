//! Converts a gob value to JSON, with every field of each struct. boltfs(1) has the table of
//! forms. The text is written directly, because a mount renders every value that it lists.
//!
//! [`search`](super::search) skips values by their stored bytes, so it must know each word and each
//! escape that this file can write.

use std::borrow::Cow;
use std::fmt::Write;

use compact_str::{CompactString, format_compact};

use super::{
    BOOL, BYTES, COMPLEX, FLOAT, Gob, INT, Item, STRING, Type, TypeId, UINT, are_distinct,
};
use crate::value::codec::hex;
use crate::value::editable::part::{MAX_PARTS, MAX_SAFE_INTEGER, MAX_TEXT};
use crate::value::editable::time;
use crate::value::encoding::needs_no_escape;
use crate::value::object::builder::{Builder, Scalar};
use crate::value::text::is_text;

/// Parses `value`, and returns it with its compact JSON. Returns `None` past a limit.
pub fn compact(value: &[u8]) -> Option<(Gob<'_>, String)> {
    let gob = Gob::parse_within(value, MAX_PARTS)?;
    let mut writer = Writer { out: String::with_capacity(2 * value.len()) };
    build(&gob, &mut writer)?;
    Some((gob, writer.out))
}

/// Passes the JSON of `gob` to `out`.
pub fn build<B: Builder>(gob: &Gob<'_>, out: &mut B) -> Option<B::Value> {
    if let [(_, only)] = &gob.values[..] {
        return build_item(gob, out, only);
    }
    out.object([("$stream", &gob.values)].into_iter(), |out, values| {
        out.list(values.iter(), |out, (_, item)| build_item(gob, out, item))
    })
}

fn build_item<B: Builder>(gob: &Gob<'_>, out: &mut B, item: &Item<'_>) -> Option<B::Value> {
    let child = |out: &mut B, item: &Item<'_>| build_item(gob, out, item);
    match *item {
        Item::Nil => out.scalar(Scalar::Null),
        Item::Bool(value) => out.scalar(Scalar::Bool(value)),
        Item::Int(number) => out.scalar(Scalar::Integer(number.into())),
        Item::Uint(number) => out.scalar(Scalar::Integer(number.into())),
        Item::Float(number) => build_float(out, number),
        Item::Complex(real, imaginary) => out.list([real, imaginary].into_iter(), build_float),
        Item::String(bytes) => match str::from_utf8(bytes) {
            Ok(text) => out.scalar(Scalar::Text(text)),
            Err(_) => out.object([("$bytes", bytes)].into_iter(), build_hex),
        },
        Item::Opaque(bytes) => match time::format_go(bytes) {
            Some(time) => out.scalar(Scalar::Text(&time)),
            None => build_bytes(out, bytes),
        },
        Item::Bytes(bytes) => build_bytes(out, bytes),
        Item::Interface(name, ref value) => {
            let members = [("$type", &Item::String(name.as_bytes())), ("$value", value)];
            out.object(members.into_iter(), child)
        }
        Item::List(ref items) => out.list(items.iter(), child),
        Item::Map(key_type, ref entries) => match key_names(key_type, entries) {
            Some(names) => {
                let members = names.iter().zip(entries);
                out.object(members.map(|(name, (_, value))| (&**name, value)), child)
            }
            None => out.list(entries.iter(), |out, (key, value)| {
                out.object([("key", key), ("value", value)].into_iter(), child)
            }),
        },
        Item::Struct(id, ref stored) => {
            let mut stored = stored.iter().peekable();
            let fields = gob.fields(id)?.iter().enumerate();
            let members = fields.map(|(index, field)| (field.name, (index, field.id)));
            out.object(members, |out, (index, field_type)| {
                match stored.next_if(|(stored_index, _)| *stored_index == index) {
                    Some((_, value)) => child(out, value),
                    None => child(out, &omitted(gob, field_type)),
                }
            })
        }
    }
}

fn build_float<B: Builder>(out: &mut B, number: f64) -> Option<B::Value> {
    if number.is_finite() {
        out.scalar(Scalar::Float(number))
    } else {
        out.scalar(Scalar::Text(&format!("{number:?}")))
    }
}

/// Returns a finite `number` in JSON syntax.
pub(super) fn float_text(number: f64) -> CompactString {
    let mut text = format_compact!("{number:?}");
    if let Some(whole) = text.strip_suffix(".0") {
        text.truncate(whole.len());
    }
    text
}

fn build_bytes<B: Builder>(out: &mut B, bytes: &[u8]) -> Option<B::Value> {
    match str::from_utf8(bytes) {
        Ok(text) if is_text(bytes) && !text.starts_with("0x") => out.scalar(Scalar::Text(text)),
        _ => build_hex(out, bytes),
    }
}

fn build_hex<B: Builder>(out: &mut B, bytes: &[u8]) -> Option<B::Value> {
    out.scalar(Scalar::Text(&format!("0x{}", hex::encode(bytes))))
}

/// The builder of compact text.
struct Writer {
    out: String,
}

impl Builder for Writer {
    type Value = ();

    fn scalar(&mut self, scalar: Scalar<'_>) -> Option<()> {
        match scalar {
            Scalar::Null => self.out.write_str("null").ok(),
            Scalar::Bool(value) => write!(self.out, "{value}").ok(),
            Scalar::Integer(number) if number.unsigned_abs() > MAX_SAFE_INTEGER => {
                write!(self.out, "\"{number}\"").ok()
            }
            Scalar::Integer(number) => write!(self.out, "{number}").ok(),
            Scalar::Float(number) => self.out.write_str(&float_text(number)).ok(),
            Scalar::Number(digits) => self.out.write_str(digits).ok(),
            Scalar::Text(text) => self.write_string(text),
        }
    }

    fn list<T>(
        &mut self,
        items: impl ExactSizeIterator<Item = T>,
        build: impl FnMut(&mut Self, T) -> Option<()>,
    ) -> Option<()> {
        self.write_all(['[', ']'], items, build)
    }

    fn object<'n, T>(
        &mut self,
        members: impl ExactSizeIterator<Item = (&'n str, T)>,
        mut build: impl FnMut(&mut Self, T) -> Option<()>,
    ) -> Option<()> {
        self.write_all(['{', '}'], members, |writer, (name, member)| {
            writer.write_string(name)?;
            writer.out.push(':');
            build(writer, member)
        })
    }
}

impl Writer {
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
