//! Stress tests of a real mount: many operations, processes and keys, and one large value. The
//! daemon's memory may grow with the staged edits, but not with what was only read. The names of
//! the tests give the sizes of the full tier.

use std::fs::{self, File, OpenOptions};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::common::environment::new_command;
use crate::common::process::{WAIT_LIMIT, run, wait_until};
use crate::common::rng::seeded;
use crate::common::tier::scaled;
use crate::common::{Bulk, Mount, Node, Options, Oracle, Rng, TempDir, Tree};

/// Anonymous memory of the process that serves `mount`, in MiB.
pub fn daemon_memory(mount: &Mount) -> u64 {
    let pid = mount.processes()[0];
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the daemon runs");
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
    let kib = line.and_then(|line| line.trim().strip_suffix(" kB")).unwrap();
    kib.parse::<u64>().unwrap() / 1024
}

pub fn create_database(dir: &TempDir, content: &Tree) -> std::path::PathBuf {
    let database = dir.join("db");
    Oracle::shared().create(&database, content, Options::default()).unwrap();
    database
}

fn one_bucket(values: &[(&str, &[u8])]) -> Tree {
    let mut bucket = Tree::default();
    for (key, value) in values {
        bucket.nodes.insert(key.as_bytes().to_vec(), Node::Value(value.to_vec()));
    }
    let mut tree = Tree::default();
    tree.nodes.insert(b"b".to_vec(), Node::Bucket(bucket));
    tree
}

/// Makes one random operation on the bytes `range` of a file, and of its `model`.
#[allow(unsafe_code)]
fn run_random_operation(
    rng: &mut Rng,
    path: &Path,
    file: &File,
    model: &mut Vec<u8>,
    range: Range<usize>,
    number: usize,
) {
    let at = range.start;
    let len = range.len();
    match rng.below(16) {
        0..=5 => {
            let mut buffer = vec![0; len];
            let got = file.read_at(&mut buffer, at as u64).unwrap();
            let expected = model.get(at..).unwrap_or_default();
            let expected = &expected[..expected.len().min(len)];
            assert!(buffer[..got] == *expected, "operation {number}: read of {len} at {at}");
        }
        6..=12 => {
            let data = rng.bytes(len);
            file.write_all_at(&data, at as u64).unwrap();
            model.resize(model.len().max(at + len), 0);
            model[at..at + len].copy_from_slice(&data);
        }
        13 => {
            file.set_len(at as u64).unwrap();
            model.resize(at, 0);
        }
        14 if at < model.len() => {
            // SAFETY: nothing else changes the file while the map is there.
            let map = unsafe { memmap2::Mmap::map(file) }.unwrap();
            let end = (at + len).min(model.len());
            assert!(map[at..end] == model[at..end], "operation {number}: map at {at}");
        }
        15 if at < model.len() => {
            // SAFETY: as above.
            let mut map = unsafe { memmap2::MmapMut::map_mut(file) }.unwrap();
            let end = (at + len).min(model.len());
            let data = rng.bytes(end - at);
            map[at..end].copy_from_slice(&data);
            map.flush().unwrap();
            model[at..end].copy_from_slice(&data);
        }
        _ => {
            let len = fs::metadata(path).unwrap().len();
            assert_eq!(len, model.len() as u64, "operation {number}: length");
        }
    }
}

#[test]
fn a_million_random_reads_writes_truncations_and_maps_of_one_value() {
    const MAX_SIZE: usize = 256 << 10;
    let operations = scaled(1_000_000);
    seeded(0x4698_c0e7_a066, 1, |_, rng| {
        let dir = TempDir::new("fsx");
        let database = create_database(&dir, &one_bucket(&[("value", b"")]));
        let mount = Mount::new(&database, &["--raw"]);
        let path = mount.join("b/value");
        let file = OpenOptions::new().read(true).write(true).open(&path).unwrap();
        let mut model: Vec<u8> = Vec::new();
        for number in 0..operations {
            // Most operations are small: large ones would only measure memory bandwidth.
            let max_len = if rng.one_in(500) { MAX_SIZE } else { 4 << 10 };
            let at = rng.below(MAX_SIZE - 1);
            let len = rng.range(1, max_len.min(MAX_SIZE - at));
            run_random_operation(rng, &path, &file, &mut model, at..at + len, number);
        }
        println!("fsx: {operations} operations, {} MiB", daemon_memory(&mount));
        assert!(daemon_memory(&mount) < 64, "a value of 256 KiB was edited");
        drop(file);
        mount.umount();
        let found = Oracle::shared().dump(&database).unwrap();
        one_bucket(&[("value", &model)]).assert_same(&found, "the value in the database");
    });
}

const WORKER: &str = include_str!("load/worker.py");

#[test]
fn sixteen_processes_in_the_same_buckets() {
    seeded(0xf3a3_e249_e1ce, 1, |seed, _| {
        let dir = TempDir::new("processes");
        let mut tree = Tree::default();
        for bucket in 0..4 {
            tree.nodes.insert(format!("b{bucket}").into(), Node::Bucket(Tree::default()));
        }
        let database = create_database(&dir, &tree);
        let mount = Mount::new(&database, &["--raw"]);
        let workers: Vec<_> = (0..16)
            .map(|number| {
                let root = mount.path().to_owned();
                std::thread::spawn(move || {
                    let name = format!("w{number}");
                    let seed = (seed + number).to_string();
                    let mut python = new_command("python3");
                    python.args(["-c", WORKER, &name]).arg(&root).args(["8", &seed]);
                    run(&mut python).expect_success()
                })
            })
            .collect();
        let mut operations = 0;
        for worker in workers {
            let output = worker.join().unwrap();
            operations += output.stderr.trim().parse::<u64>().unwrap();
            for line in output.text().lines() {
                let (path, value) = line.split_once('\t').unwrap();
                let (bucket, key) = path.split_once('/').unwrap();
                let bucket = tree.bucket_mut(&[bucket.into()]).unwrap();
                bucket.nodes.insert(key.into(), Node::Value(format!("{value}\n").into()));
            }
        }
        println!("16 processes: {operations} operations, {} MiB", daemon_memory(&mount));
        mount.umount();
        let found = Oracle::shared().dump(&database).unwrap();
        tree.assert_same(&found, "the files of the workers");
        Oracle::shared().assert_sound(&database);
    });
}

#[test]
fn a_bucket_of_a_million_keys_listed_grepped_and_half_deleted() {
    let keys = scaled(1_000_000) as u64;
    let dir = TempDir::new("million");
    let database = dir.join("db");
    let bulk = Bulk { keys: keys as u32, value: 100, seed: 1, ..Bulk::default() };
    Oracle::shared().create_bulk(&database, &bulk, Options::default()).unwrap();
    let mount = Mount::new(&database, &[]);
    let sh = |line: &str| {
        let mut bash = new_command("bash");
        bash.args(["-c", line]).current_dir(mount.path());
        run(&mut bash).expect_success().text()
    };
    let bucket = sh("ls -d */").trim().trim_end_matches('/').to_owned();
    assert_eq!(sh(&format!("ls -U {bucket} | wc -l")).trim(), keys.to_string());
    let listed = daemon_memory(&mount);
    assert_eq!(sh(&format!("find {bucket} -type f -size +0 | wc -l")).trim(), keys.to_string());
    // No value contains this text, so grep has to read all of them.
    assert_eq!(
        sh(&format!("grep -rc --include='*' no-such-text {bucket} | wc -l")).trim(),
        keys.to_string()
    );
    let read = daemon_memory(&mount);
    sh(&format!("find {bucket} -type f -name '*[02468]' -delete"));
    assert_eq!(sh(&format!("ls -U {bucket} | wc -l")).trim(), (keys / 2).to_string());
    let deleted = daemon_memory(&mount);
    println!(
        "{keys} keys: {listed} MiB after listing, {read} MiB after reading, {deleted} \
         MiB with half of them deleted"
    );
    assert!(read < 24, "reads have used {read} MiB");
    assert!(deleted < read + scaled(128) as u64, "deletions have used {deleted} MiB");
    let report = mount.umount();
    assert!(report.contains(&format!("{} keys deleted", keys / 2)), "{report}");
    Oracle::shared().assert_sound(&database);
    let stats = Oracle::shared().stats(&database).unwrap();
    assert!(stats.to_string().contains(&(keys / 2).to_string()), "{stats}");
}

#[test]
fn one_value_of_a_gibibyte() {
    let size = (scaled(1024) as u64) << 20;
    let dir = TempDir::new("gibibyte");
    let database = create_database(&dir, &one_bucket(&[("small", b"x")]));
    // Each piece encodes its position, so that a misplaced piece is detected.
    let piece = |number: u64| -> Vec<u8> {
        (0..(1 << 20) / 8).flat_map(|word| (number << 32 | word).to_le_bytes()).collect()
    };
    let verify = |path: &Path| {
        let file = File::open(path).unwrap();
        assert_eq!(file.metadata().unwrap().len(), size);
        let mut buffer = vec![0; 1 << 20];
        for number in 0..size >> 20 {
            file.read_exact_at(&mut buffer, number << 20).unwrap();
            assert!(buffer == piece(number), "piece {number}");
        }
    };
    let mount = Mount::new(&database, &[]);
    let file = File::create(mount.join("b/big")).unwrap();
    for number in 0..size >> 20 {
        file.write_all_at(&piece(number), number << 20).unwrap();
    }
    drop(file);
    verify(&mount.join("b/big"));
    let staged = daemon_memory(&mount);
    mount.umount();

    let mount = Mount::new(&database, &["-r"]);
    verify(&mount.join("b/big"));
    assert_eq!(fs::read(mount.join("b/small")).unwrap(), b"x");
    println!(
        "{size} bytes: {staged} MiB while it is staged, {} MiB when it is read",
        daemon_memory(&mount)
    );
    assert!(staged < 64, "staged content has used {staged} MiB");
    assert!(daemon_memory(&mount) < 24);
    mount.umount();
    Oracle::shared().assert_sound(&database);
}

/// Waits until all threads of the daemon sleep, and none has woken up since the previous poll.
fn await_idle(mount: &Mount) {
    let pid = mount.processes()[0];
    let mut previous = Vec::new();
    wait_until("the daemon is idle", WAIT_LIMIT, || {
        // A status counts context switches, so it changes whenever its thread wakes up.
        let statuses: Vec<String> = fs::read_dir(format!("/proc/{pid}/task"))
            .expect("the daemon runs")
            .flatten()
            .filter_map(|thread| fs::read_to_string(thread.path().join("status")).ok())
            // `SigQ` counts the signals of all processes of the user.
            .map(|text| text.lines().filter(|line| !line.starts_with("SigQ:")).collect::<String>())
            .collect();
        let all_sleep = statuses.iter().all(|status| status.contains("(sleeping)"));
        let is_idle = all_sleep && statuses == previous;
        previous = statuses;
        is_idle
    });
}

/// Returns the CPU time that the daemon has used, in ticks of 10 ms.
fn cpu_ticks(mount: &Mount) -> u64 {
    let pid = mount.processes()[0];
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).expect("the daemon runs");
    let (_, fields) = stat.rsplit_once(") ").unwrap();
    let user_and_system = fields.split(' ').skip(11).take(2);
    user_and_system.map(|ticks| ticks.parse::<u64>().unwrap()).sum()
}

#[test]
fn an_idle_daemon_stops_busy_polling() {
    let dir = TempDir::new("idle");
    let database = create_database(&dir, &one_bucket(&[]));
    let mount = Mount::new(&database, &[]);
    // Two threads send requests back to back, some of them slow.
    std::thread::scope(|scope| {
        for side in 0..2 {
            let bucket = mount.path().join("b");
            scope.spawn(move || {
                for n in 0..2_000 {
                    let file = bucket.join(format!("{side}-{n}"));
                    let length = if n % 100 == 0 { 1 << 20 } else { 10 };
                    fs::write(&file, vec![b'x'; length]).unwrap();
                    assert_eq!(fs::read(&file).unwrap().len(), length);
                    if n % 2 == 0 {
                        fs::remove_file(&file).unwrap();
                    }
                }
            });
        }
    });
    let ticks_before = cpu_ticks(&mount);
    await_idle(&mount);
    // The daemon must stay idle. The bound is on CPU time, which a busy machine does not raise.
    std::thread::sleep(std::time::Duration::from_secs(2));
    let ticks = cpu_ticks(&mount) - ticks_before;
    assert!(ticks < 30, "the idle daemon has used {ticks} ticks");
    assert_eq!(fs::read_dir(mount.path().join("b")).unwrap().count(), 2_000);
    mount.umount();
}

/// Many programs write a short header first. The data after it must still be read back from the
/// journal.
#[test]
fn a_file_with_a_short_first_piece_is_not_kept_in_memory() {
    const MIB: usize = 200;
    let dir = TempDir::new("short-first");
    let database = create_database(&dir, &one_bucket(&[]));
    let mount = Mount::new(&database, &[]);
    let path = mount.join("b/k");
    let mut expected = b"a short header\n".to_vec();
    fs::write(&path, &expected).unwrap();
    let file = OpenOptions::new().append(true).open(&path).unwrap();
    for n in 0..MIB {
        let piece = vec![n as u8; 1 << 20];
        std::io::Write::write_all(&mut &file, &piece).unwrap();
        expected.extend(&piece);
    }
    drop(file);
    let kept = daemon_memory(&mount);
    println!("{MIB} MiB behind a short first piece: {kept} MiB");
    assert!(kept < 64, "{kept} MiB are kept in memory");
    assert!(fs::read(&path).unwrap() == expected);
    mount.umount();
}
