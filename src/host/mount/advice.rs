//! The system's commands for mounts, as hints print them.

use std::path::Path;

use crate::host::text::quote::Quotable;

/// Returns the command with which this user unmounts `point` without its daemon.
pub fn unmount_command(point: &Path) -> String {
    let program = if rustix::process::geteuid().is_root() { "umount" } else { "fusermount3 -u" };
    format!("{program} {}", point.maybe_quote())
}
