//! Why a value stays closed, and where its key is.

use std::fmt;

use super::cipher::Provider;

/// Why an encrypted value cannot be read, or one cannot be encrypted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DecryptError {
    /// It ends before its text begins.
    Cut,
    /// No key of this provider and name was given.
    NoKey {
        /// What it was encrypted with.
        provider: Provider,
        /// The name of the key.
        name: String,
        /// The keys that were given: provider and name.
        given: Vec<String>,
    },
    /// The key of this name has another secret.
    OtherSecret {
        /// What it was encrypted with.
        provider: Provider,
        /// The name of the key.
        name: String,
    },
    /// The key is right, and the value is not whole.
    Damaged,
    /// The value was copied from this key of etcd, and counts only there.
    Elsewhere(String),
    /// Only this plugin can open or seal it.
    Plugin(String),
    /// The key file has no way for it that is known.
    Provider(String),
}

/// Where clusters have the key file. The names of keys tell who made them.
fn where_it_is(provider: Provider, name: &str) -> &'static str {
    const OF_RANCHER: &str = "k3s and RKE2 have it on each server node: \
         /var/lib/rancher/k3s/server/cred/encryption-config.json, or rke2 in the place of k3s";
    const OF_TALOS: &str = "Talos has it in the machine configuration of a control plane node: \
         give that, or the secrets.yaml of talosctl";
    const OF_OTHERS: &str = "A control plane node has it where --encryption-provider-config in \
         /etc/kubernetes/manifests/kube-apiserver.yaml says; Talos in the machine configuration; \
         k3s and RKE2 in /var/lib/rancher/*/server/cred/encryption-config.json";
    match (provider, name) {
        (_, name) if name.starts_with("aescbckey") || name.starts_with("secretboxkey") => {
            OF_RANCHER
        }
        (Provider::SecretBox, "key2") => OF_TALOS,
        _ => OF_OTHERS,
    }
}

impl DecryptError {
    /// What to do about it, in whole sentences; `None` if it is not known.
    pub fn advice(&self) -> Option<String> {
        match self {
            DecryptError::NoKey { provider, name, .. }
            | DecryptError::OtherSecret { provider, name } => {
                let place = where_it_is(*provider, name);
                Some(format!(
                    "Give the cluster's key file: --encryption-config FILE. {place}."
                ))
            }
            DecryptError::Plugin(_) => Some(
                "Read it with kube-apiserver. Or replace it by an object that is not encrypted, \
                 which is served where the key file lists identity."
                    .to_owned(),
            ),
            _ => None,
        }
    }
}

impl fmt::Display for DecryptError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DecryptError::Cut => f.write_str("encrypted, and cut off before its text begins"),
            DecryptError::NoKey {
                provider,
                name,
                given,
            } => {
                let provider = provider.name();
                write!(f, "encrypted with the {provider} key {name:?}")?;
                match given.is_empty() {
                    true => Ok(()),
                    false => write!(f, ", and the key file has only {}", given.join(", ")),
                }
            }
            DecryptError::OtherSecret { provider, name } => write!(
                f,
                "encrypted with another secret than that of the {} key {name:?} in the key file",
                provider.name()
            ),
            DecryptError::Damaged => {
                f.write_str("encrypted, and damaged or cut off: the key is the right one")
            }
            DecryptError::Elsewhere(key) => {
                write!(f, "encrypted for the key {key}, from which it was copied")
            }
            DecryptError::Plugin(name) => write!(
                f,
                "encrypted by the KMS plugin {name:?}, which alone has the key"
            ),
            DecryptError::Provider(name) => write!(f, "encrypted in an unknown way, {name:?}"),
        }
    }
}

impl std::error::Error for DecryptError {}
