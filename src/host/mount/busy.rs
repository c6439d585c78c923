//! Finds the processes that use a mount, without sending a request to the mounted file system.

use std::collections::BTreeSet;
use std::fmt;
use std::fs;

use rustix::fs::{Mode, OFlags};

use crate::host::mount::mountinfo::{Device, Mount};
use crate::host::process::procfs::{
    DescriptorInfo, LEARN, argument, descriptor_info, descriptors, mount_of, name, other_pids,
};
use crate::host::text::quote::Quotable;

/// A process that keeps a mount from being unmounted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// The PID.
    pub pid: u32,
    /// The command name.
    pub name: String,
    /// How the process uses the mount, as a verb phrase: "has its working directory in it".
    pub usage: String,
}

impl fmt::Display for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (pid {}) {}", self.name, self.pid, self.usage)
    }
}

/// Lists the other processes that use a mount.
pub fn users(mount: &Mount) -> Vec<User> {
    other_pids()
        .into_iter()
        // The helper that reads a mount's secret exits in a moment.
        .filter(|&pid| argument(pid, 1).is_none_or(|word| word != LEARN))
        .filter_map(|pid| Some(User { pid, name: name(pid), usage: describe_usage(pid, mount)? }))
        .collect()
}

/// Returns how the process uses `mount`, if it does.
fn describe_usage(pid: u32, mount: &Mount) -> Option<String> {
    for (link, usage) in
        [("cwd", "has its working directory in it"), ("root", "has its root directory in it")]
    {
        let link = format!("/proc/{pid}/{link}");
        // Compare the path first: opening it could block on another file system.
        let is_below_mount =
            fs::read_link(&link).is_ok_and(|place| place.starts_with(&mount.point));
        if is_below_mount && mount_behind(&link) == Some(mount.id) {
            return Some(usage.to_owned());
        }
    }
    for (number, path) in descriptors(pid) {
        let Some(info) = descriptor_info(&format!("/proc/{pid}/fdinfo/{number}")) else {
            continue;
        };
        if info.mount_id == mount.id && !is_inspection(pid, info) {
            let open_path = fs::read_link(path).unwrap_or_else(|_| mount.point.clone());
            return Some(format!("has {} open", open_path.maybe_quote()));
        }
    }
    let is_mapped = !mapped_by(pid, mount.device).is_empty();
    is_mapped.then(|| "has a file of it mapped".to_owned())
}

/// Returns true if the descriptor is one with which boltfs identifies a mount: in [`mount_behind`],
/// or in the mount daemon before it unmounts. Such a descriptor is closed in a moment, and the user
/// must not be told to stop the daemon.
fn is_inspection(pid: u32, descriptor: DescriptorInfo) -> bool {
    descriptor.is_path_only && name(pid) == "boltfs"
}

/// Returns the inode numbers of the mount's files that visible processes have mapped.
pub fn mapped(device: Device) -> BTreeSet<u64> {
    other_pids().into_iter().flat_map(|pid| mapped_by(pid, device)).collect()
}

/// Lists the inodes on `device` that a process has mapped. A line of `/proc/PID/maps` reads
/// `7f5c1000-7f5c2000 rw-s 00000000 00:2f 1234 /mnt/b/k`.
fn mapped_by(pid: u32, device: Device) -> Vec<u64> {
    let maps = fs::read_to_string(format!("/proc/{pid}/maps")).unwrap_or_default();
    let device = format!("{:02x}:{:02x}", device.major, device.minor);
    let inode_in = |line: &str| {
        let mut fields = line.split_whitespace().skip(3);
        if fields.next()? != device {
            return None;
        }
        fields.next()?.parse().ok()
    };
    maps.lines().filter_map(inode_in).collect()
}

/// Returns the ID of the mount that a link in `/proc` leads to. `O_PATH` sends no FUSE request.
fn mount_behind(link: &str) -> Option<u64> {
    let place = rustix::fs::open(link, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).ok()?;
    mount_of(&place)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;
    use std::thread;

    use super::*;
    use crate::host::mount::mountinfo;

    /// Runs `sleep` as `program`, and returns its entry among the users of `/proc`.
    fn user_of_proc(program: &str, configure: impl FnOnce(&mut Command)) -> Option<User> {
        let directory = tempfile::tempdir().unwrap();
        let link = directory.path().join(program);
        std::os::unix::fs::symlink("/bin/sleep", &link).unwrap();
        let mut command = Command::new(link);
        configure(command.arg("60"));
        let mut child = command.spawn().unwrap();
        // `spawn` can return before the kernel has renamed the child.
        while name(child.id()) != program {
            thread::yield_now();
        }
        let proc = mountinfo::at(Path::new("/proc")).unwrap().unwrap();
        let users = users(&proc);
        child.kill().unwrap();
        child.wait().unwrap();
        users.into_iter().find(|user| user.pid == child.id())
    }

    #[test]
    fn a_process_uses_the_mount_that_it_works_in() {
        let user = user_of_proc("sleep", |command| {
            command.current_dir("/proc/tty");
        });
        let user = user.unwrap();
        assert_eq!(
            user.to_string(),
            format!("sleep (pid {}) has its working directory in it", user.pid)
        );
    }

    #[test]
    fn boltfs_does_not_use_a_mount_that_it_only_inspects() {
        let is_user = |program, flags| {
            let open = rustix::fs::open("/proc/tty", flags | OFlags::CLOEXEC, Mode::empty());
            let user = user_of_proc(program, |command| {
                command.stdin(open.unwrap());
            });
            user.is_some()
        };
        assert!(!is_user("boltfs", OFlags::PATH));
        assert!(is_user("boltfs", OFlags::RDONLY));
        assert!(is_user("sleep", OFlags::PATH));
    }
}
