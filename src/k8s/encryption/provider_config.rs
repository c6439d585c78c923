//! The content of an `EncryptionConfiguration`.

use std::fmt;

use super::cipher::Provider;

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
