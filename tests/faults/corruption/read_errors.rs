//! A disk that gives EIO: the advice of the commands, the rescue copy, and its marks.

mod advice;
pub mod all_commands;
mod data_directory;
mod marks;
mod rescue_copy;
mod salvage_from;

use std::fs;
use std::ops::Range;
use std::os::unix::fs::symlink;

use super::failing_disk::FailingDisk;
use crate::common::case::Case;
use crate::common::fs::{bucket, tree, value};
use crate::common::process::Output;
use crate::common::{Options, Oracle};

const PAGE: usize = 4096;

/// The start of a mark.
const MARK: &[u8] = b"boltfs: unread ";

/// The words before the command that makes a rescue copy.
const RESCUE_HINT: &str = "go on with the copy";

/// Returns the page at `offset` as the format describes its mark.
fn mark(offset: usize, len: usize) -> Vec<u8> {
    format!("boltfs: unread {offset:016x}\n").bytes().cycle().take(len).collect()
}

fn find(bytes: &[u8], part: &[u8]) -> Option<usize> {
    memchr::memmem::find(bytes, part)
}

/// Returns one sector at `offset`.
fn sector(offset: usize) -> Range<u64> {
    offset as u64..offset as u64 + 512
}

/// Mounts a failing disk with a copy of the files `names` of `case`. The link `disk` leads to it.
fn attach(case: &Case, names: &str) -> FailingDisk {
    let disk = FailingDisk::with(|content| {
        case.sh_ok(&format!("cp -a {names} '{}'", content.display()));
    });
    let _ = fs::remove_file(case.join("disk"));
    symlink(disk.root(), case.join("disk")).unwrap();
    disk
}

/// Returns a case whose bucket `files` has a large value between two small ones, and the offset of a
/// page in the middle of that value.
fn case_with_photo() -> (Case, usize) {
    let photo = [b"START", &[1; 10 * PAGE][..]].concat();
    let files = bucket([("a", value("first")), ("photo", value(photo)), ("z", value("last"))]);
    let content = tree([("files", files), ("users", bucket([("bob", value("1"))]))]);
    let case = Case::with(|db| Oracle::shared().create(db, &content, Options::default()).unwrap());
    let start = find(&fs::read(case.db()).unwrap(), b"START").unwrap();
    (case, (start / PAGE + 4) * PAGE)
}

/// Returns all that a command has printed.
fn said(output: &Output) -> String {
    output.text() + &output.stderr
}

/// Asserts that `output` names the unreadable `file`, and ends with the advice to make a rescue copy.
/// Returns that command.
#[track_caller]
fn rescue_advice(output: &Output, file: &str) -> String {
    let said = said(output);
    assert!(said.contains(&format!("{file} (input/output error)")), "{output}");
    let last_hint = said.lines().last().and_then(|line| line.split_once(RESCUE_HINT));
    let command = last_hint.unwrap_or_else(|| panic!("{output}")).1.trim_start_matches(": ");
    assert!(command.starts_with("boltfs snapshot ") && command.contains(" --rescue"), "{output}");
    command.to_owned()
}
