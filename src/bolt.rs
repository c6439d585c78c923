//! A library that reads, writes and checks bbolt (BoltDB) files. bbolt is the embedded
//! copy-on-write B+tree key/value store of etcd, containerd, Consul and many others.
//!
//! This program runs as it is in a new project, after `cargo add boltfs --no-default-features`:
//!
//! ```
#![doc = include_str!("../examples/first.rs")]
//! ```
//!
//! # Where to start
//!
//! | task | method | result |
//! | --- | --- | --- |
//! | open a file | [`Db::open`], [`Db::open_read_only`], [`Db::create`] | [`Db`] |
//! | read | [`Db::begin_read`] | [`ReadTransaction`], [`ReadBucket`] |
//! | write | [`Db::begin_write`] | [`WriteTransaction`], [`WriteBucket`] |
//! | find corruption | [`Db::check`] | [`check::Report`] |
//!
//! Keys, values and the names of buckets are bytes; pass a string, an array, a slice or a vector.
//!
//! The `?` operator converts every error of this library to [`Error`]. If your function has errors
//! of its own too, return `Box<dyn std::error::Error>`, or convert them with
//! `.map_err(Error::other)?`. [`Error::kind`] tells the cases apart, such as a locked file, a
//! missing bucket and corruption.
//!
//! # Guarantees
//!
//! - No file makes this library panic, loop forever, or read out of bounds. Corruption is reported
//!   as an [`Error`] that names the page. The rest of the file can still be read.
//! - Transactions are atomic and durable. bbolt can read everything that this library writes.
//! - A commit to a file in which [`Db::check`] finds a problem only appends. If a rollback would
//!   repair the file, the commit is refused: see [`Db::allow_commit_after_lost_write`].
//! - bbolt's file lock is held while a [`Db`] is open, which excludes every program that respects
//!   the lock.
//! - If another program truncates the file during a transaction, [`ReadTransaction::finish`] and
//!   [`WriteTransaction::commit`] return an error. The process survives the SIGBUS only if
//!   [`survive_lost_bytes`] was called.
//!
//! The lock is advisory, and keys and values are slices of the mapped file. If anything ignores the
//! lock and writes to the file or truncates it, even `std::fs::write` in your own program, slices
//! that you hold change. As with any mapped file, that is undefined behaviour: for example, a
//! `&str` may stop being UTF-8. If you cannot rule out such writes, open a copy of the file.
//!
//! # The lower-level API
//!
//! These pages leave out the components from which `boltfs` builds its commands: `Snapshot`,
//! `commit`, and modules such as `repair`, `salvage`, `compact` and `stats`. These hidden
//! items are public only for the tests of `boltfs`. Any release may change or remove them.
//! `docs/reference/formats.md` in the repository describes the file format.

#![warn(missing_debug_implementations)]
// Only the program uses some of the private items.
#![cfg_attr(not(feature = "cli"), allow(dead_code, unused_imports))]

mod example;

// The file format.
pub(crate) mod bucket;
pub mod error;
pub(crate) mod freelist;
#[doc(hidden)]
pub mod limits;
#[doc(hidden)]
pub mod meta;
#[doc(hidden)]
pub mod page;
pub(crate) mod pageset;
pub(crate) mod text;
pub(crate) mod unread;

// Reading a committed state.
pub(crate) mod cursor;
pub(crate) mod failed_files;
pub(crate) mod file;
pub(crate) mod layer;
pub(crate) mod layered;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod live;
pub(crate) mod map;
pub(crate) mod memory;
pub(crate) mod nesting;
pub(crate) mod range;
pub(crate) mod raw;
mod readahead;
pub(crate) mod snapshot;

// Writing, checking and maintenance.
pub(crate) mod allocator;
pub mod check;
#[doc(hidden)]
pub mod compact;
pub(crate) mod create;
pub(crate) mod db;
pub(crate) mod edit;
mod error_kind;
pub(crate) mod free;
pub(crate) mod lost_writes;
#[doc(hidden)]
pub mod repair;
#[doc(hidden)]
pub mod salvage;
#[doc(hidden)]
pub mod stats;
#[doc(hidden)]
pub mod wipe;
#[doc(hidden)]
pub mod writer;

pub use db::{Db, KeyBounds, ReadBucket, ReadTransaction, WriteBucket, WriteTransaction};
#[doc(inline)]
pub use error::{Error, Result};
pub use map::survive_lost_bytes;
#[doc(inline)]
pub use writer::CommitError;

// The lower-level API, and the details of errors, whose pages are in `error`.
pub(crate) use self::{bucket::BucketRef, layered::Layered};
#[doc(hidden)]
pub use self::{
    create::empty_database,
    cursor::Cursor,
    edit::{BucketEdit, Changes, Edit, Edits, Source},
    error::{Damage, EditError, Limit, OpenError},
    file::{DbFile, Disk},
    free::FreePages,
    map::Map,
    meta::{Meta, Metas},
    page::Element,
    pageset::PageSet,
    range::Range,
    snapshot::{Bucket, OpenOptions, Snapshot},
    writer::{CommitOptions, Committed, commit},
};
