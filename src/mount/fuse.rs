//! Hands FUSE requests to [`vfs`](crate::fs::vfs), and maps its errors to errno.
//!
//! There is no `open` and no `opendir`. Both return "not implemented" once. After that the kernel
//! sends neither them nor `release` nor `flush`, and keeps its caches. `fuser` refuses `create`
//! in the same way: the kernel then makes a file with `mknod` and opens it without a request, one
//! request instead of two. Every change goes through the kernel, so what it has cached stays true.
//! Only the files of `.boltfs` change by themselves, and their attributes are not cached.

mod activity;
mod answer;
mod busypoll;
mod connection_end;
mod notify;
mod panic_guard;
mod panics;
mod prefetch;
mod ready_barrier;
mod requests;
mod workers;

pub use activity::EditActivity;
pub use busypoll::BusyPoll;
pub use connection_end::ConnectionEnd;
pub use notify::end_notifications;
pub use panic_guard::Guarded;
pub use prefetch::Prefetch;
pub use ready_barrier::ReadyBarrier;
pub use requests::{Control, Fuse, forget, forget_content, write_back};

/// Number of event loops: the threads that read and answer FUSE requests.
pub const EVENT_LOOPS: usize = 4;

/// Largest write, and largest read-ahead, in bytes.
pub const MAX_TRANSFER: u32 = 1 << 20;
