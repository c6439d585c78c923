//! The trees of keys of the mounted snapshot.

use crate::overlay::base::{Base, BaseDir, NO_SLOT};
use crate::overlay::ino::Ino;
use std::sync::Arc;

use crate::bolt::{Result, Snapshot};
use crate::keyspace::tree::Tree;
use crate::keyspace::{HistorySource, OpenError, Program, WellKnownNames};

impl Base {
    /// The program that the database belongs to.
    pub fn program(&self) -> Option<&'static dyn Program> {
        self.program
    }

    /// What the keys of that program are called.
    pub fn names(&self) -> Option<&'static WellKnownNames> {
        self.program.map(Program::names)
    }

    /// Has `past` tell of revisions that the snapshot lacks. Only the first one counts.
    pub fn keep_past(&self, past: Arc<dyn HistorySource>) {
        let _ = self.past.set(past);
    }

    /// What tells of revisions that the snapshot lacks.
    pub fn past(&self) -> Option<&dyn HistorySource> {
        self.past.get().map(|past| &**past)
    }

    /// The snapshot, or a state that has it all and more revisions, if one is open.
    pub(in crate::overlay) fn longest(&self) -> &Snapshot {
        self.trees.longest(self.snapshot())
    }

    /// Opens the tree of keys called `name` in the directory `dir`, if there is one and it is not
    /// open yet. Before that no look-up finds it. Can take a second: see [`Trees::open`].
    ///
    /// # Errors
    /// Why it cannot be opened, although the name is that of a tree.
    pub fn open_tree(&self, dir: Ino, name: &[u8]) -> Result<(), OpenError> {
        let Some(program) = self.program.filter(|_| dir.is_root()) else {
            return Ok(());
        };
        let state = (self.snapshot(), self.past());
        match self.trees.open(program, state, dir, name, self.view()) {
            Err(OpenError::None) => Ok(()),
            opened => opened,
        }
    }

    /// The content of the directory `ino` of a tree of keys; `None` for a file.
    pub(in crate::overlay) fn dir_of_tree(&self, ino: Ino) -> Result<Option<BaseDir<'_>>> {
        let Some(keys) = self.trees.dir(self.snapshot(), ino)? else {
            return Ok(None);
        };
        Ok(Some(BaseDir {
            slot: NO_SLOT,
            bucket: keys.tree.bucket(keys.snapshot)?,
            keys: Some(keys),
        }))
    }

    /// The tree of keys that edits go to, if it is open, with its root.
    pub fn latest_tree(&self) -> Option<(Ino, &dyn Tree)> {
        self.trees.latest()
    }

    /// Whether records of an open tree of keys cannot be read, so that keys may be missing in it.
    pub fn are_trees_damaged(&self) -> bool {
        self.trees.are_damaged()
    }

    /// The root of the tree of keys that `parent` has at the latest revision, if it is open.
    pub fn latest_tree_in(&self, parent: Ino) -> Option<Ino> {
        self.trees.latest_in(parent)
    }

    /// What the program of a tree of keys keeps beside the value of the file `ino`, by the names of
    /// extended attributes.
    pub fn attributes(&self, ino: Ino) -> Vec<(&'static str, String)> {
        let place = self.trees.place(self.snapshot(), ino);
        place.map_or(Vec::new(), |(dir, at)| {
            dir.tree.attributes(dir.snapshot, at)
        })
    }

    /// The lease that the file `ino` of a tree of keys has; 0 for none.
    pub(in crate::overlay) fn lease(&self, ino: Ino) -> i64 {
        let place = self.trees.place(self.snapshot(), ino);
        place.map_or(0, |(dir, at)| dir.tree.lease(dir.snapshot, at))
    }
}
