//! The staged file system over a bbolt database, with its journal and its commit. The module needs no
//! FUSE, and knows an application only as a [`program::Program`].
//!
//! | module | subject |
//! | --- | --- |
//! | [`program`] | the traits that an application implements, to show its own keys as a tree |
//! | [`journal`] | the format of uncommitted edits on disk |
//! | [`overlay`] | staged edits over a snapshot, and the change set of a commit |
//! | [`vfs`] | the file operations, by inode number; the lock order |
//! | `database` | finds, unpacks, opens and locks a database file; doubts and advice |
//! | `store`, `damage` | an open database with its file system; when it is checked for damage |
//! | `commit`, `copy` | writes a transaction; creates a new database file atomically |
//! | `recovery` | the edits of a killed mount |
//! | `undo` | the saved inverse of each commit |

pub(crate) mod commit;
pub(crate) mod copy;
pub(crate) mod damage;
pub(crate) mod database;
pub mod journal;
pub mod overlay;
pub mod program;
pub(crate) mod recovery;
pub(crate) mod store;
#[doc(hidden)]
pub mod undo;
pub mod vfs;
