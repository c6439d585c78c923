//! Commands on etcd's data directory lose no acknowledged write, and nothing undoes their result.

pub mod cluster;
mod commands;
mod concurrent_restart;
mod exchange;
pub mod generations;
mod large;
mod layout;
mod load;
pub mod nospace;
mod overlay;
mod refusals;
mod releases;
mod revisions;
mod undo;

use crate::common::Etcd;
use crate::etcd::support::data_dirs::{DataDirs, RARE_COMMITS};
use crate::etcd::support::keys::served_keys;

/// The keys of [`killed_etcd`], in order.
const ALL_KEYS: [&str; 5] = ["/new/1", "/new/2", "/new/3", "/old/1", "/old/2"];

/// Creates `d` from an etcd that was killed with `/old/1` and `/old/2` in its database, and
/// `/new/1` to `/new/3` only in its WAL. `before.db` is a snapshot without the new keys, and
/// `alone.db` a copy of the database.
fn killed_etcd(flags: &[&str]) -> DataDirs {
    let dirs = DataDirs::stopped_after(flags, |etcd| {
        put_keys(etcd, "/old", 2);
        let snapshot = etcd.data.with_file_name("before.db");
        etcd.ask(&["snapshot", "save", snapshot.to_str().expect("a UTF-8 path")]);
    });
    let etcd = dirs.start_with("d", RARE_COMMITS);
    put_keys(&etcd, "/new", 3);
    etcd.kill();
    dirs.sh("cp d/member/snap/db alone.db; test $(boltfs etcd get alone.db -o keys | wc -l) = 2");
    dirs
}

/// Puts the keys `PREFIX/1` to `PREFIX/COUNT`.
fn put_keys(etcd: &Etcd, prefix: &str, count: usize) {
    for number in 1..=count {
        etcd.ask(&["put", &format!("{prefix}/{number}"), "v"]);
    }
}

/// The keys that a running etcd serves.
#[track_caller]
fn key_names(etcd: &Etcd) -> Vec<String> {
    let keys = served_keys(etcd).into_keys();
    keys.map(|key| String::from_utf8(key).expect("a text key")).collect()
}

/// Returns the commands of the last transcript under a heading of docs/etcd/runbooks.md or
/// docs/etcd/repair.md, for the data directory `directory`.
fn recipe(heading: &str, directory: &str) -> Vec<String> {
    let pages = concat!(
        include_str!("../../docs/etcd/runbooks.md"),
        include_str!("../../docs/etcd/repair.md")
    );
    let (_, rest) = pages.split_once(&format!("\n## {heading}\n")).expect("the section");
    let section = rest.split("\n## ").next().unwrap_or_default();
    let (_, transcript) = section.rsplit_once("```console\n").expect("a transcript");
    let commands = transcript.lines().filter_map(|line| line.strip_prefix("$ "));
    commands.map(|command| command.replace("DIR", directory)).collect()
}

/// Returns the command that a report prints after `words`, up to the end of the line.
#[track_caller]
fn advised_command<'a>(report: &'a str, words: &str) -> &'a str {
    let (_, rest) =
        report.split_once(words).unwrap_or_else(|| panic!("no {words:?} in:\n{report}"));
    rest.lines().next().unwrap_or_default()
}
