//! Random operations on the file system and the model, side by side.

mod compound;
mod verify;

use std::collections::{BTreeMap, HashMap};

use boltfs::fs::overlay::{Ino, NodeKind};
use boltfs::fs::vfs::{Error, RenameMode};
use boltfs::value::name::{self, Parent};

use super::{Body, Id, Model, ROOT, Refusal, View, random_key, refusal_of};
use crate::common::fs::Fs;
use crate::common::rng::Rng;
use crate::common::tree::Tree;

/// The file system and the model, side by side.
pub struct Driver {
    fs: Fs,
    base: Tree,
    model: Model,
    /// The model at the last commit.
    committed: Model,
    ever_committed: bool,
    /// The inode numbers of the nodes that were looked up.
    inos: HashMap<Id, Ino>,
    /// Files that were unlinked while open.
    open: Vec<Id>,
}

impl Driver {
    pub fn new(fs: Fs, base: Tree, view: View) -> Driver {
        fs.keep_journal();
        let model = Model::new(&base, view);
        Driver {
            fs,
            base,
            committed: model.clone(),
            model,
            ever_committed: false,
            inos: HashMap::from([(ROOT, Ino::ROOT)]),
            open: Vec::new(),
        }
    }

    /// Looks up a linked node by its path, and asserts that each inode number on the way is
    /// unchanged.
    fn ino(&mut self, id: Id) -> Ino {
        let mut at = Ino::ROOT;
        let mut node = ROOT;
        for key in self.model.path(id) {
            let found = self.fs.vfs.lookup(at, &name::encode(&key, Parent::root_if(node == ROOT)));
            at = found.unwrap_or_else(|e| panic!("lookup of {}: {e:?}", key.escape_ascii())).ino;
            node = self.model.entries(node)[&key];
            let known = *self.inos.entry(node).or_insert(at);
            assert_eq!(known, at, "a node keeps its number");
        }
        at
    }

    fn pick_dir(&mut self, rng: &mut Rng) -> Id {
        let dirs = self.model.linked(NodeKind::Directory);
        *rng.pick(&dirs)
    }

    /// Returns a key for an operation in `dir`, usually an existing one.
    fn pick_key(&self, rng: &mut Rng, dir: Id) -> Vec<u8> {
        let keys: Vec<_> = self.model.entries(dir).keys().collect();
        if keys.is_empty() || rng.one_in(3) { random_key(rng) } else { rng.pick(&keys).to_vec() }
    }

    /// One random operation.
    pub fn step(&mut self, rng: &mut Rng) {
        match rng.below(40) {
            0..=4 => self.create(rng, NodeKind::File),
            5..=6 => self.create(rng, NodeKind::Directory),
            7..=12 => self.write(rng),
            13..=15 => self.truncate(rng),
            16..=18 => self.remove(rng, NodeKind::File),
            19..=21 => self.remove(rng, NodeKind::Directory),
            22..=27 => self.rename(rng),
            28..=29 => self.read_while_changing(rng),
            30 => self.clear(rng),
            31 => self.set_sequence(rng),
            32..=33 => self.write_to_unlinked(rng),
            34..=35 => self.forget(rng),
            36 => self.use_invalid_name(rng),
            37 if rng.one_in(4) => self.check(),
            37 if rng.one_in(2) => self.kill(),
            38 if rng.one_in(6) => self.commit(),
            38 if rng.one_in(8) => self.undo_move_by_copies(rng),
            39 if rng.one_in(8) => self.discard(),
            _ => {}
        }
    }

    #[track_caller]
    fn assert_same_outcome<T>(found: Result<T, Error>, expected: Result<(), Refusal>) -> Option<T> {
        match (found, expected) {
            (Ok(found), Ok(())) => Some(found),
            (Err(e), Err(refusal)) => {
                assert_eq!(refusal_of(&e), refusal);
                None
            }
            (Ok(_), Err(refusal)) => panic!("not refused: {refusal}"),
            (Err(e), Ok(())) => panic!("refused: {e:?}"),
        }
    }

    /// Returns the file name of `key` in `dir`, and whether a new entry can have that name.
    fn name(&self, dir: Id, key: &[u8]) -> (Vec<u8>, bool) {
        let name = name::encode(key, Parent::root_if(dir == ROOT));
        // A long key has a hashed name, which is only valid if the directory or the base has the
        // key.
        let in_base =
            self.model.origin(dir).is_some_and(|origin| origin.tree.nodes.contains_key(key));
        let known = in_base || self.model.entries(dir).contains_key(key);
        (name, key.len() <= 255 || known)
    }

    fn create(&mut self, rng: &mut Rng, kind: NodeKind) {
        let dir = self.pick_dir(rng);
        let key = self.pick_key(rng, dir);
        self.create_at(dir, key, kind);
    }

    fn create_at(&mut self, dir: Id, key: Vec<u8>, kind: NodeKind) {
        let is_dir = kind == NodeKind::Directory;
        let at = self.ino(dir);
        let (name, can_be_named) = self.name(dir, &key);
        let expected = if dir == ROOT && !is_dir {
            Err("not permitted")
        } else if self.model.entries(dir).contains_key(&key) {
            Err("exists")
        } else if !can_be_named {
            Err("name too long")
        } else {
            Ok(())
        };
        let found = if is_dir {
            self.fs.vfs.mkdir(at, &name, 0o755, 0, 0)
        } else {
            self.fs.vfs.create(at, &name, 0o644, 0, 0)
        };
        if let Some(attr) = Driver::assert_same_outcome(found, expected) {
            let body = if is_dir {
                Body::Dir { entries: BTreeMap::new(), origin: None, seq: 0 }
            } else {
                Body::File { content: Some(Vec::new()), own: None }
            };
            let id = self.model.add(body);
            self.model.link(dir, key, id);
            assert!(!self.inos.values().any(|ino| *ino == attr.ino), "a new number");
            self.inos.insert(id, attr.ino);
        }
    }

    fn pick_file(&mut self, rng: &mut Rng) -> Option<(Id, Ino)> {
        let files = self.model.linked(NodeKind::File);
        if files.is_empty() {
            return None;
        }
        let id = *rng.pick(&files);
        Some((id, self.ino(id)))
    }

    fn write(&mut self, rng: &mut Rng) {
        let Some((id, ino)) = self.pick_file(rng) else {
            return;
        };
        self.write_at(rng, id, ino);
    }

    fn write_at(&mut self, rng: &mut Rng, id: Id, ino: Ino) {
        let len = self.model.file_content(id).len();
        let data = super::super::random_value(rng, self.model.view);
        let offset = match rng.below(3) {
            0 => 0,
            1 => len,
            _ => rng.below(len + 30),
        };
        // Overwrite the whole file, like an editor that saves in place.
        if rng.one_in(3) {
            self.resize(id, ino, 0);
            return self.put(id, ino, 0, &data);
        }
        self.put(id, ino, offset, &data);
    }

    fn put(&mut self, id: Id, ino: Ino, offset: usize, data: &[u8]) {
        self.fs.vfs.write(ino, offset as u64, data).unwrap();
        let content = self.model.content_mut(id);
        let end = offset + data.len();
        content.resize(content.len().max(end), 0);
        content[offset..end].copy_from_slice(data);
    }

    fn resize(&mut self, id: Id, ino: Ino, size: usize) {
        let attr = self.fs.truncate(ino, size as u64).unwrap();
        assert_eq!(attr.size, size as u64);
        self.model.content_mut(id).resize(size, 0);
    }

    fn truncate(&mut self, rng: &mut Rng) {
        let Some((id, ino)) = self.pick_file(rng) else {
            return;
        };
        let len = self.model.file_content(id).len();
        let size = [0, len, rng.below(len + 10)][rng.below(3)];
        self.resize(id, ino, size);
    }

    fn remove(&mut self, rng: &mut Rng, kind: NodeKind) {
        let dir = self.pick_dir(rng);
        let key = self.pick_key(rng, dir);
        self.remove_at(dir, &key, kind);
    }

    fn remove_at(&mut self, dir: Id, key: &[u8], kind: NodeKind) {
        let is_dir = kind == NodeKind::Directory;
        let at = self.ino(dir);
        let child = self.model.entries(dir).get(key).copied();
        if let Some(child) = child {
            self.ino(child); // an open file has a number
        }
        let expected = match child {
            None => Err("not found"),
            Some(id) if is_dir && !self.model.is_dir(id) => Err("not a directory"),
            Some(id) if is_dir && !self.model.entries(id).is_empty() => Err("not empty"),
            Some(id) if !is_dir && self.model.is_dir(id) => Err("is a directory"),
            Some(_) => Ok(()),
        };
        let name = name::encode(key, Parent::root_if(dir == ROOT));
        let found =
            if is_dir { self.fs.vfs.rmdir(at, &name) } else { self.fs.vfs.unlink(at, &name) };
        if Driver::assert_same_outcome(found, expected).is_some() {
            let id = self.model.unlink(dir, key).unwrap();
            if !is_dir {
                self.open.push(id);
            }
        }
    }

    fn rename(&mut self, rng: &mut Rng) {
        let dir = self.pick_dir(rng);
        let new_dir = self.pick_dir(rng);
        let key = self.pick_key(rng, dir);
        let new_key = self.pick_key(rng, new_dir);
        let mode =
            [RenameMode::Replace, RenameMode::Replace, RenameMode::NoReplace, RenameMode::Exchange]
                [rng.below(4)];
        self.rename_at(dir, &key, new_dir, &new_key, mode);
    }

    fn rename_at(&mut self, dir: Id, key: &[u8], new_dir: Id, new_key: &[u8], mode: RenameMode) {
        let at = self.ino(dir);
        let new_at = self.ino(new_dir);
        let source = self.model.entries(dir).get(key).copied();
        let target = self.model.entries(new_dir).get(new_key).copied();
        for id in source.into_iter().chain(target) {
            self.ino(id);
        }
        let (new_name, can_be_named) = self.name(new_dir, new_key);
        let model = &self.model;
        let may_move = |id: Id, to: Id| {
            if to == ROOT && !model.is_dir(id) {
                Err("not permitted")
            } else if model.is_dir(id) && model.is_inside(to, id) {
                Err("invalid")
            } else {
                Ok(())
            }
        };
        let expected = || {
            let source = source.ok_or("not found")?;
            if !can_be_named {
                return Err("name too long");
            }
            if target == Some(source) {
                return Ok(());
            }
            may_move(source, new_dir)?;
            match (mode, target) {
                (RenameMode::NoReplace, Some(_)) => Err("exists"),
                (RenameMode::Exchange, None) => Err("not found"),
                (RenameMode::Exchange, Some(other)) => may_move(other, dir),
                (RenameMode::Replace, Some(other)) => {
                    match (model.is_dir(source), model.is_dir(other)) {
                        (false, true) => Err("is a directory"),
                        (true, false) => Err("not a directory"),
                        (true, true) if !model.entries(other).is_empty() => Err("not empty"),
                        _ => Ok(()),
                    }
                }
                (_, None) => Ok(()),
            }
        };
        let expected = expected();
        let name = name::encode(key, Parent::root_if(dir == ROOT));
        let found = self.fs.vfs.rename(at, &name, new_at, &new_name, mode);
        if Driver::assert_same_outcome(found, expected).is_none() || target == source {
            return;
        }
        let source = self.model.unlink(dir, key).unwrap();
        if let Some(other) = self.model.unlink(new_dir, new_key) {
            if mode == RenameMode::Exchange {
                self.model.link(dir, key.to_vec(), other);
            } else if !self.model.is_dir(other) {
                self.open.push(other);
            }
        }
        self.model.link(new_dir, new_key.to_vec(), source);
    }
}
