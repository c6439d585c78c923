//! Objects as people ask `kubectl get` for them: `pods`, `deploy/web`, `gadgets`.

use std::borrow::Cow;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use serde_json::Value;

use crate::bolt::Snapshot;
use crate::etcd::mvcc::index::Index;
use crate::k8s::object_key::ObjectKey;
use crate::k8s::resources::{ROOTS, Resource};

/// Where a server keeps what custom resources are.
const DEFINITIONS: &str = "apiextensions.k8s.io/customresourcedefinitions/";

/// Objects that are meant by their kinds: `KIND`, `KIND/NAME`, or several kinds with commas. Only
/// those of a namespace, if one is given, and those in none.
#[derive(Debug)]
pub struct ResourceSelector<'a> {
    /// Where such objects are, with a slash at the end.
    directories: Vec<String>,
    name: Option<&'a str>,
    namespace: Option<&'a str>,
}

impl<'a> ResourceSelector<'a> {
    /// What `asked` means; `None` if there is no such kind.
    pub fn read(
        snapshot: &Snapshot,
        index: &Index,
        asked: &'a [u8],
        namespace: Option<&'a str>,
    ) -> Option<ResourceSelector<'a>> {
        let asked = std::str::from_utf8(asked).ok()?;
        let (kinds, name) = match asked.split_once('/') {
            Some((kinds, name)) => (kinds, Some(name)),
            None => (asked, None),
        };
        let mut custom = None;
        let mut directories = Vec::new();
        for kind in kinds.split(',') {
            let built_in = Resource::built_in()
                .iter()
                .filter(|known| known.is_called(kind));
            let mut found: Vec<Cow<'_, Resource>> = built_in.map(Cow::Borrowed).collect();
            // A custom resource can have the name of one that a server knows: that one counts.
            if found.is_empty() {
                let custom = custom.get_or_insert_with(|| custom_resources(snapshot, index));
                let called = custom.iter().filter(|known| known.is_called(kind)).cloned();
                found.extend(called.map(Cow::Owned));
            }
            if found.is_empty() {
                return None;
            }
            let of = |root| {
                found
                    .iter()
                    .map(move |known| format!("{root}{}/", known.directory))
            };
            directories.extend(ROOTS.iter().flat_map(of));
        }
        Some(ResourceSelector {
            directories,
            name,
            namespace,
        })
    }

    /// Those that are there, by their positions in `index`, in the order of keys.
    pub fn positions(&self, snapshot: &Snapshot, index: &Index) -> Vec<usize> {
        let directories = self.directories.iter();
        let all = directories.flat_map(|directory| index.range(snapshot, directory.as_bytes()));
        let is_meant = |&position: &usize| {
            let kv = index.get(snapshot, position);
            kv.is_some_and(|kv| self.means(kv.key))
        };
        let mut positions: Vec<usize> = all.filter(is_meant).collect();
        positions.sort_unstable();
        positions.dedup();
        positions
    }

    /// Whether it is the key of such an object.
    pub fn means(&self, key: &[u8]) -> bool {
        let mut directories = self.directories.iter();
        let names = ObjectKey::split(key).map(|place| (place.namespace, place.name));
        names.is_some_and(|(lies_in, is_called)| {
            let is_of = |wanted| lies_in.is_none_or(|lies_in| lies_in == wanted);
            self.namespace.is_none_or(is_of) && self.name.is_none_or(|name| name == is_called)
        }) && directories.any(|directory| key.starts_with(directory.as_bytes()))
    }
}

/// The words of a command line, where `pod web` means `pod/web`. Keys stay what they are.
pub fn joined<'w>(
    snapshot: &Snapshot,
    index: &Index,
    words: &'w [OsString],
) -> Vec<Cow<'w, OsStr>> {
    let is_name = |word: &OsString| !word.as_bytes().contains(&b'/');
    let is_kind =
        |word: &OsString| ResourceSelector::read(snapshot, index, word.as_bytes(), None).is_some();
    match words {
        [kind, names @ ..]
            if words.iter().all(is_name) && is_kind(kind) && !names.iter().any(is_kind) =>
        {
            let join = |name: &OsString| {
                let mut joined = kind.clone();
                joined.push("/");
                joined.push(name);
                Cow::Owned(joined)
            };
            match names {
                [] => vec![Cow::Borrowed(&**kind)],
                names => names.iter().map(join).collect(),
            }
        }
        _ => words.iter().map(|word| Cow::Borrowed(&**word)).collect(),
    }
}

/// The kinds that the cluster's definitions add.
fn custom_resources(snapshot: &Snapshot, index: &Index) -> Vec<Resource> {
    let ranges = ROOTS.map(|root| index.range(snapshot, format!("{root}{DEFINITIONS}").as_bytes()));
    let definitions = ranges.into_iter().flatten();
    definitions
        .filter_map(|position| defined(index.read(snapshot, position)?.value))
        .collect()
}

/// What a stored definition calls its resource.
fn defined(definition: &[u8]) -> Option<Resource> {
    let definition: Value = serde_json::from_slice(definition).ok()?;
    let (spec, names) = (&definition["spec"], &definition["spec"]["names"]);
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let (name, group) = (text(&names["plural"])?, text(&spec["group"])?);
    let short = names["shortNames"].as_array().into_iter().flatten();
    Some(Resource {
        directory: format!("{group}/{name}"),
        kind: text(&names["kind"])?,
        short: short.chain([&names["singular"]]).filter_map(text).collect(),
        name,
        group,
    })
}

impl Resource {
    /// Whether people call it so: plural, singular, kind or short name, in small or large letters,
    /// with or without the group.
    pub fn is_called(&self, asked: &str) -> bool {
        let (name, group) = match asked.split_once('.') {
            Some((name, group)) => (name, Some(group)),
            None => (asked, None),
        };
        // A version can stand before the group.
        let is_group = |group: &str| {
            let after = group.split_once('.').map(|(_, after)| after);
            group == self.group || after == Some(&self.group)
        };
        let mut names = [&self.name, &self.kind].into_iter().chain(&self.short);
        names.any(|known| known.eq_ignore_ascii_case(name)) && group.is_none_or(is_group)
    }
}
