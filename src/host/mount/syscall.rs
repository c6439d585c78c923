//! Mounting and unmounting, for root with mount(2) and umount2(2), for anybody else through
//! `fusermount3`.
//!
//! fuser's own mount code is not used: its mounts by root have the type `fuse`, not `fuse.boltfs`,
//! so `umount` would not find our helper.

use std::ffi::{CString, OsStr, OsString};
use std::fs::OpenOptions;
use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use rustix::io::Errno;
use rustix::mount::{MountFlags, UnmountFlags};
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags};

use super::mountinfo;
use crate::host::failure::{Failure, FailureKind, Result};
use crate::host::mount::mountinfo::{Device, Mount};
use crate::host::mount::mountpoint::{MountPoint, no_table};
use crate::host::process::procfs;
use crate::host::process::root_fs::WITHOUT_MOUNT;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

/// The users who may access the mount, besides the one who created it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Allow {
    /// Nobody, not even root: FUSE's default.
    #[default]
    Owner,
    /// Root (`-o allow_root`). The kernel has no such option: it admits every user, and must ask
    /// the daemon at each access (`ViewOptions::uncached_attributes`).
    Root,
    /// Every user whom the owner and mode of the database file permit (`-o allow_other`).
    Other,
}

/// The source, mount point and options of a mount.
#[derive(Debug)]
pub struct MountPlan {
    /// The absolute path of the database, shown as the source in the mount table.
    pub source: PathBuf,
    /// The mount point.
    pub point: MountPoint,
    /// The kernel refuses every change.
    pub read_only: bool,
    /// The kernel refuses to execute files.
    pub no_exec: bool,
    /// The users who may access the mount.
    pub allow: Allow,
    /// Put small files into the kernel's cache before they are read.
    pub prefetch: bool,
}

/// The `fusermount3` that works for ordinary users, of package fuse3.
const FUSERMOUNT: &str = "fusermount3";

/// Mounts, and returns the FUSE connection and the entry in the mount table.
///
/// # Errors
/// The mount failed; nothing is left mounted.
pub fn mount(plan: &MountPlan) -> Result<(OwnedFd, Mount)> {
    let old_table = mountinfo::table().map_err(|e| no_table(&e))?;
    let device = if rustix::process::geteuid().is_root() {
        match mount_directly(plan) {
            // Root without the right to mount (in a container): the setuid helper may have it.
            Err(Errno::PERM) => mount_with_fusermount(plan)?,
            other => other.map_err(|e| mount_failure(plan, e))?,
        }
    } else {
        mount_with_fusermount(plan)?
    };
    let mount = find_new_mount(plan, &old_table)?;
    Ok((device, mount))
}

/// Finds the new mount, and verifies that it is on the checked directory: `fusermount3` resolves
/// the path again, and the directory may have been moved. A mount elsewhere is removed.
fn find_new_mount(plan: &MountPlan, old_table: &[Mount]) -> Result<Mount> {
    let table = mountinfo::table().map_err(|e| no_table(&e))?;
    let is_new = |mount: &&Mount| {
        mount.is_ours() && mount.source == plan.source && !old_table.contains(mount)
    };
    let is_unmoved = plan.point.path_now().is_ok_and(|now| now == plan.point.path());
    let is_on_point = |mount: &&Mount| is_unmoved && mount.point == plan.point.path();
    if let Some(mount) = table.iter().filter(is_new).rfind(is_on_point) {
        return Ok(mount.clone());
    }
    let shown = plan.point.path().maybe_quote();
    let mut remaining_points = Vec::new();
    for mount in table.iter().filter(is_new) {
        let is_refused = unmount(&mount.point, UnmountMode::Lazy).is_err();
        if is_refused || mountinfo::is_there(mount) {
            remaining_points.push(mount.point.maybe_quote().to_string());
        }
    }
    let next = if remaining_points.is_empty() {
        Note::hint("nothing is left mounted; mount on a directory that nobody else can change")
    } else {
        Note::hint("unmount what was mounted").run(format!("umount {}", remaining_points.join(" ")))
    };
    Err(Failure::new(
        format!("something else was put in the place of {shown} while it was being mounted on"),
        next,
    ))
}

/// Raises the kernel's read-ahead from 128 KiB to `max_bytes`, which reads a large value twice as
/// fast. Only root may do so; a failure is harmless.
///
/// Must be called after the reply to `INIT`, which resets the value.
pub fn read_ahead(device: Device, max_bytes: u32) {
    let setting = format!("/sys/class/bdi/{device}/read_ahead_kb");
    let kib = max_bytes / 1024;
    if let Err(e) = std::fs::write(&setting, kib.to_string()) {
        log::debug!("{setting}: {e}");
    }
}

/// Mounts with mount(2).
fn mount_directly(plan: &MountPlan) -> Result<OwnedFd, Errno> {
    let device = open_device()?;
    let mut flags = MountFlags::NOSUID | MountFlags::NODEV;
    flags.set(MountFlags::RDONLY, plan.read_only);
    flags.set(MountFlags::NOEXEC, plan.no_exec);
    let mut data = format!(
        "fd={},rootmode=40000,user_id={},group_id={}",
        device.as_raw_fd(),
        rustix::process::getuid().as_raw(),
        rustix::process::getgid().as_raw(),
    );
    // If only root has access, permissions restrict nothing but execution, which the kernel and
    // `access` check. With `default_permissions` the kernel would fetch a directory's attributes
    // after each change in it: one request in three of an `rm -r`.
    if plan.allow != Allow::Owner {
        data.push_str(",default_permissions,allow_other");
    }
    let data = CString::new(data).map_err(|_| Errno::INVAL)?;
    rustix::mount::mount(
        &plan.source,
        plan.point.handle(),
        mountinfo::FSTYPE,
        flags,
        data.as_c_str(),
    )?;
    Ok(device)
}

fn open_device() -> Result<OwnedFd, Errno> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .open("/dev/fuse")
        .map(OwnedFd::from)
        .map_err(|e| Errno::from_io_error(&e).unwrap_or(Errno::IO))
}

/// Returns true if `/dev/fuse` can be opened, so that each event loop can have its own queue.
pub fn can_open_device() -> bool {
    open_device().is_ok()
}

/// Returns the description of `e`, which unlike `strerror(3)` does not depend on the C library.
fn describe(e: Errno) -> &'static str {
    nix::errno::Errno::from_raw(e.raw_os_error()).desc()
}

const NOT_PERMITTED: &str = "mounting is not permitted here";
const IN_CONTAINER: &str = "a container needs --device /dev/fuse --cap-add SYS_ADMIN";
const UNCHANGED: &str = "nothing was mounted, and the database is unchanged";

fn load_fuse() -> Vec<Note> {
    let load =
        Note::hint("the kernel has no FUSE support loaded; run as root").run("modprobe fuse");
    vec![load, Note::hint(IN_CONTAINER)]
}

/// Returns the error for a system that cannot mount, with the commands that work without.
fn fuse_unavailable(what: String, next: impl IntoIterator<Item = Note>) -> Failure {
    Failure::of(what).with_all(next).with(Note::hint(WITHOUT_MOUNT)).with_kind(FailureKind::NoFuse)
}

fn mount_failure(plan: &MountPlan, e: Errno) -> Failure {
    let what = format!("cannot mount on {}: {}", plan.point.path().maybe_quote(), describe(e));
    match e {
        Errno::NOENT | Errno::NODEV | Errno::NXIO => fuse_unavailable(what, load_fuse()),
        Errno::PERM | Errno::ACCESS => {
            fuse_unavailable(what, [Note::fact(NOT_PERMITTED), Note::hint(IN_CONTAINER)])
        }
        _ => Failure::new(what, Note::fact(UNCHANGED)),
    }
}

/// Mounts through `fusermount3`, which passes the FUSE descriptor over a socket.
fn mount_with_fusermount(plan: &MountPlan) -> Result<OwnedFd> {
    let mut options = OsString::from("nosuid,nodev,default_permissions,subtype=boltfs");
    if plan.read_only {
        options.push(",ro");
    }
    if plan.no_exec {
        options.push(",noexec");
    }
    if plan.allow != Allow::Owner {
        options.push(",allow_other");
    }
    options.push(",fsname=");
    options.push(escape(plan.source.as_os_str()));

    let to_failure = |e: io::Error| {
        Failure::new(
            format!("cannot mount on {}: {e}", plan.point.path().maybe_quote()),
            Note::fact(UNCHANGED),
        )
    };
    let (ours, theirs) = UnixStream::pair().map_err(to_failure)?;
    rustix::io::fcntl_setfd(&theirs, rustix::io::FdFlags::empty())
        .map_err(|e| to_failure(e.into()))?;
    // The path may lead elsewhere by now, so fusermount3 starts in the open directory.
    let args = [OsString::from("-o"), options, "--".into(), ".".into()];
    let output = run_fusermount(|command| {
        command
            .args(&args)
            .env("_FUSE_COMMFD", theirs.as_raw_fd().to_string())
            .current_dir(plan.point.handle());
    })?;
    drop(theirs);
    if !output.status.success() {
        return Err(fusermount_failure(plan, &output));
    }
    receive_device(&ours).map_err(to_failure)
}

/// Escapes commas and backslashes in an option value for `fusermount3`.
fn escape(value: &OsStr) -> OsString {
    let mut escaped = Vec::with_capacity(value.len());
    for &byte in value.as_bytes() {
        if matches!(byte, b',' | b'\\') {
            escaped.push(b'\\');
        }
        escaped.push(byte);
    }
    OsString::from_vec(escaped)
}

/// Runs `fusermount3`, with the arguments and settings that `configure` adds.
fn run_fusermount(configure: impl Fn(&mut Command)) -> Result<Output> {
    let run = |program: &str| {
        let mut command = Command::new(program);
        command.env("LC_ALL", "C").stdin(Stdio::null());
        configure(&mut command);
        command.output()
    };
    run(FUSERMOUNT)
        .or_else(|e| match e.kind() {
            io::ErrorKind::NotFound => run(&format!("/bin/{FUSERMOUNT}")),
            _ => Err(e),
        })
        .map_err(|e| match e.kind() {
            // Root needs it only without the right to mount.
            io::ErrorKind::NotFound if rustix::process::geteuid().is_root() => fuse_unavailable(
                "mounting is not permitted here, not even to root".to_owned(),
                [Note::hint(IN_CONTAINER)],
            ),
            io::ErrorKind::NotFound => fuse_unavailable(
                format!("{FUSERMOUNT} is not installed, and only root can mount without it"),
                [Note::hint(
                    "install it (Debian, Ubuntu, Fedora: package fuse3), or run boltfs as root",
                )],
            ),
            _ => Failure::new(format!("cannot run {FUSERMOUNT}: {e}"), "run boltfs as root"),
        })
}

fn fusermount_failure(plan: &MountPlan, output: &Output) -> Failure {
    let message = fusermount_message(output);
    if message.contains("could not determine username") {
        let uid = rustix::process::getuid().as_raw();
        return Failure::new(
            format!("user id {uid} is not in /etc/passwd, which fusermount3 needs"),
            "run boltfs as root, or add the user",
        );
    }
    let what = format!("cannot mount on {}: {message}", plan.point.path().maybe_quote());
    if message.contains("user_allow_other") {
        let next = "ask root to add `user_allow_other` to /etc/fuse.conf, or drop -o allow_other \
            and allow_root";
        return Failure::new(what, next);
    }
    if message.contains("no write access") || message.contains("not owned") {
        return Failure::new(what, "mount on a directory of your own");
    }
    let next = if message.contains("/dev/fuse: Permission denied") {
        vec![
            Note::hint("run boltfs as root, or ask root to let users open it")
                .run("chmod 666 /dev/fuse"),
        ]
    } else if message.contains("/dev/fuse") || message.contains("device not found") {
        load_fuse()
    } else if message.contains("Operation not permitted") {
        vec![
            Note::fact(NOT_PERMITTED),
            Note::hint(IN_CONTAINER),
            Note::hint("if fusermount3 is not set-user-id root, run as root")
                .run("chmod u+s \"$(command -v fusermount3)\""),
        ]
    } else {
        vec![Note::fact(UNCHANGED)]
    };
    fuse_unavailable(what, next)
}

fn fusermount_message(output: &Output) -> String {
    let message = String::from_utf8_lossy(&output.stderr);
    let message = message.trim();
    let message = message.strip_prefix("fusermount3: ").unwrap_or(message);
    match message {
        "" => format!("fusermount3 ended with {}", output.status),
        message => message.to_owned(),
    }
}

fn receive_device(socket: &UnixStream) -> io::Result<OwnedFd> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let mut byte = [0u8];
    rustix::net::recvmsg(
        socket,
        &mut [IoSliceMut::new(&mut byte)],
        &mut control,
        RecvFlags::CMSG_CLOEXEC,
    )?;
    control
        .drain()
        .find_map(|message| match message {
            RecvAncillaryMessage::ScmRights(mut descriptors) => descriptors.next(),
            _ => None,
        })
        .ok_or_else(|| io::Error::other("fusermount3 passed no connection to the kernel"))
}

/// The kind of unmount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnmountMode {
    /// Only if the mount is not busy.
    Plain,
    /// Detach the mount now (`umount -l`); open files stay usable.
    Lazy,
    /// Abort the FUSE connection, then unmount (`umount -f`). Only root may.
    Force,
}

/// The reason why an unmount failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refused {
    /// A process has an open file or its working directory in the mount.
    Busy,
    /// The file system is not mounted (any more).
    NotMounted,
    /// Another mount covers it; with that mount's path, if known.
    Covered(Option<PathBuf>),
    /// Another reason, as a message.
    Other(String),
}

impl std::fmt::Display for Refused {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Refused::Busy => f.write_str("it is in use"),
            Refused::NotMounted => f.write_str("it is not mounted"),
            Refused::Covered(Some(by)) => {
                write!(f, "the mount on {} covers it", by.maybe_quote())
            }
            Refused::Covered(None) => f.write_str("another mount covers it"),
            Refused::Other(reason) => f.write_str(reason),
        }
    }
}

/// Unmounts what is mounted at `point`.
///
/// # Errors
/// The mount stays.
pub fn unmount(point: &Path, mode: UnmountMode) -> Result<(), Refused> {
    let mut flags = UnmountFlags::NOFOLLOW;
    flags.set(UnmountFlags::DETACH, mode == UnmountMode::Lazy);
    flags.set(UnmountFlags::FORCE, mode == UnmountMode::Force);
    match rustix::mount::unmount(point, flags) {
        Ok(()) => return Ok(()),
        Err(Errno::PERM) => {}
        Err(Errno::BUSY) => return Err(Refused::Busy),
        Err(Errno::INVAL | Errno::NOENT) => return Err(Refused::NotMounted),
        Err(e) => return Err(Refused::Other(describe(e).to_owned())),
    }
    let mut args = vec![OsString::from("-u")];
    if mode == UnmountMode::Lazy {
        args.push(OsString::from("-z"));
    }
    args.push(OsString::from("--"));
    args.push(point.as_os_str().to_owned());
    let output = run_fusermount(|command| {
        command.args(&args);
    })
    .map_err(|failure| Refused::Other(failure.to_string()))?;
    if output.status.success() {
        return Ok(());
    }
    let message = fusermount_message(&output);
    if message.contains("Device or resource busy") {
        Err(Refused::Busy)
    } else if message.contains("not found in") || message.contains("Invalid argument") {
        Err(Refused::NotMounted)
    } else if message.contains("/etc/mtab") {
        let link = "as root: ln -s /proc/self/mounts /etc/mtab";
        Err(Refused::Other(format!("{message} ({link})")))
    } else {
        Err(Refused::Other(message))
    }
}

/// Detaches the mount that `root` refers to, wherever its mount point leads by now. `point` is for
/// `fusermount3`, which takes only paths.
///
/// # Errors
/// The mount stays.
pub fn detach(root: BorrowedFd<'_>, point: &Path) -> Result<(), Refused> {
    let root = procfs::path_of_descriptor(&root);
    match rustix::mount::unmount(&root, UnmountFlags::DETACH) {
        Ok(()) => Ok(()),
        Err(Errno::PERM) => unmount(point, UnmountMode::Lazy),
        Err(Errno::INVAL | Errno::NOENT) => Err(Refused::NotMounted),
        Err(e) => Err(Refused::Other(describe(e).to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commas_and_backslashes_in_the_source_are_escaped() {
        assert_eq!(escape(OsStr::new(r"/a,b\c d")), OsStr::new(r"/a\,b\\c d"));
    }

    #[test]
    #[ignore = "needs CAP_SYS_ADMIN or fusermount3: scripts/test --all"]
    fn unmounting_a_plain_directory_reports_not_mounted() {
        let refused = unmount(Path::new("/proc/self"), UnmountMode::Plain).unwrap_err();
        assert_eq!(refused, Refused::NotMounted);
    }
}
