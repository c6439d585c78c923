//! Messages for keys that `boltfs etcd get` does not find: when they were deleted, or which key may
//! be meant.

use std::path::PathBuf;
use std::sync::Arc;

use super::database_args::{DatabaseArgs, open_with_history};
use crate::bolt::Snapshot;
use crate::etcd::cluster::selector::ResourceSelector;
use crate::etcd::datadir::history::{HistoryRange, old_member};
use crate::etcd::mvcc::history::{self, Deleted};
use crate::etcd::mvcc::index::Index;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::{self, line};
use crate::k8s::object_key::Roots;

/// The history that is searched for a missing key.
pub(super) struct SearchedHistory {
    /// The database, with the revisions that were rebuilt from the WAL.
    snapshot: Snapshot,
    rebuilt: Option<Arc<HistoryRange>>,
    /// The newest `member.old-…`.
    old_member: Option<PathBuf>,
}

impl SearchedHistory {
    /// Reads the history of `file`. If that fails, only `fallback` is searched.
    pub(super) fn open(file: &DatabaseArgs, fallback: &Snapshot) -> SearchedHistory {
        let (snapshot, rebuilt) =
            open_with_history(file).unwrap_or_else(|_| (fallback.clone(), None));
        SearchedHistory { snapshot, rebuilt, old_member: old_member(&file.target.database) }
    }

    fn find_deletion(&self, matches_key: impl Fn(&[u8]) -> bool, index: &Index) -> Option<Deleted> {
        let is_known = |key: &[u8], revision| {
            self.rebuilt.as_ref().is_none_or(|range| {
                let mut unknown_keys = range.uncertainty.unknown_keys(revision);
                range.refusal(revision).is_none() && !unknown_keys.any(|other| other == key)
            })
        };
        history::deleted(&self.snapshot, matches_key, index.revision(), is_known)
    }

    /// Appends to `what` the revision of the deletion, and how to get the previous values.
    /// `pronoun` is `it` or `they`.
    fn describe(&self, deleted: &Deleted, what: &str, pronoun: &str) -> String {
        let when = if deleted.is_guess {
            format!("near revision {}, as far as the WAL shows", deleted.revision)
        } else {
            format!("at revision {}", deleted.revision)
        };
        match deleted.before {
            Some(before) => {
                let undelete = match pronoun {
                    "it" => ", and `boltfs etcd undelete` brings it back",
                    _ => "",
                };
                format!("{what} {when}; --revision {before} prints what {pronoun} held{undelete}")
            }
            None if deleted.has_value => {
                format!("{what} {when}; `boltfs etcd log -p` prints the values that clients sent")
            }
            None => self.append_old_member_hint(format!(
                "{what} {when}, and what {pronoun} held has been compacted"
            )),
        }
    }

    /// Appends to `message` the path of the old member, if there is one. It holds the history from
    /// before the last commit or restore.
    fn append_old_member_hint(&self, message: String) -> String {
        match &self.old_member {
            Some(old) => format!(
                "{message}. Try the state from before the last edit: boltfs etcd get {} …",
                old.maybe_quote()
            ),
            None => message,
        }
    }
}

/// Returns the prefix that `key` selects if it is not a key itself.
pub(super) fn selected_prefix(key: &[u8], by_prefix: bool) -> Vec<u8> {
    if by_prefix || key.ends_with(b"/") { key.to_vec() } else { [key, b"/"].concat() }
}

/// Explains a missing key: when it or the keys below it were deleted, or which key may be meant.
pub(super) fn explain_missing_key(
    snapshot: &Snapshot,
    history: &SearchedHistory,
    index: &Index,
    key: &[u8],
    by_prefix: bool,
    namespace: Option<&str>,
) -> String {
    let shown = visible::key(key);
    let revision = index.revision();
    let selector = ResourceSelector::read(snapshot, index, key, namespace);
    if !by_prefix && let Some(selector) = selector {
        let place = namespace.map(|name| format!(" in namespace {}", line(name)));
        let shown = format!("{shown}{}", place.unwrap_or_default());
        let is_one_object = key.contains(&b'/');
        return match history.find_deletion(|other| selector.matches(other), index) {
            Some(deleted) if is_one_object => {
                history.describe(&deleted, &format!("{shown} was deleted"), "it")
            }
            Some(deleted) => {
                let what = format!("all {shown} were deleted, the last");
                history.describe(&deleted, &what, "they")
            }
            None => {
                let verb = if is_one_object { "is" } else { "are" };
                history.append_old_member_hint(format!(
                    "there {verb} no {shown} at revision {revision}"
                ))
            }
        };
    }
    if let Some(deleted) = history.find_deletion(|other| other == key, index) {
        return history.describe(&deleted, &format!("{shown} was deleted"), "it");
    }
    let prefix = selected_prefix(key, by_prefix);
    if let Some(deleted) = history.find_deletion(|other| other.starts_with(&prefix), index) {
        let prefix = visible::key(&prefix);
        let what = format!("all keys that start with {prefix} were deleted, the last");
        return history.describe(&deleted, &what, "they");
    }
    let with_slash = [b"/", key].concat();
    if !index.range(snapshot, &with_slash).is_empty() {
        return format!("there is no key {shown}; did you mean /{shown}?");
    }
    history.append_old_member_hint(format!("there is no key {shown} at revision {revision}"))
}

/// Explains why a namespace has no objects.
pub(super) fn explain_empty_namespace(
    history: &SearchedHistory,
    index: &Index,
    roots: &Roots,
    namespace: &str,
) -> String {
    let is_namespace = |key: &[u8]| {
        let place = roots.object(key);
        place.is_some_and(|place| {
            place.resource.ends_with(b"/namespaces/") && place.name == namespace
        })
    };
    let name = line(namespace);
    match history.find_deletion(is_namespace, index) {
        Some(deleted) => history.describe(&deleted, &format!("namespace {name} was deleted"), "it"),
        None => history.append_old_member_hint(format!("there is no object of namespace {name}")),
    }
}
