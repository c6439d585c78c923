//! The helpers that mount(8) and umount(8) look for in /sbin: this program under other names.
//!
//! `mount -t fuse.boltfs DB MOUNTPOINT -o OPTIONS`, or a line of /etc/fstab, runs
//! `mount.fuse.boltfs DB MOUNTPOINT [-sfnv] [-N NAMESPACE] [-o OPTIONS] [-t TYPE]`.
//! Without the helper, mount(8) runs `mount.fuse`, which runs `boltfs`. That also works if fuse3 is
//! installed and `boltfs` is in the path, but without `-f` and `-s`.
//!
//! `umount MOUNTPOINT` runs `umount.fuse.boltfs MOUNTPOINT [-nlfvr] [-N NAMESPACE] [-t TYPE]` and
//! waits for it, so it returns when the edits are committed. Without the helper, `umount` returns
//! earlier. So does root's `umount` of an absolute path, for which util-linux 2.38 skips the helper.
//!
//! Exit statuses are those of mount(8).

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::{exit, mount_options};
use crate::cli::generate::HELPERS;
use crate::cli::help::definition;
use crate::guard::Consent;
use crate::mount::control::client::Unmount;

/// Success.
pub const SUCCESS: u8 = 0;
/// Wrong usage.
pub const USAGE: u8 = 1;
/// Not mounted, not unmounted, or not committed.
const FAILURE: u8 = 32;

/// The helper that the program was invoked as.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Helper {
    /// `mount.fuse.boltfs`.
    Mount,
    /// `umount.fuse.boltfs`.
    Umount,
}

impl Helper {
    /// Returns the helper with this name; `None` if the program was called as `boltfs`.
    pub fn from_name(name: &OsStr) -> Option<Helper> {
        let [mount, umount] = HELPERS.map(OsStr::new);
        match Path::new(name).file_name()? {
            name if name == mount => Some(Helper::Mount),
            name if name == umount => Some(Helper::Umount),
            _ => None,
        }
    }
}

/// The parsed command line of a helper.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Request {
    operands: Vec<OsString>,
    options: Vec<OsString>,
    sloppy: bool,
    fake: bool,
    force: bool,
    lazy: bool,
    verbose: bool,
}

/// Parses a helper's arguments. Flags may be combined (`-fv`), and a value may follow in the same
/// argument or in the next.
fn parse(helper: Helper, args: impl IntoIterator<Item = OsString>) -> Result<Request, String> {
    let mut request = Request::default();
    let mut args = args.into_iter();
    while let Some(arg) = args.next() {
        let flags = match arg.as_bytes() {
            [b'-', flags @ ..] if !flags.is_empty() => flags,
            _ => {
                request.operands.push(arg);
                continue;
            }
        };
        let mut flags = flags.iter();
        while let Some(&flag) = flags.next() {
            let mut take_value = || match flags.as_slice() {
                [] => args.next().ok_or("a value is missing after the last option"),
                rest => Ok(OsStr::from_bytes(rest).to_owned()),
            };
            match (flag, helper) {
                (b'o', Helper::Mount) => request.options.push(take_value()?),
                // The type is always ours, so the value is only skipped.
                (b't', _) => {
                    take_value()?;
                }
                (b'N', _) => return Err("-N (another namespace) is not supported".to_owned()),
                (b'n', _) | (b'r', Helper::Umount) => continue,
                (b'v', _) => request.verbose = true,
                (b's', Helper::Mount) => request.sloppy = true,
                (b'f', Helper::Mount) => request.fake = true,
                (b'f', Helper::Umount) => request.force = true,
                (b'l', Helper::Umount) => request.lazy = true,
                _ => return Err(format!("unknown option '-{}'", char::from(flag))),
            }
            // The rest of this argument, if any, was the value.
            if matches!(flag, b'o' | b't') {
                break;
            }
        }
    }
    Ok(request)
}

/// Translates the arguments of the mount helper to those of `boltfs`. Returns `None` for a fake
/// mount (`-f`).
pub fn mount_args(
    args: impl IntoIterator<Item = OsString>,
) -> Result<Option<Vec<OsString>>, String> {
    let request = parse(Helper::Mount, args)?;
    let [database, point] = &request.operands[..] else {
        return Err("usage: mount.fuse.boltfs DB MOUNTPOINT [-sfnv] [-o OPTIONS]".to_owned());
    };
    let boltfs = definition();
    let mut lists = request.options;
    if request.sloppy {
        for list in &mut lists {
            *list = mount_options::without_unknown(&boltfs, list);
        }
    }
    // So that a name such as `-r` or `umount` is not taken for an option or a command.
    let as_path = |path: &OsString| Path::new(".").join(path).into_os_string();
    let mut words = vec![as_path(database), as_path(point)];
    for list in lists {
        words.extend([OsString::from("-o"), list]);
    }
    if request.verbose {
        words.push(OsString::from("-v"));
    }
    if let Err(e) = mount_options::parse(boltfs, &words) {
        // The rest of clap's text is about the command line of `boltfs`.
        let text = e.to_string();
        let message = text.split("\n\n").next().unwrap_or_default();
        return Err(message.trim_start_matches("error: ").to_owned());
    }
    Ok((!request.fake).then_some(words))
}

/// Returns the mount point and the unmount options from the unmount helper's arguments.
pub fn umount_request(
    args: impl IntoIterator<Item = OsString>,
) -> Result<(PathBuf, Unmount), String> {
    let request = parse(Helper::Umount, args)?;
    let [point] = &request.operands[..] else {
        return Err("usage: umount.fuse.boltfs MOUNTPOINT [-flnrv]".to_owned());
    };
    let how = Unmount {
        discard: false,
        consent: Consent::default(),
        lazy: request.lazy,
        aborts: request.force,
    };
    Ok((PathBuf::from(point), how))
}

/// Translates an exit status of `boltfs` to one of mount(8).
pub fn translate_status(boltfs_status: u8) -> u8 {
    match boltfs_status {
        exit::SUCCESS => SUCCESS,
        exit::USAGE => USAGE,
        _ => FAILURE,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<OsString> {
        line.split_whitespace().map(OsString::from).collect()
    }

    #[test]
    fn a_helper_is_known_by_its_name() {
        let from_name = |name: &str| Helper::from_name(OsStr::new(name));
        assert_eq!(from_name("/sbin/mount.fuse.boltfs"), Some(Helper::Mount));
        assert_eq!(from_name("umount.fuse.boltfs"), Some(Helper::Umount));
        assert_eq!(from_name("/usr/bin/boltfs"), None);
        assert_eq!(from_name(""), None);
    }

    #[test]
    fn mount_is_translated() {
        let args = |line| mount_args(words(line)).map(|args| args.unwrap_or_default());
        assert_eq!(
            args("/db /mnt -o rw,noexec,user -t fuse.boltfs"),
            Ok(words("/db /mnt -o rw,noexec,user"))
        );
        assert_eq!(args("umount -n -vs /mnt -oro,hm"), Ok(words("./umount /mnt -o ro -v")));
        assert_eq!(mount_args(words("/db /mnt -f -o rw")), Ok(None));
        assert!(args("/db /mnt -f -o what").is_err());
        assert!(args("/db").is_err() && args("/db /mnt -o").is_err());
        assert!(args("/db /mnt -l").is_err() && args("/db /mnt -N x").is_err());
    }

    #[test]
    fn umount_is_understood() {
        let (point, how) = umount_request(words("/mnt -lf -n -t fuse.boltfs")).unwrap();
        assert_eq!(point, Path::new("/mnt"));
        let expected =
            Unmount { discard: false, consent: Consent::default(), lazy: true, aborts: true };
        assert_eq!(how, expected);
        assert!(umount_request(words("/a /b")).is_err());
    }
}
