//! Creates files and directories.

use std::sync::Arc;
use std::time::SystemTime;

use super::attr::SET_GROUP_ID;
use super::dir::EntryRef;
use super::{Attr, Error, Result, SetAttr, Vfs};
use crate::fs::journal::Op;
use crate::fs::overlay::{Attrs, Content, Ino, Key, NodeKind, Staged, StagedNode, StagedNumber};
use crate::value::name::{Decoded, Parent};

/// The mode and the owner that the creator of a node asks for.
#[derive(Clone, Copy)]
struct Access {
    mode: u32,
    uid: u32,
    gid: u32,
}

impl Vfs {
    /// Creates an empty file.
    ///
    /// # Errors
    /// [`Error::NotPermitted`] in the root, where only buckets can be; [`Error::Exists`],
    /// [`Error::NameTooLong`], [`Error::Invalid`] for a name that is not canonical.
    pub fn create(&self, dir: Ino, name: &[u8], mode: u32, uid: u32, gid: u32) -> Result<Attr> {
        let dir = self.dir_to_edit(dir, name);
        self.create_node(dir, EntryRef::Name(name), NodeKind::File, Access { mode, uid, gid })
    }

    /// Creates an empty directory: a bucket.
    ///
    /// # Errors
    /// As [`create`](Self::create), but buckets are allowed in the root.
    pub fn mkdir(&self, dir: Ino, name: &[u8], mode: u32, uid: u32, gid: u32) -> Result<Attr> {
        let dir = self.dir_to_edit(dir, name);
        self.create_node(dir, EntryRef::Name(name), NodeKind::Directory, Access { mode, uid, gid })
    }

    /// Creates the empty file or directory `key` in `dir`, with the mount's default mode and owner.
    pub(super) fn make_key(&self, dir: Ino, key: &[u8], kind: NodeKind) -> Result<Ino> {
        let Attrs { mode, uid, gid, .. } = self.initial_attrs(kind);
        let access = Access { mode: mode.into(), uid, gid };
        Ok(self.create_node(dir, EntryRef::Key(key), kind, access)?.ino)
    }

    /// Creates the empty file or directory `entry_ref` in `dir`.
    fn create_node(
        &self,
        dir: Ino,
        entry_ref: EntryRef<'_>,
        kind: NodeKind,
        access: Access,
    ) -> Result<Attr> {
        if entry_ref.is_fixed(dir) {
            return Err(Error::Exists);
        }
        self.require_editable(dir)?;
        // A dump can have a key at the top level, but no user creates one by its name.
        if dir == Ino::ROOT && kind == NodeKind::File && matches!(entry_ref, EntryRef::Name(_)) {
            return Err(Error::NotPermitted);
        }
        let plan = self.plan()?;
        let (key, in_base, copy_ups, alias) = {
            let staged = plan.tree();
            self.require_directory(&staged, dir)?;
            let key = self.new_key(&staged, dir, entry_ref, kind)?;
            if self.merged(&staged).find(dir, &key)?.is_some() {
                return Err(Error::Exists);
            }
            let in_base = self.verify_edit(&staged, dir, &key)?;
            let alias = match kind {
                NodeKind::File => self.alias(&staged, dir, &key)?,
                NodeKind::Directory => None,
            };
            (key, in_base, self.copy_ups_for_dir(&staged, dir)?, alias)
        };
        let inherited_lease =
            alias.as_ref().map(|alias| self.merged(&plan.tree()).lease(alias.ino));

        let mut edit = plan.record(|names| {
            if let Some(alias) = &alias {
                names.note_replaced(dir, &alias.key);
            }
            let at = names.entry(dir, &key)?;
            Some(match kind {
                NodeKind::File => Op::Create { at },
                NodeKind::Directory => Op::Mkdir { at },
            })
        })?;
        edit.copy_up(copy_ups);
        if let Some(alias) = alias {
            edit.retire(dir, &alias.key, alias.ino, alias.in_base);
        }
        let attrs = new_attrs(&edit, dir, kind, access);
        let node = StagedNode {
            kind,
            content: (kind == NodeKind::File).then(Arc::default),
            attrs: Some(Box::new(attrs)),
            place: Some((dir, key.clone())),
            number: inherited_lease.filter(|&id| id != 0).map(StagedNumber::Lease),
            original_key: None,
        };
        let ino = edit.add(dir, node);
        edit.set(dir, key, ino, in_base);
        self.touch(&mut edit, dir, NodeKind::Directory);
        Ok(Attr { ino, kind, size: 0, attrs, nlink: 1, volatile: false })
    }

    /// Returns the key for a new entry `entry_ref` of the given kind.
    pub(super) fn new_key(
        &self,
        staged: &Staged,
        dir: Ino,
        entry_ref: EntryRef<'_>,
        kind: NodeKind,
    ) -> Result<Key> {
        if let EntryRef::Name(name) = entry_ref
            && dir.is_in_key_tree()
        {
            let tree = self.merged(staged);
            let step = match tree.step(dir, name)? {
                Some(step) => Some(step),
                None => tree.new_step(dir, name, kind)?,
            };
            return step.map(Key::from).ok_or(Error::Invalid);
        }
        let is_hashed = match entry_ref {
            EntryRef::Name(name) => {
                let names = self.options.view.names;
                matches!(
                    names.decode(name, Parent::root_if(dir.is_root()))?,
                    Decoded::Hashed { .. }
                )
            }
            EntryRef::Key(_) => false,
        };
        match self.key(staged, dir, entry_ref)? {
            Some(key) => Ok(key.into()),
            // A hashed name can refer to an existing key, but cannot be decoded to a new one.
            None if is_hashed => Err(Error::NameTooLong),
            None => Err(Error::Invalid),
        }
    }
}

/// Returns the initial attributes of a new node in `dir`.
fn new_attrs(staged: &Staged, dir: Ino, kind: NodeKind, access: Access) -> Attrs {
    let Access { mode, uid, gid } = access;
    let now = SystemTime::now();
    let mut attrs =
        Attrs { mode: (mode & 0o7777) as u16, uid, gid, atime: now, mtime: now, ctime: now };
    // A node that is created in a set-group-id directory inherits the directory's group.
    let parent = staged.node(dir).and_then(|node| node.attrs.as_deref());
    if let Some(parent) = parent.filter(|parent| parent.mode & SET_GROUP_ID != 0) {
        attrs.gid = parent.gid;
        if kind == NodeKind::Directory {
            attrs.mode |= SET_GROUP_ID;
        }
    }
    attrs
}

// Edits that address an entry by its key. Unlike a file name, a key of any length can be created.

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

    /// Sets the content of the new or existing `key` in `dir`, which may be the root.
    ///
    /// # Errors
    /// As [`create`](Self::create) and [`fill`](Self::fill).
    pub fn put_key(&self, dir: Ino, key: &[u8], content: Arc<Content>) -> Result<()> {
        let empty = SetAttr { size: Some(0), ..SetAttr::default() };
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
