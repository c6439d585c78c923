//! A database mounted by the real `boltfs`.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use super::environment::new_command;
use super::process::{Output, kill_if_running, processes_with, run, wait_until};
use super::temp::TempDir;

/// The program under test.
pub const BOLTFS: &str = env!("CARGO_BIN_EXE_boltfs");

/// Defines `hold_commit`, which stops the mount daemon `$daemon` before the first write of its
/// commit, `await_commit`, which waits until the daemon is there, and `finish_commit`.
/// `has_waiting_open` succeeds if a process waits for the daemon's lease.
///
/// `await_tracer TRACER PID` waits until strace has attached to every thread of a process, and ends
/// the script if strace exits first.
pub const BARRIER: &str = r#"
await_tracer() {
    for task in /proc/$2/task/*; do
        while grep -qs 'TracerPid:[^0-9]*0' $task/status; do
            if ! grep -qs 'State:.[^Z]' /proc/$1/status; then
                echo "strace cannot attach to process $2. Install strace, and run this test as" \
                    "root or after: sudo sysctl kernel.yama.ptrace_scope=0" >&2
                exit 98
            fi
            sleep 0.01
        done
    done
}
hold_commit() {
    strace -f -p $daemon -o trace -e trace=pwrite64 -e inject=pwrite64:delay_enter=600s 2>/dev/null &
    tracer=$!
    trap 'kill -KILL $(jobs -p) 2>/dev/null || true' EXIT
    await_tracer $tracer $daemon
}
await_commit() { until grep -q pwrite64 trace; do sleep 0.01; done; }
finish_commit() { kill -KILL $tracer; wait $daemon; }
has_waiting_open() { grep -q "LEASE *BREAKING.* $daemon " /proc/locks; }
"#;

/// A live mount in a temporary directory, which is unmounted on drop.
pub struct Mount {
    point: PathBuf,
    /// The warnings that `boltfs` printed while mounting.
    pub stderr: String,
    _directory: TempDir,
}

impl Mount {
    /// Mounts `database`, and panics on failure. `options` precede the database argument.
    #[track_caller]
    pub fn new(database: &Path, options: &[&str]) -> Mount {
        match Mount::try_new(database, options) {
            Ok(mount) => mount,
            Err(output) => panic!("{output}"),
        }
    }

    /// Like [`new`](Self::new), but commits save undo records, as they do by default.
    #[track_caller]
    pub fn with_undo_records(database: &Path, options: &[&str]) -> Mount {
        let mut command = boltfs().args(options).arg(database);
        command.0.env_remove("BOLTFS_UNDO");
        Mount::start(command).unwrap_or_else(|output| panic!("{output}"))
    }

    /// Mounts `database` in the background.
    ///
    /// # Errors
    /// Returns the output of `boltfs` if it fails.
    #[track_caller]
    pub fn try_new(database: &Path, options: &[&str]) -> Result<Mount, Output> {
        Mount::start(boltfs().args(options).arg(database))
    }

    /// Runs `command` with a new mount point as its last argument.
    #[track_caller]
    fn start(command: Boltfs) -> Result<Mount, Output> {
        let directory = TempDir::new("mount");
        let point = directory.join("mnt");
        fs::create_dir(&point).unwrap();
        let mut mount = Mount { point, stderr: String::new(), _directory: directory };
        let output = command.arg(&mount.point).run();
        if !output.is_success() {
            assert!(!is_mounted(&mount.point), "{output}\nfailed, but left a mount");
            return Err(output);
        }
        assert!(is_mounted(&mount.point), "{output}\nsucceeded, but nothing is mounted");
        mount.stderr = output.stderr;
        Ok(mount)
    }

    /// Returns the mount point.
    pub fn path(&self) -> &Path {
        &self.point
    }

    pub fn join(&self, path: &str) -> PathBuf {
        self.point.join(path)
    }

    /// Like [`join`](Self::join), for a path that may not be UTF-8.
    pub fn join_bytes(&self, path: &[u8]) -> PathBuf {
        self.point.join(OsStr::from_bytes(path))
    }

    /// Runs a bash script in the mount, asserts that it succeeds, and returns its stdout.
    #[track_caller]
    pub fn sh(&self, line: &str) -> String {
        super::process::sh(&self.point, line).expect_success().text()
    }

    /// Runs `boltfs umount`, asserts that it succeeds, and returns its report.
    ///
    /// Retries while the mount is busy: between fork and exec, the child of another test holds a
    /// copy of every descriptor that this test had open in the mount.
    #[track_caller]
    pub fn umount(self) -> String {
        let started = Instant::now();
        let mut output = self.umount_with(&[]);
        while output.stderr.contains(" is in use") && started.elapsed() < Duration::from_secs(5) {
            std::thread::sleep(Duration::from_millis(20));
            output = self.umount_with(&[]);
        }
        let output = output.expect_success();
        assert!(!is_mounted(&self.point), "{output}\nstill mounted");
        output.stderr
    }

    /// Runs `boltfs umount` with `options`, without checking the result.
    #[track_caller]
    pub fn umount_with(&self, options: &[&str]) -> Output {
        boltfs().arg("umount").args(options).arg(&self.point).run()
    }

    /// Returns the PIDs of the mount's processes.
    pub fn processes(&self) -> Vec<i32> {
        processes_with(&[self.point.as_os_str()])
    }

    /// Waits until the mount's processes have exited, after an asynchronous unmount.
    #[track_caller]
    pub fn wait_until_gone(&self) {
        wait_until("boltfs has ended", Duration::from_secs(30), || self.processes().is_empty());
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        if is_mounted(&self.point) {
            // Kill the daemon before unmounting, so that a failed test does not commit.
            for pid in self.processes() {
                kill_if_running(pid);
            }
            let unmounted =
                run(new_command("fusermount3").args(["-u", "-z", "-q"]).arg(&self.point));
            if !unmounted.is_success() {
                let _ = run(new_command("umount").args(["-i", "-l"]).arg(&self.point));
            }
        }
        for pid in self.processes() {
            kill_if_running(pid);
        }
    }
}

/// A builder for a `boltfs` command line.
pub struct Boltfs(Command);

/// Returns an empty `boltfs` command line.
pub fn boltfs() -> Boltfs {
    Boltfs(new_command(BOLTFS))
}

impl Boltfs {
    pub fn arg(mut self, argument: impl AsRef<OsStr>) -> Boltfs {
        self.0.arg(argument);
        self
    }

    pub fn args(mut self, arguments: &[&str]) -> Boltfs {
        self.0.args(arguments);
        self
    }

    /// Runs the command to completion.
    #[track_caller]
    pub fn run(mut self) -> Output {
        run(&mut self.0)
    }

    /// Returns the underlying command.
    pub fn command(self) -> Command {
        self.0
    }
}

/// Returns true if `point` is a mount point.
pub fn is_mounted(point: &Path) -> bool {
    let table = mount_table();
    // Temporary directories have no character that the table escapes.
    table.lines().any(|line| line.split(' ').nth(4) == point.to_str())
}

/// Returns the mount table. Other tests may have mount points that are not UTF-8.
pub fn mount_table() -> String {
    let table = fs::read("/proc/self/mountinfo").unwrap();
    String::from_utf8_lossy(&table).into_owned()
}

/// Excludes the other tests that drop the kernel's caches, or that rely on their content, until the
/// returned file is closed. A mutex would miss a test that sudo reruns in another process.
pub fn lock_kernel_caches() -> fs::File {
    let lock = fs::File::open(BOLTFS).unwrap();
    lock.lock().unwrap();
    lock
}
