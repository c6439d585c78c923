//! The two file names of one key in a key tree: `p`, and `p%` next to a directory `p`.
//!
//! Only one file represents the key at a time: creating a file under the other name replaces it.
//! Copy tools can therefore create a file and the directory of the same name in either order.

use super::{Result, Vfs};
use crate::fs::overlay::{Ino, Key, NodeKind, Staged};

/// The file that represents a key under its other name and is replaced by a new file.
pub(super) struct Alias {
    pub key: Key,
    pub ino: Ino,
    /// True if the base has this key.
    pub in_base: bool,
}

impl Vfs {
    /// Returns the file that a new file at `key` of `dir` would replace.
    ///
    /// # Errors
    /// Damage that would prevent its removal.
    pub(super) fn alias(&self, staged: &Staged, dir: Ino, key: &[u8]) -> Result<Option<Alias>> {
        if !dir.is_in_key_tree() {
            return Ok(None);
        }
        let Some((key, ino)) = self.merged(staged).alias(dir, key)? else {
            return Ok(None);
        };
        let in_base = self.verify_edit(staged, dir, &key)?;
        let key = Key::from(key);
        Ok(Some(Alias { key, ino, in_base }))
    }

    /// Returns the inode number of the file that a new file `name` in `dir` would replace because
    /// both represent the same key.
    pub fn replaced_by(&self, dir: Ino, name: &[u8]) -> Option<Ino> {
        let dir = self.dir_to_edit(dir, name);
        if !dir.is_in_key_tree() {
            return None;
        }
        self.steady(|| {
            let staged = self.read_staged();
            let tree = self.merged(&staged);
            let step = tree.new_step(dir, name, NodeKind::File).ok().flatten()?;
            let (_, ino) = tree.alias(dir, &step).ok().flatten()?;
            Some(staged.numbers().of(ino))
        })
    }
}
