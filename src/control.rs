//! The control socket, through which commands such as `boltfs umount` talk to a mount daemon.

#[cfg(mounts)]
pub mod client;
#[cfg(mounts)]
pub mod identity;
#[cfg(mounts)]
pub mod output;
#[cfg(mounts)]
pub mod protocol;
pub mod request;
#[cfg(mounts)]
pub mod server;
#[cfg(mounts)]
pub mod shutdown;
#[cfg(all(test, mounts))]
mod tests;
