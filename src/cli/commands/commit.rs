//! `boltfs commit MOUNTPOINT`: commits the pending edits without unmounting.

use std::path::PathBuf;

use clap::Args;

use super::args::ConsentArgs;
use super::mounted;
use crate::cli::exit::reported;
use crate::host::failure::Result;
use crate::store::commit::request::ControlRequest;

/// Commit pending edits and stay mounted
///
/// If the commit is refused, the edits stay pending.
///
/// With --output, boltfs commits nothing. It writes what a commit would store to a new file, after the
/// same checks, so that the application can validate that file first.
///
/// Each commit of a mount also writes the edits of all its earlier commits again, which takes time
/// and disk space. After a large commit, unmount and mount again.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs commit mnt")]
pub struct CommitArgs {
    /// Where the database is mounted
    #[arg(value_name = "MOUNTPOINT")]
    point: PathBuf,

    /// Write the result to a new FILE, and leave the edits pending
    #[arg(long = "output", value_name = "FILE")]
    preview: Option<PathBuf>,

    #[command(flatten)]
    consent: ConsentArgs,
}

impl CommitArgs {
    /// Asks the mount daemon to commit, and prints its report. Returns the exit status.
    pub fn run(self) -> Result<u8> {
        let consent = self.consent.consent();
        match &self.preview {
            Some(output) => mounted::preview(&self.point, output, consent).map(reported),
            None => {
                mounted::send_request(&self.point, ControlRequest::Commit(consent)).map(reported)
            }
        }
    }
}
