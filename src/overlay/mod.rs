//! Staged edits over a snapshot.
//!
//! - The *base* is the committed tree of the mounted meta. It is read-only and never changes while
//!   it is mounted.
//! - What is *staged* are the edits of this mount, in memory, until they are committed or
//!   discarded. Long content is in the journal.
//! - A *node* is a bucket (directory) or a key (file), of the base or staged.
//! - A *whiteout* is a staged deletion that hides an element of the base.
//! - A *position* is a place between two entries of a listing. It survives any change of the
//!   directory.
//!
//! Nodes are known by their inode number alone. That of a base node carries the place of its
//! element in the file ([`ino`]), so nothing is kept for what is only looked at. A file whose
//! content was discarded gets another number for the kernel ([`staged::inode_remap`]).
//!
//! Renames move entries, never bytes: a bucket is moved, or removed, by touching one entry.

pub mod base;
pub mod commit;
pub mod diff;
pub mod form;
pub mod ino;
pub mod key_tree;
pub mod merged;
pub mod naming;
pub mod options;
pub mod staged;

pub use base::Base;
pub use commit::changes::changes;
pub use commit::last_commit::LastCommit;
pub use commit::stored_value::{FileSet, StoreRules, value_to_store};
pub use diff::compare::compare;
pub use diff::count::count;
pub use diff::pending::{Change, Kind as PendingKind, Pending, Selection};
pub use form::Form;
pub use ino::Ino;
pub use key_tree::key_changes::appended;
pub use key_tree::object_cache::ObjectCache;
pub use merged::{Found, Merged, Position};
pub use naming::Naming;
pub use options::{Owner, ViewOptions};
pub use staged::content::Content;
pub use staged::{Attrs, Entry, Key, Kind, Node, Staged};
