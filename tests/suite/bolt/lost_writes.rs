//! Lost writes: stale pages, the rollback to a true state, and the mixture that `salvage` makes.

mod bad_blocks;
mod commits;
// Quick tier: needs bbolt.
mod detection;
mod fill;
mod first_hint;
mod from_backup;
mod leaks;
mod library;
mod mixtures;
mod multiple_files;
mod power_cuts;
mod random_corruption;
mod remains;
mod rollbacks;
mod roots;
mod suspicions;
mod workloads;

use std::fs;

use boltfs::bolt::{Map, OpenOptions, Snapshot};

use crate::bolt::assertions::assert_output;
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::{Output, run};
use crate::common::{Edit, Options, Oracle, TempDir, Tree};
use workloads::PAGE;

fn boltfs(directory: &TempDir, words: &[impl AsRef<str>]) -> Output {
    let words = words.iter().map(AsRef::as_ref);
    run(new_command(BOLTFS).current_dir(directory.path()).args(words))
}

/// Returns the arguments of the `repair` or `salvage` command that ends the output of a check.
fn advised_command(checked: &Output) -> Option<Vec<String>> {
    let text = checked.text();
    let (_, command) = text.lines().last()?.rsplit_once(": boltfs ")?;
    let words: Vec<_> = command.split(' ').map(str::to_owned).collect();
    ["repair", "salvage"].contains(&&*words[0]).then_some(words)
}

/// A database `db` that the real bbolt writes, and that a test then damages.
struct Database {
    directory: TempDir,
    options: Options,
}

impl Database {
    fn new() -> Database {
        Database {
            directory: TempDir::new("lost-writes"),
            options: Options { page_size: Some(PAGE as u32), no_sync: true, ..Options::default() },
        }
    }

    fn without_freelist() -> Database {
        let mut database = Database::new();
        database.options.no_freelist_sync = true;
        database
    }

    /// Creates 20 buckets below `v1/containers` and one large lease, and then changes one
    /// container. Returns the content before that last transaction.
    fn fill_like_containerd(&self) -> Tree {
        let mut edits = vec![bucket("v1"), bucket("v1/containers"), bucket("v1/leases")];
        edits.push(put("v1/leases", "the-lease", &"l".repeat(600)));
        for number in 10..30 {
            let container = format!("v1/containers/c{number}");
            edits.extend([bucket(&container), put(&container, "spec", &"s".repeat(600))]);
        }
        self.commit(edits);
        let before = self.content("db");
        self.commit(vec![put("v1/containers/c15", "spec", &"n".repeat(600))]);
        before
    }

    fn commit(&self, edits: Vec<Edit>) {
        let path = self.directory.join("db");
        Oracle::shared().edit(&path, &[edits], self.options).unwrap();
    }

    fn boltfs(&self, line: &str) -> Output {
        let words: Vec<_> = line.split(' ').collect();
        boltfs(&self.directory, &words)
    }

    fn bytes(&self) -> Vec<u8> {
        fs::read(self.directory.join("db")).unwrap()
    }

    fn state(&self) -> Snapshot {
        Snapshot::open(Map::from(self.bytes()), OpenOptions::default()).unwrap()
    }

    /// Returns what bbolt reads in the file `name`, which must pass bbolt's check.
    fn content(&self, name: &str) -> Tree {
        let path = self.directory.join(name);
        Oracle::shared().assert_sound(&path);
        let mut content = Oracle::shared().dump(&path).unwrap();
        content.nodes.remove(&b"lost+found"[..]);
        content
    }

    /// Returns the root page of the bucket at `path`.
    fn root_of(&self, path: &str) -> u64 {
        let state = self.state();
        let mut bucket = state.root();
        for name in split_path(path) {
            bucket = bucket.bucket(&name).unwrap().unwrap();
        }
        bucket.at().root
    }

    /// Returns the page that has the header of `key` in the top-level `bucket`.
    fn leaf_of(&self, bucket: &str, key: &[u8]) -> u64 {
        let state = self.state();
        let bucket = state.root().bucket(bucket.as_bytes()).unwrap().unwrap();
        state.pgid_at(bucket.get(key).unwrap().unwrap().offset)
    }

    fn change_page(&self, pgid: u64, change: impl FnOnce(&mut [u8])) {
        let mut bytes = self.bytes();
        change(&mut bytes[pgid as usize * PAGE..][..PAGE]);
        fs::write(self.directory.join("db"), bytes).unwrap();
    }

    /// Gives page `pgid` the content of page `source`, as if an earlier transaction had left it.
    fn make_stale(&self, pgid: u64, source: u64) {
        let old = self.bytes()[source as usize * PAGE..][..PAGE].to_vec();
        self.change_page(pgid, |page| page[8..].copy_from_slice(&old[8..]));
        self.change_page(pgid, |page| page[..8].copy_from_slice(&pgid.to_le_bytes()));
    }

    /// Returns the content of the copies that a repair has kept.
    fn kept_originals(&self) -> Vec<Vec<u8>> {
        fs::read_dir(self.directory.path())
            .unwrap()
            .flatten()
            .filter(|entry| entry.file_name().to_string_lossy().contains(".old-"))
            .map(|entry| fs::read(entry.path()).unwrap())
            .collect()
    }
}

fn split_path(path: &str) -> Vec<Vec<u8>> {
    path.split('/').map(|name| name.into()).collect()
}

fn bucket(path: &str) -> Edit {
    Edit::CreateBucket { path: split_path(path) }
}

fn put(path: &str, key: &str, value: &str) -> Edit {
    Edit::Put { path: split_path(path), key: key.into(), value: value.into() }
}

/// Returns the edits that create the bucket `users` with 300 keys.
fn users() -> Vec<Edit> {
    let keys = (100..400).map(|number| put("users", &number.to_string(), &"u".repeat(40)));
    std::iter::once(bucket("users")).chain(keys).collect()
}
