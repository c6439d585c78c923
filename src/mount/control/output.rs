//! Finds the mount that commits to a given `--output` file.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::client::Client;
use crate::host::mount::mountinfo::{self, Mount};

/// Time limit for a mount to report its output file.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the mount point of the mount that has this output, if that mount answers this user.
pub fn mount_with(output: &Path) -> Option<PathBuf> {
    let table = mountinfo::table().ok()?;
    let mount = table
        .iter()
        .filter(|mount| mount.is_ours())
        .find(|mount| has_output(mount, output))?;
    Some(mount.point.clone())
}

fn has_output(mount: &Mount, output: &Path) -> bool {
    let timeout = Some(ANSWER_TIMEOUT);
    let Ok(mut client) = Client::connect(mount, timeout) else {
        return false;
    };
    if client.give_up_after(timeout).is_err() {
        return false;
    }
    client
        .status(0)
        .is_ok_and(|status| status["info"]["output"] == output.display().to_string())
}
