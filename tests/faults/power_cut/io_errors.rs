//! Commits whose writes or syncs fail.

use rustix::io::Errno;

use super::*;
use crate::common::disk::Fail;
use crate::common::tier::all_cases_in_ci;

const EIO: i32 = Errno::IO.raw_os_error();
const ENOSPC: i32 = Errno::NOSPC.raw_os_error();
/// The calls that end a commit: the write and the sync of the meta page.
const META_CALLS: usize = 2;

/// Returns the allowed content after a commit that failed with `errno`, or `None` if `error` is the
/// wrong one. `is_meta` says that the write or the sync of the meta page failed.
fn allowed_after(error: &CommitError, errno: i32, is_meta: bool) -> Option<Allowed> {
    let (why, allowed) = match error {
        CommitError::NotCommitted(why) if !is_meta => (why, Allowed::Old),
        CommitError::Unknown { why, .. } if is_meta => (why, Allowed::Either),
        _ => return None,
    };
    let Error::Io { source, .. } = why else {
        return None;
    };
    (source.raw_os_error() == Some(errno)).then_some(allowed)
}

/// Fails each call of a commit once, with partial writes. The error must say whether the outcome is
/// known, a power failure afterwards must do no harm, and a retry must succeed.
#[test]
fn failing_writes_and_syncs_leave_the_old_content() {
    let _all = all_cases_in_ci();
    let mut counters = Counters::default();
    let directory = TempDir::new("failing");
    let mut bbolt = Bbolt { oracle: Oracle::shared(), directory: directory.path() };
    seeded(0x640a_48e6_ce68, 60, |_, rng| {
        let case = Case::random(rng);
        let before = case.disk.bytes();
        let free_pages = case.free_pages();
        let mut staged = Staged::new(&case.tree, vec![]);
        staged.mutate(rng, case.page_size.min(1024));
        case.remove_root_keys(&mut staged);
        let old = &case.tree;
        let new = &staged.tree();
        let options = CommitOptions {
            free: free_pages.as_ref().filter(|_| rng.one_in(2)),
            ..CommitOptions::default()
        };
        let try_commit = |disk: &MemDisk| {
            let base = disk.snapshot();
            commit(disk, &base, None, staged.changes(&base, old), &options)
        };
        try_commit(&case.disk).expect("the in-memory disk does not fail");
        let calls = case.disk.ops();
        for (at, call) in calls.iter().enumerate() {
            let disk = MemDisk::new(before.clone());
            let errno = *rng.pick(&[EIO, ENOSPC]);
            let through = match call {
                Op::Write { bytes, .. } => *rng.pick(&[0, 1, bytes.len() / 2, bytes.len()]),
                _ => 0,
            };
            let fail = Fail { at, through, errno };
            disk.fail(fail);
            let what = format!("{fail:?} of {call:?}");
            let error = try_commit(&disk).err().unwrap_or_else(|| panic!("{what}: no error"));
            counters.failures += 1;
            let is_meta = at >= calls.len() - META_CALLS;
            let allowed =
                allowed_after(&error, errno, is_meta).unwrap_or_else(|| panic!("{what}: {error}"));
            if allowed == Allowed::Old {
                let len = disk.size().unwrap();
                assert_eq!(len, before.len() as u64, "{what}: not cut back");
            }
            verify_content(&disk.bytes(), old, new, allowed)
                .unwrap_or_else(|e| panic!("{what}: {e}"));
            let ops = disk.ops();
            let cuts = PowerCuts {
                has_succeeded: false,
                before: &before,
                ops: &ops,
                old,
                new,
                page_size: case.page_size,
            };
            cuts.verify(rng, &mut bbolt, &mut counters);
            if allowed == Allowed::Old {
                disk.reset();
                try_commit(&disk).unwrap_or_else(|e| panic!("{what}, and again: {e}"));
                verify_content(&disk.bytes(), new, new, Allowed::New)
                    .unwrap_or_else(|e| panic!("{what}, and again: {e}"));
            }
        }
        counters.commits += 1;
    });
    println!("{counters:?}");
    assert!(counters.failures > 3 * counters.commits);
}
