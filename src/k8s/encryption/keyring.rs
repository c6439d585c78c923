//! Which key opens a value, and which one seals it.

use std::borrow::Cow;

use super::cipher::{self, Provider};
use super::error::DecryptError;
use super::provider_config::{EncryptionKey, ProviderConfig, ResourceConfig};
use super::{ENCRYPTED, resource};
use crate::k8s::format::cbor;
use crate::k8s::object::MAGIC;

/// Between the name of a provider and that of a key.
const VERSION: &[u8] = b":v1:";
/// Longest name of a key that is told, in bytes.
const LONGEST_NAME: usize = 100;

/// The keys of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EncryptionKeys {
    keys: Vec<EncryptionKey>,
    /// What the first key file says of new objects.
    entries: Vec<ResourceConfig>,
}

/// A stored value that is encrypted, in its parts.
struct Sealed<'a> {
    provider: Provider,
    /// The name of the key, a colon, and data. The name can have colons.
    rest: &'a [u8],
}

impl EncryptionKeys {
    /// The keys of one key file.
    pub fn new(entries: Vec<ResourceConfig>) -> EncryptionKeys {
        let ways = entries.iter().flat_map(|entry| &entry.ways);
        let mut keys: Vec<EncryptionKey> = Vec::new();
        for way in ways {
            if let ProviderConfig::Key(key) = way
                && !keys.contains(key)
            {
                keys.push(key.clone());
            }
        }
        EncryptionKeys { keys, entries }
    }

    /// Adds the keys of another file: a cluster can have one for each of its servers. The first one
    /// decides how new objects are stored.
    pub fn add(&mut self, other: EncryptionKeys) {
        if self.entries.is_empty() {
            self.entries = other.entries;
        }
        for key in other.keys {
            if !self.keys.contains(&key) {
                self.keys.push(key);
            }
        }
    }

    /// Whether nothing is known of the cluster: no key, and no other way for its objects.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.entries.is_empty()
    }

    /// The keys, in the order of the files.
    pub fn all(&self) -> &[EncryptionKey] {
        &self.keys
    }

    /// The text of a value that is stored at `etcd_key`: the value itself if it is not encrypted.
    ///
    /// # Errors
    /// Why it cannot be read.
    pub fn decrypt<'a>(
        &self,
        etcd_key: &[u8],
        stored: &'a [u8],
    ) -> Result<Cow<'a, [u8]>, DecryptError> {
        if !stored.starts_with(ENCRYPTED) {
            return Ok(Cow::Borrowed(stored));
        }
        self.opened(etcd_key, stored)
            .map(|(text, _)| Cow::Owned(text))
    }

    /// The text of a value of which nobody knows where it is stored: the object in it tells.
    ///
    /// # Errors
    /// As [`decrypt`](Self::decrypt).
    pub fn decrypt_anywhere<'a>(&self, stored: &'a [u8]) -> Result<Cow<'a, [u8]>, DecryptError> {
        match self.decrypt(b"/registry/-/-", stored) {
            Err(DecryptError::Elsewhere(key)) => self.decrypt(key.as_bytes(), stored),
            opened => opened,
        }
    }

    fn opened(
        &self,
        etcd_key: &[u8],
        stored: &[u8],
    ) -> Result<(Vec<u8>, &EncryptionKey), DecryptError> {
        let sealed = Sealed::read(stored)?;
        let fits = |key: &&EncryptionKey| key.provider == sealed.provider;
        let mut named = None;
        for key in self.keys.iter().filter(fits) {
            let Some(data) = sealed.data(key) else {
                continue;
            };
            // The padding of aescbc is right by chance now and then.
            let text = cipher::decrypt(key.provider, &key.secret, etcd_key, data);
            if let Some(text) = text.filter(|text| is_object(text)) {
                return Ok((text, key));
            }
            let is_right = is_started(key, data);
            // Two keys may have one name.
            if named.is_none() || is_right {
                named = Some((key, data, is_right));
            }
        }
        Err(match named {
            None => sealed.no_key(&self.keys),
            Some((_, data, _)) if data.len() < sealed.provider.least() => DecryptError::Cut,
            Some((key, _, false)) => DecryptError::OtherSecret {
                provider: key.provider,
                name: key.name.clone(),
            },
            Some((key, data, true)) => match resource::of_copy(etcd_key, key, data) {
                Some(other) => DecryptError::Elsewhere(other),
                None => DecryptError::Damaged,
            },
        })
    }

    /// The value to store for `text` at `etcd_key`, where `before` is stored: that one if it has
    /// this text; otherwise encrypted as `before` was, and for a new key as the server would do it.
    ///
    /// # Errors
    /// Only a plugin could encrypt it.
    pub fn encrypt<'a>(
        &self,
        etcd_key: &[u8],
        text: &'a [u8],
        before: Option<&'a [u8]>,
    ) -> Result<Cow<'a, [u8]>, DecryptError> {
        let key = match before {
            Some(before) if before.starts_with(ENCRYPTED) => match self.opened(etcd_key, before) {
                Ok((known, _)) if known == text => return Ok(Cow::Borrowed(before)),
                Ok((_, key)) => Some(key),
                Err(_) => self.for_new(etcd_key, text)?,
            },
            Some(_) => None,
            None => self.for_new(etcd_key, text)?,
        };
        // What was copied as it is stored.
        let key = key.filter(|_| !text.starts_with(ENCRYPTED));
        let sealed = key.and_then(|key| {
            let data = cipher::encrypt(key.provider, &key.secret, etcd_key, text)?;
            let provider = key.provider.name().as_bytes();
            let name = key.name.as_bytes();
            Some([ENCRYPTED, provider, VERSION, name, b":", &data].concat())
        });
        Ok(sealed.map_or(Cow::Borrowed(text), Cow::Owned))
    }

    /// The key that a new object gets; `None` for one that is stored in the clear.
    fn for_new(
        &self,
        etcd_key: &[u8],
        text: &[u8],
    ) -> Result<Option<&EncryptionKey>, DecryptError> {
        let Some(entry) = resource::entry(&self.entries, etcd_key, text) else {
            return Ok(None);
        };
        // The server reads what any of the ways has made.
        let mut plugin = None;
        for way in &entry.ways {
            match way {
                ProviderConfig::Identity => return Ok(None),
                ProviderConfig::Key(key) => return Ok(Some(key)),
                ProviderConfig::Plugin(name) => plugin = plugin.or(Some(name)),
            }
        }
        plugin.map_or(Ok(None), |name| Err(DecryptError::Plugin(name.clone())))
    }
}

impl<'a> Sealed<'a> {
    fn read(stored: &'a [u8]) -> Result<Sealed<'a>, DecryptError> {
        let rest = stored.strip_prefix(ENCRYPTED).ok_or(DecryptError::Cut)?;
        let name = rest.split(|&byte| byte == b':').next().unwrap_or_default();
        let after = rest.get(name.len()..).unwrap_or_default();
        let shown = |bytes: &[u8]| {
            let bytes = bytes.get(..LONGEST_NAME).unwrap_or(bytes);
            String::from_utf8_lossy(bytes).into_owned()
        };
        if after.is_empty() {
            return Err(DecryptError::Cut);
        }
        if name == b"kms" {
            // ":v1:PLUGIN:" or ":v2:PLUGIN:"
            let plugin = after.split(|&byte| byte == b':').nth(2);
            return Err(DecryptError::Plugin(shown(plugin.unwrap_or_default())));
        }
        let mut all = Provider::ALL.into_iter();
        let provider = all.find(|provider| provider.name().as_bytes() == name);
        match (provider, after.strip_prefix(VERSION)) {
            (Some(provider), Some(rest)) => Ok(Sealed { provider, rest }),
            (Some(_), None) if VERSION.starts_with(after) => Err(DecryptError::Cut),
            (Some(_), None) => {
                let end = after.iter().skip(1).position(|&byte| byte == b':');
                let version = end.and_then(|end| after.get(..end + 1)).unwrap_or(after);
                Err(DecryptError::Provider(shown(&[name, version].concat())))
            }
            (None, _) => Err(DecryptError::Provider(shown(name))),
        }
    }

    /// What follows the name of `key`, if the value has it.
    fn data(&self, key: &EncryptionKey) -> Option<&'a [u8]> {
        let rest = self.rest.strip_prefix(key.name.as_bytes())?;
        rest.strip_prefix(b":")
    }

    /// That none of `keys` has the name in the value. Where this ends is a guess: data follows it.
    fn no_key(&self, keys: &[EncryptionKey]) -> DecryptError {
        let is_name = |&byte: &u8| byte.is_ascii_graphic();
        let text = self
            .rest
            .iter()
            .take(LONGEST_NAME)
            .take_while(|b| is_name(b));
        let text: Vec<u8> = text.copied().collect();
        let Some(end) = text.iter().rposition(|&byte| byte == b':') else {
            return DecryptError::Cut;
        };
        DecryptError::NoKey {
            provider: self.provider,
            name: String::from_utf8_lossy(text.get(..end).unwrap_or_default()).into_owned(),
            given: keys.iter().map(|key| format!("{key:?}")).collect(),
        }
    }
}

/// Whether this is what the server stores: protobuf, JSON or CBOR.
fn is_object(text: &[u8]) -> bool {
    text.starts_with(MAGIC) || text.starts_with(b"{") || text.starts_with(cbor::MAGIC)
}

/// Whether the secret of `key` gives the start of an object, whatever follows.
fn is_started(key: &EncryptionKey, data: &[u8]) -> bool {
    // Of the text, 16 bytes or a few more.
    let first = data.get(..key.provider.least() + 15).unwrap_or(data);
    let start = cipher::unproven(key.provider, &key.secret, first);
    // Any secret makes a brace of one byte in 256: the names of its members follow it.
    start.is_some_and(|start| {
        start.starts_with(MAGIC)
            || start.starts_with(cbor::MAGIC)
            || start.starts_with(b"{") && start.iter().all(|byte| (b' '..=b'~').contains(byte))
    })
}
