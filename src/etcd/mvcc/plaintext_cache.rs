//! A cache of the plaintexts of encrypted values, by the file offset of the MVCC record.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use crate::etcd::mvcc::record::KeyValue;
use crate::k8s::encryption::ENCRYPTED;
use crate::k8s::encryption::keyring::EncryptionKeys;

/// The plaintexts of encrypted records, in memory only. Each is decrypted on first access and never
/// evicted, so that callers can borrow it like a value in the file.
#[derive(Debug, Clone, Default)]
pub struct PlaintextCache {
    keys: Arc<EncryptionKeys>,
    by_offset: Arc<HashMap<u64, PlaintextSlot>>,
}

/// The result of a decryption, set on first access: `None` if the keyring cannot decrypt the value.
type PlaintextSlot = OnceLock<Option<Box<[u8]>>>;

impl PlaintextCache {
    /// Creates an empty slot for each encrypted record. `records` are pairs of offset and content.
    pub fn new<'a>(
        keys: Arc<EncryptionKeys>,
        records: impl Iterator<Item = (u64, KeyValue<'a>)>,
    ) -> PlaintextCache {
        if keys.is_empty() {
            return PlaintextCache::default();
        }
        let by_offset = records
            .filter(|(_, kv)| kv.value.starts_with(ENCRYPTED))
            .map(|(offset, _)| (offset, OnceLock::new()));
        PlaintextCache { by_offset: Arc::new(by_offset.collect()), keys }
    }

    /// Replaces the value of `kv`, the record at `offset`, by its plaintext if it can be decrypted.
    pub fn decrypt<'a>(&'a self, offset: u64, kv: KeyValue<'a>) -> KeyValue<'a> {
        let Some(slot) = self.by_offset.get(&offset) else {
            return kv;
        };
        let decrypt = || self.keys.decrypt(kv.key, kv.value).ok().map(|text| text.into());
        match slot.get_or_init(decrypt) {
            Some(text) => KeyValue { value: text, ..kv },
            None => kv,
        }
    }

    /// Returns the keyring.
    pub fn keys(&self) -> &Arc<EncryptionKeys> {
        &self.keys
    }
}
