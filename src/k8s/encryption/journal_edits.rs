//! Encrypts uncommitted edits of encrypted objects: the journal of a mount must not contain their
//! plaintext.

use std::any::Any;
use std::sync::Arc;

use super::cipher::{self, Provider};
use super::keyring::EncryptionKeys;
use crate::fs::program::keyring::{Keyring, Undecryptable};

/// The prefix of encrypted content in a journal.
pub const MARK: &[u8] = b"boltfs:enc:v1:";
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
        Some(Undecryptable {
            why: error.to_string(),
            advice: error.advice(),
        })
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
