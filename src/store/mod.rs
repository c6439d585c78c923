//! An open, locked database and what is staged over it: where commits go, the commit itself and its
//! report, damage, and the edits that an earlier mount has left.

pub mod advice;
pub mod copy;
pub mod damage;
pub mod database;
pub mod end;
pub mod goal;
pub mod in_use;
pub mod kind;
pub mod last_write;
pub mod live;
pub mod lost_commit;
pub mod not_committed;
pub mod opened;
pub mod output;
pub mod proof;
pub mod recovery;
pub mod rehearsal;
pub mod rescue;
pub mod salvaged;
pub mod staged_commit;
pub mod survey;
pub mod told;
pub mod trailer;
pub mod transaction;
