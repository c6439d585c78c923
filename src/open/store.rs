//! Turns an opened database into something that commits: a file system, or a single transaction.

use std::path::Path;

use super::{Access, Opened, Options, Wal, open};
use crate::datadir::key_files::read_keys;
use crate::datadir::target::DataDirTarget;
use crate::etcd::is_etcd;
use crate::host::failure::Result;
use crate::keyspace::wal::WalOptions;
use crate::overlay::Look;
use crate::store::commit::destination::Goal;
use crate::store::commit::transaction::{Request, Transaction};
use crate::store::open_store::{Around, Store};

impl Access {
    /// Returns the access that a file system with these options needs.
    pub fn of(look: &Look, goal: &Goal) -> Access {
        match goal {
            _ if look.read_only => Access::Read,
            Goal::Database { .. } => Access::Edit,
            Goal::Output { .. } | Goal::Nowhere => Access::Copy,
        }
    }
}

impl Opened {
    /// Makes the file system over the database, to be mounted at `point`. In a data directory its
    /// commits replace `member`.
    ///
    /// # Errors
    /// A key file cannot be read, or no commit could be made; and as [`Store::new`].
    pub fn into_store(self, mut look: Look, goal: Goal, point: &Path) -> Result<Store> {
        look.secrets = Some(read_keys(&look.key_files)?);
        let is_edited = !look.read_only && goal.output().is_none() && is_etcd(&self.snapshot);
        let member = self.member.filter(|_| is_edited);
        let target = match member.map(|member| DataDirTarget::new(member, &self.snapshot)) {
            Some(Err(failure)) if goal == Goal::Nowhere => {
                log::warn!("without --dry-run this is refused: {failure}");
                None
            }
            target => target.transpose()?,
        };
        let around = target.map(|target| Box::new(target) as Box<dyn Around>);
        let mut store = Store::new(look, goal, point, (self.file, self.snapshot), around)?;
        store.keep_original(self.original);
        if let Some(history) = self.history {
            store.vfs().keep_past(history);
        }
        Ok(store)
    }
}

/// Opens a database for one transaction on its pages. A WAL stays valid, and is left as it is.
///
/// # Errors
/// As [`Transaction::open`].
pub fn transaction(request: &Request, wal: WalOptions) -> Result<Transaction> {
    Transaction::open(request, |path, writes, state| {
        let options = Options {
            state,
            wait: request.wait,
            wal,
            overwrite_lost_commit: request.force || request.backup.is_some(),
        };
        let access = if writes {
            Access::Rewrite
        } else {
            Access::Read
        };
        let opened = open(path, access, Wal::Leave, &options)?;
        Ok((opened.file, opened.snapshot))
    })
}
