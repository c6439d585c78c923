//! `boltfs redact DB OUT`: creates a copy without secrets that can be shared.

use std::path::PathBuf;

use clap::Args;
use clap::builder::Resettable;

use super::args::{KeyFileArgs, LockArgs, SnapshotArgs, WalArgs};
use crate::cli::exit::finish_copy;
use crate::etcd_ops::redact::RedactRequest;
use crate::etcd_ops::redact::values::{Remaining, Sensitive};
use crate::host::failure::Result;
use crate::host::process::signals;
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::printer::say;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::line;

/// Create a copy without Secrets and passwords, to share with others
///
/// The copy has the same buckets, keys, revisions and value lengths. Every byte of a redacted value
/// is replaced by `x`, in every revision. In an etcd database, boltfs redacts the passwords of
/// etcd's users, Kubernetes Secrets, and everything that kube-apiserver has encrypted. Redacted
/// objects keep their names, and kube-apiserver can still read them.
///
/// Everything else stays readable unless a PATH or --all selects it: env values and arguments of
/// containers, ConfigMaps, custom resources, labels and annotations. This includes old revisions
/// and deleted objects that etcd has not compacted; only the file's free pages are left out. The
/// report lists the PATHs to add. In a selected object, numbers, quantities and times keep their
/// form, and each of their digits becomes 1. Booleans and field names stay.
///
/// With --encryption-config, encrypted objects are decrypted and redacted, so the recipient needs
/// no key. Without it, only their names remain.
///
/// Key names are not redacted: review them before you send the file. Exit status: 0 done; 1 refused
/// or failed, and no file was created; or the file is a copy of a damaged etcd data directory, or
/// of a snapshot with a wrong SHA-256.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs redact db to-send.db users")]
#[command(mut_arg("force", |arg| arg.requires(Resettable::Reset)))]
pub struct RedactArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    database: PathBuf,

    /// The new file (must not exist)
    #[arg(id = "new_file", value_name = "OUT")]
    output: PathBuf,

    /// Also redact these values: a bucket, BUCKET/KEY, or a prefix of etcd keys such as
    /// /registry/configmaps/shop
    #[arg(value_name = "PATH")]
    paths: Vec<String>,

    /// Redact all values (numbers become ones); kube-apiserver cannot start from such a copy
    #[arg(long, conflicts_with = "paths")]
    all: bool,

    #[command(flatten)]
    encryption: KeyFileArgs,

    #[command(flatten)]
    snapshot: SnapshotArgs,

    #[command(flatten)]
    wal: WalArgs,

    #[command(flatten)]
    lock: LockArgs,
}

impl RedactArgs {
    /// Creates the copy, and prints how many values were replaced.
    pub fn run(self) -> Result<u8> {
        signals::survive_limits();
        let request = RedactRequest {
            database: self.database,
            output: self.output,
            paths: self.paths,
            all: self.all,
            key_files: self.encryption.key_files,
            options: self.snapshot.applied_to(self.wal.open_options(&self.lock)),
        };
        request.options.verify_room_for_output(&request.database, &request.output)?;
        let outcome = request.run()?;
        let mut message = Message::outcome(format!(
            "{} is a copy of {} where {} replaced",
            outcome.output.maybe_quote(),
            outcome.database.maybe_quote(),
            plural::subject(outcome.replaced, "value"),
        ))
        .with(Note::warning("key names are unchanged: review them before you send the copy"));
        for (why, count) in &outcome.undecoded.values {
            message.notes.extend([
                Note::fact(format!("{} {why}", plural::subject(*count, "value"))),
                Note::detail("nothing but the name is left there"),
            ]);
        }
        if !self.all {
            message.notes.extend(notes_on_unredacted(&outcome.remaining));
        }
        say(message.with_all(outcome.undecoded.advice));
        Ok(finish_copy(outcome.doubt))
    }
}

/// Describes the content that was not redacted, and how to redact it.
fn notes_on_unredacted(remaining: &Remaining) -> Vec<Note> {
    if remaining.0.is_empty() {
        return vec![
            Note::warning("all other values are still readable"),
            Note::hint("to redact more, remove the copy, and repeat with more paths or with --all"),
        ];
    }
    let mut notes = vec![
        Note::warning(
            "all other values are still readable, also in old revisions and deleted objects",
        ),
        Note::warning("these often contain credentials:"),
    ];
    for (content, prefixes) in &remaining.0 {
        let name = match content {
            Sensitive::Workloads => "env values and arguments",
            Sensitive::ConfigMaps => "ConfigMaps",
            Sensitive::CustomResources => "custom resources",
        };
        let paths: Vec<_> = prefixes.iter().map(|p| line(p).maybe_quote().to_string()).collect();
        notes.push(Note::detail(format!("{name}: {}", paths.join(" "))));
    }
    notes.extend([
        Note::background("a path replaces every value of its objects, numbers and status too"),
        Note::hint("to redact them, remove the copy, and repeat with these paths or with --all"),
    ]);
    notes
}
