//! A stress test of prefetching, which stores small files in the page cache before they are read
//! (src/mount/fuse/prefetch.rs). Under concurrent writes, no read may return data older than the last
//! completed write, no write may be lost, and nothing may hang.

mod file_io;
mod requests;

use std::borrow::Cow;
use std::collections::HashMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use boltfs::bolt::{
    BucketEdit, Changes, CommitOptions, DbFile, Disk, Edit, Snapshot, Source, commit,
    empty_database,
};
use boltfs::etcd::mvcc::record::{KeyValue, RecordKey};
use boltfs::etcd::revision::Revision;
use rustix::process::{Pid, Signal, kill_process};

use crate::common::environment::commit_unsafe_edits;
use crate::common::mount::Mount;
use crate::common::process::WAIT_LIMIT;
use crate::common::rng::Rng;
use crate::common::temp::TempDir;
use file_io::{random_write, read_by_sendfile, read_direct, read_mapped, read_plain};

/// The number of files. A mount prefetches each file at most once, so a rare race needs many
/// mounts.
const FILES: usize = 6000;
/// The size of a record. Files consist of records that identify the file and the write.
const RECORD: usize = 16;
/// The page size. A write of a whole page marks it valid before the daemon gets the request.
const PAGE: usize = 4096;

/// The location of the files.
#[derive(Clone, Copy)]
enum Place {
    /// In a bucket, where neighbours share a page.
    Bucket,
    /// In a directory of etcd's keys, whose MVCC records are scattered.
    Tree,
}

impl Place {
    fn directory(self) -> &'static str {
        match self {
            Place::Bucket => "bucket",
            Place::Tree => "files",
        }
    }

    fn mount_options(self) -> &'static [&'static str] {
        match self {
            Place::Bucket => &["--raw"],
            Place::Tree => &["--raw", "--etcd"],
        }
    }
}

fn record(file: usize, write: u64) -> [u8; RECORD] {
    let text = format!("{file:06} {write:08}\n");
    text.into_bytes().try_into().unwrap()
}

fn content(file: usize, write: u64, len: usize) -> Vec<u8> {
    record(file, write).repeat(len / RECORD)
}

fn key(file: usize) -> String {
    format!("key-{file:06}")
}

/// The expected state of a file.
struct Expected {
    /// A sequence counter, which is odd during a write.
    sequence_counter: AtomicU64,
    /// The content, valid while no write is in progress.
    content: Mutex<Vec<u8>>,
}

impl Expected {
    fn content(&self) -> MutexGuard<'_, Vec<u8>> {
        self.content.lock().unwrap_or_else(|e| e.into_inner())
    }
}

struct Stress {
    bucket: PathBuf,
    files: Vec<Expected>,
    /// The file that each reader is at.
    readers: [AtomicUsize; 3],
    /// The number of completed reads and writes.
    progress: AtomicU64,
    /// The number of reads that were compared, because no write overlapped them.
    compared: AtomicU64,
    done: AtomicBool,
}

/// Returns the MVCC records of an etcd that stored these files in random order.
fn mvcc_records(contents: &[Vec<u8>], rng: &mut Rng) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut files: Vec<usize> = (0..contents.len()).collect();
    for last in (1..files.len()).rev() {
        files.swap(last, rng.range(0, last));
    }
    let records = (2..).zip(files).map(|(main, file)| {
        let record = RecordKey { revision: Revision::first_of(main), is_tombstone: false };
        let kv = KeyValue {
            key: format!("/files/{}", key(file)).as_bytes(),
            create_revision: main,
            mod_revision: main,
            version: 1,
            value: &contents[file],
            lease: 0,
        }
        .to_bytes();
        (record.to_bytes(), kv)
    });
    records.collect()
}

/// Creates a database with one directory of small files, and returns their contents. Most files
/// share a page, and a few fill one.
fn create_database(path: &Path, place: Place, rng: &mut Rng) -> Vec<Vec<u8>> {
    fs::write(path, empty_database(4096)).unwrap();
    let contents: Vec<Vec<u8>> = (0..FILES)
        .map(|file| {
            let records = match rng.below(20) {
                0 => PAGE / RECORD,
                1 => rng.range(PAGE / RECORD - 3, PAGE / RECORD + 1),
                2 => rng.range(30, 200),
                _ => rng.range(1, 20),
            };
            content(file, 0, records * RECORD)
        })
        .collect();
    let writable = true;
    let disk = DbFile::open(path, writable).unwrap();
    let base = Snapshot::open(disk.map().unwrap(), Default::default()).unwrap();
    let buckets = match place {
        Place::Bucket => {
            let values = contents
                .iter()
                .enumerate()
                .map(|(file, value)| (key(file).into_bytes(), value.clone()));
            vec![("bucket", values.collect())]
        }
        Place::Tree => vec![("key", mvcc_records(&contents, rng)), ("meta", Vec::new())],
    };
    let edits = buckets.into_iter().map(|(name, values): (_, Vec<_>)| {
        let puts = values
            .into_iter()
            .map(|(key, value)| Ok((Cow::Owned(key), Edit::Put(Cow::Owned(value)))));
        let bucket = BucketEdit { source: Source::New, sequence: None, edits: Box::new(puts) };
        Ok((Cow::Borrowed(name.as_bytes()), Edit::Bucket(bucket)))
    });
    let changes = Changes { edits: Box::new(edits), moved: Default::default() };
    commit(&disk, &base, None, changes, &CommitOptions::default()).unwrap();
    contents
}

impl Stress {
    fn new(mount: &Mount, place: Place, contents: &[Vec<u8>]) -> Stress {
        let files = contents.iter().map(|content| Expected {
            sequence_counter: AtomicU64::new(0),
            content: Mutex::new(content.clone()),
        });
        Stress {
            bucket: mount.join(place.directory()),
            files: files.collect(),
            readers: [0, FILES / 2, FILES / 4].map(AtomicUsize::new),
            progress: AtomicU64::new(0),
            compared: AtomicU64::new(0),
            done: AtomicBool::default(),
        }
    }

    fn path(&self, file: usize) -> PathBuf {
        self.bucket.join(key(file))
    }

    fn record_progress(&self) {
        self.progress.fetch_add(1, Ordering::Relaxed);
    }

    /// Reads a file, and checks its content unless a write overlapped the read.
    fn read(&self, file: usize, read_with: impl FnOnce(&Path) -> Vec<u8>) {
        let expected = &self.files[file];
        let before = expected.sequence_counter.load(Ordering::SeqCst);
        let found = read_with(&self.path(file));
        self.record_progress();
        let content = expected.content();
        if before % 2 == 1 || expected.sequence_counter.load(Ordering::SeqCst) != before {
            return;
        }
        self.compared.fetch_add(1, Ordering::Relaxed);
        assert_same(file, &found, &content);
    }

    /// Reads every file once, starting at the reader's position.
    fn read_all(&self, reader: usize, read_with: impl Fn(&Path) -> Vec<u8>) {
        let start = self.readers[reader].load(Ordering::Relaxed);
        for n in 0..FILES {
            let file = (start + n) % FILES;
            self.readers[reader].store(file, Ordering::Relaxed);
            self.read(file, &read_with);
        }
    }

    /// Writes to files just ahead of a reader.
    fn write_until_done(&self, writer: usize, writers: usize, rng: &mut Rng) {
        let mut write_id = writer as u64 + 1;
        while !self.done.load(Ordering::Relaxed) {
            let reader = rng.below(self.readers.len());
            let near = self.readers[reader].load(Ordering::Relaxed) + rng.below(80);
            // Each file has only one writer.
            let file = near % FILES / writers * writers + writer;
            if file >= FILES {
                continue;
            }
            write_id += writers as u64;
            let expected = &self.files[file];
            expected.sequence_counter.fetch_add(1, Ordering::SeqCst);
            let old = expected.content().clone();
            let new = random_write(&self.path(file), file, write_id, old, rng);
            *expected.content() = new;
            expected.sequence_counter.fetch_add(1, Ordering::SeqCst);
            self.record_progress();
            if rng.one_in(4) {
                self.read(file, |path| fs::read(path).unwrap());
            }
            if rng.one_in(3) {
                thread::sleep(Duration::from_micros(rng.below(300) as u64));
            }
        }
    }
}

#[track_caller]
fn assert_same(file: usize, found: &[u8], expected: &[u8]) {
    if found == expected {
        return;
    }
    let common_len = found.iter().zip(expected).take_while(|(a, b)| a == b).count();
    let at = common_len - common_len % RECORD;
    let show = |bytes: &[u8]| {
        let record = bytes.get(at..(at + RECORD).min(bytes.len()));
        record.unwrap_or_default().escape_ascii().to_string()
    };
    panic!(
        "file {file}: {} bytes, expected {}; at {at} {:?}, expected {:?}",
        found.len(),
        expected.len(),
        show(found),
        show(expected)
    );
}

/// Panics if there is no progress for a long time. Kills the daemon first, to wake the blocked
/// threads.
fn run_watchdog(stress: &Stress, daemons: &[i32], done: &AtomicBool) {
    let mut last = 0;
    let mut since = Instant::now();
    while !done.load(Ordering::Relaxed) {
        thread::sleep(Duration::from_millis(50));
        let now = stress.progress.load(Ordering::Relaxed);
        if now != last {
            last = now;
            since = Instant::now();
        } else if since.elapsed() > WAIT_LIMIT {
            for pid in daemons.iter().filter_map(|pid| Pid::from_raw(*pid)) {
                let _ = kill_process(pid, Signal::KILL);
            }
            panic!("deadlock: no progress for {WAIT_LIMIT:?}");
        }
    }
}

/// Runs one mount, in which the readers read all files while the writers write just ahead of them.
/// Returns the number of compared reads.
fn run_round(database: &Path, place: Place, contents: &mut Vec<Vec<u8>>, rng: &mut Rng) -> u64 {
    let mount = Mount::new(database, place.mount_options());
    let stress = Stress::new(&mount, place, contents);
    // List the directory, because the kernel accepts prefetched data only for known inodes.
    assert_eq!(fs::read_dir(&stress.bucket).unwrap().count(), FILES);
    let daemons = mount.processes();
    let done = AtomicBool::default();
    const WRITERS: usize = 2;
    let seeds: Vec<u64> = (0..WRITERS).map(|_| rng.next()).collect();
    thread::scope(|scope| {
        scope.spawn(|| run_watchdog(&stress, &daemons, &done));
        let stress = &stress;
        let writers: Vec<_> = seeds
            .into_iter()
            .enumerate()
            .map(|(n, seed)| {
                scope.spawn(move || stress.write_until_done(n, WRITERS, &mut Rng::new(seed)))
            })
            .collect();
        let readers = [
            scope.spawn(|| stress.read_all(0, read_plain)),
            scope.spawn(|| stress.read_all(1, read_mapped)),
            scope.spawn(|| stress.read_all(2, read_by_sendfile)),
        ];
        let readers = readers.map(|reader| reader.join());
        stress.done.store(true, Ordering::Relaxed);
        let writers: Vec<_> = writers.into_iter().map(|writer| writer.join()).collect();
        // Compare both the page cache and the daemon's content.
        if readers.iter().chain(&writers).all(Result::is_ok) {
            (0..FILES).for_each(|file| stress.read(file, read_plain));
            (0..FILES).for_each(|file| stress.read(file, read_direct));
        }
        done.store(true, Ordering::Relaxed);
        for thread in readers.into_iter().chain(writers) {
            if let Err(panic) = thread {
                std::panic::resume_unwind(panic);
            }
        }
    });
    *contents = stress.files.iter().map(|file| file.content().clone()).collect();
    mount.umount();
    stress.compared.into_inner()
}

/// Returns the committed content of each file, by name.
fn stored_files(snapshot: &Snapshot, place: Place) -> HashMap<Vec<u8>, Vec<u8>> {
    let name: &[u8] = match place {
        Place::Bucket => b"bucket",
        Place::Tree => b"key",
    };
    let bucket = snapshot.root().get(name).unwrap();
    let bucket = snapshot.root().sub_bucket(&bucket.unwrap());
    let elements = bucket.unwrap().iter().map(|element| element.unwrap());
    // The last record of a key is its current value.
    let values = elements.map(|element| match place {
        Place::Bucket => (element.key.to_vec(), element.value.to_vec()),
        Place::Tree => {
            let kv = KeyValue::from_bytes(element.value).unwrap();
            (kv.key["/files/".len()..].to_vec(), kv.value.to_vec())
        }
    });
    values.collect()
}

fn run_stress_test(first_seed: u64, place: Place) {
    crate::common::rng::seeded(first_seed, 1, |_, rng| {
        let directory = TempDir::new("prefetch");
        let path = directory.join("db");
        let mut contents = create_database(&path, place, rng);
        let seconds = std::env::var("BOLTFS_STRESS_SECONDS");
        let seconds = seconds.ok().and_then(|s| s.parse().ok()).unwrap_or(10);
        let started = Instant::now();
        let mut compared = 0;
        while compared == 0 || started.elapsed() < Duration::from_secs(seconds) {
            compared += run_round(&path, place, &mut contents, rng);
        }
        let file = File::open(&path).unwrap();
        let map = boltfs::bolt::Map::of(&file).unwrap();
        let snapshot = Snapshot::open(map, Default::default()).unwrap();
        let stored = stored_files(&snapshot, place);
        assert_eq!(stored.len(), FILES);
        for (file, content) in contents.iter().enumerate() {
            assert_same(file, &stored[key(file).as_bytes()], content);
        }
        assert!(compared > FILES as u64, "{compared} reads were compared");
    });
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn no_stale_read_or_lost_write_in_a_bucket() {
    commit_unsafe_edits();
    run_stress_test(0xca90_39ef_520b, Place::Bucket);
}

#[test]
fn no_stale_read_or_lost_write_in_the_etcd_tree() {
    commit_unsafe_edits();
    run_stress_test(0x6100_44ad_d3aa, Place::Tree);
}
