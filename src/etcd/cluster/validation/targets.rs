//! The objects that references lead to, as far as they were looked up.

use std::collections::HashMap;

/// The state of the cluster in which a reference is followed.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum State {
    Before,
    After,
}

/// The result of looking up the target of a reference.
#[derive(Clone)]
pub(super) enum Lookup {
    Found {
        uid: String,
        /// The `spec.volumeName` of a claim. It is empty until the claim is bound.
        volume: String,
    },
    Gone,
    /// The target is unreadable, or the commit deletes it.
    AssumedPresent,
}

/// The targets that were looked up. Thousands of objects can have the same large owner.
#[derive(Default)]
pub(super) struct Targets(pub HashMap<(String, State), Lookup>);
