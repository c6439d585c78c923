//! A panic in a handler is a bug in boltfs. It must not end the mount, which would commit a
//! half-made edit. The request fails with EIO, and nothing is committed from then on.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::fs::vfs::Vfs;
use crate::host::command_line::CommandLine;
use crate::host::process::panic_message;
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};

/// Runs `answer`, which answers a request to `vfs`. A panic drops the reply, so that the request
/// fails with EIO.
pub(super) fn guarded(vfs: &Vfs, answer: impl FnOnce()) {
    // State that a panic has left half changed is never committed.
    let Err(panic) = catch_unwind(AssertUnwindSafe(answer)) else {
        return;
    };
    if vfs.mark_broken() {
        let cause = panic_message::of(&*panic);
        let what = format!("boltfs failed in its own code ({cause}); please report this");
        let unmount = CommandLine::new("umount").path(&vfs.options().about.mountpoint);
        logging::warn(Message::error(what).with_all([
            Note::warning(
                "further edits and commits are refused, because an edit may be half done",
            ),
            Note::fact("the journal has all acknowledged edits"),
            Note::hint("unmount; its report says how to recover them").run(unmount),
        ]));
    }
}
