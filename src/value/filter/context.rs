//! The state of one run of a filter.

use std::cell::RefCell;

use jaq_core::data::HasLut;
use jaq_core::{DataT, Exn, Lut};
use jaq_json::{Error, Val};
use jaq_std::input::{HasInputs, Inputs};

use super::compare::Operands;
use super::error::FilterError;
use super::key_forms::KeyForms;
use super::names::Name;

/// The types with which jaq runs a filter.
pub struct Kind;

impl DataT for Kind {
    type V<'a> = Val;
    type Data<'a> = &'a Context<'a>;
}

/// The data that the native functions have in one run.
pub struct Context<'a> {
    pub lut: &'a Lut<Kind>,
    pub names: &'a [Name],
    pub comparisons: &'a [Operands],
    pub inputs: Inputs<'a, Val>,
    /// Returns the path of the record that is being read.
    pub path: &'a dyn Fn() -> String,
    /// The forms of a binary key, if the filter may take it for text.
    pub key_forms: Option<KeyForms>,
    /// The last error of [`Context::raise`]. The filter may have caught it.
    pub raised: RefCell<Option<FilterError>>,
}

impl Context<'_> {
    /// Returns `error` for jaq, whose errors cannot carry a hint.
    pub fn raise(&self, error: FilterError) -> Error {
        let raised = Error::str(&error.what);
        self.raised.replace(Some(error));
        raised
    }

    /// Returns `value`, or if it is the binary key, the form of it that the running test gets.
    pub fn in_key_form(&self, value: Val) -> Val {
        match &self.key_forms {
            Some(forms) => forms.convert(value),
            None => value,
        }
    }

    /// Converts an exception that has ended the run.
    pub fn failure(&self, exception: Exn<'_, Val>) -> FilterError {
        let what = match exception.get_err().map(Error::into_val) {
            Ok(Val::TStr(text)) => String::from_utf8_lossy(&text).into_owned(),
            Ok(other) => other.to_string(),
            // jaq's own handler would end the process, with the status 0.
            Err(_) => "the filter has called halt".to_owned(),
        };
        let raised = self.raised.take().filter(|raised| raised.what == what);
        raised.unwrap_or_else(|| FilterError::new(what))
    }
}

impl<'a> HasLut<'a, Kind> for &'a Context<'a> {
    fn lut(&self) -> &'a Lut<Kind> {
        self.lut
    }
}

impl<'a> HasInputs<'a, Val> for &'a Context<'a> {
    fn inputs(&self) -> Inputs<'a, Val> {
        self.inputs
    }
}
