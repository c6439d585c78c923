//! `boltfs etcd compact DB`: compacts and defragments the database of an etcd that is down, and
//! clears the NOSPACE alarm.

use std::path::PathBuf;

use clap::Args;

use super::database_args::TargetArgs;
use crate::cli::commands::args::{ForceArgs, destination};
use crate::cli::exit::finish_copy;
use crate::etcd_ops::compact::{CompactionEffect, EtcdCompacted, EtcdCompaction};
use crate::guard::Consent;
use crate::host::failure::Result;
use crate::host::process::signals;
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::printer::say;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;
use crate::host::text::size::size;

/// Free space after a NOSPACE alarm: compact, defragment, disarm
///
/// Drops old revisions, writes the rest to a new, smaller file, and clears the NOSPACE alarm. Live
/// keys, the revision and the members stay as they are. The end of the alarm is appended to the WAL.
/// Needs disk space for the result only.
///
/// A member of several keeps the alarm. Run the printed `etcdctl compact` before that member starts.
/// If all members are stopped, give each the same --revision instead, the lowest of their revisions.
///
/// Exit status: 0 compacted, or nothing to do; 1 refused or failed, or the result is that of a
/// damaged data directory, or of a snapshot with a wrong SHA-256.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd compact db")]
pub struct CompactArgs {
    #[command(flatten)]
    file: TargetArgs,

    /// Keep this revision and later ones (default: the latest)
    #[arg(long, value_name = "REV", value_parser = clap::value_parser!(i64).range(1..))]
    revision: Option<i64>,

    /// Copy DB to a new FILE first
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    backup: Option<PathBuf>,

    /// Write the result to a new FILE, and leave DB unchanged
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    output: Option<PathBuf>,

    /// Only show what would be done
    #[arg(short = 'n', long)]
    dry_run: bool,

    #[command(flatten)]
    overwrite: ForceArgs,
}

impl CompactArgs {
    /// Compacts the database, and says what was done.
    ///
    /// # Errors
    /// The command was refused or failed; the message says whether the database has changed.
    pub fn run(self) -> Result<u8> {
        signals::survive_limits();
        let compaction = EtcdCompaction {
            options: self.file.options(),
            database: self.file.database,
            destination: destination(self.output, self.backup, self.dry_run),
            revision: self.revision,
            consent: Consent::of_force(self.overwrite.force),
        };
        let compacted = compaction.run()?;
        say(summary(&compacted).with_all(compacted.notes));
        Ok(finish_copy(compacted.doubt))
    }
}

fn summary(compacted: &EtcdCompacted) -> Message {
    let path = compacted.database.maybe_quote();
    let revision = compacted.revision;
    let (action, size_after) = match &compacted.effect {
        CompactionEffect::NothingToDo => {
            return Message::outcome(format!(
                "nothing to compact: {path} holds nothing older than revision {revision}"
            ));
        }
        CompactionEffect::DryRun { size } => (format!("dry run: would compact {path}"), *size),
        CompactionEffect::Replaced { size } => (format!("compacted {path}"), Some(*size)),
        CompactionEffect::Copied { output, size } => {
            let action = format!("{} is a copy of {path}, compacted", output.maybe_quote());
            (action, Some(*size))
        }
    };
    let after = size_after.map_or(String::new(), |bytes| format!(", {} after", size(bytes)));
    let dropped = plural::subject(compacted.dropped, "old record");
    let before = size(compacted.size_before);
    let alarm = compacted.clears_alarm.then(|| Note::detail("the NOSPACE alarm is cleared"));
    Message::outcome(format!("{action} at revision {revision}: {dropped} dropped"))
        .with(Note::detail(format!(
            "{} left; {before} before{after}; all live keys are as they were",
            plural::count(compacted.kept, "record")
        )))
        .with_all(alarm)
}
