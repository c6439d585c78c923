//! Appends edits to the journal. Each edit is there before it is acknowledged, whole or not at all.

use crate::journal::{self, ContentReader, DirKey, Need, Op};
use crate::overlay::{Ino, Merged};
use crate::vfs::{Error, Result, Vfs};
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Finds how an operation names its files and directories in the journal.
pub(in crate::vfs) struct Names<'a> {
    vfs: &'a Vfs,
    tree: Merged<'a>,
    dirs: &'a HashMap<Ino, u64>,
    /// Directories that get a number with this operation, each after the one it is in.
    new: Vec<(Ino, Op<'static>)>,
    /// Files whose content the journal does not know, though it is staged.
    older: &'a HashSet<Ino>,
    /// Committed values that the operation changes or removes.
    stored: Vec<Op<'static>>,
    /// The file whose content the journal knows completely after the operation.
    known: Option<Ino>,
}

impl Names<'_> {
    /// The place of `key` in `dir`; `None` for a directory that was removed.
    pub fn entry<'k>(&mut self, dir: Ino, key: &'k [u8]) -> Option<DirKey<'k>> {
        let at = DirKey {
            dir: self.number(dir)?,
            key: Cow::Borrowed(key),
        };
        if let Ok(Some(found)) = self.tree.find(dir, key) {
            self.note_stored(found.ino, &at);
        }
        Some(at)
    }

    /// The place of `ino`; `None` for a node that was unlinked.
    pub fn node(&mut self, ino: Ino) -> Option<DirKey<'static>> {
        let (dir, key) = self.tree.place(ino).filter(|_| self.tree.is_linked(ino))?;
        let key = Cow::Owned(key.into_owned());
        let dir = self.number(dir)?;
        let at = DirKey { dir, key };
        self.note_stored(ino, &at);
        Some(at)
    }

    /// Notes the committed value of the file `ino`, which is at this place, if the journal has no
    /// content for it yet.
    fn note_stored(&mut self, ino: Ino, at: &DirKey<'_>) {
        let staged = self.tree.staged.node(ino);
        let is_known = staged.is_some_and(|node| node.content.is_some());
        if is_known && !self.older.contains(&ino) {
            return;
        }
        if let Some(mark) = self.vfs.stored_mark(ino) {
            let key = Cow::Owned(at.key.to_vec());
            let at = DirKey { dir: at.dir, key };
            self.stored.push(Op::Stored { at, mark });
        }
    }

    /// Notes that this operation tells the journal from what content later edits of `ino` start.
    pub fn knows_content(&mut self, ino: Ino) {
        self.known = Some(ino);
    }

    fn number(&mut self, dir: Ino) -> Option<u64> {
        let known = self.dirs.len() as u64;
        let mut missing = Vec::new();
        let mut at = dir;
        let mut number = loop {
            if at == Ino::ROOT {
                break journal::ROOT;
            }
            if let Some(&number) = self.dirs.get(&at) {
                break number;
            }
            if let Some(index) = self.new.iter().position(|(ino, _)| *ino == at) {
                break known + 1 + index as u64;
            }
            let (parent, key) = self.tree.place(at)?;
            missing.push((at, key));
            at = parent;
        };
        for (ino, key) in missing.into_iter().rev() {
            let key = Cow::Owned(key.into_owned());
            let at = DirKey { dir: number, key };
            number = known + 1 + self.new.len() as u64;
            self.new.push((ino, Op::Directory { at, number }));
        }
        Some(number)
    }
}

impl Vfs {
    /// Appends operations to the journal, all or none. `ops` is called only if there is a journal.
    /// If `verify` fails after that, nothing is appended. The caller has the turn.
    ///
    /// # Returns
    /// Where they can be read back, and where the last one ends there. `None` if there is no
    /// journal.
    pub(in crate::vfs) fn append_to_journal<'o, Ops: IntoIterator<Item = Op<'o>>>(
        &self,
        need: Need,
        ops: impl FnOnce(&mut Names<'_>) -> Ops,
        verify: impl Fn() -> Result<()>,
    ) -> Result<Option<(Arc<ContentReader>, u64)>> {
        let mut journaled = self.journal.lock();
        let journaled = &mut *journaled;
        let Some(journal) = &mut journaled.journal else {
            return verify().map(|()| None);
        };
        let staged = self.read_staged();
        let mut names = Names {
            vfs: self,
            tree: self.merged(&staged),
            dirs: &journaled.dirs,
            new: Vec::new(),
            older: &journaled.older,
            stored: Vec::new(),
            known: None,
        };
        let ops: Vec<_> = ops(&mut names).into_iter().collect();
        let Names {
            new, stored, known, ..
        } = names;
        drop(staged);
        // Operations that were made from lost bytes must not get into the journal.
        verify()?;
        if ops.is_empty() {
            return Ok(None);
        }
        // A number alone changes nothing.
        for (ino, directory) in new {
            let appended = journal.append_with(&[directory], need);
            appended.map_err(Error::Journal)?;
            let number = journaled.dirs.len() as u64 + 1;
            journaled.dirs.insert(ino, number);
        }
        let all: Vec<_> = stored.into_iter().chain(ops).collect();
        journal.append_with(&all, need).map_err(Error::Journal)?;
        if let Some(known) = known {
            journaled.older.remove(&known);
        }
        Ok(Some((Arc::clone(journal.content_reader()), journal.end())))
    }

    /// Where content that is recorded now can be read back; `None` without a journal.
    pub(in crate::vfs) fn content_reader(&self) -> Option<Arc<ContentReader>> {
        let journaled = self.journal.lock();
        journaled
            .journal
            .as_ref()
            .map(|j| Arc::clone(j.content_reader()))
    }
}
