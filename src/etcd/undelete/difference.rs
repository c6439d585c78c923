//! Compares the earlier value of a key with its live value.

use super::deletions::BOOKKEEPING;
use super::history::History;
use crate::k8s::custom_resources::is_same;
use crate::k8s::deletion_mark::{is_marked, without_mark};
use crate::k8s::object;

/// The way in which a live value differs from an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Difference {
    /// The plaintexts are equal.
    None,
    /// Only state that Kubernetes maintains differs: a Lease, the status of a built-in object, a
    /// deletion mark. Such state changes all the time, and its old value is of no use.
    Maintained,
    /// Anything else differs, or the values cannot be decoded.
    Content,
}

impl History<'_> {
    /// Compares two stored values of `key`.
    pub(super) fn difference(&self, key: &[u8], old: &[u8], live: &[u8]) -> Difference {
        if old == live {
            return Difference::None;
        }
        if self.is_maintained(key) {
            return Difference::Maintained;
        }
        let Some((old, live)) = self.plaintext(key, old).zip(self.plaintext(key, live)) else {
            return Difference::Content;
        };
        if old == live {
            return Difference::None;
        }
        let Some(place) = self.place_in_cluster(key) else {
            return Difference::Content;
        };
        let content = |value: &[u8], earlier: Option<&[u8]>| {
            let mut object = object::read(&without_mark(value, earlier)?)?;
            let metadata = object.get_mut("metadata")?;
            metadata.remove(&["generation", "managedFields"]);
            // The status of a custom resource can be the only record of an operator's work.
            if place.known.is_some() {
                object.remove(&["status"]);
            }
            Some(object)
        };
        // A terminating object may have lost finalizers, which come back when its mark is removed.
        let finalizers_from = is_marked(&live).then_some(&old[..]);
        match content(&old, None).zip(content(&live, finalizers_from)) {
            Some((old, live)) if is_same(&old, &live) => Difference::Maintained,
            _ => Difference::Content,
        }
    }

    /// Returns true for a key that Kubernetes writes only for its own bookkeeping.
    pub(super) fn is_maintained(&self, key: &[u8]) -> bool {
        let roots = self.databases.roots;
        let place = roots.split(key).filter(|place| roots.is_kubernetes(place));
        key == b"compact_rev_key"
            || place.is_some_and(|place| {
                BOOKKEEPING.contains(&place.directory)
                    || ["masterleases", "ranges"].contains(&place.directory)
            })
    }
}
