//! Another process truncates the mounted database. There is no SIGBUS, lost pages give errors, the
//! rest is served, and no commit takes zeros for content.

use std::fs::{self, File};
use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use boltfs::bolt::{
    Changes, CommitError, CommitOptions, DbFile, Disk, Map, OpenOptions, Snapshot, commit,
    empty_database, survive_lost_bytes,
};
use boltfs::fs::overlay::{Ino, NodeKind};
use boltfs::fs::vfs::{Vfs, VfsOptions};

use crate::common::build::{Build, paged, plain};
use crate::common::commits::findings;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::staged::{Item, Staged};
use crate::common::{TempDir, Tree};

/// A disk that truncates its file to `to` bytes before the write, resize or sync numbered `at`.
struct TruncatingDisk {
    file: DbFile,
    calls: AtomicUsize,
    at: usize,
    to: u64,
}

impl TruncatingDisk {
    fn count_call(&self) {
        if self.calls.fetch_add(1, Ordering::Relaxed) == self.at {
            self.truncate();
        }
    }

    fn truncate(&self) {
        let other = File::options().write(true).open(self.file.path()).unwrap();
        if other.metadata().unwrap().len() > self.to {
            other.set_len(self.to).unwrap();
        }
    }
}

impl Disk for TruncatingDisk {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.count_call();
        self.file.write_all_at(buf, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.count_call();
        self.file.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.count_call();
        Ok(())
    }

    fn map(&self) -> io::Result<Map> {
        self.file.map()
    }
}

pub fn open_writable(file: &Path) -> (DbFile, Snapshot) {
    survive_lost_bytes();
    let writable = true;
    let file = DbFile::open(file, writable).unwrap();
    let snapshot = Snapshot::open(file.map().unwrap(), OpenOptions::default()).unwrap();
    (file, snapshot)
}

/// Creates a database of a few hundred pages, some of them free.
fn create_random_database(rng: &mut Rng, file: &Path, page_size: usize) -> Tree {
    fs::write(file, empty_database(page_size as u32)).unwrap();
    let mut tree = Tree::default();
    for _ in 0..rng.range(2, 4) {
        let (disk, base) = open_writable(file);
        let mut staged = Staged::new(&tree, vec![]);
        let mut bucket = Staged::default();
        for n in 0..rng.range(50, 400) {
            let size = rng.below(page_size / 3);
            bucket.nodes.insert(format!("{n:04}").into_bytes(), Item::Value(rng.bytes(size)));
        }
        staged.nodes.insert(vec![b'a' + rng.below(3) as u8], Item::Bucket(bucket));
        let changes = staged.changes(&base, &tree);
        commit(&disk, &base, None, changes, &CommitOptions::default()).unwrap();
        tree = staged.tree();
    }
    tree
}

/// Asserts that even an empty commit is refused, once a truncation was detected.
fn assert_still_refused(disk: &TruncatingDisk, base: &Snapshot, options: &CommitOptions<'_>) {
    let nothing = Changes { edits: Box::new(std::iter::empty()), moved: Default::default() };
    let result = commit(disk, base, None, nothing, options);
    let is_refused = matches!(result, Err(CommitError::Changed { .. }));
    assert!(is_refused, "{result:?}");
}

#[test]
fn truncated_pages_are_never_committed() {
    let dir = TempDir::new("cut");
    let mut refused = 0;
    let mut committed = 0;
    let mut unknown = 0;
    seeded(0x1500_41d4_e936, 250, |seed, rng| {
        let path = dir.join(&format!("{seed}.db"));
        let page_size = *rng.pick(&[512, 1024, 4096]);
        let tree = create_random_database(rng, &path, page_size);
        let (file, base) = open_writable(&path);
        let (report, _) = findings(&base);
        let mut staged = Staged::new(&tree, vec![]);
        for _ in 0..rng.range(1, 4) {
            staged.mutate(rng, page_size);
        }
        // A write has at most 1 MiB, so this value takes several.
        if rng.one_in(4) {
            staged.nodes.insert(b"large".to_vec(), Item::Value(rng.bytes(3 << 20)));
        }
        let new = staged.tree();
        let len = file.size().unwrap() as usize;
        let max_len = if rng.one_in(3) { len + len / 4 } else { len };
        let disk = TruncatingDisk {
            file,
            calls: AtomicUsize::new(0),
            at: rng.below(7),
            to: rng.below(max_len) as u64,
        };
        let options = CommitOptions {
            free: report.free.as_ref().filter(|_| rng.one_in(2)),
            ..CommitOptions::default()
        };
        let done = commit(&disk, &base, None, staged.changes(&base, &tree), &options);
        let was_truncated = disk.calls.load(Ordering::Relaxed) > disk.at;
        match done {
            Ok(_) => {
                // The commit succeeded, so the truncation cannot have removed a live page.
                let (_, after) = open_writable(&path);
                let reading = crate::common::read::read(&after);
                let errors = &reading.errors;
                assert!(errors.is_empty(), "{:?} {}: {errors:?}", disk.at, disk.to);
                new.assert_same(&reading.tree, "content");
                committed += 1;
            }
            Err(CommitError::Changed { .. }) => {
                assert!(was_truncated);
                refused += 1;
                assert_still_refused(&disk, &base, &options);
            }
            Err(CommitError::Unknown { .. }) => {
                assert!(was_truncated);
                unknown += 1;
            }
            Err(e) => panic!("{e}"),
        }
        fs::remove_file(&path).unwrap();
    });
    assert_floor("refused commits", refused, Floor { quick: 4, full: 51 });
    assert_floor("successful commits", committed, Floor { quick: 2, full: 31 });
    assert_floor("unknown outcomes", unknown, Floor { quick: 1, full: 6 });
}

/// Walks the file system. Returns the content of each readable file by path, and the error count.
fn walk(vfs: &Vfs) -> (Vec<(String, Vec<u8>)>, usize) {
    let mut found = Vec::new();
    let mut errors = 0;
    let mut dirs = vec![(String::new(), Ino::ROOT)];
    while let Some((path, dir)) = dirs.pop() {
        let mut entries = Vec::new();
        let listed = vfs.readdir(dir, 0, &mut |entry| {
            if entry.name != b"." && entry.name != b".." {
                let name = String::from_utf8_lossy(entry.name).into_owned();
                entries.push((name, entry.attr));
            }
            ControlFlow::Continue(())
        });
        errors += usize::from(listed.is_err());
        for (name, attr) in entries {
            let path = format!("{path}/{name}");
            match (vfs.lookup(dir, name.as_bytes()), attr.kind) {
                (Err(_), _) => errors += 1,
                (Ok(_), NodeKind::Directory) => dirs.push((path, attr.ino)),
                (Ok(found_attr), NodeKind::File) => {
                    assert_eq!((found_attr.ino, found_attr.size), (attr.ino, attr.size));
                    match vfs.read(attr.ino, 0, 1 << 20, <[u8]>::to_vec) {
                        Ok(bytes) => {
                            assert_eq!(bytes.len() as u64, attr.size, "{path}");
                            found.push((path, bytes));
                        }
                        Err(_) => errors += 1,
                    }
                }
            }
        }
    }
    (found, errors)
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_rest_of_a_shrinking_file_is_served() {
    let dir = TempDir::new("shrink");
    let mut compared = 0;
    seeded(0xccbc_adba_8e0a, 6, |seed, rng| {
        let path = dir.join(&format!("{seed}.db"));
        create_random_database(rng, &path, 4096);
        let (file, base) = open_writable(&path);
        let len = file.size().unwrap();
        let options = VfsOptions::of_file(0, 0, 0o600, std::time::SystemTime::UNIX_EPOCH);
        let vfs = Vfs::new(base, options);
        let (original, errors) = walk(&vfs);
        assert!(errors == 0 && original.len() > 50);
        let original: std::collections::BTreeMap<_, _> = original.into_iter().collect();
        let should_stop = AtomicBool::default();
        // The walkers may never be scheduled, and find nothing once the root page is lost. So the
        // truncating thread reads each file by its inode, as a process with an open file does.
        let child = |dir, name: &str| vfs.lookup(dir, name.as_bytes()).unwrap().ino;
        let inodes: Vec<_> = original
            .keys()
            .map(|path| (path, path.split('/').skip(1).fold(Ino::ROOT, child)))
            .collect();
        let mut served = Vec::new();
        std::thread::scope(|scope| {
            for _ in 0..2 {
                scope.spawn(|| {
                    while !should_stop.load(Ordering::Relaxed) {
                        for (path, bytes) in walk(&vfs).0 {
                            assert_eq!(original.get(&path), Some(&bytes), "{path}");
                        }
                    }
                });
            }
            let mut current_len = len;
            let other = File::options().write(true).open(&path).unwrap();
            while current_len > 9000 {
                current_len -= rng.range(1, 9000) as u64;
                other.set_len(current_len).unwrap();
                std::thread::sleep(Duration::from_millis(2));
                for &(path, ino) in &inodes {
                    if let Ok(bytes) = vfs.read(ino, 0, 1 << 20, <[u8]>::to_vec) {
                        served.push((path, bytes));
                    }
                }
            }
            should_stop.store(true, Ordering::Relaxed);
        });
        for (path, bytes) in &served {
            assert_eq!(original.get(*path), Some(bytes), "{path}");
        }
        compared += served.len();
        let (left, errors) = walk(&vfs);
        assert!(errors > 0, "something is gone");
        assert!(left.len() < original.len());
        assert!(vfs.create(Ino::ROOT, b"x", 0o600, 0, 0).is_err());
        assert!(vfs.mkdir(Ino::ROOT, b"x", 0o700, 0, 0).is_err());
    });
    assert_floor("files read after a truncation", compared, Floor { quick: 200, full: 2000 });
}

#[test]
fn keys_after_deleted_ones_are_listed() {
    let dir = TempDir::new("marked");
    let path = dir.join("db");
    let name = |n: usize| format!("{n:02}").into_bytes();
    let items: Vec<_> = (0..40).map(|n| plain(&name(n), b"value")).collect();
    let mut build = Build::new(4096);
    let second = build.leaf(&items[20..]);
    // The first leaf is the last page of the file.
    let first = build.next() + 2;
    let branch = build.branch(&[(b"00", first), (b"20", second)]);
    build.root = build.leaf(&[paged(b"bucket", branch)]);
    assert_eq!(build.leaf(&items[..20]), first);
    fs::write(&path, build.file()).unwrap();

    let (_file, base) = open_writable(&path);
    let options = VfsOptions::of_file(0, 0, 0o600, std::time::SystemTime::UNIX_EPOCH);
    let vfs = Vfs::new(base, options);
    let bucket = vfs.lookup(Ino::ROOT, b"bucket").unwrap().ino;
    for n in 0..10 {
        vfs.unlink(bucket, &name(n)).unwrap();
    }
    let list = || {
        let mut names = Vec::new();
        let end = vfs.readdir(bucket, 0, &mut |entry| {
            names.push(entry.name.to_vec());
            ControlFlow::Continue(())
        });
        (names.into_iter().skip(2).collect::<Vec<_>>(), end)
    };
    // The first listing caches how many leading keys are deleted.
    let (names, end) = list();
    assert_eq!(names, (10..40).map(name).collect::<Vec<_>>());
    assert!(end.is_ok());
    let other = File::options().write(true).open(&path).unwrap();
    other.set_len(first * 4096).unwrap();
    let (names, end) = list();
    assert_eq!(names, (20..40).map(name).collect::<Vec<_>>());
    assert!(end.is_err());
}
