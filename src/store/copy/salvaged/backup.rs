//! The backup of `boltfs salvage --from`: the reasons to refuse it, and the report on its use.

use std::path::{Path, PathBuf};

use crate::bolt::salvage::{BackupUse, Doubt, Start};
use crate::bolt::{DbFile, Snapshot};
use crate::guard::{self, Consent, Objection, rules};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::ProgressReporter;
use crate::host::text::quote::Quotable;
use crate::store::database::advice::salvage_command;
use crate::store::database::doubt::DatabaseDoubts;
use crate::store::database::{lost_writes, read_errors};

/// The share of the smaller file's pairs below which a backup counts as that of another database, in
/// percent. Two installations of one application share their bucket names and IDs, but only a few
/// values, such as the version of the schema.
const MIN_SHARED_PERCENT: u64 = 5;

/// An older copy of a damaged database, with an intact tree.
pub struct BackupFile {
    /// The path, as given.
    path: PathBuf,
    /// Holds the shared lock.
    _file: DbFile,
    pub(super) state: Snapshot,
    /// The options that may confirm that the file is a backup of the damaged database.
    consent: Consent,
}

/// The part of a backup in a salvaged database.
pub struct BackupOutcome {
    /// The path of the backup, as given.
    pub path: PathBuf,
    /// The number of keys that come from the backup.
    pub keys: u64,
    /// The number of values that differ from the backup's only in whole sectors of zeros.
    pub blank_values: u64,
    /// The transaction of the backup, if it is higher than the salvaged one. That proves nothing, because
    /// a compaction resets the transaction ID.
    pub higher_txid: Option<u64>,
    pub(crate) used: BackupUse,
}

impl BackupFile {
    /// Checks `state`, the content of the locked `file` that the user has named as `path`.
    pub fn check(
        path: &Path,
        file: DbFile,
        state: Snapshot,
        consent: Consent,
    ) -> Result<BackupFile> {
        let progress = ProgressReporter::shown(path);
        let doubts = DatabaseDoubts::without_advice(path);
        doubts.add_from_metas(&state);
        let report = doubts.check(&state, &progress);
        let examination = lost_writes::examine(&state, None, report, &progress);
        let backup = BackupFile { path: path.to_owned(), _file: file, state, consent };
        backup.verify_readable()?;
        if examination.is_tree_damaged() {
            let next = Note::hint("give another backup, or salvage this one first");
            let what = format!("the backup {} is damaged", path.maybe_quote());
            let mark = examination.marked_page.map(Note::fact);
            return Err(Failure::of(what).with_all(mark).with(next.run(salvage_command(path))));
        }
        Ok(backup)
    }

    /// Verifies that every read of the backup has succeeded so far.
    pub(super) fn verify_readable(&self) -> Result<()> {
        read_errors::verify_backup(&self.path, &self.state)?;
        if !self.state.map().has_lost_any() {
            return Ok(());
        }
        let what =
            format!("the backup {} was truncated while it was read", self.path.maybe_quote());
        Err(Failure::new(what, "try again when no other program writes to it"))
    }

    /// Verifies that a backup with `shared_percent` of the pairs can be that of `database`.
    pub(super) fn verify_related(&self, database: &Path, shared_percent: u64) -> Result<()> {
        self.verify_readable()?;
        if shared_percent >= MIN_SHARED_PERCENT {
            return Ok(());
        }
        let (backup, database) = (self.path.maybe_quote(), database.maybe_quote());
        let share = format!(
            "the two files have less than {MIN_SHARED_PERCENT} % of their key-value pairs in common"
        );
        let next = Note::hint("if it is one, and is only very old")
            .run(CommandLine::again().flag("--force"));
        let refusal = Failure::of(format!("{backup} does not look like a backup of {database}"))
            .with(Note::fact(share))
            .with(next);
        guard::enforce([Objection::new(rules::UNRELATED_BACKUP, refusal)], self.consent)
    }

    /// Returns the part of the backup in the salvage of `start`, to which it has given `keys`.
    pub(super) fn outcome(
        &self,
        start: &Start,
        keys: u64,
        blank_values: u64,
        used: BackupUse,
    ) -> BackupOutcome {
        let txid = self.state.meta().txid;
        let is_higher = start.doubt != Some(Doubt::NoMeta) && txid > start.txid;
        BackupOutcome {
            path: self.path.clone(),
            keys,
            blank_values,
            higher_txid: is_higher.then_some(txid),
            used,
        }
    }
}
