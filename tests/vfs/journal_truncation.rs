//! A journal can end at any byte: the process is killed, or the machine stops, while it is written.
//! Whatever it says then is a state that the user has seen. It is the last one that was
//! acknowledged before that byte.

use std::collections::BTreeMap;

use boltfs::journal::Reader;
use boltfs::overlay::Ino;
use boltfs::vfs::{RenameMode, SetXattr, VfsOptions};

use crate::common::fs::{Fs, bucket, database, options, tree, value};
use crate::common::rng::{Rng, seeded};

/// Every path with its content; that of a directory is its sequence number.
type View = BTreeMap<String, Vec<u8>>;

/// A file system, and what a user has seen of it since its journal began.
struct Seen {
    fs: Fs,
    /// The directory that is looked at.
    top: &'static str,
    /// How long the journal was when an operation was acknowledged, and what there was then.
    states: Vec<(usize, View)>,
}

fn view(fs: &Fs, top: &str) -> View {
    let mut view = View::new();
    let mut dirs = vec![top.to_owned()];
    while let Some(dir) = dirs.pop() {
        for name in fs.ls(&dir) {
            let path = format!("{dir}/{name}").trim_start_matches('/').to_owned();
            if path == ".boltfs" || (top.is_empty() && path.starts_with(".etcd")) {
                continue;
            }
            match fs.read(&path) {
                Ok(content) => drop(view.insert(path, content)),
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

impl Seen {
    fn new(fs: Fs, top: &'static str) -> Seen {
        fs.keep_journal();
        let states = vec![(0, view(&fs, top))];
        Seen { fs, top, states }
    }

    /// An operation was acknowledged, or refused.
    fn note(&mut self) {
        let len = self.fs.journal().map_or(0, |disk| disk.bytes().len());
        self.states.push((len, view(&self.fs, self.top)));
    }

    /// The journal begins anew.
    fn start_anew(&mut self) {
        self.states = vec![(0, view(&self.fs, self.top))];
    }

    /// Cuts the journal after each byte, and compares what a new mount finds.
    fn verify(&self) {
        let Some(journal) = self.fs.journal() else {
            return;
        };
        let (journal, database) = (journal.bytes(), self.fs.disk.bytes());
        let mut found: BTreeMap<u64, View> = BTreeMap::new();
        for end in 0..=journal.len() {
            let Some(mut reader) = Reader::new(&journal[..end]) else {
                continue;
            };
            let mut all = reader.again();
            all.by_ref().for_each(drop);
            assert!(!all.is_damaged(), "cut at {end}");
            let view = found.entry(all.valid_len()).or_insert_with(|| {
                let fs = Fs::over(database.clone(), self.fs.vfs.options().clone());
                let made = fs.vfs.replay(&mut reader);
                made.unwrap_or_else(|(number, e)| {
                    let all: Vec<_> = reader.again().collect();
                    panic!("cut at {end}, operation {number}: {e}: {all:#?}")
                });
                view(&fs, self.top)
            });
            let seen = self.states.iter().rev().find(|(len, _)| *len <= end);
            let (_, seen) = seen.expect("the first state has no journal");
            assert!(
                view == seen,
                "cut at {end} of {}: {:?}",
                journal.len(),
                difference(view, seen)
            );
        }
    }
}

/// The paths at which two views differ, with how long the content is.
fn difference(found: &View, seen: &View) -> Vec<(String, Option<usize>, Option<usize>)> {
    let paths = found.keys().chain(seen.keys());
    let len = |view: &View, path| view.get(path).map(Vec::len);
    let other = paths.filter(|path| found.get(*path) != seen.get(*path));
    other
        .map(|path| (path.clone(), len(found, path), len(seen, path)))
        .collect()
}

/// One call of a program; `open` are files that some program holds open.
fn operate(fs: &Fs, rng: &mut Rng, dirs: &[&str], open: &mut Vec<Ino>) {
    let names = ["a", "b", "c", "d"];
    let mut path = || format!("{}/{}", rng.pick(dirs), rng.pick(&names));
    let (one, other) = (path(), path());
    let size = rng.below(40) as u64;
    let content = vec![b'a' + rng.below(26) as u8; rng.range(1, 30)];
    let there = fs.at(&one);
    let len = |ino| fs.vfs.getattr(ino).map_or(0, |attr| attr.size);
    // What is not there, or cannot be done, is refused, and changes nothing.
    match (rng.below(14), there) {
        (0 | 1, _) => drop(fs.create(&one)),
        (2..=4, Ok(ino)) => drop(fs.vfs.write(ino, len(ino), &content)),
        (5, Ok(ino)) => drop(fs.vfs.write(ino, size, &content)),
        (6, Ok(ino)) => drop(fs.truncate(ino, if rng.one_in(3) { 0 } else { size })),
        (7, _) => drop(fs.rm(&one)),
        (8, _) => drop(fs.mv(&one, &other)),
        (9, _) => drop(fs.rename(&one, &other, RenameMode::Exchange)),
        (10, _) => drop(fs.mkdir(&one)),
        (11, _) => drop(fs.rmdir(&one)),
        (12, Ok(ino)) => {
            let name = b"user.bbolt.sequence";
            let _ = fs.vfs.setxattr(ino, name, b"77", SetXattr::Any);
            open.push(ino);
        }
        _ => {
            if let Some(&ino) = open.last() {
                let _ = fs.vfs.write(ino, size, &content);
            }
        }
    }
}

fn raw() -> VfsOptions {
    let mut options = options();
    std::sync::Arc::make_mut(&mut options.view).raw = true;
    options
}

fn buckets() -> Vec<u8> {
    let entries = || [("a", value("one")), ("b", value("{\"x\": 1}"))];
    let content = tree([
        ("p", bucket(entries())),
        ("q", bucket([("d", bucket(entries())), ("c", value(""))])),
    ]);
    database(&content, 4096)
}

// Proves T36.
#[test]
fn a_journal_that_ends_anywhere_says_what_was_acknowledged() {
    seeded(30, |_, rng| {
        let mut seen = Seen::new(Fs::over(buckets(), raw()), "");
        let mut open = Vec::new();
        for _ in 0..3 {
            for _ in 0..rng.range(1, 12) {
                operate(&seen.fs, rng, &["p", "q", "q/d", "p/c"], &mut open);
                seen.note();
            }
            seen.verify();
            match rng.below(4) {
                0 => drop(seen.fs.vfs.discard().unwrap()),
                1 => drop(seen.fs.vfs.settle().unwrap()),
                _ => seen.fs.try_commit().unwrap(),
            }
            if seen.fs.journal().is_none() {
                seen.start_anew();
            }
        }
    });
}

// Proves T36.
#[test]
fn etcds_keys_are_in_a_journal_that_ends_anywhere_as_they_were_acknowledged() {
    const TOP: &str = ".etcd/cut";
    let sample = include_bytes!("../fixtures/etcd-sample.db");
    seeded(6, |_, rng| {
        let mut fs = Fs::over(sample.to_vec(), options());
        fs.mkdir(TOP).unwrap();
        for path in ["p", "q"].map(|dir| format!("{TOP}/{dir}")) {
            fs.mkdir(&path).unwrap();
            fs.save(&format!("{path}/a"), "one").unwrap();
        }
        fs.try_commit().unwrap();
        let fs = Fs::over(fs.disk.bytes(), options());
        let mut seen = Seen::new(fs, TOP);
        let mut open = Vec::new();
        for _ in 0..2 {
            for _ in 0..rng.range(1, 10) {
                let dirs = [TOP, ".etcd/cut/p", ".etcd/cut/q"];
                operate(&seen.fs, rng, &dirs, &mut open);
                seen.note();
            }
            seen.verify();
            seen.fs.try_commit().unwrap();
            seen.start_anew();
        }
    });
}
