//! The walk of `bolt::live`, without timing: commits of the real bbolt are injected between any two
//! reads. A wrong copy can pass bbolt's check, so each is compared with the writer's transaction.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::Duration;

use boltfs::bolt::live::{Below, Outcome, Selection, Source, Step, follow};
use boltfs::bolt::{DbFile, Map, OpenOptions, Snapshot};

use crate::common::read::{open, read_at_most};
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::{Edit, Options, Oracle, Rng, TempDir, Tree};

const PAGE_SIZE: u32 = 1024;
const COMMITS: usize = 40;
const KEYS: usize = 150;
const BUCKETS: [&[&str]; 3] = [&["a"], &["b"], &["b", "sub"]];

/// The file after each commit of one writer, and the content of each transaction.
struct History {
    images: Vec<Vec<u8>>,
    trees: BTreeMap<u64, Tree>,
}

fn path_of(names: &[&str]) -> Vec<Vec<u8>> {
    names.iter().map(|name| name.as_bytes().to_vec()).collect()
}

fn key(number: usize) -> Vec<u8> {
    format!("key-{number:03}").into_bytes()
}

fn put(rng: &mut Rng, bucket: &[&str], number: usize) -> Edit {
    // Some values have overflow pages, and a few have more than one chunk of them.
    let len = match rng.below(100) {
        0 => 40_000,
        1..10 => rng.range(1000, 4000),
        _ => rng.range(1, 150),
    };
    Edit::Put { path: path_of(bucket), key: key(number), value: rng.bytes(len) }
}

impl History {
    fn write(file: &Path, rng: &mut Rng) -> History {
        let options = Options {
            page_size: Some(PAGE_SIZE),
            no_sync: true,
            no_freelist_sync: rng.one_in(2),
            ..Options::default()
        };
        let mut edits = Vec::new();
        for bucket in BUCKETS {
            edits.push(Edit::CreateBucket { path: path_of(bucket) });
            edits.extend((0..KEYS).map(|number| put(rng, bucket, number)));
        }
        let mut history = History { images: Vec::new(), trees: BTreeMap::new() };
        let mut tree = Tree::default();
        for _ in 0..COMMITS {
            edits.iter().for_each(|edit| tree.apply(edit).unwrap());
            Oracle::shared().edit(file, &[edits], options).unwrap();
            history.images.push(fs::read(file).unwrap());
            history.trees.insert(open(file).unwrap().meta().txid, tree.clone());
            edits = (0..rng.range(1, 6)).map(|_| random_edit(rng)).collect();
        }
        history
    }
}

fn random_edit(rng: &mut Rng) -> Edit {
    let bucket = *rng.pick(&BUCKETS);
    // A few keys change again and again, so that their pages get their old IDs back.
    let number = if rng.one_in(2) { rng.below(3) } else { rng.below(KEYS) };
    if rng.one_in(6) {
        return Edit::Delete { path: path_of(bucket), key: key(number) };
    }
    put(rng, bucket, number)
}

/// A file to which the commits of a history are written, before random reads.
struct Replay<'a> {
    images: &'a [Vec<u8>],
    rng: RefCell<Rng>,
    /// The writer acts before one read in so many.
    period: usize,
    /// The most steps that the writer takes between two reads.
    burst: usize,
    /// Each commit has two steps: its pages, and then its meta page.
    steps: Cell<usize>,
}

impl Replay<'_> {
    fn image(&self, steps: usize) -> &[u8] {
        &self.images[(steps / 2).min(self.images.len() - 1)]
    }
}

impl Source for Replay<'_> {
    fn size(&self) -> io::Result<u64> {
        Ok(self.image(self.steps.get() + 1).len() as u64)
    }

    fn read(&self, offset: u64, len: usize) -> io::Result<Cow<'_, [u8]>> {
        let mut rng = self.rng.borrow_mut();
        if rng.one_in(self.period) {
            self.steps.set(self.steps.get() + 1 + rng.below(self.burst));
        }
        let is_meta = offset < 2 * u64::from(PAGE_SIZE);
        let image = self.image(self.steps.get() + usize::from(!is_meta));
        let rest = image.get(offset as usize..).unwrap_or_default();
        Ok(Cow::Borrowed(&rest[..len.min(rest.len())]))
    }

    fn verify(&self) -> io::Result<()> {
        Ok(())
    }
}

impl<'a> Replay<'a> {
    fn new(images: &'a [Vec<u8>], rng: &mut Rng, period: usize, burst: usize) -> Replay<'a> {
        let rng = RefCell::new(Rng::new(rng.next()));
        Replay { images, rng, period, burst, steps: Cell::new(0) }
    }

    /// Returns true if the writer has made some of its commits, but not all.
    fn is_between_commits(&self) -> bool {
        (2..2 * COMMITS - 2).contains(&self.steps.get())
    }

    /// Copies the `selection` to the file `copy`, which first gets the content `start`.
    fn copy(&self, copy: &Path, start: &[u8], selection: &Selection, wait: Duration) -> Outcome {
        fs::write(copy, start).unwrap();
        let file = File::options().read(true).write(true).open(copy).unwrap();
        let file = DbFile::from_file(file, copy);
        follow(self, PAGE_SIZE, &file, selection, wait, &mut |_, _| {}).unwrap()
    }
}

// Proves R6.
#[test]
fn each_copy_is_one_transaction_wherever_commits_fall() {
    let mut while_committing = 0;
    seeded(6100, 20, |_, rng| {
        let directory = TempDir::new("live");
        let history = History::write(&directory.join("db"), rng);
        let copy = directory.join("copy");
        for _ in 0..20 {
            let period = *rng.pick(&[20, 60, 200, 600]);
            let burst = *rng.pick(&[1, 2, 3, 6]);
            let replay = Replay::new(&history.images, rng, period, burst);
            let start: &[u8] = if rng.one_in(2) { &history.images[0] } else { &[] };
            let outcome = replay.copy(&copy, start, &Selection::everything(), Duration::MAX);
            assert_eq!(outcome, Outcome::Copied);

            let txid = open(&copy).unwrap().meta().txid;
            Oracle::shared().assert_sound(&copy);
            history.trees[&txid].assert_same(&Oracle::shared().dump(&copy).unwrap(), "the copy");
            while_committing += usize::from(replay.is_between_commits());
        }
    });
    // A copy that waited for the writer's end would prove nothing.
    assert_floor("copies between commits", while_committing, Floor { quick: 2, full: 20 });
}

// Proves R7.
#[test]
fn a_copy_of_one_key_has_its_value_and_few_pages() {
    let mut while_committing = 0;
    seeded(6200, 10, |_, rng| {
        let directory = TempDir::new("live-key");
        let history = History::write(&directory.join("db"), rng);
        let copy = directory.join("copy");
        for _ in 0..30 {
            let key = key(rng.below(4));
            let mut path = path_of(BUCKETS[2]);
            let steps = path.iter().chain([&key]);
            let steps: Vec<_> =
                steps.map(|key| Step { keys: vec![key.clone()], ..Step::default() }).collect();
            let mut selection = Selection::nothing();
            selection.add(&steps, Below::Nothing);
            let replay = Replay::new(&history.images, rng, 12, 5);
            assert_eq!(replay.copy(&copy, &[], &selection, Duration::MAX), Outcome::Copied);

            let state = open(&copy).unwrap();
            let mut bucket = state.root();
            let expected = history.trees[&state.meta().txid].value(&path, &key);
            for name in path.drain(..) {
                bucket = bucket.bucket(&name).unwrap().unwrap();
            }
            assert_eq!(bucket.get(&key).unwrap().map(|element| element.value), expected);
            assert!(state.root().bucket(b"a").unwrap().unwrap().get(&key).is_err());
            while_committing += usize::from(expected.is_some() && replay.is_between_commits());
        }
    });
    assert_floor("values copied between commits", while_committing, Floor { quick: 5, full: 50 });
}

// Proves R6.
#[test]
fn the_walk_gives_up_at_a_missed_commit_after_its_time() {
    let directory = TempDir::new("live-fast");
    let rng = &mut Rng::new(6300);
    let history = History::write(&directory.join("db"), rng);
    let replay = Replay::new(&history.images, rng, 1, 6);
    let copy = directory.join("copy");
    assert_eq!(replay.copy(&copy, &[], &Selection::everything(), Duration::ZERO), Outcome::TooFast);
}

/// Returns the keys that can be read from a database, and the number of errors.
fn readable(bytes: Vec<u8>) -> Option<(Tree, usize)> {
    let state = Snapshot::open(Map::from(bytes), OpenOptions::default()).unwrap();
    read_at_most(&state, 10_000).map(|reading| (reading.tree, reading.errors.len()))
}

// Proves R6.
#[test]
fn hostile_pages_are_copied_as_they_are() {
    let directory = TempDir::new("live-hostile");
    let history = History::write(&directory.join("db"), &mut Rng::new(6400));
    let sound = &history.images[COMMITS - 1];
    let state = Snapshot::open(Map::from(sound.clone()), OpenOptions::default()).unwrap();
    let pages = state.meta().hwm as usize;
    let copy = directory.join("copy");
    let mut partly_readable = 0;
    seeded(6400, 300, |_, rng| {
        let mut image = sound.clone();
        for _ in 0..rng.range(1, 60) {
            // The fields of page headers and element headers, set to page IDs or to anything.
            let at = rng.range(2, pages - 1) * PAGE_SIZE as usize + 4 * rng.below(16);
            let number = if rng.one_in(4) { rng.next() as u32 } else { rng.below(pages) as u32 };
            image[at..at + 4].copy_from_slice(&number.to_le_bytes());
        }
        let images = [image];
        let replay = Replay::new(&images, rng, 1, 1);
        let outcome = replay.copy(&copy, &[], &Selection::everything(), Duration::ZERO);
        assert_eq!(outcome, Outcome::Copied);
        let [image] = images;
        let expected = readable(image);
        assert!(readable(fs::read(&copy).unwrap()) == expected);
        let has_keys_and_errors = |(tree, errors): (Tree, usize)| tree.count().0 > 0 && errors > 0;
        partly_readable += usize::from(expected.is_some_and(has_keys_and_errors));
    });
    assert_floor("copies with keys and errors", partly_readable, Floor { quick: 15, full: 200 });
}
