//! A manifest that replaces an unreadable object: one that is corrupt, or whose encryption key is
//! lost. The manifest is stored as it would be at a new key, but keeps the UID of the key's newest
//! readable revision, which the owner references of its dependents contain.

use std::collections::HashMap;
use std::sync::OnceLock;

use super::layout::KeyLayout;
use crate::bolt::Snapshot;
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::{KeyValue, Record};
use crate::k8s::display::{self, Saved};
use crate::k8s::format::cbor;
use crate::k8s::object::{self, MAGIC};
use crate::k8s::object_key::ObjectKey;
use crate::k8s::schema::Schema;
use crate::k8s::server_defaults::{Finished, finish_new, new_uid};
use crate::k8s::verify::verify_encoding;
use crate::value::text::is_text;

/// Returns true if `key` is that of an object, and `written` replaces a value `before` that cannot
/// be read as one. `before` is decrypted if a given key can do that.
pub fn replaces_unreadable(
    layout: &KeyLayout<'_>,
    key: &[u8],
    written: &[u8],
    before: &[u8],
) -> bool {
    // This holds after most edits, and saves decoding the object.
    let has_same_encoding = [MAGIC, cbor::MAGIC, b"{"]
        .iter()
        .any(|prefix| written.starts_with(prefix) && before.starts_with(prefix));
    if (has_same_encoding && verify_encoding(Schema::get(), before).is_ok())
        || object::read(before).is_some()
    {
        return false;
    }
    match layout.cluster_of(&String::from_utf8_lossy(key)) {
        Some(root) => ObjectKey::split_at(key, root.len()).is_some(),
        None => ObjectKey::split(key).is_some_and(|key| key.is_kubernetes()),
    }
}

/// Encodes and completes `written`, which replaces the unreadable value `before`. `former` is the
/// last readable revision, and `sibling` is the value of another object of the resource.
pub fn finish_replacement(
    key: &[u8],
    written: &[u8],
    before: &[u8],
    former: Option<&[u8]>,
    sibling: Option<&[u8]>,
) -> Finished {
    let mut content = written.to_vec();
    // Text that replaces other text may have lost its last newline, which a block scalar needs.
    if is_text(before) && is_text(written) && !written.ends_with(b"\n") {
        content.push(b'\n');
    }
    let uid = || former.and_then(object::uid_of).unwrap_or_else(|| substitute_uid(key, before));
    let former = former.and_then(object::read);
    match display::save(&content, None) {
        Ok(Saved::Changed(encoded)) => {
            match finish_new(key, &encoded, uid, former.as_ref(), sibling) {
                Finished::AsWritten => Finished::Value(encoded),
                finished => finished,
            }
        }
        // Validation refuses the content unless it is a stored value.
        _ => finish_new(key, written, uid, former.as_ref(), sibling),
    }
}

/// Returns the UID of an object that replaces `before` if its former UID is unknown. It does not
/// depend on the object, so that validation can recognize it.
pub fn substitute_uid(key: &[u8], before: &[u8]) -> String {
    new_uid(key, before)
}

/// The file offsets of the records of each live key since its creation, oldest first. They are
/// collected on first use, in one scan of bucket `key`.
#[derive(Default)]
pub struct KeyRevisions(OnceLock<HashMap<Vec<u8>, Vec<u64>>>);

impl KeyRevisions {
    /// Returns the values that `key` has had since its creation, newest first.
    pub fn values<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        key: &[u8],
    ) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let offsets = self.0.get_or_init(|| scan(snapshot)).get(key);
        offsets.into_iter().flatten().rev().filter_map(|&offset| {
            let record = snapshot.element_at(offset).ok()?;
            Some(KeyValue::from_bytes(record.value).ok()?.value)
        })
    }

    /// Returns the newest readable value of `key` that has a UID.
    pub fn last_readable(&self, snapshot: &Snapshot, index: &Index, key: &[u8]) -> Option<Vec<u8>> {
        self.values(snapshot, key)
            .filter_map(|stored| index.keys().decrypt(key, stored).ok())
            .filter(|value| verify_encoding(Schema::get(), value).is_ok())
            .find_map(|value| object::uid_of(&value).map(|_| value.into_owned()))
    }
}

fn scan(snapshot: &Snapshot) -> HashMap<Vec<u8>, Vec<u64>> {
    let mut offsets: HashMap<Vec<u8>, Vec<u64>> = HashMap::new();
    let bucket = bucket(snapshot, KEY_BUCKET).ok().flatten();
    for element in bucket.iter().flat_map(|bucket| bucket.iter()).flatten() {
        let Ok(record) = Record::read(&element) else {
            continue;
        };
        if record.key.is_tombstone {
            offsets.remove(record.kv.key);
        } else {
            offsets.entry(record.kv.key.to_vec()).or_default().push(element.offset);
        }
    }
    offsets
}
