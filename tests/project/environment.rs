//! Checks that no test starts a process in the environment of whoever runs the tests.

use std::path::Path;

use crate::sources;

#[test]
fn one_function_starts_every_child_process() {
    let mut files = sources::files(&["tests"], "rs");
    files.retain(|file| file.text.contains("Command::new(") && file.path != Path::new(file!()));
    let paths: Vec<_> = files.iter().map(|file| &file.path).collect();
    assert_eq!(paths, [Path::new("tests/common/environment.rs")], "use new_command");
}
