//! The records that a command runs its filters on.

use std::borrow::Cow;
use std::collections::HashSet;
use std::ops::ControlFlow::{self, Break, Continue};

use crate::bolt::text::is_text;
use crate::fs::overlay::{Form, Values, ViewOptions};
use crate::fs::program::ObjectFormat;
use crate::fs::vfs::{self, Vfs};
use crate::host::failure::{Failure, Result};
use crate::host::pipeline::{Batch, with_pipeline};
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::Phase;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::line;
use crate::ops::direct::exact::ExactPath;
use crate::ops::direct::path::PathEntry;
use crate::ops::direct::value::{EncryptedValues, undecryptable};
use crate::ops::direct::vfs_failure;
use crate::ops::direct::walk::{FoundKey, KeyWalk, Unreadable};
use crate::store::Store;
use crate::value::codec::hex;
use crate::value::dump::path::decode_name;
use crate::value::filter::{
    FilterError, Num, Place, Program, Record, UnknownName, Val, member_path,
};
use crate::value::name::{Parent, TextKeys};
use crate::value::time_name;

/// The bytes that a record counts for in the pipeline, beyond its own. Running a filter takes as long
/// as parsing so many.
const RECORD_WEIGHT: usize = 128;

/// Sets the options with which a database is opened for filters.
pub fn prepare(view: &mut ViewOptions) {
    view.values = Values::All;
    view.objects = ObjectFormat::Json;
    view.stored_sizes = true;
    view.is_from_filter = true;
}

/// Converts the `error` of a filter. `subject` is the record or the filter that it concerns.
pub fn failure_of(subject: &str, error: FilterError) -> Failure {
    let details = error.details.iter().map(|detail| Note::detail(line(detail)));
    Failure::of(format!("{subject}: {}", line(&error.what)))
        .quoting_data("a filter has failed")
        .with_all(details)
        .with_all(error.hint.map(|hint| Note::hint(line(&hint))))
}

/// Returns the sentence for a name that no record had.
pub fn describe_unknown(UnknownName { name, path, similar }: &UnknownName) -> String {
    let (member, path) = (member_path(name), path.maybe_quote());
    let text = match similar {
        Some(similar) => {
            format!(
                "no record has the member {member}; {path} has {} instead",
                member_path(similar)
            )
        }
        None => format!(
            "no record has the member {member} ({path} is the first without it); if that is \
             expected, write {member}?"
        ),
    };
    line(&text).into_owned()
}

/// A key and its stored value.
pub struct Item<'a> {
    pub key: FoundKey,
    pub stored: Cow<'a, [u8]>,
}

/// A key as the place of its record.
pub struct KeyPlace<'a> {
    pub store: &'a Store,
    pub key: &'a FoundKey,
}

impl KeyPlace<'_> {
    /// Returns the bytes of the key in its bucket, or the whole key of the application.
    pub fn bytes(&self) -> Option<Vec<u8>> {
        if self.key.dir().is_in_key_tree() {
            return match ExactPath::parse(self.store, self.key.path().as_ref()) {
                Ok(ExactPath::EtcdKey { key, .. }) => Some(key),
                _ => None,
            };
        }
        let number = self.store.vfs().options().view.names.key_of_number(&self.key.name);
        let parent = Parent::root_if(self.key.dir().is_root());
        number
            .map(Vec::from)
            .or_else(|| decode_name(str::from_utf8(&self.key.name).ok()?, parent).ok())
    }
}

impl Place for KeyPlace<'_> {
    fn path(&self) -> String {
        self.key.path()
    }

    fn key(&self) -> Val {
        let key = self.bytes().unwrap_or_else(|| self.key.name.clone());
        let names = self.store.vfs().options().view.names;
        if names.has_times()
            && let Some(date) = time_name::date(&key)
        {
            return date.into();
        }
        if let Some(number) = names.number_of_key(&key) {
            return Val::Num(Num::from_integral(number));
        }
        if is_text(&key) || names.text == TextKeys::Text {
            Val::utf8_str(key)
        } else {
            Val::utf8_str(format!("0x{}", hex::encode(&key)))
        }
    }

    fn binary_key(&self) -> Option<Vec<u8>> {
        let bytes = self.bytes().filter(|key| !is_text(key))?;
        let is_hex = |shown: &[u8]| shown.starts_with(b"0x") && shown != bytes;
        matches!(self.key(), Val::TStr(shown) if is_hex(&shown)).then_some(bytes)
    }
}

/// The records of a command.
pub struct Source<'a> {
    pub store: &'a Store,
    pub vfs: &'a Vfs,
    /// `--where`.
    pub condition: Option<&'a Program>,
}

impl<'a> Source<'a> {
    /// Returns the keys at and below `entries`, each once.
    pub fn walk(&self, mut entries: Vec<PathEntry>) -> impl Iterator<Item = Result<Item<'a>>> {
        if entries.len() > 1 {
            drop_overlaps(&mut entries);
        }
        let store = self.store;
        KeyWalk::new(self.vfs, entries).map(move |found| match found {
            Ok((key, stored)) => Ok(Item { key, stored }),
            Err(Unreadable { path, error }) => Err(vfs_failure(store, &path, &error)),
        })
    }

    /// Returns the place of `key`.
    pub fn place<'k>(&'k self, key: &'k FoundKey) -> KeyPlace<'k> {
        KeyPlace { store: self.store, key }
    }

    /// Returns the record of `item`, if the condition selects it.
    pub fn select<'i>(&self, item: &'i Item<'_>) -> Result<Option<Record<'i>>, FilterError> {
        let record = self.decode(item);
        match self.condition {
            Some(condition) if !record.is_selected(condition, &self.place(&item.key))? => Ok(None),
            _ => Ok(Some(record)),
        }
    }

    fn decode<'i>(&self, item: &'i Item<'_>) -> Record<'i> {
        let stored = &*item.stored;
        let form = self.vfs.options().view.form(item.key.dir());
        if let Form::Json(_, Some(objects)) = form {
            if objects.program.is_ciphertext(stored) {
                return Record::of_bytes(stored);
            }
            let rendered = objects.program.render_object(stored, objects.format);
            if let Some(record) = rendered.and_then(Record::of_object) {
                return record;
            }
        }
        Record::decode(stored, matches!(form, Form::Int(_)))
    }

    /// Converts the `error` of a filter at `item`.
    pub fn failure_at(&self, item: &Item<'_>, error: FilterError) -> Failure {
        let path = item.key.path();
        // The advice to skip the value would leave out the very records that the user means.
        match undecryptable(self.vfs, &item.stored) {
            Some(why) => {
                Failure::of(format!("{} is {why}", path.maybe_quote())).with_all(why.advice)
            }
            None => failure_of(&path.maybe_quote().to_string(), error),
        }
    }

    /// Counts `item` if it is ciphertext.
    pub fn count_encrypted(&self, item: &Item<'_>, encrypted: &mut EncryptedValues) {
        if undecryptable(self.vfs, &item.stored).is_some() {
            encrypted.meet(self.vfs, &item.key.path(), &item.stored);
        }
    }

    /// Verifies that the values so far were read from an intact file.
    pub fn verify_not_lost(&self) -> Result<()> {
        if self.vfs.has_lost_bytes() {
            return Err(vfs_failure(self.store, "the records", &vfs::Error::Lost));
        }
        Ok(())
    }

    /// Calls `apply` with each selected record of `items` on all cores, and `consume` with the results
    /// in order. `apply` may append text for `consume`. Ends at the first error of a filter.
    ///
    /// Returns the values that were ciphertext, and that no filter has failed for.
    pub fn for_each_selected<R: Send, B: From<Failure>>(
        &self,
        items: impl Iterator<Item = Result<Item<'a>>>,
        apply: impl Fn(&Record<'_>, &dyn Place, &mut Vec<u8>) -> Result<R, FilterError> + Sync,
        mut consume: impl FnMut(Event<'_, R>) -> ControlFlow<B>,
    ) -> ControlFlow<B, EncryptedValues> {
        let render = |item: &Item<'a>, text: &mut Vec<u8>| {
            let Some(record) = self.select(item)? else {
                return Ok(None);
            };
            apply(&record, &self.place(&item.key), text).map(Some)
        };
        let mut encrypted = EncryptedValues::default();
        let tick = self.store.progress.each_entry(Phase::Searching);
        let mut pass_on =
            |batch: &Batch<Item<'a>, Result<Option<R>, FilterError>>,
             consume: &mut dyn FnMut(Event<'_, R>) -> ControlFlow<B>| {
                if let Err(failure) = self.verify_not_lost() {
                    return Break(failure.into());
                }
                for (item, outcome, text) in batch.rendered() {
                    tick();
                    match outcome {
                        Ok(None) => {}
                        Ok(Some(result)) => {
                            consume(Event::Selected { key: &item.key, result, text })?
                        }
                        Err(error) => return Break(self.failure_at(item, error.clone()).into()),
                    }
                    self.count_encrypted(item, &mut encrypted);
                }
                Continue(())
            };
        with_pipeline(&render, |pipeline| {
            for item in items {
                match item {
                    Ok(item) => {
                        let bytes = item.key.name.len() + item.stored.len() + RECORD_WEIGHT;
                        pipeline.push(item, bytes, &mut |batch| pass_on(batch, &mut consume))?;
                    }
                    Err(failure) => {
                        pipeline.flush(&mut |batch| pass_on(batch, &mut consume))?;
                        consume(Event::Unreadable(failure))?;
                    }
                }
            }
            pipeline.flush(&mut |batch| pass_on(batch, &mut consume))
        })?;
        // No batch may have followed the last entries that were read.
        self.verify_not_lost()
            .map_or_else(|failure| Break(failure.into()), |()| Continue(encrypted))
    }
}

/// A step of [`Source::for_each_selected`].
pub enum Event<'a, R> {
    /// A record was selected, and the filter has given this result and this text.
    Selected { key: &'a FoundKey, result: &'a R, text: &'a [u8] },
    /// A key or a part of a bucket cannot be read.
    Unreadable(Failure),
}

/// Removes the entries that are named twice, or that lie in a bucket among `entries`.
fn drop_overlaps(entries: &mut Vec<PathEntry>) {
    let buckets = entries.iter().filter(|entry| entry.is_bucket());
    let buckets: HashSet<String> = buckets.map(|entry| entry.path.clone()).collect();
    let mut seen = HashSet::new();
    entries.retain(|entry| {
        let path = entry.path.as_str();
        let mut ancestors = path.match_indices('/').map(|(end, _)| &path[..end]);
        // The root does not list the application's key tree.
        let is_below_root = !path.is_empty() && !entry.attr.ino.is_in_key_tree();
        let is_covered = (is_below_root && buckets.contains(""))
            || ancestors.any(|ancestor| buckets.contains(ancestor));
        !is_covered && seen.insert(entry.attr.ino)
    });
}
