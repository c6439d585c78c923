//! Worker threads for the requests that must not block an event loop.
//!
//! Readers need the [few](super::EVENT_LOOPS) event loops, so none may wait for a sync. These
//! queues ("lanes"), with one thread each, answer the requests that can block:
//!
//! - *edits*: edits that were [`Busy`](crate::fs::vfs::Error::Busy) at first. They wait for the end of
//!   a commit or a discard, or for the start of a journal.
//! - *syncs*: fsync, which waits for the disk. One sync serves all requests that came before it
//!   began.
//! - *slow reads*: requests on `.boltfs` and the files in it, and lookups that open a key tree. They
//!   wait while the pending changes are computed, which can read the journal, or while the keys are
//!   indexed.
//! - *kernel*: probes of whether the kernel still has an inode, which wait for the edit lock;
//!   notices to forget content, which wait for requests on the file; and requests for the
//!   attributes of such a file, which wait for that notice.
//!
//! No lane waits for another. The commands `commit` and `discard` have a thread of their own each
//! time.

use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::{io, thread};

use fuser::{INodeNo, ReplyEmpty};
use parking_lot::Mutex;

use super::answer::log_and_convert;
use super::panics::guarded;
use super::{EVENT_LOOPS, notify};
use crate::fs::overlay::Ino;
use crate::fs::vfs::{Leftover, Vfs};

type Job = Box<dyn FnOnce(&Vfs) + Send>;

/// The worker threads. They end with the session.
pub(super) struct Workers {
    edits: Sender<Job>,
    syncs: Sender<(INodeNo, ReplyEmpty)>,
    slow_reads: Sender<Job>,
    kernel: Sender<Notice>,
    device: Arc<OwnedFd>,
    /// The file of each [`Notice::Forget`] that is not delivered yet. May have duplicates.
    stale_files: Arc<Mutex<Vec<Ino>>>,
}

/// A job of the lane that talks to the kernel.
enum Notice {
    /// Drop this node if the kernel no longer has the inode.
    Leftover(Leftover),
    /// Invalidate the cached content of this file.
    Forget(Ino),
    /// Reply to a request that has waited for the earlier notifications.
    Answer(Job),
}

impl Workers {
    /// Starts the threads.
    pub fn start(vfs: &Arc<Vfs>, device: Arc<OwnedFd>) -> io::Result<Workers> {
        let stale_files = Arc::<Mutex<Vec<Ino>>>::default();
        let run_job = |vfs: &Vfs, job: Job, _: &Receiver<Job>| guarded(vfs, || job(vfs));
        let run_syncs = |vfs: &Vfs, first, queue: &Receiver<_>| {
            let requests: Vec<_> = std::iter::once(first).chain(queue.try_iter()).collect();
            guarded(vfs, || answer_syncs(vfs, requests));
        };
        let run_notice = {
            let device = Arc::clone(&device);
            let stale_files = Arc::clone(&stale_files);
            move |vfs: &Vfs, notice, _: &Receiver<Notice>| {
                deliver_notice(vfs, &device, &stale_files, notice)
            }
        };
        Ok(Workers {
            edits: spawn_lane("edits", vfs, run_job)?,
            syncs: spawn_lane("syncs", vfs, run_syncs)?,
            slow_reads: spawn_lane("slow reads", vfs, run_job)?,
            kernel: spawn_lane("kernel", vfs, run_notice)?,
            device,
            stale_files,
        })
    }

    // A lane ends only with the session. A job that comes later is dropped, which answers its
    // request with an error.

    /// Runs an edit on a thread that may block.
    pub fn queue_edit(&self, job: impl FnOnce(&Vfs) + Send + 'static) {
        let _ = self.edits.send(Box::new(job));
    }

    /// Answers a request on `.boltfs`, or a lookup that opens a key tree, on a thread that may
    /// block.
    pub fn queue_slow_read(&self, job: impl FnOnce(&Vfs) + Send + 'static) {
        let _ = self.slow_reads.send(Box::new(job));
    }

    /// Answers `reply` when all earlier edits are durable.
    pub fn queue_sync(&self, at: INodeNo, reply: ReplyEmpty) {
        let _ = self.syncs.send((at, reply));
    }

    /// Drops `leftover` if the kernel does not know the node.
    pub fn drop_if_unknown(&self, leftover: Leftover) {
        let _ = self.kernel.send(Notice::Leftover(leftover));
    }

    /// Has the kernel forget the content of `ino`. To be called before a write is answered with an
    /// error: from Linux 7.3 on the page cache keeps the refused bytes.
    ///
    /// The answer cannot wait for this notice, because the write may hold a page that the notice
    /// needs. So the attributes are invalidated first. The kernel asks for them before the next
    /// read, and that request [waits](Self::after_notices).
    pub fn forget_refused(&self, ino: Ino) {
        notify::forget_attributes(&self.device, ino);
        self.stale_files.lock().push(ino);
        let _ = self.kernel.send(Notice::Forget(ino));
    }

    /// Returns true if the page cache may still have refused bytes of `ino`.
    pub fn is_stale(&self, ino: Ino) -> bool {
        self.stale_files.lock().contains(&ino)
    }

    /// Answers a request after the kernel has got all earlier notices.
    pub fn after_notices(&self, job: impl FnOnce(&Vfs) + Send + 'static) {
        let _ = self.kernel.send(Notice::Answer(Box::new(job)));
    }
}

/// Starts a thread that runs `work` for each item. `work` can take further waiting items.
fn spawn_lane<T: Send + 'static>(
    name: &str,
    vfs: &Arc<Vfs>,
    work: impl Fn(&Vfs, T, &Receiver<T>) + Send + 'static,
) -> io::Result<Sender<T>> {
    let (sender, jobs) = mpsc::channel();
    let vfs = Arc::clone(vfs);
    let serve = move || {
        while let Ok(first) = jobs.recv() {
            work(&vfs, first, &jobs);
        }
    };
    thread::Builder::new().name(name.to_owned()).spawn(serve)?;
    Ok(sender)
}

/// Runs one job of the lane that talks to the kernel.
fn deliver_notice(vfs: &Vfs, device: &OwnedFd, stale_files: &Mutex<Vec<Ino>>, notice: Notice) {
    match notice {
        Notice::Leftover(leftover) => {
            if notify::is_unknown(device, leftover.ino) {
                guarded(vfs, || vfs.drop_leftover(leftover));
            }
        }
        Notice::Forget(ino) => {
            notify::forget_content(device, ino);
            let mut stale_files = stale_files.lock();
            if let Some(index) = stale_files.iter().position(|&other| other == ino) {
                stale_files.swap_remove(index);
            }
        }
        Notice::Answer(job) => guarded(vfs, || job(vfs)),
    }
}

/// Answers all `requests` with the result of one sync.
fn answer_syncs(vfs: &Vfs, requests: Vec<(INodeNo, ReplyEmpty)>) {
    let Some(&(at, _)) = requests.first() else {
        return;
    };
    let synced = vfs.sync().map_err(|e| log_and_convert(vfs, at, e));
    for (_, reply) in requests {
        match synced {
            Ok(()) => reply.ok(),
            Err(errno) => reply.error(errno),
        }
    }
}

// Keeps threads free for requests that need no disk.
//
// A reader may wait for a disk, for half a minute if that disk fails. So readers do not get all
// event loops: one is left for an edit, which may read pages too, and one for requests that need
// no disk. Further readers get a thread of their own.

/// The most readers that the event loops serve at the same time.
const MAX_INLINE_READERS: usize = EVENT_LOOPS - 2;

/// Number of readers that are being served now.
#[derive(Default)]
pub(super) struct Readers(AtomicUsize);

/// A reader's slot, released on drop.
struct Slot<'a>(&'a AtomicUsize);

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Readers {
    /// Answers a reader, here or on a thread of its own.
    pub fn answer(&self, vfs: &Arc<Vfs>, answer: impl FnOnce(&Vfs) + Send + 'static) {
        let other_readers = self.0.fetch_add(1, Ordering::Relaxed);
        let _slot = Slot(&self.0);
        if other_readers < MAX_INLINE_READERS {
            return answer(vfs);
        }
        // Shared, so that the closure is not lost if the thread cannot be started.
        let answer = Arc::new(Mutex::new(Some(answer)));
        let on_own_thread = {
            let answer = Arc::clone(&answer);
            let vfs = Arc::clone(vfs);
            move || {
                if let Some(answer) = answer.lock().take() {
                    guarded(&vfs, || answer(&vfs));
                }
            }
        };
        // If no thread can be started, the reader is served here after all.
        if thread::Builder::new().spawn(on_own_thread).is_err()
            && let Some(answer) = answer.lock().take()
        {
            answer(vfs);
        }
    }
}
