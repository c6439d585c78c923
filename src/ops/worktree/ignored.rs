//! What other programs keep in an exported directory, and no database is to have.

use std::fs;
use std::path::Path;

/// Directories where programs keep the versions of the one around them: people see there what they
/// have edited. Each with a name that is always in it.
const VERSIONS: [(&str, &str); 5] = [
    (".git", "HEAD"),
    (".hg", "requires"),
    (".jj", "repo"),
    (".svn", "wc.db"),
    (".bzr", "branch-format"),
];

/// Files that are known to lie beside the buckets, where no key can be.
const FILES: [&str; 11] = [
    // That of a worktree.
    ".git",
    ".gitignore",
    ".gitattributes",
    ".gitmodules",
    ".gitkeep",
    ".mailmap",
    ".hgignore",
    ".hgtags",
    ".bzrignore",
    ".DS_Store",
    "Thumbs.db",
];

/// Whether the directory with this `name` in `directory` holds versions.
pub fn is_versions(directory: &Path, name: &[u8]) -> bool {
    let kind = VERSIONS.iter().find(|(kind, _)| kind.as_bytes() == name);
    kind.is_some_and(|(kind, inside)| {
        let inside = directory.join(kind).join(inside);
        inside.symlink_metadata().is_ok()
    })
}

/// Whether a file beside the buckets is known to be no key.
pub fn is_known(name: &[u8]) -> bool {
    FILES.iter().any(|known| known.as_bytes() == name)
}

/// Whether a file beside the buckets is left out. One that is not hidden may be meant as a key.
pub fn is_left_out(name: &[u8]) -> bool {
    name.starts_with(b".") || is_known(name)
}

/// Whether files were left out of `directory` that are not known.
pub fn has_unknown(directory: &Path) -> bool {
    let found = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut files = found.filter(|found| found.file_type().is_ok_and(|kind| kind.is_file()));
    files.any(|file| !is_known(file.file_name().as_encoded_bytes()))
}
