//! A global allocator that measures and limits the memory of each thread.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::ptr;

thread_local! {
    /// The bytes that this thread has allocated since the measurement started, and their peak.
    static HELD: Cell<(isize, isize)> = const { Cell::new((0, 0)) };
}

thread_local! {
    /// How often this thread has allocated memory, or enlarged an allocation.
    static ALLOCATIONS: Cell<usize> = const { Cell::new(0) };
}

thread_local! {
    /// The size of the largest allocation that succeeds in this thread.
    static LIMIT: Cell<usize> = const { Cell::new(usize::MAX) };
}

/// The system's allocator, with a count and a limit.
struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn is_refused(size: usize) -> bool {
    LIMIT.try_with(|limit| size > limit.get()).unwrap_or(false)
}

fn record_allocation(growth: isize) {
    let _ = ALLOCATIONS.try_with(|count| count.set(count.get() + usize::from(growth > 0)));
    // An exiting thread frees memory after its thread-locals are destroyed.
    let _ = HELD.try_with(|held| {
        let (now, peak) = held.get();
        held.set((now + growth, peak.max(now + growth)));
    });
}

// SAFETY: each call either returns null, which `GlobalAlloc` allows, or is forwarded unchanged to
// the system allocator. Counting does not allocate.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if is_refused(layout.size()) {
            return ptr::null_mut();
        }
        record_allocation(layout.size() as isize);
        // SAFETY: the caller upholds the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if is_refused(layout.size()) {
            return ptr::null_mut();
        }
        record_allocation(layout.size() as isize);
        // SAFETY: the caller upholds the same contract.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if is_refused(size) {
            return ptr::null_mut();
        }
        record_allocation(size as isize - layout.size() as isize);
        // SAFETY: the caller upholds the same contract.
        unsafe { System.realloc(pointer, layout, size) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        record_allocation(-(layout.size() as isize));
        // SAFETY: the caller upholds the same contract.
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// Returns the result of `work`, and its peak memory in bytes.
pub fn peak_in<T>(work: impl FnOnce() -> T) -> (T, usize) {
    HELD.set((0, 0));
    let done = work();
    let (_, peak) = HELD.get();
    (done, peak as usize)
}

/// Returns the result of `work`, and how often it allocated memory.
pub fn allocations_in<T>(work: impl FnOnce() -> T) -> (T, usize) {
    let before = ALLOCATIONS.get();
    let done = work();
    (done, ALLOCATIONS.get() - before)
}

/// Runs `work` while allocations of more than `limit` bytes fail.
pub fn with_allocation_limit<T>(limit: usize, work: impl FnOnce() -> T) -> T {
    LIMIT.set(limit);
    let done = work();
    LIMIT.set(usize::MAX);
    done
}

#[test]
fn the_peak_of_memory_is_counted() {
    let (_, peak) = peak_in(|| {
        let one = vec![1u8; 1000];
        drop(one);
        let two = vec![0u8; 3000];
        let three = vec![2u8; 4000];
        two.len() + three.len()
    });
    assert!((7000..8000).contains(&peak), "{peak}");
}
