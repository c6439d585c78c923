//! The limits of open files (`RLIMIT_NOFILE`) and of the address space (`RLIMIT_AS`).

use std::sync::OnceLock;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The limit before it was raised.
static ORIGINAL_LIMIT: OnceLock<Option<u64>> = OnceLock::new();

/// Raises the soft limit to the hard limit. The default of 1024 exists for programs that use
/// select(2).
pub fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    if ORIGINAL_LIMIT.set(limit.current).is_err() || limit.current == limit.maximum {
        return;
    }
    let raised = Rlimit { current: limit.maximum, ..limit };
    if let Err(e) = setrlimit(Resource::Nofile, raised) {
        log::debug!("no more open files than {:?}: {e}", limit.current);
    }
}

/// Returns true if the limit is so low that optimizations must not use descriptors.
pub fn is_open_file_limit_low() -> bool {
    const LOW_LIMIT: u64 = 64;
    getrlimit(Resource::Nofile).current.is_some_and(|limit| limit < LOW_LIMIT)
}

/// Returns true if the address space has a limit. The stack and the heap of an optional thread could
/// then take the space that the command needs.
pub fn is_address_space_limited() -> bool {
    getrlimit(Resource::As).current.is_some()
}

/// Returns the original limit, for [`restore_open_files`] in a child: a number, or an empty
/// string for no limit.
pub fn open_files_before() -> String {
    ORIGINAL_LIMIT.get().copied().flatten().map(|limit| limit.to_string()).unwrap_or_default()
}

/// Restores the limit that [`open_files_before`] returned.
pub fn restore_open_files(before: &str) {
    let limit = getrlimit(Resource::Nofile);
    let limit = Rlimit { current: before.parse().ok(), ..limit };
    // On failure the child merely has a higher limit.
    let _ = setrlimit(Resource::Nofile, limit);
}
