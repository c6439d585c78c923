//! `boltfs commit MOUNTPOINT`: commits the pending edits without unmounting.

use std::path::PathBuf;

use clap::Args;

use super::args::PolicyArgs;
use super::mounted;
use crate::cli::exit::reported;
use crate::host::failure::Result;
use crate::store::commit::request::ControlRequest;

/// Commit pending edits and stay mounted
///
/// If the commit is refused, the edits stay pending.
///
/// Each commit of a mount also writes the edits of all its earlier commits again, which takes time
/// and disk space. After a large commit, unmount and mount again.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs commit mnt")]
pub struct CommitArgs {
    /// Where the database is mounted
    #[arg(value_name = "MOUNTPOINT")]
    point: PathBuf,

    #[command(flatten)]
    policy: PolicyArgs,
}

impl CommitArgs {
    /// Asks the mount daemon to commit, and prints its report. Returns the exit status.
    pub fn run(self) -> Result<u8> {
        let request = ControlRequest::Commit(self.policy.policy());
        mounted::send_request(&self.point, request).map(reported)
    }
}
