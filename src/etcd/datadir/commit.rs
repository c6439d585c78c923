//! A commit to a data directory. etcd would replay the old WAL over an edited database, and other
//! members would overwrite it. So the commit builds a new `member`, for a new one-member cluster,
//! and exchanges it for the old one.

use std::{fs, io};

use super::layer::state_of;
use super::member::NewMember;
use super::notices;
use super::state::BUMP;
use super::target::{DataDirTarget, Replacement};
use crate::bolt::{Changes, CommitError, Committed, DbFile, Error, writer};
use crate::etcd::membership::force_new_cluster::MergedMembers;
use crate::fs::copy;
use crate::fs::store::{CommitState, CommitTarget, Store};
use crate::fs::vfs::{Committing, StagedSnapshot, Vfs};
use crate::host::failure::Failure;

impl DataDirTarget {
    /// Records the `latest` replacement. Only the backup from before the first commit of a mount is
    /// kept; the `member` and WAL directories of its earlier commits are removed.
    fn record_replacement(&self, mut latest: Replacement) {
        let earlier = self.committed.lock().take();
        if let Some(earlier) = earlier {
            for interim in latest.kept.member.iter().chain(&latest.kept.wal) {
                let _ = fs::remove_dir_all(interim);
            }
            latest.kept = earlier.kept;
        }
        *self.committed.lock() = Some(latest);
    }
}

impl CommitTarget for DataDirTarget {
    fn refusal(&self, vfs: &Vfs, staged: &StagedSnapshot) -> Option<Failure> {
        self.refusal_of_losses(vfs, staged)
    }

    fn write(
        &self,
        store: &Store,
        written: &CommitState,
        committing: &Committing<'_>,
    ) -> Result<(Committed, DbFile), CommitError> {
        let vfs = store.vfs();
        if self.needs_bump() {
            let bump_error = |e| Error::io("raise the revision", io::Error::other(format!("{e}")));
            vfs.recover_bump(BUMP).map_err(bump_error)?;
        }
        let source = written.file_or(store.base());
        let min_len = vfs.snapshot().file_len();
        // The commit needs the check anyway, and the early copy goes on meanwhile.
        store.check();
        let early = self.early_copy.lock().take();
        let new_member = NewMember::start(&self.layout, source, early, min_len, &store.progress)?;
        let database = new_member.database().clone();

        let mut replacement = None;
        let prior = written.prior.as_ref();
        let committed = store.write_verified(&database, prior, |disk, options| {
            committing.commit(disk, |disk, base, changes| {
                let MergedMembers {
                    edits,
                    cluster,
                    uncounted,
                } = self.new_cluster.merge(base, changes.edits)?;
                let moved = changes.moved;
                let changes = Changes { edits, moved };
                let mut committed = writer::commit(disk, base, prior, changes, &options)
                    .map_err(copy::abandoned)?;
                uncounted.correct(&mut committed.stats);
                let kept = new_member.finish(
                    &cluster,
                    &committed.meta,
                    Some(store.file_at_path(written)),
                )?;
                replacement = Some(Replacement { kept, cluster });
                Ok::<_, CommitError>(committed)
            })
        })?;

        if let Some(replacement) = replacement {
            self.record_replacement(replacement);
        }
        let alarm = state_of(&database)
            .ok()
            .and_then(|state| notices::alarms(&state));
        *self.alarm.lock() = alarm;

        let file = database
            .file()
            .try_clone()
            .map_err(|e| Error::io("open the new database", e))?;
        let path = self.facts.directory.database();
        Ok((committed, DbFile::from_file(file, &path)))
    }

    fn notes(&self) -> Vec<String> {
        self.notes_on_last_commit()
    }

    fn undo(&self) -> Option<String> {
        let kept = self.committed.lock().clone()?.kept;
        // For a cluster of one member, the undo command is the last of these notes.
        notices::after_replacement(&self.layout, &kept, 1).pop()
    }
}
