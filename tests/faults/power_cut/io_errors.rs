//! Commits that fail, and commits over an older state.

use super::*;
use crate::common::disk::Fail;

const EIO: i32 = 5;

const ENOSPC: i32 = 28;

/// What the file may hold after a commit that failed because of `errno`; `None` if it must not fail
/// so. `is_meta`: the meta page was written or synced.
fn may_after(error: &CommitError, errno: i32, is_meta: bool) -> Option<May> {
    let (why, may) = match error {
        CommitError::NotCommitted(why) if !is_meta => (why, May::Old),
        CommitError::Unknown { why, .. } if is_meta => (why, May::Either),
        _ => return None,
    };
    let Error::Io { source, .. } = why else {
        return None;
    };
    (source.raw_os_error() == Some(errno)).then_some(may)
}

/// Every call of a commit fails once, writes with a part of them done: the old content stays, the
/// error says what is known, a power cut then does no harm, and the next try succeeds.
#[test]
fn failing_writes_and_syncs_leave_the_old_content() {
    let mut counted = Counted::default();
    let directory = TempDir::new("failing");
    let mut real = Real {
        oracle: Oracle::shared(),
        directory: directory.path(),
    };
    seeded(60, |_, rng| {
        let case = Case::random(rng);
        let (before, proof) = (case.disk.bytes(), case.proof());
        let mut staged = Staged::new(&case.tree, vec![]);
        staged.mutate(rng, case.page_size.min(1024));
        case.only_buckets_in_root(&mut staged);
        let (old, new) = (&case.tree, &staged.tree());
        let options = CommitOptions {
            free: proof.as_ref().filter(|_| rng.one_in(2)),
            ..CommitOptions::default()
        };
        let run = |disk: &MemDisk| {
            let base = disk.snapshot();
            commit(disk, &base, None, staged.changes(&base, old), &options)
        };
        run(&case.disk).expect("the disk is healthy");
        let calls = case.disk.ops();
        for (at, call) in calls.iter().enumerate() {
            let (disk, errno) = (MemDisk::new(before.clone()), *rng.pick(&[EIO, ENOSPC]));
            let through = match call {
                Op::Write { bytes, .. } => *rng.pick(&[0, 1, bytes.len() / 2, bytes.len()]),
                _ => 0,
            };
            let fail = Fail { at, through, errno };
            disk.fail(fail);
            let what = format!("{fail:?} of {call:?}");
            let error = run(&disk)
                .err()
                .unwrap_or_else(|| panic!("{what}: no error"));
            counted.failures += 1;
            let may = may_after(&error, errno, at >= calls.len() - 2)
                .unwrap_or_else(|| panic!("{what}: {error}"));
            if may == May::Old {
                let len = disk.size().unwrap();
                assert_eq!(len, before.len() as u64, "{what}: not cut back");
            }
            verdict(&disk.bytes(), old, new, may).unwrap_or_else(|e| panic!("{what}: {e}"));
            let ops = disk.ops();
            let cuts = Cuts {
                before: &before,
                ops: &ops,
                old,
                new,
                page_size: case.page_size,
            };
            cuts.judge(rng, &mut real, &mut counted);
            if may == May::Old {
                disk.reset();
                run(&disk).unwrap_or_else(|e| panic!("{what}, and again: {e}"));
                verdict(&disk.bytes(), new, new, May::New)
                    .unwrap_or_else(|e| panic!("{what}, and again: {e}"));
            }
        }
        counted.commits += 1;
    });
    println!("{counted:?}");
    assert!(counted.failures > 3 * counted.commits);
}
