//! Several concurrent mounts are repeatedly edited, stopped, resumed and ended in every possible
//! way. bbolt must then read every edit that was acknowledged and not discarded.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::common::Oracle;
use crate::common::case::{Case, signal};
use crate::common::mount::BOLTFS;
use crate::common::process::{is_root, run};
use crate::common::rng::{Rng, seeded};
use crate::common::tier::scaled;
use crate::common::tree::Node;

/// The total number of rounds in the full tier.
const ROUNDS: usize = 300;

/// The number of concurrent mounts.
const MOUNTS: usize = 3;

/// The number of keys. With few keys, edits often affect the same one.
const KEYS: usize = 12;

/// The keys and values of the bucket.
type Content = BTreeMap<String, Vec<u8>>;

/// A way to end a mount.
#[derive(Clone, Copy, Debug)]
enum End {
    /// `boltfs umount`.
    Umount,
    /// `boltfs umount --discard`.
    Discard,
    /// umount(8), which bypasses boltfs and needs root.
    Plain,
    /// `fusermount3 -u`.
    Fusermount,
    /// SIGTERM to the daemon.
    Terminate,
    /// SIGTERM while a file is open, which is written to later, and then `--recover`.
    TerminateBusy,
    /// A lazy unmount while a file is open, which is written to and closed later.
    Lazy,
    /// SIGKILL to the daemon, and then `--recover`.
    Kill,
    /// `fusermount3 -u` while the daemon is stopped. Before it resumes, another database is mounted
    /// with the same device number, and unmounted.
    DeviceReused,
}

const ENDS: [End; 9] = [
    End::Umount,
    End::Discard,
    End::Plain,
    End::Fusermount,
    End::Terminate,
    End::TerminateBusy,
    End::Lazy,
    End::Kill,
    End::DeviceReused,
];

/// One database, and the model of its content.
struct Worker {
    case: Case,
    rng: Rng,
    /// The committed content.
    stored: Content,
    /// The content that the mount must show.
    staged: Content,
    /// The steps of this round, for the message of a failure.
    steps: Vec<String>,
    /// A counter that makes each written value unique.
    values: u64,
}

// Proves T30.
#[test]
fn acknowledged_edits_survive_every_end_of_a_mount() {
    // One seed determines all mounts, so that BOLTFS_SEED repeats the whole run.
    seeded(0xf3c1_c2e4_e8fd, 1, |seed, _| {
        thread::scope(|scope| {
            for worker in 0..MOUNTS {
                let rng = Rng::new(seed.wrapping_add(worker as u64 * 7919));
                let work = move || {
                    let mut worker = Worker::new(rng);
                    for _ in 0..scaled(ROUNDS / MOUNTS) {
                        worker.run_round();
                    }
                };
                let name = format!("worker {worker}");
                thread::Builder::new().name(name).spawn_scoped(scope, work).unwrap();
            }
        });
    });
}

impl Worker {
    fn new(rng: Rng) -> Worker {
        let stored = Content::from([("k".to_owned(), b"value".to_vec())]);
        Worker {
            case: Case::new().with_undo_records(),
            rng,
            staged: stored.clone(),
            stored,
            steps: Vec::new(),
            values: 0,
        }
    }

    /// Mounts, edits, ends the mount, and verifies the database with bbolt.
    fn run_round(&mut self) {
        self.steps.clear();
        self.mount(&[]);
        self.edit();
        let mut end = *self.rng.pick(&ENDS);
        if matches!(end, End::Plain) && !is_root() {
            end = End::Fusermount;
        }
        self.note(format!("{end:?}"));
        let stopper = self.rng.one_in(2).then(|| self.stop_and_continue());
        self.end(end);
        if let Some(stopper) = stopper {
            stopper.join().unwrap();
        }
        self.case.await_end();
        self.verify();
    }

    fn daemon(&self) -> Pid {
        Pid::from_raw(self.case.daemon()).expect("a process ID is not 0")
    }

    fn note(&mut self, what: impl Into<String>) {
        self.steps.push(what.into());
    }

    fn mount(&mut self, options: &[&str]) {
        let words = [options, &["db", "mnt"]].concat();
        let output = self.case.boltfs(&words);
        assert!(output.is_success(), "{output}\n{}", self.history());
        assert!(self.case.mount_entry().is_some(), "{output}\n{}", self.history());
        assert_eq!(self.mounted_content(), self.staged, "{}", self.history());
    }

    /// Reads the content of the bucket through the mount.
    fn mounted_content(&self) -> Content {
        let entries = fs::read_dir(self.case.join("mnt/b")).unwrap();
        entries
            .map(|entry| {
                let entry = entry.unwrap();
                let name = entry.file_name().into_string().unwrap();
                (name, fs::read(entry.path()).unwrap())
            })
            .map(|(name, shown)| (name, without_newline(shown)))
            .collect()
    }

    fn path(&self, key: &str) -> PathBuf {
        self.case.join("mnt/b").join(key)
    }

    fn unique_value(&mut self) -> Vec<u8> {
        self.values += 1;
        let mut value = format!("value {} ", self.values).into_bytes();
        // Some values are too long to be kept in memory.
        let more = match self.rng.below(8) {
            0 => self.rng.range(4096, 300_000),
            _ => self.rng.below(100),
        };
        value.resize(value.len() + more, b'x');
        value
    }

    /// Makes some random edits, one after the other.
    fn edit(&mut self) {
        for _ in 0..self.rng.range(1, 12) {
            let key = format!("key{}", self.rng.below(KEYS));
            match self.rng.below(10) {
                0 | 1 if self.staged.contains_key(&key) => {
                    fs::remove_file(self.path(&key)).unwrap();
                    self.staged.remove(&key);
                    self.note(format!("rm {key}"));
                }
                2 => {
                    let to = format!("key{}", self.rng.below(KEYS));
                    if let Some(value) = self.staged.get(&key).cloned()
                        && to != key
                    {
                        fs::rename(self.path(&key), self.path(&to)).unwrap();
                        self.staged.remove(&key);
                        self.staged.insert(to.clone(), value);
                        self.note(format!("mv {key} {to}"));
                    }
                }
                3 if self.rng.one_in(3) => {
                    self.send_control("commit");
                    self.stored = self.staged.clone();
                }
                4 if self.rng.one_in(4) => {
                    self.send_control("discard");
                    self.staged = self.stored.clone();
                }
                _ => {
                    let value = self.unique_value();
                    self.note(format!("write {key}: {} bytes", value.len()));
                    fs::write(self.path(&key), &value).unwrap();
                    self.staged.insert(key, value);
                }
            }
        }
    }

    fn send_control(&mut self, word: &str) {
        self.note(word);
        let written = fs::write(self.case.join("mnt/.boltfs/control"), word);
        assert!(written.is_ok(), "{word}: {written:?}\n{}", self.history());
    }

    /// Starts a thread that stops and resumes the daemon a few times.
    fn stop_and_continue(&mut self) -> thread::JoinHandle<()> {
        let daemon = self.daemon();
        let times = self.rng.range(1, 4);
        let pauses: Vec<u64> = (0..2 * times).map(|_| self.rng.below(40) as u64).collect();
        self.note(format!("stopped {times} times"));
        thread::spawn(move || {
            for pause in pauses.chunks(2) {
                // The daemon may have exited. Its process ID is not reused within such a short
                // time.
                if kill_process(daemon, Signal::STOP).is_err() {
                    return;
                }
                thread::sleep(Duration::from_millis(pause[0]));
                let _ = kill_process(daemon, Signal::CONT);
                thread::sleep(Duration::from_millis(pause[1]));
            }
        })
    }

    fn end(&mut self, end: End) {
        match end {
            End::Umount => {
                self.run_until_success(BOLTFS, &["umount", "mnt"]);
                self.stored = self.staged.clone();
            }
            End::Discard => {
                self.run_until_success(BOLTFS, &["umount", "--discard", "mnt"]);
                self.staged = self.stored.clone();
            }
            End::Plain => {
                self.run_until_success("umount", &["-i", "mnt"]);
                self.stored = self.staged.clone();
            }
            End::Fusermount => {
                self.run_until_success("fusermount3", &["-u", "mnt"]);
                self.stored = self.staged.clone();
            }
            End::Terminate => {
                signal("TERM", &self.case.daemon().to_string());
                self.case.await_unlocked();
                // Until its exec, a child of another thread has the files that this one wrote.
                if self.case.join("db.boltfs-journal").exists() {
                    self.recover();
                }
                self.stored = self.staged.clone();
            }
            End::TerminateBusy => {
                let (key, mut open) = self.create_open_file();
                signal("TERM", &self.case.daemon().to_string());
                self.write_late(&key, &mut open);
                self.case.await_unlocked();
                drop(open);
                assert_eq!(self.content(), self.stored, "cut off\n{}", self.history());
                self.recover();
            }
            End::Lazy => {
                let (key, mut open) = self.create_open_file();
                self.run_until_success("fusermount3", &["-u", "-z", "mnt"]);
                self.write_late(&key, &mut open);
                drop(open);
                self.stored = self.staged.clone();
            }
            End::Kill => self.kill_and_recover(),
            End::DeviceReused => self.reuse_device_number(),
        }
    }

    /// Runs a program that must succeed. Retries while another process keeps the mount busy.
    fn run_until_success(&mut self, program: &str, words: &[&str]) {
        for _ in 0..100 {
            let output = run(self.case.command(program).args(words));
            if output.is_success() {
                return;
            }
            let busy = ["busy", "in use"].iter().any(|word| output.stderr.contains(word));
            assert!(busy, "{output}\n{}", self.history());
            self.note(format!("{program}: busy"));
            thread::sleep(Duration::from_millis(20));
        }
        panic!("{program} {words:?}: busy for ever\n{}", self.history());
    }

    /// Creates a key, and returns it with its open file.
    fn create_open_file(&mut self) -> (String, File) {
        let key = format!("late{}", self.rng.below(3));
        let first = self.unique_value();
        let mut open = File::create(self.path(&key)).unwrap();
        open.write_all(&first).unwrap();
        self.staged.insert(key.clone(), first);
        (key, open)
    }

    /// Writes to an open file of a mount that is ending. Acknowledged bytes must not be lost.
    fn write_late(&mut self, key: &str, open: &mut File) {
        let more = [b" late ", &self.unique_value()[..]].concat();
        let written = open.write(&more);
        self.note(format!("late write: {written:?}"));
        if let Ok(length) = written
            && let Some(value) = self.staged.get_mut(key)
        {
            value.extend_from_slice(&more[..length]);
        }
    }

    fn kill_and_recover(&mut self) {
        let daemon = self.case.daemon().to_string();
        signal("KILL", &daemon);
        self.case.await_unlocked();
        // `umount` removes the dead mount, and exits with 1.
        let output = self.case.boltfs(&["umount", "mnt"]);
        assert_eq!(output.code(), Some(1), "{output}\n{}", self.history());
        assert_eq!(self.content(), self.stored, "killed\n{}", self.history());
        self.recover();
    }

    fn recover(&mut self) {
        // If everything was committed there is no journal, and `--recover` only warns.
        self.mount(&["--recover"]);
        self.run_until_success(BOLTFS, &["umount", "mnt"]);
        self.stored = self.staged.clone();
    }

    /// Unmounts while the daemon is stopped, and mounts and unmounts another database before it
    /// resumes.
    fn reuse_device_number(&mut self) {
        let daemon = self.daemon();
        let _ = kill_process(daemon, Signal::STOP);
        self.run_until_success("fusermount3", &["-u", "mnt"]);
        self.stored = self.staged.clone();
        let next = self.case.join("next.db");
        let mount_point = self.case.join("next");
        fs::create_dir(&mount_point).unwrap();
        self.run_until_success(BOLTFS, &["--create", "next.db", "next"]);
        fs::create_dir(mount_point.join("b")).unwrap();
        let discard = self.rng.one_in(2);
        self.note(format!("device reused, discard: {discard}"));
        // The second unmount must not depend on the stopped daemon. Resuming that daemon after a
        // delay turns a hang into a failed assertion.
        let waker = thread::spawn(move || {
            thread::sleep(Duration::from_millis(300));
            let _ = kill_process(daemon, Signal::CONT);
        });
        if discard {
            self.run_until_success(BOLTFS, &["umount", "next", "--discard"]);
        } else {
            self.run_until_success(BOLTFS, &["umount", "next"]);
        }
        waker.join().unwrap();
        let content = Oracle::shared().dump(&next).unwrap();
        assert_eq!(content.nodes.is_empty(), discard, "{}", self.history());
        fs::remove_file(&next).unwrap();
        fs::remove_dir(&mount_point).unwrap();
    }

    /// Returns the content of the bucket as bbolt reads it.
    fn content(&self) -> Content {
        let content = self.case.content();
        let Some(Node::Bucket(bucket)) = content.nodes.get(&b"b"[..]) else {
            panic!("the bucket is gone\n{}", self.history());
        };
        let value = |(key, node): (&Vec<u8>, &Node)| match node {
            Node::Value(value) => (String::from_utf8_lossy(key).into_owned(), value.clone()),
            Node::Bucket(_) => panic!("nobody has made a bucket\n{}", self.history()),
        };
        bucket.nodes.iter().map(value).collect()
    }

    fn verify(&mut self) {
        let content = self.content();
        let lengths = |content: &Content| -> Vec<(String, usize)> {
            content.iter().map(|(key, value)| (key.clone(), value.len())).collect()
        };
        assert!(
            content == self.stored,
            "bbolt reads {:?}\nnot {:?}\n{}",
            lengths(&content),
            lengths(&self.stored),
            self.history()
        );
        self.staged = self.stored.clone();
    }

    fn history(&self) -> String {
        format!("in {}: {}", self.case.dir().display(), self.steps.join("; "))
    }
}

/// Removes a final newline.
fn without_newline(mut shown: Vec<u8>) -> Vec<u8> {
    if shown.last() == Some(&b'\n') {
        shown.pop();
    }
    shown
}
