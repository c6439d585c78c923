//! Files of version control systems and file managers, which `boltfs apply` ignores.

use std::fs;
use std::path::Path;

/// Directories of version control systems, each with an entry that it always contains. Users create
/// them to track their edits.
const VCS_DIRS: [(&str, &str); 5] = [
    (".git", "HEAD"),
    (".hg", "requires"),
    (".jj", "repo"),
    (".svn", "wc.db"),
    (".bzr", "branch-format"),
];

/// Well-known files at the top level, which cannot hold keys.
const FILES: [&str; 11] = [
    // A file in a git worktree.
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

/// Returns true if `name` in `directory` belongs to a version control system.
pub fn is_vcs_dir(directory: &Path, name: &[u8]) -> bool {
    let vcs = VCS_DIRS.iter().find(|(dir, _)| dir.as_bytes() == name);
    vcs.is_some_and(|(dir, marker)| {
        let marker_path = directory.join(dir).join(marker);
        marker_path.symlink_metadata().is_ok()
    })
}

/// Returns true for a well-known top-level file, which is ignored without a note.
pub fn is_known(name: &[u8]) -> bool {
    FILES.iter().any(|known| known.as_bytes() == name)
}

/// Returns true if a top-level file is hidden or well-known. Any other file may be meant as a key,
/// and is not ignored.
pub fn is_ignored(name: &[u8]) -> bool {
    name.starts_with(b".") || is_known(name)
}

/// Returns true if the top level of `directory` has files that are not well-known.
pub fn has_unknown_files(directory: &Path) -> bool {
    let Ok(entries) = fs::read_dir(directory) else {
        return false;
    };
    entries
        .flatten()
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()))
        .any(|file| !is_known(file.file_name().as_encoded_bytes()))
}
