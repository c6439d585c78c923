//! An overlay of staged edits on a read-only snapshot, in the manner of overlayfs.
//!
//! - The *base* (lower layer) is the B+tree of the mounted meta page. It never changes during the
//!   mount.
//! - The *staged* tree (upper layer) holds this mount's edits in memory until they are committed or
//!   discarded. Large content is in the journal.
//! - A *key tree* shows an application's keys (etcd's MVCC keyspace) as directories. A *step* is
//!   the key segment of one of its directory entries.
//! - A *node* is a bucket (directory) or a key (file), of the base or staged.
//! - A *whiteout* is a staged deletion that hides an element of the base.
//! - A *position* is a place between two entries of a listing. It survives any change of the
//!   directory.
//!
//! Nodes are identified by inode number alone. A base node's number encodes the file offset of its
//! element ([`ino`]), so reading a node needs no state. A file whose content was discarded gets a
//! new number for the kernel ([`staged`]).
//!
//! [`merged`] combines the layers, [`diff`] lists pending changes, and [`change_set`] builds the change
//! set for the writer.
//!
//! Renames move entries, never bytes: a bucket is moved, or removed, by touching one entry.

pub mod base;
pub mod change_set;
pub mod diff;
pub mod form;
pub mod ino;
mod ino_map;
pub mod key_tree;
pub mod merged;
pub mod naming;
pub mod options;
pub mod staged;
pub mod three_way;

pub use base::Base;
pub use change_set::changes::changes;
pub use change_set::last_commit::LastCommit;
pub use change_set::stored_value::{FileSet, StoreRules, stored_file, value_to_store};
pub use diff::compare::compare;
pub use diff::count::count;
pub use diff::pending::{Change, ChangeFilter, ChangeKind, Pending};
pub use diff::review::{review, review_for_warnings};
pub use form::Form;
pub use ino::Ino;
pub use key_tree::key_changes::appended;
pub use key_tree::object_cache::ObjectCache;
pub use merged::{FoundNode, ListingPosition, Merged};
pub use naming::Naming;
pub use options::{Owner, ViewOptions};

pub use crate::value::editable::Values;
pub use staged::content::Content;
pub use staged::{Attrs, Entry, Key, NodeKind, Staged, StagedNode, StagedNumber};
