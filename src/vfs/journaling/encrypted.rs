//! Edits of encrypted objects in the journal. Where the cluster's keys open what is stored, they
//! close what is written: no journal has an object in the clear that the database has not.
//!
//! This holds for all files of the tree of keys. An editor's own files lie beside the object.

use crate::keyspace::keyring::Keyring;
use crate::overlay::Ino;
use crate::vfs::{Error, Result, Vfs};
use std::borrow::Cow;
use std::io;
use std::sync::{Arc, Once};

/// In the number of a journal that says how objects are shown: what is written is encrypted. A
/// boltfs that does not know it refuses the journal.
pub const ENCRYPTS: u8 = 0x80;

impl Vfs {
    /// What edits are encrypted with in the journal.
    fn sealing(&self) -> Option<Arc<dyn Keyring>> {
        let keyring = self.options.view.opening();
        keyring.filter(|keyring| keyring.can_encrypt())
    }

    /// [`ENCRYPTS`] if this mount encrypts what is written.
    pub fn encrypts_mark(&self) -> u8 {
        match self.sealing() {
            None => 0,
            Some(_) => ENCRYPTS,
        }
    }

    /// Logs once which key is missing, if the tree of keys has encrypted objects and there is no
    /// key file.
    pub(in crate::vfs) fn tell_of_closed(&self) {
        /// Some commands open a database twice.
        static TOLD: Once = Once::new();
        let view = &self.options.view;
        let Some((_, tree)) = self.base.latest_tree() else {
            return;
        };
        let tell = || {
            if let Some(closed) = tree.undecryptable(self.snapshot()) {
                log::warn!("{closed}");
            }
        };
        let has_keys = view.keyring.as_ref().is_some_and(|keys| !keys.is_empty());
        if !has_keys && !view.raw {
            TOLD.call_once(tell);
        }
    }

    /// Whether content of the file `ino` is encrypted in the journal. It is held in memory, too.
    pub(in crate::vfs) fn encrypts(&self, ino: Ino) -> bool {
        ino.is_in_tree() && self.sealing().is_some()
    }

    /// What the journal gets of `data`, which is written to the file `ino`.
    pub(in crate::vfs) fn encrypted<'d>(&self, ino: Ino, data: &'d [u8]) -> Cow<'d, [u8]> {
        let keyring = self.sealing().filter(|_| ino.is_in_tree());
        let sealed = keyring.and_then(|keyring| keyring.encrypt_edit(data));
        sealed.map_or(Cow::Borrowed(data), Cow::Owned)
    }

    /// Writes what was written to the file `ino` when the journal got `data`.
    ///
    /// # Errors
    /// None of the keys opens it; and as [`write`](Self::write).
    pub(in crate::vfs) fn write_again(&self, ino: Ino, offset: u64, data: &[u8]) -> Result<()> {
        let Some(keyring) = self.sealing().filter(|_| ino.is_in_tree()) else {
            return self.write(ino, offset, data, false);
        };
        let opened = keyring.decrypt_edit(data);
        let opened = opened.ok_or_else(|| {
            Error::LostEdit(io::Error::other(
                "it was encrypted with keys that --encryption-config does not give",
            ))
        });
        self.write(ino, offset, &opened?, false)
    }
}
