//! Redaction: copies a database and overwrites its secret values, keeping keys and lengths.
//!
//! The copy is written from scratch, so it has none of the deleted data in the source's free pages.

pub mod values;

use std::borrow::Cow;
use std::cell::{Cell, LazyCell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::bolt::nesting::Descent;
use crate::bolt::writer::{Shape, write_whole};
use crate::bolt::{BucketEdit, Edit, Edits, Element, Error, Snapshot, Source};
use crate::datadir::key_files::read_keys_for;
use crate::etcd::buckets::{KEY_BUCKET, USERS_BUCKET};
use crate::etcd::cluster::discovery::Discovery;
use crate::etcd::is_etcd;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::{KeyValue, Record};
use crate::etcd::program::Etcd;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::Phase;
use crate::host::text::quote::Quotable;
use crate::k8s::encryption::{DecryptError, EncryptionKeys};
use crate::k8s::object::MAGIC;
use crate::open::{self, Access, Opened, WalMode};
use crate::ops::direct::operand::Operand;
use crate::ops::direct::path::find_exact;
use crate::ops::job::{InitialContent, Job};
use crate::store::commit::destination::Destination;
use crate::store::database::doubt::DatabaseDoubt;
use crate::store::proof::accept_all;
use crate::value::name::{self, Parent};
use values::{Redacted, RedactionContext, Remaining};

/// The parameters of a redaction. The secrets of etcd and Kubernetes are always redacted.
#[derive(Debug, Clone)]
pub struct RedactRequest {
    /// The database, as given.
    pub database: PathBuf,
    /// The new file, as given.
    pub output: PathBuf,
    /// More values to redact: buckets, `BUCKET/KEY` paths, or prefixes of etcd keys.
    pub paths: Vec<String>,
    /// Redact all values.
    pub all: bool,
    /// The files with the keys that decrypt Kubernetes objects.
    pub key_files: Vec<PathBuf>,
    /// The WAL and lock options.
    pub options: open::Options,
}

/// The result of a redaction.
#[derive(Debug)]
pub struct RedactionReport {
    /// The database file.
    pub database: PathBuf,
    /// The new file.
    pub output: PathBuf,
    /// Number of replaced values.
    pub replaced: u64,
    /// The values that were overwritten entirely.
    pub undecoded: Undecoded,
    /// The sensitive Kubernetes objects that are still readable in the copy.
    pub remaining: Remaining,
    /// The reason why the copy cannot be trusted.
    pub doubt: Option<DatabaseDoubt>,
}

impl RedactRequest {
    /// Writes a redacted copy of the database.
    ///
    /// # Errors
    /// The database is damaged, a path matches nothing, there is nothing to redact, or the copy
    /// cannot be written. No file is created then.
    pub fn run(&self) -> Result<RedactionReport> {
        let keys = read_keys_for(&self.database, &self.key_files)?;
        let path = open::find(&self.database, &self.options.wal)?;
        let file = self.output.clone();
        let destination = Destination::Output { file, backup: None }.resolve(&path, None)?;
        let opened = open::open(&path, Access::Copy, WalMode::Replay, &self.options)?;
        let job = Job::start_despite_journal(
            &path,
            opened.locked(Etcd::of(&opened.snapshot)),
            destination,
        )?;
        job.guard_unread_pages()?;
        let stored_paths = self.stored_paths(&opened)?;
        let redaction = self.redaction(job.base(), keys, stored_paths);
        write_copy(&redaction, &job)?;
        Ok(RedactionReport {
            database: path,
            output: job.target().to_owned(),
            replaced: redaction.replaced.get(),
            undecoded: redaction.undecoded.take(),
            remaining: redaction.remaining.take(),
            doubt: opened.doubts.of_copy(opened.exactness().may_lack_writes()),
        })
    }

    /// Returns each path as a mount names it. A path that may be a prefix of etcd keys stays as it
    /// is.
    fn stored_paths(&self, opened: &Opened) -> Result<Vec<String>> {
        if self.paths.is_empty() {
            return Ok(Vec::new());
        }
        let store = opened.store_for_paths(Etcd::of(&opened.snapshot))?;
        let resolve = |typed: &String| {
            if typed.starts_with('/') && is_etcd(&opened.snapshot) {
                return Ok(typed.clone());
            }
            let entry = find_exact(&store, Operand::new(&store, typed.as_ref()).encoded_path()?)?;
            Ok(entry.map_or_else(|| typed.clone(), |entry| entry.path))
        };
        self.paths.iter().map(resolve).collect()
    }

    fn redaction(
        &self,
        base: &Snapshot,
        keys: Arc<EncryptionKeys>,
        stored_paths: Vec<String>,
    ) -> Redaction<'_> {
        let mut api = Discovery::default();
        if let Ok(index) = Index::latest(base) {
            index.iter(base).for_each(|kv| api.add(kv.key, kv.value));
        }
        Redaction {
            is_etcd: is_etcd(base),
            context: RedactionContext { keys, api },
            undecoded: RefCell::default(),
            remaining: RefCell::default(),
            redacts_all: self.all,
            paths: &self.paths,
            stored_paths,
            has_matched: self.paths.iter().map(|_| Cell::default()).collect(),
            replaced: Cell::new(0),
        }
    }
}

/// Writes the redacted content of the job's database to its output.
fn write_copy(redaction: &Redaction<'_>, job: &Job) -> Result<()> {
    let base = job.base();
    let shape = Shape { page_size: base.metas().page_size, txid: base.meta().txid, fill: 100 };
    let mut tick = job.progress.each(Phase::Copying, 0);
    let content =
        redaction.redact_content(Descent::new(base.root()), Place::root(&redaction.stored_paths));
    // Only the finished copy shows whether each path has matched.
    let mut verdict = Ok(());
    let written = job.write(InitialContent::Empty, &accept_all, |disk| {
        let meta = write_whole(disk, shape, content, &mut tick)?;
        verdict = redaction.verify(&job.path, job.target());
        match &verdict {
            Ok(()) => Ok((meta, ())),
            Err(refusal) => Err(Error::other(refusal.what()).into()),
        }
    });
    verdict.and(written.map(drop))
}

/// Values that could not be decoded, and were therefore overwritten entirely.
#[derive(Debug, Default)]
pub struct Undecoded {
    /// The number of values, by reason.
    pub values: BTreeMap<String, u64>,
    /// The hint on decrypting them.
    pub advice: Option<Note>,
}

/// The position of a bucket or key, relative to the paths that the user gave. Its size does not
/// depend on its depth.
struct Place<'a> {
    /// Number of names from the root.
    depth: u64,
    /// The name, if this is a bucket of the root.
    top_level: Option<&'a [u8]>,
    /// The given paths that lead to this place, through it, or to a bucket around it.
    paths: Vec<PathMatch<'a>>,
}

/// A path that the user gave, matched down to a [`Place`].
struct PathMatch<'a> {
    /// The index in [`Redaction::paths`].
    index: usize,
    /// The names below the place; `None` if the path ends there or above.
    rest: Option<&'a str>,
}

impl<'a> Place<'a> {
    fn root(paths: &'a [String]) -> Place<'a> {
        let paths =
            paths.iter().enumerate().map(|(index, path)| PathMatch { index, rest: Some(path) });
        Place { depth: 0, top_level: None, paths: paths.collect() }
    }

    /// Returns the place of `key` in this bucket.
    fn child(&self, key: &'a [u8]) -> Place<'a> {
        let is_root = self.depth == 0;
        let name = LazyCell::new(|| name::encode(key, Parent::root_if(is_root)));
        let mut paths = Vec::new();
        for &PathMatch { index, rest } in &self.paths {
            let Some(rest) = rest else {
                paths.push(PathMatch { index, rest: None });
                continue;
            };
            let (first, below) = match rest.split_once('/') {
                Some((first, below)) => (first, Some(below)),
                None => (rest, None),
            };
            if first.as_bytes() == &name[..] {
                paths.push(PathMatch { index, rest: below });
            }
        }
        Place { depth: self.depth + 1, top_level: is_root.then_some(key), paths }
    }

    /// Returns the indexes of the given paths that name this place, or a bucket around it.
    fn matched_paths(&self) -> impl Iterator<Item = usize> {
        self.paths.iter().filter(|path| path.rest.is_none()).map(|path| path.index)
    }
}

/// The rules and counters of one redaction.
struct Redaction<'p> {
    is_etcd: bool,
    context: RedactionContext,
    undecoded: RefCell<Undecoded>,
    remaining: RefCell<Remaining>,
    redacts_all: bool,
    paths: &'p [String],
    /// Each of `paths` as a mount names it, at the same index.
    stored_paths: Vec<String>,
    /// One flag for each of `paths`, at the same index: true once that path has matched.
    has_matched: Vec<Cell<bool>>,
    /// Number of replaced values.
    replaced: Cell<u64>,
}

impl Redaction<'_> {
    /// Returns the edits that rebuild the content of the bucket `at`, which is at `place`.
    fn redact_content<'a>(&'a self, at: Descent<'a>, place: Place<'a>) -> Edits<'a> {
        Box::new(at.bucket.iter().map(move |element| {
            let element = element?;
            let edit = if element.is_bucket() {
                let child = at.enter(&element)?;
                Edit::Bucket(BucketEdit {
                    source: Source::New,
                    sequence: Some(child.bucket.sequence()),
                    edits: self.redact_content(child, place.child(element.key)),
                })
            } else {
                Edit::Put(self.redact_value(&element, &place))
            };
            Ok((Cow::Borrowed(element.key), edit))
        }))
    }

    /// Returns the value that the copy gets for `element` of the bucket at `place`.
    fn redact_value<'a>(&self, element: &Element<'a>, place: &Place<'a>) -> Cow<'a, [u8]> {
        let value = match place.top_level {
            Some(bucket) if self.is_etcd && bucket == KEY_BUCKET => self.redact_record(element),
            Some(USERS_BUCKET) if self.is_etcd => Some(values::redact_user(element.value)),
            // etcd could not start without its other buckets.
            _ if self.is_etcd && self.redacts_all => self.redact_stray(element),
            _ => {
                let mut is_selected = self.redacts_all;
                for index in place.child(element.key).matched_paths() {
                    self.has_matched[index].set(true);
                    is_selected = true;
                }
                if is_selected {
                    Some(values::filler(element.value))
                } else {
                    self.redact_stray(element)
                }
            }
        };
        match value {
            Some(value) if value != element.value => {
                self.replaced.update(|n| n + 1);
                Cow::Owned(value)
            }
            _ => Cow::Borrowed(element.value),
        }
    }

    /// Redacts an MVCC record or an etcd user outside of its bucket, such as in the `lost+found` of
    /// a salvaged database. Returns `None` for any other value.
    fn redact_stray(&self, element: &Element<'_>) -> Option<Vec<u8>> {
        if Record::read(element).is_ok() {
            return self.redact_record(element);
        }
        values::is_user(element.key, element.value).then(|| values::redact_user(element.value))
    }

    /// Returns the redacted form of an MVCC record; `None` if it has no secret.
    fn redact_record(&self, element: &Element<'_>) -> Option<Vec<u8>> {
        let Ok(Record { kv, .. }) = Record::read(element) else {
            // The key is unknown, so the value may be a secret.
            return Some(values::filler(element.value));
        };
        let is_selected = self.mark_matching_paths(&String::from_utf8_lossy(kv.key));
        if !is_selected && !values::is_sensitive(kv.key, kv.value) {
            self.remaining.borrow_mut().add(kv.key, kv.value);
            return None;
        }
        let value = match self.context.redact(kv.key, kv.value) {
            Redacted::Object(value) => value,
            Redacted::Bytes(value) => {
                if kv.value.starts_with(MAGIC) {
                    self.count_undecoded(&"of a kind that boltfs does not know, or damaged", None);
                }
                value
            }
            Redacted::Undecryptable(value, e) => {
                let advice = match e {
                    DecryptError::Plugin(_) => None,
                    _ => e.advice(),
                };
                self.count_undecoded(&e, advice);
                value
            }
        };
        let kv = KeyValue { value: &value, ..kv };
        Some(kv.to_bytes())
    }

    /// Marks each given path that is a prefix of the etcd key `key` as matched. Returns true if
    /// there is one, or if all values are redacted.
    fn mark_matching_paths(&self, key: &str) -> bool {
        let mut is_selected = self.redacts_all;
        for (path, has_matched) in self.paths.iter().zip(&self.has_matched) {
            let prefix = path.strip_prefix(".etcd").filter(|rest| rest.starts_with('/'));
            if key.starts_with(prefix.unwrap_or(path).trim_end_matches('/')) {
                has_matched.set(true);
                is_selected = true;
            }
        }
        is_selected
    }

    /// Counts a value that could not be decoded.
    fn count_undecoded(&self, why: &impl Display, advice: Option<Note>) {
        let mut undecoded = self.undecoded.borrow_mut();
        *undecoded.values.entry(why.to_string()).or_default() += 1;
        if advice.is_some() {
            undecoded.advice = advice;
        }
    }

    /// Checks that every path has matched, and that at least one value was replaced.
    fn verify(&self, source: &Path, output: &Path) -> Result<()> {
        let database = source.maybe_quote();
        let mut paths = self.paths.iter().zip(&self.has_matched);
        if let Some((path, _)) = paths.find(|(_, has_matched)| !has_matched.get()) {
            return Err(Failure::new(
                format!("{database} has no {}; nothing was written", path.maybe_quote()),
                "name a bucket, BUCKET/KEY, or a prefix of etcd keys",
            ));
        }
        if self.replaced.get() == 0 {
            let redact = CommandLine::on("redact", source).path(output);
            let what = "has no Kubernetes Secrets and no etcd users; nothing was written";
            return Err(Failure::of(format!("{database} {what}")).with_all([
                Note::hint("name what is secret").run(redact.clone().placeholder("PATH")),
                Note::hint("or replace all values").run(redact.flag("--all")),
            ]));
        }
        Ok(())
    }
}
