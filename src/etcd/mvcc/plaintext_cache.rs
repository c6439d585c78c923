//! What encrypted records hold, by the place of the record.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use crate::etcd::mvcc::record::KeyValue;
use crate::k8s::encryption::ENCRYPTED;
use crate::k8s::encryption::keyring::EncryptionKeys;

/// The texts of encrypted records. Each is decrypted when it is first asked for, and kept: whoever
/// looks at it holds a reference, as to a value in the file. It is in memory alone.
#[derive(Debug, Clone, Default)]
pub struct PlaintextCache {
    keys: Arc<EncryptionKeys>,
    by_offset: Arc<HashMap<u64, Text>>,
}

/// `None` for a value that no key opens.
type Text = OnceLock<Option<Box<[u8]>>>;

impl PlaintextCache {
    /// The texts of those of `records` that are encrypted: where each lies, and what it says.
    pub fn of<'a>(
        keys: Arc<EncryptionKeys>,
        records: impl Iterator<Item = (u64, KeyValue<'a>)>,
    ) -> PlaintextCache {
        if keys.is_empty() {
            return PlaintextCache::default();
        }
        let sealed = records.filter(|(_, kv)| kv.value.starts_with(ENCRYPTED));
        let by_offset = sealed.map(|(offset, _)| (offset, OnceLock::new()));
        PlaintextCache {
            by_offset: Arc::new(by_offset.collect()),
            keys,
        }
    }

    /// The record at `offset` with its text for its value. It keeps a value that no key opens.
    pub fn open<'a>(&'a self, offset: u64, kv: KeyValue<'a>) -> KeyValue<'a> {
        let Some(text) = self.by_offset.get(&offset) else {
            return kv;
        };
        let open = || {
            self.keys
                .decrypt(kv.key, kv.value)
                .ok()
                .map(|text| text.into())
        };
        match text.get_or_init(open) {
            Some(text) => KeyValue { value: text, ..kv },
            None => kv,
        }
    }

    /// The keys that open them.
    pub fn keys(&self) -> &Arc<EncryptionKeys> {
        &self.keys
    }
}
