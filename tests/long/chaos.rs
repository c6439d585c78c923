//! Mounts that are made, edited, stopped, continued and ended in every way, several at a time, each
//! over and over: what was answered, and not discarded by its own user, is in the database. bbolt
//! judges.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::common::Oracle;
use crate::common::case::{Case, signal};
use crate::common::mount::BOLTFS;
use crate::common::process::{is_root, run};
use crate::common::rng::{Rng, seeded};
use crate::common::tree::Node;

/// Rounds in all.
const ROUNDS: usize = 300;

/// Mounts at a time.
const MOUNTS: usize = 3;

/// Keys that are edited: few, so that edits meet.
const KEYS: usize = 12;

/// What is in the bucket.
type Content = BTreeMap<String, Vec<u8>>;

/// How a mount comes to its end.
#[derive(Clone, Copy, Debug)]
enum End {
    /// `boltfs umount`.
    Umount,
    /// `boltfs umount --discard`.
    Discard,
    /// umount(8), which does not ask the program; only root can.
    Plain,
    /// `fusermount3 -u`.
    Fusermount,
    /// SIGTERM to the process that serves.
    Terminate,
    /// SIGTERM while a file is open, which is written to later.
    TerminateBusy,
    /// Out of the directory tree while a file is open, which is written to and closed later.
    Lazy,
    /// SIGKILL to the process that serves, and `--recover`.
    Kill,
    /// `fusermount3 -u` while the process that serves is stopped. Before it goes on another
    /// database is mounted, which gets the device number of this one, and unmounted.
    Overtaken,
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
    End::Overtaken,
];

/// One database, and what must be in it.
struct Player {
    case: Case,
    rng: Rng,
    /// What is committed.
    stored: Content,
    /// What the mount shows.
    staged: Content,
    /// What happened in this round, for the message of a failure.
    story: Vec<String>,
    /// Each value that is written is another one.
    values: u64,
}

// Proves T30.
#[test]
fn acknowledged_edits_survive_every_end_of_a_mount() {
    // One seed is one chaos of several mounts: BOLTFS_SEED plays it again.
    seeded(1, |seed, _| {
        thread::scope(|scope| {
            for player in 0..MOUNTS {
                let rng = Rng::new(seed.wrapping_add(player as u64 * 7919));
                let play = move || {
                    let mut player = Player::new(rng);
                    for _ in 0..ROUNDS / MOUNTS {
                        player.round();
                    }
                };
                let name = format!("player {player}");
                let started = thread::Builder::new().name(name).spawn_scoped(scope, play);
                started.expect("a thread can be started");
            }
        });
    });
}

impl Player {
    fn new(rng: Rng) -> Player {
        let stored = Content::from([("k".to_owned(), b"value".to_vec())]);
        Player {
            case: Case::new(),
            rng,
            staged: stored.clone(),
            stored,
            story: Vec::new(),
            values: 0,
        }
    }

    /// From a mount to its end, and what bbolt says.
    fn round(&mut self) {
        self.story.clear();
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
            stopper.join().expect("it stops and continues");
        }
        self.case.await_end();
        self.judge();
    }

    fn note(&mut self, what: impl Into<String>) {
        self.story.push(what.into());
    }

    fn mount(&mut self, options: &[&str]) {
        let words = [options, &["db", "mnt"]].concat();
        let output = self.case.boltfs(&words);
        assert!(output.is_success(), "{output}\n{}", self.tale());
        assert!(
            self.case.mount_entry().is_some(),
            "{output}\n{}",
            self.tale()
        );
        assert_eq!(self.shown(), self.staged, "{}", self.tale());
    }

    /// What the mount shows.
    fn shown(&self) -> Content {
        let entries = fs::read_dir(self.case.join("mnt/b")).expect("the bucket is there");
        entries
            .map(|entry| {
                let entry = entry.expect("an entry");
                let name = entry.file_name().into_string().expect("text");
                (name, fs::read(entry.path()).expect("a value"))
            })
            .map(|(name, shown)| (name, without_newline(shown)))
            .collect()
    }

    fn path(&self, key: &str) -> PathBuf {
        self.case.join("mnt/b").join(key)
    }

    fn value(&mut self) -> Vec<u8> {
        self.values += 1;
        let mut value = format!("value {} ", self.values).into_bytes();
        // Long ones too, which do not stay in memory.
        let more = match self.rng.below(8) {
            0 => self.rng.range(4096, 300_000),
            _ => self.rng.below(100),
        };
        value.resize(value.len() + more, b'x');
        value
    }

    /// Some edits, each answered before the next one.
    fn edit(&mut self) {
        for _ in 0..self.rng.range(1, 12) {
            let key = format!("key{}", self.rng.below(KEYS));
            match self.rng.below(10) {
                0 | 1 if self.staged.contains_key(&key) => {
                    fs::remove_file(self.path(&key)).expect("a key can be removed");
                    self.staged.remove(&key);
                    self.note(format!("rm {key}"));
                }
                2 => {
                    let to = format!("key{}", self.rng.below(KEYS));
                    if let Some(value) = self.staged.get(&key).cloned()
                        && to != key
                    {
                        fs::rename(self.path(&key), self.path(&to)).expect("a key can be renamed");
                        self.staged.remove(&key);
                        self.staged.insert(to.clone(), value);
                        self.note(format!("mv {key} {to}"));
                    }
                }
                3 if self.rng.one_in(3) => {
                    self.control("commit");
                    self.stored = self.staged.clone();
                }
                4 if self.rng.one_in(4) => {
                    self.control("discard");
                    self.staged = self.stored.clone();
                }
                _ => {
                    let value = self.value();
                    self.note(format!("write {key}: {} bytes", value.len()));
                    fs::write(self.path(&key), &value).expect("a key can be written");
                    self.staged.insert(key, value);
                }
            }
        }
    }

    fn control(&mut self, word: &str) {
        self.note(word);
        let written = fs::write(self.case.join("mnt/.boltfs/control"), word);
        assert!(written.is_ok(), "{word}: {written:?}\n{}", self.tale());
    }

    /// Stops the process that serves and has it go on, a few times, on a thread of its own.
    fn stop_and_continue(&mut self) -> thread::JoinHandle<()> {
        let server = Pid::from_raw(self.case.daemon());
        let times = self.rng.range(1, 4);
        let pauses: Vec<u64> = (0..2 * times).map(|_| self.rng.below(40) as u64).collect();
        self.note(format!("stopped {times} times"));
        thread::spawn(move || {
            for pause in pauses.chunks(2) {
                // It may have ended, and in this short time no other process has its number.
                if kill(server, Signal::SIGSTOP).is_err() {
                    return;
                }
                thread::sleep(Duration::from_millis(pause[0]));
                let _ = kill(server, Signal::SIGCONT);
                thread::sleep(Duration::from_millis(pause[1]));
            }
        })
    }

    fn end(&mut self, end: End) {
        match end {
            End::Umount => {
                self.succeed(BOLTFS, &["umount", "mnt"]);
                self.stored = self.staged.clone();
            }
            End::Discard => {
                self.succeed(BOLTFS, &["umount", "--discard", "mnt"]);
                self.staged = self.stored.clone();
            }
            End::Plain => {
                self.succeed("umount", &["-i", "mnt"]);
                self.stored = self.staged.clone();
            }
            End::Fusermount => {
                self.succeed("fusermount3", &["-u", "mnt"]);
                self.stored = self.staged.clone();
            }
            End::Terminate => {
                signal("TERM", &self.case.daemon().to_string());
                self.stored = self.staged.clone();
            }
            End::TerminateBusy => {
                let (key, mut open) = self.open();
                signal("TERM", &self.case.daemon().to_string());
                self.write_late(&key, &mut open);
                drop(open);
            }
            End::Lazy => {
                let (key, mut open) = self.open();
                self.succeed("fusermount3", &["-u", "-z", "mnt"]);
                self.write_late(&key, &mut open);
                drop(open);
            }
            End::Kill => self.kill_and_recover(),
            End::Overtaken => self.be_overtaken(),
        }
    }

    /// Runs a program that must succeed: at most once again where another process has looked at the
    /// mount at that moment.
    fn succeed(&mut self, program: &str, words: &[&str]) {
        for _ in 0..100 {
            let output = run(self.case.command(program).args(words));
            if output.is_success() {
                return;
            }
            let busy = ["busy", "in use"]
                .iter()
                .any(|word| output.stderr.contains(word));
            assert!(busy, "{output}\n{}", self.tale());
            self.note(format!("{program}: busy"));
            thread::sleep(Duration::from_millis(20));
        }
        panic!("{program} {words:?}: busy for ever\n{}", self.tale());
    }

    /// A key that is open for writing.
    fn open(&mut self) -> (String, File) {
        let key = format!("late{}", self.rng.below(3));
        let first = self.value();
        let mut open = File::create(self.path(&key)).expect("a key can be made");
        open.write_all(&first).expect("a key can be written");
        self.staged.insert(key.clone(), first);
        (key, open)
    }

    /// Writes to an open file of a mount that is ending: what is answered counts.
    fn write_late(&mut self, key: &str, open: &mut File) {
        let more = [b" late ", &self.value()[..]].concat();
        let answered = open.write(&more);
        self.note(format!("late write: {answered:?}"));
        if let Ok(length) = answered
            && let Some(value) = self.staged.get_mut(key)
        {
            value.extend_from_slice(&more[..length]);
        }
        self.stored = self.staged.clone();
    }

    fn kill_and_recover(&mut self) {
        let server = self.case.daemon().to_string();
        signal("KILL", &server);
        self.case.await_unlocked();
        // Takes the dead mount away, and says that something is left.
        let output = self.case.boltfs(&["umount", "mnt"]);
        assert_eq!(output.code(), Some(1), "{output}\n{}", self.tale());
        assert_eq!(self.content(), self.stored, "killed\n{}", self.tale());
        // Where all was committed there is no journal, which is warned about and nothing else.
        self.mount(&["--recover"]);
        self.succeed(BOLTFS, &["umount", "mnt"]);
        self.stored = self.staged.clone();
    }

    /// Unmounts while the process that serves is stopped. Another mount comes and goes before it
    /// goes on.
    fn be_overtaken(&mut self) {
        let server = Pid::from_raw(self.case.daemon());
        let _ = kill(server, Signal::SIGSTOP);
        self.succeed("fusermount3", &["-u", "mnt"]);
        self.stored = self.staged.clone();
        let (next, point) = (self.case.join("next.db"), self.case.join("next"));
        fs::create_dir(&point).expect("a directory can be made");
        self.succeed(BOLTFS, &["--create", "next.db", "next"]);
        fs::create_dir(point.join("b")).expect("a bucket can be made");
        let discard = self.rng.one_in(2);
        self.note(format!("overtaken, discard: {discard}"));
        // The unmount need not wait for it. One that does can go on then, and is found out.
        let waker = thread::spawn(move || {
            thread::sleep(Duration::from_millis(300));
            let _ = kill(server, Signal::SIGCONT);
        });
        let words = ["umount", "next", "--discard"];
        self.succeed(BOLTFS, &words[..if discard { 3 } else { 2 }]);
        waker.join().expect("it goes on");
        let content = Oracle::shared().dump(&next).expect("bbolt reads it");
        assert_eq!(content.nodes.is_empty(), discard, "{}", self.tale());
        fs::remove_file(&next).expect("the other database can be removed");
        fs::remove_dir(&point).expect("nothing is mounted there");
    }

    /// What bbolt reads.
    fn content(&self) -> Content {
        let content = self.case.content();
        let Some(Node::Bucket(bucket)) = content.nodes.get(&b"b"[..]) else {
            panic!("the bucket is gone\n{}", self.tale());
        };
        let value = |(key, node): (&Vec<u8>, &Node)| match node {
            Node::Value(value) => (String::from_utf8_lossy(key).into_owned(), value.clone()),
            Node::Bucket(_) => panic!("nobody has made a bucket\n{}", self.tale()),
        };
        bucket.nodes.iter().map(value).collect()
    }

    fn judge(&mut self) {
        let content = self.content();
        let lengths = |content: &Content| -> Vec<(String, usize)> {
            content
                .iter()
                .map(|(key, value)| (key.clone(), value.len()))
                .collect()
        };
        assert!(
            content == self.stored,
            "bbolt reads {:?}\nnot {:?}\n{}",
            lengths(&content),
            lengths(&self.stored),
            self.tale()
        );
        self.staged = self.stored.clone();
    }

    fn tale(&self) -> String {
        format!(
            "in {}: {}",
            self.case.dir().display(),
            self.story.join("; ")
        )
    }
}

/// Text is shown with a newline at its end that is not stored.
fn without_newline(mut shown: Vec<u8>) -> Vec<u8> {
    if shown.last() == Some(&b'\n') {
        shown.pop();
    }
    shown
}
