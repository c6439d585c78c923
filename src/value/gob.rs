//! Parses Go's `encoding/gob` into a tree. The names and types of the fields precede each value.
//!
//! ```text
//! stream     messages, each with a length prefix
//! message    a negated type ID and its definition, or a type ID and a value
//! unsigned   one byte if below 128; else the negated byte count, then the bytes, big-endian
//! signed     an unsigned whose lowest bit is set if the other bits are complemented
//! struct     for each non-zero field: the field number delta and the value; then 0
//! interface  the name of the concrete type, its definitions, its ID, a length, and the value
//! ```
//!
//! A message may end after a definition inside an interface. Every item takes at least one byte,
//! and no large count is trusted for an allocation, so time and memory are linear in the value's length.

pub mod json;
pub mod node;
pub mod search;

use std::collections::BTreeMap;

use super::decoded::out::MAX_INPUT;

/// The deepest nesting. A map counts twice, because its JSON can have two levels.
pub const MAX_NESTING: usize = 64;

/// The number of fields or items for which memory is reserved before they are read.
const MAX_RESERVED: usize = 16;

/// The ID of a type. Each process numbers its types anew, so an ID is valid only in its value.
pub type TypeId = i64;

pub const BOOL: TypeId = 1;
pub const INT: TypeId = 2;
pub const UINT: TypeId = 3;
pub const FLOAT: TypeId = 4;
pub const BYTES: TypeId = 5;
pub const STRING: TypeId = 6;
pub const COMPLEX: TypeId = 7;
pub const INTERFACE: TypeId = 8;
const FIRST_USER_ID: TypeId = 64;

/// The field numbers of Go's `wireType`.
const ARRAY_TYPE: usize = 0;
const SLICE_TYPE: usize = 1;
const STRUCT_TYPE: usize = 2;
const MAP_TYPE: usize = 3;
const GOB_ENCODER_TYPE: usize = 4;
const TEXT_MARSHALER_TYPE: usize = 6;

/// A name and a type ID, which describe a field of a struct.
#[derive(Clone, Copy, Default)]
pub struct StructField<'a> {
    pub name: &'a str,
    pub id: TypeId,
}

/// A type that the value defines.
pub enum Type<'a> {
    Struct {
        name: &'a str,
        fields: Vec<StructField<'a>>,
    },
    /// A slice, or with `len` an array.
    List {
        item: TypeId,
        len: Option<usize>,
    },
    Map {
        key: TypeId,
        item: TypeId,
    },
    /// A type with its own encoding, such as `time.Time`. `marshaler` tells which of its methods
    /// wrote the bytes.
    Opaque {
        name: &'a str,
        marshaler: usize,
    },
}

/// A node of the tree.
pub enum Item<'a> {
    Bool(bool),
    Int(i64),
    Uint(u64),
    Float(f64),
    Complex(f64, f64),
    Bytes(&'a [u8]),
    String(&'a [u8]),
    Opaque(&'a [u8]),
    /// An interface without a value.
    Nil,
    /// The registered name of the concrete type, and the value.
    Interface(&'a str, Box<Item<'a>>),
    List(Vec<Item<'a>>),
    /// The type of the keys, and the entries.
    Map(TypeId, Vec<(Item<'a>, Item<'a>)>),
    /// The type, and the stored fields by ascending index.
    Struct(TypeId, Vec<(usize, Item<'a>)>),
}

impl Item<'_> {
    /// Returns true if `part`, a slice of the parsed value, lies within one string or byte slice of
    /// this item.
    pub fn has_string_around(&self, part: &[u8]) -> bool {
        let is_around = |item: &Item<'_>| item.has_string_around(part);
        match self {
            Item::Bytes(bytes) | Item::String(bytes) | Item::Opaque(bytes) => {
                let (bytes, part) = (bytes.as_ptr_range(), part.as_ptr_range());
                bytes.start <= part.start && part.end <= bytes.end
            }
            Item::Interface(_, item) => is_around(item),
            Item::List(items) => items.iter().any(is_around),
            Item::Map(_, entries) => {
                entries.iter().any(|(key, item)| is_around(key) || is_around(item))
            }
            Item::Struct(_, fields) => fields.iter().any(|(_, item)| is_around(item)),
            Item::Bool(_)
            | Item::Int(_)
            | Item::Uint(_)
            | Item::Float(_)
            | Item::Complex(..)
            | Item::Nil => false,
        }
    }
}

/// A place in the application's types: a field of a struct, the items of a list, or the keys (1)
/// or items (0) of a map. At the top level, `owner` is 0 and `index` the position in the stream.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Site {
    pub owner: TypeId,
    pub index: usize,
}

/// A parsed value.
#[derive(Default)]
pub struct Gob<'a> {
    pub types: BTreeMap<TypeId, Type<'a>>,
    /// The bytes of each type definition, in stored order.
    pub definitions: Vec<&'a [u8]>,
    /// The values of the stream, at least one.
    pub values: Vec<(TypeId, Item<'a>)>,
    /// The concrete type of each interface value.
    pub concrete_types: Vec<(Site, StructField<'a>)>,
    /// The bytes of each [`Item::Opaque`].
    pub opaque_values: Vec<(TypeId, &'a [u8])>,
}

impl<'a> Gob<'a> {
    /// Parses `value`, if all of it is gob and it has at most 4 MiB.
    pub fn parse(value: &'a [u8]) -> Option<Gob<'a>> {
        Gob::parse_within(value, usize::MAX)
    }

    /// Like [`Gob::parse`], but gives up past `max_fields` fields and items, omitted ones included.
    pub fn parse_within(value: &'a [u8], max_fields: usize) -> Option<Gob<'a>> {
        if value.len() > MAX_INPUT {
            return None;
        }
        let mut reader = GobReader::new(value, max_fields);
        loop {
            let id = reader.read_type_id(Position::TopLevel)?;
            let site = Site { owner: 0, index: reader.gob.values.len() };
            let item = reader.read_whole(id, site, 0)?;
            reader.gob.values.push((id, item));
            match (reader.message, reader.rest) {
                ([], []) => return Some(reader.gob),
                ([], _) => reader.count_fields(1)?,
                _ => return None,
            };
        }
    }

    /// Returns the fields of the type `id`, if it is a struct.
    pub fn fields(&self, id: TypeId) -> Option<&[StructField<'a>]> {
        match self.types.get(&id)? {
            Type::Struct { fields, .. } => Some(fields),
            _ => None,
        }
    }
}

/// Returns true if `value` starts with a type definition, whatever follows.
pub fn starts_with_definition(value: &[u8]) -> bool {
    let mut reader = GobReader::new(value.get(..MAX_INPUT).unwrap_or(value), 0);
    reader.read_type_id(Position::TopLevel);
    !reader.gob.types.is_empty()
}

/// Returns true if no two of `keys` are equal.
fn are_distinct<K: Ord>(mut keys: Vec<K>) -> bool {
    keys.sort_unstable();
    keys.is_sorted_by(|a, b| a < b)
}

fn have_distinct_names(fields: &[StructField<'_>]) -> bool {
    /// Up to this number, comparing all pairs is faster than sorting.
    const MAX_COMPARED: usize = 16;
    if fields.len() > MAX_COMPARED {
        return are_distinct(fields.iter().map(|field| field.name).collect());
    }
    let is_new = |at: usize| fields[..at].iter().all(|earlier| earlier.name != fields[at].name);
    (1..fields.len()).all(is_new)
}

/// The place of a type ID in the stream.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    TopLevel,
    /// Here a type definition need not end its message.
    InInterface,
}

struct GobReader<'a> {
    /// The messages after the current one.
    rest: &'a [u8],
    /// The unread part of the current message.
    message: &'a [u8],
    fields_left: usize,
    gob: Gob<'a>,
}

impl<'a> GobReader<'a> {
    fn new(value: &'a [u8], max_fields: usize) -> GobReader<'a> {
        GobReader { rest: value, message: &[], fields_left: max_fields, gob: Gob::default() }
    }

    /// Accounts for `count` fields, and returns `count`; `None` past the limit.
    fn count_fields(&mut self, count: usize) -> Option<usize> {
        self.fields_left = self.fields_left.checked_sub(count)?;
        Some(count)
    }

    fn read_unsigned(&mut self) -> Option<u64> {
        let &first = self.message.split_off_first()?;
        match first {
            ..0x80 => Some(first.into()),
            0xf8.. => {
                let digits = self.message.split_off(..usize::from(first.wrapping_neg()))?;
                Some(digits.iter().fold(0, |number, &byte| number << 8 | u64::from(byte)))
            }
            _ => None,
        }
    }

    fn read_len(&mut self) -> Option<usize> {
        self.read_unsigned()?.try_into().ok()
    }

    fn read_signed(&mut self) -> Option<i64> {
        let number = self.read_unsigned()?;
        Some((number >> 1).cast_signed() ^ -(number & 1).cast_signed())
    }

    fn read_float(&mut self) -> Option<f64> {
        Some(f64::from_bits(self.read_unsigned()?.swap_bytes()))
    }

    fn read_bytes(&mut self) -> Option<&'a [u8]> {
        let len = self.read_len()?;
        self.message.split_off(..len)
    }

    /// Consumes type definitions, and returns the type ID of the value that follows them.
    fn read_type_id(&mut self, position: Position) -> Option<TypeId> {
        loop {
            if self.message.is_empty() {
                self.message = self.rest;
                let message = self.read_bytes()?;
                self.rest = std::mem::replace(&mut self.message, message);
            }
            let start = self.message;
            let id = self.read_signed()?;
            if id >= 0 {
                return Some(id);
            }
            let id = id.checked_neg().filter(|&id| id >= FIRST_USER_ID)?;
            let kind = self.read_len()?.checked_sub(1)?;
            let definition = self.read_definition(kind)?;
            if self.read_unsigned()? != 0 || self.gob.types.insert(id, definition).is_some() {
                return None;
            }
            self.gob.definitions.push(start.get(..start.len() - self.message.len())?);
            if !self.message.is_empty() {
                let _len = self.read_unsigned().filter(|_| position == Position::InInterface)?;
            }
        }
    }

    /// Calls `each` with the index of each field of a struct. `each` consumes the field's value.
    fn for_each_field(
        &mut self,
        mut each: impl FnMut(&mut Self, usize) -> Option<()>,
    ) -> Option<()> {
        let mut next_field = 0usize;
        loop {
            match self.read_len()? {
                0 => return Some(()),
                delta => next_field = next_field.checked_add(delta)?,
            }
            each(self, next_field - 1)?;
        }
    }

    /// Consumes Go's `arrayType`, `sliceType`, `structType`, `mapType` or `gobEncoderType`.
    fn read_definition(&mut self, kind: usize) -> Option<Type<'a>> {
        let mut name = "";
        let mut fields = Vec::new();
        let (mut key, mut item, mut len) = (0, 0, 0);
        self.for_each_field(|reader, index| {
            match (kind, index) {
                (_, 0) => name = reader.read_field()?.name,
                (STRUCT_TYPE, 1) => {
                    let count = reader.read_len()?;
                    fields.reserve(count.min(MAX_RESERVED));
                    for _ in 0..count {
                        fields.push(reader.read_field()?);
                    }
                }
                (MAP_TYPE, 1) => key = reader.read_signed()?,
                (ARRAY_TYPE | SLICE_TYPE, 1) | (MAP_TYPE, 2) => item = reader.read_signed()?,
                (ARRAY_TYPE, 2) => len = reader.read_signed()?.try_into().ok()?,
                _ => return None,
            }
            Some(())
        })?;
        match kind {
            ARRAY_TYPE => Some(Type::List { item, len: Some(len) }),
            SLICE_TYPE => Some(Type::List { item, len: None }),
            STRUCT_TYPE => have_distinct_names(&fields).then_some(Type::Struct { name, fields }),
            MAP_TYPE => Some(Type::Map { key, item }),
            GOB_ENCODER_TYPE..=TEXT_MARSHALER_TYPE => Some(Type::Opaque { name, marshaler: kind }),
            _ => None,
        }
    }

    /// Consumes Go's `fieldType` or `CommonType`.
    fn read_field(&mut self) -> Option<StructField<'a>> {
        let mut field = StructField::default();
        self.for_each_field(|reader, index| {
            match index {
                0 => field.name = str::from_utf8(reader.read_bytes()?).ok()?,
                1 => field.id = reader.read_signed()?,
                _ => return None,
            }
            Some(())
        })?;
        Some(field)
    }

    /// Consumes a value at the top level or in an interface. Unless it is a struct, gob encodes it
    /// as the only field of one, after the field delta 0.
    fn read_whole(&mut self, id: TypeId, site: Site, depth: usize) -> Option<Item<'a>> {
        if self.gob.fields(id).is_none() && self.read_unsigned()? != 0 {
            return None;
        }
        self.read_item(id, site, depth)
    }

    fn read_item(&mut self, id: TypeId, site: Site, depth: usize) -> Option<Item<'a>> {
        if depth > MAX_NESTING {
            return None;
        }
        Some(match id {
            BOOL => Item::Bool(self.read_unsigned().filter(|&number| number <= 1)? == 1),
            INT => Item::Int(self.read_signed()?),
            UINT => Item::Uint(self.read_unsigned()?),
            FLOAT => Item::Float(self.read_float()?),
            COMPLEX => Item::Complex(self.read_float()?, self.read_float()?),
            BYTES => Item::Bytes(self.read_bytes()?),
            STRING => Item::String(self.read_bytes()?),
            INTERFACE => match str::from_utf8(self.read_bytes()?).ok()? {
                "" => Item::Nil,
                name => {
                    let id = self.read_type_id(Position::InInterface)?;
                    let _len = self.read_unsigned()?;
                    self.gob.concrete_types.push((site, StructField { name, id }));
                    Item::Interface(name, Box::new(self.read_whole(id, site, depth + 1)?))
                }
            },
            _ => self.read_defined(id, depth)?,
        })
    }

    /// Consumes a value of the defined type `owner`.
    fn read_defined(&mut self, owner: TypeId, depth: usize) -> Option<Item<'a>> {
        let site = |index| Site { owner, index };
        Some(match *self.gob.types.get(&owner)? {
            Type::Opaque { .. } => {
                let bytes = self.read_bytes()?;
                self.gob.opaque_values.push((owner, bytes));
                Item::Opaque(bytes)
            }
            Type::Struct { ref fields, .. } => {
                let count = self.count_fields(fields.len())?;
                let mut stored = Vec::with_capacity(count.min(MAX_RESERVED));
                self.for_each_field(|reader, index| {
                    let id = reader.gob.fields(owner)?.get(index)?.id;
                    stored.push((index, reader.read_item(id, site(index), depth + 1)?));
                    Some(())
                })?;
                Item::Struct(owner, stored)
            }
            Type::List { item, len } => {
                let count = self.read_len().filter(|&count| len.is_none_or(|len| len == count))?;
                let mut items = Vec::with_capacity(count.min(MAX_RESERVED));
                for _ in 0..self.count_fields(count)? {
                    items.push(self.read_item(item, site(0), depth + 1)?);
                }
                Item::List(items)
            }
            Type::Map { key, item } => {
                let count = self.read_len()?;
                let entries = (0..self.count_fields(count)?).map(|_| {
                    let key = self.read_item(key, site(1), depth + 2)?;
                    Some((key, self.read_item(item, site(0), depth + 2)?))
                });
                Item::Map(key, entries.collect::<Option<_>>()?)
            }
        })
    }
}
