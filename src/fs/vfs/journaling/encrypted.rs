//! Encrypts edits in the journal. If the keyring decrypts the stored objects, it also encrypts the
//! written data, so that a journal never holds plaintext of an object that the database encrypts.
//!
//! This applies to all files of the key tree, since editors put temporary files next to the object.

use std::borrow::Cow;
use std::io;
use std::sync::{Arc, Once};

use crate::fs::overlay::Ino;
use crate::fs::program::keyring::Keyring;
use crate::fs::vfs::{Error, Result, Vfs};

/// Flag in the object format byte of a journal's header: written data is encrypted. A boltfs that
/// does not know the flag refuses the journal.
pub const ENCRYPTS: u8 = 0x80;

impl Vfs {
    /// Returns the keyring that encrypts edits in the journal.
    fn journal_keyring(&self) -> Option<Arc<dyn Keyring>> {
        let keyring = self.options.view.decryption_keyring();
        keyring.filter(|keyring| keyring.can_encrypt())
    }

    /// Returns [`ENCRYPTS`] if this mount encrypts written data, otherwise 0.
    pub fn encryption_flag(&self) -> u8 {
        match self.journal_keyring() {
            None => 0,
            Some(_) => ENCRYPTS,
        }
    }

    /// Logs once which encryption key is missing, if the key tree has encrypted objects and no keys
    /// were given.
    pub(in crate::fs::vfs) fn warn_if_undecryptable(&self) {
        /// Static, so that a command that opens a database twice warns only once.
        static WARNED: Once = Once::new();
        let view = &self.options.view;
        let Some((_, tree)) = self.base.latest_tree() else {
            return;
        };
        let warn = || {
            if let Some(reason) = tree.undecryptable(self.snapshot()) {
                log::warn!("{reason}");
            }
        };
        let has_keys = view.keyring.as_ref().is_some_and(|keys| !keys.is_empty());
        if !has_keys && !view.raw {
            WARNED.call_once(warn);
        }
    }

    /// Returns true if the file `ino` is encrypted in the journal. Such content also stays in
    /// memory.
    pub fn is_encrypted_in_journal(&self, ino: Ino) -> bool {
        ino.is_in_key_tree() && self.journal_keyring().is_some()
    }

    /// Returns `data`, written to the file `ino`, in the form that the journal stores.
    pub(in crate::fs::vfs) fn encrypt_for_journal<'d>(
        &self,
        ino: Ino,
        data: &'d [u8],
    ) -> Cow<'d, [u8]> {
        let keyring = if ino.is_in_key_tree() {
            self.journal_keyring()
        } else {
            None
        };
        // `encrypt_edit` fails only without a key, and `journal_keyring` returns only a keyring
        // that has one. So plaintext is returned only for a file that is not to be encrypted.
        let ciphertext = keyring.and_then(|keyring| keyring.encrypt_edit(data));
        ciphertext.map_or(Cow::Borrowed(data), Cow::Owned)
    }

    /// Reverses [`encrypt_for_journal`](Self::encrypt_for_journal).
    ///
    /// # Errors
    /// No key of the keyring decrypts `data`.
    pub(in crate::fs::vfs) fn decrypt_from_journal<'d>(
        &self,
        ino: Ino,
        data: &'d [u8],
    ) -> Result<Cow<'d, [u8]>> {
        if !ino.is_in_key_tree() {
            return Ok(Cow::Borrowed(data));
        }
        let Some(keyring) = self.journal_keyring() else {
            return Ok(Cow::Borrowed(data));
        };
        keyring.decrypt_edit(data).map(Cow::Owned).ok_or_else(|| {
            Error::LostEdit(io::Error::other(
                "it was encrypted with keys that --encryption-config does not give",
            ))
        })
    }
}
