//! Temporary directories that are kept for inspection if the test fails.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::environment::reset_process;
use super::process::{as_root, is_root, run};

/// A temporary directory. Dropping it removes the directory, unless the thread is panicking.
pub struct TempDir {
    path: PathBuf,
}

impl TempDir {
    /// Creates `boltfs-NAME-RANDOM` in the system's temporary directory.
    pub fn new(name: &str) -> Self {
        reset_process();
        let directory = tempfile::Builder::new()
            .prefix(&format!("boltfs-{name}-"))
            // Some tests run programs as other users.
            .permissions(Permissions::from_mode(0o755))
            .tempdir()
            .expect("failed to create a temporary directory")
            // `tempfile` cannot remove root's files, so `drop` does the cleanup.
            .keep();
        // Tests compare paths that programs print, which have their symbolic links resolved.
        let path = directory.canonicalize().expect("failed to resolve the temporary directory");
        TempDir { path }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn join(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("kept for inspection: {}", self.path.display());
            return;
        }
        let removed = fs::remove_dir_all(&self.path);
        // The test may have created files as root.
        if removed.is_err() && self.path.exists() && !is_root() {
            let _ = run(as_root("rm").args(["-rf", "--one-file-system"]).arg(&self.path));
        }
    }
}
