//! The control socket, through which commands such as `boltfs umount` talk to a mount daemon.

pub mod change;
pub mod change_values;
#[cfg(mounts)]
pub mod client;
#[cfg(mounts)]
pub mod identity;
pub mod policy;
#[cfg(mounts)]
pub mod protocol;
pub mod report;
#[cfg(mounts)]
pub mod server;
#[cfg(mounts)]
pub mod shutdown;
#[cfg(all(test, mounts))]
mod tests;
