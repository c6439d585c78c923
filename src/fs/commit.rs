//! Commits: their destination, the steps of writing, dry runs, and the report.

pub mod destination;
pub mod dry_run;
pub mod errors;
pub mod finish;
pub mod lost_commit;
pub mod notes;
mod outcome_notes;
pub mod output_lock;
pub mod policy;
pub mod progress_disk;
pub mod proof;
mod refusal;
pub mod report;
pub mod request;
mod rescue;
mod staged;
pub mod write;
