//! The commands without a mount, beside the real bbolt and beside a smaller job of their own.

use super::commits::update;
use super::data::Place;
use super::measure::{sh, time};
use super::mount::{BOLTFS, run};
use super::runner::{Goal, Runner, text, thousand};
use std::fs;
use std::process::Command;

/// `rm -r`, `cat` and `diff` of a bucket with many keys.
pub fn whole_buckets(place: &Place, runner: &mut Runner<'_>) {
    let keys = thousand(place.many);
    let remove = format!("boltfs rm -r of a bucket of {keys} keys");
    let cat = format!("boltfs cat of {keys} keys");
    let diff = format!("boltfs diff of {keys} keys, of which one differs");
    if !runner.wants(&[&remove, &cat, &diff]) {
        return;
    }
    let database = place.database("random", place.many, 200);
    let copy = place.disk("ours.copy");
    let (old, new) = (text(&database), text(&copy));
    runner.row(
        &remove,
        Goal::Times(1.0),
        &mut || {
            place.copy(&database, &copy);
            time(None, || {
                run(Command::new(BOLTFS).args(["rm", "-r", &new, "bucket-000000"]));
            })
        },
        Some(("bbolt", &mut || {
            place.copy(&database, &copy);
            time(None, || {
                update(place, &copy, &serde_json::json!({"drop": true}));
            })
        })),
    );
    let mut read_all = || time(None, || drop(place.oracle("bench-read", &database, None)));
    runner.row(
        &cat,
        Goal::Times(1.0),
        &mut || time(None, || sh(&format!("{BOLTFS} cat {old} '*/*' || exit 2"))),
        Some(("bbolt reads and hashes", &mut read_all)),
    );
    place.copy(&database, &copy);
    run(Command::new(BOLTFS).args(["put", &new, "bucket-000000/key-00000500", "/dev/null"]));
    runner.row(
        &diff,
        Goal::Times(1.0),
        &mut || time(None, || sh(&format!("{BOLTFS} diff {old} {new}"))),
        Some(("bbolt reads and hashes", &mut read_all)),
    );
    fs::remove_file(&copy).expect("there is a copy");
}

/// A linear command takes four times as long for four times the job, a quadratic one sixteen times.
const LINEAR: Goal = Goal::Times(5.0);

/// `apply` of an exported directory in which every bucket was renamed.
pub fn applying(place: &Place, runner: &mut Runner<'_>) {
    let directory = place.shm("applied");
    let at = text(&directory);
    let apply = |buckets: u32| {
        let database = directory.join("db");
        fs::create_dir(&directory).expect("a directory can be made");
        let spec = serde_json::json!({"buckets": buckets, "keys": 1, "value": 8});
        place.oracle("create", &database, Some(spec));
        run(Command::new(BOLTFS).args(["export", &format!("{at}/db"), &format!("{at}/out")]));
        for n in 0..buckets {
            let path = |prefix| format!("{at}/out/{prefix}-{n:06}");
            fs::rename(path("bucket"), path("renamed")).expect("the bucket was exported");
        }
        let sample = time(None, || {
            run(Command::new(BOLTFS).args(["apply", &format!("{at}/out")]));
        });
        fs::remove_dir_all(&directory).expect("the directory can be removed");
        sample
    };
    runner.row(
        "boltfs apply of 1,600 renamed buckets",
        LINEAR,
        &mut || apply(1600),
        Some(("400 buckets", &mut || apply(400))),
    );
}

/// `redact` of buckets inside each other.
pub fn redacting(place: &Place, runner: &mut Runner<'_>) {
    let (database, copy) = (place.shm("deep.db"), place.shm("redacted.db"));
    let redact = |depth: usize| {
        let spec = serde_json::json!({"keys": 1, "value": 8});
        place.oracle("create", &database, Some(spec));
        // The oracle takes minutes for this depth.
        let key = "a/".repeat(depth) + "k";
        run(Command::new(BOLTFS).args(["put", "-p", &text(&database), &key, "/dev/null"]));
        let sample = time(None, || {
            let files = [&database, &copy];
            run(Command::new(BOLTFS).args(["redact", "--all"]).args(files));
        });
        for file in [&database, &copy] {
            fs::remove_file(file).expect("the file was made");
        }
        sample
    };
    runner.row(
        "boltfs redact of 6,000 nested buckets",
        LINEAR,
        &mut || redact(6000),
        Some(("1,500 buckets", &mut || redact(1500))),
    );
}
