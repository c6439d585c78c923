//! What a person writes to the file of an encrypted object, until it is committed: the journal of a
//! mount must not have it in the clear.

use std::any::Any;
use std::sync::Arc;

use super::cipher::{self, Provider};
use super::keyring::EncryptionKeys;
use crate::keyspace::keyring::{Keyring, Undecryptable};

/// What encrypted content in a journal starts with.
pub const MARK: &[u8] = b"boltfs:enc:v1:";
/// What its key is made for.
const PURPOSE: &[u8] = b"boltfs journal";

impl EncryptionKeys {
    /// What `keyring` are here.
    pub fn of(keyring: Option<Arc<dyn Keyring>>) -> Arc<EncryptionKeys> {
        let any: Option<Arc<dyn Any + Send + Sync>> = keyring.map(|keyring| keyring as _);
        let keys = any.and_then(|any| any.downcast().ok());
        keys.unwrap_or_default()
    }
}

impl Keyring for EncryptionKeys {
    fn is_empty(&self) -> bool {
        self.is_empty()
    }

    fn can_encrypt(&self) -> bool {
        !self.all().is_empty()
    }

    fn undecryptable(&self, stored: &[u8]) -> Option<Undecryptable> {
        let closed = self.decrypt_anywhere(stored).err()?;
        Some(Undecryptable {
            why: closed.to_string(),
            advice: closed.advice(),
        })
    }

    fn encrypt_edit(&self, content: &[u8]) -> Option<Vec<u8>> {
        let secret = cipher::derived(&self.all().first()?.secret, PURPOSE)?;
        let sealed = cipher::encrypt(Provider::SecretBox, &secret, PURPOSE, content)?;
        Some([MARK, &sealed].concat())
    }

    fn decrypt_edit(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        let sealed = bytes.strip_prefix(MARK)?;
        let mut keyring = self.all().iter();
        keyring.find_map(|key| {
            let secret = cipher::derived(&key.secret, PURPOSE)?;
            cipher::decrypt(Provider::SecretBox, &secret, PURPOSE, sealed)
        })
    }
}
