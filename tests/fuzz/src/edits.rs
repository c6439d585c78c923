//! Fuzzer-chosen edits of a file system, with a model of the expected content.

use std::collections::HashSet;
use std::time::UNIX_EPOCH;

use boltfs::bolt::Snapshot;
use boltfs::etcd::program::Etcd;
use boltfs::fs::overlay::{ChangeFilter, Ino, NodeKind};
use boltfs::fs::vfs::{Error, RenameMode, Result, SetAttr, SetXattr, Vfs, VfsOptions};
use boltfs::value::name::{self, Parent};

use super::common::read::{Reading, show};
use super::common::tree::{Node, Tree};
use super::input::Input;

type Path = Vec<Vec<u8>>;

/// Returns the file name of `key` in the bucket at `path`.
fn file_name(path: &[Vec<u8>], key: &[u8]) -> Vec<u8> {
    name::encode(key, Parent::at_depth(path.len()))
}

/// A file system without a mount, and its model.
pub struct Mounted {
    pub vfs: Vfs,
    /// The expected content: all that was readable at the start, with the edits applied.
    pub tree: Tree,
    /// The last path components of all edited entries.
    pub touched: HashSet<Vec<u8>>,
    /// The last path components of listed entries for which a lookup finds nothing, or another
    /// element.
    pub displaced: HashSet<Vec<u8>>,
    raw: bool,
}

impl Mounted {
    pub fn new(snapshot: Snapshot, before: &Reading, raw: bool) -> Mounted {
        let mut options = VfsOptions::of_file(0, 0, 0o644, UNIX_EPOCH);
        std::sync::Arc::make_mut(&mut options.view).raw = raw;
        std::sync::Arc::make_mut(&mut options.view).program = Etcd::of(&snapshot);
        let displaced = before.lost.iter().chain(&before.doubled);
        Mounted {
            vfs: Vfs::new(snapshot, options),
            tree: before.tree.clone(),
            touched: HashSet::new(),
            displaced: displaced.filter_map(|path| path.last().cloned()).collect(),
            raw,
        }
    }

    /// Returns true if saved content is stored without conversion.
    pub fn is_raw(&self) -> bool {
        self.raw
    }

    /// Decodes one edit from `input`, and applies it if the file system accepts it.
    pub fn edit(&mut self, input: &mut Input<'_>) {
        let op = input.byte();
        let path = self.pick_bucket(input);
        let Ok(dir) = self.resolve(&path) else { return };
        // A refused operation changes nothing, so the error can be ignored.
        let _ = match op % 13 {
            0 | 1 => self.save(input, &path, dir),
            2 => self.patch(input, &path, dir),
            3 => self.resize(input, &path, dir),
            4 => self.pick_key(input, &path).map_or(Ok(()), |key| self.unlink(&path, dir, &key)),
            5 => self.mkdir(input, &path, dir),
            6 => self.remove_all(&path),
            7 | 8 => self.rename(input, &path, dir),
            9 => self.set_sequence(input, &path, dir),
            10 => self.insert_range(input, &path, dir),
            11 => self.delete_range(input, &path, dir),
            _ => self.vfs.pending(ChangeFilter::All, &mut |_| {}).map_err(Error::from),
        };
    }

    /// Picks the path of a bucket.
    fn pick_bucket(&self, input: &mut Input<'_>) -> Path {
        fn collect_paths(tree: &Tree, path: &mut Path, paths: &mut Vec<Path>) {
            if paths.len() < 250 {
                paths.push(path.clone());
                for (name, node) in &tree.nodes {
                    if let Node::Bucket(sub) = node {
                        path.push(name.clone());
                        collect_paths(sub, path, paths);
                        path.pop();
                    }
                }
            }
        }
        let mut paths = Vec::new();
        collect_paths(&self.tree, &mut Vec::new(), &mut paths);
        input.pick(&paths).cloned().unwrap_or_default()
    }

    fn resolve(&self, path: &Path) -> Result<Ino> {
        let mut dir = Ino::ROOT;
        for (depth, key) in path.iter().enumerate() {
            dir = self.vfs.lookup(dir, &file_name(&path[..depth], key))?.ino;
        }
        Ok(dir)
    }

    /// Picks an existing key of the bucket at `path`, or a new one.
    fn pick_key(&self, input: &mut Input<'_>, path: &Path) -> Option<Vec<u8>> {
        let n = input.byte();
        let keys: Vec<_> = self.tree.bucket(path)?.nodes.keys().collect();
        match n {
            0xff => Some(vec![input.byte() | 1; 300]),
            0xc0.. => {
                let key = input.take(usize::from(n & 15) + 1);
                (!key.is_empty()).then(|| key.to_vec())
            }
            _ => keys.get(usize::from(n) % keys.len().max(1)).map(|key| key.to_vec()),
        }
    }

    fn take_content(input: &mut Input<'_>) -> Vec<u8> {
        match input.byte() {
            n @ 0xc0.. => vec![n; usize::from(n - 0xbf) * 37],
            n => input.take(usize::from(n)).to_vec(),
        }
    }

    fn set(&mut self, path: &Path, key: &[u8], node: Option<Node>) {
        self.touched.insert(key.to_vec());
        let bucket = self.tree.bucket_mut(path).expect("the model has the bucket");
        match node {
            Some(node) => bucket.nodes.insert(key.to_vec(), node),
            None => bucket.nodes.remove(key),
        };
    }

    fn get(&self, path: &Path, key: &[u8]) -> Option<&Node> {
        self.tree.bucket(path)?.nodes.get(key)
    }

    /// Returns true if a lookup may disagree with the model, at `key` or at one of its ancestors.
    fn is_displaced(&self, path: &Path, key: &[u8]) -> bool {
        self.displaced.contains(key) || path.iter().any(|key| self.displaced.contains(key))
    }

    /// Looks up `key`, and asserts that the result agrees with the model unless the key is
    /// misplaced.
    fn lookup(&self, path: &Path, dir: Ino, key: &[u8]) -> Result<Option<(Ino, NodeKind)>> {
        let found = match self.vfs.lookup(dir, &file_name(path, key)) {
            Ok(attr) => Some((attr.ino, attr.kind)),
            Err(Error::NotFound) => None,
            Err(e) => return Err(e),
        };
        let expected = self.get(path, key).map(|node| match node {
            Node::Value(_) => NodeKind::File,
            Node::Bucket(_) => NodeKind::Directory,
        });
        let same = found.map(|(_, kind)| kind) == expected;
        assert!(
            same || self.is_displaced(path, key),
            "{} in {}: {found:?}",
            key.escape_ascii(),
            show(path)
        );
        Ok(found)
    }

    fn put(&mut self, path: &Path, dir: Ino, key: &[u8], content: &[u8]) -> Result<()> {
        let ino = match self.lookup(path, dir, key)? {
            Some((ino, _)) => {
                self.vfs.setattr(ino, SetAttr { size: Some(0), ..SetAttr::default() })?;
                ino
            }
            None => self.vfs.create(dir, &file_name(path, key), 0o600, 0, 0)?.ino,
        };
        self.set(path, key, Some(Node::Value(Vec::new())));
        self.vfs.write(ino, 0, content)?;
        self.set(path, key, Some(Node::Value(content.to_vec())));
        self.assert_content(ino, content);
        Ok(())
    }

    /// Asserts that the file has `content`.
    fn assert_content(&self, ino: Ino, content: &[u8]) {
        let read = self.vfs.read(ino, 0, content.len() + 10, <[u8]>::to_vec);
        assert_eq!(read.unwrap(), content);
    }

    fn save(&mut self, input: &mut Input<'_>, path: &Path, dir: Ino) -> Result<()> {
        let Some(key) = self.pick_key(input, path) else {
            return Ok(());
        };
        self.put(path, dir, &key, &Self::take_content(input))
    }

    fn patch(&mut self, input: &mut Input<'_>, path: &Path, dir: Ino) -> Result<()> {
        let key = self.pick_key(input, path);
        let offset = input.u16() % 5000;
        let data = Self::take_content(input);
        if !self.raw {
            return Ok(());
        }
        let Some(key) = key else {
            return Ok(());
        };
        let Some((ino, NodeKind::File)) = self.lookup(path, dir, &key)? else {
            return Ok(());
        };
        self.vfs.write(ino, offset as u64, &data)?;
        let Some(Node::Value(old)) = self.get(path, &key) else {
            return Ok(());
        };
        let mut now = old.clone();
        now.resize(now.len().max(offset + data.len()), 0);
        now[offset..offset + data.len()].copy_from_slice(&data);
        if !self.is_displaced(path, &key) {
            self.assert_content(ino, &now);
        }
        self.set(path, &key, Some(Node::Value(now)));
        Ok(())
    }

    fn resize(&mut self, input: &mut Input<'_>, path: &Path, dir: Ino) -> Result<()> {
        let key = self.pick_key(input, path);
        let size = input.u16();
        if !self.raw {
            return Ok(());
        }
        let Some(key) = key else {
            return Ok(());
        };
        let Some((ino, _)) = self.lookup(path, dir, &key)? else {
            return Ok(());
        };
        self.vfs.setattr(ino, SetAttr { size: Some(size as u64), ..SetAttr::default() })?;
        let Some(Node::Value(old)) = self.get(path, &key) else {
            return Ok(());
        };
        let mut now = old.clone();
        now.resize(size, 0);
        self.set(path, &key, Some(Node::Value(now)));
        Ok(())
    }

    fn unlink(&mut self, path: &Path, dir: Ino, key: &[u8]) -> Result<()> {
        self.lookup(path, dir, key)?;
        self.vfs.unlink(dir, &file_name(path, key))?;
        self.set(path, key, None);
        Ok(())
    }

    fn mkdir(&mut self, input: &mut Input<'_>, path: &Path, dir: Ino) -> Result<()> {
        let Some(key) = self.pick_key(input, path) else {
            return Ok(());
        };
        self.vfs.mkdir(dir, &file_name(path, &key), 0o700, 0, 0)?;
        assert!(self.get(path, &key).is_none() || self.is_displaced(path, &key));
        self.set(path, &key, Some(Node::Bucket(Tree::default())));
        Ok(())
    }

    /// Removes a bucket recursively. Entries that cannot be unlinked go with the bucket.
    fn remove_all(&mut self, path: &Path) -> Result<()> {
        let Some((last, parent)) = path.split_last() else {
            return Ok(());
        };
        let parent = parent.to_vec();
        let dir = self.resolve(path)?;
        let keys: Vec<_> =
            self.tree.bucket(path).into_iter().flat_map(|b| b.nodes.keys().cloned()).collect();
        let mut refused = HashSet::new();
        for key in keys {
            let removed = match self.get(path, &key) {
                Some(Node::Bucket(_)) => {
                    let mut below = path.clone();
                    below.push(key.clone());
                    self.remove_all(&below)
                }
                _ => self.unlink(path, dir, &key),
            };
            if matches!(removed, Err(Error::Damaged(_) | Error::NotEmpty)) {
                refused.insert(key);
            }
        }
        self.vfs.rmdir(self.resolve(&parent)?, &file_name(&parent, last))?;
        let bucket = self.tree.bucket(path);
        let mut left = bucket.into_iter().flat_map(|bucket| bucket.nodes.keys());
        assert!(
            left.all(|key| refused.contains(key) || self.is_displaced(path, key))
                || self.is_displaced(&parent, last),
            "{} was not empty",
            show(path)
        );
        self.set(&parent, last, None);
        Ok(())
    }

    fn rename(&mut self, input: &mut Input<'_>, path: &Path, dir: Ino) -> Result<()> {
        let key = self.pick_key(input, path);
        let to = self.pick_bucket(input);
        let mode = input.byte();
        let new_key = self.pick_key(input, &to);
        let (Some(key), Some(new_key)) = (key, new_key) else {
            return Ok(());
        };
        let new_dir = self.resolve(&to)?;
        let mode = match mode % 4 {
            0 => RenameMode::NoReplace,
            1 => RenameMode::Exchange,
            _ => RenameMode::Replace,
        };
        self.lookup(path, dir, &key)?;
        self.lookup(&to, new_dir, &new_key)?;
        let name = file_name(path, &key);
        let new_name = file_name(&to, &new_key);
        self.vfs.rename(dir, &name, new_dir, &new_name, mode)?;
        if (path, &key) == (&to, &new_key) {
            return Ok(());
        }
        // A rename from or to a misplaced key makes both names unreliable.
        if self.is_displaced(path, &key) || self.is_displaced(&to, &new_key) {
            self.displaced.extend([key.clone(), new_key.clone()]);
        }
        let source = self.get(path, &key).cloned();
        let target = self.get(&to, &new_key).cloned();
        match mode {
            RenameMode::Exchange => {
                self.set(&to, &new_key, source);
                self.set(path, &key, target);
            }
            _ => {
                self.set(path, &key, None);
                self.set(&to, &new_key, source);
            }
        }
        Ok(())
    }

    fn set_sequence(&mut self, input: &mut Input<'_>, path: &Path, dir: Ino) -> Result<()> {
        let sequence = u64::from(input.u32());
        let text = sequence.to_string();
        self.vfs.setxattr(dir, b"user.bbolt.sequence", text.as_bytes(), SetXattr::Any)?;
        self.tree.bucket_mut(path).unwrap().seq = sequence;
        Ok(())
    }

    /// Adds consecutive keys, so that pages are split.
    fn insert_range(&mut self, input: &mut Input<'_>, path: &Path, dir: Ino) -> Result<()> {
        let start = input.byte();
        let count = input.byte() % 64;
        let len = usize::from(input.byte());
        for n in 0..count {
            let key = [b"key-", &[start][..], &[n]].concat();
            self.put(path, dir, &key, &vec![n; len])?;
        }
        Ok(())
    }

    /// Deletes consecutive keys, so that pages are merged.
    fn delete_range(&mut self, input: &mut Input<'_>, path: &Path, dir: Ino) -> Result<()> {
        let from = usize::from(input.byte());
        let count = usize::from(input.byte());
        let Some(bucket) = self.tree.bucket(path) else {
            return Ok(());
        };
        let keys: Vec<_> = bucket
            .nodes
            .iter()
            .filter(|(_, node)| matches!(node, Node::Value(_)))
            .map(|(key, _)| key.clone())
            .skip(from)
            .take(count)
            .collect();
        for key in keys {
            let _ = self.unlink(path, dir, &key);
        }
        Ok(())
    }
}
