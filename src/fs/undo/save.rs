//! Saves the undo record of a commit. The commit is already durable, so a failure is only a note.

use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{env, io};

use super::directory::{self, MAX_DAYS, RecordName, Stage};
use super::format::RecordWriter;
use super::history::History;
use super::inverse::{RecordError, write_inverse};
use crate::bolt::{Disk, OpenOptions, Snapshot};
use crate::fs::commit::write::catch_panic;
use crate::fs::journal::Origin;
use crate::fs::store::{CommitState, Store};
use crate::fs::vfs::Committing;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// Lets the commits of this process use the state directory. Only the program calls this.
pub fn enable() {
    IS_ENABLED.store(true, Ordering::Relaxed);
}

fn is_turned_off() -> bool {
    let value = env::var_os("BOLTFS_UNDO").unwrap_or_default();
    ["0", "false", "no", "off"].iter().any(|off| value.eq_ignore_ascii_case(off))
}

impl Store {
    /// Saves the record of the commit that has followed `written.prior`, and deletes old records.
    /// Returns the notes for the report.
    pub(in crate::fs) fn save_undo_record(
        &self,
        written: &mut CommitState,
        committing: &Committing<'_>,
    ) -> Vec<Note> {
        written.has_undo_record = false;
        if !IS_ENABLED.load(Ordering::Relaxed) || self.is_internal {
            return Vec::new();
        }
        let is_wanted =
            !is_turned_off() && self.destination.writes_database() && self.vfs.program().is_none();
        let update = || self.update_records(written, committing, is_wanted);
        match catch_panic(update).and_then(|result| result.map_err(|e| e.to_string())) {
            Ok(notes) => {
                written.has_undo_record = is_wanted;
                notes
            }
            Err(why) if is_wanted => vec![Note::fact(format!("no undo record was saved: {why}"))],
            Err(_) => Vec::new(),
        }
    }

    fn update_records(
        &self,
        written: &CommitState,
        committing: &Committing<'_>,
        is_wanted: bool,
    ) -> Result<Vec<Note>, RecordError> {
        // A write to this mount would wait for the edit lock, which the commit holds.
        let point = &self.vfs.options().about.mountpoint;
        let is_outside = |directory: &Path| point.is_empty() || !directory.starts_with(point);
        let directory = directory::locate()
            .filter(|directory| is_outside(directory))
            .ok_or_else(|| io::Error::other("there is no directory for it; set XDG_STATE_HOME"))?;
        let shown = directory.maybe_quote();
        let in_directory = |e| io::Error::other(format!("{shown}: {e}"));
        let mut records = directory::list(&directory).map_err(in_directory)?;
        directory::prune(&mut records, 0);
        if !is_wanted && records.is_empty() {
            return Ok(Vec::new());
        }

        let map = written.file_or(&self.base).map()?;
        let old = match &written.prior {
            Some(prior) => Snapshot::as_if(map.clone(), prior.meta, prior.slot)?,
            None => self.vfs.snapshot().clone(),
        };
        let mut history = History::among(&records, self.target())?;
        history.mark_stale(&old).map_err(in_directory)?;
        if !is_wanted {
            return Ok(Vec::new());
        }
        if written.prior.is_none() && old.newer().is_some() {
            return Err(io::Error::other("the commit starts from the older state").into());
        }

        let new = Snapshot::open(map, OpenOptions::default())?;
        let limit = directory::prepare(&directory).map_err(in_directory)?;
        let len = create(&directory, history.name_for(&new), |file| {
            let mut writer = RecordWriter::new(file, Origin::of(new.meta(), true), limit);
            let buckets = write_inverse(&old, &new, &committing.moved_buckets(), &mut writer)?;
            Ok(writer.finish(self.target(), &buckets)?)
        })?;
        directory::prune(&mut records, len);
        if history.files().iter().any(|record| record.name.stage != Stage::Unfinished) {
            return Ok(Vec::new());
        }
        Ok(vec![Note::fact(format!(
            "undo records keep deleted data for {MAX_DAYS} days in {shown} (off: BOLTFS_UNDO=0)"
        ))])
    }
}

/// Creates the record `name` atomically. Returns its size in bytes.
fn create(
    directory: &Path,
    name: RecordName,
    fill: impl FnOnce(&mut File) -> Result<(), RecordError>,
) -> Result<u64, RecordError> {
    let unfinished = directory.join(RecordName { stage: Stage::Unfinished, ..name }.to_string());
    // The database is locked, so only a killed process can have left this name.
    let _ = fs::remove_file(&unfinished);
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&unfinished)?;
    let result = fill(&mut file).and_then(|()| {
        file.sync_data()?;
        let len = file.metadata()?.len();
        fs::rename(&unfinished, directory.join(name.to_string()))?;
        Ok(len)
    });
    if result.is_err() {
        let _ = fs::remove_file(&unfinished);
    } else if let Err(e) = File::open(directory).and_then(|directory| directory.sync_all()) {
        log::debug!("cannot sync {}: {e}", directory.maybe_quote());
    }
    result
}
