//! A value that is shown as JSON encodes to its own bytes. Any edit of that JSON is encoded or
//! refused, and never stored as text.
//!
//! The input is an edit (offset, length, replacement) and then the value.

use std::sync::Arc;

use boltfs::value::editable::{
    Address, Catalog, Lookup, Neighbors, SaveOutcome, Search, TemplateQuery, Values, fields, save,
    shown,
};
use boltfs::value::text::is_text;

use super::input::Input;

/// A database with one value, which is in the bucket of the saved file if `neighbors` has it.
struct Database<'a> {
    value: &'a [u8],
    catalog: Catalog<()>,
    neighbors: Arc<Neighbors>,
}

impl Search for Database<'_> {
    fn neighbors(&self) -> Arc<Neighbors> {
        Arc::clone(&self.neighbors)
    }

    fn nearest(&self) -> Option<Vec<u8>> {
        None
    }

    fn lookup(&self, query: TemplateQuery<'_>) -> Lookup<Vec<u8>> {
        let address = Address { bucket: None, key: b"copy" };
        self.catalog.lookup(address, query, |()| Some(self.value.to_vec()))
    }
}

pub fn run(input: &[u8]) {
    verify(input);
}

/// Runs one case. Returns true if the value is shown as JSON in some form, and so was verified.
pub fn verify(input: &[u8]) -> bool {
    [Values::Json, Values::All].map(|values| run_in_form(input, values)).contains(&true)
}

fn run_in_form(input: &[u8], values: Values) -> bool {
    let shown = |value: &[u8]| shown(value, values);
    let mut input = Input::new(input);
    let offset = input.u16();
    let removed = input.byte();
    let len = input.byte();
    let inserted = input.take(len.into());
    let value = input.rest();
    let _ = fields(value);
    let Some(text) = shown(value) else {
        return false;
    };
    let mut catalog = Catalog::new(values);
    catalog.add(Address { bucket: None, key: b"key" }, value, ());
    let neighbors = Neighbors::read(values, std::iter::repeat_n(value, offset % 3));
    let database = Database { value, catalog, neighbors: Arc::new(neighbors) };
    let saved = |content: &[u8], previous: Option<&[u8]>| {
        save(content, previous.as_slice(), values, &database)
    };
    assert_eq!(saved(&text, Some(value)), SaveOutcome::Encoded(value.to_vec()));
    assert_eq!(saved(&text, None), SaveOutcome::Encoded(value.to_vec()));

    let (start, rest) = text.split_at(offset % text.len());
    let end = rest.get(removed.into()..).unwrap_or_default();
    let edited = [start, inserted, end].concat();
    saved(&edited, None);
    match saved(&edited, Some(value)) {
        SaveOutcome::Encoded(bytes) => {
            if let Some(again) = shown(&bytes) {
                assert_eq!(saved(&again, Some(&bytes)), SaveOutcome::Encoded(bytes));
            }
        }
        SaveOutcome::Refused(why) | SaveOutcome::Guessed { doubt: why, .. } => {
            assert!(!why.is_empty())
        }
        SaveOutcome::Other | SaveOutcome::LeftAsText => {
            assert!(!is_text(&edited) || shown(&edited).is_some())
        }
        SaveOutcome::EncodedAlike(_) | SaveOutcome::LikeOtherBucket(_) => {
            panic!("the key has a template of its own")
        }
    }
    true
}
