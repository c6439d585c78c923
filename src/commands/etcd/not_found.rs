//! Messages for keys that `boltfs etcd get` does not find: when they were deleted, or which key may
//! be meant.

use crate::bolt::Snapshot;
use crate::etcd::cluster::selector::ResourceSelector;
use crate::etcd::mvcc::history::{self, Deleted};
use crate::etcd::mvcc::index::Index;
use crate::k8s::object_key::ObjectKey;
use crate::view::visible::{self, line};

/// Returns the prefix that `key` selects if it is not a key itself.
pub(super) fn below(key: &[u8], by_prefix: bool) -> Vec<u8> {
    if by_prefix || key.ends_with(b"/") {
        key.to_vec()
    } else {
        [key, b"/"].concat()
    }
}

/// Explains a missing key: when it or the keys below it were deleted, or which key may be meant.
pub(super) fn missing(
    (snapshot, past): (&Snapshot, &Snapshot),
    index: &Index,
    key: &[u8],
    by_prefix: bool,
    namespace: Option<&str>,
) -> String {
    let shown = visible::key(key);
    let revision = index.revision();
    if let Some(asked) = ResourceSelector::read(past, index, key, namespace).filter(|_| !by_prefix)
    {
        let place = namespace.map(|name| format!(" in namespace {}", line(name)));
        let shown = format!("{shown}{}", place.unwrap_or_default());
        return match history::deleted(past, |other| asked.means(other), revision) {
            Some(deleted) if key.contains(&b'/') => {
                describe_deletion(&deleted, &format!("{shown} was deleted"), "it")
            }
            Some(deleted) => describe_deletion(
                &deleted,
                &format!("all {shown} were deleted, the last"),
                "they",
            ),
            None if key.contains(&b'/') => format!("there is no {shown} at revision {revision}"),
            None => format!("there are no {shown} at revision {revision}"),
        };
    }
    if let Some(deleted) = history::deleted(past, |other| other == key, revision) {
        return describe_deletion(&deleted, &format!("{shown} was deleted"), "it");
    }
    let prefix = below(key, by_prefix);
    if let Some(deleted) = history::deleted(past, |other| other.starts_with(&prefix), revision) {
        let prefix = visible::key(&prefix);
        let what = format!("all keys that start with {prefix} were deleted, the last");
        return describe_deletion(&deleted, &what, "they");
    }
    let with_slash = [b"/", key].concat();
    if !index.range(snapshot, &with_slash).is_empty() {
        return format!("there is no key {shown}; did you mean /{shown}?");
    }
    format!("there is no key {shown} at revision {}", index.revision())
}

/// Explains why a namespace has no objects.
pub(super) fn no_namespace(snapshot: &Snapshot, index: &Index, namespace: &str) -> String {
    let is_namespace = |key: &[u8]| {
        let place = ObjectKey::of(key);
        place.is_some_and(|place| {
            place.resource.ends_with(b"/namespaces/") && place.name == namespace
        })
    };
    let name = line(namespace);
    match history::deleted(snapshot, is_namespace, index.revision()) {
        Some(deleted) => {
            describe_deletion(&deleted, &format!("namespace {name} was deleted"), "it")
        }
        None => format!("there is no object of namespace {name}"),
    }
}

/// Appends to `what` the revision of the deletion, and how to see the previous values. `pronoun` is
/// `it` or `they`.
fn describe_deletion(deleted: &Deleted, what: &str, pronoun: &str) -> String {
    let revision = deleted.revision;
    match deleted.before {
        _ if deleted.is_guess => format!(
            "{what} near revision {revision}, as far as the WAL shows; `boltfs etcd log -p` prints \
             the values that clients sent"
        ),
        Some(before) => {
            format!("{what} at revision {revision}; --revision {before} prints what {pronoun} held")
        }
        None => {
            format!("{what} at revision {revision}, and what {pronoun} held has been compacted")
        }
    }
}
