//! The top-level arguments. The help, the man page and the shell completions are generated from
//! this definition.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::Resettable;
use clap::{ArgAction, Args, Parser, Subcommand};

use super::commands::Command;
use super::commands::args::{FORCE_HELP, LockArgs, ViewArgs, force_long_help};
use crate::cli::generate::GenerateArgs;
use crate::cli::version::VERSION;
use crate::fs::journal::MAX_BUMP;
use crate::fs::program::ObjectFormat;
use crate::host::process::accounts::{group, user};
use crate::value::name::TextKeys;

/// The flags whose purpose a read-only mount cannot serve.
const NEED_EDITS: [&str; 8] = [
    "create",
    "backup",
    "output",
    "dry_run",
    "bump_revision",
    "recover",
    "recover_partial",
    "discard",
];

const USAGE: &str = "boltfs [OPTIONS] DB [MOUNTPOINT] [-- COMMAND...]";

const AFTER_HELP: &str = "More: boltfs --help, boltfs COMMAND --help, man boltfs";

const AFTER_LONG_HELP: &str = "\
Examples:
    boltfs db --shell
    boltfs edit db users/alice
    boltfs db -- sh -c 'sed -i s/example.org/example.com/ $BOLTFS_MOUNT/users/*'

Exit status: 0 success; 1 failure or errors found; 2 wrong usage; or COMMAND's";

// The parsed command line. Not a doc comment, because clap would use it as help text.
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
)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Option<TopCommand>,

    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB", required = true, hide = true)]
    pub database: Option<PathBuf>,

    /// The directory to mount it on
    #[arg(
        value_name = "MOUNTPOINT",
        required_unless_present_any = ["run", "shell"],
        hide = true
    )]
    pub point: Option<PathBuf>,

    /// Mount, run COMMAND, and commit if it exits with 0; otherwise ask or discard
    #[arg(value_name = "COMMAND", last = true, hide = true, conflicts_with = "shell")]
    pub run: Vec<OsString>,

    /// Mount and open a shell there; commit if the shell exits with 0
    #[arg(long, conflicts_with = "foreground", hide_short_help = true)]
    pub shell: bool,

    #[command(flatten)]
    pub flags: MountFlags,

    /// Print more details (twice: also each request to a mount)
    #[arg(short, long, action = ArgAction::Count, global = true, hide_short_help = true)]
    pub verbose: u8,
}

const EDITOR_REFUSALS: &str = "- the editor has appended a newline to a binary value\n\
    - the name of a new key is another spelling of an existing key\n";

/// Edit one value in $EDITOR
///
/// Opens the value as a mount shows it, and commits when the editor exits with 0. After a typo,
/// offers to open the editor again. Needs no mount, and takes the options of one. --recover
/// continues with an edit that was kept in the journal.
///
/// At a terminal, a binary value is opened as with --int or --values all, if one of them shows it as
/// text. For the stored bytes, give --values binary.
///
/// The editor is a shell command: $EDITOR, $VISUAL, or vi. Its temporary directory is kept, and
/// named, if it has text that was neither committed nor discarded by you. Exit status: the
/// editor's; 2 there is no such database; 125 boltfs failed, or the edit was not committed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs edit db users/alice")]
#[command(mut_arg("create", |arg| arg.hide(true).conflicts_with("path")))]
#[command(mut_arg("force", |arg| arg.help(FORCE_HELP).long_help(force_long_help(EDITOR_REFUSALS))))]
#[command(mut_arg("foreground", |arg| arg.hide(true)))]
pub struct EditorArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    pub database: PathBuf,

    /// The key: BUCKET/KEY, or an etcd key with its leading slash
    ///
    /// For a bucket, and with --salvage, DB is mounted, and the editor gets the path in the mount.
    #[arg(value_name = "PATH")]
    pub path: OsString,

    #[command(flatten)]
    pub flags: MountFlags,
}

// The options that a mount shares with `edit`.
#[derive(Debug, Args)]
#[command(
    mut_arg("raw", |raw| raw.hide_short_help(true)),
    mut_arg("int", |int| int.hide_short_help(true)),
    // In a mount, `raw` overrides `values`.
    mut_arg("values", |values| values.conflicts_with(Resettable::Reset).hide_short_help(true)),
    mut_arg("wait", |wait| wait.hide_short_help(true))
)]
pub struct MountFlags {
    /// Stay in the foreground; Ctrl-C unmounts and commits
    ///
    /// A closed terminal, or a signal while a program writes, commits nothing: the edits stay in
    /// the journal, and the exit status is 1.
    #[arg(short, long, hide_short_help = true)]
    pub foreground: bool,

    /// Mount read-only; add --snapshot if DB is in use
    #[arg(short, long, conflicts_with_all = NEED_EDITS)]
    pub read_only: bool,

    /// Read a temporary copy (in TMPDIR) of a DB that is in use; a mount also needs -r
    ///
    /// The copy leaves a reserve of disk space and memory to the running application. --force gives
    /// up that reserve.
    #[arg(long, requires = "read_only", conflicts_with = "meta", hide_short_help = true)]
    pub snapshot: bool,

    /// Create a new, empty database first
    #[arg(long, hide_short_help = true)]
    pub create: bool,

    /// Mount the state of meta page N, 0 or 1 (default: the newer)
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

    /// Commit nothing if an edit is unsafe, such as broken JSON or a lost sequence
    ///
    /// The application would misread an unsafe edit: a rounded number, an emptied value, broken
    /// binary data, or a leftover such as .git. Without this option boltfs asks at a terminal, and
    /// otherwise commits and prints the undo command. Not even --force overrides it.
    /// BOLTFS_STRICT=1 in the environment sets this option.
    #[arg(long, hide_short_help = true)]
    pub strict: bool,

    /// Copy DB to FILE (must not exist) before the commit
    #[arg(long, value_name = "FILE", conflicts_with = "create")]
    pub backup: Option<PathBuf>,

    /// Commit to a copy, FILE (must not exist), not to DB
    #[arg(long, value_name = "FILE", conflicts_with = "create")]
    pub output: Option<PathBuf>,

    /// Show what would be committed; write nothing
    #[arg(short = 'n', long, conflicts_with_all = ["create", "recover", "discard"])]
    pub dry_run: bool,

    /// Commit as boltfs umount --force does, and edit a damaged etcd data directory as it is
    #[arg(long, hide_short_help = true)]
    pub force: bool,

    /// Mount only etcd's keys, at MOUNTPOINT instead of MOUNTPOINT/.etcd
    #[arg(long, conflicts_with = "create", hide_short_help = true)]
    pub etcd: bool,

    /// Raise etcd's revision by N at the commit, as etcdutl does
    #[arg(
        long,
        value_name = "N",
        value_parser = clap::value_parser!(i64).range(1..=MAX_BUMP.cast_signed()),
        requires = "mark_compacted",
        conflicts_with = "create",
        hide_short_help = true
    )]
    pub bump_revision: Option<i64>,

    /// With --bump-revision: have etcd compact all older revisions when it starts
    #[arg(long, requires = "bump_revision", hide_short_help = true)]
    pub mark_compacted: bool,

    #[command(flatten)]
    pub lock: LockArgs,

    /// Recover uncommitted edits after a crash (default: ask)
    #[arg(long, conflicts_with = "discard")]
    pub recover: bool,

    /// Merge the uncommitted edits with a database that has changed since
    ///
    /// Conflicting edits are skipped and listed, and so are removals whose replacement is skipped.
    /// The whole journal is kept as DB.boltfs-journal.kept.
    #[arg(
        long,
        conflicts_with_all = ["discard", "dry_run"],
        hide_short_help = true
    )]
    pub recover_partial: bool,

    /// Discard uncommitted edits after a crash
    #[arg(long, hide_short_help = true)]
    pub discard: bool,

    #[command(flatten)]
    pub mount_only: MountOnlyArgs,

    /// Mount options, comma-separated
    #[arg(short = 'o', value_name = "OPTIONS", action = ArgAction::Append, hide_short_help = true)]
    pub options: Vec<OsString>,
}

// The options that need a real mount.
#[derive(Debug, Default, PartialEq, Eq, Args)]
pub struct MountOnlyArgs {
    /// Let all users use the mount, as far as the owner and mode of each file permit
    #[arg(long, overrides_with = "allow_root", hide_short_help = true)]
    pub allow_other: bool,

    /// Let root use the mount too, and no other user
    #[arg(long, hide_short_help = true)]
    pub allow_root: bool,

    /// The owner of the files, by number or name
    #[arg(long, value_name = "USER", value_parser = parse_user, hide_short_help = true)]
    pub uid: Option<u32>,

    /// The group of the files, by number or name
    #[arg(long, value_name = "GROUP", value_parser = parse_group, hide_short_help = true)]
    pub gid: Option<u32>,

    /// The permission bits to clear on all files
    #[arg(long, value_name = "OCTAL", value_parser = parse_umask, hide_short_help = true)]
    pub umask: Option<u16>,

    /// Show Kubernetes objects in .etcd/ as yaml, json, raw or apply
    #[arg(long, value_name = "FORM", value_parser = parse_object_format, hide_short_help = true)]
    pub k8s: Option<ObjectFormat>,

    /// Name all binary keys in hex, or all keys as text
    #[arg(long, value_name = "hex|text", value_parser = parse_name_style, hide_short_help = true)]
    pub names: Option<TextKeys>,

    /// Mount a read-only copy of the salvageable data of a damaged database
    #[arg(
        long,
        conflicts_with_all = NEED_EDITS,
        conflicts_with = "snapshot",
        hide_short_help = true
    )]
    pub salvage: bool,

    /// Forbid executing the files of the mount
    #[arg(long, hide_short_help = true)]
    pub noexec: bool,

    /// Do not load small files into the kernel's cache before they are read
    #[arg(long, hide_short_help = true)]
    pub noprefetch: bool,
}

fn parse_user(text: &str) -> Result<u32, &'static str> {
    user(text).ok_or("there is no such user")
}

fn parse_group(text: &str) -> Result<u32, &'static str> {
    group(text).ok_or("there is no such group")
}

fn parse_umask(text: &str) -> Result<u16, &'static str> {
    let mask = u16::from_str_radix(text, 8).ok();
    mask.filter(|&mask| mask <= 0o777).ok_or("give three octal digits, such as 022")
}

fn parse_object_format(text: &str) -> Result<ObjectFormat, &'static str> {
    ObjectFormat::of_name(text.as_bytes()).ok_or("give yaml, json, raw or apply")
}

fn parse_name_style(text: &str) -> Result<TextKeys, &'static str> {
    TextKeys::of_option(text.as_bytes()).ok_or("give names=hex or names=text")
}

// The subcommand, if the first operand is not a database. Only one value exists, so its size does
// not matter.
#[derive(Debug, Subcommand)]
#[allow(clippy::large_enum_variant)]
pub enum TopCommand {
    #[command(flatten)]
    Command(Command),
    // These two need the definition of a mount, which has the table above in it.
    #[command(aliases = ["vi", "vim"])]
    Edit(EditorArgs),
    Generate(GenerateArgs),
}
