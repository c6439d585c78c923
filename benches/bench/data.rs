//! The databases, made from a seed by the real bbolt, and the same files in a tmpfs directory.

use super::mount::{Mount, run};
use super::splitmix::Rng;
use boltfs::bolt::page::{FREELIST, HEADER, Header};
use boltfs::bolt::{DbFile, Disk, Meta, Snapshot};
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The seed of all generated data.
const SEED: u32 = 5;

/// The freelist of a generated database.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Freelist {
    Stored,
    Missing,
}

/// Opens a database file for writing, without its lock.
pub fn open_writable(path: &Path) -> DbFile {
    let writable = true;
    DbFile::open(path, writable).unwrap()
}

/// The files of a run: databases on a disk, and their keys in a tmpfs directory that is removed on
/// drop.
pub struct Place {
    dir: PathBuf,
    shm: PathBuf,
    /// Keys of the usual database.
    pub keys: u32,
    /// Keys of the large one.
    pub many: u32,
    /// Bytes of the large value.
    pub large: u64,
    /// Bytes of the sparse file.
    pub sparse: u64,
    /// MiB of the database in the etcd data directory.
    pub etcd_mib: u32,
}

impl Place {
    pub fn new(dir: PathBuf, quick: bool, etcd_mib: Option<u32>) -> Place {
        let shm = PathBuf::from(format!("/dev/shm/boltfs-bench-{}", std::process::id()));
        fs::create_dir(&shm).expect("/dev/shm is a tmpfs that may be written");
        let tenth = if quick { 10 } else { 1 };
        Place {
            dir,
            shm,
            keys: 100_000 / tenth,
            many: 1_000_000 / tenth,
            large: (1 << 30) / u64::from(tenth),
            sparse: 8 << 30,
            etcd_mib: etcd_mib.unwrap_or(4096 / tenth),
        }
    }

    /// Returns a path in the tmpfs directory.
    pub fn shm(&self, name: &str) -> PathBuf {
        self.shm.join(name)
    }

    /// Returns a path next to the databases.
    pub fn disk(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Runs an operation of the oracle, which uses the real bbolt, with a JSON `spec`.
    pub fn oracle(&self, operation: &str, file: &Path, spec: Option<serde_json::Value>) -> Vec<u8> {
        let Some(spec) = spec else {
            return self.oracle_with(operation, &[file]);
        };
        let path = self.shm("spec.json");
        fs::write(&path, spec.to_string()).unwrap();
        self.oracle_with(operation, &[file, &path])
    }

    /// Runs an operation of the oracle on `files`. Returns its output.
    pub fn oracle_with(&self, operation: &str, files: &[&Path]) -> Vec<u8> {
        run(Command::new(self.oracle_program()).arg(operation).args(files))
    }

    /// Returns the path of the oracle, which `scripts/bench` builds.
    pub fn oracle_program(&self) -> PathBuf {
        self.dir.join("oracle")
    }

    /// Returns a database of one bucket with `keys` keys, kept for the next run.
    pub fn database(&self, kind: &str, keys: u32, value: u32) -> PathBuf {
        let spec = serde_json::json!({"keys": keys, "value": value, "kind": kind, "seed": SEED});
        self.make(&format!("{kind}-{keys}-{value}-{SEED}.db"), spec)
    }

    /// Returns a database of `count` orders with binary IDs; see tests/oracle/orders.go.
    pub fn orders(&self, kind: &str, count: u32) -> PathBuf {
        let spec = serde_json::json!(
            {"keys": count, "key": "binary", "kind": kind, "batch": 5000, "seed": SEED});
        self.make(&format!("{kind}-{count}-{SEED}.db"), spec)
    }

    /// Returns an etcd database with `records` revisions of `keys` keys. The values are
    /// Kubernetes objects with a text of `value` bytes.
    pub fn etcd(&self, keys: u32, records: u32, value: u32) -> PathBuf {
        let spec = serde_json::json!(
            {"keys": keys, "records": records, "value": value, "kind": "etcd", "seed": SEED});
        self.make(&format!("etcd-{keys}-{records}-{value}-{SEED}.db"), spec)
    }

    fn make(&self, name: &str, spec: serde_json::Value) -> PathBuf {
        let path = self.dir.join(name);
        if !path.exists() {
            eprintln!("making {}", path.display());
            let new = path.with_extension("new");
            let _ = fs::remove_file(&new);
            self.oracle("create", &new, Some(spec));
            fs::rename(&new, &path).unwrap();
        }
        path
    }

    /// Returns the database that most rows use.
    pub fn usual(&self) -> PathBuf {
        self.database("random", self.keys, 200)
    }

    /// Returns the large database: 536 MB.
    pub fn large(&self) -> PathBuf {
        self.database("random", self.many, 450)
    }

    /// Returns a database like the large one, whose pages are in random order.
    pub fn scattered(&self) -> PathBuf {
        let spec = serde_json::json!(
            {"keys": self.many, "value": 450, "kind": "text", "scatter": true, "seed": SEED});
        self.make(&format!("scattered-{}-450-{SEED}.db", self.many), spec)
    }

    /// Returns a copy of a database's keys, as files in the tmpfs directory.
    pub fn files(&self, database: &Path) -> PathBuf {
        let name = database.file_stem().unwrap();
        let files = self.shm.join(name);
        if !files.exists() {
            eprintln!("copying {} to {}", database.display(), files.display());
            let mount = Mount::new(database, &["-r"]);
            run(Command::new("cp").arg("-r").arg(mount.bucket()).arg(&files));
        }
        files
    }

    /// Copies a database, and syncs the copy.
    pub fn copy(&self, database: &Path, to: &Path) {
        fs::copy(database, to).unwrap();
        let file = File::open(to).unwrap();
        file.sync_all().unwrap();
    }

    /// Returns a file of `len` pseudo-random bytes in the tmpfs directory.
    pub fn blob(&self, len: u64) -> PathBuf {
        const CHUNK_LEN: usize = 1 << 20;
        let path = self.shm.join("blob");
        if !path.exists() {
            let mut file = File::create(&path).unwrap();
            let mut rng = Rng::new(SEED.into());
            for start in (0..len).step_by(CHUNK_LEN) {
                file.write_all(&rng.bytes(CHUNK_LEN.min((len - start) as usize))).unwrap();
            }
        }
        path
    }

    /// Returns a database of `sparse` bytes with a few used pages. The free pages are a hole.
    pub fn sparse(&self, freelist: Freelist) -> PathBuf {
        let small = self.database("random", 1000, 200);
        let name = if freelist == Freelist::Stored { "sparse-stored.db" } else { "sparse.db" };
        let path = self.dir.join(name);
        if path.exists() {
            return path;
        }
        let new = path.with_extension("new");
        fs::copy(small, &new).unwrap();
        let disk = open_writable(&new);
        let base = Snapshot::open(disk.map().unwrap(), Default::default());
        let base = base.unwrap();
        let size = base.page_size() as u64;
        let old = *base.meta();
        let pages = self.sparse / base.page_size() as u64;
        let mut meta = Meta {
            hwm: pages,
            freelist: boltfs::bolt::meta::NO_FREELIST,
            txid: old.txid + 1,
            ..old
        };
        if freelist == Freelist::Stored {
            let run = (HEADER as u64 + 8 * (pages + 1)).div_ceil(size);
            // boltfs refuses a commit if the last transaction has leaked pages, so the new freelist
            // takes over the old one's entries and its pages.
            let (old_list, _) = base.run(old.freelist).unwrap();
            let mut free: Vec<u64> = base.freelist().unwrap().into_iter().flatten().collect();
            free.extend(old.freelist..=old.freelist + u64::from(old_list.overflow));
            free.extend(old.hwm + run..pages);
            free.sort_unstable();
            let header = Header {
                id: old.hwm,
                flags: FREELIST,
                count: u16::MAX,
                overflow: (run - 1) as u32,
            };
            let mut bytes = header.to_bytes().to_vec();
            bytes.extend((free.len() as u64).to_le_bytes());
            bytes.extend(free.iter().flat_map(|id| id.to_le_bytes()));
            let written = disk.write_all_at(&bytes, old.hwm * size);
            written.unwrap();
            meta.freelist = old.hwm;
        }
        disk.set_len(self.sparse).unwrap();
        let slot = (meta.txid % 2) as u8;
        let written = disk.write_all_at(&meta.to_page(slot), u64::from(slot) * size);
        written.unwrap();
        fs::rename(&new, &path).unwrap();
        path
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.shm);
    }
}

/// Returns the n-th new value of a large commit: a JSON object of about `len` bytes.
/// tests/oracle/bench.go writes the same.
pub fn changed_value(n: u32, len: usize) -> Vec<u8> {
    let payload = "x".repeat(len - 45);
    format!(r#"{{"id":{n},"name":"edit-{n}","payload":"{payload}"}}"#).into_bytes()
}
