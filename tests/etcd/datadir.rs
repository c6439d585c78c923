//! Commands on etcd's data directory lose no acknowledged write, and nothing undoes their result.

pub mod cluster;
mod commands;
mod concurrent_restart;
mod generations;
mod layout;
mod nospace;
mod refusals;
mod releases;

use std::fs;
use std::path::PathBuf;

use crate::common::Etcd;
use crate::common::case::Case;
use crate::support::keys::served;
use crate::wal::replay::RARELY;

/// A stopped one-member etcd in the directory `d` of a [`Case`].
struct Dead {
    case: Case,
    peer: String,
    /// The flags that it runs with.
    flags: Vec<String>,
}

impl Dead {
    /// Runs `work` on a new etcd, and stops it. `{}` in `flags` stands for the case's directory.
    fn after(flags: &[&str], work: impl FnOnce(&Etcd)) -> Dead {
        let case = Case::with(|_| {});
        let directory = case.dir().to_str().expect("a plain path");
        let flags: Vec<_> = flags.iter().map(|f| f.replace("{}", directory)).collect();
        let etcd = Etcd::start_new_with(&case.join("d"), "one", &strs(&flags));
        work(&etcd);
        let peer = etcd.peer().to_owned();
        etcd.stop();
        Dead { case, peer, flags }
    }

    /// An etcd that was killed with `/old/1` and `/old/2` in its database, and `/new/1` to `/new/3`
    /// only in its WAL. `before.db` is a snapshot without the new keys.
    fn killed(flags: &[&str]) -> Dead {
        let dead = Dead::after(flags, |etcd| {
            put(etcd, "/old", 2);
            let snapshot = etcd.data.with_file_name("before.db");
            etcd.ask(&["snapshot", "save", snapshot.to_str().expect("a plain path")]);
        });
        let etcd = dead.start_with("d", RARELY);
        put(&etcd, "/new", 3);
        etcd.kill();
        dead.sh(
            "cp d/member/snap/db alone.db; test $(boltfs etcd get alone.db -o keys | wc -l) = 2",
        );
        dead
    }

    /// Starts etcd with its usual flags on a directory of the case.
    #[track_caller]
    fn start(&self, directory: &str) -> Etcd {
        self.start_with(directory, &[])
    }

    #[track_caller]
    fn start_with(&self, directory: &str, more: &[&str]) -> Etcd {
        let etcd = self.launch(directory, more);
        etcd.wait_until_healthy();
        etcd
    }

    /// As [`start_with`](Self::start_with), without waiting.
    fn launch(&self, directory: &str, more: &[&str]) -> Etcd {
        let flags = [&strs(&self.flags), more].concat();
        Etcd::launch(&self.case.join(directory), "one", &self.peer, &flags)
    }

    /// Runs lines of bash that must succeed. Returns all that they print.
    #[track_caller]
    fn sh(&self, lines: &str) -> String {
        let lines = format!("exec 2>&1; {lines}");
        self.case.sh(&lines).expect_success().text()
    }

    /// Runs a command that must exit with 1. Returns all that it prints.
    #[track_caller]
    fn refused(&self, line: &str) -> String {
        self.sh(&format!("status=0; {line} || status=$?; test $status = 1"))
    }

    /// The `member.old-…` directories in `d`.
    fn backups(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.case.join("d")).expect("the data directory");
        let paths = entries.map(|entry| entry.expect("an entry").path());
        let is_report = |path: &PathBuf| path.extension().is_some_and(|end| end == "txt");
        let others = paths.filter(|path| !path.ends_with("member") && !is_report(path));
        let mut paths: Vec<_> = others.collect();
        paths.sort();
        paths
    }
}

const ALL: [&str; 5] = ["/new/1", "/new/2", "/new/3", "/old/1", "/old/2"];

fn strs(texts: &[String]) -> Vec<&str> {
    texts.iter().map(String::as_str).collect()
}

/// Puts the keys `PREFIX/1` to `PREFIX/COUNT`.
fn put(etcd: &Etcd, prefix: &str, count: usize) {
    for number in 1..=count {
        etcd.ask(&["put", &format!("{prefix}/{number}"), "v"]);
    }
}

/// The keys that a running etcd serves.
#[track_caller]
fn keys(etcd: &Etcd) -> Vec<String> {
    let keys = served(etcd, None).0.into_keys();
    keys.map(|key| String::from_utf8(key).expect("a text key"))
        .collect()
}

#[track_caller]
fn assert_says(said: &str, words: &str) {
    assert!(said.contains(words), "{words:?} is not in:\n{said}");
}

/// Returns the first block of commands under a heading of docs/etcd.md, for the directory `d`.
fn recipe(heading: &str) -> String {
    let page = include_str!("../../docs/etcd.md");
    let (_, section) = page
        .split_once(&format!("\n## {heading}\n"))
        .expect("the section");
    let block = section
        .split("\n\n")
        .find(|block| block.starts_with("    "));
    block.expect("a recipe").replace("/var/lib/etcd", "d")
}

/// Returns the command that a report prints after `words`, up to the end of the line.
#[track_caller]
fn advised<'a>(said: &'a str, words: &str) -> &'a str {
    let (_, rest) = said
        .split_once(words)
        .unwrap_or_else(|| panic!("no {words:?} in:\n{said}"));
    rest.lines().next().unwrap_or_default()
}
