//! Decides whether a recovered state depends on a NOSPACE alarm that may have been cleared offline.
//!
//! A NOSPACE alarm in the WAL or in an input of `--from` may have been cleared while etcd was
//! stopped. If no database shows whether it was, a repair leaves out the puts after that restart,
//! and exits with 1. `--keep-later` assumes that every NOSPACE alarm ended at the restart, and
//! applies the puts.

use super::sources::survey;
use crate::datadir::diagnosis::{DirectoryFiles, applied_of};
use crate::datadir::input::Input;
use crate::datadir::plan::{Plan, StateSource};
use crate::datadir::recovered::Recovered;
use crate::etcd::meta::Cluster;
use crate::etcd::wal::disarm::OfflineDisarms;
use crate::etcd::wal::entry::EntryData;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::Request;
use crate::host::terminal::progress::ProgressReporter;

/// Returns the restarts whose puts `recovered` lacks, although no file shows that the alarm has
/// outlasted them.
///
/// Example: etcd restarts under the alarm, gets 30 puts, and raises the alarm again. An operator
/// then compacts at revision 80. If the replay has reached revision 80 without those puts, etcd has
/// refused them. That conclusion is wrong if the operator has kept more than 30 revisions. Unless a
/// page has those puts, the repair then loses them without a report, also with `--keep-later`.
pub fn unproved_disarms(
    recovered: &Recovered,
    files: &DirectoryFiles,
    wal: &Wal<'_>,
    inputs: &[Input],
    progress: &ProgressReporter,
) -> OfflineDisarms {
    let plan = &recovered.plan;
    let input = base_input(plan, inputs);
    let Some(base_index) = base_index(plan, input) else {
        return OfflineDisarms::default();
    };
    // An input is taken as it is if its alarm has refused every later request of the WAL.
    let last_index =
        if matches!(plan.source, StateSource::Input(_)) { u64::MAX } else { plan.index };
    let backup = input.map(|input| Cluster::read(&input.state));
    let mut disarms = OfflineDisarms::possible(wal, backup.as_ref());
    disarms.restarts.retain(|restart| base_index < restart.index && restart.index <= last_index);
    if disarms.restarts.is_empty() {
        return disarms;
    }
    let pages = survey(files, wal, progress);
    let state = Cluster::read(&recovered.snapshot);
    let has_unconfirmed_alarm = state.has_nospace_alarm() && !pages.has_nospace_alarm();
    let compaction = last_compaction(wal, last_index);
    disarms.restarts.retain(|restart| {
        if !restart.is_raised_again {
            has_unconfirmed_alarm
        } else if let Some(compaction) = compaction.filter(|it| it.index > restart.last_index) {
            state.compaction.revision() < compaction.revision
        } else {
            // The audit has compared the state with any later pages.
            pages.applied() < restart.index
        }
    });
    disarms
}

/// Returns the input on which the state of `plan` is built, if any.
fn base_input<'a>(plan: &Plan, inputs: &'a [Input]) -> Option<&'a Input> {
    let path = match &plan.source {
        StateSource::Backup(path) | StateSource::Input(path) => path,
        _ => plan.report.base.as_ref()?,
    };
    inputs.iter().find(|input| input.path == *path)
}

/// Returns the raft index after which the state of `plan` rests on the WAL. Returns `None` if the
/// state comes from a whole database of that time, or was compared with one.
fn base_index(plan: &Plan, input: Option<&Input>) -> Option<u64> {
    if plan.has_sound_database {
        return None;
    }
    match &plan.source {
        StateSource::WalAlone | StateSource::Pages => Some(0),
        StateSource::Backup(_) | StateSource::Input(_) => {
            input.map(|input| applied_of(&input.state))
        }
        StateSource::Database
        | StateSource::Received
        | StateSource::NewestTree
        | StateSource::ContradictedDatabase => None,
    }
}

/// A request for a compaction.
#[derive(Clone, Copy)]
struct CompactionEntry {
    /// The raft index.
    index: u64,
    revision: i64,
}

/// Returns the last compaction that `wal` requests up to the entry `last_index`.
fn last_compaction(wal: &Wal<'_>, last_index: u64) -> Option<CompactionEntry> {
    let mut last = None;
    for entry in wal.all_entries().take_while(|entry| entry.index <= last_index) {
        if let EntryData::Request(data) = entry.content
            && let Ok(Request::Compact(revision)) = Request::read(data)
        {
            last = Some(CompactionEntry { index: entry.index, revision });
        }
    }
    last
}
