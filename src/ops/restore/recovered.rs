//! Chooses the state to restore: the source as it is, or the state that is recovered from a damaged
//! data directory.

use std::path::Path;

use os_display::Quotable;

use super::replaced;
use super::steps::{Restore, Source, locate_wal, same};
use crate::datadir::diagnosis::DirectoryFiles;
use crate::datadir::recovered::Recovered;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Message;
use crate::host::terminal::progress::Progress;
use crate::open::{self, Opened};
use crate::store::copy;

impl Restore {
    /// Makes the data directory. Returns the report.
    ///
    /// # Errors
    /// The data directory is unchanged, unless the message says otherwise.
    pub fn run(&self) -> Result<Message> {
        self.run_on_damaged()?
            .map_or_else(|| self.run_on_undamaged(), Ok)
    }

    /// Makes the data directory from `recovered`, the last state of `files`. `v2_keys` is the
    /// number of their keys in the v2 store.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub fn run_recovered(
        &self,
        files: &DirectoryFiles,
        recovered: Recovered,
        v2_keys: u64,
    ) -> Result<Message> {
        let target = replaced::locate(&self.directory, self.wal.dir.as_deref())?;
        self.refuse_v2_keys(&files.directory, v2_keys)?;
        let is_own = target.member() == files.directory.member();
        let other = (!is_own && target.database().exists())
            .then(|| open::to_replace(&target.database(), self.wait))
            .transpose()?;
        let locked = other
            .as_ref()
            .or(files.database.as_ref().filter(|_| is_own));
        if !is_own && !self.dry_run {
            replaced::create_like(target.root(), files.directory.member());
        }
        let source = Source {
            is_alone: recovered.other_members() == 0,
            own: Some(recovered.member_id),
            opened: Opened::alone(recovered.file, recovered.snapshot),
            len: None,
            notes: Vec::new(),
        };
        let progress = Progress::shown(&self.source);
        self.install((&self.source, source), (&target, locked), &progress)
    }

    /// Restores a source that is a damaged data directory, if its state can be recovered exactly.
    /// Returns `None` for any other source.
    fn run_on_damaged(&self) -> Result<Option<Message>> {
        let mut options = open::Options {
            wait: self.wait,
            wal: self.wal.clone(),
            ..open::Options::default()
        };
        let own = replaced::data_dir_at(&self.source);
        let target = replaced::locate(&self.directory, self.wal.dir.as_deref())?;
        options.wal.dir.take_if(|_| own.member() != target.member());
        let is_own_log =
            |log: &Path| locate_wal(log, &target).is_ok_and(|log| same(log.member(), own.member()));
        if self.revision.is_some() || !self.log.as_deref().is_none_or(is_own_log) {
            return Ok(None);
        }
        let Some((files, recovered)) = open::recovered(&self.source, &copy::temporary(), &options)?
        else {
            return Ok(None);
        };
        let shown = self.source.maybe_quote();
        if !recovered.report.is_exact() {
            return Err(Failure::new(
                format!("{shown} is damaged, and its last state cannot be recovered exactly"),
                format!("See what can be saved: boltfs check {shown}"),
            ));
        }
        let note = format!(
            "{shown} is damaged; the state comes from {}",
            recovered.source
        );
        let v2_keys = files.directory.count_v2_keys(&files.read_wal()?);
        let mut message = self.run_recovered(&files, recovered, v2_keys)?;
        message.notes.insert(0, note);
        Ok(Some(message))
    }
}
