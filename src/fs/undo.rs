//! Undo records: the inverse of each commit, as a journal in the user's state directory.
//!
//! | module | subject |
//! | --- | --- |
//! | `inverse` | compares the states before and after a commit |
//! | [`format`](mod@format) | the bytes of a record |
//! | [`directory`] | the place of the records, and their limits |
//! | [`history`] | which records belong to a database file |
//! | [`save`] | the step after a commit |

pub mod directory;
pub mod format;
pub mod history;
mod inverse;
pub mod save;
