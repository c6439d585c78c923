//! The control socket, through which commands such as `boltfs umount` talk to a mount daemon.

pub mod client;
pub mod identity;
pub mod protocol;
pub mod server;
#[cfg(all(test, mounts))]
mod tests;
