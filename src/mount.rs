//! A mount: FUSE, the mount daemon, and its control socket. The daemon locks, mounts, detaches,
//! handles signals, unmounts, commits and reports. The order matters:
//!
//! 1. All checks that can refuse the mount run before anything is mounted.
//! 2. The commit starts when no more edits can arrive: the FUSE session has ended, or the store
//!    refuses them.
//! 3. The database stays locked until the commit is done.
//! 4. Commands that wait for the outcome get it after the lock is released.

pub(crate) mod control;
mod control_handler;
mod decision;
mod dry_run;
pub mod fuse;
mod greeting;
pub(crate) mod ready;
pub(crate) mod serve;
mod session;
mod watch;
