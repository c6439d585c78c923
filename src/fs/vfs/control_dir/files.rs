//! Attributes, listing and file contents of `.boltfs`, a directory that can be looked up in the
//! root but is not listed. Its files are `pending` (uncommitted changes), `info` (facts about the
//! mount), `damage`, and `control`, which accepts commands.

use std::ops::ControlFlow;

use serde_json::{Value, json};

use super::nodes::{
    CONTROL, ControlState, DAMAGE, DIR, ENTRIES, INFO, LOST_AND_FOUND, PENDING, Text,
};
use crate::bolt::check;
use crate::bolt::meta::NO_FREELIST;
use crate::fs::overlay::{Attrs, Ino, NodeKind, Selection};
use crate::fs::program::{self, HistorySource};
use crate::fs::vfs::dir::COOKIE_DOT_DOT;
use crate::fs::vfs::{Attr, DirEntry, Error, Result, SetAttr, Vfs};
use crate::host::text::visible::visible;

impl Vfs {
    /// Implements [`Vfs::getattr`] for `.boltfs` and its files.
    pub(in crate::fs::vfs) fn fixed_attr(&self, ino: Ino) -> Result<Attr> {
        let kind = if ino == DIR {
            NodeKind::Directory
        } else {
            NodeKind::File
        };
        let (size, time) = match ino {
            DIR => (0, self.options.time),
            _ => {
                let text = self.fixed_text(ino)?;
                (text.bytes.len() as u64, text.generated_at)
            }
        };
        let mode = match ino {
            DIR => self.options.dir_mode & 0o555,
            CONTROL => self.options.file_mode & 0o666,
            _ => self.options.file_mode & 0o444,
        };
        // The kernel caches such a file until its size or time changes.
        let attrs = Attrs {
            mode,
            mtime: time,
            ctime: time,
            ..self.initial_attrs(kind)
        };
        Ok(Attr {
            ino,
            kind,
            size,
            attrs,
            nlink: 1,
            volatile: kind == NodeKind::File,
        })
    }

    /// Implements [`Vfs::setattr`] for `.boltfs` and its files.
    pub(in crate::fs::vfs) fn fixed_setattr(&self, ino: Ino, set: SetAttr) -> Result<Attr> {
        // `echo commit > control` truncates first.
        let keeps_mode_and_owner = set.mode.is_none() && set.uid.is_none() && set.gid.is_none();
        if ino == CONTROL && keeps_mode_and_owner {
            return self.fixed_attr(ino);
        }
        Err(Error::NotPermitted)
    }

    /// Implements [`Vfs::readdir`] for `.boltfs`.
    pub(in crate::fs::vfs) fn fixed_readdir(
        &self,
        dir: Ino,
        cookie: u64,
        each: &mut dyn FnMut(DirEntry<'_>) -> ControlFlow<()>,
    ) -> Result<()> {
        if dir != DIR {
            return Err(Error::NotDirectory);
        }
        let mut entries = Vec::new();
        for (name, ino) in ENTRIES {
            entries.push((name, self.getattr(ino)?));
        }
        if let Some(attr) = self.lost_and_found()? {
            entries.push((LOST_AND_FOUND, attr));
        }
        let cookies = COOKIE_DOT_DOT + 1..;
        for (entry_cookie, (name, attr)) in cookies.zip(entries) {
            let entry = DirEntry {
                name,
                cookie: entry_cookie,
                attr,
            };
            if entry_cookie > cookie && each(entry).is_break() {
                break;
            }
        }
        Ok(())
    }

    /// Returns the bucket of orphaned keys, if there is one.
    pub(in crate::fs::vfs) fn lost_and_found(&self) -> Result<Option<Attr>> {
        let Some(key) = &self.options.view.lost_and_found else {
            return Ok(None);
        };
        self.steady(|| {
            let staged = self.read_staged();
            let found = self.merged(&staged).find(Ino::ROOT, key)?;
            Ok(found.map(|found| self.attr(&staged, &found)))
        })
    }

    /// Returns true if `key` of the directory `dir` is shown in `.boltfs` instead.
    pub(in crate::fs::vfs) fn is_lost_and_found(&self, dir: Ino, key: &[u8]) -> bool {
        let lost_and_found = self.options.view.lost_and_found.as_deref();
        lost_and_found == Some(key) && dir.is_root()
    }

    /// Returns the content of a file in `.boltfs`. The content is regenerated only after an edit or
    /// a commit, so the chunks that a reader gets are consistent.
    pub(in crate::fs::vfs) fn fixed_text(&self, ino: Ino) -> Result<Text> {
        let snapshot = self.staged_snapshot();
        let state = match ino {
            DIR => return Err(Error::IsDirectory),
            CONTROL => ControlState::default(), // stays until the next command
            DAMAGE => ControlState {
                damage_version: self.findings.lock().version,
                ..ControlState::default()
            },
            _ => ControlState {
                bumps_revision: self.pending_revision_bump().is_some(),
                staged_version: snapshot.staged.version(),
                committed_version: snapshot.last_commit.staged().version(),
                damage_version: 0,
            },
        };
        let cached = self.texts.0.lock().get(&ino).cloned();
        if let Some(text) = cached.filter(|text| text.state == state) {
            return Ok(text);
        }
        let bytes = match ino {
            INFO => format!("{:#}\n", self.info()?).into_bytes(),
            DAMAGE => self.damage_text().into_bytes(),
            PENDING => {
                let mut lines = String::new();
                self.pending_at(&snapshot, Selection::All, &mut |item| {
                    lines.push_str(&visible(&item.pending.to_string()));
                    lines.push('\n');
                })?;
                if let Some(by) = self.pending_revision_bump() {
                    lines.push_str(&self.format_pending_bump(by));
                }
                lines.into_bytes()
            }
            _ => Vec::new(),
        };
        let text = Text::new(state, bytes);
        self.texts.0.lock().insert(ino, text.clone());
        Ok(text)
    }

    /// Formats the line of `pending` for a revision bump.
    fn format_pending_bump(&self, by: i64) -> String {
        let name = match self.tree_name() {
            "" => ".",
            name => name,
        };
        format!("changed\t{name}/\t-\t-\trevision raised by {by}, older ones compacted\n")
    }

    /// Sets the content of the control file: the outcome of the last command.
    pub fn set_outcome(&self, outcome: &str) {
        let text = Text::new(ControlState::default(), format!("{outcome}\n").into_bytes());
        self.texts.0.lock().insert(CONTROL, text);
    }

    /// Returns the content of `.boltfs/info`: the database, the mount options, the pending count.
    ///
    /// # Errors
    /// Damage in an edited part of the base.
    pub fn info(&self) -> Result<Value> {
        let snapshot = self.base.snapshot();
        let meta = snapshot.meta();
        let counts = self.counts.get_or_init(|| {
            check::is_quick(snapshot)
                .then(|| check::check(snapshot, Default::default(), &mut |_| ()).counts)
        });
        let cluster = self.steady(|| {
            let tree = self.base.latest_tree().map(|(_, tree)| tree);
            let keys = program::TreeInfo {
                directory: self.tree_name(),
                count: tree.map(|tree| tree.count()),
                bump: self.pending_revision_bump(),
                oldest: self
                    .base
                    .history_source()
                    .and_then(HistorySource::known_oldest),
            };
            self.base.program()?.describe_cluster(snapshot, &keys)
        });
        let committed_txid = self.committed_txid();
        // After a commit of this mount the other meta is no longer newer.
        let newer_meta = if committed_txid.is_none() {
            snapshot.newer()
        } else {
            None
        };
        let mount = &self.options.about;
        Ok(json!({
            "database": mount.database,
            "mountpoint": mount.mountpoint,
            "mode": mount.mode.word(),
            "output": mount.output,
            "backup": mount.backup,
            "started": mount.started,
            "user": mount.user,
            "version": env!("CARGO_PKG_VERSION"),
            "pid": std::process::id(),
            "read_only": self.options.view.read_only,
            "raw": self.options.view.raw,
            "values": self.options.view.values.name(),
            "journal": self.journal_path().map(|path| path.display().to_string()),
            "pending": self.pending_count()?,
            "committed": committed_txid,
            "txid": meta.txid,
            "meta": snapshot.slot(),
            "newer": newer_meta.map(|meta| meta.txid),
            "page_size": meta.page_size,
            "pages": meta.hwm,
            "file_size": snapshot.file_len(),
            "freelist_stored": meta.freelist != NO_FREELIST,
            // Includes inline buckets. Both counts are null if counting would take too long.
            "buckets": counts.map(|counts| counts.buckets + counts.inline_buckets),
            "keys": counts.map(|counts| counts.keys),
            "etcd": cluster,
        }))
    }
}
