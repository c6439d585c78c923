//! Checks for `/proc` and `/dev`, which a chroot or a rescue disk may lack.

use std::fs;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use crate::host::failure::{Failure, FailureKind, Result};
use crate::host::terminal::message::Note;

/// The hint for a system that cannot mount.
pub const WITHOUT_MOUNT: &str =
    "without a mount, use `boltfs ls`, `cat`, `put`, `mv` and `rm`, or `export` and `apply`";

/// Verifies that the root file system has everything that a mount needs.
///
/// # Errors
/// Something is missing; the message says how to add it.
pub fn check() -> Result<()> {
    let is_device = |path| fs::metadata(path).is_ok_and(|stat| stat.file_type().is_char_device());
    let mut missing = Vec::new();
    if !Path::new("/proc/self").exists() {
        missing.push("/proc");
    }
    if !is_device("/dev/null") {
        missing.push("/dev/null");
    }
    if missing.is_empty() {
        return Ok(());
    }
    let failure = Failure::new(
        format!("cannot mount: there is no {}", missing.join(" and no ")),
        Note::hint("for a chroot to ROOT").run(
            "mkdir -p ROOT/proc ROOT/dev; mount -t proc proc ROOT/proc; mount --bind /dev ROOT/dev",
        ),
    )
    .with(Note::hint(WITHOUT_MOUNT));
    Err(failure.with_kind(FailureKind::NoFuse))
}
