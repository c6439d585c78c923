//! A panic in a handler is a bug in boltfs. It must not end the mount, which would commit a
//! half-made edit. The request fails with EIO, and nothing is committed from then on.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::fs::vfs::Vfs;
use crate::host::process::panic_message;

/// Runs `answer`, which answers a request to `vfs`. A panic drops the reply, so that the request
/// fails with EIO.
pub(super) fn guarded(vfs: &Vfs, answer: impl FnOnce()) {
    // State that a panic has left half changed is never committed.
    let Err(panic) = catch_unwind(AssertUnwindSafe(answer)) else {
        return;
    };
    if vfs.mark_broken() {
        log::error!(
            "boltfs failed in its own code ({}); please report this. Further edits and commits are \
             refused, because an edit may be half done; the journal has all acknowledged edits. \
             Unmount, and mount again with --recover",
            panic_message::of(&*panic)
        );
    }
}
