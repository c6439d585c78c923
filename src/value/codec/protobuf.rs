//! Protobuf's wire format: a message is a list of fields, each a number and a payload.
//!
//! Every length is bounds-checked. Groups, which neither etcd nor Kubernetes has ever written, are
//! rejected.

use super::varint;

/// The highest field number that a tag can hold.
pub const MAX_FIELD_NUMBER: u32 = (1 << 29) - 1;

// A tag is a varint with the wire type in its lowest bits, and the field number above them.
const WIRE_TYPE_BITS: u32 = 3;
const WIRE_TYPE_MASK: u64 = (1 << WIRE_TYPE_BITS) - 1;

// The wire types.
const VARINT: u64 = 0;
const FIXED64: u64 = 1;
const DELIMITED: u64 = 2;
const FIXED32: u64 = 5;

/// The content of a field, by wire type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Payload<'a> {
    /// An integer, a boolean or an enum.
    Varint(u64),
    /// Eight bytes, a double among other things.
    Fixed64(u64),
    /// Text, bytes or another message.
    Bytes(&'a [u8]),
    /// Four bytes.
    Fixed32(u32),
}

/// One field of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Field<'a> {
    /// The field number.
    pub number: u32,
    /// The content.
    pub payload: Payload<'a>,
    /// The wire bytes of the tag and the content.
    pub raw: &'a [u8],
}

/// An error in the wire format of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The message is truncated inside a field.
    #[error("the message ends inside a field")]
    CutOff,
    /// A varint of more than ten bytes, or of more than 64 bits.
    #[error("a number has more than 64 bits")]
    LongVarint,
    /// A field number that is 0 or above the maximum.
    #[error("{0} is not a valid field number")]
    Number(u64),
    /// An unsupported wire type.
    #[error("wire type {0} is not supported")]
    Kind(u8),
    /// The wire type of this field does not match its declared type.
    #[error("field {0} has the wrong wire type")]
    Type(u32),
}

/// An iterator over the fields of a message, in stored order. It ends after the first error.
#[derive(Debug, Clone)]
pub struct Fields<'a> {
    rest: &'a [u8],
}

impl<'a> Fields<'a> {
    /// Iterates over the fields of `message`.
    pub fn new(message: &'a [u8]) -> Fields<'a> {
        Fields { rest: message }
    }

    fn read_field(&mut self) -> Result<Field<'a>, WireError> {
        let start = self.rest;
        let tag = self.read_varint()?;
        let number = tag >> WIRE_TYPE_BITS;
        if number == 0 || number > MAX_FIELD_NUMBER.into() {
            return Err(WireError::Number(number));
        }
        let payload = match tag & WIRE_TYPE_MASK {
            VARINT => Payload::Varint(self.read_varint()?),
            FIXED64 => Payload::Fixed64(u64::from_le_bytes(self.read_array()?)),
            DELIMITED => {
                let len = self.read_varint()?;
                let len = usize::try_from(len).map_err(|_| WireError::CutOff)?;
                Payload::Bytes(self.take(len)?)
            }
            FIXED32 => Payload::Fixed32(u32::from_le_bytes(self.read_array()?)),
            kind => return Err(WireError::Kind(kind as u8)),
        };
        let used = start.len().saturating_sub(self.rest.len());
        Ok(Field {
            number: number as u32, // at most MAX_FIELD_NUMBER
            payload,
            raw: start.get(..used).unwrap_or_default(),
        })
    }

    fn read_varint(&mut self) -> Result<u64, WireError> {
        let is_long = self.rest.len() >= varint::LONGEST;
        varint::take(&mut self.rest).ok_or(if is_long {
            WireError::LongVarint
        } else {
            WireError::CutOff
        })
    }

    fn take(&mut self, len: usize) -> Result<&'a [u8], WireError> {
        let (taken, rest) = self.rest.split_at_checked(len).ok_or(WireError::CutOff)?;
        self.rest = rest;
        Ok(taken)
    }

    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        let (array, rest) = self.rest.split_first_chunk().ok_or(WireError::CutOff)?;
        self.rest = rest;
        Ok(*array)
    }
}

impl<'a> Iterator for Fields<'a> {
    type Item = Result<Field<'a>, WireError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let field = self.read_field();
        if field.is_err() {
            self.rest = &[];
        }
        Some(field)
    }
}

impl<'a> Field<'a> {
    /// Returns the content of a field of type int, uint, bool or enum.
    pub fn varint(&self) -> Result<u64, WireError> {
        match self.payload {
            Payload::Varint(number) => Ok(number),
            _ => Err(WireError::Type(self.number)),
        }
    }

    /// Returns the content of an int64 field, which protobuf stores as its two's complement.
    pub fn signed(&self) -> Result<i64, WireError> {
        self.varint().map(u64::cast_signed)
    }

    /// Returns the content of a field of type string, bytes or message.
    pub fn bytes(&self) -> Result<&'a [u8], WireError> {
        match self.payload {
            Payload::Bytes(bytes) => Ok(bytes),
            _ => Err(WireError::Type(self.number)),
        }
    }
}

fn put_tag(out: &mut Vec<u8>, field: u32, wire_type: u64) {
    varint::put(out, u64::from(field) << WIRE_TYPE_BITS | wire_type);
}

/// Appends a field that holds an integer.
pub fn put_number(out: &mut Vec<u8>, field: u32, value: u64) {
    put_tag(out, field, VARINT);
    varint::put(out, value);
}

/// Appends a field that holds bytes, text or a message.
pub fn put_bytes(out: &mut Vec<u8>, field: u32, bytes: &[u8]) {
    put_tag(out, field, DELIMITED);
    varint::put(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Appends a field that holds a double.
pub fn put_double(out: &mut Vec<u8>, field: u32, value: f64) {
    put_fixed64(out, field, value.to_bits());
}

/// Appends a field of eight bytes.
pub fn put_fixed64(out: &mut Vec<u8>, field: u32, bits: u64) {
    put_tag(out, field, FIXED64);
    out.extend_from_slice(&bits.to_le_bytes());
}

/// Appends a field of four bytes.
pub fn put_fixed32(out: &mut Vec<u8>, field: u32, bits: u32) {
    put_tag(out, field, FIXED32);
    out.extend_from_slice(&bits.to_le_bytes());
}
