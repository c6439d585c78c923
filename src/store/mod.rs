//! An open, locked database and what is staged over it: where commits go, the commit itself and its
//! report, damage, and the edits that an earlier mount has left.

pub mod advice;
pub mod commit;
pub mod copy;
pub mod damage;
pub mod database;
pub mod file_type;
pub mod last_write;
pub mod open_store;
pub mod proof;
pub mod recovery;
