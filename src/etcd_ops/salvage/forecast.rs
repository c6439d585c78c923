//! Predicts a salvage without writing a file, for the advice of other commands.

use std::collections::BTreeSet;
use std::path::Path;

use crate::bolt::Snapshot;
use crate::bolt::check::Kind;
use crate::bolt::lost_writes::Examination;
use crate::bolt::salvage::search::Search;
use crate::bolt::salvage::{Options, Salvage, Start};
use crate::datadir::rebuild;
use crate::etcd::is_etcd;
use crate::host::command_line::CommandLine;
use crate::host::terminal::progress::{Phase, ProgressReporter};
use crate::open;

/// The salvage that saves the most of a damaged database file.
pub struct Forecast<'a> {
    path: &'a Path,
    state: &'a Snapshot,
    /// The meta page that the user has chosen.
    meta: Option<u8>,
    /// The number of MVCC records in the result, if etcd's bucket `key` is rebuilt.
    records: Option<u64>,
    /// The number of those records that only `--likely` restores.
    pub probable_records: u64,
}

/// The predicted result of a salvage.
pub struct Prediction {
    /// The number of keys outside of `lost+found`; for a rebuilt etcd database, only its MVCC records.
    pub keys: u64,
    /// True if the result is the current state, with every key at its path.
    pub is_exact: bool,
}

impl<'a> Forecast<'a> {
    /// Reads every page of the database at `path`, whose current or chosen state is `state`.
    pub fn of(path: &'a Path, state: &'a Snapshot, options: &open::Options) -> Forecast<'a> {
        let meta = options.state.meta;
        let map = state.map();
        let rebuilt = if meta.is_none() && open::directory_with_wal(path, options).is_none() {
            let progress = ProgressReporter::shown(path);
            let tick = progress.each(Phase::Searching, rebuild::Rebuilder::pages(map));
            map.steady(|| rebuild::salvage::salvage(map, true, &tick))
        } else {
            None
        };
        Forecast {
            path,
            state,
            meta,
            records: rebuilt.as_ref().map(|it| it.content.records.len() as u64),
            probable_records: rebuilt.map_or(0, |it| it.probable as u64),
        }
    }

    /// Returns the command, with `OUT` for the new file.
    pub fn command(&self) -> CommandLine {
        let command = CommandLine::new("salvage")
            .flag_if(self.probable_records > 0, "--likely")
            .database(self.path)
            .placeholder("OUT");
        self.meta.into_iter().fold(command, |command, slot| command.option("--meta", slot))
    }

    /// Predicts the result. `examination` is that of the state, and `earlier` is the intact state to
    /// which a rollback would return.
    pub fn predict(&self, examination: &Examination, earlier: &Snapshot) -> Prediction {
        if let Some(records) = self.records {
            return Prediction { keys: records, is_exact: false };
        }
        let readable = Prediction { keys: examination.report.counts.keys, is_exact: false };
        // No older content is mixed into these.
        if !examination.is_tree_damaged() || is_etcd(self.state) {
            return readable;
        }
        let map = self.state.map();
        let Ok(mut start) = map.steady(|| Start::find(map, Options::default())) else {
            return readable;
        };
        let progress = ProgressReporter::shown(self.path);
        let tick = progress.each(Phase::Searching, self.state.meta().hwm.saturating_mul(4));
        let mut search = map.steady(|| Search::new(map, &start, &tick));
        if !examination.has(Kind::RootKey) {
            search.choose_root(&mut start, false);
        }
        let is_accounted = start.slot.is_some() && examination.is_accounted();
        let is_current = start.slot == Some(self.state.slot()) && start.doubt.is_none();
        search.mix(&start, is_accounted, &tick, |plan| Prediction {
            keys: plan.keys_in_place(),
            is_exact: is_current && is_exact(&plan, examination, earlier),
        })
    }
}

/// Returns true if `plan` restores the examined state without a loss.
///
/// The disk cannot read the branch page of `orders`, and the freelist proves which 60 leaves were below
/// it. Those leaves are intact. If the branch page were zeroed instead, a power failure could have lost
/// more writes of that commit, such as a page inside a binary value, which no test finds.
fn is_exact(plan: &Salvage<'_>, examination: &Examination, earlier: &Snapshot) -> bool {
    if examination.shows_lost_writes() || !examination.zeroed_values.is_empty() {
        return false;
    }
    // A bucket may have many holes, and is read only once.
    let buckets: BTreeSet<_> = plan.missing.iter().map(|hole| &hole.bucket).collect();
    plan.has_only_read_errors
        && plan.is_whole()
        && buckets.into_iter().all(|path| has_only_keys(earlier, path))
}

/// Returns true if `state` has the bucket at `path`, and that bucket has no nested bucket.
///
/// The only page of `days` is lost, and its nested buckets have the IDs 1 to 300 and 301 to 600. Their
/// trees pass for the children of a lost branch page, so a salvage would put their keys into `days`.
fn has_only_keys(state: &Snapshot, path: &[Vec<u8>]) -> bool {
    let mut bucket = state.root();
    for name in path {
        let Ok(Some(nested)) = bucket.bucket(name) else {
            return false;
        };
        bucket = nested;
    }
    bucket.iter().all(|element| element.is_ok_and(|element| !element.is_bucket()))
}
