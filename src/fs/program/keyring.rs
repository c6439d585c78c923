//! The encryption keys of an application's objects.

use std::any::Any;
use std::fmt::{self, Debug, Display};

/// The keys of a cluster, read from its key files. They encrypt edits in a journal, too.
pub trait Keyring: Any + Debug + Send + Sync {
    /// Returns true if neither a key nor another provider is configured.
    fn is_empty(&self) -> bool;

    /// Encrypts `content` for a journal. Returns `None` if there is no key.
    fn encrypt_edit(&self, content: &[u8]) -> Option<Vec<u8>>;

    /// Decrypts content from a journal. Returns `None` if none of the keys encrypted it.
    fn decrypt_edit(&self, bytes: &[u8]) -> Option<Vec<u8>>;

    /// Returns true if [`encrypt_edit`](Self::encrypt_edit) has a key.
    fn can_encrypt(&self) -> bool;

    /// Returns the reason why a value that starts with `stored` cannot be decrypted, or `None` if
    /// it is not encrypted or can be decrypted.
    fn undecryptable(&self, stored: &[u8]) -> Option<Undecryptable>;
}

/// Keyrings are compared by identity.
impl PartialEq for dyn Keyring {
    fn eq(&self, other: &dyn Keyring) -> bool {
        std::ptr::addr_eq(self, other)
    }
}

impl Eq for dyn Keyring {}

/// The reason why a value cannot be decrypted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undecryptable {
    /// A phrase that can follow "is": `encrypted with …`.
    pub why: String,
    /// Advice for the user in whole sentences, if there is any.
    pub advice: Option<String>,
}

impl Display for Undecryptable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)
    }
}
