//! Mount points: mounting, unmounting and the kernel's mount table.

pub mod advice;
#[cfg(mounts)]
pub mod busy;
pub mod mountinfo;
#[cfg(mounts)]
pub mod mountpoint;
#[cfg(mounts)]
pub mod own_mount;
#[cfg(mounts)]
pub mod stuck;
#[cfg(mounts)]
pub mod syscall;

/// The extended attribute of the root that holds the secret of a mount. It is not listed. The
/// kernel passes on requests for a name like this without looking at the mode of the root.
#[cfg(mounts)]
pub const SECRET_XATTR: &str = "system.boltfs.secret";
