//! Benchmarks of common tools in a mount, compared with the same files on tmpfs.

use super::data::{Freelist, Place};
use super::measure::{sh, time, time_and_watch};
use super::mount::{BOLTFS, Mount, run};
use super::runner::{Metric, Runner, text, thousand};
use std::fs;
use std::path::Path;
use std::process::Command;

/// A word that no value has.
pub const NOWHERE: &str = "no-such-text";

pub fn searching(place: &Place, runner: &mut Runner<'_>) {
    let keys = thousand(place.keys);
    let first = format!("grep -r of {keys} keys, cold mount");
    let again = format!("grep -r of {keys} keys, second run");
    let prefetch = format!("grep -r of {keys} keys, cold mount, effect of prefetching");
    if !runner.wants(&[&first, &again, &prefetch]) {
        return;
    }
    let database = place.usual();
    let files = text(&place.files(&database));
    let grep = |dir: &str| sh(&format!("grep -r {NOWHERE} {dir}"));
    let cold = |options: &[&str]| {
        let mount = Mount::new(&database, options);
        time(Some(mount.pid), || grep(&text(&mount.bucket())))
    };
    runner.row(&first, &mut || cold(&[]), Some(("tmpfs", &mut || time(None, || grep(&files)))));
    runner.row(
        &prefetch,
        &mut || cold(&[]),
        Some(("-o noprefetch", &mut || cold(&["-o", "noprefetch"]))),
    );
    let mount = Mount::new(&database, &[]);
    let bucket = text(&mount.bucket());
    grep(&bucket);
    runner.row(
        &again,
        &mut || time(Some(mount.pid), || grep(&bucket)),
        Some(("tmpfs", &mut || time(None, || grep(&files)))),
    );
}

pub fn ripgrep(place: &Place, runner: &mut Runner<'_>) {
    for command in ["rg", "rg -j1"] {
        let name = format!("{command} of {} keys, cold mount", thousand(place.keys));
        if !runner.wants(&[&name]) {
            continue;
        }
        let database = place.usual();
        let files = text(&place.files(&database));
        // With --binary, rg searches to the end of a value that has a NUL byte, as grep does.
        let rg = |dir: &str| sh(&format!("{command} --no-config --binary {NOWHERE} {dir}"));
        runner.row(
            &name,
            &mut || {
                let mount = Mount::new(&database, &[]);
                time(Some(mount.pid), || rg(&text(&mount.bucket())))
            },
            Some(("tmpfs", &mut || time(None, || rg(&files)))),
        );
    }
}

pub fn listing(place: &Place, runner: &mut Runner<'_>) {
    let name = format!("ls -U of {} keys", thousand(place.keys));
    if runner.wants(&[&name]) {
        let database = place.usual();
        let files = text(&place.files(&database));
        runner.row(
            &name,
            &mut || {
                let mount = Mount::new(&database, &[]);
                time(Some(mount.pid), || {
                    sh(&format!("ls -U {}", text(&mount.bucket())));
                })
            },
            Some(("tmpfs", &mut || time(None, || sh(&format!("ls -U {files}"))))),
        );
    }
}

pub fn looking(place: &Place, runner: &mut Runner<'_>) {
    let many = thousand(place.many);
    let rows = [
        (format!("ls -lU of {many} keys"), "ls -lU DIR"),
        (format!("find -size of {many} keys"), "find DIR -size +100k"),
        (format!("cat of one of {many} keys, cold mount"), "cat DIR/key-00054321"),
    ];
    let names: Vec<&str> = rows.iter().map(|(name, ..)| name.as_str()).collect();
    if !runner.wants(&names) {
        return;
    }
    let database = place.large();
    let files = text(&place.files(&database));
    for (name, line) in &rows {
        runner.row(
            name,
            &mut || {
                let mount = Mount::new(&database, &[]);
                let line = line.replace("DIR", &text(&mount.bucket()));
                time(Some(mount.pid), || sh(&line))
            },
            Some(("tmpfs", &mut || time(None, || sh(&line.replace("DIR", &files))))),
        );
    }
}

pub fn removing(place: &Place, runner: &mut Runner<'_>) {
    let name = format!("rm -r of {} keys", thousand(place.keys));
    if !runner.wants(&[&name]) {
        return;
    }
    let database = place.usual();
    let files = place.files(&database);
    let copy = place.shm("copy");
    runner.row(
        &name,
        &mut || {
            let mount = Mount::new(&database, &[]);
            time(Some(mount.pid), || {
                sh(&format!("rm -r {}", text(&mount.bucket())));
            })
        },
        Some(("tmpfs", &mut || {
            run(Command::new("cp").arg("-r").arg(&files).arg(&copy));
            time(None, || sh(&format!("rm -r {}", text(&copy))))
        })),
    );
}

pub fn copying(place: &Place, runner: &mut Runner<'_>) {
    let name = format!("cp -r of {} files into a new bucket", thousand(place.keys));
    if !runner.wants(&[&name]) {
        return;
    }
    let database = place.usual();
    let files = place.files(&database);
    let copy = place.shm("copy");
    let cp = |to: &Path| sh(&format!("cp -r {} {}", text(&files), text(to)));
    runner.row(
        &name,
        &mut || {
            let mount = Mount::new(&database, &[]);
            time(Some(mount.pid), || cp(&mount.path().join("new")))
        },
        Some(("tmpfs", &mut || {
            let sample = time(None, || cp(&copy));
            fs::remove_dir_all(&copy).unwrap();
            sample
        })),
    );
}

pub fn replacing(place: &Place, runner: &mut Runner<'_>) {
    let keys = place.keys / 10;
    let name = format!("sed -i over {} keys", thousand(keys));
    if !runner.wants(&[&name]) {
        return;
    }
    let database = place.database("json", keys, 200);
    let files = place.files(&database);
    let copy = place.shm("copy");
    let sed = |dir: &Path| sh(&format!("cd {} && sed -i s/item/part/ * || exit 2", text(dir)));
    runner.row(
        &name,
        &mut || {
            let mount = Mount::new(&database, &[]);
            time(Some(mount.pid), || sed(&mount.bucket()))
        },
        Some(("tmpfs", &mut || {
            run(Command::new("cp").arg("-r").arg(&files).arg(&copy));
            let sample = time(None, || sed(&copy));
            fs::remove_dir_all(&copy).unwrap();
            sample
        })),
    );
}

pub fn keeping(place: &Place, runner: &mut Runner<'_>) {
    let keys = thousand(place.keys);
    let tar = format!("tar c of {keys} keys, cold mount");
    let rsync = format!("rsync -a of {keys} files, second run");
    if !runner.wants(&[&tar, &rsync]) {
        return;
    }
    let database = place.usual();
    let files = place.files(&database);
    let pack = |dir: &Path| {
        let up = dir.parent();
        let name = dir.file_name();
        let (up, name) = up.zip(name).unwrap();
        sh(&format!("tar c -C {} {}", text(up), name.display()));
    };
    runner.row(
        &tar,
        &mut || {
            let mount = Mount::new(&database, &[]);
            time(Some(mount.pid), || pack(&mount.bucket()))
        },
        Some(("tmpfs", &mut || time(None, || pack(&files)))),
    );
    if !runner.wants(&[&rsync]) {
        return;
    }
    let sync = |to: &Path| sh(&format!("rsync -a {}/ {}", text(&files), text(to)));
    let mount = Mount::new(&database, &[]);
    let copy = place.shm("copy");
    let target = mount.bucket();
    sync(&target);
    sync(&copy);
    runner.row(
        &rsync,
        &mut || time(Some(mount.pid), || sync(&target)),
        Some(("tmpfs", &mut || time(None, || sync(&copy)))),
    );
    fs::remove_dir_all(&copy).unwrap();
}

pub fn large_value(place: &Place, runner: &mut Runner<'_>) {
    let size = format!("a value of {} MiB", place.large >> 20);
    let read = format!("reading {size}");
    let write = format!("writing {size}");
    if !runner.wants(&[&read, &write]) {
        return;
    }
    let blob = place.blob(place.large);
    let usual = place.usual();
    let copy = place.shm("copy");
    let dd = |from: &Path, to: &Path| {
        sh(&format!("dd bs=1M status=none if={} of={}", text(from), text(to)));
    };
    runner.row(
        &write,
        &mut || {
            let mount = Mount::new(&usual, &[]);
            time(Some(mount.pid), || dd(&blob, &mount.bucket().join("large")))
        },
        Some(("tmpfs", &mut || {
            let sample = time(None, || dd(&blob, &copy));
            fs::remove_file(&copy).unwrap();
            sample
        })),
    );
    let database = place.disk(&format!("large-value-{}.db", place.large));
    if !database.exists() {
        let new = place.disk("large-value.new");
        place.copy(&place.database("random", 1000, 200), &new);
        let mount = Mount::new(&new, &[]);
        dd(&blob, &mount.bucket().join("large"));
        mount.commit();
        drop(mount);
        fs::rename(&new, &database).unwrap();
    }
    runner.row(
        &read,
        &mut || {
            let mount = Mount::new(&database, &[]);
            let file = mount.bucket().join("large");
            time(Some(mount.pid), || dd(&file, Path::new("/dev/null")))
        },
        Some(("tmpfs", &mut || time(None, || dd(&blob, Path::new("/dev/null"))))),
    );
}

pub fn json(place: &Place, runner: &mut Runner<'_>) {
    let name = format!("grep -r of {} JSON values, cost of indenting", thousand(place.keys));
    if !runner.wants(&[&name]) {
        return;
    }
    let database = place.database("json", place.keys, 200);
    let grep = |options: &[&str]| {
        let mount = Mount::new(&database, options);
        let line = format!("grep -r {NOWHERE} {}", text(&mount.bucket()));
        time(Some(mount.pid), || sh(&line))
    };
    runner.row(&name, &mut || grep(&[]), Some(("--raw", &mut || grep(&["--raw"]))));
}

pub fn gob(place: &Place, runner: &mut Runner<'_>) {
    let name = format!("grep -r of {} gob records, --values all", thousand(place.keys));
    if !runner.wants(&[&name]) {
        return;
    }
    let grep = |kind: &str, options: &[&str]| {
        let mount = Mount::new(&place.database(kind, place.keys, 100), options);
        let line = format!("grep -r {NOWHERE} {}", text(&mount.bucket()));
        time(Some(mount.pid), || sh(&line))
    };
    runner.row(
        &name,
        &mut || grep("gob-jobs", &["--values", "all"]),
        Some(("stored as JSON", &mut || grep("json-jobs", &[]))),
    );
}

pub fn mounting(place: &Place, runner: &mut Runner<'_>) {
    let many = format!("mounting {} keys, until usable", thousand(place.many));
    let sparse = format!("mounting a sparse file of {} GiB", place.sparse >> 30);
    let rows = [
        (&many, (|p: &Place| p.large()) as fn(&Place) -> _),
        (&sparse, |p| p.sparse(Freelist::Stored)),
    ];
    for (name, database) in rows {
        if !runner.wants(&[name]) {
            continue;
        }
        let database = database(place);
        runner.row(
            name,
            &mut || {
                let point = Mount::point(&database);
                let mut mount = None;
                let sample = time(None, || {
                    let live = Mount::only(&database, point);
                    let key = live.bucket().join("key-00000500");
                    fs::metadata(key).unwrap();
                    mount = Some(live);
                });
                drop(mount);
                sample
            },
            Some(("its own start", &mut || {
                time(None, || {
                    run(Command::new(BOLTFS).arg("--version"));
                })
            })),
        );
    }
}

pub fn memory(place: &Place, runner: &mut Runner<'_>) {
    let name = format!("anonymous memory after ls -l and grep -r of {} keys", thousand(place.many));
    if !runner.wants(&[&name]) {
        return;
    }
    let database = place.large();
    let sample = {
        let mount = Mount::new(&database, &[]);
        let bucket = text(&mount.bucket());
        time_and_watch(mount.pid, || {
            sh(&format!("ls -U {bucket}"));
            sh(&format!("ls -lU {bucket}"));
            sh(&format!("grep -r {NOWHERE} {bucket}"));
        })
    };
    runner.add(&name, Metric::Memory, &[sample], None);
}
