//! Mount points: mounting, unmounting and the kernel's mount table.

#[cfg(mounts)]
pub mod busy;
pub mod mountinfo;
#[cfg(mounts)]
pub mod mountpoint;
#[cfg(mounts)]
pub mod own_mount;
#[cfg(mounts)]
pub mod syscall;
