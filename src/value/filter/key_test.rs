//! The part of rule 1 that keeps a test from taking the hex of a binary `$key` for its text.
//!
//! For the binary key `20250901` with an ID after it, `$key | startswith("2025")` is false only because
//! `$key` is hex. So is `startswith("3230")`, because of the `0x`. A test that reads the key therefore runs
//! again with its other forms, and fails if the answers differ. `--names text` chooses the text instead.

use std::cell::{Cell, RefCell};

use jaq_core::ValT as _;
use jaq_json::Val;

use super::error::FilterError;
use crate::value::codec::hex;

/// A key that `$key` shows in hex.
pub struct BinaryKey {
    /// The bytes of the key.
    pub bytes: Vec<u8>,
    /// The command has `--names text`.
    pub is_named_as_text: bool,
}

/// The forms of a binary key during one run of a filter.
pub struct KeyForms {
    key: BinaryKey,
    /// The value of `$key`.
    shown: Val,
    /// The form that the running test gets, if a test is running.
    current: RefCell<Option<Val>>,
    /// The running test has read the key.
    is_read: Cell<bool>,
}

impl KeyForms {
    pub fn new(key: BinaryKey, shown: Val) -> KeyForms {
        KeyForms { key, shown, current: RefCell::default(), is_read: Cell::default() }
    }

    /// Returns the form of the running test if `value` is the key, and otherwise `value`.
    pub fn convert(&self, value: Val) -> Val {
        match &*self.current.borrow() {
            Some(form) if value == self.shown => {
                self.is_read.set(true);
                form.clone()
            }
            _ => value,
        }
    }

    /// Returns true while a test runs. Its answer covers all tests within it.
    pub fn is_testing(&self) -> bool {
        self.current.borrow().is_some()
    }

    /// Returns the outputs of `test`. `raise` converts the error of this rule.
    pub fn run_test<E>(
        &self,
        test: impl Fn() -> Result<Vec<Val>, E>,
        raise: impl FnOnce(FilterError) -> E,
    ) -> Result<Vec<Val>, E> {
        let run_with = |form| {
            self.current.replace(Some(form));
            let outputs = test();
            self.current.replace(None);
            outputs
        };
        self.is_read.set(false);
        let outputs = run_with(self.shown.clone())?;
        if !self.is_read.get() {
            return Ok(outputs);
        }
        let text = Val::utf8_str(self.key.bytes.clone());
        if self.key.is_named_as_text {
            return run_with(text);
        }
        let answer = |outputs: &[Val]| outputs.iter().any(Val::as_bool);
        let differs = |form| run_with(form).is_ok_and(|other| answer(&other) != answer(&outputs));
        if differs(text) || differs(Val::utf8_str(hex::encode(&self.key.bytes))) {
            let what = "the key is binary, and the result depends on the form in which $key has it";
            let hint = "to test its text, add --names text; to test its hex digits, write \
                        ($key | ltrimstr(\"0x\")) in place of $key";
            return Err(raise(FilterError::new(what).with_hint(hint)));
        }
        Ok(outputs)
    }
}
