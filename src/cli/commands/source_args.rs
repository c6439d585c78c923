//! Arguments that the commands without a mount share.

use std::path::{Path, PathBuf};

use clap::Args;

use super::args::{LockArgs, NameStyleArgs, StrictArgs, ViewArgs, destination};
use crate::cli::exit::reported;
use crate::cli::programs::open_store;
use crate::etcd::open::{self, Access, Opened, WalMode};
use crate::fs::commit::destination::Destination;
use crate::fs::commit::policy::CommitPolicy;
use crate::fs::store::Store;
use crate::host::failure::{Failure, FailureKind, Result};
use crate::ops::direct::DatabaseSource;
use crate::ops::direct::commit::edit_and_commit;

// Doc comments of these types would become the help of the commands.

#[derive(Debug, Args)]
pub struct SourceArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    pub database: PathBuf,

    #[command(flatten)]
    pub view: ViewArgs,

    #[command(flatten)]
    pub names: NameStyleArgs,

    #[command(flatten)]
    pub lock: LockArgs,
}

impl SourceArgs {
    /// Returns the database and the options to open it with.
    pub fn source(&self) -> DatabaseSource {
        DatabaseSource {
            database: self.database.clone(),
            view: self.names.applied_to(self.view.view()),
            wait: self.lock.wait,
            force: false,
            snapshot: false,
            opener: open_store,
        }
    }
}

// For the commands that only read a database.
#[derive(Debug, Args)]
pub struct SnapshotArgs {
    /// Read a temporary copy (in TMPDIR) of a DB that is in use
    #[arg(long)]
    pub snapshot: bool,
}

impl SnapshotArgs {
    /// Returns the database of `args`, to be read as this option says.
    pub fn source(&self, args: &SourceArgs) -> DatabaseSource {
        DatabaseSource {
            snapshot: self.snapshot,
            ..args.source()
        }
    }

    /// Opens the database at `path`, or a copy of it.
    ///
    /// # Errors
    /// As [`open::open`] and [`open::in_use`].
    pub fn open(
        &self,
        path: &Path,
        access: Access,
        wal: WalMode,
        options: &open::Options,
    ) -> Result<Opened> {
        if self.snapshot {
            return open::in_use(path, access, wal, options);
        }
        open::open(path, access, wal, options).map_err(|failure| self.add_snapshot_hint(failure))
    }

    /// Names the option in the failure for a held lock.
    pub fn add_snapshot_hint(&self, failure: Failure) -> Failure {
        if self.snapshot || failure.kind() != FailureKind::InUse {
            return failure;
        }
        failure.with_alternative_line("To read a copy meanwhile, add --snapshot.")
    }
}

const FORCE_HELP: &str = "Commit even if boltfs would refuse (--help lists the cases)";

/// Returns the long help of `--force`. `extra_cases` lists the cases that only one command has.
pub fn force_long_help(extra_cases: &str) -> String {
    format!(
        "Commit even if boltfs would refuse\n\n\
         This overrides all of these refusals at once:\n\
         {extra_cases}\
         - etcd or kube-apiserver could not read the result\n\
         - a Kubernetes object is at the wrong key, or needs a running kube-apiserver\n\
         - a newer commit whose meta page is damaged would be destroyed\n\
         - an etcd data directory is damaged, and needs boltfs repair\n\
         - the database is from a release of etcd that boltfs was not tested with\n\
         - an etcd data directory would lose the keys of its v2 store\n\
         - the new cluster of an etcd data directory would not store edits of members"
    )
}

// The options of a commit.
#[derive(Debug, Args)]
pub struct EditArgs {
    /// Copy the database to a new FILE before the commit
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,

    /// Commit to a new copy, FILE, instead of DB
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,

    /// Only print what would be changed; write nothing
    #[arg(short = 'n', long, conflicts_with_all = ["backup", "output"])]
    dry_run: bool,

    #[command(flatten)]
    strict: StrictArgs,

    #[arg(long, help = FORCE_HELP, long_help = force_long_help(""))]
    pub force: bool,
}

impl EditArgs {
    /// Returns the destination of the commit.
    pub fn destination(&self) -> Destination {
        destination(self.output.clone(), self.backup.clone(), self.dry_run)
    }

    /// Returns `--force` and `--strict`.
    pub fn policy(&self) -> CommitPolicy {
        self.strict.policy(self.force)
    }

    /// Commits the edits of `stage`, and prints the report. Returns the exit status.
    ///
    /// # Errors
    /// The database cannot be opened, or `stage` fails.
    pub fn run(&self, source: &SourceArgs, stage: impl FnOnce(&Store) -> Result<()>) -> Result<u8> {
        edit_and_commit(&source.source(), &self.destination(), self.policy(), stage).map(reported)
    }
}
