//! The mount that this process serves, told from every other by its connection to the kernel.
//!
//! A device number, a mount's number in the table, and a path are free for the next mount at once
//! when this one has ended. The connection is not: it belongs to one file system, and the kernel
//! marks it the moment that file system ends, before the device number is free again. So whatever
//! has our device number while the connection is alive is ours.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use os_display::Quotable;
use parking_lot::Mutex;
use rustix::fs::{AtFlags, Mode, OFlags, StatxFlags};

use crate::host::mount::busy;
use crate::host::mount::mountinfo::{self, Device, Mount};
use crate::host::mount::mountpoint;
use crate::host::mount::syscall::{self, Refused, UnmountMode};
use crate::host::process::procfs;

/// The mount that this process serves.
pub struct OwnMount {
    /// `None` once this process has let go of it.
    connection: Mutex<Option<Arc<OwnedFd>>>,
    device: Device,
}

/// Why a place in the tree does not lead into our mount.
#[derive(Debug, PartialEq, Eq)]
pub enum Hidden {
    /// Another mount hides it; this is the other's number in the table.
    Behind(Option<u64>),
    /// Our mount has ended.
    Ended,
    /// Another reason, in words.
    Other(String),
}

impl OwnMount {
    /// The mount with this device number, served over `connection`.
    pub fn new(connection: Arc<OwnedFd>, mount: &Mount) -> OwnMount {
        OwnMount {
            connection: Mutex::new(Some(connection)),
            device: mount.device,
        }
    }

    /// Whether the kernel still has the file system, in the directory tree or out of it.
    pub fn is_alive(&self) -> bool {
        let connection = self.connection.lock();
        connection.as_ref().is_some_and(procfs::is_connected)
    }

    /// Lets go of the connection: the kernel can end it when nobody else has it.
    pub fn let_go(&self) {
        *self.connection.lock() = None;
    }

    /// Where it is mounted in the directory tree, as this process sees it, the last place first.
    ///
    /// # Errors
    /// Those of reading the table.
    pub fn places(&self) -> io::Result<Vec<Mount>> {
        let mut table = mountinfo::table()?;
        table.retain(|mount| mount.device == self.device);
        table.reverse();
        // Alive after the table was read, it was alive before: the lines are ours.
        Ok(if self.is_alive() { table } else { Vec::new() })
    }

    /// Opens `place` without a question to the file system, and makes sure that it is ours. As
    /// long as what is returned is open, nobody else can have the place's mount or its device
    /// number, and the mount cannot be unmounted but lazily.
    fn hold(&self, place: &Mount) -> Result<OwnedFd, Hidden> {
        let other = |e: rustix::io::Errno| Hidden::Other(io::Error::from(e).to_string());
        let root = rustix::fs::open(
            &place.point,
            OFlags::PATH | OFlags::CLOEXEC | OFlags::NOFOLLOW,
            Mode::empty(),
        )
        .map_err(other)?;
        let flags = AtFlags::EMPTY_PATH | AtFlags::STATX_DONT_SYNC;
        let there = rustix::fs::statx(&root, "", flags, StatxFlags::TYPE).map_err(other)?;
        let id = procfs::mount_of(&root);
        let device = Device {
            major: there.stx_dev_major,
            minor: there.stx_dev_minor,
        };
        if !self.is_alive() {
            return Err(Hidden::Ended);
        }
        if device == self.device && id.is_none_or(|id| id == place.id) {
            Ok(root)
        } else {
            Err(Hidden::Behind(id))
        }
    }

    /// Unmounts it at `place`, if that is where it still is.
    ///
    /// # Errors
    /// Why it stays. What is mounted over it is left alone.
    pub fn unmount(&self, place: &Mount) -> Result<(), Refused> {
        // Closed before the unmount, which it would keep from succeeding.
        drop(self.hold(place).map_err(|hidden| self.refused(&hidden))?);
        match syscall::unmount(&place.point, UnmountMode::Plain) {
            // Something came in between.
            Err(Refused::NotMounted) if self.is_alive() => {
                let hidden = self.hold(place).err();
                Err(hidden.map_or(Refused::Busy, |hidden| self.refused(&hidden)))
            }
            other => other,
        }
    }

    /// Takes it out of the directory tree at `place`. Those who use it keep what they have.
    ///
    /// # Errors
    /// Why it stays.
    pub fn detach(&self, place: &Mount) -> Result<(), Refused> {
        let root = self.hold(place).map_err(|hidden| self.refused(&hidden))?;
        syscall::detach(root.as_fd(), &place.point)
    }

    /// The numbers of the files in it that programs have mapped, as far as this user may see that.
    pub fn mapped(&self) -> BTreeSet<u64> {
        busy::mapped(self.device)
    }

    /// Has everything that programs wrote through it sent to us: the kernel may still hold pages of
    /// mapped files back. That they have arrived is not sure when this returns. What of that is
    /// refused is in the report of the next commit. Not for a thread that answers the kernel.
    pub fn flush(&self) {
        let places = self.places().unwrap_or_default();
        // One that another mount covers cannot be reached.
        let root = places.iter().find_map(|place| self.hold(place).ok());
        if let Some(root) = root
            && let Ok(root) = File::open(procfs::path_of_descriptor(&root))
        {
            let _ = nix::unistd::syncfs(root.as_fd());
        }
    }

    /// Takes it out of the tree wherever it is, and says where that is not possible.
    pub fn take_away(&self) {
        for place in self.places().unwrap_or_default() {
            self.take_away_from(&place);
        }
    }

    /// Takes it out of the tree at `place`, or says why it stays there.
    pub fn take_away_from(&self, place: &Mount) {
        match self.detach(place) {
            Ok(()) | Err(Refused::NotMounted) => {}
            Err(e) => log::warn!(
                "{} stays mounted: {e}. Unmount it with {}",
                place.point.maybe_quote(),
                mountpoint::unmount_command(&place.point)
            ),
        }
    }

    fn refused(&self, hidden: &Hidden) -> Refused {
        match hidden {
            Hidden::Ended => Refused::NotMounted,
            Hidden::Behind(id) => Refused::Covered(id.and_then(point_of)),
            Hidden::Other(why) => Refused::Other(why.clone()),
        }
    }
}

/// Where the mount with this number is.
fn point_of(id: u64) -> Option<PathBuf> {
    let table = mountinfo::table().ok()?;
    let mount = table.into_iter().find(|mount| mount.id == id)?;
    Some(mount.point)
}

/// What hides `point`, in words, and what to do about it.
pub fn covered(point: &Path, by: Option<&Path>) -> (String, String) {
    let point = point.maybe_quote();
    let Some(by) = by.map(|path| path.maybe_quote().to_string()) else {
        return (
            format!("another mount covers {point}"),
            "Unmount that first. It is still mounted, and nothing is lost.".to_owned(),
        );
    };
    (
        format!("the mount on {by} covers {point}"),
        format!("Unmount that first: umount {by}. Nothing was done, and nothing is lost."),
    )
}
