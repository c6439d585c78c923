//! An open, locked database with its staged edits: commits ([`commit`]), new files and copies
//! ([`copy`]), damage warnings, and the recovery of a killed mount's edits ([`recovery`]).

pub mod advice;
pub mod archive;
pub mod commit;
pub mod copy;
pub mod damage;
pub mod database;
pub mod directory;
pub mod doubt;
pub mod file_type;
pub mod last_write;
pub mod lost_writes;
pub mod open_store;
pub mod proof;
pub mod recovery;
pub mod write;
