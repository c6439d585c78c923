//! The journal cannot be written, is damaged or changed, or is recovered after a commit.

mod compatibility;
mod corruption;
mod external_writes;
mod io_errors;
mod location;
mod partial_recovery;
mod recovery_after_commit;
