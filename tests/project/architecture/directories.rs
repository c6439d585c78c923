//! ARCHITECTURE.md has a row for each directory below a top-level module.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use regex::Regex;

use super::{LAYERS, source_dir};
use crate::sources::root;

/// Returns the directory and the text of each row.
fn rows() -> Vec<(PathBuf, String)> {
    let page = fs::read_to_string(root().join("ARCHITECTURE.md")).unwrap();
    let row = Regex::new(r"(?m)^\| `([a-z0-9_]+/[a-z0-9_]+)/` \|(.*)$").unwrap();
    row.captures_iter(&page).map(|row| (source_dir().join(&row[1]), row[2].to_owned())).collect()
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path())
}

#[test]
fn each_directory_has_a_row() {
    let has_code = |directory: &PathBuf| {
        directory.is_dir() && entries(directory).any(|it| it.file_stem() != Some("tests".as_ref()))
    };
    let below_modules = LAYERS.iter().flat_map(|module| entries(&source_dir().join(module)));
    let directories: BTreeSet<PathBuf> = below_modules.filter(has_code).collect();
    let listed: BTreeSet<PathBuf> = rows().into_iter().map(|(directory, _)| directory).collect();
    let wrong: Vec<_> = directories.symmetric_difference(&listed).collect();
    assert!(wrong.is_empty(), "add or remove the rows in ARCHITECTURE.md for {wrong:?}");
}

#[test]
fn the_files_of_each_row_exist() {
    let file_name = Regex::new(r"`([a-z0-9_/]+\.rs)`").unwrap();
    let mut named = Vec::new();
    for (directory, text) in rows() {
        named.extend(file_name.captures_iter(&text).map(|name| directory.join(&name[1])));
    }
    assert!(!named.is_empty());
    named.retain(|file| !file.exists());
    assert!(named.is_empty(), "ARCHITECTURE.md names missing files: {named:?}");
}
