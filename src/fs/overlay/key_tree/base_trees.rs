//! The methods of [`Base`] that open and read key trees.

use std::sync::Arc;
use std::time::Duration;

use crate::bolt::{Result, Snapshot};
use crate::fs::overlay::base::{Base, BaseDir, NO_SLOT};
use crate::fs::overlay::ino::Ino;
use crate::fs::program::tree::Tree;
use crate::fs::program::{HistorySource, OpenTreeError, Program, WellKnownNames};

impl Base {
    /// Returns the application that owns the database.
    pub fn program(&self) -> Option<&'static dyn Program> {
        self.view().program
    }

    /// Returns the application's well-known names.
    pub fn names(&self) -> Option<&'static WellKnownNames> {
        self.program().map(Program::names)
    }

    /// Sets the source of revisions that the snapshot lacks. Only the first call has an effect.
    pub fn set_history_source(&self, history: Arc<dyn HistorySource>) {
        let _ = self.history.set(history);
    }

    /// Returns the source of revisions that the snapshot lacks.
    pub fn history_source(&self) -> Option<&dyn HistorySource> {
        self.history.get().map(|history| &**history)
    }

    /// Returns an open state that extends the snapshot with more revisions, or else the snapshot.
    pub(in crate::fs::overlay) fn longest_history(&self) -> &Snapshot {
        self.trees.longest_history(self.snapshot())
    }

    /// Opens the key tree `name` in the directory `dir`, if there is one and it is not open yet.
    /// Lookups find only open trees. Can take a second: see [`Trees::open`].
    pub fn open_tree(&self, dir: Ino, name: &[u8]) -> Result<(), OpenTreeError> {
        if !dir.is_root() {
            return Ok(());
        }
        let Some(program) = self.program() else {
            return Ok(());
        };
        let opened = self.trees.open(
            program,
            self.snapshot(),
            self.history_source(),
            dir,
            name,
            self.view(),
        );
        match opened {
            Err(OpenTreeError::NoSuchTree) => Ok(()),
            opened => opened,
        }
    }

    /// Returns the directory `ino` of a key tree; `None` for a file.
    pub(in crate::fs::overlay) fn dir_of_tree(&self, ino: Ino) -> Result<Option<BaseDir<'_>>> {
        let Some(keys) = self.trees.dir(self.snapshot(), ino)? else {
            return Ok(None);
        };
        Ok(Some(BaseDir {
            slot: NO_SLOT,
            bucket: keys.tree.bucket(keys.snapshot)?,
            keys: Some(keys),
        }))
    }

    /// Returns the editable key tree and its root, if the tree is open.
    pub fn latest_tree(&self) -> Option<(Ino, &dyn Tree)> {
        self.trees.latest()
    }

    /// Returns true if an open key tree has unreadable records, so that keys may be missing.
    pub fn are_trees_damaged(&self) -> bool {
        self.trees.are_damaged()
    }

    /// Returns the time by which the file `ino` of `.etcd@REVISION` is older than the database. Returns
    /// `None` for any other file.
    pub fn age(&self, ino: Ino) -> Option<Duration> {
        if ino.is_in_key_tree() { self.trees.age(ino) } else { None }
    }

    /// Returns the root of the key tree in `parent` at the latest revision, if it is open.
    pub fn latest_tree_in(&self, parent: Ino) -> Option<Ino> {
        self.trees.latest_in(parent)
    }

    /// Returns the application's metadata for the file `ino`, as extended attributes.
    pub fn attributes(&self, ino: Ino) -> Vec<(&'static str, String)> {
        self.trees
            .place(self.snapshot(), ino)
            .map_or(Vec::new(), |(dir, at)| dir.tree.attributes(dir.snapshot, at))
    }

    /// Returns the lease ID of the file `ino` in a key tree; 0 for none.
    pub(in crate::fs::overlay) fn lease(&self, ino: Ino) -> i64 {
        self.trees
            .place(self.snapshot(), ino)
            .map_or(0, |(dir, at)| dir.tree.lease(dir.snapshot, at))
    }
}
