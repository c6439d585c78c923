//! Edits that address an entry by its key. Unlike a file name, a key of any length can be created.

use std::sync::Arc;

use super::{Result, SetAttr, Vfs};
use crate::fs::overlay::{Content, Ino, NodeKind};

impl Vfs {
    /// Returns the bucket `key` in `dir`, and creates it if it is missing.
    ///
    /// # Errors
    /// As [`mkdir`](Self::mkdir).
    pub fn bucket_by_key(&self, dir: Ino, key: &[u8]) -> Result<Ino> {
        match self.find_key(dir, key)? {
            Some(ino) => Ok(ino),
            None => self.make_key(dir, key, NodeKind::Directory),
        }
    }

    /// Sets the content of the new or existing `key` in `dir`.
    ///
    /// # Errors
    /// As [`create`](Self::create) and [`fill`](Self::fill).
    pub fn put_key(&self, dir: Ino, key: &[u8], content: Arc<Content>) -> Result<()> {
        let empty = SetAttr {
            size: Some(0),
            ..SetAttr::default()
        };
        let ino = match self.find_key(dir, key)? {
            Some(ino) => self.setattr(ino, empty)?.ino,
            None => self.make_key(dir, key, NodeKind::File)?,
        };
        self.fill(ino, content)
    }

    fn find_key(&self, dir: Ino, key: &[u8]) -> Result<Option<Ino>> {
        let staged = self.read_staged();
        let found = self.merged(&staged).find(dir, key)?;
        Ok(found.map(|found| found.ino))
    }
}
