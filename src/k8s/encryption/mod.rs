//! Objects that kube-apiserver has encrypted, read and written with the cluster's own key file.
//!
//! ```text
//! "k8s:enc:" PROVIDER ":v1:" NAME OF THE KEY ":" data
//! ```
//!
//! | module | owns |
//! | --- | --- |
//! | [`cipher`] | the data: encrypted text |
//! | [`keyring`] | which key opens a value, and which one seals it |
//! | [`provider_config`] | what a key file says |
//! | [`config`] | kube-apiserver's key file, and a machine configuration of Talos |
//! | [`crate::etcd::mvcc::plaintext_cache`] | the texts of the records that somebody looks at |
//! | [`journal_edits`] | what is written to such objects, in the journal of a mount |
//! | [`error`] | why a value stays closed, and where its key is |
//!
//! The text is what would be stored otherwise. A value that was not changed is never sealed anew,
//! for it would be another one: [`EncryptionKeys::encrypt`] gives back the bytes that are stored. It
//! takes no random numbers, so whoever asks twice gets the same answer.

pub mod cipher;
pub mod config;
pub mod error;
pub mod journal_edits;
pub mod keyring;
pub mod provider_config;
mod resource;

pub use super::object::ENCRYPTED;
pub use config::KeyFileError;
pub use error::DecryptError;
pub use keyring::EncryptionKeys;
