//! A commit to a database in etcd's data directory. Its log would still know what was changed. So
//! the commit makes a whole new `member`, for a cluster of one, and exchanges it for the old one.

use std::fs;

use crate::bolt::writer;
use crate::bolt::{Changes, CommitError, Committed, DbFile, Error};
use crate::datadir::member::NewMember;
use crate::datadir::place::DataDirTarget;
use crate::etcd::wal::force_new_cluster::ForceNewCluster;
use crate::store::copy;
use crate::store::opened::{Around, Store, Written};
use crate::vfs::Committing;

impl Around for DataDirTarget {
    /// Writes a new `member` with what is staged, and puts it in its place.
    fn write(
        &self,
        store: &Store,
        written: &Written,
        committing: &Committing<'_>,
    ) -> std::result::Result<(Committed, DbFile), CommitError> {
        let source = written.file_or(store.base());
        let vfs = store.vfs();
        let mounted = vfs.snapshot().file_len();
        let member = self.directory.member();
        let new = NewMember::start(member, source, mounted, &store.progress)?;
        let database = new.database().clone();
        let mut old = None;
        let prior = written.prior.as_ref();
        let done = store.write_proved(&database, prior, |disk, options| {
            committing.commit(disk, |disk, base, changes| {
                let lost = || Error::io("find the member", std::io::ErrorKind::NotFound.into());
                let adopted = ForceNewCluster::new(base, self.own).ok_or_else(lost)?;
                let (edits, cluster, uncounted) = adopted.merge(base, changes.edits)?;
                let moved = changes.moved;
                let changes = Changes { edits, moved };
                let done = writer::commit(disk, base, prior, changes, &options);
                let mut done = done.map_err(copy::abandoned)?;
                uncounted.correct(&mut done.stats);
                old = new.finish(&cluster, &done.meta)?;
                Ok::<_, CommitError>(done)
            })
        })?;
        let mut kept = self.kept.lock();
        match (old, kept.is_some()) {
            // It is what an earlier commit of this mount has made.
            (Some(old), true) => drop(fs::remove_dir_all(old)),
            (old, _) => *kept = old,
        }
        let file = database.file().try_clone();
        let file = file.map_err(|e| Error::io("open the new database", e))?;
        Ok((done, DbFile::from_file(file, &self.directory.database())))
    }

    fn notes(&self) -> Vec<String> {
        self.notes()
    }
}
