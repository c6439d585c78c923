//! Findings about the file as a whole: the other meta page, truncation, and trailing bytes.

use boltfs::bolt::check as bolt_check;
use boltfs::bolt::check::{Finding, Kind, OtherState, Report, Severity, other_meta};

use super::{PAGE_SIZE, assert_has, assert_only, check, check_bytes, items, sample};
use crate::bolt::check::fields::Field;
use crate::bolt::check::{findings_text, open};
use crate::common::build::{Build, paged, plain};

#[test]
fn an_invalid_other_meta_page() {
    let mut s = sample();
    s.build.list(&[]);
    // A wrong checksum.
    let mut file = s.build.file();
    file[PAGE_SIZE + 16 + 50] ^= 1;
    let report = check_bytes(file.clone());
    assert_only(&report, Kind::Meta, &[], 1);
    // A wrong page ID in the header.
    let mut file = s.build.file();
    file[PAGE_SIZE] = 9;
    assert_only(&check_bytes(file), Kind::Meta, &[], 1);
    // A valid checksum, but an impossible root page.
    let mut second = s.build.meta(1);
    second.root = 99;
    let report = check_bytes(s.build.file_with(s.build.meta(2), second));
    assert_only(&report, Kind::Meta, &[], 1);
    second.root = s.root;
    second.flags = 4;
    let report = check_bytes(s.build.file_with(s.build.meta(2), second));
    assert!(report.is_sound());
    assert_eq!(report.worst(), Some(Severity::Note));
}

#[test]
fn the_other_state_is_walked_when_this_one_is_damaged() {
    let mut s = sample();
    let old = s.build.meta(7);
    let low = s.build.leaf(&items("acbde"));
    let branch = s.build.branch(&[(b"a", low), (b"f", s.high)]);
    s.build.root = s.build.leaf(&[paged(b"b", branch)]);
    let report = check_bytes(s.build.file_with(s.build.meta(8), old));
    assert_has(&report, Kind::KeyOrder, &["b"], low);
    let other = report.other.expect("the other meta was looked at");
    assert!(other.is_sound(), "{other:?}");
    assert_eq!(other.slot, 1);
    assert!(matches!(other.state, OtherState::Walked { txid: 7, errors: 0, warnings: 0 }));

    Field::PAGE_ID.set(&mut s.build, s.high, 77);
    let snapshot = open(s.build.file_with(s.build.meta(8), old)).unwrap();
    let other = other_meta(&snapshot, &mut |_| {});
    assert!(matches!(other.state, OtherState::Walked { errors: 1, .. }), "{other:?}");
    let mut file = s.build.file_with(s.build.meta(8), old);
    file[PAGE_SIZE + 16] = 0;
    let other = other_meta(&open(file).unwrap(), &mut |_| {});
    assert!(matches!(other.state, OtherState::Invalid(_)), "{other:?}");
}

#[test]
fn a_truncated_file() {
    let s = sample();
    let mut file = s.build.file();
    let sample_len = file.len();
    file.truncate(s.high as usize * PAGE_SIZE + 100);
    let report = check_bytes(file);
    assert!(report.findings.iter().any(|f| f.kind == Kind::Truncated));
    assert_has(&report, Kind::Unreadable, &[], s.root);
    assert!(report.free.is_none());
    // Only an unused page is missing.
    let mut s = sample();
    s.build.empty();
    let mut file = s.build.file();
    file.truncate(sample_len);
    let report = check_bytes(file);
    assert!(report.findings.iter().any(|f| f.kind == Kind::Truncated));
    assert_eq!(report.findings.count(Severity::Error), 1);
    // A high-water mark far beyond the end of the file must not allocate memory.
    s.build.hwm = Some(1 << 40);
    s.build.list(&[(1 << 40) - 1, 12345678]);
    let report = check_bytes(s.build.file());
    assert!(report.findings.iter().any(|f| f.kind == Kind::Truncated));
    assert_eq!(report.counts.keys, 10);
}

#[test]
fn bytes_after_the_high_water_mark() {
    let mut s = sample();
    s.build.list(&[]);
    let file = s.build.file();
    let check_with_tail = |tail: &[u8]| check_bytes([&file[..], tail].concat());
    let report = check_with_tail(&[0; 5000]);
    assert!(report.findings.is_empty(), "{}", findings_text(&report));
    let report = check_with_tail(b"interrupted");
    assert_eq!(report.worst(), Some(Severity::Note));

    // The caller's `trailing` callback can identify the bytes.
    let snapshot = open([&file[..], b"known"].concat()).unwrap();
    let options = bolt_check::Options {
        trailing: Some(|_| Some((Kind::SnapshotHash, "ends in a word".to_owned()))),
        ..bolt_check::Options::default()
    };
    let report = bolt_check::check(&snapshot, options, &mut |_| ());
    assert_eq!(report.worst(), Some(Severity::Warning));
    assert!(findings_text(&report).contains("warning: file: ends in a word"));
}

#[test]
fn control_characters_in_names_are_escaped() {
    let name = b"\x1b[2J\n/..";
    let mut build = Build::new(PAGE_SIZE);
    let leaf = build.leaf(&[plain(b"\x1b]0;x\x07", b""), plain(b"\x1b", b"")]);
    build.root = build.leaf(&[paged(name, leaf)]);
    let report = check(&build);
    assert_has_path(&report, &[name]);
    let text = findings_text(&report);
    let is_harmless = |c: char| c == '\n' || !c.is_control();
    assert!(text.chars().all(is_harmless), "{text:?}");
}

fn assert_has_path(report: &Report, path: &[&[u8]]) {
    let has_path = |f: &Finding| f.path().iter().map(Vec::as_slice).eq(path.iter().copied());
    assert!(report.findings.iter().any(has_path), "{}", findings_text(report));
}
