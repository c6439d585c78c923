//! A library that reads, writes and checks bbolt (BoltDB) files. bbolt is the embedded
//! copy-on-write B+tree key/value store of etcd, containerd, Consul and many others.
//!
//! This program runs as it is in a new project, after `cargo add boltfs --no-default-features`:
//!
//! ```
#![doc = include_str!("../examples/first.rs")]
//! ```
//!
//! # Guarantees
//!
//! - No file makes this library panic, loop forever, or read out of bounds. Corruption is reported
//!   as an [`Error`] that names the page. The rest of the file can still be read.
//! - Transactions are atomic and durable. bbolt can read everything that this library writes.
//! - bbolt's file lock is held while a [`Db`] is open, which excludes every program that respects
//!   the lock.
//! - If another program truncates the file during a read, the read returns an error, never zeros.
//!   The process survives the SIGBUS only if [`survive_lost_bytes`] was called.
//!
//! # Components
//!
//! [`Db`] is enough for most programs. Its components can also be used directly. A [`Snapshot`] is
//! a committed state, read from a [`Map`]. [`commit`] applies a stream of [`Changes`] and writes
//! the next state to a [`Disk`]. [`check`](mod@check) finds corruption, [`repair`] fixes the
//! freelist, meta pages and B+tree shape, [`salvage`] recovers data from a corrupted file, and
//! [`stats`] reports disk usage. `docs/format.md` in the repository describes the file format.

// The file format.
pub(crate) mod bucket;
pub(crate) mod error;
pub(crate) mod freelist;
pub mod limits;
pub mod meta;
pub mod page;
pub(crate) mod pageset;
pub mod text;

// Reading a committed state.
pub(crate) mod cursor;
pub(crate) mod file;
pub(crate) mod layer;
pub(crate) mod layered;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod live;
pub(crate) mod map;
mod memory;
pub(crate) mod nesting;
pub(crate) mod range;
#[cfg(feature = "cli")]
pub(crate) mod raw;
mod readahead;
pub(crate) mod snapshot;

// Writing, checking and maintenance.
pub(crate) mod allocator;
pub mod check;
pub mod compact;
pub(crate) mod create;
pub(crate) mod db;
pub(crate) mod edit;
pub(crate) mod free;
#[cfg(feature = "cli")]
pub(crate) mod lost_writes;
pub mod repair;
pub mod salvage;
pub mod stats;
pub mod wipe;
pub mod writer;

pub use bucket::BucketRef;
pub use create::empty_database;
pub use cursor::Cursor;
pub use db::{BucketMut, Db};
pub use edit::{BucketEdit, Changes, Edit, Edits, Source};
pub use error::{Damage, EditError, Error, Limit, OpenError, Result};
pub use file::{DbFile, Disk};
pub use free::FreePages;
#[doc(hidden)]
pub use layered::Layered;
pub use map::{Map, survive_lost_bytes};
pub use meta::{Meta, Metas};
pub use page::Element;
pub use pageset::PageSet;
pub use range::Range;
pub use snapshot::{Bucket, OpenOptions, Snapshot};
pub use writer::{CommitError, CommitOptions, Committed, commit};
