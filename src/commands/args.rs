//! Arguments that several commands share.

use std::num::ParseIntError;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::keyspace::wal::WalOptions;
use crate::open;
use crate::overlay::ViewOptions;
use crate::store::commit::destination::Destination;

// Doc comments of these types would become the help of the commands.

// How a database is shown. An option here is one of mounts and of the commands without a mount.
#[derive(Debug, Args)]
pub struct ViewArgs {
    /// Values as they are stored (no JSON indenting)
    #[arg(long)]
    pub raw: bool,

    #[command(flatten)]
    pub keys: KeyFileArgs,

    #[command(flatten)]
    pub wal: WalArgs,
}

impl ViewArgs {
    /// Adds what these options say to `view`.
    pub fn apply_to(&self, view: &mut ViewOptions) {
        view.raw |= self.raw;
        view.key_files.extend(self.keys.key_files.iter().cloned());
        let dir = self.wal.wal_dir.clone().or(view.wal.dir.take());
        view.wal = WalOptions {
            dir,
            ..self.wal.options()
        };
    }

    /// What these options say alone.
    pub fn view(&self) -> ViewOptions {
        let mut view = ViewOptions::default();
        self.apply_to(&mut view);
        view
    }
}

// What opens encrypted objects.
#[derive(Debug, Args)]
pub struct KeyFileArgs {
    /// Read and write encrypted Kubernetes objects with the cluster's keys
    ///
    /// FILE is the one that --encryption-provider-config of kube-apiserver names
    /// (k3s and RKE2: /var/lib/rancher/*/server/cred/encryption-config.json), or the
    /// machine configuration of Talos. Give it again for more files. Without it, those that
    /// BOLTFS_ENCRYPTION_CONFIG names, divided by colons.
    #[arg(
        long = "encryption-config",
        value_name = "FILE",
        hide_short_help = true
    )]
    pub key_files: Vec<PathBuf>,
}

// The WAL of an etcd data directory.
#[derive(Debug, Args)]
pub struct WalArgs {
    /// etcd's WAL directory, if etcd runs with --wal-dir
    #[arg(long, value_name = "DIR", hide_short_help = true)]
    wal_dir: Option<PathBuf>,

    /// Also replay WAL entries that raft is not known to have committed
    #[arg(long, hide_short_help = true)]
    include_uncommitted: bool,

    /// Use etcd's database file alone, without the writes that only its WAL has
    #[arg(long, conflicts_with = "include_uncommitted", hide_short_help = true)]
    ignore_wal: bool,
}

impl WalArgs {
    /// Returns the choices that these arguments make.
    pub fn options(&self) -> WalOptions {
        WalOptions {
            dir: self.wal_dir.clone(),
            include_uncommitted: self.include_uncommitted,
            ignore: self.ignore_wal,
        }
    }

    /// Returns the options to open the current state of a database, waiting as `lock` says.
    pub fn opening(&self, lock: &LockArgs) -> open::Options {
        open::Options {
            wait: lock.wait,
            wal: self.options(),
            ..open::Options::default()
        }
    }
}

// For the commands that rewrite a database in place.
#[derive(Debug, Args)]
pub struct ForceArgs {
    /// Write even if that destroys a commit whose meta page is damaged
    #[arg(long, hide_short_help = true)]
    pub force: bool,
}

// What every command has that opens a database.
#[derive(Debug, Args)]
pub struct LockArgs {
    /// Wait for the database's lock
    #[arg(
        long,
        value_name = "SECONDS",
        default_value = "0",
        hide_default_value = true,
        value_parser = seconds
    )]
    pub wait: Duration,
}

/// Where a commit goes, as the options `--output`, `--backup` and `--dry-run` say.
pub fn destination(output: Option<PathBuf>, backup: Option<PathBuf>, dry_run: bool) -> Destination {
    match output {
        _ if dry_run => Destination::DryRun,
        Some(file) => Destination::Output { file, backup },
        None => Destination::Database { backup },
    }
}

/// Reads a number of seconds.
pub fn seconds(text: &str) -> Result<Duration, ParseIntError> {
    text.parse().map(Duration::from_secs)
}
