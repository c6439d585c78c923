//! Selects the keys whose changes `boltfs etcd log` lists.

use std::borrow::Cow;
use std::ffi::{OsStr, OsString};

use crate::bolt::Snapshot;
use crate::etcd::cluster::layout::all_roots;
use crate::etcd::cluster::selector::ResourceSelector;
use crate::etcd::mvcc::index::Index;
use crate::etcd::wal::request::KeyRange;
use crate::k8s::object_key::Roots;

/// Key prefixes and kubectl-style names, limited to a namespace.
pub struct LogSelection<'a> {
    prefixes: &'a [OsString],
    objects: Vec<ResourceSelector<'a>>,
    namespace: Option<&'a str>,
    /// The prefixes of the clusters, if there is a namespace.
    roots: Roots,
}

impl<'a> LogSelection<'a> {
    /// Selects keys by `prefixes`, and objects by `names`, which need the `index` of the live keys.
    pub fn new(
        prefixes: &'a [OsString],
        names: &'a [Cow<'a, OsStr>],
        namespace: Option<&'a str>,
        snapshot: &Snapshot,
        index: Option<&Index>,
    ) -> LogSelection<'a> {
        let mut roots = Roots::default();
        if namespace.is_some()
            && let Ok(markers) =
                Index::latest_of(snapshot, &mut |kv| Roots::marked_by(kv.key).is_some())
        {
            roots = all_roots(snapshot, &markers);
        }
        let objects = match index {
            Some(index) => names
                .iter()
                .map(|name| name.as_encoded_bytes())
                .filter_map(|name| ResourceSelector::read(snapshot, index, name, namespace))
                .collect(),
            None => Vec::new(),
        };
        LogSelection {
            prefixes,
            objects,
            namespace,
            roots,
        }
    }

    /// Returns true if the changes of `key` are listed.
    pub fn contains(&self, key: &[u8]) -> bool {
        let has_prefix = self.prefixes.is_empty() || self.prefixes().any(|p| key.starts_with(p));
        (has_prefix && self.is_in_namespace(key))
            || self.objects.iter().any(|name| name.matches(key))
    }

    /// Returns true if a change of `keys` may affect a selected key.
    pub fn overlaps(&self, keys: KeyRange<'_>) -> bool {
        let is_by_name = !self.objects.is_empty() || self.namespace.is_some();
        let is_range = !keys.end.is_empty();
        self.contains(keys.key)
            || (is_range && (is_by_name || self.prefixes().any(|p| keys.contains(p))))
    }

    fn prefixes(&self) -> impl Iterator<Item = &[u8]> {
        self.prefixes.iter().map(|prefix| prefix.as_encoded_bytes())
    }

    fn is_in_namespace(&self, key: &[u8]) -> bool {
        let is_in = |namespace| self.roots.is_in_namespace(key, namespace);
        self.namespace.is_none_or(is_in)
    }
}
