//! Random operations that take several steps, or that involve more than one entry.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use boltfs::fs::overlay::NodeKind;
use boltfs::fs::vfs::{Error, RenameMode};
use boltfs::value::name::{self, Parent};

use super::super::{Body, Id, ROOT};
use super::Driver;
use crate::common::rng::Rng;

impl Driver {
    /// Lists a directory in small batches, while entries are added and removed.
    pub(super) fn read_while_changing(&mut self, rng: &mut Rng) {
        let dir = self.pick_dir(rng);
        let at = self.ino(dir);
        let mut untouched: BTreeSet<Vec<u8>> = self.model.entries(dir).keys().cloned().collect();
        let mut seen = BTreeMap::new();
        let mut cookie = 0;
        let in_base = self.model.origin(dir).map_or(0, |origin| origin.tree.nodes.len());
        let mut calls = 0;
        // At worst one call for each entry, including `.` and `..`, and one to spare.
        let max_calls = untouched.len() + in_base + 3;
        loop {
            let mut left = rng.range(1, 6);
            let mut batch = Vec::new();
            self.fs
                .vfs
                .readdir(at, cookie, &mut |entry| {
                    if left == 0 {
                        return ControlFlow::Break(());
                    }
                    left -= 1;
                    cookie = entry.cookie;
                    batch.push((entry.name.to_vec(), entry.attr));
                    ControlFlow::Continue(())
                })
                .unwrap();
            if batch.is_empty() {
                break;
            }
            for (name, attr) in batch {
                if name == b"." || name == b".." {
                    continue;
                }
                let entries = self.model.entries(dir);
                let (key, &id) = entries
                    .iter()
                    .find(|(key, _)| name::encode(key, Parent::root_if(dir == ROOT)) == name)
                    .unwrap_or_else(|| panic!("{} is not there", name.escape_ascii()));
                let known = *self.inos.entry(id).or_insert(attr.ino);
                assert_eq!((known, attr.nlink), (attr.ino, 1));
                assert_eq!(attr.kind == NodeKind::Directory, self.model.is_dir(id));
                if attr.kind == NodeKind::File {
                    assert_eq!(attr.size, self.model.file_content(id).len() as u64);
                }
                *seen.entry(key.clone()).or_insert(0) += 1;
            }
            calls += 1;
            assert!(calls <= max_calls, "the listing does not end");
            if rng.one_in(2) {
                self.change_entry(rng, dir, &mut untouched);
            }
        }
        for key in untouched {
            let times = seen.get(&key).copied().unwrap_or(0);
            assert_eq!(times, 1, "{} was there all the time", key.escape_ascii());
        }
    }

    /// Removes, renames or creates an entry, and drops the keys that it picks from `untouched`.
    fn change_entry(&mut self, rng: &mut Rng, dir: Id, untouched: &mut BTreeSet<Vec<u8>>) {
        let key = self.pick_key(rng, dir);
        untouched.remove(&key);
        match rng.below(4) {
            0 => self.remove_at(dir, &key, NodeKind::File),
            1 => self.remove_at(dir, &key, NodeKind::Directory),
            2 => {
                let new = self.pick_key(rng, dir);
                untouched.remove(&new);
                self.rename_at(dir, &key, dir, &new, RenameMode::Replace);
            }
            _ => self.create(rng, NodeKind::File),
        }
    }

    /// Empties a random directory, and sometimes removes and recreates it.
    pub(super) fn clear(&mut self, rng: &mut Rng) {
        let dir = self.pick_dir(rng);
        if dir == ROOT {
            return;
        }
        self.clear_dir(dir);
        if let Some((above, key)) = self.model.parent.get(&dir).cloned()
            && rng.one_in(2)
        {
            self.remove_at(above, &key, NodeKind::Directory);
            if rng.one_in(2) {
                let at = self.ino(above);
                let (name, _) = self.name(above, &key);
                if key.len() <= 255 {
                    let attr = self.fs.vfs.mkdir(at, &name, 0o755, 0, 0).unwrap();
                    let body = Body::Dir { entries: BTreeMap::new(), origin: None, seq: 0 };
                    let id = self.model.add(body);
                    self.model.link(above, key, id);
                    self.inos.insert(id, attr.ino);
                }
            }
        }
    }

    fn clear_dir(&mut self, dir: Id) {
        for (key, id) in self.model.entries(dir).clone() {
            if self.model.is_dir(id) {
                self.clear_dir(id);
                self.remove_at(dir, &key, NodeKind::Directory);
            } else {
                self.remove_at(dir, &key, NodeKind::File);
            }
        }
    }

    /// Moves a file over another one, copies both contents back, and commits. That commit has
    /// nothing to write, although the inodes have changed.
    pub(super) fn undo_move_by_copies(&mut self, rng: &mut Rng) {
        let (Some((from, _)), Some((to, _))) = (self.pick_file(rng), self.pick_file(rng)) else {
            return;
        };
        let (from_dir, from_key) = self.model.parent[&from].clone();
        let (to_dir, to_key) = self.model.parent[&to].clone();
        if from == to || from_key.len() > 255 {
            return;
        }
        if self.fs.vfs.pending_count().unwrap() > 0 {
            self.commit();
        }
        let contents = [from, to].map(|id| self.model.file_content(id));
        self.rename_at(from_dir, &from_key, to_dir, &to_key, RenameMode::Replace);
        self.create_at(from_dir, from_key.clone(), NodeKind::File);
        let copy = self.model.entries(from_dir)[&from_key];
        for (id, content) in [copy, from].into_iter().zip(contents) {
            let ino = self.ino(id);
            self.resize(id, ino, 0);
            self.put(id, ino, 0, &content);
        }
        self.commit();
        let ino = self.ino(from);
        self.write_at(rng, from, ino);
        self.kill();
    }

    pub(super) fn set_sequence(&mut self, rng: &mut Rng) {
        let dir = self.pick_dir(rng);
        if dir == ROOT {
            return;
        }
        let ino = self.ino(dir);
        let new = [0, 7, u64::MAX, rng.next()][rng.below(4)];
        let attribute = b"user.bbolt.sequence";
        let how = boltfs::fs::vfs::SetXattr::Any;
        let text = new.to_string();
        self.fs.vfs.setxattr(ino, attribute, text.as_bytes(), how).unwrap();
        assert_eq!(self.fs.vfs.getxattr(ino, attribute).unwrap(), text.as_bytes());
        if let Body::Dir { seq, .. } = &mut self.model.nodes[dir] {
            *seq = new;
        }
    }

    pub(super) fn write_to_unlinked(&mut self, rng: &mut Rng) {
        if self.open.is_empty() {
            return;
        }
        let id = *rng.pick(&self.open);
        let ino = self.inos[&id];
        if rng.one_in(3) {
            self.write_at(rng, id, ino);
        }
        assert_eq!(self.fs.read_node(ino).unwrap(), self.model.file_content(id));
        assert_eq!(self.fs.vfs.getattr(ino).unwrap().nlink, 0);
    }

    /// Sends a FORGET, which must not affect any linked node.
    pub(super) fn forget(&mut self, rng: &mut Rng) {
        if !self.open.is_empty() && rng.one_in(2) {
            let id = self.open.remove(rng.below(self.open.len()));
            self.fs.vfs.forget(self.inos[&id]);
        } else {
            let kind = if rng.one_in(2) { NodeKind::Directory } else { NodeKind::File };
            let all = self.model.linked(kind);
            if !all.is_empty() {
                let ino = self.ino(*rng.pick(&all));
                self.fs.vfs.forget(ino);
            }
        }
    }

    pub(super) fn use_invalid_name(&mut self, rng: &mut Rng) {
        let dir = self.pick_dir(rng);
        let at = self.ino(dir);
        let names: [&[u8]; 6] = [b"%41", b"0x41", b"0xAB", b"0x", b"a%2fb", b"\x01"];
        let bad = *rng.pick(&names);
        assert!(matches!(self.fs.vfs.lookup(at, bad), Err(Error::NotFound)));
        assert!(matches!(self.fs.vfs.unlink(at, bad), Err(Error::NotFound)));
        assert!(matches!(self.fs.vfs.mkdir(at, bad, 0o755, 0, 0), Err(Error::Invalid)));
        let long = [b'x'; 256];
        assert!(matches!(self.fs.vfs.lookup(at, &long), Err(Error::NameTooLong)));
        assert!(matches!(self.fs.vfs.mkdir(at, &long, 0o755, 0, 0), Err(Error::NameTooLong)));
    }
}
