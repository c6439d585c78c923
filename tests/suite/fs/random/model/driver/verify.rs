//! Comparisons of the file system's content, pending changes and commits with the model.

use boltfs::fs::overlay::{ChangeFilter, Ino, NodeKind};
use boltfs::value::name::{self, Parent};

use super::super::{Change, Model, ROOT};
use super::Driver;
use crate::common::fs::Fs;
use crate::common::read::read;

impl Driver {
    /// Compares everything that can be seen.
    pub(super) fn check(&mut self) {
        for dir in self.model.linked(NodeKind::Directory) {
            let at = self.ino(dir);
            let (mut names, end) = self.fs.list(at, 7);
            end.unwrap();
            names.sort();
            let entries = self.model.entries(dir).clone();
            let mut expected: Vec<_> =
                entries.keys().map(|key| name::encode(key, Parent::root_if(dir == ROOT))).collect();
            expected.sort();
            assert_eq!(names, expected);
            for id in entries.into_values() {
                let ino = self.ino(id);
                let attr = self.fs.vfs.getattr(ino).unwrap();
                assert_eq!(attr.nlink, 1);
                if !self.model.is_dir(id) {
                    let shown = self.model.file_content(id);
                    assert_eq!(attr.size, shown.len() as u64);
                    assert_eq!(self.fs.read_node(ino).unwrap(), shown);
                }
            }
        }
        if !self.ever_committed {
            let mut changes = Vec::new();
            let pending = self.fs.vfs.pending(ChangeFilter::All, &mut |change| {
                let p = change.pending;
                changes.push(Change {
                    kind: p.kind,
                    path: p.path.to_vec(),
                    bucket: p.bucket,
                    old_len: p.old_len,
                    new_len: p.new_len,
                    from: p.from,
                });
            });
            pending.unwrap();
            let expected = self.model.pending(&self.base);
            for (change, expected) in changes.iter().zip(&expected) {
                assert_eq!(change, expected);
            }
            assert_eq!(changes.len(), expected.len());
        }
        // The base view has not changed.
        let base = self.fs.at(".boltfs/base").unwrap();
        assert_eq!(self.fs.list(base, usize::MAX).0.len(), self.base.nodes.len());
    }

    /// Commits as a mount does: edits that cancel each other out write nothing.
    pub(super) fn commit(&mut self) {
        let expected = self.model.tree(&self.base, ROOT);
        let found = if self.fs.vfs.settle().unwrap() {
            read(&self.fs.disk.snapshot()).tree
        } else {
            self.fs.commit()
        };
        expected.assert_same(&found, "the database after the commit");
        // Until a commit has written, there is no earlier state to copy values back from.
        self.model.is_recovered = self.fs.vfs.committed_txid().is_none();
        self.model.record_commit(&self.base);
        self.committed = self.model.clone();
        self.ever_committed = true;
        assert_eq!(self.fs.vfs.pending_count().unwrap(), 0);
    }

    pub(super) fn discard(&mut self) {
        let forgotten = self.fs.vfs.discard().unwrap();
        self.model = self.committed.clone();
        // New nodes are gone, and files whose content was dropped have new inode numbers.
        let nodes = self.model.nodes.len();
        let is_same = |ino: Ino| self.fs.vfs.getattr(ino).is_ok();
        self.inos.retain(|id, ino| *id < nodes && is_same(*ino));
        for ino in forgotten.nodes {
            self.fs.vfs.forget(ino);
        }
        self.open.clear();
        assert_eq!(self.fs.vfs.pending_count().unwrap(), 0);
    }

    /// Simulates a kill, and asserts that the recovered mount has every edit.
    pub(super) fn kill(&self) {
        let mut recovered = self.fs.recover();
        let pending_lines = |fs: &Fs| {
            let mut changes = Vec::new();
            fs.vfs
                .pending(ChangeFilter::All, &mut |change| changes.push(change.pending.to_string()))
                .unwrap();
            changes
        };
        let model = Model { is_recovered: self.ever_committed, ..self.model.clone() };
        let expected = model.tree(&self.base, ROOT);
        if expected == self.model.tree(&self.base, ROOT) {
            assert_eq!(pending_lines(&recovered), pending_lines(&self.fs));
        }
        expected.assert_same(&recovered.commit(), "the database after recovery");
    }

    /// Compares everything, commits, and compares what the database holds.
    pub fn finish(&mut self) {
        self.check();
        self.kill();
        self.commit();
        self.kill();
        self.check();
    }
}
