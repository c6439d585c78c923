//! Commands for a live mount (`status`, `diff`, `discard`), `.boltfs/info`, and the report of a
//! commit.

mod commit_report;
mod diff;
mod discard;
mod info;
mod output;
mod sequence;
mod stats;
mod status;
