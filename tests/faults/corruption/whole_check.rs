//! Damage that only a check of the whole file finds, because the last transaction does not reach it.
//! A commit of one key must notice it, also in a file so large that a shorter check would pay.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;

use boltfs::bolt::page::u64_at;
use memchr::memmem;

use crate::common::case::Case;
use crate::common::{Bulk, Edit, Options, Oracle};

const PAGE: usize = 4096;
const DATA: &str = "bucket-000000";
/// An inline bucket, so that its edits free no page of an earlier state but the root.
const OTHER: &str = "small";

/// Creates a file of more than 64 MiB. bbolt takes the lowest free pages first, and the file has
/// enough of them for all later transactions.
fn large_case() -> Case {
    let case = Case::with(|db| {
        let bulk = Bulk { buckets: 1, keys: 60_000, value: 1000, ..Bulk::default() };
        Oracle::shared().create_bulk(db, &bulk, Options::default()).unwrap();
    });
    assert!(fs::metadata(case.db()).unwrap().len() > 64 << 20);
    let delete = |n| Edit::Delete { path: vec![DATA.into()], key: format!("key-{n:08}").into() };
    let other = Edit::CreateBucket { path: vec![OTHER.into()] };
    write_with_bbolt(&case, (0..100).map(delete).chain([other]).collect());
    case
}

fn write_with_bbolt(case: &Case, edits: Vec<Edit>) {
    Oracle::shared().edit(&case.db(), &[edits], Options::default()).unwrap();
}

fn put(bucket: &str, key: &str, value: &str) -> Edit {
    Edit::Put { path: vec![bucket.into()], key: key.into(), value: value.into() }
}

/// Lets the application commit twice, so that both meta pages are newer than the damage.
fn write_elsewhere(case: &Case) {
    for value in ["1", "2"] {
        write_with_bbolt(case, vec![put(OTHER, "counter", value)]);
    }
}

/// Returns the ID of the first page that contains `text`.
fn page_with(case: &Case, text: &str) -> usize {
    memmem::find(&fs::read(case.db()).unwrap(), text.as_bytes()).unwrap() / PAGE
}

fn overwrite(case: &Case, offset: usize, bytes: &[u8]) {
    let file = File::options().write(true).open(case.db()).unwrap();
    file.write_all_at(bytes, offset as u64).unwrap();
}

/// Returns the ID of a leaf of [`DATA`] that no later transaction writes, far above the free pages.
fn old_leaf(case: &Case) -> usize {
    page_with(case, "key-00010001")
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_commit_that_the_rollback_of_an_earlier_lost_write_would_discard_is_refused() {
    let case = large_case();
    let (before, content) = (fs::read(case.db()).unwrap(), case.content());
    write_with_bbolt(&case, vec![put(DATA, "key-00015000", "LOST-WRITE")]);
    let lost = page_with(&case, "LOST-WRITE") * PAGE;
    write_elsewhere(&case);
    overwrite(&case, lost, &before[lost..lost + PAGE]);

    let refusal = case.refuses(&["set", "db", "small/new", "edited"]);
    assert!(refusal.stderr.contains("repair"), "{refusal}");
    case.boltfs(&["repair", "db"]);
    Oracle::shared().assert_sound(&case.db());
    content.assert_same(&case.content(), "after the rollback");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_commit_replaces_a_freelist_that_has_long_listed_a_live_leaf() {
    let case = large_case();
    let pages = Oracle::shared().pages(&case.db()).unwrap();
    let freelist = pages.iter().find(|page| page.kind == "freelist").unwrap();
    let (start, count) = (freelist.id as usize * PAGE, freelist.count as usize);
    let file = fs::read(case.db()).unwrap();
    let mut ids: Vec<_> = (0..count).map(|n| u64_at(&file, start + 16 + 8 * n).unwrap()).collect();
    ids.push(old_leaf(&case) as u64);
    ids.sort_unstable();
    overwrite(&case, start + 10, &(count as u16 + 1).to_le_bytes());
    overwrite(&case, start + 16, &ids.iter().flat_map(|id| id.to_le_bytes()).collect::<Vec<_>>());
    write_elsewhere(&case);
    assert!(!Oracle::shared().check(&case.db()).unwrap().is_empty());

    case.boltfs(&["set", "db", "small/counter", "3"]).expect_success();
    Oracle::shared().assert_sound(&case.db());
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_commit_warns_of_a_bad_block_in_another_bucket() {
    let case = large_case();
    write_elsewhere(&case);
    overwrite(&case, old_leaf(&case) * PAGE, &[0; PAGE]);
    let report = case.boltfs(&["set", "db", "small/counter", "3"]).expect_success();
    assert!(report.stderr.contains("warning") && report.stderr.contains("damage"), "{report}");
}
