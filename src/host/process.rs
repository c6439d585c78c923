//! This process and others: daemonizing, child commands, signals, resource limits and `/proc`.

pub mod accounts;
#[cfg(mounts)]
pub mod background;
pub mod command;
pub mod deferral;
#[cfg(mounts)]
pub mod fd_reserve;
#[cfg_attr(not(target_os = "linux"), path = "process/no_freeze.rs")]
pub mod freeze;
pub mod limits;
pub mod panic_message;
pub mod procfs;
#[cfg(mounts)]
pub mod root_fs;
pub mod signals;
pub mod timeout;
