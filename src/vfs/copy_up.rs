//! Finds the nodes of the base that need an entry in their directory before something in them is
//! staged, and refuses an edit that damage would keep from being written back.

use super::{Error, Result, Vfs};
use crate::bolt::{self, Damage};
use crate::overlay::{Ino, Key, Staged};

/// A node of the base that gets an entry in its directory, because something in it will be staged.
pub(super) struct CopyUp {
    pub dir: Ino,
    pub key: Key,
    pub ino: Ino,
    /// The base has this key.
    pub in_base: bool,
}

/// Whether the error says that a key can be read, but not edited.
pub(super) fn is_displaced(e: &bolt::Error) -> bool {
    matches!(e, bolt::Error::Page { damage, .. } if *damage == Damage::Displaced)
}

impl Vfs {
    /// Verifies that an edit at `key` of `dir` can be written back.
    ///
    /// # Returns
    /// Whether the base has the key.
    ///
    /// # Errors
    /// Damage there that would keep the edit from being written.
    pub(super) fn verify_edit(&self, staged: &Staged, dir: Ino, key: &[u8]) -> Result<bool> {
        match self.element_for_edit(staged, dir, key)? {
            // The root of a tree of keys is no bucket.
            Some(element) if Ino(element.offset).tree().is_some() => Err(Error::NotPermitted),
            element => Ok(element.is_some()),
        }
    }

    fn element_for_edit<'a>(
        &'a self,
        staged: &'a Staged,
        dir: Ino,
        key: &[u8],
    ) -> Result<Option<bolt::Element<'a>>> {
        if dir == Ino::ROOT {
            self.verify_one_view(staged, key)?;
        }
        if let Some(base_dir) = self.base.dir(dir)? {
            self.base.verify_editable(&base_dir, key)?;
        }
        match self.merged(staged).base_element(dir, key) {
            // The edit was made before the damage was known. It can be undone.
            Err(e) if is_displaced(&e) && staged.entry(dir, key).is_some() => Ok(None),
            element => Ok(element?),
        }
    }

    /// Like [`verify_edit`](Self::verify_edit), if `ino` is the base's node at `key`. Damage
    /// can put a node where a look-up finds nothing, or another node. An edit would go to another
    /// page, and the listed node would not change.
    ///
    /// # Errors
    /// As there.
    fn verify_edit_of(&self, staged: &Staged, dir: Ino, key: &[u8], ino: Ino) -> Result<bool> {
        let found = self.element_for_edit(staged, dir, key)?;
        match ino.element() {
            Some((_, offset)) if found.is_none_or(|found| found.offset != offset) => {
                let page = self.snapshot().pgid_at(offset);
                Err(bolt::Error::page(page, Damage::Displaced).into())
            }
            _ => Ok(found.is_some()),
        }
    }

    /// The nodes that need an entry, from the root down, before something changes in `dir`.
    ///
    /// # Errors
    /// Damage that would keep the edit from being written.
    pub(super) fn way_to(&self, staged: &Staged, dir: Ino) -> Result<Vec<CopyUp>> {
        let mut way = Vec::new();
        let mut at = dir;
        while let Some((parent, key)) = self.merged(staged).place(at) {
            if staged.entry(parent, &key).is_some() {
                break;
            }
            let in_base = self.verify_edit_of(staged, parent, &key, at)?;
            way.push(CopyUp {
                dir: parent,
                key: Key::from(&key[..]),
                ino: at,
                in_base,
            });
            at = parent;
        }
        way.reverse();
        Ok(way)
    }

    /// Like [`way_to`](Self::way_to), with the node `ino` itself, for which something will be
    /// staged. A node that was unlinked needs no entry: what is written to it is not stored.
    ///
    /// # Errors
    /// As there.
    pub(super) fn way_into(&self, staged: &Staged, ino: Ino) -> Result<Vec<CopyUp>> {
        let tree = self.merged(staged);
        let Some((dir, key)) = tree.place(ino) else {
            return Ok(Vec::new());
        };
        if tree.staged.entry(dir, &key).is_some() || !tree.is_linked(ino) {
            return Ok(Vec::new());
        }
        let key = Key::from(&key[..]);
        let in_base = self.verify_edit_of(staged, dir, &key, ino)?;
        let mut way = self.way_to(staged, dir)?;
        way.push(CopyUp {
            dir,
            key,
            ino,
            in_base,
        });
        Ok(way)
    }
}
