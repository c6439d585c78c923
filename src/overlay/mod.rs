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
//! content was discarded gets another number for the kernel ([`numbers`]).
//!
//! Renames move entries, never bytes: a bucket is moved, or removed, by touching one entry.

pub mod base;
pub mod base_trees;
pub mod changes;
pub mod compare;
pub mod content;
pub mod count;
pub mod displaced;
mod finished;
pub mod form;
pub mod ino;
pub mod key_changes;
mod key_sample;
pub mod last_commit;
pub mod look;
pub mod merged;
pub mod named;
pub mod naming;
pub mod new_keys;
pub mod numbers;
pub mod order;
pub mod pending;
pub mod program;
pub mod saved;
pub mod staged;
pub mod stored;
pub mod trees;
mod visited;
pub mod whiteouts;

pub use base::Base;
pub use changes::changes;
pub use compare::compare;
pub use content::Content;
pub use count::count;
pub use form::Form;
pub use ino::Ino;
pub use key_changes::appended;
pub use last_commit::LastCommit;
pub use look::{Look, Owner};
pub use merged::{Found, Merged, Position};
pub use naming::Naming;
pub use pending::{Change, Kind as PendingKind, Pending, Selection};
pub use saved::SavedObjects;
pub use staged::{Attrs, Entry, Key, Kind, Node, Staged};
pub use stored::{FileSet, StoreRules, value_to_store};
