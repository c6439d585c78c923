//! Checks that each path of the repository exists which the docs, scripts and comments name.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use regex::Regex;

use crate::sources;

/// The folders whose text is not the project's prose: build output, and recorded data.
const NOT_READ: [&str; 4] = [".git", "target", "tests/fuzz/corpus", "tests/fuzz/regressions"];

/// The folders of the repository with which a path can start.
const TOP_FOLDERS: [&str; 9] =
    [".ci", ".github", "benches", "docs", "examples", "release", "scripts", "src", "tests"];

/// Adds the paths below `folder`, relative to the root of the repository.
fn collect_paths(folder: &Path, found: &mut Vec<String>) {
    for entry in fs::read_dir(sources::root().join(folder)).unwrap().map(Result::unwrap) {
        let path = folder.join(entry.file_name());
        let name = path.to_str().unwrap();
        found.push(name.to_owned());
        if entry.file_type().unwrap().is_dir() && !NOT_READ.contains(&name) {
            collect_paths(&path, found);
        }
    }
}

/// Returns the part of `line` in which the file at `path` speaks of the repository.
fn prose<'a>(path: &str, line: &'a str) -> &'a str {
    let comment = |start| line.split_once(start).map_or("", |(_, comment)| comment);
    match path.rsplit_once('.').map(|(_, extension)| extension) {
        Some("rs" | "go") => comment("//"),
        Some("py") => comment("# "),
        Some("md" | "sh" | "toml" | "yml") => line,
        _ if [".ci/", "release/", "scripts/"].iter().any(|folder| path.starts_with(folder)) => line,
        _ => "",
    }
}

/// Returns the paths of the repository in `text`, without a final slash.
///
/// | named | not named |
/// | --- | --- |
/// | `scripts/test`, `commit/rescue.rs`, `main.rs` | `mnt/members`, `/usr/share/gocode/src/go.etcd.io` |
/// | `store/undo/`, a folder in a module | `etcd/member`, `tests/suite/docs/PAGE.sh`, `src/*.rs` |
fn named_paths<'a>(text: &'a str, modules: &[&str]) -> Vec<&'a str> {
    static WORD: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"(?-u)[\w./*${}<>-]+").unwrap());
    static PLACEHOLDER: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(?-u)[*${}<>]|(^|/)[A-Z]+(/|$|\.(rs|sh|txt))").unwrap());
    let words = WORD.find_iter(text).map(|word| word.as_str().trim_end_matches('.'));
    let paths = words.map(|word| word.trim_start_matches("../")).filter(|word| {
        let first = word.split_once('/').map(|(first, _)| first);
        let is_in = |folders: &[&str]| first.is_some_and(|first| folders.contains(&first));
        let is_source = word.ends_with(".rs") && !word.starts_with(['/', '.']);
        is_in(&TOP_FOLDERS) || is_source || (is_in(modules) && word.ends_with('/'))
    });
    paths
        .filter(|path| !PLACEHOLDER.is_match(path))
        .map(|path| path.trim_end_matches('/'))
        .collect()
}

/// A name can be the end of a path, as `undo/plan.rs` is of `src/store/undo/plan.rs`.
#[test]
fn each_named_path_exists() {
    let mut paths = Vec::new();
    collect_paths(Path::new(""), &mut paths);
    let mut names = BTreeSet::new();
    for path in &paths {
        names.insert(path.as_str());
        names.extend(path.match_indices('/').map(|(slash, _)| &path[slash + 1..]));
    }
    let in_src = paths.iter().filter_map(|path| path.strip_prefix("src/"));
    let modules: Vec<_> = in_src.filter(|name| !name.contains(['/', '.'])).collect();

    let mut checked = 0;
    let mut missing = Vec::new();
    for path in paths.iter().filter(|&path| path != file!()) {
        // Folders and binary files have no text.
        let text = fs::read_to_string(sources::root().join(path)).unwrap_or_default();
        for (number, line) in (1..).zip(text.lines()) {
            for named in named_paths(prose(path, line), &modules) {
                checked += 1;
                if !names.contains(named) {
                    missing.push(format!("{path}:{number}: {named}"));
                }
            }
        }
    }
    assert!(missing.is_empty(), "these paths do not exist:\n{}", missing.join("\n"));
    assert!(checked > 500, "only {checked} paths were found");
}
