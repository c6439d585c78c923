//! A real etcd 3.4 or 3.5 from `PATH`, with its own ports on 127.0.0.1.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::case::signal;
use super::environment::new_command;
use super::process::{KillOnDrop, Output, WAIT_LIMIT, free_url, run, wait_until};

const NEEDS: &str = "run this test through scripts/test, which puts an etcd on PATH";

/// Flags with which a single member elects itself at once, instead of after up to a second.
pub const QUICK_ELECTION: [&str; 2] = ["--heartbeat-interval=10", "--election-timeout=100"];

/// etcd's defaults, which override [`QUICK_ELECTION`]. On a busy machine, a cluster of several
/// members needs them to keep its leader.
pub const DEFAULT_ELECTION: [&str; 2] = ["--heartbeat-interval=100", "--election-timeout=1000"];

/// A running etcd member, which is killed on drop.
pub struct Etcd {
    child: Child,
    /// The data directory.
    pub data: PathBuf,
    name: String,
    client: String,
    peer: String,
    log: PathBuf,
}

impl Etcd {
    /// Starts a new cluster of one in `data`, which must not exist; waits until it answers.
    #[track_caller]
    pub fn start_new(data: &Path, name: &str) -> Etcd {
        Etcd::start_new_with(data, name, &[])
    }

    /// As [`start_new`](Self::start_new), with more options.
    #[track_caller]
    pub fn start_new_with(data: &Path, name: &str, options: &[&str]) -> Etcd {
        let peer = free_url();
        let cluster = format!("{name}={peer}");
        let options = [&["--initial-cluster", &cluster], options].concat();
        let etcd = Etcd::start_with(data, name, &peer, &options);
        wait_until(
            &format!("etcd has its cluster version; its log is {}", etcd.log.display()),
            Duration::from_secs(60),
            || etcd.has_cluster_version(),
        );
        etcd
    }

    /// Starts etcd on an existing data directory, whose member has the peer URL `peer`, and waits
    /// until it answers.
    #[track_caller]
    pub fn start_existing(data: &Path, name: &str, peer: &str) -> Etcd {
        Etcd::start_existing_with(data, name, peer, &[])
    }

    /// As [`start_existing`](Self::start_existing), with more options.
    #[track_caller]
    pub fn start_existing_with(data: &Path, name: &str, peer: &str, options: &[&str]) -> Etcd {
        Etcd::start_with(data, name, peer, options)
    }

    #[track_caller]
    fn start_with(data: &Path, name: &str, peer: &str, options: &[&str]) -> Etcd {
        let options = [&QUICK_ELECTION, options].concat();
        let etcd = Etcd::launch(data, name, peer, &options);
        etcd.wait_until_healthy();
        etcd
    }

    /// Starts the process, and does not wait until it answers.
    #[track_caller]
    pub fn launch(data: &Path, name: &str, peer: &str, options: &[&str]) -> Etcd {
        Etcd::launch_as(server(), data, name, peer, options)
    }

    /// As [`launch`](Self::launch), with a `command` that executes etcd with its further arguments.
    #[track_caller]
    pub fn launch_as(
        mut command: Command,
        data: &Path,
        name: &str,
        peer: &str,
        options: &[&str],
    ) -> Etcd {
        let client = free_url();
        let log = data.with_extension("log");
        let out =
            File::create(&log).unwrap_or_else(|e| panic!("cannot create {}: {e}", log.display()));
        command
            .args(["--name", name, "--data-dir"])
            .arg(data)
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer])
            .stdin(Stdio::null())
            .stderr(out.try_clone().expect("the descriptor can be duplicated"))
            .stdout(out);
        command.args(options);
        let child = command.spawn().unwrap_or_else(|e| panic!("cannot run etcd: {e}; {NEEDS}"));
        Etcd {
            child,
            data: data.to_path_buf(),
            name: name.to_string(),
            client,
            peer: peer.to_string(),
            log,
        }
    }

    /// Returns the peer URL.
    pub fn peer(&self) -> &str {
        &self.peer
    }

    /// Returns the client URL.
    pub fn client(&self) -> &str {
        &self.client
    }

    /// Returns the member's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns the path of the database.
    pub fn database(&self) -> PathBuf {
        self.data.join("member/snap/db")
    }

    /// Runs etcdctl against this member.
    #[track_caller]
    pub fn ctl(&self, arguments: &[&str]) -> Output {
        // The dial timeout also limits a login, with its bcrypt hash.
        let timeouts = ["--command-timeout=10s", "--dial-timeout=10s"];
        run(etcdctl().args(["--endpoints", &self.client]).args(timeouts).args(arguments))
    }

    /// Runs etcdctl, which must succeed, and returns its output.
    #[track_caller]
    pub fn ask(&self, arguments: &[&str]) -> String {
        let output = self.ctl(arguments);
        assert!(output.is_success(), "{output}\netcd's log ends:\n{}", self.log_tail());
        output.text()
    }

    /// Returns every key and value, in order, as etcdctl prints them with `-w json`.
    #[track_caller]
    pub fn everything(&self) -> serde_json::Value {
        let text = self.ask(&["get", "", "--prefix", "-w", "json"]);
        let mut answer: serde_json::Value =
            serde_json::from_str(&text).expect("etcdctl prints JSON");
        answer["kvs"].take()
    }

    /// Watches all keys from `revision` on, up to the first event of the key `last`. Returns the
    /// lines of etcdctl up to that key: for each event its type, the key and the value.
    #[track_caller]
    pub fn watch_lines(&self, revision: i64, last: &str) -> Vec<String> {
        let path = self.data.with_extension("watch");
        let watch = etcdctl()
            .args(["--endpoints", &self.client, "watch", "", "--prefix"])
            .arg(format!("--rev={revision}"))
            .stdout(File::create(&path).expect("the file can be created"))
            .spawn()
            .expect("etcdctl runs");
        let _watch = KillOnDrop(watch);
        let mut lines = Vec::new();
        wait_until(&format!("the watch reaches {last}"), WAIT_LIMIT, || {
            let text = fs::read_to_string(&path).unwrap_or_default();
            lines = text.lines().map(str::to_owned).collect();
            let Some(key_line) = lines.iter().position(|line| line == last) else {
                return false;
            };
            lines.truncate(key_line + 1);
            true
        });
        lines
    }

    /// Kills the process with SIGKILL.
    pub fn kill(mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Shuts the process down gracefully.
    #[track_caller]
    pub fn stop(self) {
        signal("TERM", &self.pid().to_string());
        self.wait_for_exit();
    }

    /// Returns true if the process has ended.
    pub fn has_exited(&mut self) -> bool {
        self.child.try_wait().expect("the child can be polled").is_some()
    }

    /// Waits until the process has ended. Returns its log.
    #[track_caller]
    pub fn wait_for_exit(mut self) -> String {
        wait_until("etcd exits", Duration::from_secs(60), || self.has_exited());
        self.log()
    }

    /// Returns the output of the process so far.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// Waits until the member has a leader and answers.
    #[track_caller]
    pub fn wait_until_healthy(&self) {
        let is_healthy = || {
            // An etcdctl that starts before etcd listens would back off for a second.
            if !self.is_ready() {
                return false;
            }
            let url = &self.client;
            run(etcdctl().args(["--endpoints", url, "--command-timeout=1s", "endpoint", "health"]))
                .is_success()
        };
        wait_until(
            &format!("etcd is healthy; its log is {}", self.log.display()),
            Duration::from_secs(60),
            is_healthy,
        );
    }

    /// Adds the member `name`. Waits for the cluster version first: a member that joins before it
    /// is decided exits with "incompatible with current running cluster".
    #[track_caller]
    pub fn add_member(&self, name: &str, peer: &str, options: &[&str]) -> String {
        let limit = Duration::from_secs(60);
        wait_until("etcd has a cluster version", limit, || self.has_cluster_version());
        self.ask(&[&["member", "add", name, "--peer-urls", peer], options].concat())
    }

    /// Waits until raft knows that the last change of the members is applied. etcd answers that change
    /// earlier, and raft silently drops a further one until then. A linearizable read passes through raft.
    #[track_caller]
    pub fn await_applied(&self) {
        self.ask(&["get", "any"]);
    }

    /// Returns true once etcd has joined its cluster and accepts client requests.
    pub fn is_ready(&self) -> bool {
        // With `--logger=zap`, etcd 3.4 logs only the second message.
        let log = self.log();
        log.contains("ready to serve client requests") || log.contains("serving client traffic")
    }

    /// The leader of a new cluster proposes the cluster version in the background, up to 4 s after
    /// its election, and may propose 3.0 first. A test that did not wait for these entries would
    /// find them missing, or among its own.
    fn has_cluster_version(&self) -> bool {
        self.log()
            .lines()
            .filter_map(|line| line.split_once("enabled capabilities for version"))
            .any(|(_, version)| !version.contains("3.0"))
    }

    fn log_tail(&self) -> String {
        let text = self.log();
        let lines: Vec<_> = text.lines().collect();
        lines[lines.len().saturating_sub(15)..].join("\n")
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("etcd's log ends:\n{}", self.log_tail());
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn server() -> Command {
    server_through("etcd")
}

/// Returns a command for `program`, with the environment that etcd needs.
pub fn server_through(program: &str) -> Command {
    let mut command = new_command(program);
    if cfg!(target_arch = "aarch64") {
        command.env("ETCD_UNSUPPORTED_ARCH", "arm64");
    }
    command
}

/// Returns the minor release of the etcd on `PATH`, such as `3.5`.
pub fn release() -> String {
    let text = run(server().arg("--version")).expect_success().text();
    let (_, version) = text.split_once("etcd Version: ").expect("etcd prints its version");
    version.split('.').take(2).collect::<Vec<_>>().join(".")
}

/// Returns an etcdctl command that uses the v3 API.
pub fn etcdctl() -> Command {
    let mut command = new_command("etcdctl");
    command.env("ETCDCTL_API", "3");
    command
}

/// Creates a data directory from a database with `etcdctl snapshot restore --skip-hash-check`.
#[track_caller]
pub fn restore(database: &Path, data: &Path, name: &str, peer: &str) {
    run(etcdctl()
        .args(["snapshot", "restore"])
        .arg(database)
        .args(["--skip-hash-check", "--data-dir"])
        .arg(data)
        .args(["--name", name, "--initial-cluster", &format!("{name}={peer}")])
        .args(["--initial-advertise-peer-urls", peer]))
    .expect_success();
}
