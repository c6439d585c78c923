//! What commands do in a mount: they talk to the process that serves it.
//! [`without_mounts`](super::without_mounts) takes its place in a program that cannot mount.

mod commit_discard;
mod connect;
mod diff;
mod status;
pub mod umount;

use std::path::Path;

pub use commit_discard::run_order;
pub use diff::run_diff;
pub use status::run_status;

use crate::control::client::Unmount;
use crate::control::report::Report;
use crate::host::failure::Result;

/// Unmounts what is mounted at `point`. With `discard` the edits are dropped; with `force` also
/// those are committed that etcd or Kubernetes could not read.
///
/// # Errors
/// It stays mounted, or nobody says what became of the edits.
pub fn umount(point: &Path, discard: bool, force: bool) -> Result<Report> {
    let how = Unmount {
        discard,
        anyway: force,
        ..Unmount::default()
    };
    umount::umount(point, how)
}
