//! Faults of the journal: write errors, corruption, external changes, and recovery.

mod compatibility;
mod corruption;
mod external_writes;
mod io_errors;
mod location;
mod partial_recovery;
mod recovery_after_commit;
