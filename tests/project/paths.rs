//! Checks that paths are resolved in one place.

use std::path::Path;

use crate::sources;

/// `realpath(3)` turns a path into a container into the host's path of the same name.
#[test]
fn one_file_resolves_paths() {
    let resolvers = ["canonicalize", "path::absolute", "env::current_dir"];
    let mut files = sources::files(&["src"], "rs");
    files.retain(|file| resolvers.iter().any(|name| file.text.contains(name)));
    let paths: Vec<_> = files.iter().map(|file| &file.path).collect();
    assert_eq!(paths, [Path::new("src/host/file/resolve.rs")], "use host::file::resolve");
}
