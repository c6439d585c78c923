//! Advice is right when it is followed literally: each test runs the printed command as it is, and
//! a real etcd judges the result.

mod access;
mod deleted_files;
mod flags;
mod later_writes;
mod members;
mod new_member;
mod new_path;
mod outlook;
mod quorum;
mod report;
mod survivors;
mod wal_dir;

use super::printed_command;
