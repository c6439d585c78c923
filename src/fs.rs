//! The staged file system over a bbolt database, with its journal. The module needs no FUSE, and
//! knows an application only as a [`program::Program`].
//!
//! | module | subject |
//! | --- | --- |
//! | [`program`] | the traits that an application implements, to show its own keys as a tree |
//! | [`journal`] | the format of uncommitted edits on disk |
//! | [`overlay`] | staged edits over a snapshot, and the change set of a commit |
//! | [`vfs`] | the file operations, by inode number; the lock order |

pub mod journal;
pub mod overlay;
pub mod program;
pub mod vfs;
