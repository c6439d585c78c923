//! The test harness: a mounted sample database, its expected content, and a scratch directory.

mod sample;

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, SystemTime};

use crate::common::environment::new_command;
use crate::common::mount::{BOLTFS, is_mounted};
use crate::common::process::{
    Output, WAIT_LIMIT, is_root, kill_if_running, processes_with, run, run_within, script,
    wait_until,
};
use crate::common::tree::{Edit, Tree};
use crate::common::{Bulk, Options, Oracle, TempDir};
pub use sample::{MEMBER_A, MEMBER_B, sample};

/// The user who mounts the database and runs the tools.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum User {
    /// The user who runs the tests.
    Caller,
    /// `nobody`, who mounts through `fusermount3`. If the caller is not root, the caller.
    Ordinary,
}

const NOBODY: u32 = 65_534;

/// The paths of [`MEMBER_A`] and [`MEMBER_B`].
pub const PATH_A: &str = "members/80020537c70f3495";
pub const PATH_B: &str = "members/cebdf10928a06f3c";

/// A mounted database, and the content that is expected after the commit.
pub struct TestMount {
    user: User,
    /// Contains `db`, `mnt`, `out` (a scratch directory) and `home`.
    directory: TempDir,
    /// The content at the time of the mount.
    before: Tree,
    /// The content that is expected after the commit.
    expected: Tree,
}

impl TestMount {
    /// Mounts the sample database.
    #[track_caller]
    pub fn new(user: User) -> TestMount {
        TestMount::of(user, sample())
    }

    /// Mounts a database with this content.
    #[track_caller]
    pub fn of(user: User, content: Tree) -> TestMount {
        let mount = TestMount::with_file(user, content, |file, content| {
            Oracle::shared().create(file, content, without_fsync())
        });
        mount.start(&[]);
        mount
    }

    /// Mounts a database whose bucket `bucket-000000` has `keys` keys.
    #[track_caller]
    pub fn large(user: User, keys: u32) -> TestMount {
        let bulk = Bulk { keys, value: 100, seed: 1, ..Bulk::default() };
        let mut mount = TestMount::with_file(user, Tree::default(), |file, _| {
            Oracle::shared().create_bulk(file, &bulk, without_fsync())
        });
        mount.before = Oracle::shared().dump(&mount.database()).unwrap();
        mount.expected = mount.before.clone();
        mount.start(&[]);
        mount
    }

    #[track_caller]
    fn with_file<E: std::fmt::Display>(
        user: User,
        content: Tree,
        create: impl FnOnce(&Path, &Tree) -> Result<(), E>,
    ) -> TestMount {
        let directory = TempDir::new("tools");
        let mount = TestMount { user, directory, expected: content.clone(), before: content };
        // If vim cannot put a swap file next to the file, it tries ~/tmp and then /var/tmp, which
        // all tests share.
        for name in ["mnt", "out", "home", "home/tmp"] {
            fs::create_dir(mount.directory.join(name)).unwrap();
        }
        create(&mount.database(), &mount.before)
            .unwrap_or_else(|e| panic!("failed to create the database: {e}"));
        // rsync and find compare times, so the database must be older than the test's files.
        let an_hour_ago = SystemTime::now() - Duration::from_secs(3600);
        let file = fs::File::options().write(true).open(mount.database()).unwrap();
        file.set_modified(an_hour_ago).unwrap();
        fs::set_permissions(mount.database(), fs::Permissions::from_mode(0o644)).unwrap();
        if mount.switches_user() {
            for name in ["", "db", "mnt", "out", "home", "home/tmp"] {
                let path = mount.directory.join(name);
                chown(&path, Some(NOBODY), Some(NOBODY))
                    .unwrap_or_else(|e| panic!("chown {}: {e}", path.display()));
            }
        }
        mount
    }

    pub fn database(&self) -> PathBuf {
        self.directory.join("db")
    }

    pub fn mount_point(&self) -> PathBuf {
        self.directory.join("mnt")
    }

    /// Returns the scratch directory, which is `$OUT` in scripts.
    pub fn out(&self) -> PathBuf {
        self.directory.join("out")
    }

    /// Returns true if commands must switch from root to `nobody`.
    fn switches_user(&self) -> bool {
        self.user == User::Ordinary && is_root()
    }

    /// Returns a command that runs as the test's user, with the mount point in `$MNT`, the scratch
    /// directory in `$OUT`, and its own home directory.
    pub fn command(&self, program: &str) -> Command {
        let mut command =
            if self.switches_user() { as_nobody(program) } else { new_command(program) };
        command
            .env("MNT", self.mount_point())
            .env("OUT", self.out())
            .env("HOME", self.directory.join("home"));
        command.envs([("GIT_PAGER", "cat"), ("EDITOR", "false")]);
        command.current_dir("/");
        command
    }

    /// Returns the path by which the test's user can run `boltfs`.
    fn boltfs(&self) -> &'static str {
        if self.switches_user() { boltfs_for_nobody() } else { BOLTFS }
    }

    /// Mounts the database.
    #[track_caller]
    pub fn start(&self, options: &[&str]) {
        run(self.command(self.boltfs()).args(options).arg(self.database()).arg(self.mount_point()))
            .expect_success();
        assert!(is_mounted(&self.mount_point()));
    }

    /// Runs a bash script in the mount, without checking the result.
    #[track_caller]
    pub fn try_sh(&self, line: &str) -> Output {
        // Even root cannot enter another user's mount, so the shell changes directory itself.
        let line = script(&format!("cd \"$MNT\"\n{line}"));
        run_within(WAIT_LIMIT, self.command("bash").args(["-euo", "pipefail", "-c", &line]))
    }

    /// Runs a bash script in the mount, and returns its stdout. Asserts that it succeeds with an
    /// empty stderr.
    #[track_caller]
    pub fn sh(&self, line: &str) -> String {
        let output = self.try_sh(line).expect_success();
        assert!(output.stderr.is_empty(), "{output}");
        output.text()
    }

    /// Runs a Python program in the mount, and asserts that it succeeds. The program may be
    /// indented.
    #[track_caller]
    pub fn python(&self, program: &str) {
        let run_stdin = "import sys, textwrap; exec(textwrap.dedent(sys.stdin.read()))";
        self.sh(&format!("python3 -c '{run_stdin}' <<'end'\n{program}\nend"));
    }

    /// Runs a bash script in the mount, and asserts that it fails with `message` in its stderr.
    #[track_caller]
    pub fn assert_fails(&self, line: &str, message: &str) {
        let output = self.try_sh(line).expect_failure();
        assert!(output.stderr.contains(message), "no `{message}` in {output}");
    }

    /// Returns the lines of `.boltfs/pending`, with the nonempty columns joined by a space.
    #[track_caller]
    pub fn pending(&self) -> Vec<String> {
        let columns = |line: &str| {
            line.split('\t')
                .filter(|column| !matches!(*column, "" | "-"))
                .collect::<Vec<_>>()
                .join(" ")
        };
        self.sh("cat .boltfs/pending").lines().map(columns).collect()
    }

    /// Waits until no process has its working directory in the mount.
    #[track_caller]
    pub fn wait_until_unused(&self) {
        let is_inside = |pid: &str| {
            fs::read_link(format!("/proc/{pid}/cwd"))
                .is_ok_and(|at| at.starts_with(self.mount_point()))
        };
        wait_until("no process uses the mount", WAIT_LIMIT, || {
            let processes = fs::read_dir("/proc").unwrap().flatten();
            !processes
                .filter_map(|entry| entry.file_name().into_string().ok())
                .any(|pid| is_inside(&pid))
        });
    }

    /// Asserts that exactly these changes are pending.
    #[track_caller]
    pub fn assert_pending(&self, expected: &[&str]) {
        assert_eq!(self.pending(), expected);
    }

    /// Expects the key at `path` to have this value after the commit.
    pub fn expect_value(&mut self, path: &str, value: impl AsRef<[u8]>) {
        let (path, key) = split(path);
        self.apply(Edit::Put { path, key, value: value.as_ref().to_vec() });
    }

    /// Expects the key at `path` to be deleted.
    pub fn expect_deleted(&mut self, path: &str) {
        let (path, key) = split(path);
        self.apply(Edit::Delete { path, key });
    }

    /// Expects a new, empty bucket at `path`.
    pub fn expect_bucket(&mut self, path: &str) {
        self.apply(Edit::CreateBucket { path: path_keys(path) });
    }

    /// Expects the bucket at `path` to be deleted.
    pub fn expect_bucket_deleted(&mut self, path: &str) {
        self.apply(Edit::DeleteBucket { path: path_keys(path) });
    }

    /// Expects the key or bucket at `from` to be moved to `to`.
    pub fn expect_moved(&mut self, from: &str, to: &str) {
        let (bucket, key) = split(from);
        let source = self.expected.bucket_mut(&bucket).unwrap();
        let node = source.nodes.remove(&key).unwrap();
        let (bucket, key) = split(to);
        let target = self.expected.bucket_mut(&bucket).unwrap();
        target.nodes.insert(key, node);
    }

    /// Returns the expected content of the bucket at `path`.
    pub fn expected(&mut self, path: &str) -> &mut Tree {
        self.expected.bucket_mut(&path_keys(path)).expect("no such bucket")
    }

    fn apply(&mut self, edit: Edit) {
        self.expected.apply(&edit).unwrap_or_else(|e| panic!("{edit:?}: {e}"));
    }

    /// Unmounts, and asserts that the database is consistent and has exactly the expected content.
    /// Returns the commit's report.
    #[track_caller]
    pub fn commit(mut self) -> String {
        self.unmount_and_verify()
    }

    #[track_caller]
    fn unmount_and_verify(&mut self) -> String {
        let pending = self.pending();
        let old = self.file_state();
        let output =
            run(self.command(self.boltfs()).arg("umount").arg(self.mount_point())).expect_success();
        assert!(!is_mounted(&self.mount_point()), "{output}\nstill mounted");
        let found =
            Oracle::shared().dump(&self.database()).unwrap_or_else(|e| panic!("{output}\n{e}"));
        self.expected
            .assert_same(&found, &format!("{output}\npending was {pending:#?}\nthe database"));
        Oracle::shared().assert_sound(&self.database());
        if pending.is_empty() {
            assert!(output.stderr.contains("nothing to commit"), "{output}");
            assert!(old == self.file_state(), "{output}\nthe file was written to");
        } else {
            assert!(output.stderr.contains("committed transaction"), "{output}");
        }
        self.before = found;
        output.stderr
    }

    /// Commits, and mounts again with these options.
    #[track_caller]
    pub fn commit_and_mount(&mut self, options: &[&str]) {
        self.unmount_and_verify();
        self.start(options);
    }

    fn file_state(&self) -> FileState {
        let metadata = fs::metadata(self.database()).unwrap();
        FileState {
            content: fs::read(self.database()).unwrap(),
            inode: metadata.ino(),
            modified: metadata.modified().unwrap(),
        }
    }

    /// Like [`commit`](Self::commit), and asserts that nothing is pending.
    #[track_caller]
    pub fn commit_nothing(self) {
        assert!(self.expected == self.before, "the test expects a change");
        self.assert_pending(&[]);
        self.commit();
    }
}

impl Drop for TestMount {
    fn drop(&mut self) {
        let point = self.mount_point();
        let processes = || processes_with(&[point.as_os_str()]);
        if is_mounted(&point) {
            // Kill the daemon before unmounting, so that a failed test does not commit.
            for pid in processes() {
                kill_if_running(pid);
            }
            let unmounted = run(new_command("fusermount3").args(["-u", "-z", "-q"]).arg(&point));
            if !unmounted.is_success() {
                let _ = run(new_command("umount").args(["-i", "-l"]).arg(&point));
            }
        }
    }
}

/// The properties of the database file that an empty commit must not change.
#[derive(PartialEq, Eq)]
struct FileState {
    content: Vec<u8>,
    inode: u64,
    modified: SystemTime,
}

fn without_fsync() -> Options {
    Options { no_sync: true, ..Options::default() }
}

fn as_nobody(program: &str) -> Command {
    let id = NOBODY.to_string();
    let mut command = new_command("setpriv");
    command.args(["--reuid", &id, "--regid", &id]);
    command.args(["--clear-groups", "--inh-caps=-all", program]);
    command
}

/// Returns the path of `boltfs`, or of a copy if `nobody` cannot access the build directory.
fn boltfs_for_nobody() -> &'static str {
    static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
    let program = PROGRAM.get_or_init(|| {
        let mut command = as_nobody(BOLTFS);
        command.arg("--help");
        let status = command.stdout(Stdio::null()).stderr(Stdio::null()).status();
        if status.expect("setpriv of util-linux runs").success() {
            return BOLTFS.into();
        }
        // A static is never dropped, so a temporary directory would leak in every run. All runs
        // share one path instead.
        let directory = std::env::temp_dir().join("boltfs-tools-program");
        fs::create_dir_all(&directory).unwrap();
        let program = directory.join("boltfs");
        let copy = tempfile::NamedTempFile::new_in(&directory).unwrap().into_temp_path();
        fs::copy(BOLTFS, &copy).unwrap();
        copy.persist(&program).unwrap();
        program
    });
    program.to_str().unwrap()
}

/// Splits a path into keys. An empty path is the root.
fn path_keys(path: &str) -> Vec<Vec<u8>> {
    path.split('/').filter(|key| !key.is_empty()).map(|key| key.as_bytes().to_vec()).collect()
}

fn split(path: &str) -> (Vec<Vec<u8>>, Vec<u8>) {
    let mut path = path_keys(path);
    let key = path.pop().expect("a path is not empty");
    (path, key)
}
