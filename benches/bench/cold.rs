//! A database with scattered pages that is not in the page cache: with enough memory, and under a
//! limit of a quarter of its size.

use super::cgroup::MemoryLimit;
use super::data::Place;
use super::measure::{Sample, sh, time};
use super::mount::BOLTFS;
use super::runner::{Runner, text, thousand};
use std::fs;

pub fn reading(place: &Place, runner: &mut Runner<'_>) {
    let copy = place.disk("ours.copy");
    let new = place.disk("theirs.copy");
    let (db, out, oracle) = (text(&copy), text(&new), text(&place.disk("oracle")));
    let rows = [
        ("check", format!("check {db}"), "bbolt", format!("bench-check {db}")),
        (
            "first commit",
            format!("rm {db} bucket-000000/key-00000000"),
            "bbolt's check",
            format!("bench-check {db}"),
        ),
        ("dump", format!("dump {db}"), "bbolt reads and hashes", format!("bench-read {db}")),
        ("compact", format!("compact {db} {out}"), "bbolt", format!("compact {db} {out}")),
    ];
    for (situation, is_limited) in [("cold cache", false), ("memory of a quarter", true)] {
        for (operation, ours, label, theirs) in &rows {
            let keys = thousand(place.many);
            let name = format!("{operation} of {keys} scattered keys, {situation}");
            if !runner.wants(&[&name]) {
                continue;
            }
            let database = place.scattered();
            // The programs themselves need some memory.
            let bytes = (fs::metadata(&database).unwrap().len() / 4).max(32 << 20);
            let limit = match is_limited.then(|| MemoryLimit::new(bytes)).transpose() {
                Ok(limit) => limit,
                Err(e) => {
                    eprintln!("{name}: left out, because a memory cgroup needs root: {e}");
                    continue;
                }
            };
            let enter = limit.as_ref().map_or("true".to_owned(), MemoryLimit::enter);
            let run = |line: String| -> Sample {
                place.copy(&database, &copy);
                sh(&format!("dd if={db} iflag=nocache count=0 status=none || exit 2"));
                let sample = time(None, || sh(&format!("{enter} && {line} 2>/dev/null || exit 2")));
                fs::remove_file(&copy).unwrap();
                let _ = fs::remove_file(&new);
                sample
            };
            runner.row_with_reads(
                &name,
                &mut || run(format!("{BOLTFS} {ours}")),
                (label, &mut || run(format!("{oracle} {theirs}"))),
            );
        }
    }
}
