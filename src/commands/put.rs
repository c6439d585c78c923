//! `boltfs put`: stores one value in one transaction.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::path::{Path, PathBuf};

use clap::Args;
use rustix::fs::OFlags;

use super::source_args::{EditArgs, SourceArgs};
use crate::bolt::limits::MAX_VALUE;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::ops::direct::edit::put;
use crate::ops::direct::steps::read_all;
use crate::view::visible::line;

/// Store a value
///
/// Without a mount, and as a mount would store it, in one transaction. Exit status: 0 done; 1
/// nothing was changed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs put db cluster/note note.txt")]
pub struct PutArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// The key: BUCKET/KEY, as a mount names it
    #[arg(value_name = "PATH")]
    path: OsString,

    /// Where the value is (default: standard input)
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,

    /// Make the buckets that are missing
    #[arg(short, long)]
    parents: bool,

    #[command(flatten)]
    edit: EditArgs,
}

impl PutArgs {
    /// Stores a value, and says so. Returns the exit status.
    ///
    /// # Errors
    /// Nothing was changed.
    pub fn run(self) -> Result<u8> {
        // Read first: it may come from a command that has the database open until its end.
        let value = read_value(self.file.as_deref())?;
        self.edit.run(&self.source, |store| {
            put(store, &self.path, value, self.parents)
        })
    }
}

fn read_value(file: Option<&Path>) -> Result<Vec<u8>> {
    let mut value = Vec::new();
    // One byte more shows that it is too long.
    let most = MAX_VALUE.saturating_add(1);
    let read = match file.filter(|file| *file != Path::new("-")) {
        Some(file) => File::open(file).and_then(read_all).map(|read| value = read),
        None => {
            if is_closed(&io::stdin()) {
                let next = "Give the value there, or a file; an empty one is /dev/null.";
                return Err(Failure::new("the standard input is closed", next));
            }
            let input = io::stdin().lock();
            if input.is_terminal() {
                say(&"type the value, and end it with Ctrl-D");
            }
            input.take(most).read_to_end(&mut value).map(drop)
        }
    };
    let shown = file.map_or("standard input".into(), Path::to_string_lossy);
    read.map_err(|e| {
        let what = format!("cannot read {}: {e}", line(&shown));
        Failure::new(
            what,
            "Give a file, or the value on standard input: printf VALUE | boltfs put …",
        )
    })?;
    Ok(value)
}

/// Whether this was closed when the program was started: it was then opened for reading and
/// writing, which a shell does not do with `< /dev/null`.
fn is_closed(input: &io::Stdin) -> bool {
    let null = rustix::fs::stat("/dev/null").map(|null| null.st_rdev);
    let is_null = rustix::fs::fstat(input).is_ok_and(|there| Ok(there.st_rdev) == null);
    let mode = rustix::fs::fcntl_getfl(input).map(|flags| flags & OFlags::RWMODE);
    is_null && mode == Ok(OFlags::RDWR)
}
