//! Commands on a large etcd data directory, next to etcd's own start and to etcdutl.

use super::data::Place;
use super::etcd_server::{Server, tool};
use super::measure::{Sample, time, time_and_watch};
use super::micro::snapshot;
use super::mount::{BOLTFS, Mount, run};
use super::runner::{Metric, Runner};
use boltfs::etcd::mvcc::index::Index;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The size of an object's text. With its metadata and page overhead, a record takes 4 KiB.
const VALUE: u32 = 3000;
const RECORDS_PER_MIB: u32 = 256;
/// The writes in the WAL for each MiB of the database: 4.5 segments of 64 MB at 4 GiB.
const WRITES_PER_MIB: u32 = 21;
const DATABASE: &str = "member/snap/db";

fn records(place: &Place) -> u32 {
    place.etcd_mib * RECORDS_PER_MIB
}

fn keys(place: &Place) -> u32 {
    records(place) / 10 * 7
}

fn row_name(place: &Place, command: &str) -> String {
    format!("etcd data directory of {} MiB: {command}", place.etcd_mib)
}

fn remove(path: &Path) {
    let _ = fs::remove_dir_all(path).or_else(|_| fs::remove_file(path));
}

/// Returns the data directory of a stopped etcd, which is kept for the next run.
fn data_directory(place: &Place) -> PathBuf {
    let path = place.disk(&format!("datadir-{}", place.etcd_mib));
    if path.exists() {
        return path;
    }
    let database = place.etcd(keys(place), records(place), VALUE);
    let new = path.with_extension("new");
    eprintln!("making {}", path.display());
    remove(&new);
    run(&mut etcdutl_restore(&database, &new));
    let server = Server::start(&new, &["--unsafe-no-fsync"]);
    let source = snapshot(&database);
    let index = Index::latest(&source).unwrap();
    let objects = index.iter(&source).take((place.etcd_mib * WRITES_PER_MIB) as usize);
    server.put_all(&Vec::from_iter(objects.map(|kv| (kv.key, kv.value))));
    server.stop();
    fs::remove_file(database).unwrap();
    run(Command::new("sync").arg("-f").arg(&new));
    fs::rename(&new, &path).unwrap();
    let files = fs::read_dir(path.join("member/wal")).unwrap().flatten();
    let segments = files.filter(|file| file.path().extension().is_some_and(|end| end == "wal"));
    let size = fs::metadata(path.join(DATABASE)).unwrap().len();
    eprintln!("database file: {} MiB, WAL segments: {}", size >> 20, segments.count());
    path
}

fn etcdutl_restore(database: &Path, to: &Path) -> Command {
    let mut command = Command::new(tool("etcdutl"));
    command.args(["snapshot", "restore", "--skip-hash-check", "--data-dir"]);
    command.args([to, database]);
    command
}

/// Times a command that must succeed, and removes the `output` that it creates.
fn time_creating(output: &Path, command: &mut Command) -> Sample {
    remove(output);
    let sample = time(None, || drop(run(command)));
    remove(output);
    sample
}

/// `check DIR`, and etcd from its start to its first answer.
pub fn checking(place: &Place, runner: &mut Runner<'_>) {
    let name = row_name(place, "check");
    if !runner.wants(&[&name]) {
        return;
    }
    let directory = data_directory(place);
    runner.row(
        &name,
        &mut || time(None, || drop(run(Command::new(BOLTFS).arg("check").arg(&directory)))),
        Some(("etcd's start", &mut || {
            let mut server = None;
            let sample = time(None, || server = Some(Server::start(&directory, &[])));
            // The CPU time of a child is counted when it has ended.
            let cpu = time(None, || server.expect("etcd has started").stop()).cpu;
            Sample { cpu, ..sample }
        })),
    );
}

/// A read-only mount, and its first `status`, which rebuilds the history from the WAL.
pub fn mounting(place: &Place, runner: &mut Runner<'_>) {
    let mount = row_name(place, "read-only mount");
    let status = row_name(place, "first status of that mount");
    if !runner.wants(&[&mount, &status]) {
        return;
    }
    let directory = data_directory(place);
    let mut mounts = Vec::new();
    let mut statuses = Vec::new();
    for _ in 0..runner.rounds {
        let mut mounted = None;
        mounts.push(time(None, || mounted = Some(Mount::new(&directory, &["-r"]))));
        let mounted = mounted.unwrap();
        statuses.push(time(Some(mounted.pid), || {
            run(Command::new(BOLTFS).arg("status").arg(mounted.path()));
        }));
    }
    runner.add(&mount, Metric::Time, &mounts, None);
    runner.add(&status, Metric::Time, &statuses, None);
}

/// `put DIR` of one key, which diagnoses the directory and writes a new `member`.
pub fn editing(place: &Place, runner: &mut Runner<'_>) {
    let name = row_name(place, "put of one key");
    if !runner.wants(&[&name]) {
        return;
    }
    let directory = data_directory(place);
    let copy = place.disk("edited");
    let copy_and_sync = || {
        run(Command::new("cp").arg("-a").args([&directory, &copy]));
        run(Command::new("sync").arg("-f").arg(&copy));
    };
    let time_on_copy = |timed: &dyn Fn() -> Sample| {
        remove(&copy);
        let sample = timed();
        remove(&copy);
        sample
    };
    let put = || {
        copy_and_sync();
        let key = [".etcd/bench-key", "/dev/null"];
        time(None, || drop(run(Command::new(BOLTFS).arg("put").arg(&copy).args(key))))
    };
    runner.row(
        &name,
        &mut || time_on_copy(&put),
        Some(("cp and sync", &mut || time_on_copy(&|| time(None, copy_and_sync)))),
    );
}

/// `repair DIR` in its slowest case: a leaf and both meta pages are lost, so the records of all
/// pages are joined with the WAL.
pub fn repairing(place: &Place, runner: &mut Runner<'_>) {
    let name = row_name(place, "repair from all pages");
    let memory = format!("{name}: anonymous memory");
    if !runner.wants(&[&name, &memory]) {
        return;
    }
    let directory = data_directory(place);
    let damaged = place.disk("damaged");
    let output = place.disk("repaired");
    remove(&damaged);
    run(Command::new("cp").arg("-a").args([&directory, &damaged]));
    // The writes of the WAL have appended one page each.
    let end = snapshot(&directory.join(DATABASE)).meta().hwm;
    let recent = end - u64::from(place.etcd_mib * WRITES_PER_MIB / 2);
    let database = File::options().write(true).open(damaged.join(DATABASE));
    let database = database.unwrap();
    for page in [0, recent] {
        let zeroed = database.write_all_at(&[0; 8192], page * 4096);
        zeroed.and(database.sync_all()).unwrap();
    }
    let mut ours = Vec::new();
    let mut theirs = Vec::new();
    eprint!("{name} ");
    for _ in 0..runner.rounds {
        ours.push(repair(place, &damaged, &output));
        let mut restore = etcdutl_restore(&directory.join(DATABASE), &output);
        theirs.push(time_creating(&output, &mut restore));
        eprint!(".");
    }
    eprintln!();
    remove(&damaged);
    let baseline = Some(("etcdutl snapshot restore", &theirs[..]));
    runner.add(&name, Metric::Time, &ours, baseline);
    runner.add(&memory, Metric::Memory, &ours, None);
}

/// Measures one repair, and verifies that the result has every key.
fn repair(place: &Place, damaged: &Path, output: &Path) -> Sample {
    remove(output);
    let mut command = Command::new(BOLTFS);
    command.args(["repair", "--json"]).arg(damaged).arg("--output").arg(output);
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let child = child.expect("boltfs runs");
    let mut result = None;
    let sample = time_and_watch(child.id(), || result = child.wait_with_output().ok());
    // The exit status is 1 if the result is not provably exact.
    let result = result.unwrap();
    let report: serde_json::Value = serde_json::from_slice(&result.stdout).unwrap();
    assert_eq!(report["plan"]["source"], "pages", "{result:?}");
    let repaired = Index::latest(&snapshot(&output.join(DATABASE)));
    assert_eq!(repaired.unwrap().len(), keys(place) as usize);
    remove(output);
    sample
}

/// `etcd restore`, `compact` and `etcd status` of the database, and the same jobs of etcdutl.
pub fn maintaining(place: &Place, runner: &mut Runner<'_>) {
    let [restore, compact, status] =
        ["etcd restore", "compact", "etcd status"].map(|command| row_name(place, command));
    if !runner.wants(&[&restore, &compact, &status]) {
        return;
    }
    // etcdutl reads no WAL, so both programs get the database file alone.
    let alone = place.disk("alone");
    let output = place.disk("output");
    let database = alone.join("snapshot.db");
    fs::create_dir_all(&alone).unwrap();
    place.copy(&data_directory(place).join(DATABASE), &database);
    let boltfs = |words: &[&str], paths: &[&PathBuf]| {
        time_creating(&output, Command::new(BOLTFS).args(words).args(paths))
    };
    runner.row(
        &restore,
        &mut || boltfs(&["etcd", "restore"], &[&database, &output]),
        Some(("etcdutl snapshot restore", &mut || {
            time_creating(&output, &mut etcdutl_restore(&database, &output))
        })),
    );
    runner.row(
        &compact,
        &mut || boltfs(&["compact"], &[&database, &output]),
        Some(("etcdutl defrag", &mut || {
            fs::create_dir_all(output.join("member/snap")).unwrap();
            place.copy(&database, &output.join(DATABASE));
            let mut defrag = Command::new(tool("etcdutl"));
            defrag.args(["defrag", "--data-dir"]).arg(&output);
            let sample = time(None, || drop(run(&mut defrag)));
            remove(&output);
            sample
        })),
    );
    runner.row(
        &status,
        &mut || boltfs(&["etcd", "status"], &[&database]),
        Some(("etcdutl snapshot status", &mut || {
            let mut status = Command::new(tool("etcdutl"));
            status.args(["snapshot", "status"]).arg(&database);
            time(None, || drop(run(&mut status)))
        })),
    );
    remove(&alone);
}
