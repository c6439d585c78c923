//! The creationTimestamp of the objects that boltfs creates.

use std::sync::LazyLock;
use std::time::{SystemTime, UNIX_EPOCH};

use super::well_known_types::{Precision, write_time};
use crate::value::object::Node;

/// The creationTimestamp of new objects. It is fixed for the process, so that an edit always
/// produces the same bytes.
pub static NOW: LazyLock<i64> = LazyLock::new(|| {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_secs().cast_signed())
});

/// Returns true for an object that boltfs has created from a manifest, and false for one that a
/// server has stored before.
pub fn is_from_manifest(object: &Node) -> bool {
    let created = object.text_at(&["metadata", "creationTimestamp"]);
    created.is_empty() || creation_timestamp().as_deref() == Some(created)
}

/// Returns the creationTimestamp of new objects.
pub fn creation_timestamp() -> Option<String> {
    write_time(*NOW, 0, Precision::Seconds)
}
