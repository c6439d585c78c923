//! The rescue copy of a database file or a data directory: which files it has, and their lock.
//!
//! The copy of a data directory has the files of `member/snap` and the WAL, without `*.tmp`, and
//! the files of k3s. Links to these files are followed.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::datadir::deleted;
use crate::datadir::path::directory_refusal;
use crate::datadir::successor::Successor;
use crate::datadir::wal_files::GUARD;
use crate::etcd::directory::DataDir;
use crate::guard::Consent;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::file::resolve;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::ops::snapshot::Output;
use crate::store::copy::option::NewFileOption;
use crate::store::copy::rescue::directory::{Entry, EntryKind, is_missing_or_denied};
use crate::store::copy::rescue::{self, FileKind, Loss};
use crate::store::database::advice::for_path_error;
use crate::store::database::archive::ArchiveFormat;
use crate::store::database::{file_type, locate};

/// The files next to `member` by which k3s and RKE2 know their data directory.
const K3S_FILES: [&str; 3] = ["name", "config", "tombstone"];

/// The kind of source that a rescue copy was made of.
#[derive(Debug)]
pub enum RescuedSource {
    /// A file that stands alone.
    File,
    /// Only the database of this data directory.
    DatabaseOf(DataDir),
    /// A data directory, whose path the copy must take.
    Directory(Option<Successor>),
}

/// A finished rescue copy.
#[derive(Debug)]
pub struct Rescued {
    /// The path of the copy.
    pub path: PathBuf,
    /// The original.
    pub source: RescuedSource,
    /// The parts that could not be read, one for each file.
    pub losses: Vec<Loss>,
}

/// Copies the file or data directory `user_path` to `output`, and marks the parts that give an error.
///
/// # Errors
/// The source is in use or cannot be opened, or `output` exists or cannot be written. Without
/// `consent`, the database must fit before it is read.
pub fn copy(
    user_path: &Path,
    wal_dir: Option<&Path>,
    output: &Path,
    consent: Consent,
) -> Result<Rescued> {
    let again = Note::step("then copy it").run(CommandLine::again());
    let path = locate(user_path, "check the path")?;
    if !path.is_dir() {
        let locked = rescue::lock(&path, again)?;
        let output = Output::claim(output, NewFileOption::Rescue, &path)?;
        // `snap` or `db` may be a link to another disk.
        let unresolved = resolve::absolute(user_path).ok();
        let directory =
            unresolved.iter().chain([&path]).find_map(|path| DataDir::of_database(path));
        let source = directory.map_or(RescuedSource::File, |directory| {
            RescuedSource::DatabaseOf(directory.with_wal_dir(wal_dir))
        });
        let loss = rescue::copy_file(&path, kind_of_file(&locked, &path), &output.path, consent)?;
        return Ok(Rescued { path: output.path.clone(), source, losses: Vec::from_iter(loss) });
    }

    let directory = DataDir::find_with_wal_dir(&path, wal_dir).ok_or_else(|| {
        directory_refusal(user_path, "give a database file or an etcd data directory")
    })?;
    deleted::refuse(&path)?;
    let database = resolve::confined(&directory.database());
    // A database that cannot be opened is missing, or is dealt with like any other such file.
    let can_open = fs::File::open(&database).is_ok();
    let _locked = can_open.then(|| rescue::lock(&database, again)).transpose()?;
    let entries = list_entries(&directory, wal_dir.is_some())?;
    let output = Output::claim(output, NewFileOption::Rescue, &database)?;
    let source = RescuedSource::Directory(Successor::of(&directory, &path, &output.path));
    let losses = rescue::directory::copy(&entries, &output.path, consent)?;
    Ok(Rescued { path: output.path.clone(), source, losses })
}

/// Returns the kind of the `file` that the user has named. A damaged database may have no magic
/// number, so every file of an unknown format counts as one.
fn kind_of_file(file: &fs::File, path: &Path) -> FileKind {
    let is_of_raft = path.extension().is_some_and(|end| end == "wal" || end == "snap");
    let has_other_format = ArchiveFormat::of(file).is_some() || file_type::of_file(path).is_some();
    if is_of_raft || has_other_format { FileKind::Other } else { FileKind::Database }
}

/// Lists the entries of the copy of `directory`, parents first. A missing directory is left out,
/// unless the user has named it with `--wal-dir`.
fn list_entries(directory: &DataDir, is_wal_named: bool) -> Result<Vec<Entry>> {
    let entry = |source: &Path, name: &str, kind| Entry {
        source: resolve::confined(source),
        name: name.into(),
        kind,
    };
    let root = directory.root();
    let mut entries = vec![entry(root, "", EntryKind::Directory)];
    for name in K3S_FILES {
        let path = root.join(name);
        let is_file = match path.metadata() {
            Ok(status) => status.is_file(),
            Err(e) => !is_missing_or_denied(&e),
        };
        if is_file {
            entries.push(entry(&path, name, EntryKind::File(FileKind::Other)));
        }
    }
    let member = if directory.member().is_dir() { directory.member() } else { root };
    entries.push(entry(member, "member", EntryKind::Directory));

    let snap = entry(&directory.snap(), "member/snap", EntryKind::Directory);
    let wal = entry(directory.wal(), "member/wal", EntryKind::Directory);
    for (part, is_required) in [(snap, false), (wal, is_wal_named)] {
        let is_missing =
            part.source.symlink_metadata().is_err_and(|e| e.kind() == io::ErrorKind::NotFound);
        if is_missing && !is_required {
            continue;
        }
        let files = list_files(&part).map_err(|e| {
            let shown = part.source.maybe_quote();
            let what = format!("{shown} cannot be listed, and there is no copy: {e}");
            Failure::new(what, for_path_error(&e))
        })?;
        entries.push(part);
        entries.extend(files);
    }
    Ok(entries)
}

/// Lists the files of `parent` by name, without the temporary ones.
fn list_files(parent: &Entry) -> io::Result<Vec<Entry>> {
    let mut files = Vec::new();
    for found in fs::read_dir(&parent.source)? {
        let path = found?.path();
        let name = parent.name.join(path.file_name().unwrap_or_default());
        // The guard must keep etcd from starting in the copy, too.
        if path.ends_with(GUARD) {
            files.push(Entry { source: path, name, kind: EntryKind::Link });
            continue;
        }
        let source = resolve::confined(&path);
        let is_temporary = path.extension().is_some_and(|end| end == "tmp");
        if is_temporary || source.metadata().is_ok_and(|status| !status.is_file()) {
            continue;
        }
        let is_database = path.ends_with("db") || path.extension().is_some_and(|end| end == "db");
        let kind = if is_database { FileKind::Database } else { FileKind::Other };
        files.push(Entry { source, name, kind: EntryKind::File(kind) });
    }
    files.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(files)
}
