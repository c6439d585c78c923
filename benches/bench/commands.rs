//! The commands without a mount, compared with the real bbolt or with a smaller job.

use super::commits::update;
use super::data::Place;
use super::measure::{sh, time};
use super::mount::{BOLTFS, run};
use super::mounts::NOWHERE;
use super::runner::{Runner, text, thousand};
use std::fs;
use std::process::Command;

/// `boltfs grep` of a bucket with many keys.
pub fn searching(place: &Place, runner: &mut Runner<'_>) {
    let name = format!("boltfs grep of {} keys", thousand(place.many));
    if !runner.wants(&[&name]) {
        return;
    }
    let database = place.large();
    let grep = format!("{BOLTFS} grep {} {NOWHERE}", text(&database));
    let files = text(&place.files(&database));
    let rg = format!("rg --no-config --binary {NOWHERE} {files}");
    runner.row(
        &name,
        &mut || time(None, || sh(&grep)),
        Some(("rg on tmpfs", &mut || time(None, || sh(&rg)))),
    );
}

/// The cost of visiting all keys of a bucket, and of finding a few by their prefix.
pub fn walking(place: &Place, runner: &mut Runner<'_>) {
    let keys = thousand(place.many);
    let grep = format!("boltfs grep of {keys} text values");
    let prefix = format!("boltfs ls of a prefix with 10 of {keys} text values");
    if !runner.wants(&[&grep, &prefix]) {
        return;
    }
    let database = text(&place.database("text", place.many, 200));
    let rg = format!("rg --no-config -a {NOWHERE} {database}");
    runner.row(
        &grep,
        &mut || time(None, || sh(&format!("{BOLTFS} grep {database} {NOWHERE}"))),
        Some(("rg -a of the file", &mut || time(None, || sh(&rg)))),
    );
    let ls = |name: &str| {
        time(None, || sh(&format!("{BOLTFS} ls {database} 'bucket-000000/{name}' || exit 2")))
    };
    runner.row(&prefix, &mut || ls("key-0009000*"), Some(("one key", &mut || ls("key-00090000"))));
}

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
    let old = text(&database);
    let new = text(&copy);
    runner.row(
        &remove,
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
        &mut || time(None, || sh(&format!("{BOLTFS} cat {old} '*/*' || exit 2"))),
        Some(("bbolt reads and hashes", &mut read_all)),
    );
    place.copy(&database, &copy);
    run(Command::new(BOLTFS).args([
        "put",
        "--no-strict",
        &new,
        "bucket-000000/key-00000500",
        "/dev/null",
    ]));
    runner.row(
        &diff,
        &mut || time(None, || sh(&format!("{BOLTFS} diff {old} {new}"))),
        Some(("bbolt reads and hashes", &mut read_all)),
    );
    fs::remove_file(&copy).unwrap();
}

/// `dump` and `load`, next to bbolt reading and writing the same keys without any JSON.
pub fn dump_and_load(place: &Place, runner: &mut Runner<'_>) {
    let keys = thousand(place.many);
    let dump = format!("boltfs dump of {keys} JSON values");
    let load = format!("boltfs load of {keys} JSON values");
    if !runner.wants(&[&dump, &load]) {
        return;
    }
    let database = place.database("json", place.many, 200);
    let dump_line = format!("{BOLTFS} dump {}", text(&database));
    runner.row(
        &dump,
        &mut || time(None, || sh(&format!("{dump_line} || exit 2"))),
        Some(("bbolt reads and hashes", &mut || {
            time(None, || {
                place.oracle("bench-read", &database, None);
            })
        })),
    );

    let lines = place.disk("dump.jsonl");
    let new = place.disk("ours.copy");
    sh(&format!("{dump_line} >{} || exit 2", text(&lines)));
    let time_creation = |create: &dyn Fn()| {
        let sample = time(None, create);
        fs::remove_file(&new).unwrap();
        sample
    };
    let spec = serde_json::json!({"keys": place.many, "value": 200, "kind": "json"});
    runner.row(
        &load,
        &mut || {
            time_creation(&|| {
                run(Command::new(BOLTFS).arg("load").args([&new, &lines]));
            })
        },
        Some(("bbolt generates and stores", &mut || {
            time_creation(&|| {
                place.oracle("create", &new, Some(spec.clone()));
            })
        })),
    );
    fs::remove_file(&lines).unwrap();
}

/// `apply` of an exported directory in which every bucket was renamed. A linear command takes four
/// times as long as its baseline, a quadratic one sixteen times.
pub fn applying(place: &Place, runner: &mut Runner<'_>) {
    let directory = place.shm("applied");
    let at = text(&directory);
    let apply = |buckets: u32| {
        let database = directory.join("db");
        fs::create_dir(&directory).unwrap();
        let spec = serde_json::json!({"buckets": buckets, "keys": 1, "value": 8});
        place.oracle("create", &database, Some(spec));
        run(Command::new(BOLTFS).args(["export", &format!("{at}/db"), &format!("{at}/out")]));
        for n in 0..buckets {
            let path = |prefix| format!("{at}/out/{prefix}-{n:06}");
            fs::rename(path("bucket"), path("renamed")).unwrap();
        }
        let sample = time(None, || {
            run(Command::new(BOLTFS).args(["apply", &format!("{at}/out")]));
        });
        fs::remove_dir_all(&directory).unwrap();
        sample
    };
    runner.row(
        "boltfs apply of 1,600 renamed buckets",
        &mut || apply(1600),
        Some(("400 buckets", &mut || apply(400))),
    );
}

/// `redact` of buckets inside each other.
pub fn redacting(place: &Place, runner: &mut Runner<'_>) {
    let database = place.shm("deep.db");
    let copy = place.shm("redacted.db");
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
            fs::remove_file(file).unwrap();
        }
        sample
    };
    runner.row(
        "boltfs redact of 6,000 nested buckets",
        &mut || redact(6000),
        Some(("1,500 buckets", &mut || redact(1500))),
    );
}
