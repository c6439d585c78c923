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
use crate::host::command_line::CommandLine;
use crate::host::terminal::message::{Message, Note};
use crate::host::text::visible::{self, line};
use crate::k8s::object_key::Roots;

/// The history that is searched for a missing key.
pub(super) struct SearchedHistory {
    /// The database, with the revisions that were rebuilt from the WAL.
    snapshot: Snapshot,
    rebuilt: Option<Arc<HistoryRange>>,
    /// The newest `member.old-…`.
    old_member: Option<PathBuf>,
    /// The database, as given.
    database: PathBuf,
}

impl SearchedHistory {
    /// Reads the history of `file`. If that fails, only `fallback` is searched.
    pub(super) fn open(file: &DatabaseArgs, fallback: &Snapshot) -> SearchedHistory {
        let (snapshot, rebuilt) =
            open_with_history(file).unwrap_or_else(|_| (fallback.clone(), None));
        let database = file.target.database.clone();
        SearchedHistory { snapshot, rebuilt, old_member: old_member(&database), database }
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
    fn describe(&self, deleted: &Deleted, what: &str, subject: Subject) -> Message {
        let when = if deleted.is_guess {
            format!("near revision {}, as far as the WAL shows", deleted.revision)
        } else {
            format!("at revision {}", deleted.revision)
        };
        let message = Message::error(format!("{what} {when}"));
        let pronoun = match subject {
            Subject::One => "it",
            Subject::Many => "they",
        };
        match deleted.before {
            Some(before) => {
                let print = Note::hint(format!("--revision {before} prints what {pronoun} held"));
                let undelete = Note::hint("`boltfs etcd undelete` brings it back");
                message.with(print).with_all((subject == Subject::One).then_some(undelete))
            }
            None if deleted.has_value => {
                let log = CommandLine::on("etcd log", &self.database).flag("-p");
                message.with(Note::hint("to print the values that clients sent").run(log))
            }
            None => message
                .with(Note::fact(format!("what {pronoun} held has been compacted")))
                .with_all(self.old_member_hint()),
        }
    }

    /// Returns the error `what` for a key of which the history has no trace.
    fn without_trace(&self, what: String) -> Message {
        Message::error(what).with_all(self.old_member_hint())
    }

    /// Names the old member, if there is one. It holds the history from before the last commit or
    /// restore.
    fn old_member_hint(&self) -> Option<Note> {
        let get = CommandLine::new("etcd get").path(self.old_member.as_ref()?).placeholder("KEY");
        Some(Note::hint("try the state from before the last edit").run(get))
    }
}

/// The number of deleted keys that a message is about.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    One,
    Many,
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
) -> Message {
    let shown = visible::key(key);
    let revision = index.revision();
    let selector = ResourceSelector::read(snapshot, index, key, namespace);
    if !by_prefix && let Some(selector) = selector {
        let place = namespace.map(|name| format!(" in namespace {}", line(name)));
        let shown = format!("{shown}{}", place.unwrap_or_default());
        let is_one_object = key.contains(&b'/');
        return match history.find_deletion(|other| selector.matches(other), index) {
            Some(deleted) if is_one_object => {
                history.describe(&deleted, &format!("{shown} was deleted"), Subject::One)
            }
            Some(deleted) => {
                let what = format!("all {shown} were deleted, the last");
                history.describe(&deleted, &what, Subject::Many)
            }
            None => {
                let verb = if is_one_object { "is" } else { "are" };
                history.without_trace(format!("there {verb} no {shown} at revision {revision}"))
            }
        };
    }
    if let Some(deleted) = history.find_deletion(|other| other == key, index) {
        return history.describe(&deleted, &format!("{shown} was deleted"), Subject::One);
    }
    let prefix = selected_prefix(key, by_prefix);
    if let Some(deleted) = history.find_deletion(|other| other.starts_with(&prefix), index) {
        let prefix = visible::key(&prefix);
        let what = format!("all keys that start with {prefix} were deleted, the last");
        return history.describe(&deleted, &what, Subject::Many);
    }
    let with_slash = [b"/", key].concat();
    if !index.range(snapshot, &with_slash).is_empty() {
        return Message::error(format!("there is no key {shown}"))
            .with(Note::hint(format!("did you mean /{shown}?")));
    }
    history.without_trace(format!("there is no key {shown} at revision {revision}"))
}

/// Explains why a namespace has no objects.
pub(super) fn explain_empty_namespace(
    history: &SearchedHistory,
    index: &Index,
    roots: &Roots,
    namespace: &str,
) -> Message {
    let is_namespace = |key: &[u8]| {
        let place = roots.object(key);
        place.is_some_and(|place| {
            place.resource.ends_with(b"/namespaces/") && place.name == namespace
        })
    };
    let name = line(namespace);
    match history.find_deletion(is_namespace, index) {
        Some(deleted) => {
            history.describe(&deleted, &format!("namespace {name} was deleted"), Subject::One)
        }
        None => history.without_trace(format!("there is no object of namespace {name}")),
    }
}
