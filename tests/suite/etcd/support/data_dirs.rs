//! The data directories of a single etcd member: creating, copying and starting them.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::json;

use super::gateway::{Gateway, text};
use super::sparse;
use crate::common::Etcd;
use crate::common::case::Case;
use crate::common::etcd::{QUICK_ELECTION, restore};
use crate::common::process::{free_url, run_with_input, wait_until};

/// Flags with which etcd rarely commits to its database, so that most writes are only in the WAL.
pub const RARE_COMMITS: &[&str] = &["--backend-batch-interval=1h", "--backend-batch-limit=100000"];

/// The time after which an etcd that neither serves nor exits counts as hung.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// The part of a cluster's history that its WAL covers.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum WalSpan {
    /// The WAL begins with the cluster's first entry, so it has every write.
    Whole,
    /// The WAL begins later, as after a restore or a purge. Only the database has the older writes.
    Recent,
}

/// A temporary directory that holds the data directories of the etcd member `one`, and their
/// copies and snapshots. By convention, the data directory under test is `d`.
pub struct DataDirs {
    pub case: Case,
    /// The member's peer URL.
    pub peer: String,
    /// The flags of every start.
    flags: Vec<String>,
}

/// The files of a [`DataDirs`], which several tests can unpack.
pub struct Packed {
    tar: Vec<u8>,
    peer: String,
}

impl DataDirs {
    /// Creates the temporary directory, without a data directory.
    pub fn new() -> DataDirs {
        DataDirs { case: Case::with(|_| {}), peer: free_url(), flags: Vec::new() }
    }

    /// Returns all files as a tar archive.
    pub fn pack(&self) -> Packed {
        let tar = self.case.sh_ok("tar --sparse --format=posix -c *");
        Packed { tar: tar.stdout, peer: self.peer.clone() }
    }

    /// Creates a temporary directory with the files of `packed`. The member keeps its peer URL, but
    /// listens on another port, because other tests run the same member at the same time.
    pub fn unpack(packed: &Packed) -> DataDirs {
        let mut dirs = DataDirs::new();
        run_with_input(dirs.case.command("tar").arg("-xp"), &packed.tar).expect_success();
        dirs.flags.push(format!("--listen-peer-urls={}", dirs.peer));
        dirs.peer.clone_from(&packed.peer);
        dirs
    }

    /// Runs `work` on a new etcd in `d`, and stops it. Every later start has `flags` too. `{}` in
    /// a flag stands for the temporary directory.
    #[track_caller]
    pub fn stopped_after(flags: &[&str], work: impl FnOnce(&Etcd)) -> DataDirs {
        let mut dirs = DataDirs::new();
        let root = dirs.case.dir().to_str().expect("a UTF-8 path");
        dirs.flags = flags.iter().map(|flag| flag.replace("{}", root)).collect();
        let etcd = dirs.start("d");
        work(&etcd);
        etcd.stop();
        dirs
    }

    /// Starts etcd without waiting. A directory that does not exist becomes a new cluster.
    pub fn launch(&self, directory: &str) -> Etcd {
        self.launch_with(directory, &[])
    }

    fn launch_with(&self, directory: &str, extra_flags: &[&str]) -> Etcd {
        let cluster = format!("--initial-cluster=one={}", self.peer);
        let mut flags = vec![&cluster[..], "--bcrypt-cost=4"];
        flags.extend(QUICK_ELECTION);
        flags.extend(self.flags.iter().map(String::as_str));
        flags.extend(extra_flags);
        Etcd::launch(&self.case.join(directory), "one", &self.peer, &flags)
    }

    /// Starts etcd, and waits until it serves requests.
    #[track_caller]
    pub fn start(&self, directory: &str) -> Etcd {
        self.start_with(directory, &[])
    }

    /// Like [`start`](Self::start), with more flags.
    #[track_caller]
    pub fn start_with(&self, directory: &str, extra_flags: &[&str]) -> Etcd {
        let mut etcd = self.launch_with(directory, extra_flags);
        assert!(wait_until_serving(&mut etcd), "etcd does not start from {directory}");
        etcd
    }

    /// Replaces `to` with a copy of `from`.
    #[track_caller]
    pub fn copy(&self, from: &str, to: &str) {
        self.sh(&format!("rm -rf {to}"));
        sparse::copy(&self.case.join(from), &self.case.join(to));
    }

    /// Creates a data directory from a snapshot with etcd's own tool. Its WAL lacks the writes
    /// before the snapshot, as in every cluster that has purged a segment.
    #[track_caller]
    pub fn restore(&self, snapshot: &str, directory: &str) {
        let path = |name| self.case.join(name);
        restore(&path(snapshot), &path(directory), "one", &self.peer);
    }

    /// Runs lines of bash that must succeed. Returns their standard output and error.
    #[track_caller]
    pub fn sh(&self, lines: &str) -> String {
        let lines = format!("exec 2>&1; {lines}");
        self.case.sh_ok(&lines).text()
    }

    /// Runs a command that must exit with 1. Returns its standard output and error.
    #[track_caller]
    pub fn refused(&self, line: &str) -> String {
        self.sh(&format!("status=0; {line} || status=$?; test $status = 1"))
    }

    /// Returns the `member.old-…` directories in `d`, and any other unexpected entry.
    pub fn backups(&self) -> Vec<PathBuf> {
        let is_report = |path: &PathBuf| path.extension().is_some_and(|end| end == "txt");
        let mut paths: Vec<_> = fs::read_dir(self.case.join("d"))
            .expect("the data directory exists")
            .map(|entry| entry.expect("a directory entry").path())
            .filter(|path| !path.ends_with("member") && !is_report(path))
            .collect();
        paths.sort();
        paths
    }
}

/// Waits until etcd answers a linearizable read. Returns false if it exits or hangs instead.
pub fn wait_until_serving(etcd: &mut Etcd) -> bool {
    let gateway = Gateway::new(etcd);
    let started = Instant::now();
    let mut is_serving = false;
    wait_until("etcd answers or exits", START_TIMEOUT * 2, || {
        // etcd accepts connections before it serves them, so an early request would block.
        is_serving =
            etcd.is_ready() && gateway.call("kv/range", &json!({"key": text("x")})).is_ok();
        is_serving || etcd.has_exited() || started.elapsed() > START_TIMEOUT
    });
    is_serving
}

/// Copies a data directory with its modes and times.
#[track_caller]
pub fn copy_directory(from: &Path, to: &Path) {
    sparse::copy(from, to);
}
