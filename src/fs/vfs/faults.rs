//! Fault injection: two fixed race conditions that a test re-enables, to show that exploring thread
//! interleavings finds them. Compiled only with the `shuttle` feature.

use std::sync::atomic::{AtomicU8, Ordering};

/// An injectable race condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Fault {
    /// A node is checked under one lock and dropped under a later one.
    DropInTwoSteps = 1,
    /// A file's inode number is still accepted after its content was discarded.
    OldNumber = 2,
}

static INJECTED: AtomicU8 = AtomicU8::new(0);

impl Fault {
    /// Switches this fault on, and the other one off. `None` switches both off.
    pub fn inject(fault: Option<Fault>) {
        let number = fault.map_or(0, |fault| fault as u8);
        INJECTED.store(number, Ordering::SeqCst);
    }

    pub(super) fn is_injected(self) -> bool {
        INJECTED.load(Ordering::SeqCst) == self as u8
    }
}
