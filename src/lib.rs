//! boltfs mounts a bbolt (BoltDB) database as a directory tree, so that users can inspect and
//! repair it with ordinary tools.
//!
//! The public API is [`bolt`], a library that reads, writes and checks bbolt files, including
//! corrupted ones. Without the default features, the crate contains only that library:
//!
//! ```toml
//! boltfs = { version = "2.1", default-features = false }
//! ```
//!
//! The other modules make up the `boltfs` program. They are public only for its tests and change
//! without notice. `ARCHITECTURE.md` describes them.

// Mounts and the other commands share modules, so a build without mounts has some unused code.
#![cfg_attr(all(feature = "cli", not(mounts)), allow(dead_code))]
#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

// From the bottom up: a module imports only from those before it.
pub mod bolt;

#[cfg(feature = "cli")]
mod host;

#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod guard;

#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod value;

#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod fs;

#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod store;

#[cfg(feature = "cli")]
mod ops;

#[cfg(mounts)]
#[doc(hidden)]
pub mod mount;

#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod k8s;

#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod etcd;

#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod datadir;

#[cfg(feature = "cli")]
mod open;

#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod etcd_ops;

#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod cli;

#[cfg(test)]
#[allow(dead_code)]
#[path = "../tests/common/splitmix.rs"]
mod splitmix;
