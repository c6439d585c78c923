//! The keyring: chooses the key that decrypts or encrypts a value.

use std::any::Any;
use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use super::ENCRYPTED;
use super::cipher::{self, Provider};
use super::error::DecryptError;
use crate::fs::program::{Keyring, Undecryptable};
use crate::k8s::apply_form;
use crate::k8s::format::cbor;
use crate::k8s::object::MAGIC;
use crate::k8s::object_key::ObjectKey;
use crate::k8s::placement::{Identity, KeyParts};
use crate::k8s::resources::{directory_of, full_name, group_of};
use crate::value::object::Node;

/// The separator between the provider name and the key name.
const VERSION: &[u8] = b":v1:";
/// The maximum length of a key name in a message, in bytes.
const MAX_NAME_LEN: usize = 100;

/// The encryption keys of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EncryptionKeys {
    keys: Vec<EncryptionKey>,
    /// The providers for new objects, from the first key file.
    entries: Vec<ResourceConfig>,
}

/// The parts of an encrypted value.
struct EncryptedValue<'a> {
    provider: Provider,
    /// The key name, a colon, and the ciphertext. The name can contain colons.
    rest: &'a [u8],
}

impl EncryptionKeys {
    /// Collects the keys of one key file.
    pub fn new(entries: Vec<ResourceConfig>) -> EncryptionKeys {
        let providers = entries.iter().flat_map(|entry| &entry.providers);
        let mut keys: Vec<EncryptionKey> = Vec::new();
        for provider in providers {
            if let ProviderConfig::Key(key) = provider
                && !keys.contains(key)
            {
                keys.push(key.clone());
            }
        }
        EncryptionKeys { keys, entries }
    }

    /// Adds the keys of another file: each API server of a cluster can have its own. The first file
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

    /// Returns true if neither a key nor another provider is configured.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.entries.is_empty()
    }

    /// Returns the keys, in the order of the files.
    pub fn all(&self) -> &[EncryptionKey] {
        &self.keys
    }

    /// Returns the plaintext of a value that is stored at `etcd_key`, or the value itself if it is
    /// not encrypted.
    ///
    /// # Errors
    /// The key is missing or wrong, or the value is damaged or was copied from another etcd key.
    pub fn decrypt<'a>(
        &self,
        etcd_key: &[u8],
        stored: &'a [u8],
    ) -> Result<Cow<'a, [u8]>, DecryptError> {
        if !stored.starts_with(ENCRYPTED) {
            return Ok(Cow::Borrowed(stored));
        }
        self.decrypt_with_key(etcd_key, stored).map(|(plaintext, _)| Cow::Owned(plaintext))
    }

    /// Decrypts a value whose etcd key is unknown. That key is derived from the object's metadata.
    ///
    /// # Errors
    /// As [`decrypt`](Self::decrypt).
    pub fn decrypt_anywhere<'a>(&self, stored: &'a [u8]) -> Result<Cow<'a, [u8]>, DecryptError> {
        // aesgcm authenticates the etcd key. It fails for this placeholder, and names the real one.
        match self.decrypt(b"/registry/-/-", stored) {
            Err(DecryptError::Elsewhere(key)) => self.decrypt(key.as_bytes(), stored),
            result => result,
        }
    }

    fn decrypt_with_key(
        &self,
        etcd_key: &[u8],
        stored: &[u8],
    ) -> Result<(Vec<u8>, &EncryptionKey), DecryptError> {
        let encrypted = EncryptedValue::read(stored)?;
        let has_provider = |key: &&EncryptionKey| key.provider == encrypted.provider;
        let mut candidate = None;
        for key in self.keys.iter().filter(has_provider) {
            let Some(data) = encrypted.ciphertext_for(key) else {
                continue;
            };
            // A wrong aescbc key sometimes yields valid padding by chance.
            let plaintext = cipher::decrypt(key.provider, &key.secret, etcd_key, data);
            if let Some(plaintext) = plaintext.filter(|plaintext| is_object(plaintext)) {
                return Ok((plaintext, key));
            }
            let has_right_secret = can_decrypt_start(key, data);
            // Two keys can have the same name.
            if candidate.is_none() || has_right_secret {
                candidate = Some((key, data, has_right_secret));
            }
        }

        // No key has worked. Find the most specific reason.
        let Some((key, data, has_right_secret)) = candidate else {
            return Err(encrypted.missing_key_error(&self.keys));
        };
        if data.len() < encrypted.provider.min_data_len() {
            return Err(DecryptError::Cut);
        }
        if !has_right_secret {
            return Err(DecryptError::WrongSecret {
                provider: key.provider,
                name: key.name.clone(),
            });
        }
        Err(match original_key(etcd_key, key, data) {
            Some(other) => DecryptError::Elsewhere(other),
            None => DecryptError::Damaged,
        })
    }

    /// Returns the value to store for `plaintext` at `etcd_key`, whose current value is `before`.
    /// The result is `before` itself if the plaintext is unchanged. Otherwise the plaintext is
    /// encrypted as `before` was, or for a new etcd key as kube-apiserver would encrypt it.
    ///
    /// # Errors
    /// Only a KMS plugin could encrypt the value.
    pub fn encrypt<'a>(
        &self,
        etcd_key: &[u8],
        plaintext: &'a [u8],
        before: Option<&'a [u8]>,
    ) -> Result<Cow<'a, [u8]>, DecryptError> {
        let key = match before {
            Some(before) if before.starts_with(ENCRYPTED) => {
                match self.decrypt_with_key(etcd_key, before) {
                    Ok((old_plaintext, _)) if old_plaintext == plaintext => {
                        return Ok(Cow::Borrowed(before));
                    }
                    Ok((_, key)) => Some(key),
                    Err(_) => self.key_for_new(etcd_key, plaintext)?,
                }
            }
            Some(before) if is_object(before) || !is_object(plaintext) => None,
            // An object that replaces a corrupt value is a new one.
            _ => self.key_for_new(etcd_key, plaintext)?,
        };
        // Copied ciphertext is not encrypted a second time.
        if plaintext.starts_with(ENCRYPTED) {
            return Ok(Cow::Borrowed(plaintext));
        }
        let encrypted = key.and_then(|key| key.encrypt(etcd_key, plaintext));
        Ok(encrypted.map_or(Cow::Borrowed(plaintext), Cow::Owned))
    }

    /// Returns the value `stored` of `etcd_key` under the key that has encrypted `model`, the value
    /// of `model_etcd_key`. Returns `None` unless both values are encrypted with known keys.
    pub fn reencrypt(
        &self,
        etcd_key: &[u8],
        stored: &[u8],
        model_etcd_key: &[u8],
        model: &[u8],
    ) -> Option<Vec<u8>> {
        let (plaintext, old_key) = self.decrypt_with_key(etcd_key, stored).ok()?;
        let (_, new_key) = self.decrypt_with_key(model_etcd_key, model).ok()?;
        if old_key == new_key {
            return Some(stored.to_vec());
        }
        new_key.encrypt(etcd_key, &plaintext)
    }

    /// Returns the key for a new object, or `None` if the object is stored unencrypted.
    fn key_for_new(
        &self,
        etcd_key: &[u8],
        plaintext: &[u8],
    ) -> Result<Option<&EncryptionKey>, DecryptError> {
        let Some(entry) = find_entry(&self.entries, etcd_key, plaintext) else {
            return Ok(None);
        };
        // kube-apiserver reads the values of every listed provider, so a KMS plugin can be skipped.
        let mut plugin = None;
        for provider in &entry.providers {
            match provider {
                ProviderConfig::Identity => return Ok(None),
                ProviderConfig::Key(key) => return Ok(Some(key)),
                ProviderConfig::Plugin(name) => plugin = plugin.or(Some(name)),
            }
        }
        plugin.map_or(Ok(None), |name| Err(DecryptError::Plugin(name.clone())))
    }
}

impl<'a> EncryptedValue<'a> {
    fn read(stored: &'a [u8]) -> Result<EncryptedValue<'a>, DecryptError> {
        let rest = stored.strip_prefix(ENCRYPTED).ok_or(DecryptError::Cut)?;
        let name = rest.split(|&byte| byte == b':').next().unwrap_or_default();
        let after_name = rest.get(name.len()..).unwrap_or_default();
        let format_name = |bytes: &[u8]| {
            let bytes = bytes.get(..MAX_NAME_LEN).unwrap_or(bytes);
            String::from_utf8_lossy(bytes).into_owned()
        };
        if after_name.is_empty() {
            return Err(DecryptError::Cut);
        }
        if name == b"kms" {
            // ":v1:PLUGIN:" or ":v2:PLUGIN:"
            let plugin = after_name.split(|&byte| byte == b':').nth(2);
            return Err(DecryptError::Plugin(format_name(plugin.unwrap_or_default())));
        }
        let provider =
            Provider::ALL.into_iter().find(|provider| provider.name().as_bytes() == name);
        match (provider, after_name.strip_prefix(VERSION)) {
            (Some(provider), Some(rest)) => Ok(EncryptedValue { provider, rest }),
            (Some(_), None) if VERSION.starts_with(after_name) => Err(DecryptError::Cut),
            (Some(_), None) => {
                // Report the unknown version with the name, as in `aescbc:v2`.
                let end = after_name.iter().skip(1).position(|&byte| byte == b':');
                let version = end.and_then(|end| after_name.get(..end + 1)).unwrap_or(after_name);
                Err(DecryptError::Provider(format_name(&[name, version].concat())))
            }
            (None, _) => Err(DecryptError::Provider(format_name(name))),
        }
    }

    /// Returns the ciphertext if the value names `key`.
    fn ciphertext_for(&self, key: &EncryptionKey) -> Option<&'a [u8]> {
        let rest = self.rest.strip_prefix(key.name.as_bytes())?;
        rest.strip_prefix(b":")
    }

    /// Creates the error for a key name that is not in `keys`. The end of the name is a guess,
    /// because the ciphertext follows it.
    fn missing_key_error(&self, keys: &[EncryptionKey]) -> DecryptError {
        let start = self.rest.iter().copied().take(MAX_NAME_LEN);
        let printable: Vec<u8> = start.take_while(u8::is_ascii_graphic).collect();
        let Some(end) = printable.iter().rposition(|&byte| byte == b':') else {
            return DecryptError::Cut;
        };
        DecryptError::NoKey {
            provider: self.provider,
            name: String::from_utf8_lossy(printable.get(..end).unwrap_or_default()).into_owned(),
            given: keys.iter().map(|key| format!("{key:?}")).collect(),
        }
    }
}

/// Returns the provider and the key name of an encrypted value, as in `aescbc key "key1"`. A name
/// is cut at its first colon, because the ciphertext may have colons too.
pub fn key_label(stored: &[u8]) -> Option<String> {
    let mut parts = stored.strip_prefix(ENCRYPTED)?.split(|&byte| byte == b':');
    let mut next = || {
        let part = parts.next()?;
        Some(String::from_utf8_lossy(part.get(..MAX_NAME_LEN).unwrap_or(part)))
    };
    let (provider, _version, name) = (next()?, next()?, next()?);
    Some(format!("{} key {name:?}", provider.escape_debug()))
}

/// Returns true if `plaintext` starts like a stored object: protobuf, JSON or CBOR.
fn is_object(plaintext: &[u8]) -> bool {
    plaintext.starts_with(MAGIC)
        || plaintext.starts_with(b"{")
        || plaintext.starts_with(cbor::MAGIC)
}

/// Returns true if `key` decrypts the start of `data` to the start of an object.
fn can_decrypt_start(key: &EncryptionKey, data: &[u8]) -> bool {
    // The shortest data holds at least one byte of plaintext, so the sample holds about 16.
    const EXTRA_BYTES: usize = 15;
    let sample_len = key.provider.min_data_len() + EXTRA_BYTES;
    let sample = data.get(..sample_len).unwrap_or(data);
    let start = cipher::decrypt_unverified(key.provider, &key.secret, sample);
    // A wrong secret yields `{` once in 256 times, so JSON must continue with printable ASCII.
    start.is_some_and(|start| {
        start.starts_with(MAGIC)
            || start.starts_with(cbor::MAGIC)
            || (start.starts_with(b"{") && start.iter().all(|byte| (b' '..=b'~').contains(byte)))
    })
}

// The content of an `EncryptionConfiguration`.

/// An encryption key of the cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct EncryptionKey {
    /// The provider that uses the key.
    pub provider: Provider,
    /// The name, which is stored in each encrypted value.
    pub name: String,
    /// The secret, with a [length](Provider::secret_lengths) that the provider accepts.
    pub secret: Vec<u8>,
}

impl EncryptionKey {
    /// Returns the value to store for `plaintext` at `etcd_key`.
    fn encrypt(&self, etcd_key: &[u8], plaintext: &[u8]) -> Option<Vec<u8>> {
        let data = cipher::encrypt(self.provider, &self.secret, etcd_key, plaintext)?;
        let provider = self.provider.name().as_bytes();
        Some([ENCRYPTED, provider, VERSION, self.name.as_bytes(), b":", &data].concat())
    }
}

impl fmt::Debug for EncryptionKey {
    /// The secret is not printed.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.provider.name(), self.name)
    }
}

/// One provider of a key file. A provider with several keys has one entry for each key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProviderConfig {
    /// `identity`: no encryption.
    Identity,
    /// Encryption with this key.
    Key(EncryptionKey),
    /// Encryption by the KMS plugin with this name.
    Plugin(String),
}

/// The providers for a set of resources. The first provider encrypts new objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceConfig {
    /// Resource names or wildcards: `secrets`, `*.apps`, `*.`, `*.*`.
    pub resources: Vec<String>,
    /// The providers, in the order of the key file.
    pub providers: Vec<ProviderConfig>,
}

// Maps etcd keys to the resource names that an `EncryptionConfiguration` uses.

/// Returns the entry of a key file that applies to the object `plaintext` at `etcd_key`.
fn find_entry<'a>(
    entries: &'a [ResourceConfig],
    etcd_key: &[u8],
    plaintext: &[u8],
) -> Option<&'a ResourceConfig> {
    let (name, group) = split_key(etcd_key, plaintext)?.plural_and_group();
    let group = match group {
        Some(group) => group.to_owned(),
        None => {
            let object = apply_form::read(plaintext)?;
            let api_version = text_member(&object, "apiVersion")?;
            group_of(&api_version).to_owned()
        }
    };
    // The most specific match wins, regardless of the order in the file.
    let selectors = [full_name(name, &group), format!("*.{group}"), "*.*".to_owned()];
    selectors.iter().find_map(|selector| {
        let lists_selector = |entry: &&ResourceConfig| entry.resources.contains(selector);
        entries.iter().find(lists_selector)
    })
}

/// Splits the key of the object `plaintext`, whose kind shows where an unusual prefix ends.
fn split_key<'k>(etcd_key: &'k [u8], plaintext: &[u8]) -> Option<ObjectKey<'k>> {
    let default_split = ObjectKey::split(etcd_key);
    if default_split.is_some_and(|key| key.is_kubernetes() && key.known.is_some()) {
        return default_split;
    }
    let object = apply_form::read(plaintext);
    match object.and_then(|object| KeyParts::of(etcd_key, &Identity::of(&object))) {
        Some(parts) => ObjectKey::split_at(etcd_key, parts.root.len()),
        None => default_split,
    }
}

fn text_member(node: &Node, name: &str) -> Option<String> {
    node.get(name).and_then(Node::as_text).map(str::to_owned)
}

/// Returns the etcd key for which `data`, now stored at `etcd_key`, was encrypted. The metadata in
/// the plaintext suggests that key, and the authentication tag proves it.
fn original_key(etcd_key: &[u8], key: &EncryptionKey, data: &[u8]) -> Option<String> {
    let plaintext = cipher::decrypt_unverified(key.provider, &key.secret, data)?;
    let object = apply_form::read(&plaintext)?;
    let metadata = object.get("metadata")?;
    let name = text_member(metadata, "name")?;
    let name = match text_member(metadata, "namespace") {
        Some(namespace) => format!("{namespace}/{name}"),
        None => name,
    };
    let object_key = ObjectKey::split(etcd_key)?;
    let api_version = text_member(&object, "apiVersion").unwrap_or_default();
    let kind = text_member(&object, "kind").unwrap_or_default();
    let directories = [object_key.directory.to_owned(), directory_of(&api_version, &kind)];
    let key_in = |directory: String| format!("{}{directory}/{name}", object_key.root);
    let can_decrypt = |other: &String| {
        cipher::decrypt(key.provider, &key.secret, other.as_bytes(), data).is_some()
    };
    directories.into_iter().map(key_in).find(can_decrypt)
}

// Encrypts uncommitted edits of encrypted objects: the journal of a mount must not contain their
// plaintext.

/// The prefix of encrypted content in a journal.
const MARK: &[u8] = b"boltfs:enc:v1:";
/// The label from which the journal key is derived.
const PURPOSE: &[u8] = b"boltfs journal";

impl EncryptionKeys {
    /// Downcasts `keyring`. Returns an empty keyring if there is none.
    pub fn of(keyring: Option<Arc<dyn Keyring>>) -> Arc<EncryptionKeys> {
        let any: Option<Arc<dyn Any + Send + Sync>> = keyring.map(|keyring| keyring as _);
        let keys = any.and_then(|any| any.downcast().ok());
        keys.unwrap_or_default()
    }
}

impl Keyring for EncryptionKeys {
    fn is_empty(&self) -> bool {
        EncryptionKeys::is_empty(self)
    }

    fn can_encrypt(&self) -> bool {
        !self.all().is_empty()
    }

    fn undecryptable(&self, stored: &[u8]) -> Option<Undecryptable> {
        let error = self.decrypt_anywhere(stored).err()?;
        Some(Undecryptable { why: error.to_string(), advice: error.advice() })
    }

    fn ciphertext_prefix(&self) -> &'static [u8] {
        ENCRYPTED
    }

    fn encrypt_edit(&self, content: &[u8]) -> Option<Vec<u8>> {
        let secret = cipher::derive_secret(&self.all().first()?.secret, PURPOSE)?;
        let ciphertext = cipher::encrypt(Provider::SecretBox, &secret, PURPOSE, content)?;
        Some([MARK, &ciphertext].concat())
    }

    fn decrypt_edit(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        let ciphertext = bytes.strip_prefix(MARK)?;
        self.all().iter().find_map(|key| {
            let secret = cipher::derive_secret(&key.secret, PURPOSE)?;
            cipher::decrypt(Provider::SecretBox, &secret, PURPOSE, ciphertext)
        })
    }
}
