//! The tmpfs directory behind bindfs, a FUSE file system that only passes each request on.

use super::data::Place;
use super::mount::{Mount, run};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

/// Lets the kernel keep names, attributes and data, as in a mount of boltfs. By default, it would
/// ask bindfs again after a second, and would ask for an extended attribute before each write.
const OPTIONS: &str =
    "no-allow-other,xattr-none,kernel_cache,entry_timeout=86400,attr_timeout=86400";

/// A live mount of bindfs, which is unmounted on drop.
pub struct Bindfs {
    source: PathBuf,
    point: PathBuf,
    server: Child,
}

impl Bindfs {
    /// Mounts the tmpfs directory of `place`. The mount may miss later changes that bypass it.
    pub fn new(place: &Place) -> Bindfs {
        let source = place.shm("");
        let point = Mount::point(&place.disk("bindfs"));
        let device = |path: &Path| fs::metadata(path).unwrap().dev();
        let unmounted = device(&point);
        let mut command = Command::new("bindfs");
        command.args(["-f", "-o", OPTIONS]);
        // Without this option, libfuse 2 gets writes in pieces of 4 KiB. libfuse 3 rejects it.
        if uses_libfuse_2() {
            command.args(["-o", "big_writes"]);
        }
        let server = command.arg(&source).arg(&point).spawn().expect("bindfs runs");
        let mut mount = Bindfs { source, point, server };
        while device(&mount.point) == unmounted {
            assert!(mount.server.try_wait().unwrap().is_none(), "{command:?} has failed");
            std::thread::sleep(Duration::from_millis(2));
        }
        mount
    }

    /// Returns the path in the mount for a path in the tmpfs directory.
    pub fn path_of(&self, path: &Path) -> PathBuf {
        self.point.join(path.strip_prefix(&self.source).unwrap())
    }
}

impl Drop for Bindfs {
    fn drop(&mut self) {
        let _ = Command::new("fusermount3").args(["-u", "-z"]).arg(&self.point).output();
        // The server must not use a core during the next measurement.
        let _ = self.server.kill();
        let _ = self.server.wait();
        let _ = fs::remove_dir(&self.point);
    }
}

fn uses_libfuse_2() -> bool {
    let version = run(Command::new("bindfs").arg("--fuse-version"));
    String::from_utf8_lossy(&version).contains(" 2.")
}
