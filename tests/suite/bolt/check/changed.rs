//! The check of a commit's changed pages finds every error that a full check finds.

use crate::common::commits::{Db, findings};
use crate::common::disk::MemDisk;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::staged::Staged;
use crate::common::tree::Tree;
use boltfs::bolt::check::{Severity, check_changed, check_changed_since};
use boltfs::bolt::{CommitOptions, commit, empty_database};

/// The page size. Small pages give a tree many pages.
const PAGE: usize = 512;

// Proves T65.
#[test]
fn corruption_in_new_pages_is_found() {
    let mut found = 0;
    seeded(0xd4e1_1237_773f, 150, |_, rng| {
        let mut db = Db {
            disk: MemDisk::new(empty_database(PAGE as u32)),
            tree: Tree::default(),
            page_size: PAGE,
            root_keys: false,
        };
        for _ in 0..rng.range(2, 8) {
            db.mount(rng);
        }
        let disk = MemDisk::new(db.disk.bytes());
        let base = disk.snapshot();
        let (report, _) = findings(&base);
        let mut staged = Staged::new(&db.tree, vec![]);
        staged.mutate(rng, PAGE);
        let changes = staged.changes(&base, &db.tree);
        let options = CommitOptions::proven_by(&report);
        let committed = commit(&disk, &base, None, changes, &options).unwrap();
        let sound = disk.bytes();
        let new_pages = committed.pages();
        let pages: Vec<u64> = new_pages.iter().collect();
        if pages.is_empty() {
            return;
        }
        for _ in 0..40 {
            let mut bytes = sound.clone();
            let at = *rng.pick(&pages) as usize * PAGE + rng.below(PAGE);
            bytes[at] = match rng.below(3) {
                0 => bytes[at].wrapping_add(1),
                1 => bytes[at] ^ 1 << rng.below(8),
                _ => rng.bytes(1)[0],
            };
            let corrupted = MemDisk::new(bytes).snapshot();
            let (full, texts) = findings(&corrupted);
            let changed = check_changed(&corrupted, &base, &report.reachable, new_pages.len());
            let since = check_changed_since(&corrupted, &base, &report, new_pages.len());
            assert!(since == changed, "byte {at}: {since:?}, {changed:?}");
            if full.findings.count(Severity::Error) > 0 {
                assert!(changed.is_err(), "byte {at}: {texts:#?}");
                found += 1;
            }
        }
    });
    assert_floor("corruptions found", found, Floor { quick: 40, full: 400 });
}
