//! The part of rule 1 that keeps a condition from taking the hex of a binary `$key` for its meaning.
//!
//! For the binary key `20250901` with an ID after it, `$key | startswith("2025")` is false only because
//! `$key` is hex. So is `startswith("3230")`, because of the `0x`. A condition that reads the key
//! therefore runs again with its other forms, and fails if the answers differ.

use std::cell::{Cell, RefCell};

use jaq_core::ValT as _;
use jaq_json::{Num, Val};

use super::error::FilterError;
use crate::value::codec::hex;
use crate::value::{int, time_name};

const FOR_TEXT: &str = "if the filter tests text in the key, add --names text";
const FOR_DIGITS: &str =
    "if the filter tests hex digits, write ($key | ltrimstr(\"0x\")) in place of $key";
const FOR_DATE: &str = "to test the date of the key, add --names times";
const FOR_ID: &str = "to test the ID of the key, add --int";

/// The forms of a binary key during one run of a filter.
pub struct KeyForms {
    bytes: Vec<u8>,
    /// The value of `$key`.
    shown: Val,
    /// The form that the running condition gets, if one is running.
    current: RefCell<Option<Val>>,
    /// The running condition has read the key.
    is_read: Cell<bool>,
}

impl KeyForms {
    pub fn new(bytes: Vec<u8>, shown: Val) -> KeyForms {
        KeyForms { bytes, shown, current: RefCell::default(), is_read: Cell::default() }
    }

    /// Returns the form of the running condition if `value` is the key, and otherwise `value`.
    pub fn convert(&self, value: Val) -> Val {
        match &*self.current.borrow() {
            Some(form) if value == self.shown => {
                self.is_read.set(true);
                form.clone()
            }
            _ => value,
        }
    }

    /// Returns true while a condition runs. Its answer covers all conditions within it.
    pub fn is_in_condition(&self) -> bool {
        self.current.borrow().is_some()
    }

    /// Returns the outputs of `condition`. `raise` converts the error of this rule.
    pub fn run_condition<E>(
        &self,
        condition: impl Fn() -> Result<Vec<Val>, E>,
        raise: impl FnOnce(FilterError) -> E,
    ) -> Result<Vec<Val>, E> {
        let run_with = |form| {
            self.current.replace(Some(form));
            let outputs = condition();
            self.current.replace(None);
            outputs
        };
        self.is_read.set(false);
        let outputs = run_with(self.shown.clone())?;
        if !self.is_read.get() {
            return Ok(outputs);
        }
        let answer = |outputs: &[Val]| outputs.iter().any(Val::as_bool);
        let differs = |form| run_with(form).is_ok_and(|other| answer(&other) != answer(&outputs));
        let Some(hint) = self.hint_if(differs) else {
            return Ok(outputs);
        };
        let what = "the key is binary, and the result depends on the form in which $key has it";
        Err(raise(FilterError::new(what).with_hint(hint)))
    }

    /// Returns the hint for the first other form of the key with which the answer `differs`.
    fn hint_if(&self, differs: impl Fn(Val) -> bool) -> Option<String> {
        let bytes = &self.bytes;
        if differs(Val::utf8_str(bytes.clone())) || differs(hex::encode(bytes).into()) {
            // The answers do not show which of the two the user means, but a hash has no text.
            let starts_with_text = bytes.iter().take(2).all(u8::is_ascii_graphic);
            let hints =
                if starts_with_text { [FOR_TEXT, FOR_DIGITS] } else { [FOR_DIGITS, FOR_TEXT] };
            return Some(hints.join("; "));
        }
        if time_name::date(bytes).is_some_and(|date| differs(date.into())) {
            return Some(FOR_DATE.to_owned());
        }
        let id = Val::Num(Num::from_integral(int::read(bytes)?));
        differs(id).then(|| FOR_ID.to_owned())
    }
}
