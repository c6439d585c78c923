//! A kill or a power failure can end the journal at any byte. Its replay must then give the last
//! state that was acknowledged before that byte.

use std::collections::BTreeMap;

use boltfs::fs::journal::JournalReader;
use boltfs::fs::overlay::Ino;
use boltfs::fs::vfs::{RenameMode, SetXattr, VfsOptions};

use crate::common::fs::{Fs, bucket, database, options, tree, value};
use crate::common::rng::{Floor, Rng, assert_floor, seeded};

/// The content of each path. That of a directory is its sequence number.
type View = BTreeMap<String, Vec<u8>>;

/// A file system, and its acknowledged states since its journal was created.
struct Recorder {
    fs: Fs,
    /// The directory whose content is compared.
    top: &'static str,
    /// The length of the journal and the view after each operation.
    states: Vec<(usize, View)>,
}

fn view_of(fs: &Fs, top: &str) -> View {
    let mut view = View::new();
    let mut dirs = vec![top.to_owned()];
    while let Some(dir) = dirs.pop() {
        for name in fs.ls(&dir) {
            let path = format!("{dir}/{name}").trim_start_matches('/').to_owned();
            if path == ".boltfs" || (top.is_empty() && path.starts_with(".etcd")) {
                continue;
            }
            match fs.read(&path) {
                Ok(content) => {
                    view.insert(path, content);
                }
                Err(_) => {
                    let dir = fs.at(&path).unwrap();
                    // etcd has no directories: one without a file is gone after a commit.
                    if let Ok(sequence) = fs.vfs.getxattr(dir, b"user.bbolt.sequence") {
                        view.insert(format!("{path}/"), sequence);
                    }
                    dirs.push(path);
                }
            }
        }
    }
    view
}

impl Recorder {
    fn new(fs: Fs, top: &'static str) -> Recorder {
        fs.keep_journal();
        let states = vec![(0, view_of(&fs, top))];
        Recorder { fs, top, states }
    }

    /// Records the state after an operation, whether it succeeded or not.
    fn record(&mut self) {
        let len = self.fs.journal().map_or(0, |disk| disk.bytes().len());
        self.states.push((len, view_of(&self.fs, self.top)));
    }

    /// Forgets the recorded states, because the journal was removed.
    fn reset(&mut self) {
        self.states = vec![(0, view_of(&self.fs, self.top))];
    }

    /// Replays each prefix of the journal, and compares the result with the recorded state.
    /// Returns the number of prefixes that were replayed.
    fn verify(&self) -> usize {
        let Some(journal) = self.fs.journal() else {
            return 0;
        };
        let journal = journal.bytes();
        let database = self.fs.disk.bytes();
        let mut views_by_len: BTreeMap<u64, View> = BTreeMap::new();
        for end in 0..=journal.len() {
            let Some(mut reader) = JournalReader::new(&journal[..end]) else {
                continue;
            };
            let mut scanner = reader.again();
            scanner.by_ref().for_each(drop);
            assert!(!scanner.is_damaged(), "cut at {end}");
            let view = views_by_len.entry(scanner.valid_len()).or_insert_with(|| {
                let fs = Fs::over(database.clone(), self.fs.vfs.options().clone());
                let replayed = fs.vfs.replay(&mut reader);
                replayed.unwrap_or_else(|(number, e)| {
                    let ops: Vec<_> = reader.again().collect();
                    panic!("cut at {end}, operation {number}: {e}: {ops:#?}")
                });
                view_of(&fs, self.top)
            });
            let acknowledged = self.states.iter().rev().find(|(len, _)| *len <= end);
            let (_, acknowledged) = acknowledged.expect("the first state has no journal");
            assert!(
                view == acknowledged,
                "cut at {end} of {}: {:?}",
                journal.len(),
                difference(view, acknowledged)
            );
        }
        views_by_len.len()
    }
}

/// Returns the paths at which two views differ, with the length of the content in each.
fn difference(found: &View, expected: &View) -> Vec<(String, Option<usize>, Option<usize>)> {
    let paths = found.keys().chain(expected.keys());
    let len = |view: &View, path| view.get(path).map(Vec::len);
    paths
        .filter(|path| found.get(*path) != expected.get(*path))
        .map(|path| (path.clone(), len(found, path), len(expected, path)))
        .collect()
}

/// Makes one random system call. `open` has the files that a program holds open.
fn run_random_operation(fs: &Fs, rng: &mut Rng, dirs: &[&str], open: &mut Vec<Ino>) {
    let names = ["a", "b", "c", "d"];
    let mut path = || format!("{}/{}", rng.pick(dirs), rng.pick(&names));
    let source = path();
    let target = path();
    let size = rng.below(40) as u64;
    let content = vec![b'a' + rng.below(26) as u8; rng.range(1, 30)];
    let lookup = fs.at(&source);
    let len = |ino| fs.vfs.getattr(ino).map_or(0, |attr| attr.size);
    // Many operations are refused, and must then change nothing.
    let _ = match (rng.below(14), lookup) {
        (0 | 1, _) => fs.create(&source).map(drop),
        (2..=4, Ok(ino)) => fs.vfs.write(ino, len(ino), &content),
        (5, Ok(ino)) => fs.vfs.write(ino, size, &content),
        (6, Ok(ino)) => {
            let size = if rng.one_in(3) { 0 } else { size };
            fs.truncate(ino, size).map(drop)
        }
        (7, _) => fs.rm(&source),
        (8, _) => fs.mv(&source, &target),
        (9, _) => fs.rename(&source, &target, RenameMode::Exchange),
        (10, _) => fs.mkdir(&source).map(drop),
        (11, _) => fs.rmdir(&source),
        (12, Ok(ino)) => {
            open.push(ino);
            fs.vfs.setxattr(ino, b"user.bbolt.sequence", b"77", SetXattr::Any)
        }
        _ => match open.last() {
            Some(&ino) => fs.vfs.write(ino, size, &content),
            None => Ok(()),
        },
    };
}

fn raw_options() -> VfsOptions {
    let mut options = options();
    std::sync::Arc::make_mut(&mut options.view).raw = true;
    options
}

fn sample_database() -> Vec<u8> {
    let entries = || [("a", value("one")), ("b", value("{\"x\": 1}"))];
    let content = tree([
        ("p", bucket(entries())),
        ("q", bucket([("d", bucket(entries())), ("c", value(""))])),
    ]);
    database(&content, 4096)
}

// Proves T36.
#[test]
fn any_prefix_of_a_journal_gives_the_acknowledged_state() {
    let mut replayed = 0;
    seeded(0x4117_a5f4_7985, 30, |_, rng| {
        let mut recorder = Recorder::new(Fs::over(sample_database(), raw_options()), "");
        let mut open = Vec::new();
        for _ in 0..3 {
            for _ in 0..rng.range(1, 12) {
                run_random_operation(&recorder.fs, rng, &["p", "q", "q/d", "p/c"], &mut open);
                recorder.record();
            }
            replayed += recorder.verify();
            match rng.below(4) {
                0 => {
                    recorder.fs.vfs.discard().unwrap();
                }
                1 => {
                    recorder.fs.vfs.settle().unwrap();
                }
                _ => recorder.fs.try_commit().unwrap(),
            }
            if recorder.fs.journal().is_none() {
                recorder.reset();
            }
        }
    });
    assert_floor("replayed prefixes", replayed, Floor { quick: 20, full: 200 });
}

// Proves T36.
#[test]
fn any_prefix_of_a_journal_gives_the_acknowledged_etcd_keys() {
    const TOP: &str = ".etcd/cut";
    let sample = include_bytes!("../../fixtures/etcd-sample.db");
    let mut replayed = 0;
    seeded(0x82cd_02e6_aaea, 6, |_, rng| {
        let mut fs = Fs::over(sample.to_vec(), options());
        fs.mkdir(TOP).unwrap();
        for path in ["p", "q"].map(|dir| format!("{TOP}/{dir}")) {
            fs.mkdir(&path).unwrap();
            fs.save(&format!("{path}/a"), "one").unwrap();
        }
        fs.try_commit().unwrap();
        let fs = Fs::over(fs.disk.bytes(), options());
        let mut recorder = Recorder::new(fs, TOP);
        let mut open = Vec::new();
        for _ in 0..2 {
            for _ in 0..rng.range(1, 10) {
                let dirs = [TOP, ".etcd/cut/p", ".etcd/cut/q"];
                run_random_operation(&recorder.fs, rng, &dirs, &mut open);
                recorder.record();
            }
            replayed += recorder.verify();
            recorder.fs.try_commit().unwrap();
            recorder.reset();
        }
    });
    assert_floor("replayed prefixes", replayed, Floor { quick: 3, full: 20 });
}
