//! Decodes Go's `encoding/gob`, which bolthold and storm use, among others. The names and types of
//! the fields precede each value.
//!
//! ```text
//! stream    messages, each with a length prefix
//! message   a negated type ID and its definition, or a type ID and a value
//! unsigned  one byte if below 128; else the negated byte count, then the bytes, big-endian
//! signed    an unsigned whose lowest bit is set if the other bits are complemented
//! struct    for each non-zero field: the field number delta and the value; then 0
//! ```
//!
//! An interface value defines its type inline, and a message may end at that point.

use std::collections::HashMap;
use std::rc::Rc;

use super::numbers;
use super::out::{Inner, MAX_DEPTH, Out};

/// The deepest nesting that is parsed.
const MAX_NESTING: usize = 64;

/// The size of a 64-bit integer. Values up to this size can parse as gob by chance.
const NUMBER: usize = 8;

/// The IDs of the predefined types.
const BOOL: i64 = 1;
const INT: i64 = 2;
const UINT: i64 = 3;
const FLOAT: i64 = 4;
const BYTES: i64 = 5;
const TEXT: i64 = 6;
const COMPLEX: i64 = 7;
const INTERFACE: i64 = 8;

/// The kinds of type definitions: the field numbers of Go's `wireType`.
const ARRAY_TYPE: u64 = 0;
const SLICE_TYPE: u64 = 1;
const STRUCT_TYPE: u64 = 2;
const MAP_TYPE: u64 = 3;
const GOB_ENCODER_TYPE: u64 = 4;
const TEXT_MARSHALER_TYPE: u64 = 6;

/// A type that the stream defines.
enum Type {
    /// The type name, and the fields.
    Struct(String, Vec<Named>),
    /// A slice or an array of this type.
    List(i64),
    /// The types of keys and values.
    Map(i64, i64),
    /// A type with its own binary encoding, such as `time.Time`.
    Opaque,
}

/// A name and a type ID, which describe a type or a field of a struct.
#[derive(Default)]
struct Named {
    name: String,
    id: i64,
}

/// The place of a value in the stream.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    TopLevel,
    /// Here a type definition need not end its message.
    InInterface,
}

struct Stream<'a> {
    /// The messages after the current one.
    rest: &'a [u8],
    /// The unread part of the current message.
    message: &'a [u8],
    types: HashMap<i64, Rc<Type>>,
}

/// Returns true if all of `value` is gob and defines a type.
pub(super) fn is_structure(value: &[u8]) -> bool {
    value.len() > NUMBER && kind(value).is_some_and(|kind| kind.defines)
}

/// The type information of a gob value.
struct Kind {
    /// The name of the type, if it is a struct.
    name: String,
    /// True if the stream defines types.
    defines: bool,
}

/// Returns the type information of `value`, if all of it is gob.
fn kind(value: &[u8]) -> Option<Kind> {
    read(value, &mut Out::silent(), 0, |_, _, _, _| {})
}

/// Writes `value` as gob, if it parses. Returns true if that rules out other readings.
pub(super) fn reading(out: &mut Out, value: &[u8], depth: usize, inner: Inner) -> bool {
    let Some(kind) = kind(value) else {
        return false;
    };
    match &*kind.name {
        "" => out.line(format_args!("can be gob:")),
        name => out.line(format_args!("can be gob, Go type {name}:")),
    }
    out.inside(|out| structure(out, value, depth, inner));
    value.len() > NUMBER
}

/// Writes the content of the gob `value`.
pub(super) fn structure(out: &mut Out, value: &[u8], depth: usize, inner: Inner) {
    let _ = read(value, out, depth, inner);
}

fn read(value: &[u8], out: &mut Out, depth: usize, inner: Inner) -> Option<Kind> {
    let mut stream = Stream {
        rest: value,
        message: &[],
        types: HashMap::new(),
    };
    let id = stream.type_of_next(Position::TopLevel)?;
    let name = match stream.types.get(&id).cloned().as_deref() {
        Some(Type::Struct(name, _)) => name.clone(),
        // Any other type is encoded as the only field of a struct.
        _ if stream.number()? == 0 => String::new(),
        _ => return None,
    };
    stream.value(out, "", id, depth, inner)?;
    let defines = !stream.types.is_empty();
    (stream.message.is_empty() && stream.rest.is_empty()).then_some(Kind { name, defines })
}

/// Consumes an unsigned integer.
fn number(bytes: &mut &[u8]) -> Option<u64> {
    let (&first, rest) = bytes.split_first()?;
    let len = usize::from(first.wrapping_neg());
    let (number, rest) = match first {
        0..=0x7f => (u64::from(first), rest),
        _ if len > 8 => return None,
        _ => {
            let (digits, rest) = rest.split_at_checked(len)?;
            let digits = digits.iter();
            (digits.fold(0, |n, &byte| n << 8 | u64::from(byte)), rest)
        }
    };
    *bytes = rest;
    Some(number)
}

fn bytes<'a>(from: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = usize::try_from(number(from)?).ok()?;
    let (bytes, rest) = from.split_at_checked(len)?;
    *from = rest;
    Some(bytes)
}

impl<'a> Stream<'a> {
    fn number(&mut self) -> Option<u64> {
        number(&mut self.message)
    }

    fn signed(&mut self) -> Option<i64> {
        let number = self.number()?;
        let inverted = -(number & 1).cast_signed();
        Some((number >> 1).cast_signed() ^ inverted)
    }

    fn float(&mut self) -> Option<f64> {
        Some(f64::from_bits(self.number()?.swap_bytes()))
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        bytes(&mut self.message)
    }

    fn text(&mut self) -> Option<String> {
        let text = std::str::from_utf8(self.bytes()?).ok()?;
        Some(text.escape_debug().to_string())
    }

    /// Consumes type definitions, and returns the type ID of the value that follows them.
    fn type_of_next(&mut self, position: Position) -> Option<i64> {
        loop {
            if self.message.is_empty() {
                self.message = bytes(&mut self.rest)?;
            }
            let id = self.signed()?;
            if id >= 0 {
                return Some(id);
            }
            self.define(id.checked_neg()?)?;
            if !self.message.is_empty() {
                if position == Position::TopLevel {
                    return None;
                }
                let _len = self.number()?;
            }
        }
    }

    /// Calls `each` with the number of each field of a struct. `each` consumes the field's value.
    fn fields(&mut self, each: &mut dyn FnMut(&mut Self, u64) -> Option<()>) -> Option<()> {
        let mut next = 0u64;
        loop {
            match self.number()? {
                0 => return Some(()),
                step => next = next.checked_add(step)?,
            }
            each(self, next - 1)?;
        }
    }

    /// Consumes the definition of type `id`.
    fn define(&mut self, id: i64) -> Option<()> {
        let mut defined = None;
        self.fields(&mut |stream, kind| {
            defined = Some(stream.definition(kind)?);
            Some(())
        })?;
        self.types.insert(id, Rc::new(defined?));
        Some(())
    }

    /// Consumes an `arrayType`, `sliceType`, `structType`, `mapType` or `gobEncoderType` (three
    /// kinds).
    fn definition(&mut self, kind: u64) -> Option<Type> {
        let mut name = String::new();
        let mut members = Vec::new();
        // The element type of a list, or the key and value types of a map.
        let mut types = [0, 0];
        self.fields(&mut |stream, field| {
            match (kind, field) {
                (_, 0) => name = stream.named()?.name,
                (STRUCT_TYPE, 1) => {
                    for _ in 0..stream.number()? {
                        members.push(stream.named()?);
                    }
                }
                (ARRAY_TYPE | SLICE_TYPE | MAP_TYPE, 1) => types[0] = stream.signed()?,
                (ARRAY_TYPE | MAP_TYPE, 2) => types[1] = stream.signed()?,
                _ => return None,
            }
            Some(())
        })?;
        Some(match kind {
            ARRAY_TYPE | SLICE_TYPE => Type::List(types[0]),
            STRUCT_TYPE => Type::Struct(name, members),
            MAP_TYPE => Type::Map(types[0], types[1]),
            GOB_ENCODER_TYPE..=TEXT_MARSHALER_TYPE => Type::Opaque,
            _ => return None,
        })
    }

    /// Consumes a struct of a name and a type ID.
    fn named(&mut self) -> Option<Named> {
        let mut named = Named::default();
        self.fields(&mut |stream, field| {
            match field {
                0 => named.name = stream.text()?,
                1 => named.id = stream.signed()?,
                _ => return None,
            }
            Some(())
        })?;
        Some(named)
    }

    /// Consumes and writes a value of type `id`. Returns `None` if it is malformed or the output is
    /// full.
    fn value(
        &mut self,
        out: &mut Out,
        name: &str,
        id: i64,
        depth: usize,
        inner: Inner,
    ) -> Option<()> {
        if depth > MAX_NESTING || out.is_full() {
            return None;
        }
        if depth == MAX_DEPTH && id >= INTERFACE {
            out.value(name, format_args!("…"));
            return out.silently(|out| self.value(out, name, id, depth + 1, inner));
        }
        match id {
            BOOL => {
                let is_true = self.number().filter(|&n| n <= 1)? == 1;
                out.value(name, format_args!("{is_true}"));
            }
            INT => match self.signed()? {
                negative @ ..0 => out.value(name, format_args!("{negative}")),
                n => out.value(name, format_args!("{}", numbers::with_time(n as u64))),
            },
            UINT => {
                let n = self.number()?;
                out.value(name, format_args!("{}", numbers::with_time(n)));
            }
            FLOAT => {
                let n = self.float()?;
                out.value(name, format_args!("{n}"));
            }
            COMPLEX => {
                let (real, imaginary) = (self.float()?, self.float()?);
                out.value(name, format_args!("{real} + {imaginary}i"));
            }
            BYTES | TEXT => inner(out, name, self.bytes()?, depth + 1),
            INTERFACE => {
                if self.bytes()?.is_empty() {
                    out.value(name, format_args!("nil"));
                    return Some(());
                }
                let id = self.type_of_next(Position::InInterface)?;
                let _len = self.number()?;
                if !self
                    .types
                    .get(&id)
                    .is_some_and(|kind| matches!(**kind, Type::Struct(..)))
                {
                    self.number().filter(|&n| n == 0)?;
                }
                self.value(out, name, id, depth + 1, inner)?;
            }
            _ => {
                let kind = Rc::clone(self.types.get(&id)?);
                self.defined(out, name, &kind, depth, inner)?;
            }
        }
        Some(())
    }

    fn defined(
        &mut self,
        out: &mut Out,
        name: &str,
        kind: &Type,
        depth: usize,
        inner: Inner,
    ) -> Option<()> {
        match *kind {
            Type::Opaque => inner(out, name, self.bytes()?, depth + 1),
            Type::Struct(..) if self.message.first() == Some(&0) => {
                self.number()?;
                out.value(name, format_args!("{{}}"));
            }
            Type::Struct(_, ref members) => out.block(name, |out| {
                self.fields(&mut |stream, field| {
                    let Named { name, id } = members.get(usize::try_from(field).ok()?)?;
                    stream.value(out, name, *id, depth + 1, inner)
                })
            })?,
            Type::List(id) => match self.number()? {
                0 => out.value(name, format_args!("[]")),
                len => out.block(name, |out| {
                    (0..len)
                        .try_for_each(|_| out.item(|out| self.value(out, "", id, depth + 1, inner)))
                })?,
            },
            Type::Map(key, id) => match self.number()? {
                0 => out.value(name, format_args!("{{}}")),
                len => out.block(name, |out| {
                    (0..len).try_for_each(|_| self.pair(out, key, id, depth + 1, inner))
                })?,
            },
        }
        Some(())
    }

    /// Consumes and writes a key and its value in a map.
    fn pair(
        &mut self,
        out: &mut Out,
        key: i64,
        value: i64,
        depth: usize,
        inner: Inner,
    ) -> Option<()> {
        let name = match key {
            INT => self.signed()?.to_string(),
            UINT => self.number()?.to_string(),
            TEXT => self.text()?,
            _ => {
                return out.item(|out| {
                    self.value(out, "key", key, depth, inner)?;
                    self.value(out, "value", value, depth, inner)
                });
            }
        };
        // An empty name would look like a list item.
        let name = if name.is_empty() { "\"\"" } else { &name };
        self.value(out, name, value, depth, inner)
    }
}

#[cfg(test)]
mod tests;
