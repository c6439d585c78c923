//! A real memory limit for child processes, with cgroup v1 or v2. Needs root. The benchmarks use
//! this file too.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use std::{fs, io, process, thread};

/// A cgroup with a memory limit. As in a pod, its processes run in a child without a limit.
pub struct MemoryLimit {
    outer: PathBuf,
    inner: PathBuf,
}

impl MemoryLimit {
    /// Creates the cgroups, with a limit of `bytes`.
    pub fn new(bytes: u64) -> io::Result<MemoryLimit> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("boltfs-{}-{}", process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let memberships = fs::read_to_string("/proc/self/cgroup")?;
        let own_v1 = memberships.lines().find_map(|line| Some(line.split_once(":memory:/")?.1));
        let parent = match own_v1 {
            Some(own) => {
                // A container has its own cgroup at the root of the mount.
                let root = Path::new("/sys/fs/cgroup/memory");
                Some(root.join(own)).filter(|own| own.exists()).unwrap_or(root.to_owned())
            }
            // In cgroup v2, only the root may have both processes and children with limits.
            None => PathBuf::from("/sys/fs/cgroup"),
        };
        let outer = parent.join(name);
        let limit = MemoryLimit { inner: outer.join("inner"), outer };
        fs::create_dir(&limit.outer)?;
        let file = if own_v1.is_some() { "memory.limit_in_bytes" } else { "memory.max" };
        fs::write(limit.outer.join(file), bytes.to_string())?;
        fs::create_dir(&limit.inner)?;
        Ok(limit)
    }

    /// Returns the shell command that puts the shell and its later children under the limit.
    pub fn enter(&self) -> String {
        format!("echo $$ >'{}/cgroup.procs'", self.inner.display())
    }

    /// Returns the number of page faults under the limit that found their page neither cached nor
    /// requested. Unlike the count of a process, this leaves out waits for a read in progress.
    #[allow(dead_code)] // in the benchmarks
    pub fn major_faults(&self) -> u64 {
        let stat = fs::read_to_string(self.outer.join("memory.stat")).unwrap();
        let field = |name| stat.lines().find_map(|line| line.strip_prefix(name)?.parse().ok());
        field("total_pgmajfault ").or(field("pgmajfault ")).expect("the cgroup counts faults")
    }
}

impl Drop for MemoryLimit {
    fn drop(&mut self) {
        // A mount daemon may still be exiting.
        for _ in 0..500 {
            match fs::remove_dir(&self.inner) {
                Err(e) if e.kind() == io::ErrorKind::ResourceBusy => {
                    thread::sleep(Duration::from_millis(10));
                }
                _ => break,
            }
        }
        let _ = fs::remove_dir(&self.outer);
    }
}
