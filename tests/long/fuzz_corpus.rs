//! Replays the corpus and the regression inputs of `tests/fuzz` through the fuzz targets.
//! `scripts/fuzz` searches for new inputs.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::targets;

/// The time limit for one input, which only a hang should reach.
const LIMIT: Duration = Duration::from_secs(300);

fn replay(target: &str, run: fn(&[u8])) {
    let fuzz = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz");
    let mut inputs: Vec<PathBuf> = Vec::new();
    for collection in ["corpus", "regressions"] {
        let directory = fuzz.join(collection).join(target);
        let entries = match fs::read_dir(&directory) {
            // A target that has never failed has no regression directory.
            Err(e) if e.kind() == ErrorKind::NotFound && collection == "regressions" => continue,
            other => other.unwrap_or_else(|e| panic!("cannot read {}: {e}", directory.display())),
        };
        inputs.extend(entries.map(|entry| entry.unwrap().path()));
    }
    inputs.sort();
    let mut slowest = Duration::ZERO;
    for path in &inputs {
        let input = fs::read(path).unwrap();
        let guard = InputGuard(path);
        let started = Instant::now();
        run(&input);
        drop(guard);
        let took = started.elapsed();
        assert!(took < LIMIT, "{}: took {took:?}", path.display());
        slowest = slowest.max(took);
    }
    println!("{target}: {} inputs, the slowest took {slowest:?}", inputs.len());
    assert!(inputs.len() > 20, "the corpus is gone");
}

/// Prints the path of the input if the test panics.
struct InputGuard<'a>(&'a Path);

impl Drop for InputGuard<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("input: {}", self.0.display());
        }
    }
}

// Proves D5.
#[test]
fn reader() {
    replay("reader", targets::reader::run);
}

#[test]
fn commit() {
    replay("commit", targets::commit::run);
}

#[test]
fn journal() {
    replay("journal", targets::journal::run);
}

#[test]
fn names() {
    replay("names", targets::names::run);
}

#[test]
fn dump() {
    replay("dump", targets::dump::run);
}

#[test]
fn wal() {
    replay("wal", targets::wal::run);
}

#[test]
fn json() {
    replay("json", targets::json::run);
}

#[test]
fn decoded() {
    replay("decoded", targets::decoded::run);
}

#[test]
fn values() {
    replay("values", targets::values::run);
}

// Proves K91.
#[test]
fn etcd() {
    replay("etcd", targets::etcd::run);
}

#[test]
fn encryption() {
    replay("encryption", targets::encryption::run);
}

#[test]
fn wal_damage() {
    replay("wal_damage", targets::wal_damage::run);
}

#[test]
fn rebuild() {
    replay("rebuild", targets::rebuild::run);
}

#[test]
fn pattern() {
    replay("pattern", targets::pattern::run);
}
