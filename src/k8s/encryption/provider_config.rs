//! What a key file says.

use std::fmt;

use super::cipher::Provider;

/// A key of the cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct EncryptionKey {
    /// What it is for.
    pub provider: Provider,
    /// Its name, which stands in each value.
    pub name: String,
    /// Its secret, of a [length](Provider::secret_lengths) that the provider has.
    pub secret: Vec<u8>,
}

impl fmt::Debug for EncryptionKey {
    /// The secret is not printed.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.provider.name(), self.name)
    }
}

/// A way to store objects that a key file lists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProviderConfig {
    /// In the clear.
    Identity,
    /// With this key.
    Key(EncryptionKey),
    /// By this plugin.
    Plugin(String),
}

/// The ways for some resources, the first of which is for new objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceConfig {
    /// `keyring`, `*.apps`, `*.`, `*.*` …
    pub resources: Vec<String>,
    /// In the order of the key file.
    pub ways: Vec<ProviderConfig>,
}
