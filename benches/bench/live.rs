//! Copies of a database to which the real bbolt commits meanwhile.

use super::data::Place;
use super::measure::time;
use super::mount::{BOLTFS, run};
use super::runner::Runner;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

/// Commits a second.
const RATE: u32 = 100;
/// The bytes of the file for each key of the writer, whose pages are half full.
const BYTES_PER_KEY: u64 = 2048;

/// A database, and the process that commits to it. Both are gone after the drop.
struct Writer {
    database: PathBuf,
    process: Child,
}

impl Writer {
    fn start(place: &Place, bytes: u64) -> Writer {
        let database = place.disk(&format!("live-{bytes}.db"));
        let _ = fs::remove_file(&database);
        let mut command = Command::new(place.disk("oracle"));
        command.arg("churn").arg(&database);
        command.args([(bytes / BYTES_PER_KEY).to_string(), RATE.to_string()]);
        let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut ready = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut ready).unwrap();
        assert_eq!(ready, "ready\n");
        fs::File::open(&database).unwrap().sync_all().unwrap();
        Writer { database, process }
    }

    fn read_one_key(&self) {
        run(Command::new(BOLTFS)
            .args(["cat", "--snapshot"])
            .arg(&self.database)
            .arg("b/key-00000100"));
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        let _ = fs::remove_file(&self.database);
    }
}

pub fn copying(place: &Place, runner: &mut Runner<'_>) {
    let busy = format!("{} MiB at {RATE} commits a second", place.large >> 20);
    let whole = format!("snapshot of {busy}");
    let one_key = format!("cat --snapshot of one key in {busy}");
    if !runner.wants(&[&whole, &one_key]) {
        return;
    }
    let large = Writer::start(place, place.large);
    let copy = place.disk("ours.copy");
    let time_copy = |make: &dyn Fn()| {
        let _ = fs::remove_file(&copy);
        time(None, make)
    };
    let snapshot = || {
        run(Command::new(BOLTFS).arg("snapshot").arg(&large.database).arg(&copy));
    };
    runner.row(
        &whole,
        &mut || time_copy(&snapshot),
        Some(("cp and sync", &mut || time_copy(&|| place.copy(&large.database, &copy)))),
    );
    let _ = fs::remove_file(&copy);

    let small = Writer::start(place, 10 << 20);
    runner.row(
        &one_key,
        &mut || time(None, || large.read_one_key()),
        Some(("in 10 MiB", &mut || time(None, || small.read_one_key()))),
    );
}
