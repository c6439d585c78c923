//! `boltfs put`, `mv` and `rm`: one transaction each.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use rustix::fs::OFlags;

use super::source_args::{EditArgs, SourceArgs};
use crate::bolt::limits::MAX_VALUE;
use crate::control::report::Report;
use crate::host::failure::{Failure, Result};
use crate::host::process::timeout::{self, SlowNotice};
use crate::host::terminal::logging::say;
use crate::host::terminal::stdout::print;
use crate::ops::direct::path::{
    PathEntry, TREE, cannot_create, find, find_one, matches, meant, names, root, see_all, stored_as,
};
use crate::ops::direct::refused;
use crate::ops::direct::steps::{copy_all, make_bucket, read_all, remove_all, store_value};
use crate::overlay::Selection;
use crate::store::commit::destination::Destination;
use crate::store::commit::finish::{self, FinalAction};
use crate::store::damage;
use crate::store::open_store::Store;
use crate::vfs::{Error, RenameMode};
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
        run_edit(&self.source, &self.edit, |store| {
            put(store, &self.path, value, self.parents)
        })
    }
}

/// Rename or move a key or bucket
///
/// Without a mount, in one transaction. What has the new name is replaced. Exit status: 0 done;
/// 1 nothing was changed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs mv db cluster/note cluster/old-note")]
pub struct MvArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// The key or bucket, as a mount names it
    #[arg(value_name = "FROM")]
    from: OsString,

    /// Its new path, or the bucket that it is to be in
    #[arg(value_name = "TO")]
    to: OsString,

    #[command(flatten)]
    edit: EditArgs,
}

impl MvArgs {
    /// Renames or moves a key or bucket, and says so. Returns the exit status.
    ///
    /// # Errors
    /// Nothing was changed.
    pub fn run(self) -> Result<u8> {
        run_edit(&self.source, &self.edit, |store| {
            rename(store, &self.from, &self.to)
        })
    }
}

/// Delete keys
///
/// Without a mount, in one transaction: all of them, or none if one is not there. Exit status:
/// 0 done; 1 nothing was changed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs rm db members/dd212e7b59732e04")]
pub struct RmArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// Keys, as a mount names them; '*', '?' and '[…]' match names
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<OsString>,

    /// Delete buckets too, with all that is in them
    #[arg(short, long)]
    recursive: bool,

    /// Do not mind a PATH where nothing is
    #[arg(short = 'f')]
    missing: bool,

    #[command(flatten)]
    edit: EditArgs,
}

impl RmArgs {
    /// Deletes keys and buckets, and says so. Returns the exit status.
    ///
    /// # Errors
    /// Nothing was changed.
    pub fn run(self) -> Result<u8> {
        run_edit(&self.source, &self.edit, |store| {
            remove(store, &self.paths, self.recursive, self.missing)
        })
    }
}

/// Makes a change, commits it as `edit` says, and says so. Returns the exit status.
pub(super) fn run_edit(
    source: &SourceArgs,
    edit: &EditArgs,
    change: impl FnOnce(&Store) -> Result<()>,
) -> Result<u8> {
    let store = source.source().open_to_edit(&edit.destination())?;
    damage::look_at_once(&store);
    let waiting = SlowNotice::new();
    let listener = waiting.listener(store.path());
    store.progress.during(listener, || change(&store))?;
    drop(waiting);
    let report = commit(&store, edit.force)?;
    say(&report.message);
    Ok(report.exit_status())
}

/// Commits what was staged; with `force` even if the program that the database belongs to could
/// not read it.
///
/// # Errors
/// What a dry run would do cannot be printed.
pub fn commit(store: &Store, force: bool) -> Result<Report> {
    if *store.destination() == Destination::DryRun {
        print_changes(store)?;
    }
    let waiting = SlowNotice::new();
    let target = store.target().to_owned();
    let reads_all = damage::first_commit_reads_all(store);
    waiting.wait_for(move || Some(timeout::committing(&target, reads_all)));
    let listener = waiting.listener(store.target());
    let report = store.progress.during(listener, || {
        finish::finish(store, FinalAction::Once { force })
    });
    drop(waiting);
    Ok(report)
}

/// Prints what a dry run would change.
fn print_changes(store: &Store) -> Result<()> {
    let mut lines = String::new();
    let listed = store.vfs().pending(Selection::All, &mut |change| {
        let pending = &change.pending;
        let path = pending.shown_path();
        lines.push_str(&format!("{} {}\n", pending.kind.name(), line(&path)));
    });
    listed.map_err(|e| refused(store, "the changes", &e.into()))?;
    print(&lines)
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

fn put(store: &Store, path: &OsStr, value: Vec<u8>, parents: bool) -> Result<()> {
    let vfs = store.vfs();
    let path = meant(store, path);
    let shown = path.to_string_lossy();
    let cannot = |e: Error| cannot_create(store, &shown, &e);
    let names = names(&path);
    let parents = parents || is_of_etcd(&names);
    let Some((name, above)) = names.split_last() else {
        return Err(cannot(Error::IsDirectory));
    };
    let bucket = walk(store, above, Some(parents));
    let bucket = bucket.map_err(|failure| match stored_as(store, &path) {
        Some(next) => Failure::new(failure.what(), next),
        None => failure,
    })?;
    store_value(&vfs, bucket.attr.ino, name, Arc::new(value.into())).map_err(cannot)
}

/// Whether this is one of etcd's keys: its directories are no buckets, and need not be made.
fn is_of_etcd(names: &[&[u8]]) -> bool {
    names.first() == Some(&TREE.as_bytes())
}

/// The bucket with this path. With `parents` it is made if it is missing; `None`: the command has
/// no such option.
fn walk(store: &Store, names: &[&[u8]], parents: Option<bool>) -> Result<PathEntry> {
    let vfs = store.vfs();
    let mut bucket = root(store)?;
    for name in names {
        let at = bucket.attr.ino;
        let found = match vfs.lookup(at, name) {
            Err(Error::NotFound) if parents == Some(true) => make_bucket(&vfs, at, name),
            found => found,
        };
        let shown = bucket.path_of(name);
        bucket = match found {
            Ok(attr) => bucket.inside(name, attr),
            Err(Error::NotFound) => {
                let what = format!("there is no bucket {}", line(&shown));
                let next = match parents {
                    Some(_) => "Make it with the option --parents.".to_owned(),
                    None => see_all(store),
                };
                return Err(Failure::new(what, next));
            }
            Err(e) => return Err(cannot_create(store, &shown, &e)),
        };
        if !bucket.is_bucket() {
            return Err(refused(store, &shown, &Error::NotDirectory));
        }
    }
    Ok(bucket)
}

fn rename(store: &Store, from: &OsStr, to: &OsStr) -> Result<()> {
    let vfs = store.vfs();
    let entry = find_one(store, from)?;
    let to = meant(store, to);
    let names = names(&to);
    let cannot = |e: Error| cannot_create(store, &to.to_string_lossy(), &e);
    // Into a bucket that is there, as mv(1) does.
    let (bucket, name) = match names.split_last() {
        None => (root(store)?, &entry.name[..]),
        Some((name, above)) => {
            let above = walk(store, above, is_of_etcd(&names).then_some(true))?;
            match vfs.lookup(above.attr.ino, name) {
                Ok(attr) if above.inside(name, attr).is_bucket() => {
                    (above.inside(name, attr), &entry.name[..])
                }
                Ok(_) | Err(Error::NotFound) => (above, *name),
                Err(e) => return Err(cannot(e)),
            }
        }
    };
    let is_root = entry.name.is_empty();
    if is_root || entry.is_bucket() && bucket.shown().starts_with(&entry.shown()) {
        let shown = entry.shown();
        let what = format!("{} cannot be moved into itself", line(&shown));
        return Err(Failure::new(what, "Give another place."));
    }
    let dir = bucket.attr.ino;
    match vfs.rename(entry.dir, &entry.name, dir, name, RenameMode::Replace) {
        // As mv(1) does between file systems.
        Err(Error::OtherTree) => copy_all(&vfs, &entry, dir, name)
            .and_then(|()| remove_all(store, entry))
            .map_err(cannot),
        renamed => renamed.map_err(cannot),
    }
}

fn remove(store: &Store, paths: &[OsString], recursive: bool, missing: bool) -> Result<()> {
    let mut found: Vec<PathEntry> = Vec::new();
    for path in paths {
        found.extend(match missing {
            true => matches(store, path)?,
            false => find(store, path)?,
        });
    }
    for entry in found {
        let shown = entry.shown();
        let shown = line(&shown);
        if entry.name.is_empty() {
            return Err(Failure::new(
                "the root cannot be deleted",
                "Name the buckets: '*' is all of them.",
            ));
        }
        if entry.is_bucket() && !recursive {
            let what = format!("{shown} is a bucket");
            let next = "Delete it, with all that is in it, with the option --recursive.";
            return Err(Failure::new(what, next));
        }
        match remove_all(store, entry) {
            // Two of the paths have named it.
            Ok(()) | Err(Error::NotFound | Error::Stale) => {}
            Err(e) => return Err(refused(store, &shown, &e)),
        }
    }
    Ok(())
}
