//! The command line of this process, as far as messages repeat it: the paths as the user typed
//! them, the options that open the database, and the file of `--output`.
//!
//! The modules that raise a message know only resolved paths. [`Audience::path`] and
//! [`CommandLine`](super::command_line::CommandLine) look the rest up here, so that no message can
//! forget an option.

use std::borrow::Cow;
use std::cell::Cell;
use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};
use std::sync::OnceLock;

static INVOCATION: OnceLock<ProcessInvocation> = OnceLock::new();

thread_local! {
    /// The reader that this thread addresses in place of [`ProcessInvocation::reader`].
    static ADDRESSED: Cell<Option<Audience>> = const { Cell::new(None) };
}

/// The command line of this process.
#[derive(Debug)]
pub struct ProcessInvocation {
    /// The arguments, without the program's name.
    pub args: Vec<OsString>,
    /// The subcommand, such as `etcd get`; empty for a mount.
    pub subcommand: String,
    /// The options that limit the harm of a mistake.
    pub precautions: Precautions,
    /// The working directory.
    pub directory: Option<PathBuf>,
    /// The arguments that are paths.
    pub paths: Vec<PathBuf>,
    /// The databases among them.
    pub databases: Vec<NamedDatabase>,
    /// The file or directory of `--output`, which is written in place of the database.
    pub output: Option<NamedDatabase>,
    /// The absolute path of the directory to mount on, if the command is a mount and names one.
    pub mount_point: Option<PathBuf>,
    /// The command is `edit`, or a mount without `-r`.
    pub is_for_editing: bool,
    /// The reader of the messages, unless a thread [addresses](Audience::address) another.
    pub reader: Audience,
    /// Returns true if the argument parser accepts these arguments.
    pub is_valid: fn(&[OsString]) -> bool,
}

/// The options that the retry of a refused command keeps.
#[derive(Debug, Clone, Default)]
pub struct Precautions {
    /// `--dry-run`
    pub is_dry_run: bool,
    /// `--strict`
    pub is_strict: bool,
    /// The absolute path of `--backup`.
    pub backup: Option<PathBuf>,
}

/// A database as the user named it.
#[derive(Debug, Clone)]
pub struct NamedDatabase {
    /// The operand.
    pub typed: PathBuf,
    /// The operand without symbolic links.
    pub resolved: PathBuf,
    /// Other paths of the same database, such as its file if the operand is a data directory.
    pub other_paths: Vec<PathBuf>,
    /// The options that decide how the database is opened and shown.
    pub options: Vec<OpeningOption>,
}

impl NamedDatabase {
    /// Returns true if `path` names this database.
    pub fn is_at(&self, path: &Path) -> bool {
        path == self.typed || path == self.resolved || self.other_paths.iter().any(|p| p == path)
    }
}

/// An option as it was given.
#[derive(Debug, Clone)]
pub struct OpeningOption {
    /// The flag, with its dashes.
    pub flag: &'static str,
    /// The value, if the flag takes one.
    pub value: Option<Word>,
}

/// An argument of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Word {
    /// An argument that is printed as it is, in quotes if a shell needs them.
    Text(OsString),
    /// A path in the file system, which is printed as the user typed it.
    Path(PathBuf),
    /// A word such as `OUT`, which the user replaces.
    Placeholder(&'static str),
}

/// The reader of the messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// The user who typed the command, in the same working directory.
    Here,
    /// A program, a log, or the client of a mount: paths are absolute.
    Elsewhere,
}

/// Records the command line. Only the first call has an effect.
pub fn record(invocation: ProcessInvocation) {
    let _ = INVOCATION.set(invocation);
}

/// Returns the recorded command line; `None` if boltfs is used as a library.
pub fn current() -> Option<&'static ProcessInvocation> {
    INVOCATION.get()
}

/// Returns the reader for whom this thread formats paths.
pub fn reader() -> Audience {
    ADDRESSED.get().or(current().map(|typed| typed.reader)).unwrap_or(Audience::Here)
}

/// The guard of [`Audience::address`]. It holds the reader to return to.
#[derive(Debug)]
#[must_use]
pub struct Addressed(Option<Audience>);

impl Drop for Addressed {
    fn drop(&mut self) {
        ADDRESSED.set(self.0);
    }
}

impl Audience {
    /// Makes this thread format paths for this reader, until the guard is dropped. Only a mount has
    /// both kinds of reader: the user who started it, and its clients.
    pub fn address(self) -> Addressed {
        Addressed(ADDRESSED.replace(Some(self)))
    }

    /// Returns `path` as the user typed it, or would type it, if that form is valid for this reader.
    pub fn path(self, path: &Path) -> Cow<'_, Path> {
        let typed = current().filter(|_| self == Audience::Here).and_then(|it| it.typed(path));
        typed.map_or(Cow::Borrowed(path), Cow::Owned)
    }
}

impl ProcessInvocation {
    /// Returns the database of the command line that is at `path`.
    pub fn database_at(&self, path: &Path) -> Option<&NamedDatabase> {
        self.databases.iter().find(|database| database.is_at(path))
    }

    /// Rewrites `path` from the longest prefix that the user has typed. Never touches the file
    /// system: a mount daemon could wait for itself.
    fn typed(&self, path: &Path) -> Option<PathBuf> {
        let databases = self.databases.iter().map(|db| (db.resolved.clone(), db.typed.as_path()));
        let ancestors = self.paths.iter().flat_map(|typed| typed.ancestors());
        // Of `.` and the empty path, which are the same prefix, the user has typed the first.
        let ancestors = ancestors.collect::<Vec<_>>().into_iter().rev();
        let ancestors = ancestors.filter_map(|typed| Some((self.absolute(typed)?, typed)));
        let (prefix, typed) = ancestors
            .chain(databases)
            .filter(|(prefix, _)| path.starts_with(prefix))
            .max_by_key(|(prefix, _)| prefix.components().count())?;
        let rest = path.strip_prefix(prefix).ok()?;
        let typed = if rest.as_os_str().is_empty() { typed.to_owned() } else { typed.join(rest) };
        let is_usable = typed.as_os_str().as_encoded_bytes().first().is_some_and(|&b| b != b'-');
        is_usable.then_some(typed)
    }

    /// Returns the absolute form of `typed`; `None` if only the file system could tell.
    pub fn absolute(&self, typed: &Path) -> Option<PathBuf> {
        let mut path = if typed.is_absolute() { PathBuf::new() } else { self.directory.clone()? };
        let mut may_be_link = false;
        for component in typed.components() {
            match component {
                Component::CurDir => {}
                Component::ParentDir if may_be_link => return None,
                // The working directory has no symbolic links.
                Component::ParentDir => drop(path.pop()),
                _ => {
                    may_be_link = true;
                    path.push(component);
                }
            }
        }
        Some(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns `path` as it is shown after the user has typed `typed` in /home/me.
    fn shown(typed: &str, resolved: &str, path: &str) -> String {
        let invocation = ProcessInvocation {
            args: Vec::new(),
            subcommand: String::new(),
            precautions: Precautions::default(),
            directory: Some("/home/me".into()),
            paths: vec![typed.into()],
            databases: vec![NamedDatabase {
                typed: typed.into(),
                resolved: resolved.into(),
                other_paths: Vec::new(),
                options: Vec::new(),
            }],
            output: None,
            mount_point: None,
            is_for_editing: false,
            reader: Audience::Here,
            is_valid: |_| true,
        };
        invocation.typed(Path::new(path)).map_or(path.to_owned(), |p| p.display().to_string())
    }

    #[test]
    fn paths_follow_the_operand() {
        for (typed, resolved, path, expected) in [
            ("db", "/home/me/db", "/home/me/db", "db"),
            ("./db", "/home/me/db", "/home/me/db.boltfs-journal", "./db.boltfs-journal"),
            ("../x/db", "/home/x/db", "/home/x/db.old", "../x/db.old"),
            ("dir/", "/home/me/dir", "/home/me/dir/member/wal", "dir/member/wal"),
            (".", "/home/me", "/home/me/member", "./member"),
            ("link", "/data/db", "/data/db", "link"),
            ("/home/me/db", "/home/me/db", "/home/me/db.old", "/home/me/db.old"),
        ] {
            assert_eq!(shown(typed, resolved, path), expected);
        }
    }

    #[test]
    fn a_reader_is_addressed_by_one_thread_for_one_scope() {
        let clients = Audience::Elsewhere.address();
        assert_eq!(reader(), Audience::Elsewhere);
        assert_eq!(std::thread::spawn(reader).join().unwrap(), Audience::Here);
        drop(clients);
        assert_eq!(reader(), Audience::Here);
    }

    #[test]
    fn other_paths_stay() {
        for (typed, resolved, path) in [
            ("link", "/data/db", "/data/db.boltfs-journal"),
            ("db", "/home/me/db", "/home/me"),
            ("db", "/home/me/db", "/home/me/-x"),
            ("db", "/home/me/db", "/home/meow/db"),
            ("db", "/home/me/db", "relative"),
        ] {
            assert_eq!(shown(typed, resolved, path), path);
        }
    }
}
