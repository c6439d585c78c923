//! Runs corrupted databases through everything that a mount does: open, check, walk, lookup, read,
//! edit and commit.
//!
//! The invariants are those of the fuzz targets `reader` and `commit`. These tests add limits on
//! time and memory, and print statistics.

pub mod memory;

use std::collections::BTreeMap;
use std::fs;
use std::panic::resume_unwind;
use std::thread;
use std::time::Duration;

use crate::common::fs::{Fs, bucket, tree, value};
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::{Fixture, Rng};
use crate::targets::commit::{Outcome, mount_and_edit};
use crate::targets::input::Input;
use crate::targets::mutant::{self, FIXTURES};
use crate::targets::reader;
use boltfs::fs::vfs::Error;
use rustix::time::{ClockId, clock_gettime};

/// The number of random mutations of sound databases.
const MUTATIONS: usize = 50_000;
/// The number of threads that run the mutations.
const THREADS: usize = 2;
/// One mutation in this many starts from a large fixture.
const LARGE_INTERVAL: usize = 200;
/// The maximum size of a small fixture, in bytes.
const MAX_SMALL_SIZE: usize = 40_000;
/// The number of cases for each corrupted fixture.
const EDITS: usize = 60;
/// The CPU time limit for one case, which only a hang should reach.
const TIME_LIMIT: Duration = Duration::from_secs(20);
/// The peak memory that a case may use, in bytes, in addition to eight times the file size for the
/// disk, the maps and the content that was read.
const MEMORY_LIMIT: usize = 16 << 20;

/// Statistics of the cases.
#[derive(Default)]
struct Stats {
    cases: usize,
    committed: usize,
    /// The number of cases for each error message, without its numbers.
    unopened: BTreeMap<String, usize>,
    refused: BTreeMap<String, usize>,
    too_large: usize,
    slowest: Duration,
    most_memory: usize,
}

impl Stats {
    /// Runs one case on a file of `len` bytes, asserts its limits, and records its outcome.
    fn run_case(&mut self, what: &str, len: usize, run: impl FnOnce() -> Outcome) {
        let started = processor_time();
        let (outcome, memory) = memory::peak_in(run);
        let took = processor_time() - started;
        assert!(took < TIME_LIMIT, "{what}: took {took:?}");
        assert!(memory < MEMORY_LIMIT + 8 * len, "{what}: took {memory} bytes of memory");
        self.cases += 1;
        self.committed += outcome.committed;
        self.too_large += usize::from(outcome.too_large);
        if let Some(why) = outcome.unopened {
            *self.unopened.entry(mask_numbers(&why)).or_default() += 1;
        }
        for why in outcome.refused {
            *self.refused.entry(mask_numbers(&why)).or_default() += 1;
        }
        self.slowest = self.slowest.max(took);
        self.most_memory = self.most_memory.max(memory);
    }

    fn add(&mut self, other: Stats) {
        self.cases += other.cases;
        self.committed += other.committed;
        self.too_large += other.too_large;
        for (why, n) in other.unopened {
            *self.unopened.entry(why).or_default() += n;
        }
        for (why, n) in other.refused {
            *self.refused.entry(why).or_default() += n;
        }
        self.slowest = self.slowest.max(other.slowest);
        self.most_memory = self.most_memory.max(other.most_memory);
    }

    fn print(&self, what: &str) {
        println!(
            "{what}: {} cases, {} commits; {} skipped as too large; the slowest \
             took {:?}, the most memory was {} KiB",
            self.cases,
            self.committed,
            self.too_large,
            self.slowest,
            self.most_memory >> 10
        );
        for (title, reasons) in [("not opened", &self.unopened), ("refused", &self.refused)] {
            println!("  {} {title}", reasons.values().sum::<usize>());
            for (why, n) in reasons {
                println!("    {n:7} {why}");
            }
        }
    }
}

/// Returns the CPU time that this thread has used.
fn processor_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::try_from(time).expect("CPU time is not negative")
}

/// Replaces each number in `text` by `N`.
fn mask_numbers(text: &str) -> String {
    let mut kind = String::new();
    for c in text.chars() {
        match c {
            '0'..='9' if kind.ends_with('N') => {}
            '0'..='9' => kind.push('N'),
            c => kind.push(c),
        }
    }
    kind
}

/// Returns a fuzzer input with a few mutations of `fixture`, followed by edits.
fn random_input(rng: &mut Rng, fixture: usize) -> Vec<u8> {
    let changes = 1 + rng.below(3);
    let mut input = vec![fixture as u8, changes as u8];
    for _ in 0..changes {
        let at = if rng.one_in(2) {
            rng.below(100) // Prefer the page header.
        } else {
            rng.below(1 << 16)
        };
        let value = match rng.below(4) {
            0 => rng.below(1 << 16),
            1 => rng.pick(&[0, 1, 0xffff, 0x7fff, 0x8000]).to_owned(),
            _ => rng.below(40),
        };
        input.push(rng.next() as u8);
        for n in [rng.below(1 << 16), at, value] {
            input.extend_from_slice(&(n as u16).to_le_bytes());
        }
    }
    let edits = rng.range(8, 80);
    input.extend_from_slice(&rng.bytes(edits));
    input
}

// Proves D5.
#[test]
fn nothing_readable_is_lost_by_50_000_mutations_of_sound_databases() {
    let is_healthy = |name: &str| {
        let mut healthy = Fixture::of_class("healthy");
        healthy.any(|fixture| fixture.name().strip_suffix(".db") == Some(name))
    };
    let healthy = (0..FIXTURES.len()).filter(|&n| is_healthy(FIXTURES[n].name));
    let (small, large): (Vec<usize>, Vec<usize>) =
        healthy.partition(|&n| FIXTURES[n].bytes.len() <= MAX_SMALL_SIZE);
    assert!(small.len() > 8 && large.len() > 3);
    let work = |thread: usize| {
        let mut stats = Stats::default();
        let cases = MUTATIONS / THREADS;
        seeded((thread * cases) as u64, cases, |seed, rng| {
            let among = if rng.one_in(LARGE_INTERVAL) { &large } else { &small };
            let fixture = *rng.pick(among);
            let input = random_input(rng, fixture);
            stats.run_case(&format!("seed {seed}"), FIXTURES[fixture].bytes.len(), || {
                let mut input = Input::new(&input);
                let file = mutant::database(&mut input);
                reader::read_database(file.clone());
                mount_and_edit(file, &mut input)
            });
        });
        stats
    };
    let mut stats = Stats::default();
    thread::scope(|scope| {
        let workers: Vec<_> =
            (0..THREADS).map(|thread| scope.spawn(move || work(thread))).collect();
        for worker in workers {
            match worker.join() {
                Ok(done) => stats.add(done),
                Err(panic) => resume_unwind(panic),
            }
        }
    });
    stats.print("mutations of sound databases");
    let refused = stats.refused.values().sum();
    assert_floor(
        "commits",
        stats.committed,
        Floor { quick: MUTATIONS / 40, full: MUTATIONS / 4 + 1 },
    );
    assert_floor("refusals", refused, Floor { quick: 5, full: MUTATIONS / 1000 + 1 });
    assert!(stats.too_large < stats.cases.max(MUTATIONS) / 100, "too many cases were skipped");
}

#[test]
fn nothing_readable_is_lost_by_edits_of_any_fixture() {
    let mut stats = Stats::default();
    for fixture in Fixture::all() {
        let (_directory, path) = fixture.copy();
        let file = fs::read(path).unwrap();
        let edits = match fixture.class() {
            "corrupt" => EDITS,
            _ if file.len() > 1 << 20 => 1,
            _ => EDITS / 10,
        };
        reader::read_database(file.clone());
        for n in 0..edits {
            let mut rng = Rng::new(n as u64);
            let input = rng.bytes(100);
            let what = format!("{} {n}", fixture.name());
            stats.run_case(&what, file.len(), || {
                mount_and_edit(file.clone(), &mut Input::new(&input))
            });
        }
    }
    stats.print("edits of fixtures");
    assert_floor("commits to fixtures", stats.committed, Floor { quick: 2000, full: 2000 });
}

/// Committed content is immutable, so a truncation copies the part that remains, and no more.
#[test]
fn truncation_needs_memory_only_for_the_rest() {
    let mut fs = Fs::new(&tree([("b", bucket([]))]));
    fs.keep_journal();
    // The content of one file stays in memory, and that of the other only in the journal.
    let in_memory = fs.create("b/held").unwrap();
    let in_journal = fs.create("b/kept").unwrap();
    let whole = vec![b'x'; 4 << 20];
    fs.vfs.write(in_memory, 1, &whole).unwrap();
    fs.vfs.write(in_memory, 0, b"x").unwrap();
    fs.vfs.write(in_journal, 0, &whole).unwrap();
    for is_committed in [false, true] {
        if is_committed {
            // Mapping the in-memory journal would copy it.
            fs.journal().unwrap().refuse_maps();
            fs.commit();
        }
        let pending = fs.pending();
        for ino in [in_journal, in_memory] {
            if ino == in_memory && !is_committed {
                continue; // Uncommitted content in memory is truncated in place.
            }
            let journal = fs.journal().map(|journal| journal.bytes());
            memory::with_allocation_limit(1 << 20, || {
                let refused = fs.truncate(ino, 3 << 20);
                assert!(matches!(refused, Err(Error::NoMemory)), "{refused:?}");
            });
            assert_eq!(fs.journal().map(|journal| journal.bytes()), journal);
            assert_eq!(fs.pending(), pending);
        }
    }
}

/// A staged snapshot shares the content, so the truncation must copy it.
#[test]
fn truncation_of_shared_content_copies_only_the_rest() {
    let whole = vec![b'x'; 4 << 20];
    let fs = Fs::new(&tree([("b", bucket([]))]));
    let ino = fs.save("b/held", &whole).unwrap();
    let snapshot = fs.vfs.staged_snapshot();
    let (cut, peak) = memory::peak_in(|| fs.truncate(ino, 1 << 10));
    cut.unwrap();
    assert!(peak < 1 << 20, "{peak} bytes");
    assert_eq!(fs.read("b/held").unwrap(), [b'x'; 1 << 10]);
    drop(snapshot);
}

/// An edit that needs too much memory is refused, and changes neither the file nor the journal.
#[test]
fn an_edit_without_memory_is_refused() {
    let small = value(b"{\"a\":1}");
    let mut fs = Fs::new(&tree([("b", bucket([("old", small), ("json", value("{}"))]))]));
    fs.keep_journal();
    let committed = fs.save("b/committed", "before").unwrap();
    fs.commit();
    let new = fs.save("b/new", "before").unwrap();
    // This content stays in the journal until a write changes it.
    let kept = fs.save("b/kept", [b'x'; 1000]).unwrap();
    let old = fs.at("b/old").unwrap();
    let pending = fs.pending();
    let journal = fs.journal().unwrap().bytes();
    for ino in [old, new, committed, kept] {
        let content = fs.read_node(ino).unwrap();
        memory::with_allocation_limit(1 << 20, || {
            for offset in [2 << 20, 1 << 30] {
                let written = fs.vfs.write(ino, offset, b"far behind");
                assert!(matches!(written, Err(Error::NoMemory)), "{written:?}");
                let longer = fs.truncate(ino, offset);
                assert!(matches!(longer, Err(Error::NoMemory)), "{longer:?}");
            }
        });
        assert_eq!(fs.read_node(ino).unwrap(), content);
    }
    assert_eq!(fs.pending(), pending);
    assert_eq!(fs.journal().unwrap().bytes(), journal);
    // An edit within the limit succeeds.
    memory::with_allocation_limit(1 << 20, || fs.vfs.write(old, 1 << 18, b"x")).unwrap();
    fs.commit();
}
