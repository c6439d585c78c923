//! A test directory with a database `db` and a mount point `mnt`, and helpers to run commands in
//! it.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use super::environment::new_command;
use super::fixture::{Fixture, copy_content};
use super::fs::{bucket, tree, value};
use super::mount::{BOLTFS, mount_table};
use super::oracle::{Options, Oracle};
use super::process::{
    Output, WAIT_LIMIT, as_root, assert_says_as_root, is_root, kill_if_running, processes_with,
    run, script, wait_until,
};
use super::temp::TempDir;
use super::tree::Tree;

/// The first command in a new mount namespace. Where unmounts do not propagate, the namespace's
/// copies of the mounts of other tests would keep those mounts alive.
pub const RELEASE_OTHER_MOUNTS: &str = r#"grep " fuse.boltfs " /proc/self/mounts | cut -d" " -f2 |
    grep -vF "/${PWD##*/}/" | xargs -rd"\n" umount -cinl 2>/dev/null || true"#;

/// A test directory. Dropping it kills its mount daemons and removes its mounts.
pub struct Case {
    dir: TempDir,
    has_undo_records: bool,
}

impl Case {
    /// Creates a case whose database has a bucket `b`, in which key `k` holds `value`.
    pub fn new() -> Case {
        let content = tree([("b", bucket([("k", value("value"))]))]);
        Case::with(|db| {
            Oracle::shared().create(db, &content, Options::default()).unwrap();
        })
    }

    /// Creates a case with every kind of value: bucket `b` has `json`, `text`, `line` (which ends
    /// in a newline), `binary` and `empty`; bucket `c/deep` has `k`; bucket `d` is empty.
    pub fn rich() -> Case {
        Case::with(make_rich)
    }

    /// Creates a case with a copy of examples/cluster.db, the database of a small etcd cluster.
    pub fn cluster() -> Case {
        Case::copy_of(&Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/cluster.db"))
    }

    /// Creates a case with a copy of the fixture `name`.
    pub fn of_fixture(name: &str) -> Case {
        let (_directory, path) = Fixture::named(name).copy();
        Case::copy_of(&path)
    }

    /// Creates a case with the database of a real program, from tests/fixtures/programs.
    pub fn of_program(name: &str) -> Case {
        let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/programs");
        let packed = fixtures.join(format!("{name}.db.gz"));
        let unpacked = run(new_command("gzip").arg("-dc").arg(packed)).expect_success();
        Case::with(|db| fs::write(db, unpacked.stdout).unwrap())
    }

    /// Creates a case with a copy of the database `source`.
    pub fn copy_of(source: &Path) -> Case {
        Case::with(|db| copy_content(source, db))
    }

    /// Creates a case whose database is written by `make`.
    pub fn with(make: impl FnOnce(&Path)) -> Case {
        let dir = TempDir::new("case");
        fs::create_dir(dir.join("mnt")).unwrap();
        let case = Case { dir, has_undo_records: false };
        make(&case.db());
        case
    }

    /// Lets commits save undo records, as they do by default, in `.local/state/boltfs`.
    pub fn with_undo_records(mut self) -> Case {
        self.has_undo_records = true;
        self
    }

    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub fn join(&self, path: &str) -> PathBuf {
        self.dir.join(path)
    }

    /// Returns the path of the database.
    pub fn db(&self) -> PathBuf {
        self.join("db")
    }

    /// Returns a command that runs in the directory.
    pub fn command(&self, program: &str) -> Command {
        let mut command = new_command(program);
        command.current_dir(self.dir()).env("boltfs", BOLTFS);
        if self.has_undo_records {
            command.env_remove("BOLTFS_UNDO").env("XDG_STATE_HOME", self.join(".local/state"));
        }
        // Scripts put `$as_root` before a command that needs root.
        command.env("as_root", if is_root() { "" } else { "sudo -n" });
        command
    }

    /// Runs `boltfs` in the directory.
    #[track_caller]
    pub fn boltfs(&self, args: &[&str]) -> Output {
        run(self.command(BOLTFS).args(args))
    }

    /// Runs `boltfs`, and asserts that it exits with 1 and leaves the database unchanged.
    /// `tests/messages` checks the message.
    #[track_caller]
    pub fn refuses(&self, args: &[&str]) -> Output {
        let before = fs::read(self.db()).unwrap();
        let output = self.boltfs(args);
        assert_eq!(output.code(), Some(1), "{output}");
        let now = fs::read(self.db()).unwrap();
        assert!(now == before, "the database was changed: {output}");
        output
    }

    /// Runs a bash script in the directory. The script stops at the first failing command.
    #[track_caller]
    pub fn sh(&self, lines: &str) -> Output {
        if lines.contains("$as_root ") {
            // The thread is named after the test, unless all tests run on the main thread.
            let thread = std::thread::current();
            if let Some(test) = thread.name().filter(|name| name.contains("::")) {
                assert_says_as_root(test);
            }
        }
        run(self.command("bash").args(["-euo", "pipefail", "-c", &script(lines)]))
    }

    /// Like [`sh`](Self::sh), and asserts that the script succeeds.
    #[track_caller]
    pub fn sh_ok(&self, lines: &str) -> Output {
        self.sh(lines).expect_success()
    }

    /// Runs a bash script in a new mount namespace, which requires root.
    #[track_caller]
    pub fn sh_in_namespace(&self, lines: &str) -> Output {
        let script = script(&format!("{RELEASE_OTHER_MOUNTS}\n{lines}"));
        let mut words = vec!["-m", "--propagation", "slave", "bash", "-euo", "pipefail"];
        words.extend(["-c", &script]);
        run(self.command("unshare").args(words))
    }

    /// Starts a bash command line in the directory, in a new process group.
    pub fn start(&self, line: &str) -> Running {
        let mut command = self.command("bash");
        command.args(["-c", &format!("exec {line}")]).process_group(0);
        Running::start(&mut command)
    }

    /// Returns the line of `mnt` in the mount table, if it is mounted.
    pub fn mount_entry(&self) -> Option<String> {
        self.mount_entry_of("mnt")
    }

    /// Returns the line of the directory `name` in the mount table, if it is mounted.
    pub fn mount_entry_of(&self, name: &str) -> Option<String> {
        let table = mount_table();
        let point = self.join(name);
        let line = table.lines().rfind(|line| line.split(' ').nth(4) == point.to_str());
        line.map(str::to_owned)
    }

    /// Kills the mount daemon of `mnt`, and removes the dead mount.
    #[track_caller]
    pub fn kill(&self) {
        signal("KILL", &self.daemon().to_string());
        self.await_unlocked();
        let _ = self.boltfs(&["umount", "mnt"]);
    }

    /// Returns true if a process holds the lock on the database.
    pub fn is_locked(&self) -> bool {
        let file = File::open(self.db()).unwrap();
        // Unlock explicitly: a child that another test is forking would inherit the lock.
        file.try_lock().is_err() || file.unlock().is_err()
    }

    /// Returns the PIDs of the mount daemons of this directory.
    pub fn daemons(&self) -> Vec<i32> {
        processes_with(&[OsStr::new("--serving")])
            .into_iter()
            .filter(|pid| {
                // A command line may have relative paths, so look at the open files. If the tests
                // run in a chroot, the paths of another mount namespace have a different prefix.
                let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten();
                files
                    .flatten()
                    .filter_map(|file| fs::read_link(file.path()).ok())
                    .any(|file| is_inside(&file, self.dir()))
            })
            .collect()
    }

    /// Returns the PID of the mount daemon. Waits until there is exactly one: the daemon of a
    /// previous mount releases the database before it exits.
    #[track_caller]
    pub fn daemon(&self) -> i32 {
        let mut daemons = Vec::new();
        wait_until("there is one mount daemon", WAIT_LIMIT, || {
            daemons = self.daemons();
            daemons.len() == 1
        });
        daemons[0]
    }

    /// Waits until `mnt` is mounted.
    #[track_caller]
    pub fn await_mounted(&self) {
        wait_until("mnt is mounted", WAIT_LIMIT, || self.mount_entry().is_some());
    }

    /// Waits until the database is locked.
    #[track_caller]
    pub fn await_locked(&self) {
        wait_until("the database is locked", WAIT_LIMIT, || self.is_locked());
    }

    /// Waits until the database is unlocked, for example after its daemon was killed.
    #[track_caller]
    pub fn await_unlocked(&self) {
        wait_until("the lock is free", WAIT_LIMIT, || !self.is_locked());
    }

    /// Waits until `mnt` is unmounted and the database is unlocked.
    #[track_caller]
    pub fn await_end(&self) {
        wait_until("the mount has ended", WAIT_LIMIT, || {
            self.mount_entry().is_none() && !self.is_locked()
        });
    }

    /// Returns the content as bbolt reads it. Asserts that bbolt's check passes.
    #[track_caller]
    pub fn content(&self) -> Tree {
        Oracle::shared().assert_sound(&self.db());
        Oracle::shared().dump(&self.db()).unwrap()
    }

    /// Returns the value of `key` in `bucket`, as bbolt reads it.
    #[track_caller]
    pub fn value(&self, bucket: &str, key: &str) -> Option<String> {
        self.content()
            .value(&[bucket.as_bytes().to_vec()], key.as_bytes())
            .map(|value| String::from_utf8_lossy(value).into_owned())
    }
}

impl Drop for Case {
    fn drop(&mut self) {
        // Kill the daemons before unmounting, so that a failed test does not commit.
        for pid in self.daemons() {
            kill_if_running(pid);
        }
        let table = mount_table();
        for point in table.lines().filter_map(|line| line.split(' ').nth(4)) {
            if Path::new(point).starts_with(self.dir()) {
                let unmounted = run(new_command("fusermount3").args(["-u", "-z", "-q", point]));
                if !unmounted.is_success() {
                    let _ = run(as_root("umount").args(["-i", "-l", point]));
                }
            }
        }
    }
}

/// Returns true if `path` is inside `directory`, allowing for a different root directory.
fn is_inside(path: &Path, directory: &Path) -> bool {
    let mut ancestors = path.ancestors();
    let relative = directory.strip_prefix("/").unwrap_or(directory);
    ancestors.any(|ancestor| ancestor.ends_with(relative))
}

/// Asserts that a command exited with `status`, and that its stderr contains `message`.
#[track_caller]
pub fn assert_failed(output: &Output, status: i32, message: &str) {
    assert_eq!(output.code(), Some(status), "{output}");
    assert!(output.stderr.contains(message), "expected {message:?} in {output}");
}

/// A child process, which is killed on drop.
pub struct Running(Child);

impl Running {
    /// Starts `command`. [`end`](Self::end) returns its stderr.
    pub fn start(command: &mut Command) -> Running {
        let child =
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
        Running(child.unwrap_or_else(|e| panic!("cannot run {command:?}: {e}")))
    }

    /// Returns the PID.
    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Waits until the program `name` runs in the child's process group. The shell has then set up
    /// the program's redirections.
    #[track_caller]
    pub fn await_program(&self, name: &str) {
        let group = self.id().to_string();
        let is_program = |process: fs::DirEntry| {
            let stat = fs::read_to_string(process.path().join("stat")).unwrap_or_default();
            // The fields are: PID, (name), state, parent PID, process group.
            let rest = stat.split_once(&format!("({name}) "));
            rest.is_some_and(|(_, rest)| rest.split(' ').nth(2) == Some(&group))
        };
        wait_until(&format!("{name} runs"), WAIT_LIMIT, || {
            fs::read_dir("/proc").unwrap().flatten().any(is_program)
        });
    }

    pub fn is_running(&mut self) -> bool {
        self.0.try_wait().is_ok_and(|status| status.is_none())
    }

    /// Sends the signal `name` to the process.
    #[track_caller]
    pub fn signal(&self, name: &str) {
        signal(name, &self.id().to_string());
    }

    /// Sends the signal `name` to the process group, as a terminal does.
    #[track_caller]
    pub fn signal_group(&self, name: &str) {
        signal(name, &format!("-{}", self.id()));
    }

    /// Waits for the process to exit. Returns the exit status as a shell reports it, and stderr.
    #[track_caller]
    pub fn end(mut self) -> (i32, String) {
        wait_until("a process has ended", WAIT_LIMIT, || !self.is_running());
        let status = self.0.wait().unwrap();
        let mut message = String::new();
        if let Some(mut stderr) = self.0.stderr.take() {
            // Read only once: a process that the child left behind may keep the pipe open.
            let mut bytes = vec![0; 64 << 10];
            let n = stderr.read(&mut bytes).unwrap_or(0);
            message = String::from_utf8_lossy(&bytes[..n]).into_owned();
        }
        let code = status.code().or(status.signal().map(|signal| 128 + signal));
        (code.unwrap_or(-1), message)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if self.is_running() {
            let _ = self.0.kill();
            let _ = self.0.wait();
        }
    }
}

/// Sends the signal `name` to `pid`.
#[track_caller]
pub fn signal(name: &str, pid: &str) {
    // The shell's builtin: a minimal system has no program `kill`.
    run(new_command("bash").args(["-c", &format!("kill -s {name} -- {pid}")])).expect_success();
}

/// Runs `act` while the database is locked, as if by another program. The lock is released
/// explicitly, because a child that another test is forking shares the descriptor.
pub fn while_in_use<T>(database: &Path, act: impl FnOnce() -> T) -> T {
    let holder = File::options().read(true).write(true).open(database).unwrap();
    holder.lock().unwrap();
    let result = act();
    holder.unlock().unwrap();
    result
}

fn make_rich(db: &Path) {
    let b = bucket([
        ("binary", value([0, 1, 0xff])),
        ("empty", value("")),
        ("json", value(r#"{"id":9223940723929199765,"name":"x"}"#)),
        ("line", value("one\ntwo\nthree\n")),
        ("text", value("some text")),
    ]);
    let c = bucket([("deep", bucket([("k", value("v"))]))]);
    let content = tree([("b", b), ("c", c), ("d", bucket([]))]);
    Oracle::shared().create(db, &content, Options::default()).unwrap();
}
