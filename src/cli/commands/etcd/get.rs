//! `boltfs etcd get DB [KEY…]`: prints etcd's keys and values, with Kubernetes objects as YAML.

mod args;
mod manifests;
mod values;

use std::cell::LazyCell;
use std::io::{self, IsTerminal, Write};
use std::os::unix::ffi::OsStrExt;

use jiff::Timestamp;

use super::database_args::{DatabaseArgs, open_with_wal, state_at_revision};
use super::not_found::{
    NextCommands, SearchedHistory, explain_empty_namespace, explain_missing_key, selected_prefix,
};
use crate::bolt::Snapshot;
use crate::cli::exit::failure_if;
use crate::datadir::history::HistoryRange;
use crate::datadir::key_files::read_keys_for;
use crate::etcd::cluster::layout::{all_roots, default_roots};
use crate::etcd::cluster::manifests::{ManifestScope, Manifests};
use crate::etcd::cluster::selector::{ResourceSelector, join_kind_and_names};
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::KeyValue;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::backlog::{Backlog, queued_stdout};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::printer::say;
use crate::host::terminal::stdout::printed;
use crate::host::text::plural;
use crate::host::text::visible::{self, line};
use crate::k8s::columns;
use crate::k8s::display::ShownValue;
use crate::k8s::object_key::Roots;
use crate::open::etcd::build_index;
use crate::value::text::{self, is_text};
pub use args::GetArgs;
use args::{Format, Output};
use values::{describe_binary, print_all};

impl GetArgs {
    /// Prints keys and values. Returns the exit status: 1 if a key is missing.
    pub fn run(self) -> Result<u8> {
        let output = match self.output {
            Some(Format::Own(output)) => output,
            _ => Output::default(),
        };
        if self.apply && output == Output::Raw {
            return Err(Failure::new(
                "-o raw prints a stored value, not a manifest",
                "use --apply with -o yaml or -o json",
            ));
        }

        let opened = open_with_wal(&self.file)?;
        let is_inexact = opened.exactness_of_recovery().may_lack_writes();
        let next = NextCommands::new(&self.file, &opened, self.revision);
        let (snapshot, rebuilt_range) = state_at_revision(opened, self.revision)?;
        let mut index = build_index(&snapshot, self.revision)?;
        // The index counts earlier losses as damage.
        let losses = snapshot.map().losses();
        if output != Output::Raw {
            let keys = read_keys_for(&self.file.target.database, &self.encryption.key_files)?;
            index = index.with_keys(&snapshot, &keys);
        }
        if let Some(referral) = args::kubectl_referral(&self, &snapshot, &index) {
            return Err(referral);
        }

        let selection = KeySelection::resolve(&self, &snapshot, &index);
        let has_unknown_values =
            rebuilt_range.is_some_and(|range| warn_of_unknown(&self, &range, index.revision()));
        if index.damaged() > 0 {
            logging::warn(damage_warning(&self.file, index.damaged()));
        }
        report_unmatched(&self, &selection, &snapshot, &index, next);

        let is_text = matches!(output, Output::Yaml | Output::Json);
        let is_whole_namespace = self.namespace.is_some() && !selection.has_kinds;
        let is_printed = if selection.positions.is_empty() && output != Output::Raw {
            false
        } else if self.apply || (is_whole_namespace && is_text) {
            self.print_manifests(&selection, &snapshot, &index, output)?
        } else if selection.is_single_key
            && !output.is_listing()
            && let [kv] = &read_all(&snapshot, &index, &selection.positions)[..]
        {
            let value = kv.value.to_vec();
            self.verify_not_lost(&snapshot, losses)?;
            print_named(&index, &KeyValue { value: &value, ..*kv }, output)?;
            true
        } else {
            self.print(&selection.positions, &selection.roots, &snapshot, &index, output)?
        };
        self.verify_not_lost(&snapshot, losses)?;
        let is_complete =
            is_printed && selection.is_complete() && index.damaged() == 0 && !has_unknown_values;
        Ok(failure_if(!is_complete || is_inexact))
    }

    /// Fails if the file has lost bytes since it had this number of `losses`.
    fn verify_not_lost(&self, snapshot: &Snapshot, losses: usize) -> Result<()> {
        if !snapshot.map().has_lost_since(losses) {
            return Ok(());
        }
        Err(Failure::of("the output is incomplete")
            .with(Note::detail(
                "another program has truncated the database, or its disk is failing",
            ))
            .with(self.file.check_hint()))
    }

    /// Prints the keys at `positions` as they are stored. Returns false if the format can show none of
    /// them, or if encrypted values were left out.
    fn print(
        &self,
        positions: &[usize],
        roots: &Roots,
        snapshot: &Snapshot,
        index: &Index,
        output: Output,
    ) -> Result<bool> {
        match output {
            Output::Table => {
                print_table(&read_all(snapshot, index, positions), roots, self.namespace.is_some())
            }
            _ => print_values(snapshot, index, positions, output),
        }
    }

    /// Prints the selected objects as manifests, or lists them. Returns false if there are none, or
    /// if one cannot be printed.
    fn print_manifests(
        &self,
        selection: &KeySelection,
        snapshot: &Snapshot,
        index: &Index,
        output: Output,
    ) -> Result<bool> {
        let mut sorted_positions = selection.positions.clone();
        sorted_positions.sort_unstable();
        let scope = ManifestScope {
            roots: &selection.roots,
            namespace: self.namespace.as_deref(),
            only: (!self.keys.is_empty()).then_some(&sorted_positions),
            all: self.all,
        };
        let objects = Manifests::find(snapshot, index, scope);
        if objects.is_empty() {
            say(Message::error("there are no Kubernetes objects"));
        }
        let is_listing = output.is_listing();
        if is_listing {
            self.print(&objects.positions, scope.roots, snapshot, index, output)?;
        } else {
            manifests::print(&objects, snapshot, index, output.form())?;
        }
        let are_all_printable = manifests::report_omissions(&objects, snapshot, index);
        if !is_listing {
            manifests::advise(&objects);
            manifests::warn_of_clusters(&objects, scope.roots, snapshot, index);
        }
        Ok(are_all_printable && !objects.positions.is_empty())
    }
}

/// Reads the keys at `positions` of the index. Unreadable records are skipped.
fn read_all<'a>(
    snapshot: &'a Snapshot,
    index: &'a Index,
    positions: &[usize],
) -> Vec<KeyValue<'a>> {
    positions.iter().filter_map(|&position| index.read(snapshot, position)).collect()
}

/// Explains each argument that selects nothing.
fn report_unmatched(
    get: &GetArgs,
    selection: &KeySelection,
    snapshot: &Snapshot,
    index: &Index,
    next: NextCommands,
) {
    let namespace = get.namespace.as_deref();
    let is_empty = get.keys.is_empty() && selection.positions.is_empty();
    let history = LazyCell::new(|| SearchedHistory::open(&get.file, snapshot, next));
    if is_empty {
        say(match namespace {
            Some(namespace) => {
                explain_empty_namespace(&history, index, &selection.roots, namespace)
            }
            None => Message::error(format!("there is no key at revision {}", index.revision())),
        });
    }
    for key in &selection.missing {
        let searched_namespace = if selection.has_kinds { namespace } else { None };
        let mut message =
            explain_missing_key(snapshot, &history, index, key, get.prefix, searched_namespace);
        let kind = key.split(|&byte| byte == b'/').next().unwrap_or_default();
        let is_meant_as_kind = (namespace.is_some() || get.all_namespaces) && !kind.is_empty();
        if is_meant_as_kind && ResourceSelector::read(snapshot, index, kind, None).is_none() {
            let fact = format!("{} is not a kind in this cluster either", visible::key(kind));
            message.notes.push(Note::fact(fact));
        }
        say(message);
    }
    for key in &selection.elsewhere {
        let namespace = line(namespace.unwrap_or_default());
        let what = format!("{} has no object of namespace {namespace}", visible::key(key));
        say(Failure::new(what, "leave out -n to print it"));
    }
}

/// Warns about selected keys whose value at `revision` is unknown. Returns true if there are any.
fn warn_of_unknown(get: &GetArgs, range: &HistoryRange, revision: i64) -> bool {
    let is_selected = |key: &[u8]| {
        let mut args = get.keys.iter().map(|arg| arg.as_bytes());
        // An argument without a leading slash may be a kind, which can match any key.
        get.keys.is_empty() || args.any(|arg| key.starts_with(arg) || !arg.starts_with(b"/"))
    };
    if let Some(warning) = range.unnamed_keys_warning(revision) {
        logging::warn(warning);
    }
    let Some(warning) = range.unknown_keys_warning(revision, is_selected) else {
        return false;
    };
    logging::warn(warning);
    true
}

/// Returns the warning that damage may hide keys, or their latest values.
fn damage_warning(file: &DatabaseArgs, places: u64) -> Message {
    let places = plural::count(places, "place");
    Message::warning(format!("{places} of etcd's records cannot be read"))
        .with(Note::detail("keys may be missing, or show an earlier value"))
        .with(file.check_hint())
        .with(Note::hint("save the rest").run(file.command("salvage").placeholder("SAVED")))
}

// Resolves the arguments of `boltfs etcd get` to keys.

/// The keys that the arguments select.
#[derive(Default)]
struct KeySelection {
    /// The prefixes of the clusters, if the request needs to split keys.
    pub roots: Roots,
    /// Positions of the keys in the index.
    pub positions: Vec<usize>,
    /// True if the arguments name exactly one key.
    pub is_single_key: bool,
    /// True if objects were selected by kind.
    pub has_kinds: bool,
    /// Arguments that match no live key.
    pub missing: Vec<Vec<u8>>,
    /// Arguments whose keys are all outside of the selected namespace.
    pub elsewhere: Vec<Vec<u8>>,
}

impl KeySelection {
    /// Finds the keys that match both an argument and `--namespace`.
    pub fn resolve(get: &GetArgs, snapshot: &Snapshot, index: &Index) -> KeySelection {
        let namespace = get.namespace.as_deref();
        let is_table = matches!(get.output, Some(Format::Own(Output::Table)));
        let roots = match namespace {
            None if !is_table && !get.apply => Roots::default(),
            Some(_) if get.keys.is_empty() => default_roots(snapshot, index),
            _ => all_roots(snapshot, index),
        };
        let is_in_scope = |position: &usize| {
            namespace.is_none_or(|namespace| {
                let kv = index.get(snapshot, *position);
                kv.is_some_and(|kv| roots.is_in_namespace(kv.key, namespace))
            })
        };
        let mut selection = KeySelection::default();
        if get.keys.is_empty() {
            selection.positions = (0..index.len()).filter(is_in_scope).collect();
        }
        let arguments = join_kind_and_names(snapshot, index, &get.keys);
        for argument in &arguments {
            let key = argument.as_bytes();
            let exact_position = if get.prefix { None } else { index.find(snapshot, key).ok() };
            let range = match exact_position {
                Some(position) => position..position + 1,
                None => index.range(snapshot, &selected_prefix(key, get.prefix)),
            };
            let selector = if range.is_empty() && !get.prefix {
                ResourceSelector::read(snapshot, index, key, namespace)
            } else {
                None
            };
            let positions = match &selector {
                Some(selector) => selector.positions(snapshot, index),
                None => range.clone().filter(is_in_scope).collect(),
            };
            if positions.is_empty() {
                if range.is_empty() {
                    selection.missing.push(key.to_vec());
                } else {
                    selection.elsewhere.push(key.to_vec());
                }
            }
            selection.has_kinds |= selector.is_some();
            let names_objects = exact_position.is_some() || selector.is_some();
            selection.is_single_key = arguments.len() == 1 && positions.len() == 1 && names_objects;
            selection.positions.extend(positions);
        }
        KeySelection { roots, ..selection }
    }

    /// Returns true if there are keys, and each argument has matched one.
    pub fn is_complete(&self) -> bool {
        !self.positions.is_empty() && self.missing.is_empty() && self.elsewhere.is_empty()
    }
}

// Prints the selected keys and values in an output format.

/// Prints one table for each resource. Returns false if none of the keys has a row.
fn print_table(pairs: &[KeyValue<'_>], roots: &Roots, is_one_namespace: bool) -> Result<bool> {
    let rows = pairs.iter().map(|kv| (kv.key, kv.value));
    let text = columns::format_tables(rows, roots, is_one_namespace, Timestamp::now());
    let mut out = queued_stdout(Backlog::Paths);
    printed(out.write_all(text.as_bytes()).and_then(|()| out.flush()))?;
    let omitted_keys = pairs.iter().filter(|kv| roots.split(kv.key).is_none()).count() as u64;
    if omitted_keys > 0 {
        let keys = plural::subject(omitted_keys, "key");
        logging::warn(
            Message::warning(format!("{keys} left out of the table: not Kubernetes objects"))
                .with(Note::hint("to list all keys, use -o keys")),
        );
    }
    Ok(!text.is_empty())
}

/// Prints the value of the one key that the user has named.
fn print_named(index: &Index, kv: &KeyValue<'_>, output: Output) -> Result<()> {
    if output != Output::Raw
        && let Some(failure) = decryption_failure(index, kv)
    {
        return Err(failure);
    }
    let mut out = queued_stdout(Backlog::Values);
    let written = print_one(&mut out, kv, output)?;
    printed(written.and_then(|()| out.flush()))
}

/// Prints values or keys. Returns false if encrypted values were left out.
fn print_values(
    snapshot: &Snapshot,
    index: &Index,
    positions: &[usize],
    output: Output,
) -> Result<bool> {
    let mut pairs = positions.iter().filter_map(|&position| index.read(snapshot, position));
    if output == Output::Raw {
        return Err(too_many_keys(pairs.count()));
    }
    let mut out =
        queued_stdout(if output == Output::Keys { Backlog::Paths } else { Backlog::Values });
    let written = print_all(&mut out, snapshot, index, positions, output);
    printed(written.and_then(|()| out.flush()))?;
    // The other formats describe an encrypted value in its place.
    if output == Output::Json
        && let Some(failure) = pairs.find_map(|kv| decryption_failure(index, &kv))
    {
        say(&failure);
        return Ok(false);
    }
    Ok(true)
}

fn too_many_keys(count: usize) -> Failure {
    Failure::new(
        format!("-o raw prints one value, but {count} keys match"),
        "name one key; to list the keys, use -o keys",
    )
}

/// Returns the failure for an encrypted value that cannot be decrypted.
fn decryption_failure(index: &Index, kv: &KeyValue<'_>) -> Option<Failure> {
    let e = index.keys().decrypt(kv.key, kv.value).err()?;
    let failure = Failure::of(format!("{} is {e}", visible::key(kv.key)));
    Some(failure.with_all(e.advice()).with(Note::hint("to print the ciphertext, use -o raw")))
}

/// Prints a value as a mount shows it.
fn print_one(out: &mut dyn Write, kv: &KeyValue<'_>, output: Output) -> Result<io::Result<()>> {
    let shown = match output {
        Output::Raw => kv.value.to_vec(),
        _ => match ShownValue::of(kv.value, output.form()) {
            ShownValue::Object(text) => text,
            ShownValue::AsStored => text::shown(kv.value).into_owned(),
        },
    };
    if !is_text(&shown) && io::stdout().is_terminal() {
        return Err(Failure::new(
            format!("the value is binary ({})", describe_binary(kv.value)),
            "write it to a file, or look at it with: | xxd | less",
        ));
    }
    Ok(out.write_all(&shown))
}
