//! Pages whose element count is too low. The hidden elements still exist, so a listing must report
//! an error and a commit must not overwrite them.

use std::collections::BTreeSet;
use std::fs;

use boltfs::bolt::check::{Kind, Severity};
use boltfs::bolt::{CommitOptions, Snapshot};
use boltfs::fs::vfs::Error;

use crate::common::case::{Case, assert_failed};
use crate::common::commits::findings;
use crate::common::fs::options;
use crate::common::{Fixture, Fs};
use crate::corruption::{daemon_stderr, mount};

const PAGE_SIZE: usize = 1024;
/// The second leaf of bucket `bad`, with its 11 keys from key-010 on.
const LEAF: usize = 6;
const KEYS: std::ops::Range<usize> = 10..21;
/// The offset of the 16-bit element count in a page header.
const COUNT_OFFSET: usize = 10;
/// The length of the bucket header, which precedes an inline page.
const BUCKET_HEADER: usize = 16;

fn fixture() -> Vec<u8> {
    let (_directory, file) = Fixture::named("leaf-count-0.db").copy();
    fs::read(file).unwrap()
}

/// Sets the element count of the page at the offset `start`, and returns the old count.
fn set_count(bytes: &mut [u8], start: usize, count: u16) -> u16 {
    let at = &mut bytes[start + COUNT_OFFSET..][..2];
    let before = u16::from_le_bytes(at.try_into().unwrap());
    at.copy_from_slice(&count.to_le_bytes());
    before
}

/// Returns the fixture with its original count.
fn sound_fixture() -> Vec<u8> {
    let mut bytes = fixture();
    assert_eq!(set_count(&mut bytes, LEAF * PAGE_SIZE, 11), 0);
    let (report, texts) = findings(Fs::over(bytes.clone(), options()).vfs.snapshot());
    assert!(report.is_sound(), "{texts:?}");
    bytes
}

/// Returns the offsets of the branch page of `bad`, and of the inline page of `bad/tiny`.
fn branch_and_inline_offsets(snapshot: &Snapshot) -> (usize, usize) {
    let bucket = |of: boltfs::bolt::Bucket<'_>, key: &[u8]| {
        snapshot.bucket_ref(&of.get(key).unwrap().unwrap()).unwrap()
    };
    let bad = bucket(snapshot.root(), b"bad");
    let tiny = bucket(snapshot.bucket(bad), b"tiny");
    assert!(tiny.is_inline());
    (bad.root as usize * PAGE_SIZE, tiny.value_offset as usize + BUCKET_HEADER)
}

#[test]
fn a_page_that_hides_all_its_keys_is_kept() {
    let case = Case::with(|db| fs::write(db, fixture()).unwrap());
    let lost = fixture()[LEAF * PAGE_SIZE..][..PAGE_SIZE].to_vec();
    let words = "bucket bad: page 6 says it is empty but holds data";
    let keys = "; the keys from \"key-010\" to before \"key-021\" of this bucket cannot be read";
    let check = case.boltfs(&["check", "db"]);
    assert_eq!(check.code(), Some(1), "{check}");
    assert!(check.text().contains(&format!("\nerror: {words}{keys}\n")), "{check}");
    assert!(!check.text().contains("all content"), "{check}");
    mount(&case, "");
    assert!(daemon_stderr(&case).contains(&format!("\n  {words}")), "{}", daemon_stderr(&case));
    let status = case.boltfs(&["status", "mnt"]).expect_success().text();
    assert!(status.contains(&format!("\n  damage: {words}")), "{status}");
    assert_failed(&case.sh("ls mnt/bad > listed"), 2, "Input/output error");
    let listed = fs::read_to_string(case.join("listed")).unwrap();
    assert!(listed.contains("key-009\nkey-021\n"), "{listed}");
    for line in ["cat mnt/bad/key-012", "echo x > mnt/bad/key-015", "mkdir mnt/bad/key-0155"] {
        assert_failed(&case.sh(line), 1, "Input/output error");
    }
    // No commit overwrites the page, in this mount or in a later one.
    for n in 0..3 {
        case.sh_ok(&format!(
            "boltfs status mnt > /dev/null || boltfs db mnt
             echo {n} > mnt/good/new
             echo {n} > mnt/bad/key-009
             echo commit > mnt/.boltfs/control
             echo {n} > mnt/good/other
             boltfs umount mnt"
        ));
        case.await_end();
        let now = fs::read(case.db()).unwrap();
        assert!(now[LEAF * PAGE_SIZE..][..PAGE_SIZE] == lost[..], "{n}");
    }
    // The bucket can be removed like any other corrupted one.
    assert_failed(&case.sh("boltfs db mnt; rm -r mnt/bad"), 1, "Input/output error");
    case.sh_ok(
        "rmdir mnt/bad
         boltfs umount mnt
         not sh -c 'boltfs check db | grep -q ^error'",
    );
}

#[test]
fn a_page_that_hides_some_of_its_keys_is_kept() {
    let sound = sound_fixture();
    let sound_fs = Fs::over(sound.clone(), options());
    let (branch, inline) = branch_and_inline_offsets(sound_fs.vfs.snapshot());
    for case in hiding_counts(&sound, &sound_fs, branch, inline) {
        let start = case.start;
        let count = case.count;
        let name = format!("count {count} of the page at {start}");
        let mut bytes = sound.clone();
        assert!(usize::from(set_count(&mut bytes, start, count as u16)) > count);
        let page = start / PAGE_SIZE * PAGE_SIZE;
        let page = page..page + PAGE_SIZE;
        let kept = bytes[page.clone()].to_vec();
        let mut fs = Fs::over(bytes, options());
        let (report, texts) = findings(fs.vfs.snapshot());
        let errors: Vec<_> =
            report.findings.iter().filter(|found| found.severity() == Severity::Error).collect();
        assert_eq!(errors.len(), 1, "{name}: {texts:?}");
        assert_eq!(errors[0].kind, Kind::Unreadable, "{name}: {texts:?}");
        assert!(report.free.is_none(), "{name}");

        assert_page_gives_errors(&fs, &sound_fs, &case, &name);
        let (bucket, _) = case.hidden.rsplit_once('/').unwrap();
        // Edits elsewhere are committed with or without a check, and the page is kept.
        for proven in [true, false] {
            for n in 0..2 {
                fs.save("/good/g-001", format!("{proven} {n}")).unwrap();
                if bucket == "/bad" && start != branch {
                    fs.save("/bad/key-059", format!("{proven} {n}")).unwrap();
                    fs.save("/bad/key-000", format!("{proven} {n}")).unwrap();
                }
                let done = if proven {
                    fs.try_commit()
                } else {
                    fs.try_commit_with(&CommitOptions::default())
                };
                done.unwrap_or_else(|e| panic!("{name}: {e}"));
                let after = fs.disk.bytes();
                assert!(after[page.clone()] == kept[..], "{name}: overwritten");
                fs = Fs::over(after, options());
                let (_, texts) = findings(fs.vfs.snapshot());
                let is_reported = texts.iter().any(|text| text.starts_with("Unreadable "));
                assert!(is_reported, "{name}: {texts:?}");
            }
        }
        assert_kept_in_a_move(&mut fs, start, &sound, &sound_fs, &name);
    }
}

/// Asserts that visible keys can be read, and that hidden keys and all edits of the page fail.
fn assert_page_gives_errors(fs: &Fs, sound_fs: &Fs, case: &HidingCount, name: &str) {
    let (bucket, key) = case.hidden.rsplit_once('/').unwrap();
    let (names, end) = fs.list(fs.at(bucket).unwrap(), 3);
    assert!(end.is_err(), "{name}");
    assert!(!names.contains(&key.as_bytes().to_vec()), "{name}");
    let assert_damaged = |done: Result<_, Error>| match done {
        Err(Error::Damaged(_)) => {}
        Err(e) => panic!("{name}: {e}"),
        Ok(()) => panic!("{name}: not refused"),
    };
    assert_damaged(fs.at(&case.hidden).map(drop));
    assert_damaged(fs.save(&case.hidden, "new").map(drop));
    if let Some(visible) = &case.visible {
        let expected = sound_fs.read(visible).unwrap();
        assert_eq!(fs.read(visible).unwrap(), expected, "{name}");
        assert_damaged(fs.save(visible, "new").map(drop));
        assert_damaged(fs.rm(visible));
    }
}

/// An element count that is too low for its page.
struct HidingCount {
    /// The offset of the page.
    start: usize,
    count: usize,
    /// The path of a key on the page that is still visible.
    visible: Option<String>,
    /// The path of a key that the count hides.
    hidden: String,
}

fn hiding_counts(sound: &[u8], sound_fs: &Fs, branch: usize, inline: usize) -> Vec<HidingCount> {
    let leaf_key = |index: usize| format!("/bad/key-{:03}", KEYS.start + index);
    let mut cases = Vec::new();
    for count in 0..11_usize {
        let visible = count.checked_sub(1).map(leaf_key);
        cases.push(HidingCount {
            start: LEAF * PAGE_SIZE,
            count,
            visible,
            hidden: leaf_key(count),
        });
    }
    let children = usize::from(sound[branch + COUNT_OFFSET]);
    assert!(children > 3);
    for count in 1..children {
        cases.push(HidingCount {
            start: branch,
            count,
            visible: None,
            hidden: "/bad/key-059".to_owned(),
        });
    }
    let in_tiny = sound_fs.ls("/bad/tiny");
    for (count, hidden) in in_tiny.iter().enumerate() {
        let path_in_tiny = |name: &String| format!("/bad/tiny/{name}");
        let visible = count.checked_sub(1).map(|last| path_in_tiny(&in_tiny[last]));
        cases.push(HidingCount { start: inline, count, visible, hidden: path_in_tiny(hidden) });
    }
    assert!(!in_tiny.is_empty());
    cases
}

/// Asserts that a rename of the bucket keeps the hidden elements.
fn assert_kept_in_a_move(fs: &mut Fs, start: usize, sound: &[u8], sound_fs: &Fs, name: &str) {
    fs.mv("/bad", "/moved").unwrap();
    fs.try_commit().unwrap_or_else(|e| panic!("{name}: {e}"));
    let mut after = fs.disk.bytes();
    let is_inline = !start.is_multiple_of(PAGE_SIZE);
    if !is_inline {
        set_count(
            &mut after,
            start,
            u16::from_le_bytes(sound[start + COUNT_OFFSET..][..2].try_into().unwrap()),
        );
        let restored = Fs::over(after, options());
        let now: BTreeSet<String> = restored.ls("/moved").into_iter().collect();
        let all: BTreeSet<String> = sound_fs.ls("/bad").into_iter().collect();
        assert_eq!(now, all, "{name}");
    }
}
