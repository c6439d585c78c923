//! A file system by inode number. It knows nothing of FUSE, so tests drive it without a mount.
//!
//! Every method of [`Vfs`] is one operation. Several threads may call them at the same time. A
//! method that returns an error has changed nothing.
//!
//! # Locks
//!
//! They are taken in this order. A reader (look-up, listing, attributes, content) takes only 3 to
//! 6, and holds none of them while it reads pages of the database or of the journal. So a slow disk
//! makes those wait who read from it, and nobody else.
//!
//! 1. `turns`: who may change what is staged, and whether edits are taken. Held while one edit is
//!    planned, which reads pages of the database, appended to the journal (a write without a sync)
//!    and applied. A thread that answers requests does not wait long for it. An operation that
//!    syncs has the turn by a mark, and holds no lock: see `turn.rs`.
//! 2. `journal`: the journal that is being written, and the numbers of directories in it. Held
//!    while records are appended; never while the journal is begun, synced or removed.
//! 3. `staged`: the tree that readers see. Held to take a share of it, and to change it once the
//!    edit is recorded: see `shared_tree.rs`.
//! 4. `committed`: what the last commit has left. Held to take a share, and to put in a new one.
//! 5. `texts`, `control_dir::damage_findings`, `cache::text_cache`, `saved`, `key_stats`,
//!    `removed_by_commit`: text that was made for readers, what edited objects mean, what a commit
//!    changed, and damage that was reported. Held for work in memory alone; no thread holds two of
//!    them.
//! 6. The locks inside [`Base`](crate::overlay::Base), [`LastCommit`](crate::overlay::LastCommit)
//!    and the journal's [`ContentReader`](crate::journal::ContentReader): what was found in the
//!    base, and where written bytes are in the journal. Held for work in memory alone.
//!
//! An operation that takes long works on a [`StagedSnapshot`]: shares of 3 and 4, which later edits
//! leave as they are.

mod alias;
pub mod cache;
mod commit;
pub mod control_dir;
mod copy_up;
mod damage;
mod discard;
mod edit;
mod edit_lock;
mod error;
#[cfg(feature = "shuttle")]
pub mod faults;
pub mod journaling;
mod key_tree;
pub mod ops;
mod options;
mod shared_tree;
mod state;

pub use cache::invalidation::Invalidations;
pub use cache::read_ahead::Sibling;
pub use commit::{Committing, StagedSnapshot};
pub use control_dir::nodes::{is_control, is_fixed};
pub use discard::Leftover;
pub use edit_lock::answering;
pub use error::{Error, Result};
pub use journaling::encrypted::ENCRYPTS;
pub use journaling::journal_file::{JournalStorage, Replaced};
pub use journaling::lifecycle::JournalState;
pub use journaling::partial::Selected;
pub use journaling::replay::{Replayed, Resumed};
pub use key_tree::{KeysAtHand, may_open_tree};
pub use ops::attr::{Attr, SetAttr, SetTime, StatFs};
pub use ops::dir::DirEntry;
pub use ops::rename::RenameMode;
pub use ops::xattr::SetXattr;
pub use options::{Space, VfsOptions};
pub use state::Vfs;
