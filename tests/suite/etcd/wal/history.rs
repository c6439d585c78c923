//! The history that a watching client saw, and a WAL that begins in the middle of it.

mod attribution;
pub mod clients;
pub mod model;
mod proof;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use boltfs::etcd::wal::frame::{RecordType, WalWriter};
use boltfs::etcd::wal::read::{Segment, Wal};
use serde_json::Value;

use super::encode;
use crate::common::etcd::etcdctl;
use crate::common::process::{KillOnDrop, WAIT_LIMIT, wait_until};
use crate::common::{Etcd, TempDir};
use crate::etcd::support::gateway::number;
use crate::etcd::support::keys::from_base64;

/// A client that watches all keys from the first revision on.
pub struct Watch {
    client: KillOnDrop,
    file: PathBuf,
}

/// The changes of each revision: a key, and whether it was deleted.
pub type History = BTreeMap<i64, BTreeSet<(String, bool)>>;

impl Watch {
    pub fn start(etcd: &Etcd, dir: &TempDir) -> Watch {
        let file = dir.join("watched");
        let client = etcdctl()
            .args(["--endpoints", etcd.client(), "watch", "", "--prefix"])
            .args(["--rev=1", "-w", "json"])
            .stdout(File::create(&file).expect("the file can be created"))
            .stderr(Stdio::null())
            .spawn()
            .expect("etcdctl runs");
        Watch { client: KillOnDrop(client), file }
    }

    /// Waits until the client has received `revision`. etcd cancels a watch that has not reached
    /// the revision of a compaction.
    #[track_caller]
    pub fn wait_for_revision(&self, revision: i64) {
        wait_until("the watch reaches the revision", WAIT_LIMIT, || {
            read_history(&self.file).range(revision..).next().is_some()
        });
    }

    /// Stops the client and returns the events that it received.
    pub fn end(self) -> History {
        drop(self.client);
        read_history(&self.file)
    }
}

/// Parses the output of `etcdctl watch -w json`, whose last line may be incomplete.
fn read_history(file: &Path) -> History {
    const DELETE_EVENT: i64 = 1;
    let text = fs::read_to_string(file).expect("etcdctl prints text");
    let answers = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let mut history = History::new();
    for answer in answers {
        for event in answer["Events"].as_array().into_iter().flatten() {
            let key = from_base64(event["kv"]["key"].as_str().expect("a key"));
            let key = String::from_utf8(key).expect("text");
            let is_deletion = number(&event["type"]) == DELETE_EVENT;
            let revision = number(&event["kv"]["mod_revision"]);
            let changes = history.entry(revision).or_default();
            changes.insert((key, is_deletion));
        }
    }
    history
}

/// Replaces the WAL of a data directory with one that begins at entry `first`, as if etcd had
/// purged its old segments.
pub fn purge_wal_before(data: &Path, first: u64) {
    let wal = data.join("member/wal");
    let mut files: Vec<_> = fs::read_dir(&wal)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|end| end == "wal"))
        .collect();
    files.sort();
    let bytes: Vec<_> = files.iter().map(|file| fs::read(file).unwrap()).collect();
    let segments = bytes.iter().map(|bytes| Segment { name: "wal", bytes });
    let old = Wal::read(segments.collect());

    let mut writer = WalWriter::after(0);
    let metadata = encode::numbers(&[old.metadata.member, old.metadata.cluster]);
    writer.record(RecordType::Metadata, &metadata);
    for entry in old.after(first - 1) {
        writer.record(RecordType::Entry, &encode::entry(&entry));
    }
    let state = &old.hard_state;
    let state = encode::numbers(&[state.term, state.vote, state.commit]);
    writer.record(RecordType::HardState, &state);

    for file in files {
        fs::remove_file(file).unwrap();
    }
    let name = format!("{:016x}-{first:016x}.wal", 1);
    fs::write(wal.join(name), writer.into_bytes()).unwrap();
}
