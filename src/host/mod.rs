//! The machine: mounting and unmounting, `/proc`, processes, locks, signals, the terminal, new
//! files, the log. Knows databases only as files.

pub mod access;
pub mod accounts;
pub mod attribute;
#[cfg(mounts)]
pub mod background;
pub mod command;
pub mod failure;
#[cfg_attr(not(target_os = "linux"), path = "no_freeze.rs")]
pub mod freeze;
pub mod limits;
pub mod lock;
pub mod logging;
pub mod message;
#[cfg(mounts)]
pub mod mount;
pub mod mountinfo;
#[cfg(mounts)]
pub mod mountpoint;
pub mod newfile;
pub mod openers;
#[cfg(mounts)]
pub mod ours;
pub mod patience;
pub mod process;
pub mod progress;
#[cfg(mounts)]
pub mod reserve;
pub mod signals;
pub mod terminal;
#[cfg(mounts)]
pub mod tree;
#[cfg(mounts)]
pub mod users;
