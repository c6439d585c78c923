//! Kubernetes encryption at rest: decrypts and encrypts objects with the cluster's key file.
//!
//! ```text
//! "k8s:enc:" PROVIDER ":v1:" KEY_NAME ":" ciphertext
//! ```
//!
//! | module | contents |
//! | --- | --- |
//! | [`cipher`] | the providers aescbc, aesgcm and secretbox |
//! | [`keyring`] | chooses the key that decrypts or encrypts a value, or an edit in a journal |
//! | [`config`] | parses kube-apiserver's key file, or a Talos machine configuration |
//! | [`error`] | decryption errors, with their advice |
//!
//! The plaintext is the value that would be stored without encryption. An unchanged value is never
//! re-encrypted, because its ciphertext would change: [`EncryptionKeys::encrypt`] returns the
//! stored bytes. Encryption uses no random numbers, so the same input always gives the same result.

pub mod cipher;
pub mod config;
pub mod error;
pub mod keyring;

pub use super::object::ENCRYPTED;
pub use config::KeyFileError;
pub use error::DecryptError;
pub use keyring::EncryptionKeys;
