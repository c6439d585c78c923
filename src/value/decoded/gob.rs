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
use super::out::{FieldWriter, MAX_DEPTH, Out};

/// The deepest nesting that is parsed.
const MAX_NESTING: usize = 64;

/// Values up to this length, such as 64-bit integers, can parse as gob by chance.
const MAX_AMBIGUOUS_LEN: usize = 8;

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
    Struct(String, Vec<NameAndType>),
    /// A slice or an array of this type.
    List(i64),
    /// A map.
    Map { key_type: i64, value_type: i64 },
    /// A type with its own binary encoding, such as `time.Time`.
    Opaque,
}

/// A name and a type ID, which describe a type or a field of a struct.
#[derive(Default)]
struct NameAndType {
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
pub(in crate::value) fn is_structure(value: &[u8]) -> bool {
    value.len() > MAX_AMBIGUOUS_LEN && type_info(value).is_some_and(|info| info.defines_types)
}

/// The type information of a gob value.
struct TypeInfo {
    /// The name of the type, if it is a struct.
    name: String,
    /// True if the stream defines types.
    defines_types: bool,
}

/// Returns the type information of `value`, if all of it is gob.
fn type_info(value: &[u8]) -> Option<TypeInfo> {
    read(value, &mut Out::silent(), 0, |_, _, _, _| {})
}

/// Writes `value` as gob, if it parses. Returns true if that rules out other readings.
pub(in crate::value) fn write_reading(
    out: &mut Out,
    value: &[u8],
    depth: usize,
    write_field: FieldWriter,
) -> bool {
    let Some(info) = type_info(value) else {
        return false;
    };
    match &*info.name {
        "" => out.line(format_args!("can be gob:")),
        name => out.line(format_args!("can be gob, Go type {name}:")),
    }
    out.indented(|out| write_structure(out, value, depth, write_field));
    value.len() > MAX_AMBIGUOUS_LEN
}

/// Writes the content of the gob `value`.
pub(in crate::value) fn write_structure(
    out: &mut Out,
    value: &[u8],
    depth: usize,
    write_field: FieldWriter,
) {
    let _ = read(value, out, depth, write_field);
}

fn read(value: &[u8], out: &mut Out, depth: usize, write_field: FieldWriter) -> Option<TypeInfo> {
    let mut stream = Stream { rest: value, message: &[], types: HashMap::new() };
    let id = stream.read_type_id(Position::TopLevel)?;
    let name = match stream.types.get(&id).cloned().as_deref() {
        Some(Type::Struct(name, _)) => name.clone(),
        _ => {
            stream.skip_singleton_delta()?;
            String::new()
        }
    };
    stream.write_value(out, "", id, depth, write_field)?;
    let defines_types = !stream.types.is_empty();
    (stream.message.is_empty() && stream.rest.is_empty())
        .then_some(TypeInfo { name, defines_types })
}

/// Consumes an unsigned integer.
fn read_unsigned(bytes: &mut &[u8]) -> Option<u64> {
    let (&first, rest) = bytes.split_first()?;
    if first < 0x80 {
        *bytes = rest;
        return Some(u64::from(first));
    }
    let len = usize::from(first.wrapping_neg());
    if len > size_of::<u64>() {
        return None;
    }
    let (digits, rest) = rest.split_at_checked(len)?;
    *bytes = rest;
    Some(digits.iter().fold(0, |n, &byte| n << 8 | u64::from(byte)))
}

fn read_bytes<'a>(from: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = usize::try_from(read_unsigned(from)?).ok()?;
    let (bytes, rest) = from.split_at_checked(len)?;
    *from = rest;
    Some(bytes)
}

impl<'a> Stream<'a> {
    fn read_unsigned(&mut self) -> Option<u64> {
        read_unsigned(&mut self.message)
    }

    fn read_signed(&mut self) -> Option<i64> {
        let number = self.read_unsigned()?;
        let complement_mask = -(number & 1).cast_signed();
        Some((number >> 1).cast_signed() ^ complement_mask)
    }

    fn read_float(&mut self) -> Option<f64> {
        Some(f64::from_bits(self.read_unsigned()?.swap_bytes()))
    }

    fn read_bytes(&mut self) -> Option<&'a [u8]> {
        read_bytes(&mut self.message)
    }

    fn read_text(&mut self) -> Option<String> {
        let text = std::str::from_utf8(self.read_bytes()?).ok()?;
        Some(text.escape_debug().to_string())
    }

    /// Consumes the field delta 0 before a value that is not a struct. gob encodes such a value as
    /// the only field of a struct.
    fn skip_singleton_delta(&mut self) -> Option<()> {
        match self.read_unsigned()? {
            0 => Some(()),
            _ => None,
        }
    }

    /// Consumes type definitions, and returns the type ID of the value that follows them.
    fn read_type_id(&mut self, position: Position) -> Option<i64> {
        loop {
            if self.message.is_empty() {
                self.message = read_bytes(&mut self.rest)?;
            }
            let id = self.read_signed()?;
            if id >= 0 {
                return Some(id);
            }
            self.define_type(id.checked_neg()?)?;
            if !self.message.is_empty() {
                if position == Position::TopLevel {
                    return None;
                }
                let _len = self.read_unsigned()?;
            }
        }
    }

    /// Calls `each` with the number of each field of a struct. `each` consumes the field's value.
    fn for_each_field(&mut self, each: &mut dyn FnMut(&mut Self, u64) -> Option<()>) -> Option<()> {
        let mut next_field = 0u64;
        loop {
            match self.read_unsigned()? {
                0 => return Some(()),
                delta => next_field = next_field.checked_add(delta)?,
            }
            each(self, next_field - 1)?;
        }
    }

    /// Consumes the definition of type `id`.
    fn define_type(&mut self, id: i64) -> Option<()> {
        let mut definition = None;
        self.for_each_field(&mut |stream, kind| {
            definition = Some(stream.read_definition(kind)?);
            Some(())
        })?;
        self.types.insert(id, Rc::new(definition?));
        Some(())
    }

    /// Consumes an `arrayType`, `sliceType`, `structType`, `mapType` or `gobEncoderType`. Go
    /// uses `gobEncoderType` for `GobEncoder`, `BinaryMarshaler` and `TextMarshaler`.
    fn read_definition(&mut self, kind: u64) -> Option<Type> {
        let mut name = String::new();
        let mut members = Vec::new();
        let mut key_type = 0;
        let mut value_type = 0;
        // The numbers are the positions of the fields in these Go structs.
        self.for_each_field(&mut |stream, field| {
            match (kind, field) {
                (_, 0) => name = stream.read_named()?.name,
                (STRUCT_TYPE, 1) => {
                    for _ in 0..stream.read_unsigned()? {
                        members.push(stream.read_named()?);
                    }
                }
                (MAP_TYPE, 1) => key_type = stream.read_signed()?,
                (ARRAY_TYPE | SLICE_TYPE, 1) | (MAP_TYPE, 2) => {
                    value_type = stream.read_signed()?
                }
                (ARRAY_TYPE, 2) => {
                    let _len = stream.read_signed()?;
                }
                _ => return None,
            }
            Some(())
        })?;
        Some(match kind {
            ARRAY_TYPE | SLICE_TYPE => Type::List(value_type),
            STRUCT_TYPE => Type::Struct(name, members),
            MAP_TYPE => Type::Map { key_type, value_type },
            GOB_ENCODER_TYPE..=TEXT_MARSHALER_TYPE => Type::Opaque,
            _ => return None,
        })
    }

    /// Consumes a struct of a name and a type ID.
    fn read_named(&mut self) -> Option<NameAndType> {
        let mut named = NameAndType::default();
        self.for_each_field(&mut |stream, field| {
            match field {
                0 => named.name = stream.read_text()?,
                1 => named.id = stream.read_signed()?,
                _ => return None,
            }
            Some(())
        })?;
        Some(named)
    }

    /// Consumes and writes a value of type `id`. Returns `None` if it is malformed or the output is
    /// full.
    fn write_value(
        &mut self,
        out: &mut Out,
        name: &str,
        id: i64,
        depth: usize,
        write_field: FieldWriter,
    ) -> Option<()> {
        if depth > MAX_NESTING || out.is_full() {
            return None;
        }
        // Only interfaces and defined types, which have the higher IDs, can nest further.
        if depth == MAX_DEPTH && id >= INTERFACE {
            out.value(name, format_args!("…"));
            return out.silently(|out| self.write_value(out, name, id, depth + 1, write_field));
        }
        match id {
            BOOL => {
                let is_true = self.read_unsigned().filter(|&n| n <= 1)? == 1;
                out.value(name, format_args!("{is_true}"));
            }
            INT => match self.read_signed()? {
                negative @ ..0 => out.value(name, format_args!("{negative}")),
                n => out.value(name, format_args!("{}", numbers::format_with_nano_time(n as u64))),
            },
            UINT => {
                let n = self.read_unsigned()?;
                out.value(name, format_args!("{}", numbers::format_with_nano_time(n)));
            }
            FLOAT => {
                let n = self.read_float()?;
                out.value(name, format_args!("{n}"));
            }
            COMPLEX => {
                let real = self.read_float()?;
                let imaginary = self.read_float()?;
                out.value(name, format_args!("{real} + {imaginary}i"));
            }
            BYTES | TEXT => write_field(out, name, self.read_bytes()?, depth + 1),
            INTERFACE => {
                if self.read_bytes()?.is_empty() {
                    out.value(name, format_args!("nil"));
                    return Some(());
                }
                let id = self.read_type_id(Position::InInterface)?;
                let _len = self.read_unsigned()?;
                if !self.types.get(&id).is_some_and(|kind| matches!(**kind, Type::Struct(..))) {
                    self.skip_singleton_delta()?;
                }
                self.write_value(out, name, id, depth + 1, write_field)?;
            }
            _ => {
                let kind = Rc::clone(self.types.get(&id)?);
                self.write_defined_value(out, name, &kind, depth, write_field)?;
            }
        }
        Some(())
    }

    fn write_defined_value(
        &mut self,
        out: &mut Out,
        name: &str,
        kind: &Type,
        depth: usize,
        write_field: FieldWriter,
    ) -> Option<()> {
        match *kind {
            Type::Opaque => write_field(out, name, self.read_bytes()?, depth + 1),
            Type::Struct(..) if self.message.first() == Some(&0) => {
                self.read_unsigned()?;
                out.value(name, format_args!("{{}}"));
            }
            Type::Struct(_, ref members) => out.block(name, |out| {
                self.for_each_field(&mut |stream, field| {
                    let NameAndType { name, id } = members.get(usize::try_from(field).ok()?)?;
                    stream.write_value(out, name, *id, depth + 1, write_field)
                })
            })?,
            Type::List(id) => match self.read_unsigned()? {
                0 => out.value(name, format_args!("[]")),
                len => out.block(name, |out| {
                    (0..len).try_for_each(|_| {
                        out.item(|out| self.write_value(out, "", id, depth + 1, write_field))
                    })
                })?,
            },
            Type::Map { key_type, value_type } => match self.read_unsigned()? {
                0 => out.value(name, format_args!("{{}}")),
                len => out.block(name, |out| {
                    (0..len).try_for_each(|_| {
                        self.write_map_entry(out, key_type, value_type, depth + 1, write_field)
                    })
                })?,
            },
        }
        Some(())
    }

    /// Consumes and writes a key and its value in a map.
    fn write_map_entry(
        &mut self,
        out: &mut Out,
        key_type: i64,
        value_type: i64,
        depth: usize,
        write_field: FieldWriter,
    ) -> Option<()> {
        let name = match key_type {
            INT => self.read_signed()?.to_string(),
            UINT => self.read_unsigned()?.to_string(),
            TEXT => self.read_text()?,
            _ => {
                return out.item(|out| {
                    self.write_value(out, "key", key_type, depth, write_field)?;
                    self.write_value(out, "value", value_type, depth, write_field)
                });
            }
        };
        // An empty name would look like a list item.
        let name = if name.is_empty() { "\"\"" } else { &name };
        self.write_value(out, name, value_type, depth, write_field)
    }
}

#[cfg(test)]
mod tests;
