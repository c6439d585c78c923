//! boltfs mounts a bbolt (BoltDB) database as a directory tree, so that users can inspect and
//! repair it with ordinary tools.
//!
//! The public API is [`bolt`], a library that reads, writes and checks bbolt files, including
//! corrupted ones. Without the default features, the crate contains only that library:
//!
//! ```toml
//! boltfs = { version = "0.3", default-features = false }
//! ```
//!
//! The other modules make up the `boltfs` program. They are public only for its tests and change
//! without notice. `ARCHITECTURE.md` describes them.

// Mounts and the other commands share modules, so a build without mounts has some unused code.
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
mod store;
#[cfg(feature = "cli")]
mod sync;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod vfs;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod view;
