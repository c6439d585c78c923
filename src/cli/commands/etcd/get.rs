//! `boltfs etcd get DB [KEY…]`: prints etcd's keys and values, with Kubernetes objects as YAML.

mod args;
mod kubectl;
mod manifests;
mod selection;
mod values;

use std::cell::LazyCell;
use std::os::unix::ffi::OsStrExt;

use super::database_args::{DatabaseArgs, open_with_wal, state_at_revision};
use super::not_found::{SearchedHistory, explain_empty_namespace, explain_missing_key};
use crate::bolt::Snapshot;
use crate::cli::exit::failure_if;
use crate::etcd::cluster::manifests::{ManifestScope, Manifests};
use crate::etcd::cluster::selector::ResourceSelector;
use crate::etcd::datadir::history::HistoryRange;
use crate::etcd::datadir::key_files::read_keys_for;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::KeyValue;
use crate::etcd::open::key_index::build_index;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::host::text::plural;
use crate::host::text::visible::{self, line};
use crate::k8s::object_key::Roots;
pub use args::GetArgs;
use args::{Format, Output};
use selection::KeySelection;

impl GetArgs {
    /// Prints keys and values. Returns the exit status: 1 if a key is missing.
    ///
    /// # Errors
    /// The file is not a readable etcd database or does not have that revision, or the request
    /// needs kubectl.
    pub fn run(self) -> Result<u8> {
        let output = match self.output {
            Some(Format::Own(output)) => output,
            _ => Output::default(),
        };
        if self.apply && output == Output::Raw {
            return Err(Failure::new(
                "-o raw prints a stored value, not a manifest",
                "Use --apply with -o yaml or -o json.",
            ));
        }

        let opened = open_with_wal(&self.file)?;
        let is_inexact = opened.exactness_of_recovery().may_lack_writes();
        let (snapshot, rebuilt_range) = state_at_revision(opened, self.revision)?;
        let mut index = build_index(&snapshot, self.revision)?;
        if output != Output::Raw {
            let keys = read_keys_for(&self.file.database, &self.encryption.key_files)?;
            index = index.with_keys(&snapshot, &keys);
        }
        if let Some(referral) = kubectl::referral(&self, &snapshot, &index) {
            return Err(referral);
        }

        let selection = KeySelection::resolve(&self, &snapshot, &index);
        let has_unknown_values =
            rebuilt_range.is_some_and(|range| warn_of_unknown(&self, &range, index.revision()));
        if index.damaged() > 0 {
            say(&damage_warning(&self.file, index.damaged()));
        }
        report_unmatched(&self, &selection, &snapshot, &index);

        let is_text = matches!(output, Output::Yaml | Output::Json);
        let is_whole_namespace = self.namespace.is_some() && !selection.has_kinds;
        let is_printed = if selection.positions.is_empty() && output != Output::Raw {
            false
        } else if self.apply || (is_whole_namespace && is_text) {
            self.print_manifests(&selection, &snapshot, &index, output)?
        } else {
            let pairs = read_all(&snapshot, &index, &selection.positions);
            match &pairs[..] {
                [kv] if selection.is_single_key && !output.is_listing() => {
                    values::print_named(&index, kv, output)?;
                    true
                }
                pairs => self.print(pairs, &selection.roots, &index, output)?,
            }
        };
        let is_complete =
            is_printed && selection.is_complete() && index.damaged() == 0 && !has_unknown_values;
        Ok(failure_if(!is_complete || is_inexact))
    }

    /// Prints `pairs` as they are stored. Returns false if the format can show none of
    /// them, or if encrypted values were left out.
    fn print(
        &self,
        pairs: &[KeyValue<'_>],
        roots: &Roots,
        index: &Index,
        output: Output,
    ) -> Result<bool> {
        match output {
            Output::Table => values::print_table(pairs, roots, self.namespace.is_some()),
            _ => values::print(index, pairs, output),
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
            say(&"there are no Kubernetes objects");
        }
        let is_listing = output.is_listing();
        if is_listing {
            let pairs = read_all(snapshot, index, &objects.positions);
            self.print(&pairs, scope.roots, index, output)?;
        } else {
            manifests::print(&objects, snapshot, index, output.form())?;
        }
        let are_all_printable = manifests::report_omissions(&objects);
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
    positions
        .iter()
        .filter_map(|&position| index.read(snapshot, position))
        .collect()
}

/// Explains each argument that selects nothing.
fn report_unmatched(get: &GetArgs, selection: &KeySelection, snapshot: &Snapshot, index: &Index) {
    let namespace = get.namespace.as_deref();
    let is_empty = get.keys.is_empty() && selection.positions.is_empty();
    let history = LazyCell::new(|| SearchedHistory::open(&get.file, snapshot));
    if is_empty {
        say(&match namespace {
            Some(namespace) => {
                explain_empty_namespace(&history, index, &selection.roots, namespace)
            }
            None => format!("there is no key at revision {}", index.revision()),
        });
    }
    for key in &selection.missing {
        let searched_namespace = if selection.has_kinds { namespace } else { None };
        say(&explain_missing_key(
            snapshot,
            &history,
            index,
            key,
            get.prefix,
            searched_namespace,
        ));
        let kind = key.split(|&byte| byte == b'/').next().unwrap_or_default();
        let is_meant_as_kind = (namespace.is_some() || get.all_namespaces) && !kind.is_empty();
        if is_meant_as_kind && ResourceSelector::read(snapshot, index, kind, None).is_none() {
            say(&format!(
                "{} is not a kind in this cluster either. To list all keys: -o keys",
                visible::key(kind)
            ));
        }
    }
    for key in &selection.elsewhere {
        say(&format!(
            "{} has no object of namespace {}. Leave out -n to print it",
            visible::key(key),
            line(namespace.unwrap_or_default())
        ));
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
        log::warn!("{warning}");
    }
    let Some(warning) = range.unknown_keys_warning(revision, is_selected) else {
        return false;
    };
    log::warn!("{warning}");
    true
}

/// Returns the warning that damage may hide keys, or their latest values.
fn damage_warning(file: &DatabaseArgs, places: u64) -> String {
    let check = file.command("check");
    let salvage = file.command("salvage");
    format!(
        "{} of etcd's records cannot be read: keys may be missing, or show an earlier value. See \
         what is damaged: {check}; save the rest: {salvage} SAVED",
        plural::count(places, "place")
    )
}
