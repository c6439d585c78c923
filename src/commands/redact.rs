//! `boltfs redact DB OUT`: creates a copy without secrets that can be shared.

use std::borrow::Cow;
use std::cell::{Cell, LazyCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::PathBuf;

use clap::Args;
use os_display::Quotable;

use super::exit::SUCCESS;
use crate::bolt::writer::{Shape, write_whole};
use crate::bolt::{
    self, Bucket, BucketEdit, CommitError, Damage, Edit, Edits, Element, Error, Source,
};
use crate::commands::args::{KeyFileArgs, LockArgs, WalArgs};
use crate::datadir::key_files::read_keys;
use crate::etcd::buckets::KEY_BUCKET;
use crate::etcd::cluster::discovery::Discovery;
use crate::etcd::cluster::redact::{self, Redacted, RedactionContext};
use crate::etcd::is_etcd;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::{KeyValue, Record};
use crate::host::failure::{Failure, Result};
use crate::host::process::signals;
use crate::host::terminal::logging::say;
use crate::host::terminal::progress::{Phase, Progress};
use crate::k8s::encryption::DecryptError;
use crate::k8s::object::MAGIC;
use crate::k8s::resources::ROOTS;
use crate::open::{self, Access, WalMode};
use crate::store::commit::destination::{NewFileOption, resolve_new};
use crate::store::commit::output_lock;
use crate::store::copy::{self, snapshot_hash};
use crate::store::database;
use crate::store::proof::{Proved, any};
use crate::store::recovery::warn_of_edits;
use crate::view::{name, plural};

/// The bucket where etcd has its users.
const USERS: &[u8] = b"authUsers";

/// Create a copy without secrets, to share with others
///
/// The copy has the same buckets, keys, revisions and value lengths. Every byte of a secret value
/// is replaced by `x`, in every revision, and deleted data is left out. In an etcd database, the
/// secrets are the passwords of etcd's users, Kubernetes Secrets, and everything that
/// kube-apiserver has encrypted. Redacted objects keep their names, and kube-apiserver can still
/// read them.
///
/// With --encryption-config, encrypted objects are decrypted and redacted, so the recipient needs
/// no key. Without it, only their names remain.
///
/// Key names are not redacted: review them before you send the file. Exit status: 0 done; 1 refused
/// or failed, and no file was created.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs redact db to-send.db")]
pub struct RedactArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    database: PathBuf,

    /// The new file (must not exist)
    #[arg(value_name = "OUT")]
    output: PathBuf,

    /// Also redact these values: a bucket, BUCKET/KEY, or a prefix of etcd keys such as
    /// /registry/configmaps/shop
    #[arg(value_name = "PATH")]
    paths: Vec<String>,

    /// Redact all values (numbers become ones); kube-apiserver cannot start from such a copy
    #[arg(long, conflicts_with = "paths")]
    all: bool,

    #[command(flatten)]
    encryption: KeyFileArgs,

    #[command(flatten)]
    wal: WalArgs,

    #[command(flatten)]
    lock: LockArgs,
}

impl RedactArgs {
    /// Creates the copy, and prints how many values were replaced.
    ///
    /// # Errors
    /// The database cannot be read, a path matches nothing, there is nothing to redact, or the copy
    /// cannot be written.
    pub fn run(self) -> Result<u8> {
        signals::survive_limits();
        let keys = read_keys(&self.encryption.key_files)?;
        let path = database::find(&self.database, false)?;
        let target = resolve_new(&self.output, NewFileOption::Output, &path, None)?;
        let options = self.wal.opening(&self.lock);
        let opened = open::open(&path, Access::Copy, WalMode::Replay, &options)?;
        let (file, base) = (opened.file, opened.snapshot);
        warn_of_edits(&path);
        let _claim = output_lock::claim(&target)?;
        let shown = path.maybe_quote();
        let index = Index::latest(&base).ok();
        let api = index.map(|index| Discovery::read(&base, &index, ROOTS[0].as_bytes()));
        let known = RedactionContext {
            keys,
            api: api.unwrap_or_default(),
        };
        let redaction = Redaction {
            is_etcd: is_etcd(&base),
            known,
            left: RefCell::default(),
            all: self.all,
            paths: &self.paths,
            found: self.paths.iter().map(|_| Cell::new(false)).collect(),
            replaced: Cell::new(0),
        };
        let progress = Progress::shown(&path);
        let failed = |e: CommitError| {
            Failure::new(
                format!("cannot create {}: {e}", target.maybe_quote()),
                format!("See whether {shown} is damaged: boltfs check {shown}"),
            )
        };
        let (new, copy) = copy::start_empty(&target).map_err(failed)?;
        let shape = Shape {
            page_size: base.metas().page_size,
            txid: base.meta().txid,
            fill: 100,
        };
        let each = progress.each(Phase::Copying, 0);
        let content = redaction.content(base.root(), Place::root(&self.paths));
        let disk = Proved::empty(&copy, &any, &progress);
        let meta = write_whole(&disk, shape, content, &mut || each());
        let meta = disk
            .judge(meta.map_err(CommitError::from))
            .map_err(failed)?;
        redaction.verify(&shown.to_string())?;
        if base.map().has_lost_since(0) {
            return Err(failed(Error::lost().into()));
        }
        let hash = snapshot_hash::of(&base, &progress);
        copy::finish((new, &copy), file.file(), &meta, hash, false, &progress).map_err(failed)?;
        redaction.say_left();
        say(&format!(
            "{} is a copy of {shown} where {} replaced. Key names are unchanged: review them \
             before you send it",
            target.maybe_quote(),
            plural::subject(redaction.replaced.get(), "value"),
        ));
        Ok(SUCCESS)
    }
}

/// Values that could not be decoded, and were therefore overwritten entirely.
#[derive(Default)]
struct Left {
    /// The number of values, by reason.
    values: BTreeMap<String, u64>,
    /// Advice for the user.
    advice: BTreeSet<String>,
}

/// The position of a bucket or key, relative to the paths that the user gave. Its size does not
/// depend on its depth.
struct Place<'a> {
    /// Number of names from the root.
    depth: u64,
    /// The name, if this is a bucket of the root.
    top_level: Option<&'a [u8]>,
    /// The index of each given path that leads through here, and its remaining names; `None` if it
    /// ends here or above.
    paths: Vec<(usize, Option<&'a str>)>,
}

impl<'a> Place<'a> {
    fn root(given: &'a [String]) -> Place<'a> {
        let paths = given.iter().map(|path| Some(path.trim_end_matches('/')));
        Place {
            depth: 0,
            top_level: None,
            paths: paths.enumerate().collect(),
        }
    }

    /// Returns the place of `key` in this bucket.
    fn below(&self, key: &'a [u8]) -> Place<'a> {
        let is_root = self.depth == 0;
        let name = LazyCell::new(|| name::encode(key, is_root));
        let follow = |&(index, rest): &(usize, Option<&'a str>)| {
            let Some(rest) = rest else {
                return Some((index, None));
            };
            let mut names = rest.splitn(2, '/');
            (names.next()?.as_bytes() == &name[..]).then(|| (index, names.next()))
        };
        Place {
            depth: self.depth + 1,
            top_level: is_root.then_some(key),
            paths: self.paths.iter().filter_map(follow).collect(),
        }
    }

    /// Returns the indexes of the given paths that name this place, or a bucket around it.
    fn named(&self) -> impl Iterator<Item = usize> {
        let ended = self.paths.iter().filter(|(_, rest)| rest.is_none());
        ended.map(|&(index, _)| index)
    }
}

/// The rules and counters of one redaction.
struct Redaction<'p> {
    is_etcd: bool,
    known: RedactionContext,
    left: RefCell<Left>,
    all: bool,
    paths: &'p [String],
    /// For each path, true once it has matched.
    found: Vec<Cell<bool>>,
    /// Number of replaced values.
    replaced: Cell<u64>,
}

impl Redaction<'_> {
    /// Returns the edits that rebuild the content of `bucket`, which is at `place`.
    fn content<'a>(&'a self, bucket: Bucket<'a>, place: Place<'a>) -> Edits<'a> {
        Box::new(bucket.iter().map(move |element| {
            let element = element?;
            let edit = match element.is_bucket() {
                true => self.bucket(bucket, &element, &place)?,
                false => Edit::Put(self.value(&element, &place)),
            };
            Ok((Cow::Borrowed(element.key), edit))
        }))
    }

    fn bucket<'a>(
        &'a self,
        bucket: Bucket<'a>,
        element: &Element<'a>,
        place: &Place<'a>,
    ) -> bolt::Result<Edit<'a>> {
        let below = bucket.sub_bucket(element)?;
        // Each level has a page of its own, apart from inline buckets, which cannot form a cycle.
        let root = below.at().root;
        if root != 0 && place.depth > bucket.snapshot().meta().hwm {
            return Err(Error::page(root, Damage::BucketCycle));
        }
        Ok(Edit::Bucket(BucketEdit {
            source: Source::New,
            sequence: Some(below.sequence()),
            edits: self.content(below, place.below(element.key)),
        }))
    }

    /// Returns the value that the copy gets for `element` of the bucket at `place`.
    fn value<'a>(&self, element: &Element<'a>, place: &Place<'a>) -> Cow<'a, [u8]> {
        let value = match place.top_level {
            Some(bucket) if self.is_etcd && bucket == KEY_BUCKET => self.record(element),
            Some(USERS) if self.is_etcd => Some(redact::user(element.value)),
            // etcd could not start without its other buckets.
            _ if self.is_etcd && self.all => None,
            _ => {
                let mut is_named = self.all;
                for index in place.below(element.key).named() {
                    self.found[index].set(true);
                    is_named = true;
                }
                is_named.then(|| redact::all(element.value))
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

    /// Returns the redacted form of an MVCC record; `None` if it has no secret.
    fn record(&self, element: &Element<'_>) -> Option<Vec<u8>> {
        let Ok(Record { kv, .. }) = Record::read(element) else {
            // The key is unknown, so the value may be a secret.
            return Some(redact::all(element.value));
        };
        let wanted = self.is_named(&String::from_utf8_lossy(kv.key));
        let value = match self.known.redact(kv.key, kv.value, wanted)? {
            Redacted::Object(value) => value,
            Redacted::Bytes(value) => {
                if kv.value.starts_with(MAGIC) {
                    self.leave(&"of a kind that boltfs does not know, or damaged", None);
                }
                value
            }
            Redacted::Undecryptable(value, closed) => {
                let has_key = !matches!(closed, DecryptError::Plugin(_));
                self.leave(&closed, closed.advice().filter(|_| has_key));
                value
            }
        };
        let kv = KeyValue {
            value: &value,
            ..kv
        };
        Some(kv.to_bytes())
    }

    /// Returns true if the etcd key `key` begins with one of the given paths.
    fn is_named(&self, key: &str) -> bool {
        let mut is_named = self.all;
        for (given, found) in self.paths.iter().zip(&self.found) {
            if key.starts_with(given.trim_end_matches('/')) {
                found.set(true);
                is_named = true;
            }
        }
        is_named
    }

    /// Counts a value that could not be decoded.
    fn leave(&self, why: &impl Display, advice: Option<String>) {
        let mut left = self.left.borrow_mut();
        *left.values.entry(why.to_string()).or_default() += 1;
        left.advice.extend(advice);
    }

    /// Reports the values that could not be decoded.
    fn say_left(&self) {
        let Left { values, advice } = &*self.left.borrow();
        for (why, count) in values {
            let values = plural::subject(*count, "value");
            say(&format!(
                "{values} {why}: nothing but the name is left there"
            ));
        }
        advice.iter().for_each(say);
    }

    /// Checks that every path has matched, and that at least one value was replaced.
    fn verify(&self, database: &str) -> Result<()> {
        let mut paths = self.paths.iter().zip(&self.found);
        if let Some((path, _)) = paths.find(|(_, found)| !found.get()) {
            return Err(Failure::new(
                format!("{database} has no {}", path.maybe_quote()),
                "Nothing was written. Name a bucket, BUCKET/KEY, or a prefix of etcd keys.",
            ));
        }
        if self.replaced.get() == 0 {
            return Err(Failure::new(
                format!("{database} has no Kubernetes Secrets and no etcd users"),
                "Nothing was written. Name what is secret: boltfs redact DB OUT PATH; or replace \
                 all values: --all",
            ));
        }
        Ok(())
    }
}
