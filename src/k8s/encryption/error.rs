//! Decryption errors, with their advice.

use std::fmt;

use super::cipher::Provider;
use crate::host::terminal::message::Note;

/// The reason why a value cannot be decrypted, or cannot be encrypted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DecryptError {
    /// The value is truncated before its ciphertext.
    Cut,
    /// No key of this provider and name was given.
    NoKey {
        /// The provider that encrypted the value.
        provider: Provider,
        /// The name of the key.
        name: String,
        /// The keys that were given: provider and name.
        given: Vec<String>,
    },
    /// The key with this name has a different secret.
    WrongSecret {
        /// The provider that encrypted the value.
        provider: Provider,
        /// The name of the key.
        name: String,
    },
    /// The key is correct, but the ciphertext is damaged or truncated.
    Damaged,
    /// The value was copied from this etcd key, and is valid only there.
    Elsewhere(String),
    /// Only this KMS plugin can decrypt or encrypt the value.
    Plugin(String),
    /// The value names an unknown provider.
    Provider(String),
}

impl DecryptError {
    /// Returns the hint for the user, if there is one.
    pub fn advice(&self) -> Option<Note> {
        match self {
            DecryptError::NoKey { .. } | DecryptError::WrongSecret { .. } => {
                Some(Note::hint("give the cluster's key file: --encryption-config FILE"))
            }
            DecryptError::Plugin(_) => Some(Note::hint(
                "read it with kube-apiserver; a plain replacement needs the identity provider",
            )),
            _ => None,
        }
    }
}

impl fmt::Display for DecryptError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DecryptError::Cut => f.write_str("encrypted, but truncated before its ciphertext"),
            DecryptError::NoKey { provider, name, given } => {
                let provider = provider.name();
                write!(f, "encrypted with the {provider} key {name:?}")?;
                if !given.is_empty() {
                    write!(f, ", and the key file has only {}", given.join(", "))?;
                }
                Ok(())
            }
            DecryptError::WrongSecret { provider, name } => write!(
                f,
                "encrypted with the {} key {name:?}, but the key file has a different secret",
                provider.name()
            ),
            DecryptError::Damaged => {
                f.write_str("encrypted, but damaged or truncated (the key is correct)")
            }
            DecryptError::Elsewhere(key) => {
                write!(f, "encrypted for the key {key}, from which it was copied")
            }
            DecryptError::Plugin(name) => {
                write!(f, "encrypted by the KMS plugin {name:?}, which alone has the key")
            }
            DecryptError::Provider(name) => {
                write!(f, "encrypted with the unknown provider {name:?}")
            }
        }
    }
}

impl std::error::Error for DecryptError {}
