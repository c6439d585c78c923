//! Prints the results of a filter, for `boltfs query`.

use std::cell::RefCell;
use std::ffi::OsString;
use std::io::{self, Write};
use std::iter;
use std::ops::ControlFlow::{self, Break, Continue};

use super::source::{Event, Source, describe_unknown, failure_of};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging;
use crate::host::terminal::printer::say;
use crate::host::terminal::stdout::printed;
use crate::host::text::quote::Quotable;
use crate::ops::direct::etcd_key::{self, Takes};
use crate::ops::direct::finder::Finder;
use crate::ops::direct::path::{PathEntry, root};
use crate::ops::direct::value::EncryptedValues;
use crate::ops::direct::walk::FoundKey;
use crate::store::Store;
use crate::value::filter::{
    FilterError, Inputs, Layout, Place, Program, Val, unknown_names, write_output,
};

/// The length of the output from which a single run of a filter prints it, in bytes.
const PRINTED_BYTES: usize = 64 << 10;

/// The filters and the options of one query.
pub struct Query<'a> {
    /// The filter whose results are printed.
    pub filter: &'a Program,
    /// `--where`.
    pub condition: Option<&'a Program>,
    /// The way in which `filter` gets the records.
    pub inputs: Inputs,
    /// The layout of each result.
    pub layout: Layout,
}

/// The reason why a query ends early.
enum Stop {
    Failed(Failure),
    CannotWrite(io::Error),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Stop {
        Stop::Failed(failure)
    }
}

impl Query<'_> {
    /// Prints the results for the records at and below `paths`, or for all records. Returns false if
    /// damage has hidden some.
    ///
    /// # Errors
    /// A path does not exist, or a filter fails. With `-s` and `-n` also at damage, because a sum over
    /// some of the records would be wrong.
    pub fn print(&self, store: &Store, paths: &[OsString], out: &mut dyn Write) -> Result<bool> {
        let entries = find_operands(store, paths)?;
        let source = Source { store, vfs: &store.vfs(), condition: self.condition };
        let mut is_complete = true;
        let end = match self.inputs {
            Inputs::Each | Inputs::Tested => {
                self.print_each(&source, entries, out, &mut is_complete)
            }
            Inputs::Slurped | Inputs::OnDemand => self.print_once(&source, entries, out),
        };
        printed(out.flush())?;
        let encrypted = match end {
            Continue(encrypted) => encrypted,
            Break(Stop::Failed(failure)) => return Err(failure),
            Break(Stop::CannotWrite(e)) => return printed(Err(e)).map(|()| is_complete),
        };
        if let Some(warning) = encrypted.warning("not decoded") {
            logging::warn(warning);
        }
        let programs: Vec<_> = self.condition.into_iter().chain([self.filter]).collect();
        for name in unknown_names(&programs) {
            logging::warn(describe_unknown(&name));
        }
        Ok(is_complete)
    }

    fn print_each(
        &self,
        source: &Source<'_>,
        entries: Vec<PathEntry>,
        out: &mut dyn Write,
        is_complete: &mut bool,
    ) -> ControlFlow<Stop, EncryptedValues> {
        source.for_each_selected(
            source.walk(entries),
            |record, place, text| record.print(self.filter, place, self.layout, text),
            |event| {
                let written = match event {
                    Event::Selected { text, .. } => out.write_all(text),
                    Event::Unreadable(failure) => {
                        *is_complete = false;
                        out.flush().map(|()| say(&failure))
                    }
                };
                written.map_or_else(|e| Break(Stop::CannotWrite(e)), Continue)
            },
        )
    }

    /// Runs the filter once, on this thread.
    fn print_once(
        &self,
        source: &Source<'_>,
        entries: Vec<PathEntry>,
        out: &mut dyn Write,
    ) -> ControlFlow<Stop, EncryptedValues> {
        let mut encrypted = EncryptedValues::default();
        // The filter does not see this as an error, which it could catch, but as the end of its input.
        let stop = RefCell::new(None);
        let last_read = LastRead::default();
        let mut items = source.walk(entries);
        let mut next_value = || -> Result<Option<Val>> {
            for item in items.by_ref() {
                let item = item?;
                let record =
                    source.select(&item).map_err(|error| source.failure_at(&item, error))?;
                source.count_encrypted(&item, &mut encrypted);
                if let Some(value) = record.map(|record| record.value) {
                    last_read.0.replace(Some(item.key));
                    return Ok(Some(value));
                }
            }
            Ok(None)
        };
        let mut values = iter::from_fn(|| {
            next_value().unwrap_or_else(|failure| {
                stop.replace(Some(Stop::Failed(failure)));
                None
            })
        })
        .fuse();
        let input =
            if self.inputs == Inputs::Slurped { values.by_ref().collect() } else { Val::Null };

        let mut text = Vec::new();
        let mut print = |text: &mut Vec<u8>| {
            source.verify_not_lost()?;
            out.write_all(text).map_err(Stop::CannotWrite)?;
            text.clear();
            Ok::<(), Stop>(())
        };
        let outcome = self.filter.run(input, &last_read, &mut values, &mut |output| {
            if stop.borrow().is_none() {
                write_output(&mut text, &output, self.layout)?;
                if text.len() >= PRINTED_BYTES {
                    stop.replace(print(&mut text).err());
                }
            }
            if stop.borrow().is_none() { Ok(()) } else { Err(FilterError::new("stopped")) }
        });
        let is_printed = print(&mut text);
        if let Some(stop) = stop.take().or(is_printed.err()) {
            return Break(stop);
        }
        match (outcome, &*last_read.0.borrow()) {
            (Ok(()), _) => Continue(encrypted),
            (Err(error), Some(key)) if self.inputs == Inputs::OnDemand => {
                let subject = format!("after reading {}", key.path().maybe_quote());
                Break(failure_of(&subject, error).into())
            }
            (Err(error), _) => Break(failure_of("the filter has failed", error).into()),
        }
    }
}

/// The last record that a single run of a filter has read.
#[derive(Default)]
struct LastRead(RefCell<Option<FoundKey>>);

impl Place for LastRead {
    fn path(&self) -> String {
        self.0.borrow().as_ref().map_or_else(|| "the input".to_owned(), FoundKey::path)
    }

    fn key(&self) -> Val {
        // Such a filter has no `$key`.
        Val::Null
    }
}

/// Returns the entries that `paths` select, or else the root.
fn find_operands(store: &Store, paths: &[OsString]) -> Result<Vec<PathEntry>> {
    if paths.is_empty() {
        return Ok(vec![root(store)?]);
    }
    let mut entries = Vec::new();
    for typed in paths {
        // An etcd key that is also a prefix is read together with the keys below it.
        let key = etcd_key::operand(store, typed, Takes::Keys).path;
        let prefix = etcd_key::operand(store, typed, Takes::KeysAndPrefixes).path;
        entries.extend(Finder::new(store, &key).all()?);
        if prefix != key {
            entries.extend(Finder::new(store, &prefix).all()?);
        }
    }
    Ok(entries)
}
