//! Copy-up: finds the base nodes that need a staged directory entry before anything in them is
//! staged. Also rejects edits that could not be committed because of damage.

use super::{Error, Result, Vfs};
use crate::bolt::{self, Damage};
use crate::fs::overlay::{Ino, Key, Staged};

/// A base node that gets a staged directory entry because something in it will be staged.
pub(super) struct CopyUp {
    pub dir: Ino,
    pub key: Key,
    pub ino: Ino,
    /// True if the base has this key.
    pub in_base: bool,
}

/// Returns true if the error means that a key can be read but not edited.
pub(super) fn is_displaced(e: &bolt::Error) -> bool {
    matches!(e, bolt::Error::Page { damage, .. } if *damage == Damage::Displaced)
}

impl Vfs {
    /// Verifies that an edit at `key` of `dir` can be committed. Returns true if the base has the
    /// key.
    ///
    /// # Errors
    /// Damage that would prevent the commit.
    pub(super) fn verify_edit(&self, staged: &Staged, dir: Ino, key: &[u8]) -> Result<bool> {
        match self.element_for_edit(staged, dir, key)? {
            // The root of a key tree, whose offset is its inode number, is not a stored bucket.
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
            // The key was edited before it was known to be misplaced. Let the user undo that edit.
            Err(e) if is_displaced(&e) && staged.entry(dir, key).is_some() => Ok(None),
            element => Ok(element?),
        }
    }

    /// Like [`verify_edit`](Self::verify_edit), where `ino` is the base node at `key`. Damage can
    /// put a node where a lookup finds nothing, or another node. An edit would then go to another
    /// page and leave the listed node unchanged.
    ///
    /// # Errors
    /// See [`verify_edit`](Self::verify_edit).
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

    /// Returns the nodes to copy up, from the root down, before anything changes in `dir`.
    ///
    /// # Errors
    /// Damage that would prevent the commit.
    pub(super) fn copy_ups_for_dir(&self, staged: &Staged, dir: Ino) -> Result<Vec<CopyUp>> {
        let mut copy_ups = Vec::new();
        let mut at = dir;
        while let Some((parent, key)) = self.merged(staged).place(at) {
            if staged.entry(parent, &key).is_some() {
                break;
            }
            let in_base = self.verify_edit_of(staged, parent, &key, at)?;
            copy_ups.push(CopyUp {
                dir: parent,
                key: Key::from(&key[..]),
                ino: at,
                in_base,
            });
            at = parent;
        }
        copy_ups.reverse();
        Ok(copy_ups)
    }

    /// Like [`copy_ups_for_dir`](Self::copy_ups_for_dir), including the node `ino` itself. An
    /// unlinked node needs no copy-up, since writes to it are not stored.
    ///
    /// # Errors
    /// See [`copy_ups_for_dir`](Self::copy_ups_for_dir).
    pub(super) fn copy_ups_for_node(&self, staged: &Staged, ino: Ino) -> Result<Vec<CopyUp>> {
        let tree = self.merged(staged);
        let Some((dir, key)) = tree.place(ino) else {
            return Ok(Vec::new());
        };
        if tree.staged.entry(dir, &key).is_some() || !tree.is_linked(ino) {
            return Ok(Vec::new());
        }
        let key = Key::from(&key[..]);
        let in_base = self.verify_edit_of(staged, dir, &key, ino)?;
        let mut copy_ups = self.copy_ups_for_dir(staged, dir)?;
        copy_ups.push(CopyUp {
            dir,
            key,
            ino,
            in_base,
        });
        Ok(copy_ups)
    }
}
