//! Renders a stream of items as text on all cores, and hands out the texts in the order of the items.
//!
//! The calling thread pushes items, and consumes their texts in batches. A full batch goes to a
//! worker thread. If all workers are busy, or none could be started, the calling thread renders the
//! batch itself.
//!
//! Memory is bounded by bytes. The unconsumed batches have at most [`MAX_PENDING_BYTES`] of input, or
//! else are one batch. The rendering of a batch pauses at [`MAX_TEXT_BYTES`], until that text is
//! consumed, and does not start while [`MAX_HELD_BYTES`] of text wait. A slow consumer therefore stops
//! the workers.

use std::collections::VecDeque;
use std::mem;
use std::num::NonZero;
use std::ops::ControlFlow::{self, Continue};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, SyncSender, TrySendError};
use std::thread::{self, Scope};

use parking_lot::Mutex;

use super::process::limits::is_address_space_limited;

/// The input of a full batch, in bytes. Merely reading that much takes longer than waking a worker.
const BATCH_BYTES: usize = 256 << 10;
/// The input that is rendered before any thread is started, in bytes.
const SERIAL_BYTES: usize = 1 << 20;
/// The limit for the input of all unconsumed batches, in bytes.
const MAX_PENDING_BYTES: usize = 4 << 20;
/// The length at which the text of a batch takes no further item. A compressed value can have a
/// text of a thousand times its length.
const MAX_TEXT_BYTES: usize = 1 << 20;
/// The length of all unconsumed text at which no batch is rendered ahead. One item can exceed it.
const MAX_HELD_BYTES: usize = 16 << 20;

/// Consecutive items, of which the first ones are rendered.
pub struct Batch<T, R> {
    items: Vec<T>,
    input_bytes: usize,
    /// The result of each rendered item, and the range of its text.
    results: Vec<(R, Range<usize>)>,
    text: Vec<u8>,
}

impl<T, R> Default for Batch<T, R> {
    fn default() -> Self {
        Batch { items: Vec::new(), input_bytes: 0, results: Vec::new(), text: Vec::new() }
    }
}

impl<T, R> Batch<T, R> {
    /// Returns the rendered items, each with its result and its text.
    pub fn rendered(&self) -> impl Iterator<Item = (&T, &R, &[u8])> {
        let rendered = self.items.iter().zip(&self.results);
        rendered.map(|(item, (result, range))| (item, result, &self.text[range.clone()]))
    }

    /// Returns the texts of the rendered items, joined.
    pub fn text(&self) -> &[u8] {
        &self.text
    }

    fn render(&mut self, render: &Render<'_, T, R>) {
        for item in &self.items {
            let start = self.text.len();
            if start >= MAX_TEXT_BYTES {
                break;
            }
            let result = render(item, &mut self.text);
            self.results.push((result, start..self.text.len()));
        }
    }

    fn remove_rendered(&mut self) {
        self.items.drain(..self.results.len());
        self.results.clear();
        self.text.clear();
        self.text.shrink_to(2 * MAX_TEXT_BYTES);
    }
}

/// A function that appends the text of an item to a buffer.
type Render<'f, T, R> = dyn Fn(&T, &mut Vec<u8>) -> R + Sync + 'f;

/// A batch for a worker, and the way back.
struct Job<T, R> {
    batch: Batch<T, R>,
    reply: SyncSender<Batch<T, R>>,
    held_bytes: Arc<AtomicUsize>,
}

impl<T, R> Job<T, R> {
    fn run(mut self, render: &Render<'_, T, R>) {
        if self.held_bytes.load(Ordering::Relaxed) < MAX_HELD_BYTES {
            self.batch.render(render);
            self.held_bytes.fetch_add(self.batch.text.len(), Ordering::Relaxed);
        }
        // The consumer may have stopped.
        let _ = self.reply.send(self.batch);
    }
}

/// Calls `feed` with a pipeline whose items `render` turns into text. Items that `feed` does not
/// [flush](Pipeline::flush) are dropped.
///
/// Without the named lifetime, Rust 1.89 rejects items that borrow.
pub fn with_pipeline<'env, T: Send + 'env, R: Send + 'env, Out>(
    render: &'env Render<'env, T, R>,
    feed: impl FnOnce(&mut Pipeline<'_, 'env, T, R>) -> Out,
) -> Out {
    thread::scope(|scope| {
        feed(&mut Pipeline {
            scope,
            render,
            filling: Batch::default(),
            pending: VecDeque::new(),
            pending_bytes: 0,
            held_bytes: Arc::default(),
            submitted_bytes: 0,
            spare: Vec::new(),
            workers: None,
        })
    })
}

/// The batches between a producer and a consumer. A pipeline must not be used after its consumer
/// has broken.
pub struct Pipeline<'scope, 'env, T, R> {
    scope: &'scope Scope<'scope, 'env>,
    render: &'scope Render<'scope, T, R>,
    filling: Batch<T, R>,
    /// The submitted batches that are not consumed yet, the oldest first.
    pending: VecDeque<Receiver<Batch<T, R>>>,
    pending_bytes: usize,
    /// The length of the text that jobs have rendered, and that is not consumed yet.
    held_bytes: Arc<AtomicUsize>,
    submitted_bytes: usize,
    /// Empty batches, whose buffers are reused.
    spare: Vec<Batch<T, R>>,
    /// The queue of the workers, which end when it is dropped.
    workers: Option<SyncSender<Job<T, R>>>,
}

impl<'scope, T: Send + 'scope, R: Send + 'scope> Pipeline<'scope, '_, T, R> {
    /// Adds an `item` that has `bytes` of input. May call `consume` with earlier items.
    #[inline]
    pub fn push<B>(
        &mut self,
        item: T,
        bytes: usize,
        consume: &mut impl FnMut(&Batch<T, R>) -> ControlFlow<B>,
    ) -> ControlFlow<B> {
        if self.filling.input_bytes >= BATCH_BYTES {
            self.submit(consume)?;
        }
        self.filling.items.push(item);
        self.filling.input_bytes += bytes + size_of::<T>();
        Continue(())
    }

    /// Calls `consume` with all remaining items.
    pub fn flush<B>(
        &mut self,
        consume: &mut impl FnMut(&Batch<T, R>) -> ControlFlow<B>,
    ) -> ControlFlow<B> {
        self.wait_for_room(MAX_PENDING_BYTES, consume)?;
        let last = self.take_filling();
        self.deliver(last, consume)
    }

    /// Has the full batch rendered, and consumes the batches that are ready.
    fn submit<B>(
        &mut self,
        consume: &mut impl FnMut(&Batch<T, R>) -> ControlFlow<B>,
    ) -> ControlFlow<B> {
        let bytes = self.filling.input_bytes;
        self.submitted_bytes = self.submitted_bytes.saturating_add(bytes);
        if self.submitted_bytes <= SERIAL_BYTES || bytes > MAX_PENDING_BYTES / 2 {
            // Either threads are not worth starting, or no second such batch would have room.
            return self.flush(consume);
        }
        self.wait_for_room(bytes, consume)?;
        let (reply, rendered) = mpsc::sync_channel(1);
        let job =
            Job { batch: self.take_filling(), reply, held_bytes: Arc::clone(&self.held_bytes) };
        self.pending.push_back(rendered);
        let workers = self.workers.get_or_insert_with(|| start_workers(self.scope, self.render));
        if let Err(TrySendError::Full(job) | TrySendError::Disconnected(job)) =
            workers.try_send(job)
        {
            job.run(self.render);
        }
        while let Some(batch) = self.pending.front().and_then(|oldest| oldest.try_recv().ok()) {
            self.pending.pop_front();
            self.deliver(batch, consume)?;
        }
        Continue(())
    }

    fn take_filling(&mut self) -> Batch<T, R> {
        self.pending_bytes += self.filling.input_bytes;
        mem::replace(&mut self.filling, self.spare.pop().unwrap_or_default())
    }

    /// Consumes the oldest batches, until `bytes` more are within the limit.
    fn wait_for_room<B>(
        &mut self,
        bytes: usize,
        consume: &mut impl FnMut(&Batch<T, R>) -> ControlFlow<B>,
    ) -> ControlFlow<B> {
        while self.pending_bytes + bytes > MAX_PENDING_BYTES
            && let Some(oldest) = self.pending.pop_front()
        {
            self.deliver(oldest.recv().expect("a worker has panicked"), consume)?;
        }
        Continue(())
    }

    /// Consumes all of `batch`, and renders the items that no job has rendered.
    fn deliver<B>(
        &mut self,
        mut batch: Batch<T, R>,
        consume: &mut impl FnMut(&Batch<T, R>) -> ControlFlow<B>,
    ) -> ControlFlow<B> {
        let held_bytes = batch.text.len();
        while !batch.items.is_empty() {
            if batch.results.is_empty() {
                batch.render(self.render);
            }
            consume(&batch)?;
            batch.remove_rendered();
        }
        self.held_bytes.fetch_sub(held_bytes, Ordering::Relaxed);
        self.pending_bytes -= mem::take(&mut batch.input_bytes);
        self.spare.push(batch);
        Continue(())
    }
}

/// Starts a worker for each core but one. Returns their queue, which is disconnected if no worker
/// has started.
fn start_workers<'scope, T: Send + 'scope, R: Send + 'scope>(
    scope: &'scope Scope<'scope, '_>,
    render: &'scope Render<'scope, T, R>,
) -> SyncSender<Job<T, R>> {
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    let count =
        if is_address_space_limited() { 0 } else { cores.min(MAX_PENDING_BYTES / BATCH_BYTES) - 1 };
    // The queue must last while the calling thread renders a batch.
    let (queue, jobs) = mpsc::sync_channel::<Job<T, R>>(2 * count);
    let jobs = Arc::new(Mutex::new(jobs));
    for _ in 0..count {
        let jobs = Arc::clone(&jobs);
        let next_job = move || jobs.lock().recv().ok();
        let work = move || std::iter::from_fn(next_job).for_each(|job| job.run(render));
        if thread::Builder::new().name("render".to_owned()).spawn_scoped(scope, work).is_err() {
            break;
        }
    }
    queue
}

#[cfg(test)]
mod tests {
    use std::ops::ControlFlow::Break;
    use std::sync::atomic::Ordering::SeqCst;

    use super::*;

    #[test]
    fn texts_come_in_order_and_their_memory_is_bounded() {
        for (count, input, output) in
            [(50_000, 100, 3), (2_000, 9_000, 200_000), (8, 1 << 24, 1 << 24)]
        {
            let unconsumed = AtomicUsize::new(0);
            let render = |&item: &usize, text: &mut Vec<u8>| {
                text.extend_from_slice(&vec![item as u8; output]);
                unconsumed.fetch_add(output, SeqCst) + output
            };
            let mut next = 0;
            let mut consume = |batch: &Batch<usize, usize>| {
                for (&item, &held_bytes, text) in batch.rendered() {
                    assert_eq!((item, text[0], text.len()), (next, next as u8, output));
                    assert!(held_bytes < 24 << 20, "{held_bytes}");
                    unconsumed.fetch_sub(output, SeqCst);
                    next += 1;
                }
                Continue::<()>(())
            };
            let flow = with_pipeline(&render, |pipeline| {
                (0..count).try_for_each(|item| pipeline.push(item, input, &mut consume))?;
                pipeline.flush(&mut consume)
            });
            assert_eq!((flow, next), (Continue(()), count));
        }
    }

    #[test]
    fn a_consumer_that_breaks_ends_an_endless_stream() {
        let renderings = AtomicUsize::new(0);
        let render = |_: &usize, _: &mut Vec<u8>| renderings.fetch_add(1, SeqCst);
        let mut consume = |batch: &Batch<usize, usize>| {
            if batch.rendered().any(|(&item, ..)| item == 5_000) { Break(()) } else { Continue(()) }
        };
        let _ = with_pipeline(&render, |pipeline| {
            (0..).try_for_each(|item| pipeline.push(item, 1024, &mut consume))
        });
        assert!(renderings.into_inner() <= 5_000 + MAX_PENDING_BYTES / 1024);
    }
}
