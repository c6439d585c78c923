//! Resolves the arguments of `boltfs etcd get` to keys.

use std::os::unix::ffi::OsStrExt;

use super::args::{Format, GetArgs, Output};
use crate::bolt::Snapshot;
use crate::cli::commands::etcd::not_found::selected_prefix;
use crate::etcd::cluster::layout::{all_roots, default_roots};
use crate::etcd::cluster::selector::{ResourceSelector, join_kind_and_names};
use crate::etcd::mvcc::index::Index;
use crate::k8s::object_key::Roots;

/// The keys that the arguments select.
#[derive(Default)]
pub(super) struct KeySelection {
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
            let exact_position = if get.prefix {
                None
            } else {
                index.find(snapshot, key).ok()
            };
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
