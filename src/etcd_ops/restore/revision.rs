//! The revision at which a restored cluster starts. It must exceed every revision that a client has
//! seen: a client that resumes its watch at a reused revision misses writes, and gets no error.
//!
//! | the files | the new revision |
//! | --- | --- |
//! | show the last revision that etcd has served | the restored one, plus a multiple of [`BUMP`] |
//! | do not show it, as in a new directory | that of the clock, if it is high enough |
//!
//! The multiples let `etcd undelete` continue the history of `member.old-…`, and let several members
//! agree although they are restored at different times.

use std::env;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::datadir::plan::Plan;
use crate::datadir::state::BUMP;
use crate::datadir::wal_files::WalFiles;
use crate::etcd::directory::DataDir;
use crate::etcd::wal::requested_writes::Write;

/// The number of revisions by which the WAL or other members may be ahead of a database.
const REVISION_MARGIN: i64 = BUMP / 2;

/// The time since the Unix epoch at which the clock shows revision 0: the start of 2026 in UTC.
const CLOCK_START: Duration = Duration::from_secs(1_767_225_600);

/// The clock counts 100,000 revisions per second, which is more than etcd can create.
const CLOCK_TICK: Duration = Duration::from_micros(10);

/// The first revision that the clock does not give, which it reaches in 2057. Lua's JSON encoder
/// rounds numbers to 14 digits, so a client such as APISIX would watch from a wrong revision.
const CLOCK_LIMIT: i64 = 100_000_000_000_000;

/// In a build with debug assertions, this variable has the time in seconds since the Unix epoch. The
/// tests set it, so that their revisions do not depend on the date.
const TIME_VARIABLE: &str = "BOLTFS_TEST_TIME";

/// The number of revisions that a restore skips.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Skipped {
    /// The number follows from the options or the files, so other members can repeat it.
    Fixed(i64),
    /// The number leads to the revision of the clock.
    ToClock(i64),
}

impl Skipped {
    /// Returns the number of revisions to skip after `restored` in order to reach `required`.
    /// `clock` is the revision of the clock, if the restore may use it.
    pub fn to_reach(required: i64, restored: i64, clock: Option<i64>) -> Skipped {
        if let Some(clock) = clock
            && clock > required.max(restored)
        {
            return Skipped::ToClock(clock.saturating_sub(restored));
        }
        let gap = required.saturating_sub(restored).max(1);
        // Rounds up without an overflow.
        let bump_count = (gap - 1) / BUMP + 1;
        Skipped::Fixed(bump_count.saturating_mul(BUMP))
    }

    /// Returns the number.
    pub fn count(self) -> i64 {
        match self {
            Skipped::Fixed(count) | Skipped::ToClock(count) => count,
        }
    }

    /// Returns the number, unless it comes from the clock.
    pub fn fixed_count(self) -> Option<i64> {
        match self {
            Skipped::Fixed(count) => Some(count),
            Skipped::ToClock(_) => None,
        }
    }
}

/// Returns the revision that the readable files of `target` call for. The cluster of the source may
/// have served revisions up to `served_by_source`.
pub fn required_revision(target: &DataDir, served_by_source: i64) -> i64 {
    let served = served_by_generations(target).max(served_by_source);
    // A restore that is repeated before etcd has started needs no margin.
    let database_margin = if target.has_run() { REVISION_MARGIN } else { 0 };
    let database_bound = target.revision_on_disk().unwrap_or(0).saturating_add(database_margin);
    database_bound.max(served.saturating_add(REVISION_MARGIN))
}

/// Returns the highest revision that the source `directory` may have served. `plan` is the plan of
/// its recovery.
pub fn served_by_source(directory: &DataDir, plan: &Plan) -> i64 {
    served_by_generations(directory).max(plan.highest_revision)
}

/// Returns the highest revision that the other generations of `member` have served. If the database
/// of `directory` is lost, the result includes the bump with which it may have replaced them.
fn served_by_generations(directory: &DataDir) -> i64 {
    let Some(served) = directory.served_revision() else {
        return 0;
    };
    if directory.has_run() && directory.revision_on_disk().is_none() {
        return served.revision.saturating_add(BUMP);
    }
    served.revision
}

/// Returns true if the files of etcd's last run in `directory` show how far its revision has come.
///
/// An old generation alone does not show that. For example, a restore has raised the revision from
/// 8 to 1,000,000,008, and the operator has later moved `member` away: only the 8 is left.
pub fn shows_last_revision(directory: &DataDir) -> bool {
    if directory.has_run() {
        // Single pages do not count: those with the raised revisions may be the lost ones.
        return directory.has_readable_revision() || has_writes_since_creation(directory);
    }
    let last_run = directory.origin_of_unused_result();
    last_run.is_some_and(|member| shows_last_revision(&DataDir::of_member(&member)))
}

/// Returns true if the WAL of `directory` starts from an empty cluster, whose revision was therefore
/// never raised. Without any write, it is the WAL of a new cluster: a service manager has started
/// etcd after the data directory was moved away.
fn has_writes_since_creation(directory: &DataDir) -> bool {
    let Ok(files) = WalFiles::open(directory.wal()) else {
        return false;
    };
    files.read().is_ok_and(|wal| {
        wal.starts_from_empty() && wal.all_entries().any(|entry| Write::of(entry).is_some())
    })
}

/// Returns the revision that the clock shows now, or `None` if the clock is out of range.
pub fn clock_revision() -> Option<i64> {
    revision_at(now())
}

fn revision_at(time: SystemTime) -> Option<i64> {
    let elapsed = time.duration_since(UNIX_EPOCH + CLOCK_START).ok()?;
    let revision = i64::try_from(elapsed.as_micros() / CLOCK_TICK.as_micros()).ok()?;
    (revision < CLOCK_LIMIT).then_some(revision)
}

fn now() -> SystemTime {
    if cfg!(debug_assertions)
        && let Ok(text) = env::var(TIME_VARIABLE)
        && let Ok(seconds) = text.parse::<u32>()
    {
        return UNIX_EPOCH + Duration::from_secs(seconds.into());
    }
    SystemTime::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_the_clock_the_bump_is_the_least_positive_multiple_that_suffices() {
        let restored = 100;
        let bump = |required| Skipped::to_reach(required, restored, None);
        assert_eq!(bump(0), Skipped::Fixed(BUMP));
        assert_eq!(bump(restored + BUMP), Skipped::Fixed(BUMP));
        assert_eq!(bump(restored + BUMP + 1), Skipped::Fixed(2 * BUMP));
        assert!(bump(i64::MAX).count() > 0);
    }

    #[test]
    fn the_clock_counts_only_if_it_exceeds_the_required_and_the_restored_revision() {
        let clock = Some(5 * BUMP);
        assert_eq!(Skipped::to_reach(BUMP, 100, clock), Skipped::ToClock(5 * BUMP - 100));
        assert_eq!(Skipped::to_reach(5 * BUMP, 100, clock), Skipped::Fixed(5 * BUMP));
        assert_eq!(Skipped::to_reach(BUMP, 5 * BUMP, clock), Skipped::Fixed(BUMP));
    }

    #[test]
    fn the_clock_gives_at_most_14_digits_and_nothing_before_2026() {
        let start = UNIX_EPOCH + CLOCK_START;
        let after = |seconds| revision_at(start + Duration::from_secs(seconds));
        assert_eq!(revision_at(start - Duration::from_secs(1)), None);
        assert_eq!(after(1), Some(100_000));
        assert_eq!(after(999_999_999), Some(99_999_999_900_000));
        assert_eq!(after(1_000_000_000), None);
    }
}
