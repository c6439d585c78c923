//! What a program's objects are encrypted with.

use std::any::Any;
use std::fmt::{self, Debug, Display};

/// The keys of a cluster, read from its key files. They encrypt edits in a journal, too.
pub trait Keyring: Any + Debug + Send + Sync {
    /// Whether nothing is known of the cluster: no key, and no other way for its objects.
    fn is_empty(&self) -> bool;

    /// The bytes for a journal. Who has the keys can read them. `None` without keys.
    fn encrypt_edit(&self, content: &[u8]) -> Option<Vec<u8>>;

    /// The content in the bytes of a journal; `None` if none of the keys has encrypted it.
    fn decrypt_edit(&self, bytes: &[u8]) -> Option<Vec<u8>>;

    /// Whether [`encrypt_edit`](Self::encrypt_edit) has a key.
    fn can_encrypt(&self) -> bool;

    /// Why a value stays closed that starts so; `None` if it is not encrypted, or can be read.
    fn undecryptable(&self, stored: &[u8]) -> Option<Undecryptable>;
}

/// They are the same if they were read at once.
impl PartialEq for dyn Keyring {
    fn eq(&self, other: &dyn Keyring) -> bool {
        std::ptr::addr_eq(self, other)
    }
}

impl Eq for dyn Keyring {}

/// Why an encrypted value cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undecryptable {
    /// What it is, after "is": `encrypted with …`.
    pub why: String,
    /// What to do about it, in whole sentences, if that is known.
    pub advice: Option<String>,
}

impl Display for Undecryptable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)
    }
}
