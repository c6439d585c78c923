//! What can be typed. The help, the man page and the completions of shells are made from this.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{ArgAction, Parser, Subcommand};

use crate::cli::generate::GenerateArgs;
use crate::cli::version::VERSION;
use crate::commands::Command;
use crate::commands::args::{LockArgs, ViewArgs};
use crate::journal::MAX_BUMP;

const USAGE: &str = "boltfs [OPTIONS] DB [MOUNTPOINT] [-- COMMAND...]";

const AFTER_HELP: &str = "More: boltfs --help, boltfs COMMAND --help, man boltfs";

const AFTER_LONG_HELP: &str = "\
Examples:
    boltfs db --shell                    edit in a shell; its end commits
    boltfs cat db members/dd212e7b59732e04
    boltfs diff db1 db2                  what is different in db2
    boltfs check db; boltfs salvage db saved.db
    boltfs db -- sh -c 'sed -i s/a/b/ $BOLTFS_MOUNT/members/*'

Exit status: 0 done; 1 not done or errors found; 2 wrong usage; or COMMAND's";

// A command line. Its doc comments are the help texts, so this is none.
#[derive(Debug, Parser)]
#[command(
    name = "boltfs",
    version = VERSION,
    about = "Mount a bbolt database (etcd, containerd, Consul, Vault, …) as a directory tree",
    after_help = AFTER_HELP,
    after_long_help = AFTER_LONG_HELP,
    arg_required_else_help = true,
    override_usage = USAGE,
    help_template = "{about}.\n{before-help}{usage-heading} {usage}\n{options}{after-help}",
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    subcommand_value_name = "COMMAND",
    disable_help_subcommand = true,
    max_term_width = 100,
    mut_arg("raw", |raw| raw.hide_short_help(true)),
    mut_arg("wait", |wait| wait.hide_short_help(true))
)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Option<TopCommand>,

    /// The database file
    #[arg(value_name = "DB", required = true, hide = true)]
    pub database: Option<PathBuf>,

    /// The directory to mount it on
    #[arg(
        value_name = "MOUNTPOINT",
        required_unless_present_any = ["run", "shell"],
        hide = true
    )]
    pub point: Option<PathBuf>,

    /// Mount, run this, commit if it exits with 0, else ask or discard
    #[arg(
        value_name = "COMMAND",
        last = true,
        hide = true,
        conflicts_with = "shell"
    )]
    pub run: Vec<OsString>,

    /// Mount, and open a shell there; its end commits
    #[arg(long, conflicts_with = "foreground", hide_short_help = true)]
    pub shell: bool,

    /// Stay in the foreground; Ctrl-C unmounts and commits
    #[arg(short, long, hide_short_help = true)]
    pub foreground: bool,

    /// Look only. With --snapshot also while DB is in use
    #[arg(short, long)]
    pub read_only: bool,

    /// With -r: look at a copy of a DB that is in use, made now in TMPDIR
    #[arg(
        long,
        requires = "read_only",
        conflicts_with = "meta",
        hide_short_help = true
    )]
    pub snapshot: bool,

    /// Make a new, empty database first
    #[arg(long, conflicts_with = "read_only", hide_short_help = true)]
    pub create: bool,

    /// Mount the state of meta page N, 0 or 1 (else the newer)
    #[arg(
        long,
        value_name = "N",
        value_parser = clap::value_parser!(u8).range(0..=1),
        conflicts_with = "create",
        hide_short_help = true
    )]
    pub meta: Option<u8>,

    #[command(flatten)]
    pub view: ViewArgs,

    /// Commit nothing that there is a remark on
    #[arg(long, conflicts_with = "read_only", hide_short_help = true)]
    pub strict: bool,

    /// Keep a copy from before the commit (never over a file)
    #[arg(long, value_name = "FILE", conflicts_with_all = ["read_only", "create"])]
    pub backup: Option<PathBuf>,

    /// Commit into a copy, not into DB (never over a file)
    #[arg(long, value_name = "FILE", conflicts_with_all = ["read_only", "create"])]
    pub output: Option<PathBuf>,

    /// Only tell what would be committed; make no file
    #[arg(long, conflicts_with_all = ["read_only", "create", "recover", "discard"])]
    pub dry_run: bool,

    /// Show etcd's keys alone, in MOUNTPOINT itself instead of MOUNTPOINT/.etcd
    #[arg(long, conflicts_with = "create", hide_short_help = true)]
    pub etcd: bool,

    /// Raise etcd's revision by N at the commit, as etcdutl does
    #[arg(
        long,
        value_name = "N",
        value_parser = clap::value_parser!(i64).range(1..=MAX_BUMP.cast_signed()),
        requires = "mark_compacted",
        conflicts_with_all = ["read_only", "create"],
        hide_short_help = true
    )]
    pub bump_revision: Option<i64>,

    /// With --bump-revision: have etcd compact all older revisions when it starts
    #[arg(long, requires = "bump_revision", hide_short_help = true)]
    pub mark_compacted: bool,

    #[command(flatten)]
    pub lock: LockArgs,

    /// Take up the edits of a mount that was killed (else asks)
    #[arg(long, conflicts_with_all = ["discard", "read_only"])]
    pub recover: bool,

    /// Take up those edits of a killed mount that still fit the database
    ///
    /// The others are listed. The whole journal is kept as DB.boltfs-journal.kept.
    #[arg(
        long,
        conflicts_with_all = ["discard", "read_only", "dry_run"],
        hide_short_help = true
    )]
    pub recover_partial: bool,

    /// Drop the edits of a mount that was killed
    #[arg(long, conflicts_with = "read_only", hide_short_help = true)]
    pub discard: bool,

    /// Options as mount(8) passes them: ro, allow_other, raw, …
    #[arg(short = 'o', value_name = "OPTIONS", action = ArgAction::Append, hide_short_help = true)]
    pub options: Vec<OsString>,

    /// Say more (twice: every request)
    #[arg(short, long, action = ArgAction::Count, global = true, hide_short_help = true)]
    pub verbose: u8,
}

// What comes first if it is no database. There is one.
#[derive(Debug, Subcommand)]
#[allow(clippy::large_enum_variant)]
pub enum TopCommand {
    #[command(flatten)]
    Command(Command),
    Generate(GenerateArgs),
}
