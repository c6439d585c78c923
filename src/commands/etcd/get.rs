//! `boltfs etcd get DB [KEY…]`: prints etcd's keys and values, with Kubernetes objects as YAML.

use std::ffi::OsString;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use clap::Args;
use jiff::Timestamp;
use os_display::Quotable;

use super::database_args::{DatabaseArgs, index, open_at, open_with_history};
use super::not_found::{below, missing, no_namespace};
use crate::bolt::Snapshot;
use crate::commands::args::KeyFileArgs;
use crate::datadir::history::HistoryRange;
use crate::datadir::key_files::read_keys;
use crate::etcd::cluster::manifests::{ManifestScope, Manifests, OmissionReason};
use crate::etcd::cluster::selector::{ResourceSelector, joined};
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::KeyValue;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::host::terminal::stdout::printed;
use crate::k8s::columns;
use crate::k8s::display::{Form, Shown, write};
use crate::k8s::format::json;
use crate::k8s::object::{self, ENCRYPTED, MAGIC};
use crate::k8s::schema::Schema;
use crate::view::plural;
use crate::view::text::{self, is_text};
use crate::view::visible::{self, line};

/// The output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum Output {
    /// Kubernetes objects as YAML
    #[default]
    Yaml,
    /// Kubernetes objects as JSON
    Json,
    /// One value, byte for byte
    Raw,
    /// Keys only
    Keys,
    /// Kubernetes objects as a table, like kubectl get
    Table,
}

impl Output {
    fn form(self) -> Form {
        match self {
            Output::Json => Form::Json,
            Output::Yaml | Output::Raw | Output::Keys | Output::Table => Form::Yaml,
        }
    }
}

/// Print etcd's keys, Kubernetes objects as YAML
///
/// A KEY that does not exist selects all keys below it, like a directory. Objects can also be named
/// as in kubectl: pods, deploy/web, nodes, -n shop secrets.
///
/// With --namespace and no kind, or with --apply, prints the objects of a namespace or of the whole
/// cluster as manifests for `kubectl apply -f -`. Fields set by the server are removed; objects
/// that the cluster recreates are omitted and listed.
///
/// Exit status: 0 everything was found; 1 a key was not found, or an object cannot be applied as it
/// is; 2 the database cannot be read.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd get db /registry/configmaps/shop/app")]
pub struct GetArgs {
    #[command(flatten)]
    file: DatabaseArgs,

    /// Keys, directories of keys, or kubectl-style names (default: all)
    #[arg(value_name = "KEY")]
    keys: Vec<OsString>,

    /// All keys that start with KEY
    #[arg(long, requires = "keys")]
    prefix: bool,

    /// Select a namespace; without a kind, print its objects as manifests
    #[arg(short, long, value_name = "NAME")]
    namespace: Option<String>,

    /// Print all objects as manifests, for kubectl apply
    #[arg(long, conflicts_with = "keys")]
    apply: bool,

    /// Include objects that the cluster recreates, such as the Pods of a Deployment
    #[arg(long)]
    all: bool,

    /// Output format
    #[arg(short, long, value_name = "FORM", value_enum, default_value_t)]
    output: Output,

    #[command(flatten)]
    encryption: KeyFileArgs,

    /// Read at this revision
    #[arg(long, value_name = "REV", value_parser = clap::value_parser!(i64).range(1..))]
    revision: Option<i64>,
}

impl GetArgs {
    /// Prints keys and values. Returns the exit status: 1 if a key is missing.
    ///
    /// # Errors
    /// The file is not a readable etcd database, or does not have that revision.
    pub fn run(self) -> Result<u8> {
        let (snapshot, rebuilt) = open_at(&self.file, self.revision)?;
        let index = index(&snapshot, self.revision)?;
        let index = match self.output {
            Output::Raw => index,
            _ => index.with_keys(&snapshot, &read_keys(&self.encryption.key_files)?),
        };
        let selection = Selection::of(&self, &snapshot, &index);
        let is_unknown =
            rebuilt.is_some_and(|range| warn_of_unknown(&self, &range, index.revision()));
        let is_namespace = self.namespace.is_some() && !selection.has_kinds;
        if self.apply || is_namespace && self.output != Output::Table {
            let status = print_manifests(&self, &snapshot, &index)?;
            return Ok(status.max(is_unknown.into()));
        }
        let damaged = index.damaged() > 0;
        if damaged {
            say(&incomplete(&self.file.database, index.damaged()));
        }
        let past = (!selection.missing.is_empty())
            .then(|| history(&self))
            .flatten();
        for key in &selection.missing {
            let past = past.as_ref().unwrap_or(&snapshot);
            let namespace = self.namespace.as_deref().filter(|_| selection.has_kinds);
            let searched = (&snapshot, past);
            say(&missing(searched, &index, key, self.prefix, namespace));
        }
        let keys = selection.positions.iter();
        let found: Vec<KeyValue<'_>> = keys
            .filter_map(|&position| index.read(&snapshot, position))
            .collect();
        let mut out = BufWriter::new(io::stdout().lock());
        let written = match &found[..] {
            found if self.output == Output::Table => {
                let pairs = found.iter().map(|kv| (kv.key, kv.value));
                let text = columns::rows(pairs, self.namespace.is_some(), Timestamp::now());
                out.write_all(text.as_bytes())
            }
            [kv] if selection.is_one => {
                let failure = undecryptable(&index, kv);
                if let Some(failure) = failure.filter(|_| self.output != Output::Raw) {
                    return Err(failure);
                }
                print_one(&mut out, kv, self.output)?
            }
            found if self.output == Output::Raw => return Err(too_many(found.len())),
            found => print_all(&mut out, found, self.output),
        };
        printed(written.and_then(|()| out.flush()))?;
        if found.is_empty() && selection.missing.is_empty() {
            say(&format!("there is no key at revision {}", index.revision()));
        }
        let is_all = !found.is_empty() && selection.missing.is_empty() && !damaged && !is_unknown;
        Ok(u8::from(!is_all))
    }
}

/// Returns the database with the revisions rebuilt from the WAL, to explain a missing key.
fn history(get: &GetArgs) -> Option<Snapshot> {
    let past = get.revision.is_none().then(|| open_with_history(&get.file));
    past?.ok().map(|(past, _)| past)
}

/// Warns about selected keys whose value at `revision` is unknown. Returns true if there are any.
fn warn_of_unknown(get: &GetArgs, range: &HistoryRange, revision: i64) -> bool {
    let is_asked = |key: &[u8]| {
        let mut asked = get.keys.iter().map(|asked| asked.as_bytes());
        // An argument without a leading slash may be a kind, which can match any key.
        get.keys.is_empty() || asked.any(|asked| key.starts_with(asked) || !asked.starts_with(b"/"))
    };
    if let Some(warning) = range.unnamed(revision) {
        log::warn!("{warning}");
    }
    let Some(unknown) = range.unknown(revision, is_asked) else {
        return false;
    };
    log::warn!("{unknown}");
    true
}

/// Returns the warning that damage may hide keys, or their latest values.
fn incomplete(database: &Path, places: u64) -> String {
    let database = database.maybe_quote();
    format!(
        "{} of etcd's records cannot be read: keys may be missing, or show an earlier value. See \
         what is damaged: boltfs check {database}; save the rest: boltfs salvage {database} SAVED",
        plural::count(places, "place")
    )
}

fn too_many(count: usize) -> Failure {
    Failure::new(
        format!("-o raw prints one value, but {count} keys match"),
        "Name one key. To list the keys: -o keys",
    )
}

/// The keys that the arguments select.
struct Selection {
    /// Positions of the keys in the index.
    positions: Vec<usize>,
    /// True if the arguments name exactly one key.
    is_one: bool,
    /// True if objects were selected by kind.
    has_kinds: bool,
    /// Arguments that match no live key.
    missing: Vec<Vec<u8>>,
}

impl Selection {
    fn of(get: &GetArgs, snapshot: &Snapshot, index: &Index) -> Selection {
        let mut selection = Selection {
            positions: Vec::new(),
            is_one: false,
            has_kinds: false,
            missing: Vec::new(),
        };
        if get.keys.is_empty() {
            selection.positions = (0..index.len()).collect();
        }
        for key in joined(snapshot, index, &get.keys) {
            let key = key.as_bytes();
            if !get.prefix
                && let Ok(position) = index.find(snapshot, key)
            {
                selection.is_one = get.keys.len() == 1;
                selection.positions.push(position);
                continue;
            }
            let range = index.range(snapshot, &below(key, get.prefix));
            let namespace = get.namespace.as_deref();
            let of_kind = (range.is_empty() && !get.prefix)
                .then(|| ResourceSelector::read(snapshot, index, key, namespace))
                .flatten();
            selection.has_kinds |= of_kind.is_some();
            let found = match of_kind {
                Some(asked) => asked.positions(snapshot, index),
                None => range.collect(),
            };
            if found.is_empty() {
                selection.missing.push(key.to_vec());
            }
            selection.is_one |= get.keys.len() <= 2 && found.len() == 1 && selection.has_kinds;
            selection.positions.extend(found);
        }
        selection
    }
}

/// Returns the failure for an encrypted value that cannot be decrypted.
fn undecryptable(index: &Index, kv: &KeyValue<'_>) -> Option<Failure> {
    let e = index.keys().decrypt(kv.key, kv.value).err()?;
    let next = e.advice().unwrap_or_default();
    Some(Failure::new(
        format!("{} is {e}", visible::key(kv.key)),
        format!("{next} To print the ciphertext: -o raw").trim_start(),
    ))
}

/// Prints a value as a mount shows it.
fn print_one(out: &mut dyn Write, kv: &KeyValue<'_>, output: Output) -> Result<io::Result<()>> {
    let shown = match output {
        Output::Keys | Output::Table => return Ok(print_all(out, &[*kv], output)),
        Output::Raw => kv.value.to_vec(),
        Output::Yaml | Output::Json => match Shown::of(kv.value, output.form()) {
            Shown::Object(text) => text,
            Shown::AsStored => text::shown(kv.value, false).into_owned(),
        },
    };
    if !is_text(&shown) && io::stdout().is_terminal() {
        return Err(Failure::new(
            format!("the value is binary ({})", describe(kv.value)),
            "Write it to a file, or look at it with: | xxd | less",
        ));
    }
    Ok(out.write_all(&shown))
}

/// Prints several values, each preceded by its key. JSON output omits the keys, so that `jq` can
/// read it.
fn print_all(out: &mut dyn Write, found: &[KeyValue<'_>], output: Output) -> io::Result<()> {
    let mut left_out = 0;
    for kv in found {
        let key = visible::key(kv.key);
        if output == Output::Keys {
            writeln!(out, "{key}")?;
            continue;
        }
        let (text, is_json) = match Shown::of(kv.value, output.form()) {
            Shown::Object(text) => (text, true),
            Shown::AsStored => {
                let text = std::str::from_utf8(kv.value);
                let is_json = text.is_ok_and(|text| json::read(text).is_ok());
                (text::shown(kv.value, false).into_owned(), is_json)
            }
        };
        if output == Output::Json && !is_json {
            left_out += 1;
            continue;
        }
        if output == Output::Yaml {
            writeln!(out, "---\n# {key}")?;
        }
        if is_text(&text) {
            out.write_all(&text)?;
        } else {
            write!(out, "# {}", describe(kv.value))?;
        }
        if !text.ends_with(b"\n") || !is_text(&text) {
            writeln!(out)?;
        }
    }
    if left_out > 0 {
        log::warn!("{} left out: not JSON", plural::count(left_out, "value"));
    }
    Ok(())
}

/// Describes a binary value.
fn describe(value: &[u8]) -> String {
    let len = value.len();
    if let Some(rest) = value.strip_prefix(ENCRYPTED) {
        // k8s:enc:PROVIDER:v1:KEY-NAME:
        let mut parts = rest.split(|&byte| byte == b':').map(visible::key);
        let (provider, key) = (parts.next().unwrap_or_default(), parts.nth(1));
        let key = key.unwrap_or_default();
        return format!("{len} bytes, encrypted by kube-apiserver ({provider}, key {key})");
    }
    match object::decode(Schema::get(), value) {
        Err(e) if value.starts_with(MAGIC) => format!("{len} bytes, a Kubernetes object: {e}"),
        _ => format!("{len} bytes of binary data"),
    }
}

/// Maximum number of omitted keys that are listed for each kind and reason.
const NAMED: usize = 10;

/// Prints one stream for `kubectl apply -f -`, and reports the omitted objects.
fn print_manifests(get: &GetArgs, snapshot: &Snapshot, index: &Index) -> Result<u8> {
    let wanted = ManifestScope {
        namespace: get.namespace.as_deref(),
        recreated: get.all,
    };
    let manifests = Manifests::find(snapshot, index, wanted);
    if index.damaged() > 0 {
        say(&incomplete(&get.file.database, index.damaged()));
    }
    if manifests.is_empty() {
        say(&match &get.namespace {
            Some(namespace) => {
                let past = history(get);
                no_namespace(past.as_ref().unwrap_or(snapshot), index, namespace)
            }
            None => "there are no Kubernetes objects".to_owned(),
        });
        return Ok(1);
    }
    let mut out = BufWriter::new(io::stdout().lock());
    let form = get.output.form();
    let mut write_all = || {
        for object in manifests.objects(snapshot, index) {
            if form == Form::Yaml {
                out.write_all(b"---\n")?;
            }
            out.write_all(&write(&object, form))?;
        }
        out.flush()
    };
    printed(write_all())?;
    report_omissions(&manifests, &get.file.database);
    if manifests.needs_second_pass {
        say(&"kubectl accepts custom resources only after their definitions: apply this twice");
    }
    let is_whole = manifests
        .left_out
        .keys()
        .all(|(why, _)| *why == OmissionReason::Recreated);
    Ok(u8::from(!is_whole || index.damaged() > 0))
}

/// Reports the omitted objects, by kind and reason.
fn report_omissions(manifests: &Manifests, database: &Path) {
    let mut recreated = Vec::new();
    for ((why, kind), keys) in &manifests.left_out {
        let reason = match why {
            OmissionReason::Recreated => {
                recreated.push(format!("{} ({})", line(kind), keys.len()));
                continue;
            }
            OmissionReason::Encrypted => "encrypted".to_owned(),
            OmissionReason::Unreadable => "boltfs cannot read this kind, or this value".to_owned(),
            OmissionReason::Inapplicable(why) => why.to_string(),
        };
        for key in keys.iter().take(NAMED) {
            say(&format!("left out: {}: {reason}", visible::key(key)));
        }
        if keys.len() > NAMED {
            let more = keys.len() - NAMED;
            say(&format!(
                "left out: {more} more of {}: {reason}",
                line(kind)
            ));
        }
    }
    if !recreated.is_empty() {
        let kinds = recreated.join(", ");
        let database = database.maybe_quote();
        say(&format!(
            "left out, because the cluster recreates them: {kinds}. To print them too: boltfs etcd \
             get {database} --all …"
        ));
    }
}
