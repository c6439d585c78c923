//! A stored value as the input of a filter, and the meaning of the filter's output for it.

use std::borrow::Cow;
use std::iter;

use jaq_json::read::{parse_single, parse_single_num};
use jaq_json::{Map, Num, Val};
use jaq_std::ValT as _;

use super::arithmetic::{is_inexact, whole};
use super::error::{FilterError, type_of};
use super::loss::{LostMember, lost_member};
use super::program::{Place, Program};
use super::splice::splice;
use super::write::{Layout, write_output};
use crate::value::editable;
use crate::value::editable::part::MAX_TEXT;
use crate::value::object::builder::{Builder, Scalar};
use crate::value::text::is_text;
use crate::value::{int, json};

/// The relation between the value that a filter gets and the stored bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// The bytes are a JSON object or array.
    Json,
    /// The bytes are the text of a string.
    Text,
    /// The bytes are gob, protobuf, MessagePack or another format that `--values all` shows.
    Binary,
    /// The bytes are a number of `--int`.
    Number,
    /// The bytes are an object of the application, which has rendered it as JSON.
    Object,
    /// The format is not known.
    Unknown,
}

impl Encoding {
    /// Returns true if the commit has to encode the new content of such a value.
    pub fn is_encoded(self) -> bool {
        !matches!(self, Encoding::Json | Encoding::Text)
    }
}

/// A value as a filter gets it.
pub struct Record<'a> {
    /// The input of the filter.
    pub value: Val,
    /// The way in which `value` is stored.
    pub encoding: Encoding,
    /// The stored bytes, or the JSON of an [`Encoding::Object`].
    source: Cow<'a, [u8]>,
}

/// The change that a filter makes to a record.
#[derive(Debug)]
pub struct Update {
    /// The new text or JSON.
    pub content: Vec<u8>,
    /// The first member that the record loses against rule 3.
    pub lost_member: Option<LostMember>,
}

impl<'a> Record<'a> {
    /// Decodes `stored` as `cat --values all` does, but every integer is a number. With `int`, so is a
    /// value that `--int` shows in decimal.
    pub fn decode(stored: &'a [u8], int: bool) -> Record<'a> {
        let record = |value, encoding| Record { value, encoding, source: Cow::Borrowed(stored) };
        // A lone surrogate fails here, and such JSON is text.
        let parse = || Some(record(parse_single(stored).ok()?, Encoding::Json));
        if let Some(number) = int::read(stored).filter(|_| int) {
            return record(Val::Num(Num::from_integral(number)), Encoding::Number);
        }
        if json::inspect(stored).is_some()
            && let Some(record) = parse()
        {
            return record;
        }
        if let Some(value) = editable::build(stored, &mut ValBuilder { text_len: 0 }) {
            return record(value, Encoding::Binary);
        }
        // JSON with other white space can also be a protobuf message, which `cat` prefers.
        if json::is_json(stored)
            && let Some(record) = parse()
        {
            return record;
        }
        if is_text(stored) {
            return record(Val::utf8_str(stored.to_vec()), Encoding::Text);
        }
        Record::of_bytes(stored)
    }

    /// Returns the record of a value that cannot be decoded.
    pub fn of_bytes(stored: &'a [u8]) -> Record<'a> {
        let value = Val::byte_str(stored.to_vec());
        Record { value, encoding: Encoding::Unknown, source: Cow::Borrowed(stored) }
    }

    /// Returns the record of an object that the application has `rendered`, if that is JSON.
    pub fn of_object(rendered: Vec<u8>) -> Option<Record<'a>> {
        let value = json::is_json(&rendered).then(|| parse_single(&rendered).ok())??;
        Some(Record { value, encoding: Encoding::Object, source: Cow::Owned(rendered) })
    }

    /// Returns true if `condition` selects this record. It must give a boolean, null or nothing.
    pub fn is_selected(&self, condition: &Program, place: &dyn Place) -> Result<bool, FilterError> {
        let hint = "combine the results with any or all, as in any(.items[]; .n > 1)";
        let output = condition.run_once(self.value.clone(), place, hint);
        let other = match output.map_err(|error| self.explain(error, condition))? {
            Some(Val::Bool(answer)) => return Ok(answer),
            None | Some(Val::Null) => return Ok(false),
            Some(other) => other,
        };
        let hint = match other {
            Val::Obj(_) => {
                "give only the condition, without select; to compare, write == and not ="
            }
            _ => "compare the result, as in .a != null or .a == \"text\"",
        };
        let what = format!("the condition gives {}, not true or false", type_of(&other));
        Err(FilterError::new(what).with_hint(hint))
    }

    /// Appends the outputs of `filter`, also those before an error.
    pub fn print(
        &self,
        filter: &Program,
        place: &dyn Place,
        layout: Layout,
        out: &mut Vec<u8>,
    ) -> Result<(), FilterError> {
        let mut print = |output| write_output(out, &output, layout);
        let printed = filter.run(self.value.clone(), place, &mut iter::empty(), &mut print);
        printed.map_err(|error| self.explain(error, filter))
    }

    /// Returns the change that `filter` makes, if it makes one.
    pub fn update(
        &self,
        filter: &Program,
        place: &dyn Place,
    ) -> Result<Option<Update>, FilterError> {
        const ASSIGN: &str = "assign to the part, as in .status = \"paid\" or .items[].n = 2";
        let old = &self.value;
        let hint = "join assignments with |, as in .a = 1 | .items[].n = 2";
        let output = filter.run_once(old.clone(), place, hint);
        let Some(new) =
            output.map_err(|error| self.explain(error, filter))?.filter(|new| new != old)
        else {
            return Ok(None);
        };
        self.verify_decoded()?;
        if type_of(old) != type_of(&new) {
            let what = format!("the filter would replace {} by {}", type_of(old), type_of(&new));
            let mut error = FilterError::new(what);
            if matches!((old, &new), (Val::TStr(_), Val::Num(_) | Val::Bool(_))) {
                error = error.with_hint(format!("write: ({}) | tostring", filter.code()));
            }
            return Err(self.explain(error, filter).or_hint(ASSIGN));
        }
        let content = match self.encoding {
            Encoding::Text => {
                let text = new.as_bytes().filter(|text| str::from_utf8(text).is_ok());
                text.ok_or_else(|| FilterError::new("the new string is not UTF-8"))?.to_vec()
            }
            Encoding::Json | Encoding::Object => splice(&self.source, old, &new)?,
            Encoding::Number => splice(old.to_string().as_bytes(), old, &new)?,
            // In this text a long integer is a string, as the encoder expects of an unchanged one.
            Encoding::Binary | Encoding::Unknown => {
                let text = editable::compact(&self.source);
                let too_long = || FilterError::new("the value is too large to be changed");
                splice(text.ok_or_else(too_long)?.as_bytes(), old, &new)?
            }
        };
        Ok(Some(Update { content, lost_member: lost_member(old, &new, filter) }))
    }

    /// Refuses an edit of a value whose content no filter has seen.
    pub fn verify_decoded(&self) -> Result<(), FilterError> {
        if self.encoding != Encoding::Unknown {
            return Ok(());
        }
        let error =
            FilterError::new("a filter cannot change or delete a value that is not decoded");
        Err(error.with_hint("to skip such values, start the filter with: objects |"))
    }

    /// Adds the likely cause to an `error` of `filter`, if this value has no members.
    fn explain(&self, error: FilterError, filter: &Program) -> FilterError {
        let kind = match &self.value {
            Val::Obj(_) => return error,
            Val::BStr(_) => "compressed, or in a binary format that filters cannot decode",
            Val::TStr(text) if text.is_empty() => "empty",
            Val::TStr(text) if matches!(text.trim_ascii_start(), [b'{' | b'[', ..]) => {
                "text that is not valid JSON"
            }
            Val::TStr(_) => "text",
            other => type_of(other),
        };
        let mut error =
            error.or_hint(&format!("to skip such values, write: objects | {}", filter.code()));
        error.details.push(format!("the value is {kind}"));
        error
    }
}

/// Builds the value of a filter from a binary value.
struct ValBuilder {
    /// The length of all strings and names so far.
    text_len: usize,
}

impl ValBuilder {
    /// Returns `None` past the limit: gob stores a name once, but each struct has it.
    fn string(&mut self, text: &str) -> Option<Val> {
        self.text_len += text.len();
        (self.text_len <= MAX_TEXT).then(|| Val::utf8_str(text.to_owned()))
    }
}

impl Builder for ValBuilder {
    type Value = Val;

    fn scalar(&mut self, scalar: Scalar<'_>) -> Option<Val> {
        let parse = |digits: &str| parse_single_num(digits.as_bytes()).map(Val::Num);
        match scalar {
            Scalar::Null => Some(Val::Null),
            Scalar::Bool(value) => Some(value.into()),
            Scalar::Integer(number) => Some(Val::Num(Num::from_integral(number))),
            // A stored float is exact, unlike a computed one of that size.
            Scalar::Float(number) if is_inexact(&number.into()) => parse(&format!("{number:?}")),
            Scalar::Float(number) => Some(whole(number.into())),
            Scalar::Number(digits) => parse(digits),
            Scalar::Text(text) => self.string(text),
        }
    }

    fn list<T>(
        &mut self,
        items: impl ExactSizeIterator<Item = T>,
        mut build: impl FnMut(&mut Self, T) -> Option<Val>,
    ) -> Option<Val> {
        let mut values = Vec::with_capacity(items.len());
        for item in items {
            values.push(build(self, item)?);
        }
        Some(Val::Arr(values.into()))
    }

    fn object<'n, T>(
        &mut self,
        members: impl ExactSizeIterator<Item = (&'n str, T)>,
        mut build: impl FnMut(&mut Self, T) -> Option<Val>,
    ) -> Option<Val> {
        let mut object = Map::with_capacity_and_hasher(members.len(), Default::default());
        for (name, member) in members {
            object.insert(self.string(name)?, build(self, member)?);
        }
        Some(Val::obj(object))
    }
}
