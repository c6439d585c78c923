//! Drives a [`Vfs`] over an in-memory database by path, without a mount.

use std::io;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex};

use boltfs::bolt::{CommitError, CommitOptions, Committed, Disk, Map, commit, empty_database};
use boltfs::etcd::program::Etcd;
use boltfs::fs::journal::{JournalReader, Origin};
use boltfs::fs::overlay::{FileSet, Ino, NodeKind};
use boltfs::fs::vfs::{Attr, Error, JournalStorage, RenameMode, Result, SetAttr, Vfs, VfsOptions};

use super::commits;
use super::disk::MemDisk;
use super::fixture::Fixture;
use super::journal::MemJournal;
use super::oracle::Oracle;
use super::staged::{Item, Staged};
use super::temp::TempDir;
use super::tree::{Node, Tree};

/// The owner of the files that tests create.
pub const UID: u32 = 1000;
/// The group of the files that tests create.
pub const GID: u32 = 1001;

/// A file system over a database in memory.
pub struct Fs {
    pub vfs: Vfs,
    /// The disk that commits write to.
    pub disk: MemDisk,
    prior: Option<Committed>,
    journal: MemJournal,
}

/// Returns a bucket with these entries.
pub fn bucket<const N: usize>(entries: [(&str, Node); N]) -> Node {
    Node::Bucket(tree(entries))
}

/// Returns the node of a plain key.
pub fn value(bytes: impl AsRef<[u8]>) -> Node {
    Node::Value(bytes.as_ref().to_vec())
}

/// Returns a root bucket with these entries.
pub fn tree<const N: usize>(entries: [(&str, Node); N]) -> Tree {
    let nodes = entries.into_iter().map(|(key, node)| (key.as_bytes().to_vec(), node));
    Tree { seq: 0, nodes: nodes.collect() }
}

/// Returns a database file with this content, written by boltfs.
pub fn database(content: &Tree, page_size: u32) -> Vec<u8> {
    fn stage(tree: &Tree) -> Staged {
        let item = |node: &Node| match node {
            Node::Value(value) => Item::Value(value.clone()),
            Node::Bucket(sub) => Item::Bucket(stage(sub)),
        };
        let nodes = tree.nodes.iter();
        Staged {
            seq: tree.seq,
            origin: None,
            nodes: nodes.map(|(key, node)| (key.clone(), item(node))).collect(),
        }
    }
    let disk = MemDisk::new(empty_database(page_size));
    let base = disk.snapshot();
    let empty = Tree::default();
    let staged = Staged { origin: Some(Vec::new()), ..stage(content) };
    let changes = staged.changes(&base, &empty);
    commit(&disk, &base, None, changes, &CommitOptions::default()).unwrap();
    disk.bytes()
}

/// Returns the options for a database file that root owns, with mode 0644.
pub fn options() -> VfsOptions {
    let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(1_000_000_000);
    VfsOptions::of_file(0, 0, 0o644, time)
}

impl Fs {
    /// Creates a file system over a database with this content.
    pub fn new(content: &Tree) -> Fs {
        Fs::with(content, options())
    }

    /// Like [`new`](Self::new), with other options.
    pub fn with(content: &Tree, options: VfsOptions) -> Fs {
        Fs::over(database(content, 4096), options)
    }

    /// Creates a file system over the bytes of a database file.
    pub fn over(bytes: Vec<u8>, mut options: VfsOptions) -> Fs {
        let disk = MemDisk::new(bytes);
        Arc::make_mut(&mut options.view).program = Etcd::of(&disk.snapshot());
        Fs {
            vfs: Vfs::new(disk.snapshot(), options),
            disk,
            prior: None,
            journal: MemJournal::default(),
        }
    }

    /// Keeps a journal from now on.
    pub fn keep_journal(&self) {
        self.vfs.keep_journal(Box::new(self.journal.clone()), None);
    }

    /// Returns the journal file, if it exists.
    pub fn journal(&self) -> Option<Arc<MemDisk>> {
        self.journal.disk()
    }

    /// Simulates a crash: returns a new file system over the database, with the journal replayed.
    pub fn recover(&self) -> Fs {
        let recovered = Fs::over(self.disk.bytes(), self.vfs.options().clone());
        if let Some(journal) = self.journal() {
            let journal = journal.bytes();
            let mut reader =
                JournalReader::new(&journal).expect("a journal starts with its header");
            let meta = recovered.vfs.snapshot().meta();
            let raw = self.vfs.options().view.raw;
            assert_eq!(reader.origin(), Origin::of(meta, raw));
            recovered.vfs.replay(&mut reader).unwrap_or_else(|(number, e)| {
                let op = reader.again().nth(number as usize - 1);
                panic!("operation {number} of the journal, {op:?}: {e:?}")
            });
            assert_eq!(reader.rest(), 0, "all of the journal was read");
        }
        recovered
    }

    /// Creates a file system over the fixture `name`.
    pub fn of_fixture(name: &str) -> Fs {
        let (_directory, file) = Fixture::named(name).copy();
        Fs::over(std::fs::read(file).unwrap(), options())
    }

    /// Resolves `path`, which is relative to the root.
    pub fn at(&self, path: &str) -> Result<Ino> {
        self.attr_at(path.as_bytes()).map(|attr| attr.ino)
    }

    /// Returns the attributes of `path`.
    pub fn stat(&self, path: &str) -> Result<Attr> {
        self.vfs.getattr(self.at(path)?)
    }

    fn attr_at(&self, path: &[u8]) -> Result<Attr> {
        let names = path.split(|&b| b == b'/').filter(|name| !name.is_empty());
        names.fold(self.vfs.getattr(Ino::ROOT), |dir, name| self.vfs.lookup(dir?.ino, name))
    }

    /// Returns the parent directory of `path`, and its file name.
    pub fn split<'p>(&self, path: &'p str) -> Result<(Ino, &'p [u8])> {
        let (dir, name) = path.rsplit_once('/').unwrap_or(("", path));
        Ok((self.at(dir)?, name.as_bytes()))
    }

    /// Returns the content of a file.
    pub fn read(&self, path: &str) -> Result<Vec<u8>> {
        self.read_node(self.at(path)?)
    }

    /// Returns the content of an inode, read in chunks.
    pub fn read_node(&self, ino: Ino) -> Result<Vec<u8>> {
        let mut content = Vec::new();
        loop {
            let offset = content.len() as u64;
            let chunk = self.vfs.read(ino, offset, 4096, <[u8]>::to_vec)?;
            if chunk.is_empty() {
                return Ok(content);
            }
            content.extend(chunk);
        }
    }

    /// Returns the content of a file that must be UTF-8.
    #[track_caller]
    pub fn text(&self, path: &str) -> String {
        let content = self.read(path).unwrap_or_else(|e| panic!("{path}: {e:?}"));
        String::from_utf8(content).unwrap()
    }

    /// Creates or truncates the file and writes `content`, like the shell's `> path`.
    pub fn save(&self, path: &str, content: impl AsRef<[u8]>) -> Result<Ino> {
        let ino = match self.at(path) {
            Ok(ino) => {
                self.truncate(ino, 0)?;
                ino
            }
            Err(Error::NotFound) => self.create(path)?,
            Err(e) => return Err(e),
        };
        self.vfs.write(ino, 0, content.as_ref())?;
        Ok(ino)
    }

    /// Saves like an editor: writes a temporary file, and renames it over `path`.
    pub fn save_by_rename(&self, path: &str, content: impl AsRef<[u8]>) -> Result<Ino> {
        let ino = self.save(&format!("{path}.tmp"), content)?;
        self.mv(&format!("{path}.tmp"), path)?;
        Ok(ino)
    }

    /// Like [`save_by_rename`](Self::save_by_rename), with a given temporary file.
    pub fn save_by_rename_from(&self, temporary: &str, path: &str, content: &str) -> Result<Ino> {
        let ino = self.save(temporary, content)?;
        self.mv(temporary, path)?;
        Ok(ino)
    }

    /// Truncates or extends a file.
    pub fn truncate(&self, ino: Ino, size: u64) -> Result<Attr> {
        let set = SetAttr { size: Some(size), ..SetAttr::default() };
        self.vfs.setattr(ino, set)
    }

    /// Creates an empty file.
    pub fn create(&self, path: &str) -> Result<Ino> {
        let (dir, name) = self.split(path)?;
        Ok(self.vfs.create(dir, name, 0o644, UID, GID)?.ino)
    }

    /// Creates a directory.
    pub fn mkdir(&self, path: &str) -> Result<Ino> {
        let (dir, name) = self.split(path)?;
        Ok(self.vfs.mkdir(dir, name, 0o755, UID, GID)?.ino)
    }

    /// Removes a file.
    pub fn rm(&self, path: &str) -> Result<()> {
        let (dir, name) = self.split(path)?;
        self.vfs.unlink(dir, name)
    }

    /// Removes an empty directory.
    pub fn rmdir(&self, path: &str) -> Result<()> {
        let (dir, name) = self.split(path)?;
        self.vfs.rmdir(dir, name)
    }

    /// Removes a file or a directory recursively.
    pub fn rm_r(&self, path: &str) -> Result<()> {
        if self.stat(path)?.kind == NodeKind::File {
            return self.rm(path);
        }
        for name in self.ls(path) {
            self.rm_r(&format!("{path}/{name}"))?;
        }
        self.rmdir(path)
    }

    /// Renames `from`, replacing `to` if it exists.
    pub fn mv(&self, from: &str, to: &str) -> Result<()> {
        self.rename(from, to, RenameMode::Replace)
    }

    pub fn rename(&self, from: &str, to: &str, mode: RenameMode) -> Result<()> {
        let (dir, name) = self.split(from)?;
        let (new_dir, new_name) = self.split(to)?;
        self.vfs.rename(dir, name, new_dir, new_name, mode)
    }

    /// Returns the sorted names in a directory.
    #[track_caller]
    pub fn ls(&self, path: &str) -> Vec<String> {
        let dir = self.at(path).unwrap_or_else(|e| panic!("{path}: {e:?}"));
        let (names, end) = self.list(dir, usize::MAX);
        end.unwrap_or_else(|e| panic!("{path}: {e:?}"));
        let text = |name| String::from_utf8(name).unwrap();
        let mut names: Vec<_> = names.into_iter().map(text).collect();
        names.sort();
        names
    }

    /// Reads a directory, `batch_size` entries at a time. Returns the names in listing order,
    /// without `.` and `..`, and the result of the last call.
    pub fn list(&self, dir: Ino, batch_size: usize) -> (Vec<Vec<u8>>, Result<()>) {
        let mut names = Vec::new();
        let mut cookie = 0;
        loop {
            let before = cookie;
            let mut left = batch_size;
            let end = self.vfs.readdir(dir, cookie, &mut |entry| {
                if left == 0 {
                    return ControlFlow::Break(());
                }
                left -= 1;
                cookie = entry.cookie;
                if entry.name != b"." && entry.name != b".." {
                    names.push(entry.name.to_vec());
                }
                ControlFlow::Continue(())
            });
            // Like the kernel, report an error only if the call returned no entries.
            if cookie == before {
                return (names, end);
            }
        }
    }

    /// Returns the lines of `.boltfs/pending`.
    #[track_caller]
    pub fn pending(&self) -> Vec<String> {
        self.text(".boltfs/pending").lines().map(str::to_owned).collect()
    }

    /// Commits, and returns the content as bbolt reads it. Asserts that the checks pass.
    #[track_caller]
    pub fn commit(&mut self) -> Tree {
        self.try_commit().unwrap_or_else(|e| panic!("commit: {e}"));
        verified_content(&self.disk)
    }

    /// Commits without checking the result, and returns the file. For corrupted databases.
    #[track_caller]
    pub fn commit_unchecked(&mut self) -> Vec<u8> {
        self.try_commit().unwrap_or_else(|e| panic!("commit: {e}"));
        self.disk.bytes()
    }

    /// Checks the base, and commits.
    pub fn try_commit(&mut self) -> std::result::Result<(), CommitError> {
        let (report, _) = commits::findings(self.vfs.snapshot());
        self.try_commit_with(&CommitOptions::proven_by(&report))
    }

    /// Commits to a copy, omitting unreadable values. Returns the content of the copy, and the
    /// paths of the incomplete keys.
    #[track_caller]
    pub fn salvage(&self) -> (Tree, Vec<String>) {
        let (report, _) = commits::findings(self.vfs.snapshot());
        let options = CommitOptions::proven_by(&report);
        let copy = MemDisk::new(self.disk.bytes());
        let left_out = FileSet::default();
        let prior = self.prior.as_ref();
        self.vfs
            .copy(&copy, Some(&left_out), |disk, base, changes| {
                commit(disk, base, prior, changes, &options)
            })
            .unwrap_or_else(|e: CommitError| panic!("salvage: {e}"));
        (verified_content(&copy), self.vfs.paths(&left_out.all()))
    }

    /// Returns what the database would hold after a commit. The edits stay pending.
    #[track_caller]
    pub fn would_commit(&self) -> Tree {
        let copy = MemDisk::new(self.disk.bytes());
        let options = CommitOptions::default();
        self.vfs
            .copy(&copy, None, |disk, base, changes| {
                commit(disk, base, self.prior.as_ref(), changes, &options)
            })
            .unwrap_or_else(|e: CommitError| panic!("commit to a copy: {e}"));
        super::read::read(&copy.snapshot()).tree
    }

    /// Commits with the given options.
    pub fn try_commit_with(
        &mut self,
        options: &CommitOptions<'_>,
    ) -> std::result::Result<(), CommitError> {
        let prior = self.prior.as_ref();
        let done = self
            .vfs
            .commit(&self.disk, |disk, base, changes| commit(disk, base, prior, changes, options));
        self.prior = Some(done?);
        Ok(())
    }

    /// Commits, and calls `meanwhile` while the commit is in progress.
    #[track_caller]
    pub fn commit_while(&mut self, meanwhile: impl FnOnce(&Vfs)) {
        let (report, _) = commits::findings(self.vfs.snapshot());
        let options = CommitOptions::proven_by(&report);
        let prior = self.prior.as_ref();
        let vfs = &self.vfs;
        let done = vfs.commit(&self.disk, |disk, base, changes| {
            meanwhile(vfs);
            commit(disk, base, prior, changes, &options)
        });
        self.prior = Some(done.unwrap_or_else(|e: CommitError| panic!("commit: {e}")));
    }
}

/// Returns the content as bbolt reads it. Asserts that bbolt and boltfs both find the database
/// consistent, and read the same content.
#[track_caller]
fn verified_content(disk: &MemDisk) -> Tree {
    let snapshot = disk.snapshot();
    let ours = super::read::read(&snapshot).tree;
    commits::assert_content(&snapshot, &ours, commits::Leaks::Forbidden);
    let directory = TempDir::new("commit");
    let file = directory.join("db");
    std::fs::write(&file, disk.bytes()).unwrap();
    Oracle::shared().assert_sound(&file);
    let content = Oracle::shared().dump(&file).unwrap();
    content.assert_same(&ours, "what we read");
    content
}
