//! Corrupted databases in a real mount. Readable content is served, the rest gives EIO and is
//! reported once, and edits next to the corruption lose nothing.

mod all_commands;
mod edits;
mod failing_disk;
mod free_pages;
mod messages;
mod misplaced_key;
mod page_count;
pub mod read_errors;
// Quick tier: needs bbolt, fuse.
mod truncated_file;
mod whole_check;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use rustix::io::Errno;

use crate::common::case::Case;
use crate::common::process::{WAIT_LIMIT, wait_until};
use crate::common::{Node, Tree};

/// Mounts `db` on `mnt` with a foreground daemon, whose standard error goes to the file `stderr`.
#[track_caller]
pub fn mount(case: &Case, options: &str) {
    case.sh_ok(&format!("boltfs -f {options} db mnt > /dev/null 2> stderr &"));
    case.await_mounted();
    // The mount appears shortly before the daemon answers commands.
    wait_until("the daemon answers", WAIT_LIMIT, || case.boltfs(&["status", "mnt"]).is_success());
}

/// Returns what the daemon has written to standard error so far.
#[track_caller]
pub fn daemon_stderr(case: &Case) -> String {
    fs::read_to_string(case.join("stderr")).unwrap()
}

/// Reads all files below `directory`. Returns their content by path, and the number of errors, each
/// of which must be EIO.
pub fn read_files(directory: &Path) -> (BTreeMap<String, Vec<u8>>, usize) {
    let mut files = BTreeMap::new();
    let mut errors = 0;
    let mut count_error = |e: &std::io::Error, path: &Path| {
        assert_eq!(Errno::from_io_error(e), Some(Errno::IO), "{}: {e}", path.display());
        errors += 1;
    };
    let mut directories = vec![directory.to_path_buf()];
    while let Some(current) = directories.pop() {
        let entries = match fs::read_dir(&current) {
            Ok(entries) => entries,
            Err(e) => {
                count_error(&e, &current);
                continue;
            }
        };
        for entry in entries {
            let path = match entry {
                Ok(entry) => entry.path(),
                Err(e) => {
                    count_error(&e, &current);
                    continue;
                }
            };
            if path.is_dir() {
                directories.push(path);
                continue;
            }
            match fs::read(&path) {
                Ok(bytes) => {
                    let name = path.strip_prefix(directory).unwrap().to_str().unwrap();
                    files.insert(name.to_owned(), bytes);
                }
                Err(e) => count_error(&e, &path),
            }
        }
    }
    (files, errors)
}

/// Returns all values of `tree` by path. The keys must be valid file names.
pub fn values_by_path(tree: &Tree) -> BTreeMap<String, Vec<u8>> {
    let mut all = BTreeMap::new();
    for (key, node) in &tree.nodes {
        let key = String::from_utf8(key.clone()).expect("keys are UTF-8");
        match node {
            Node::Value(value) => {
                all.insert(key, value.clone());
            }
            Node::Bucket(bucket) => {
                let below = values_by_path(bucket).into_iter();
                all.extend(below.map(|(path, value)| (format!("{key}/{path}"), value)));
            }
        }
    }
    all
}
