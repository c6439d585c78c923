//! Mount options, and their effect on a commit.

mod commit_forms;
mod meta;
mod names;
mod output_and_backup;
mod output_journal;
// Quick tier: needs bbolt, fuse.
mod strict;
