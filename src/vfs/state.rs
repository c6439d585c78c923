//! The state of the file system, and what every operation needs of it.

use super::cache::text_cache::TextCache;
use super::control_dir::damage_findings::Findings;
use super::control_dir::nodes::{self, Texts};
use super::edit_lock::EditLock;
use super::journaling::journal_file::Journaled;
use super::shared_tree::{Reading, SharedTree};
use super::{Error, Invalidations, Result, VfsOptions};
use crate::bolt::Snapshot;
use crate::bolt::check::Counts;
use crate::keyspace::objects::ObjectFormat;
use crate::keyspace::tree::KeyStats;
use crate::overlay::{Attrs, Base, Form, Ino, Kind, LastCommit, Merged, ObjectCache, Staged};
use crate::sync::{Mutex, RwLock};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// The file system over one snapshot.
pub struct Vfs {
    pub(super) base: Base,
    pub(super) staged: SharedTree,
    /// The last commit of this mount.
    pub(super) committed: RwLock<Arc<LastCommit>>,
    /// What the last commit, or copy, has changed in a tree of keys.
    pub(super) key_stats: Mutex<Option<KeyStats>>,
    /// Files that a commit has removed and that the kernel may still have in its cache.
    pub(super) removed_by_commit: Mutex<Invalidations>,
    pub(super) options: VfsOptions,
    pub(super) shown: TextCache,
    /// What edited objects mean, for the next one who asks.
    pub(super) saved: ObjectCache,
    /// What was found out about damage.
    pub(super) findings: Mutex<Findings>,
    /// A panic has interrupted a request, so what is staged may be half changed.
    pub(super) broken: AtomicBool,
    pub(super) turns: EditLock,
    pub(super) journal: Mutex<Journaled>,
    /// The content of the files in `.boltfs`.
    pub(super) texts: Texts,
    /// The revisions to be left out that an earlier mount was told of.
    pub(super) recovered_bump: OnceLock<i64>,
    /// What the base consists of, once it was counted. `None`: counting would take too long.
    pub(super) counts: OnceLock<Option<Counts>>,
}

impl Vfs {
    /// The file system of a mount of `snapshot`.
    pub fn new(snapshot: Snapshot, options: VfsOptions) -> Vfs {
        Vfs {
            base: Base::new(snapshot, options.view.clone()),
            staged: SharedTree::default(),
            committed: RwLock::default(),
            key_stats: Mutex::default(),
            removed_by_commit: Mutex::default(),
            options,
            shown: TextCache::default(),
            saved: ObjectCache::default(),
            findings: Mutex::default(),
            broken: AtomicBool::new(false),
            turns: EditLock::default(),
            journal: Mutex::default(),
            texts: Texts::default(),
            recovered_bump: OnceLock::new(),
            counts: OnceLock::new(),
        }
    }

    /// The mounted snapshot.
    pub fn snapshot(&self) -> &Snapshot {
        self.base.snapshot()
    }

    /// How it was mounted.
    pub fn options(&self) -> &VfsOptions {
        &self.options
    }

    /// Refuses all edits from now on. When this returns, no edit, commit or discard is under way,
    /// and a commit sees all that is staged.
    pub fn seal(&self) {
        self.turns.seal(true);
    }

    /// Notes that a fault in our own code has interrupted a request. What is staged may be half
    /// changed, so no more edits are taken, and nothing may be committed.
    ///
    /// # Returns
    /// Whether it is the first such request.
    pub fn give_up(&self) -> bool {
        self.turns.seal(false);
        !self.broken.swap(true, Ordering::AcqRel)
    }

    /// Whether a request [was given up](Self::give_up).
    pub fn is_broken(&self) -> bool {
        self.broken.load(Ordering::Acquire)
    }

    /// Whether edits are refused from now on.
    pub fn is_sealed(&self) -> bool {
        self.turns.is_sealed()
    }

    pub(super) fn merged<'a>(&'a self, staged: &'a Staged) -> Merged<'a> {
        Merged {
            base: &self.base,
            staged,
        }
    }

    /// The staged tree as it is now. Whoever reads it holds no lock, and may read pages.
    pub(super) fn read_staged(&self) -> Reading {
        self.staged.read()
    }

    /// Returns what `read` returns, and runs it again if the database lost bytes meanwhile. `read`
    /// must change nothing.
    pub(super) fn steady<T>(&self, read: impl FnMut() -> T) -> T {
        self.snapshot().map().steady(read)
    }

    /// Refuses an edit of the tree as it was at mounting, and of the fixed nodes.
    pub(super) fn must_be_editable(&self, ino: Ino) -> Result<()> {
        let is_other_form = ino.is_in_tree() && self.options.view.objects == ObjectFormat::Apply;
        let is_decoded = ino.undecoded().is_some();
        if is_decoded || self.base.is_pristine(ino) || nodes::is_fixed(ino) || is_other_form {
            return Err(Error::ReadOnly);
        }
        Ok(())
    }

    /// How the value of `ino` is shown.
    pub(super) fn form(&self, ino: Ino) -> Form {
        self.options.view.form(ino)
    }

    /// The attributes that every node starts with.
    pub(super) fn first_attrs(&self, kind: Kind) -> Attrs {
        let VfsOptions {
            uid,
            gid,
            file_mode,
            dir_mode,
            time,
            ..
        } = self.options;
        let mode = if kind == Kind::Directory {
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
