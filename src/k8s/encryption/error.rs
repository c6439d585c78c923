//! Decryption errors, with advice on where to find the key file.

use std::fmt;

use super::cipher::Provider;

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

/// Returns the usual location of the key file. The key name hints at the distribution.
fn key_file_location(provider: Provider, name: &str) -> &'static str {
    const RANCHER: &str = "k3s and RKE2 keep it on each server node: \
         /var/lib/rancher/k3s/server/cred/encryption-config.json (for RKE2, replace k3s with rke2)";
    const TALOS: &str = "On Talos, give the machine configuration of a control plane node, \
         or the secrets.yaml of talosctl";
    const OTHERS: &str = "On a control plane node, --encryption-provider-config in \
         /etc/kubernetes/manifests/kube-apiserver.yaml names it. Talos keeps it in the machine \
         configuration, k3s and RKE2 in /var/lib/rancher/*/server/cred/encryption-config.json";
    match (provider, name) {
        (_, name) if name.starts_with("aescbckey") || name.starts_with("secretboxkey") => RANCHER,
        (Provider::SecretBox, "key2") => TALOS,
        _ => OTHERS,
    }
}

impl DecryptError {
    /// Returns advice for the user in whole sentences, if there is any.
    pub fn advice(&self) -> Option<String> {
        match self {
            DecryptError::NoKey { provider, name, .. }
            | DecryptError::WrongSecret { provider, name } => {
                let location = key_file_location(*provider, name);
                Some(format!("Give the cluster's key file: --encryption-config FILE. {location}."))
            }
            DecryptError::Plugin(_) => Some(
                "Read it with kube-apiserver, or replace it with an unencrypted object, which is \
                 served if the key file lists the identity provider."
                    .to_owned(),
            ),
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
                "encrypted with the {} key {name:?}, which has a different secret in the key file",
                provider.name()
            ),
            DecryptError::Damaged => {
                f.write_str("encrypted, but damaged or truncated (the key is correct)")
            }
            DecryptError::Elsewhere(key) => {
                write!(f, "encrypted for the key {key}, from which it was copied")
            }
            DecryptError::Plugin(name) => {
                write!(f, "encrypted by the KMS plugin {name:?}, and only that plugin has the key")
            }
            DecryptError::Provider(name) => {
                write!(f, "encrypted with the unknown provider {name:?}")
            }
        }
    }
}

impl std::error::Error for DecryptError {}
