//! Standard output that does not wait for its consumer.
//!
//! In `boltfs ls db b | xargs boltfs rm db`, the consumer waits for the lock of the database, so
//! the command that holds the lock must not wait for the consumer. Output to a pipe is therefore
//! queued in memory, and a thread writes it. The command closes the database, and only then calls
//! [`finish`]. No temporary file is used: the disk may be full, and the output may be a secret.

use std::collections::VecDeque;
use std::io::{self, BufWriter, Write};
use std::sync::LazyLock;
use std::thread;

use parking_lot::{Condvar, Mutex, MutexGuard};
use rustix::fs::{FileType, fstat};

use crate::bolt::map::record_loss_after;

/// The size of a write in bytes: the capacity of a pipe.
const CHUNK_LEN: usize = 64 << 10;

/// The kind of output, which limits the queue. At the limit, a write waits for the consumer.
#[derive(Clone, Copy)]
pub enum Backlog {
    /// A list of paths, up to 1 GiB.
    Paths,
    /// Output that can be as large as the database, up to 16 MiB.
    Values,
}

impl Backlog {
    fn limit(self) -> usize {
        match self {
            Backlog::Paths => 1 << 30,
            Backlog::Values => 16 << 20,
        }
    }
}

struct Queue {
    chunks: VecDeque<Vec<u8>>,
    /// The number of bytes in `chunks`, and in the chunk that is being written.
    unwritten: usize,
    /// The error of a write. Nothing is written after it.
    error: Option<io::Error>,
}

impl Queue {
    fn check(&self) -> io::Result<()> {
        self.error.as_ref().map_or(Ok(()), |e| Err(io::Error::new(e.kind(), e.to_string())))
    }
}

static QUEUE: Mutex<Queue> =
    Mutex::new(Queue { chunks: VecDeque::new(), unwritten: 0, error: None });
static HAS_CHANGED: Condvar = Condvar::new();

/// True if standard output is a pipe or a socket, and the thread that writes to it has started.
static HAS_WRITER: LazyLock<bool> = LazyLock::new(|| {
    let kind = fstat(io::stdout()).map(|status| FileType::from_raw_mode(status.st_mode));
    matches!(kind, Ok(FileType::Fifo | FileType::Socket))
        && thread::Builder::new().spawn(write_chunks).is_ok()
});

fn write_chunks() {
    let mut queue = QUEUE.lock();
    loop {
        let Some(chunk) = queue.chunks.pop_front() else {
            HAS_CHANGED.wait(&mut queue);
            continue;
        };
        let write = || io::stdout().write_all(&chunk).and_then(|()| io::stdout().flush());
        if queue.error.is_none() {
            queue.error = MutexGuard::unlocked(&mut queue, write).err();
        }
        queue.unwritten -= chunk.len();
        HAS_CHANGED.notify_all();
    }
}

/// Waits until at most `bytes` are left to write.
fn drain_to(bytes: usize) -> MutexGuard<'static, Queue> {
    let mut queue = QUEUE.lock();
    HAS_CHANGED.wait_while(&mut queue, |queue| queue.unwritten > bytes);
    queue
}

/// Standard output behind the queue. A flush does not wait for the consumer either.
pub struct QueuedStdout(Backlog);

/// Returns standard output for a command that prints while it holds the lock of a database.
pub fn queued_stdout(backlog: Backlog) -> BufWriter<QueuedStdout> {
    BufWriter::with_capacity(CHUNK_LEN, QueuedStdout(backlog))
}

impl Write for QueuedStdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !*HAS_WRITER {
            return io::stdout().write(bytes).inspect_err(|e| record_loss_after(e, bytes));
        }
        let len = bytes.len().min(CHUNK_LEN);
        let mut chunk = Vec::new();
        if chunk.try_reserve_exact(len).is_err() {
            // Without memory, waiting is all that is left.
            finish()?;
        }
        chunk.extend_from_slice(&bytes[..len]);
        let mut queue = drain_to(self.0.limit());
        queue.check()?;
        queue.unwritten += len;
        queue.chunks.push_back(chunk);
        HAS_CHANGED.notify_all();
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        if *HAS_WRITER { QUEUE.lock().check() } else { io::stdout().flush() }
    }
}

/// Waits until the queued output is written.
pub fn finish() -> io::Result<()> {
    drain_to(0).check()
}

/// Waits for the queued output if standard error is the same pipe, so that a message keeps its
/// place in it.
pub fn finish_before_message() {
    if QUEUE.lock().unwritten > 0
        && let (Ok(out), Ok(err)) = (fstat(io::stdout()), fstat(io::stderr()))
        && (out.st_dev, out.st_ino) == (err.st_dev, err.st_ino)
    {
        drop(drain_to(0));
    }
}
