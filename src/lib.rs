//! boltfs mounts a bbolt database as a directory tree, so that people can look into it and repair
//! it with the tools they know.
//!
//! The part that other programs can use is [`bolt`]: a library that reads, writes and checks bbolt
//! files, damaged ones among them. It is all there is without the default features:
//!
//! ```toml
//! boltfs = { version = "0.2", default-features = false }
//! ```
//!
//! The other modules are the program. They are public for its tests alone, and change without
//! notice. `ARCHITECTURE.md` says which of them does what.

// The rooms serve a mount and the other commands alike: without mounts some of it has no use.
#![cfg_attr(all(feature = "cli", not(mounts)), allow(dead_code))]

pub mod bolt;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod cli;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod codec;
#[cfg(feature = "cli")]
mod commands;
#[cfg(feature = "cli")]
mod control;
#[cfg(feature = "cli")]
mod datadir;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod decoded;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod etcd;
#[cfg(mounts)]
#[doc(hidden)]
pub mod fuse;
#[cfg(feature = "cli")]
mod host;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod journal;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod k8s;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod keyspace;
#[cfg(mounts)]
mod mount;
#[cfg(feature = "cli")]
mod open;
#[cfg(feature = "cli")]
mod ops;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod overlay;
#[cfg(feature = "cli")]
mod panic_message;
#[cfg(feature = "cli")]
mod programs;
#[cfg(feature = "cli")]
mod store;
#[cfg(feature = "cli")]
mod sync;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod vfs;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod view;
