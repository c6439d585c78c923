//! An open, locked database with its staged edits: commits ([`commit`]), new files and copies
//! ([`copy`]), damage warnings, and the recovery of a killed mount's edits ([`recovery`]).

pub(crate) mod commit;
pub(crate) mod copy;
pub(crate) mod damage;
pub(crate) mod database;
pub mod journal;
pub mod overlay;
pub mod program;
pub(crate) mod recovery;
pub(crate) mod store;
pub mod vfs;
