//! A restore replaces a `--wal-dir` only together with the `member` that has written it.
//!
//! If that `member` is not in the target, no file shows whether it is lost or lies elsewhere. In the
//! second case, etcd would start on its old database with the WAL of the new cluster.

use std::path::Path;

use super::request::Restore;
use crate::datadir::member::is_mount_point;
use crate::datadir::state::is_foreign_member;
use crate::datadir::wal_files::WalFiles;
use crate::etcd::directory::DataDir;
use crate::host::failure::{Failure, Result};
use crate::host::file::resolve;
use crate::host::file::side_file::backup_name;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::open;

impl Restore {
    /// Refuses a `--wal-dir` whose segments do not belong to the `member` of `target`.
    ///
    /// `--force` is no remedy: moving the WAL away does all that it could do.
    ///
    /// # Errors
    /// `target` has no `member`, or its readable database lacks the member ID of the WAL.
    pub(super) fn refuse_foreign_wal(&self, target: &DataDir) -> Result<()> {
        let wal = resolve::canonical_or_same(target.wal());
        // A mount point cannot be moved, and has a refusal of its own.
        if self.wal.dir.is_none() || !wal.is_dir() || is_mount_point(&wal) {
            return Ok(());
        }
        if wal.starts_with(target.member()) {
            return Ok(());
        }
        let files = WalFiles::open(&wal);
        if files.as_ref().is_ok_and(WalFiles::is_empty) {
            return Ok(());
        }
        if !target.member().exists() {
            return Err(self.foreign_wal_failure(&wal));
        }
        // A damaged WAL or database does not show whose it is, and a restore is its cure.
        let writer = files.map_or(0, |files| files.metadata().member);
        let database = open::peek(&target.database());
        if writer != 0 && database.is_some_and(|database| is_foreign_member(&database, writer)) {
            return Err(self.foreign_wal_failure(&wal));
        }
        Ok(())
    }

    fn foreign_wal_failure(&self, wal: &Path) -> Failure {
        let old = backup_name(wal);
        // The name that the user has typed may be a link, which `mv` would move.
        let (wal, old) = (wal.as_os_str().maybe_quote(), old.as_os_str().maybe_quote());
        let directory = self.directory.maybe_quote();
        let what =
            format!("{wal} has a WAL whose member is not in {directory}; nothing was written");
        let move_away = Note::hint(
            "if that directory is lost or moved away, stop etcd, run this, and restore again",
        );
        let failure =
            Failure::new(what, "restore into the data directory that etcd uses with this WAL")
                .with(move_away.run(format!("mv -T {wal} {old}")));
        if self.has_several_members() {
            // Each member would replay a WAL of another length, and the members would diverge.
            return failure;
        }
        failure.with(Note::detail(format!(
            "to keep the writes after the source was saved, add --wal {old}"
        )))
    }
}
