//! Runs work in a second thread where that only saves time.

use std::panic::resume_unwind;
use std::thread::{self, Scope};

use super::process::limits::is_address_space_limited;

/// Starts `work` in a thread of `scope`, and returns a function that waits for its result.
///
/// If the system refuses a thread, or the address space has a limit, the returned function runs
/// `work` itself. In both cases, a panic of `work` continues in the caller of that function.
pub fn spawn_or_run<'scope, T: Send + 'scope>(
    scope: &'scope Scope<'scope, '_>,
    work: impl FnOnce() -> T + Clone + Send + 'scope,
) -> impl FnOnce() -> T {
    let spawned = if is_address_space_limited() {
        None
    } else {
        thread::Builder::new().spawn_scoped(scope, work.clone()).ok()
    };
    move || match spawned {
        Some(spawned) => spawned.join().unwrap_or_else(|panic| resume_unwind(panic)),
        None => work(),
    }
}
