//! Options of a mount, each with what a commit then does.

mod commit_forms;
mod meta;
mod names;
mod output_and_backup;
mod output_journal;
mod strict;
