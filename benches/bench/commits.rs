//! Commits and checks, beside those of the real bbolt.

use super::data::{Freelist, Place, changed_value};
use super::measure::{Sample, sh, time, time_and_watch};
use super::mount::{BOLTFS, Mount, run};
use super::runner::{Metric, Runner, text, thousand};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Measures one transaction of the real bbolt.
pub fn update(place: &Place, database: &Path, spec: &serde_json::Value) -> Sample {
    sample(&place.oracle("bench-update", database, Some(spec.clone())))
}

/// Parses the time and memory that the oracle has measured around its bbolt transaction.
fn sample(answer: &[u8]) -> Sample {
    let answer: serde_json::Value = serde_json::from_slice(answer).unwrap();
    let number = |name: &str| answer[name].as_u64().unwrap();
    Sample {
        wall: number("update_ns") as f64 / 1e9,
        cpu: f64::NAN,
        memory: number("peak_anon_kb") * 1024,
        read: 0,
    }
}

/// Measures `boltfs umount` after a `change` among JSON values in a mount with these `options`, and
/// bbolt's transaction for `spec`. Adds one row for the time and one for the memory.
fn commit_row(
    place: &Place,
    runner: &mut Runner<'_>,
    name: &str,
    spec: &serde_json::Value,
    options: &[&str],
    change: &dyn Fn(&Mount),
) {
    let memory = format!("{name}: peak anonymous memory");
    if !runner.wants(&[name, &memory]) {
        return;
    }
    let database = place.database("json", place.many, 450);
    let mine = place.disk("ours.copy");
    let theirs = place.disk("theirs.copy");
    let mut our_samples = Vec::new();
    let mut their_samples = Vec::new();
    eprint!("{name} ");
    for round in 0..runner.rounds {
        let mut ours = || {
            place.copy(&database, &mine);
            let mount = Mount::new(&mine, options);
            change(&mount);
            our_samples.push(time_and_watch(mount.pid, || mount.unmount()));
            drop(mount);
            let _ = fs::remove_file(&mine);
        };
        let mut bbolt = || {
            place.copy(&database, &theirs);
            their_samples.push(update(place, &theirs, spec));
            let _ = fs::remove_file(&theirs);
        };
        if round % 2 == 0 {
            ours();
            bbolt();
        } else {
            bbolt();
            ours();
        }
        eprint!(".");
    }
    eprintln!();
    let baseline = Some(("bbolt", &their_samples[..]));
    runner.add(name, Metric::Time, &our_samples, baseline);
    runner.add(&memory, Metric::Memory, &our_samples, baseline);
}

pub fn committing(place: &Place, runner: &mut Runner<'_>) {
    let keys = thousand(place.keys);
    let many = thousand(place.many);
    let change = format!("umount with {keys} scattered JSON edits in {many} keys");
    let stride = 7919; // a prime: the keys come in no order
    commit_row(
        place,
        runner,
        &change,
        &serde_json::json!({
            "change": place.keys, "of": place.many, "stride": stride, "value": 450
        }),
        &[],
        &|mount| {
            for n in 0..place.keys {
                let key = u64::from(n) * stride % u64::from(place.many);
                let path = mount.bucket().join(format!("key-{key:08}"));
                // A tool such as `sed` keeps the indentation that the mount shows.
                let value: serde_json::Value =
                    serde_json::from_slice(&changed_value(n, 450)).unwrap();
                fs::write(path, format!("{value:#}\n")).unwrap();
            }
        },
    );
    let empty = format!("umount that deletes all of {many} keys");
    commit_row(
        place,
        runner,
        &empty,
        &serde_json::json!({"empty": true, "of": place.many}),
        &[],
        &|mount| {
            // The names would not fit on a command line.
            sh(&format!("find {} -mindepth 1 -delete", text(&mount.bucket())));
        },
    );
    let drop = format!("umount that deletes a bucket of {many} keys");
    // Deleting the only bucket is an unsafe edit.
    commit_row(
        place,
        runner,
        &drop,
        &serde_json::json!({"drop": true}),
        &["--no-strict"],
        &|mount| {
            sh(&format!("rm -r {}", text(&mount.bucket())));
        },
    );
}

/// One `put`, which checks the whole file before it writes. bbolt commits with and without its check.
pub fn putting(place: &Place, runner: &mut Runner<'_>) {
    let name = format!("boltfs put of one of {} keys", thousand(place.many));
    let with_check = format!("{name}, beside a check");
    if !runner.wants(&[&name, &with_check]) {
        return;
    }
    let (copy, value) = (place.disk("ours.copy"), place.shm("value"));
    place.copy(&place.large(), &copy);
    let spec = serde_json::json!({"change": 1, "of": place.many, "stride": 1, "value": 450});
    let mut round = 0;
    let mut put = || {
        round += 1;
        fs::write(&value, changed_value(round, 450)).unwrap();
        let key = Path::new("bucket-000000/key-00000500");
        time(None, || drop(run(Command::new(BOLTFS).arg("put").args([&copy, key, &value]))))
    };
    let mut commit = || {
        time(None, || {
            update(place, &copy, &spec);
        })
    };
    runner.row(&name, &mut put, Some(("bbolt", &mut commit)));
    let mut check_and_commit = || {
        time(None, || {
            place.oracle("bench-check", &copy, None);
            update(place, &copy, &spec);
        })
    };
    runner.row(&with_check, &mut put, Some(("bbolt checks and commits", &mut check_and_commit)));
    fs::remove_file(&copy).unwrap();
}

pub fn sparse(place: &Place, runner: &mut Runner<'_>) {
    for (freelist, what) in
        [(Freelist::Missing, "no freelist stored"), (Freelist::Stored, "freelist stored")]
    {
        let name =
            format!("commit of one change in a database of {} GiB, {what}", place.sparse >> 30);
        if !runner.wants(&[&name]) {
            continue;
        }
        let database = place.sparse(freelist);
        let copy = place.disk("ours.copy");
        runner.row(
            &name,
            &mut || {
                run(Command::new("cp").arg("--sparse=always").args([&database, &copy]));
                run(Command::new("sync").arg(&copy));
                let mount = Mount::new(&copy, &[]);
                fs::write(mount.bucket().join("key-00000500"), "changed").unwrap();
                let sample = time(Some(mount.pid), || mount.commit());
                drop(mount);
                let _ = fs::remove_file(&copy);
                sample
            },
            None,
        );
    }
}

pub fn checking(place: &Place, runner: &mut Runner<'_>) {
    let name = format!("check of {} keys", thousand(place.many));
    if !runner.wants(&[&name]) {
        return;
    }
    let database = place.large();
    runner.row(
        &name,
        &mut || {
            time(None, || {
                run(Command::new(BOLTFS).arg("check").arg(&database));
            })
        },
        Some(("bbolt", &mut || {
            time(None, || {
                place.oracle("bench-check", &database, None);
            })
        })),
    );
}

/// `compact` and `salvage`, which copy all content to a new file.
pub fn copying(place: &Place, runner: &mut Runner<'_>) {
    let keys = thousand(place.many);
    let compact = format!("compact of {keys} keys");
    let salvage = format!("salvage of {keys} keys");
    if !runner.wants(&[&compact, &salvage]) {
        return;
    }
    let database = place.large();
    let copy = place.disk("ours.copy");
    let ours = |command: &str| {
        let sample = time(None, || {
            run(Command::new(BOLTFS).arg(command).args([&database, &copy]));
        });
        fs::remove_file(&copy).unwrap();
        sample
    };
    runner.row(
        &compact,
        &mut || ours("compact"),
        Some(("bbolt", &mut || {
            let sample = sample(&place.oracle_with("compact", &[&database, &copy]));
            fs::remove_file(&copy).unwrap();
            sample
        })),
    );
    runner.row(
        &salvage,
        &mut || ours("salvage"),
        Some(("cp and sync", &mut || {
            let sample = time(None, || {
                run(Command::new("cp").arg("--reflink=never").args([&database, &copy]));
                run(Command::new("sync").arg(&copy));
            });
            fs::remove_file(&copy).unwrap();
            sample
        })),
    );
}
