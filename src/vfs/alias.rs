//! The two names that a key of a tree of keys can have: `p`, and `p%` beside a directory `p`.
//!
//! One file at a time stands for the key. Who makes the other one means the same key: the first one
//! gives way. So tools that copy can make a file and the directory of its name in any order.

use super::{Result, Vfs};
use crate::overlay::{Ino, Key, Kind, Staged};

/// The file that a key has under its other name, where a new one takes its place.
pub(super) struct Alias {
    pub key: Key,
    pub ino: Ino,
    /// The base has this key.
    pub in_base: bool,
}

impl Vfs {
    /// The file that gives way to a new one at `key` of `dir`.
    ///
    /// # Errors
    /// Damage that would keep it from being removed.
    pub(super) fn twin(&self, staged: &Staged, dir: Ino, key: &[u8]) -> Result<Option<Alias>> {
        if !dir.is_in_tree() {
            return Ok(None);
        }
        let Some((key, ino)) = self.merged(staged).twin(dir, key)? else {
            return Ok(None);
        };
        let in_base = self.verify_edit(staged, dir, &key)?;
        let key = Key::from(key);
        Ok(Some(Alias { key, ino, in_base }))
    }

    /// The number of the file that will give way to a new one called `name` in `dir`, since both
    /// stand for one key.
    pub fn replaced_by(&self, dir: Ino, name: &[u8]) -> Option<Ino> {
        let dir = self.dir_to_edit(dir, name);
        if !dir.is_in_tree() {
            return None;
        }
        self.steady(|| {
            let staged = self.read_staged();
            let tree = self.merged(&staged);
            let step = tree.new_step(dir, name, Kind::File).ok()??;
            let (_, ino) = tree.twin(dir, &step).ok()??;
            Some(staged.numbers().of(ino))
        })
    }
}
