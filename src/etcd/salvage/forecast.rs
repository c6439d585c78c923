//! Predicts a salvage without writing a file, for the advice of other commands.

use std::path::Path;

use crate::bolt::Snapshot;
use crate::bolt::check::Kind;
use crate::bolt::lost_writes::Examination;
use crate::bolt::salvage::search::Search;
use crate::bolt::salvage::{Options, Start};
use crate::etcd::repair::rebuild;
use crate::etcd::{is_etcd, open};
use crate::host::command_line::CommandLine;
use crate::host::terminal::progress::{Phase, ProgressReporter};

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

    /// Returns the number of keys that the result has outside of `lost+found`; for a rebuilt etcd
    /// database, only its MVCC records. `examination` is that of the state.
    pub fn keys(&self, examination: &Examination) -> u64 {
        let readable = examination.report.counts.keys;
        if let Some(records) = self.records {
            return records;
        }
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
        search.mix(&start, is_accounted, &tick, |plan| plan.keys_in_place())
    }
}
