//! Reads the files of the repository.

use std::fs;
use std::path::{Path, PathBuf};

/// A text file of the repository.
pub struct File {
    /// The path, relative to the root of the repository.
    pub path: PathBuf,
    pub text: String,
}

/// Returns the root of the repository.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the files with `extension` below `directories`. Panics if a directory has none.
pub fn files(directories: &[&str], extension: &str) -> Vec<File> {
    let mut found = Vec::new();
    for directory in directories {
        let before = found.len();
        collect_files(&root().join(directory), extension, &mut found);
        assert!(found.len() > before, "{directory} has no {extension} files");
    }
    found.sort_by(|a, b| a.path.cmp(&b.path));
    found
}

fn collect_files(directory: &Path, extension: &str, found: &mut Vec<File>) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() && !path.ends_with("target") {
            collect_files(&path, extension, found);
        } else if path.extension().is_some_and(|actual| actual == extension) {
            found.push(File {
                text: fs::read_to_string(&path).unwrap(),
                path: path.strip_prefix(root()).unwrap().to_owned(),
            });
        }
    }
}
