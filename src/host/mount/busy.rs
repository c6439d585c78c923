//! Finds the processes that use a mount, without sending a request to the mounted file system.

use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Mode, OFlags, StatxFlags};
use rustix::io::Errno;

use crate::host::mount::mountinfo::{self, Device, Mount};
use crate::host::process::procfs::{
    DescriptorInfo, LEARN, argument, descriptor_info, descriptors, mount_of, name, other_pids,
    path_of_descriptor,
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
    find(|pid| describe_usage(pid, mount))
}

/// Lists the processes that can write to an open file on `device`, through whichever mount.
pub fn writers(device: Device) -> Vec<User> {
    find(|pid| {
        if let Some(link) = written_file(pid, device) {
            let path = fs::read_link(&link).unwrap_or(link);
            return Some(format!("has {} open for writing", path.maybe_quote()));
        }
        let is_mapped = mapped_by(pid, device).iter().any(|mapping| mapping.writes_file);
        is_mapped.then(|| "has a file mapped for writing".to_owned())
    })
}

/// Returns the link in `/proc` to a file on `device` that the process has open for writing.
pub fn written_file(pid: u32, device: Device) -> Option<PathBuf> {
    descriptors(pid).into_iter().find_map(|(number, link)| {
        if !is_on(&link, device) {
            return None;
        }
        let info = descriptor_info(&format!("/proc/{pid}/fdinfo/{number}"))?;
        (info.is_writable && !is_reused(&link, device, info)).then_some(link)
    })
}

/// Returns true if `info` may describe another file than the one on `device` to which `link` led.
/// A loop that reads the mount and writes elsewhere uses one descriptor number for both.
fn is_reused(link: &Path, device: Device, info: DescriptorInfo) -> bool {
    match rustix::fs::open(link, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()) {
        Ok(file) => {
            !is_on(&path_of_descriptor(&file), device)
                || mount_of(&file).is_some_and(|id| id != info.mount_id)
        }
        Err(e) => e == Errno::NOENT,
    }
}

/// Lists the processes that keep the file system on `device` alive after it was unmounted here.
pub fn holders(device: Device) -> Vec<User> {
    find(|pid| {
        let is_inside = |link| is_on(Path::new(&format!("/proc/{pid}/{link}")), device);
        let usage = if is_inside("cwd") || is_inside("root") {
            "has its working directory in it"
        } else if descriptors(pid).iter().any(|(_, link)| is_on(link, device)) {
            "has a file of it open"
        } else if !mapped_by(pid, device).is_empty() {
            "has a file of it mapped"
        } else if mountinfo::of_process(pid).ok()?.iter().any(|mount| mount.device == device) {
            "has it in another mount namespace"
        } else {
            return None;
        };
        Some(usage.to_owned())
    })
}

/// Lists the other processes for which `usage` returns a description.
fn find(usage: impl Fn(u32) -> Option<String>) -> Vec<User> {
    other_pids()
        .into_iter()
        // The helper that reads a mount's secret exits in a moment.
        .filter(|&pid| argument(pid, 1).is_none_or(|word| word != LEARN))
        .filter_map(|pid| Some(User { pid, name: name(pid), usage: usage(pid)? }))
        .collect()
}

/// Returns true if a link in `/proc` leads to a file on `device`. Asks for no attribute, so that
/// the kernel answers without the file's server.
fn is_on(link: &Path, device: Device) -> bool {
    rustix::fs::statx(CWD, link, AtFlags::STATX_DONT_SYNC, StatxFlags::empty())
        .is_ok_and(|stat| Device { major: stat.stx_dev_major, minor: stat.stx_dev_minor } == device)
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
    other_pids()
        .into_iter()
        .flat_map(|pid| mapped_by(pid, device))
        .map(|mapping| mapping.inode)
        .collect()
}

/// A memory mapping of a file.
struct Mapping {
    inode: u64,
    /// The mapping is shared and writable.
    writes_file: bool,
}

/// Lists the files on `device` that a process has mapped. A line of `/proc/PID/maps` reads
/// `7f5c1000-7f5c2000 rw-s 00000000 00:2f 1234 /mnt/b/k`.
fn mapped_by(pid: u32, device: Device) -> Vec<Mapping> {
    let maps = fs::read_to_string(format!("/proc/{pid}/maps")).unwrap_or_default();
    let device = format!("{:02x}:{:02x}", device.major, device.minor);
    let mapping_in = |line: &str| {
        let mut fields = line.split_whitespace();
        let writes_file = matches!(fields.nth(1)?.as_bytes(), [_, b'w', _, b's']);
        if fields.nth(1)? != device {
            return None;
        }
        Some(Mapping { inode: fields.next()?.parse().ok()?, writes_file })
    };
    maps.lines().filter_map(mapping_in).collect()
}

/// Returns the ID of the mount that a link in `/proc` leads to. `O_PATH` sends no FUSE request.
fn mount_behind(link: &str) -> Option<u64> {
    let place = rustix::fs::open(link, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).ok()?;
    mount_of(&place)
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::thread;

    use super::*;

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
