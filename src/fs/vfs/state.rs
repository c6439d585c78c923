//! The [`Vfs`] type, and the helpers that all operations share.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use super::cache::text_cache::TextCache;
use super::control_dir::damage_findings::Findings;
use super::control_dir::nodes::{self, Texts};
use super::edit_lock::EditLock;
use super::journaling::journal_file::ActiveJournal;
use super::shared_tree::{SharedTree, TreeRef};
use super::{Error, Invalidations, Result, VfsOptions};
use crate::bolt::check::Counts;
use crate::bolt::{Changes, Edits, Snapshot};
use crate::fs::overlay::{
    Attrs, Base, Form, Ino, LastCommit, Merged, NodeKind, ObjectCache, Staged,
};
use crate::fs::program::Program;
use crate::fs::program::objects::ObjectFormat;
use crate::fs::program::tree::KeyStats;
use crate::host::sync::{Mutex, RwLock};

/// Content of new buckets that is too large to stage. A commit stores it, but it is not shown, not
/// listed as pending, and not in the journal. So it is only for a command that commits once.
pub trait BulkContent: Send + Sync {
    /// Returns `edits`, the edits of the root bucket, with the content added.
    fn add_to<'a>(&'a self, edits: Edits<'a>) -> Edits<'a>;
}

/// The file system over one snapshot.
pub struct Vfs {
    pub(super) base: Base,
    pub(super) staged: SharedTree,
    /// The last commit of this mount.
    pub(super) committed: RwLock<Arc<LastCommit>>,
    /// Counts of the keys that the last commit or copy changed in a key tree.
    pub(super) key_stats: Mutex<Option<KeyStats>>,
    /// Files that a commit has removed and that the kernel may still have in its cache.
    pub(super) removed_by_commit: Mutex<Invalidations>,
    pub(super) options: VfsOptions,
    pub(super) text_cache: TextCache,
    /// The encoded form of edited objects.
    pub(super) object_cache: ObjectCache,
    /// The damage found so far.
    pub(super) findings: Mutex<Findings>,
    /// A panic interrupted a request, so the staged tree may be inconsistent.
    pub(super) broken: AtomicBool,
    pub(super) edit_lock: EditLock,
    pub(super) journal: Mutex<ActiveJournal>,
    /// The content of the files in `.boltfs`.
    pub(super) texts: Texts,
    /// The revision bump recovered from an earlier mount's journal.
    pub(super) recovered_bump: OnceLock<i64>,
    /// The bucket and key counts of the base. `None` if counting would take too long.
    pub(super) counts: OnceLock<Option<Counts>>,
    bulk_content: OnceLock<Box<dyn BulkContent>>,
}

impl Vfs {
    /// Creates a file system over `snapshot`.
    pub fn new(snapshot: Snapshot, options: VfsOptions) -> Vfs {
        Vfs {
            base: Base::new(snapshot, options.view.clone()),
            staged: SharedTree::default(),
            committed: RwLock::default(),
            key_stats: Mutex::default(),
            removed_by_commit: Mutex::default(),
            options,
            text_cache: TextCache::default(),
            object_cache: ObjectCache::default(),
            findings: Mutex::default(),
            broken: AtomicBool::default(),
            edit_lock: EditLock::default(),
            journal: Mutex::default(),
            texts: Texts::default(),
            recovered_bump: OnceLock::new(),
            counts: OnceLock::new(),
            bulk_content: OnceLock::new(),
        }
    }

    /// Returns the application that the database belongs to.
    pub fn program(&self) -> Option<&'static dyn Program> {
        self.base.program()
    }

    /// Sets the content that the commit adds to new buckets. Only the first call has an effect.
    pub fn set_bulk_content(&self, content: Box<dyn BulkContent>) {
        self.bulk_content.get_or_init(|| content);
    }

    /// Returns `changes` with the [`BulkContent`], if there is any.
    pub(super) fn with_bulk_content<'a>(&'a self, mut changes: Changes<'a>) -> Changes<'a> {
        if let Some(content) = self.bulk_content.get() {
            changes.edits = content.add_to(changes.edits);
        }
        changes
    }

    /// Returns the mounted snapshot.
    pub fn snapshot(&self) -> &Snapshot {
        self.base.snapshot()
    }

    /// Returns the mount's options.
    pub fn options(&self) -> &VfsOptions {
        &self.options
    }

    /// Refuses all edits from now on. When this returns, no edit, commit or discard is under way,
    /// and a commit sees all that is staged.
    pub fn stop_edits(&self) {
        self.edit_lock.stop_edits_and_wait();
    }

    /// Records that a panic interrupted a request. The staged tree may be inconsistent, so edits
    /// are refused and nothing may be committed. Returns true for the first such request.
    pub fn mark_broken(&self) -> bool {
        self.edit_lock.stop_edits();
        !self.broken.swap(true, Ordering::AcqRel)
    }

    /// Returns true if a request [panicked](Self::mark_broken).
    pub fn is_broken(&self) -> bool {
        self.broken.load(Ordering::Acquire)
    }

    /// Returns true if edits are refused.
    pub fn are_edits_stopped(&self) -> bool {
        self.edit_lock.are_edits_stopped()
    }

    pub(super) fn merged<'a>(&'a self, staged: &'a Staged) -> Merged<'a> {
        Merged {
            base: &self.base,
            staged,
        }
    }

    /// Returns the current staged tree. The reader holds no lock and may read pages.
    pub(super) fn read_staged(&self) -> TreeRef {
        self.staged.read()
    }

    /// Runs `read`, and repeats it if mapped bytes were lost meanwhile. `read` must have no side
    /// effects.
    pub(super) fn steady<T>(&self, read: impl FnMut() -> T) -> T {
        self.snapshot().map().steady(read)
    }

    /// Refuses an edit in a read-only view: `.boltfs`, an older revision, or objects that are shown
    /// for `kubectl apply`.
    pub(super) fn require_editable(&self, ino: Ino) -> Result<()> {
        let is_apply_form =
            ino.is_in_key_tree() && self.options.view.objects == ObjectFormat::Apply;
        let is_decoded = ino.undecoded().is_some();
        if is_decoded || self.base.is_pristine(ino) || nodes::is_fixed(ino) || is_apply_form {
            return Err(Error::ReadOnly);
        }
        Ok(())
    }

    /// Returns the form in which the value of `ino` is shown.
    pub(super) fn form(&self, ino: Ino) -> Form {
        self.options.view.form(ino)
    }

    /// Returns the initial attributes of a node.
    pub(super) fn initial_attrs(&self, kind: NodeKind) -> Attrs {
        let VfsOptions {
            uid,
            gid,
            file_mode,
            dir_mode,
            time,
            ..
        } = self.options;
        let mode = if kind == NodeKind::Directory {
            dir_mode
        } else {
            file_mode
        };
        Attrs {
            mode,
            uid,
            gid,
            atime: time,
            mtime: time,
            ctime: time,
        }
    }
}
