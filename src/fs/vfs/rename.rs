//! rename(2). Moves directory entries and never copies content.

use super::dir::EntryRef;
use super::edit::{Applied, CopyUp};
use super::journaling::append::Names;
use super::key_tree::Alias;
use super::{Error, Result, Vfs};
use crate::fs::journal::Op;
use crate::fs::overlay::{Ino, Key, NodeKind, Staged, StagedNumber};

/// The behavior of a rename whose target exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RenameMode {
    /// Replace the old file, or the empty directory.
    Replace,
    /// `RENAME_NOREPLACE`: refuse.
    NoReplace,
    /// `RENAME_EXCHANGE`: the two change places.
    Exchange,
}

/// An entry of a directory, which need not exist.
#[derive(Clone, Copy)]
pub(super) struct EntryPath<'a> {
    pub dir: Ino,
    pub entry: EntryRef<'a>,
}

impl<'a> EntryPath<'a> {
    /// Returns the entry with this key in `dir`.
    pub fn of_key(dir: Ino, key: &'a [u8]) -> EntryPath<'a> {
        EntryPath { dir, entry: EntryRef::Key(key) }
    }
}

/// A key of a directory.
struct Location {
    dir: Ino,
    key: Key,
}

/// One side of a rename: its entry, the node there, and whether the base has the key.
struct Side {
    location: Location,
    node: Option<(Ino, NodeKind)>,
    in_base: bool,
    /// The file of the same key under its other name, which is replaced.
    alias: Option<Alias>,
}

/// A validated rename.
struct Move {
    source: Side,
    target: Side,
    /// The nodes to copy up, for both sides.
    copy_ups: [Vec<CopyUp>; 2],
}

impl Vfs {
    /// Renames `name` in `dir` to `new_name` in `new_dir`.
    ///
    /// # Errors
    /// As rename(2); [`Error::NotPermitted`] for a file that would be moved to the root.
    pub fn rename(
        &self,
        dir: Ino,
        name: &[u8],
        new_dir: Ino,
        new_name: &[u8],
        mode: RenameMode,
    ) -> Result<()> {
        let from = EntryPath { dir: self.dir_to_edit(dir, name), entry: EntryRef::Name(name) };
        let to =
            EntryPath { dir: self.dir_to_edit(new_dir, new_name), entry: EntryRef::Name(new_name) };
        self.move_entry(from, to, mode)
    }

    /// Renames an entry, which may be named by its key.
    pub(super) fn move_entry(
        &self,
        from: EntryPath<'_>,
        to: EntryPath<'_>,
        mode: RenameMode,
    ) -> Result<()> {
        if from.entry.is_fixed(from.dir) || to.entry.is_fixed(to.dir) {
            return Err(Error::NotPermitted);
        }
        self.require_editable(from.dir)?;
        self.require_editable(to.dir)?;
        if from.dir.is_in_key_tree() != to.dir.is_in_key_tree() {
            return Err(Error::OtherTree);
        }

        let plan = self.plan()?;
        let Some(Move { source, target, copy_ups }) =
            self.plan_move(&plan.tree(), from, to, mode)?
        else {
            return Ok(()); // both names are the same node
        };
        let lease = self.inherited_lease(&plan.tree(), &source, &target, mode);
        let from = &source.location;
        let to = &target.location;

        let mut edit = plan.record(|names| journal_ops(names, &source, &target, mode))?;
        for nodes in copy_ups {
            edit.copy_up(nodes);
        }
        if let Some(alias) = &target.alias {
            edit.retire(to.dir, &alias.key, alias.ino, alias.in_base);
        }
        match (mode, target.node) {
            (RenameMode::Exchange, Some((target_ino, kind))) => {
                place_node(&mut edit, &source, target_ino, kind);
                self.touch_attrs(&mut edit, target_ino, kind);
            }
            _ => {
                if let Some((target_ino, NodeKind::Directory)) = target.node {
                    edit.remove_dir(target_ino);
                }
                edit.clear(from.dir, &from.key, source.in_base);
            }
        }
        if let Some((ino, kind)) = source.node {
            place_node(&mut edit, &target, ino, kind);
            if let Some(lease) = lease {
                edit.node_mut(ino, kind).details_mut().number =
                    Some(Box::new(StagedNumber::Lease(lease)));
            }
            self.touch_attrs(&mut edit, ino, kind);
        }
        self.touch(&mut edit, from.dir, NodeKind::Directory);
        self.touch(&mut edit, to.dir, NodeKind::Directory);
        Ok(())
    }

    /// Returns the lease that a file without one inherits from the file that it replaces. Editors
    /// save by renaming a new file over the old one.
    fn inherited_lease(
        &self,
        staged: &Staged,
        source: &Side,
        target: &Side,
        mode: RenameMode,
    ) -> Option<i64> {
        let tree = self.merged(staged);
        let lease_of = |side: &Side| match (side.node, &side.alias) {
            (Some((ino, NodeKind::File)), _) if ino.is_in_key_tree() => tree.lease(ino),
            (None, Some(alias)) => tree.lease(alias.ino),
            _ => 0,
        };
        let can_inherit = mode != RenameMode::Exchange && lease_of(source) == 0;
        let target_lease = lease_of(target);
        (can_inherit && target_lease != 0).then_some(target_lease)
    }

    /// Validates a rename. Returns `None` if both names are the same node.
    fn plan_move(
        &self,
        staged: &Staged,
        from: EntryPath<'_>,
        to: EntryPath<'_>,
        mode: RenameMode,
    ) -> Result<Option<Move>> {
        self.require_directory(staged, to.dir)?;
        let key = self.key(staged, from.dir, from.entry)?.ok_or(Error::NotFound)?;
        let tree = self.merged(staged);
        let found = tree.find(from.dir, &key)?.ok_or(Error::NotFound)?;
        let source = found.ino;
        let source_kind = found.kind;
        let new_key = self.new_key(staged, to.dir, to.entry, source_kind)?;
        let target = tree.find(to.dir, &new_key)?.map(|f| (f.ino, f.kind));
        if target.is_some_and(|(ino, _)| ino == source) {
            return Ok(None);
        }

        self.verify_movable(staged, source, source_kind, to.dir)?;
        let alias = match target {
            None => self.alias(staged, to.dir, &new_key)?,
            Some(_) => None,
        };
        // A file can be moved to the other name of its own key.
        let alias = alias.filter(|alias| alias.ino != source);
        match (mode, target) {
            (RenameMode::NoReplace, Some(_)) => return Err(Error::Exists),
            (RenameMode::Exchange, None) => return Err(Error::NotFound),
            (RenameMode::Exchange, Some((target_ino, kind))) => {
                self.verify_movable(staged, target_ino, kind, from.dir)?;
            }
            (RenameMode::Replace, Some((target_ino, kind))) => match (source_kind, kind) {
                (NodeKind::File, NodeKind::Directory) => return Err(Error::IsDirectory),
                (NodeKind::Directory, NodeKind::File) => return Err(Error::NotDirectory),
                (NodeKind::Directory, NodeKind::Directory) => {
                    self.require_empty(staged, target_ino, to.entry)?
                }
                (NodeKind::File, NodeKind::File) => {}
            },
            (_, None) => {}
        }

        let verify_side = |dir, key: Key, node, alias| {
            let in_base = self.verify_edit(staged, dir, &key)?;
            let location = Location { dir, key };
            Ok::<_, Error>(Side { location, node, in_base, alias })
        };
        Ok(Some(Move {
            source: verify_side(from.dir, key.into(), Some((source, source_kind)), None)?,
            target: verify_side(to.dir, new_key, target, alias)?,
            copy_ups: [
                self.copy_ups_for_dir(staged, from.dir)?,
                self.copy_ups_for_dir(staged, to.dir)?,
            ],
        }))
    }

    /// Verifies that the node may be moved to `dir`.
    fn verify_movable(&self, staged: &Staged, ino: Ino, kind: NodeKind, dir: Ino) -> Result<()> {
        if kind == NodeKind::File && dir == Ino::ROOT {
            return Err(Error::NotPermitted);
        }
        // Every key in the directory would change. `mv` falls back to copying.
        if kind == NodeKind::Directory && dir.is_in_key_tree() {
            return Err(Error::OtherTree);
        }
        if kind == NodeKind::Directory && self.merged(staged).is_inside(dir, ino) {
            return Err(Error::Invalid);
        }
        Ok(())
    }
}

/// Returns the operations that record a rename in the journal.
fn journal_ops<'k>(
    names: &mut Names<'_>,
    source: &'k Side,
    target: &'k Side,
    mode: RenameMode,
) -> Vec<Op<'k>> {
    let exchange = mode == RenameMode::Exchange;
    let mut ops = Vec::new();
    let mut rename_to_target = |dir: Ino, key: &'k Key| {
        if let Some(from) = names.entry(dir, key)
            && let Some(to) = names.entry(target.location.dir, &target.location.key)
        {
            ops.push(Op::Rename { from, to, exchange });
        }
    };
    // An alias is first renamed to the new name, so that the key always has a file.
    if let Some(alias) = &target.alias {
        rename_to_target(target.location.dir, &alias.key);
    }
    rename_to_target(source.location.dir, &source.location.key);
    ops
}

/// Puts a node at one side of a rename.
fn place_node(edit: &mut Applied<'_>, side: &Side, ino: Ino, kind: NodeKind) {
    let Location { dir, key } = &side.location;
    edit.set(*dir, key.clone(), ino, side.in_base);
    edit.node_mut(ino, kind).details_mut().place = Some((*dir, key.clone()));
}
