//! Explains why a directory cannot be read or written to.

use std::path::Path;

use rustix::fs::Access;

use crate::host::failure::{Failure, FailureKind};
use crate::host::text::quote::Quotable;

/// Verifies that the user may create files in `directory`.
pub fn verify_writable(directory: &Path) -> Result<(), &'static str> {
    verify_access(directory, Access::WRITE_OK | Access::EXEC_OK)
}

/// Verifies that the user has this `access` to `directory`.
///
/// # Errors
/// The description of the errno, without its number: "Permission denied".
pub fn verify_access(directory: &Path, access: Access) -> Result<(), &'static str> {
    rustix::fs::access(directory, access)
        .map_err(|e| nix::errno::Errno::from_raw(e.raw_os_error()).desc())
}

/// Returns the failure for a `path` that the user may not access. `how` completes "cannot be".
pub fn no_permission(path: &Path, how: &str) -> Failure {
    Failure::new(
        format!("{} cannot be {how}: permission denied", path.maybe_quote()),
        "run boltfs as a user with access (sudo boltfs …), or work on a copy that you own",
    )
    .with_kind(FailureKind::PermissionDenied)
}
