//! The journal cannot be written, is damaged or changed, or is recovered after a commit.

mod changed_while_mounted;
mod damaged;
mod earlier;
mod failing_disk;
mod partial;
mod recovered_after_commit;
mod unwritable;
