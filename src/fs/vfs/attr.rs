//! Attributes: stat, chmod, chown, utimes, truncate.

use std::time::{SystemTime, UNIX_EPOCH};

use super::{Error, FreeSpace, Result, Vfs, control_nodes};
use crate::fs::overlay::{Attrs, FoundNode, Ino, NodeKind, Staged};

// Bits of a file mode.
const SET_USER_ID: u16 = 0o4000;
pub(super) const SET_GROUP_ID: u16 = 0o2000;
const GROUP_EXECUTE: u16 = 0o010;

/// The result of stat(2).
///
/// Reading updates no timestamp, and inode numbers change only when edits are discarded.
#[derive(Debug, Clone, Copy)]
pub struct Attr {
    /// The inode number.
    pub ino: Ino,
    /// File or directory.
    pub kind: NodeKind,
    /// Rendered length of the content in bytes; 0 for a directory.
    pub size: u64,
    /// Owner, mode and times.
    pub attrs: Attrs,
    /// 1, since no key has two names, and 0 once it is unlinked. For a directory, 1 means that its
    /// sub-directories are not counted: that would take a walk through the bucket.
    pub nlink: u32,
    /// The content can change without a write, so the kernel must not cache it.
    pub volatile: bool,
}

/// A timestamp to set.
#[derive(Debug, Clone, Copy)]
pub enum SetTime {
    /// The current time.
    Now,
    /// The given time.
    At(SystemTime),
}

impl SetTime {
    fn time(self) -> SystemTime {
        match self {
            SetTime::Now => SystemTime::now(),
            SetTime::At(time) => time,
        }
    }
}

/// The attributes that setattr changes.
#[derive(Debug, Clone, Copy, Default)]
pub struct SetAttr {
    /// Permission bits.
    pub mode: Option<u32>,
    /// Owner.
    pub uid: Option<u32>,
    /// Group.
    pub gid: Option<u32>,
    /// Length in bytes.
    pub size: Option<u64>,
    /// Last access.
    pub atime: Option<SetTime>,
    /// Last change of content.
    pub mtime: Option<SetTime>,
    /// If the length changes, the file loses its set-user-id and set-group-id bits.
    pub drop_ids: bool,
}

impl Vfs {
    /// Returns the attributes of `ino`.
    ///
    /// # Errors
    /// [`Error::Stale`] for an inode number that was never assigned.
    pub fn getattr(&self, ino: Ino) -> Result<Attr> {
        if let Some(ino) = ino.undecoded() {
            return self.getattr_decoded(ino);
        }
        if control_nodes::is_fixed(ino) {
            return self.fixed_attr(ino);
        }
        let attr = self.steady(|| self.read_attr(self.root_shown(ino)))?;
        // A root keeps the number that the kernel asked for, even if it shows the key tree.
        let is_root = ino.is_root();
        Ok(Attr { ino: if is_root { ino } else { attr.ino }, ..attr })
    }

    /// Verifies that the file `ino` has an execute bit: without one not even root may execute it.
    /// Root may search any directory.
    ///
    /// # Errors
    /// [`Error::NotExecutable`], and the errors of [`getattr`](Self::getattr).
    pub fn verify_executable(&self, ino: Ino) -> Result<()> {
        let attr = self.getattr(ino)?;
        if attr.kind == NodeKind::Directory || attr.attrs.mode & 0o111 != 0 {
            Ok(())
        } else {
            Err(Error::NotExecutable)
        }
    }

    fn read_attr(&self, ino: Ino) -> Result<Attr> {
        let staged = self.read_staged();
        if ino.is_root() {
            let attrs = staged
                .node(ino)
                .and_then(|node| node.details().attrs.as_deref().copied())
                .unwrap_or_else(|| self.initial_attrs(NodeKind::Directory));
            return Ok(Attr {
                ino,
                kind: NodeKind::Directory,
                size: 0,
                attrs,
                nlink: 1,
                volatile: false,
            });
        }
        let ino = self.node_of(&staged, ino)?;
        let tree = self.merged(&staged);
        let found = tree.node(ino)?.ok_or(Error::Stale)?;
        let mut attr = self.attr(&staged, &found);
        if !staged.is_empty() && !self.base.is_pristine(ino) && !tree.is_linked(ino) {
            attr.nlink = 0;
        }
        Ok(attr)
    }

    /// Returns the attributes of a node that was found in a directory.
    pub(super) fn attr(&self, staged: &Staged, found: &FoundNode<'_>) -> Attr {
        let FoundNode { ino, kind, element } = *found;
        let node = if staged.is_empty() { None } else { staged.node(ino) };
        let attrs = node
            .and_then(|node| node.details().attrs.as_deref().copied())
            .unwrap_or_else(|| self.unedited_attrs(ino, kind));
        let content = node.and_then(|node| node.content.as_ref());
        let size = match (kind, content, element) {
            (NodeKind::Directory, ..) => 0,
            (_, Some(content), _) => content.len() as u64,
            (_, None, Some(element)) if self.options.view.stored_sizes => {
                element.value.len() as u64
            }
            (_, None, Some(element)) => self.text_cache.len(&element, self.form(ino)),
            (_, None, None) => 0,
        };
        Attr { ino: staged.numbers().of(ino), kind, size, attrs, nlink: 1, volatile: false }
    }

    /// Returns the attributes of a node that no edit has touched.
    fn unedited_attrs(&self, ino: Ino, kind: NodeKind) -> Attrs {
        let attrs = self.initial_attrs(kind);
        if kind == NodeKind::File
            && let Some(age) = self.base.age(ino)
        {
            let time = attrs.mtime.checked_sub(age).unwrap_or(UNIX_EPOCH).max(UNIX_EPOCH);
            return Attrs { atime: time, mtime: time, ctime: time, ..attrs };
        }
        attrs
    }

    /// Changes attributes, and truncates or extends a file.
    ///
    /// # Errors
    /// [`Error::IsDirectory`] and [`Error::TooBig`] for a length, [`Error::ReadOnly`].
    pub fn setattr(&self, ino: Ino, set: SetAttr) -> Result<Attr> {
        if control_nodes::is_fixed(ino) {
            return self.fixed_setattr(ino, set);
        }
        let kernel_ino = ino;
        let ino = self.root_shown(ino);
        self.require_editable(ino)?;
        let plan = self.plan()?;
        let ino = self.node_of(&plan.tree(), ino)?;
        let kind = self.merged(&plan.tree()).kind(ino)?.ok_or(Error::Stale)?;
        let mut edit = match set.size {
            Some(size) => self.resize(plan, ino, size)?,
            None => plan.record_nothing()?,
        };

        let changes_only_size = set.mode.is_none()
            && set.uid.is_none()
            && set.gid.is_none()
            && set.atime.is_none()
            && set.mtime.is_none();
        if !changes_only_size {
            let now = SystemTime::now();
            let attrs = self.attrs_mut(&mut edit, ino, kind);
            if let Some(mode) = set.mode {
                attrs.mode = (mode & 0o7777) as u16;
            }
            if kind == NodeKind::File && (set.uid.is_some() || set.gid.is_some()) {
                drop_set_ids(attrs);
            }
            attrs.uid = set.uid.unwrap_or(attrs.uid);
            attrs.gid = set.gid.unwrap_or(attrs.gid);
            attrs.atime = set.atime.map_or(attrs.atime, SetTime::time);
            attrs.mtime = set.mtime.map_or(attrs.mtime, SetTime::time);
            attrs.ctime = now;
        }
        if set.size.is_some() && set.drop_ids {
            drop_set_ids(self.attrs_mut(&mut edit, ino, kind));
        }
        drop(edit);
        self.getattr(kernel_ino)
    }

    /// Returns the attributes of `ino` for modification.
    pub(super) fn attrs_mut<'a>(
        &self,
        staged: &'a mut Staged,
        ino: Ino,
        kind: NodeKind,
    ) -> &'a mut Attrs {
        let initial = self.initial_attrs(kind);
        staged.node_mut(ino, kind).details_mut().attrs.get_or_insert_with(|| Box::new(initial))
    }

    /// Updates the ctime of `ino`, after an attribute or its name changed.
    pub(super) fn touch_attrs(&self, staged: &mut Staged, ino: Ino, kind: NodeKind) {
        self.attrs_mut(staged, ino, kind).ctime = SystemTime::now();
    }

    /// Updates the mtime and ctime of `ino`, after its content or entries changed.
    pub(super) fn touch(&self, staged: &mut Staged, ino: Ino, kind: NodeKind) {
        let now = SystemTime::now();
        let attrs = self.attrs_mut(staged, ino, kind);
        attrs.mtime = now;
        attrs.ctime = now;
    }
}

/// Clears set-user-id and set-group-id, as a file loses them when another user writes to it or when
/// it gets another owner. Set-group-id without execute permission for the group marks the file
/// for mandatory locking, and stays.
pub(super) fn drop_set_ids(attrs: &mut Attrs) {
    attrs.mode &= !SET_USER_ID;
    if attrs.mode & GROUP_EXECUTE != 0 {
        attrs.mode &= !SET_GROUP_ID;
    }
}

/// The result of statfs(2).
#[derive(Debug, Clone, Copy)]
pub struct StatFs {
    /// Bytes of a block: the database's page size.
    pub block_size: u32,
    /// Pages of the database, and free blocks of the file system it lies on.
    pub blocks: u64,
    /// Blocks free.
    pub free: u64,
    /// Blocks free to ordinary users.
    pub available: u64,
    /// Longest name, in bytes.
    pub name_max: u32,
}

impl Vfs {
    /// Returns the size of the database and the space available for it to grow.
    pub fn statfs(&self) -> StatFs {
        let meta = self.snapshot().meta();
        let block_size = meta.page_size;
        let space = self.options.space.as_ref().and_then(|space| space());
        let FreeSpace { free, available } = space.unwrap_or_default();
        let to_blocks = |bytes: u64| bytes / u64::from(block_size.max(1));
        StatFs {
            block_size,
            blocks: meta.hwm.saturating_add(to_blocks(free)),
            free: to_blocks(free),
            available: to_blocks(available),
            name_max: crate::value::name::MAX_NAME as u32,
        }
    }
}
