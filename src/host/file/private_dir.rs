//! Private temporary directories.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use super::resolve;

/// Creates a directory with mode 0700 in `parent`, and returns its absolute path. The name is
/// `prefix` and six random characters.
///
/// The caller removes the directory. A [`tempfile::TempDir`] would delete recursively, also after
/// a panic: the keys below a mount point, or edits that are not committed.
pub fn create(parent: &Path, prefix: &str) -> io::Result<PathBuf> {
    // An empty TMPDIR means the working directory.
    let parent = resolve::absolute(&parent.join("."))?;
    // `tempdir_in` would add the random name to the text of an error.
    let directory = tempfile::Builder::new()
        .prefix(prefix)
        .disable_cleanup(true)
        .make_in(parent, |path| DirBuilder::new().mode(0o700).create(path))?;
    Ok(directory.path().to_owned())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn each_directory_is_new_and_private_and_stays() {
        let parent = tempfile::tempdir().unwrap();
        let [first, second] = [(); 2].map(|()| create(parent.path(), "boltfs-").unwrap());
        assert_ne!(first, second);
        assert!(
            first.to_str().unwrap().starts_with(parent.path().join("boltfs-").to_str().unwrap())
        );
        assert_eq!(first.metadata().unwrap().mode() & 0o777, 0o700);
        let error = create(&parent.path().join("missing"), "boltfs-").unwrap_err();
        assert_eq!(error.raw_os_error(), Some(libc::ENOENT));
    }
}
