//! The kinds of paths that a user can give in place of a database.

use std::path::PathBuf;

/// The meaning of a path that the user has given.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PathKind {
    /// An application's data directory, which may have lost some of its files.
    DataDir,
    /// A directory with data directories directly in it, such as Debian's `/var/lib/etcd`. Holds
    /// their paths, in order.
    Parent(Vec<PathBuf>),
    /// A path that the user may not examine, or a data directory that is closed to the user.
    Denied,
    /// Any other directory.
    Directory,
    /// A file, or a path that does not exist.
    NoDirectory,
}
