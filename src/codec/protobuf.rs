//! Protobuf's wire format: a message is a list of fields, each a number and a payload.
//!
//! Every length is checked against what is there. Groups, which neither etcd nor Kubernetes has
//! ever written, are refused.

use std::fmt;

use crate::codec::varint;

/// A field's content as the wire carries it.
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
    /// Its number.
    pub number: u32,
    /// Its content.
    pub payload: Payload<'a>,
    /// Tag and content as they stand in the message.
    pub raw: &'a [u8],
}

/// What is wrong with a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WireError {
    /// It ends inside a field.
    CutOff,
    /// A number of more than ten bytes, or of more than 64 bits.
    LongVarint,
    /// A field number of 0, or one above the highest that there is.
    Number(u64),
    /// A kind of payload that is not in use.
    Kind(u8),
    /// The field has another kind of payload than its type.
    Type(u32),
}

impl fmt::Display for WireError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WireError::CutOff => f.write_str("the message ends inside a field"),
            WireError::LongVarint => f.write_str("a number has more than 64 bits"),
            WireError::Number(number) => write!(f, "{number} is no field number"),
            WireError::Kind(kind) => write!(f, "wire type {kind} is not in use"),
            WireError::Type(number) => write!(f, "field {number} has another type's wire type"),
        }
    }
}

impl std::error::Error for WireError {}

/// The fields of a message, in the order stored. After an error there are no more.
#[derive(Debug, Clone)]
pub struct Fields<'a> {
    rest: &'a [u8],
}

impl<'a> Fields<'a> {
    /// The fields of `message`.
    pub fn new(message: &'a [u8]) -> Fields<'a> {
        Fields { rest: message }
    }

    fn read(&mut self) -> Result<Field<'a>, WireError> {
        const HIGHEST: u64 = (1 << 29) - 1;
        let start = self.rest;
        let tag = self.varint()?;
        let number = tag >> 3;
        if number == 0 || number > HIGHEST {
            return Err(WireError::Number(number));
        }
        let payload = match tag & 7 {
            0 => Payload::Varint(self.varint()?),
            1 => Payload::Fixed64(u64::from_le_bytes(self.array()?)),
            2 => {
                let len = self.varint()?;
                let len = usize::try_from(len).map_err(|_| WireError::CutOff)?;
                Payload::Bytes(self.take(len)?)
            }
            5 => Payload::Fixed32(u32::from_le_bytes(self.array()?)),
            kind => return Err(WireError::Kind(kind as u8)),
        };
        let used = start.len().saturating_sub(self.rest.len());
        Ok(Field {
            number: number as u32, // at most HIGHEST
            payload,
            raw: start.get(..used).unwrap_or_default(),
        })
    }

    fn varint(&mut self) -> Result<u64, WireError> {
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

    fn array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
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
        let field = self.read();
        if field.is_err() {
            self.rest = &[];
        }
        Some(field)
    }
}

impl<'a> Field<'a> {
    /// The content of a field of type int, uint, bool or enum.
    ///
    /// # Errors
    /// [`WireError::Type`]
    pub fn number(&self) -> Result<u64, WireError> {
        match self.payload {
            Payload::Varint(number) => Ok(number),
            _ => Err(WireError::Type(self.number)),
        }
    }

    /// The content of a field of type int64, which protobuf stores as its two's complement.
    ///
    /// # Errors
    /// [`WireError::Type`]
    pub fn signed(&self) -> Result<i64, WireError> {
        self.number().map(u64::cast_signed)
    }

    /// The content of a field of type string, bytes or message.
    ///
    /// # Errors
    /// [`WireError::Type`]
    pub fn bytes(&self) -> Result<&'a [u8], WireError> {
        match self.payload {
            Payload::Bytes(bytes) => Ok(bytes),
            _ => Err(WireError::Type(self.number)),
        }
    }
}

/// Appends a field that holds an integer.
pub fn put_number(out: &mut Vec<u8>, field: u32, value: u64) {
    varint::put(out, u64::from(field) << 3);
    varint::put(out, value);
}

/// Appends a field that holds bytes, text or a message.
pub fn put_bytes(out: &mut Vec<u8>, field: u32, bytes: &[u8]) {
    varint::put(out, u64::from(field) << 3 | 2);
    varint::put(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Appends a field that holds a double.
pub fn put_double(out: &mut Vec<u8>, field: u32, value: f64) {
    varint::put(out, u64::from(field) << 3 | 1);
    out.extend_from_slice(&value.to_bits().to_le_bytes());
}
