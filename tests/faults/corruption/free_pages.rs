//! Pages that a commit to a corrupted database releases are added to the freelist if that is safe,
//! and reported as leaked otherwise.

use std::fs::File;
use std::os::unix::fs::FileExt;

use crate::common::case::Case;
use crate::common::{Bulk, Options, Oracle};

/// Creates a bucket of 300 keys, and zeroes one leaf. Returns the case and the ID of that page.
fn with_a_zeroed_leaf() -> (Case, u64) {
    let mut zeroed = 0;
    let case = Case::with(|db| {
        let bulk = Bulk { keys: 300, value: 40, ..Bulk::default() };
        let oracle = Oracle::shared();
        oracle.create_bulk(db, &bulk, Options::default()).unwrap();
        let pages = oracle.pages(db).unwrap();
        let mut leaves = pages.iter().filter(|page| page.kind == "leaf" && page.count > 2);
        zeroed = leaves.nth(1).unwrap().id;
        let file = File::options().write(true).open(db).unwrap();
        file.write_all_at(&[0; 4096], zeroed * 4096).unwrap();
    });
    (case, zeroed)
}

// Proves D10.
#[test]
fn replaced_pages_are_added_to_the_freelist() {
    let (case, zeroed) = with_a_zeroed_leaf();
    for round in 0..3 {
        let line = format!(
            "boltfs db mnt
             mkdir mnt/new-{round}
             echo x > mnt/bucket-000000/key-00000001
             boltfs umount mnt"
        );
        let output = case.sh_ok(&line);
        assert!(!output.stderr.contains("unreachable"), "{output}");
        let check = case.boltfs(&["check", "db"]);
        assert!(!check.text().contains("nor listed"), "{check}");
    }
    // bbolt's check fails on the zeroed page. Once the bucket is deleted, it reports that page as
    // the only leak.
    let line = "boltfs db mnt
        rm -r mnt/bucket-000000 2> /dev/null || rmdir mnt/bucket-000000
        boltfs umount mnt";
    let output = case.sh_ok(line);
    assert!(output.stderr.contains("note: 1 page is kept out of the freelist"), "{output}");
    let errors = Oracle::shared().check(&case.db()).unwrap();
    assert_eq!(errors, [format!("page {zeroed}: unreachable unfreed")]);
    case.boltfs(&["repair", "db"]).expect_success();
    Oracle::shared().assert_sound(&case.db());
}

/// Programs that use boltdb/bolt cannot open a file without a freelist.
// Proves D10.
#[test]
fn a_commit_rebuilds_a_wrong_freelist() {
    for name in [
        "freelist-live-page.db",
        "freelist-past-hwm.db",
        "freelist-has-0-and-1.db",
        "freelist-zeroed.db",
        "freelist-count-past-page.db",
    ] {
        let case = Case::of_fixture(name);
        let before = Oracle::shared().probe_by_original(&case.db());
        let is_sound = before.is_ok_and(|probe| probe.before.is_empty() && probe.write.is_ok());
        assert!(!is_sound, "{name}: the fixture is sound");
        case.sh_ok("boltfs db -- sh -c 'mkdir $BOLTFS_MOUNT/new'");
        Oracle::shared().assert_sound(&case.db());
        Oracle::shared().assert_sound_for_original(&case.db());
        let check = case.boltfs(&["check", "db"]).expect_success();
        assert!(!check.text().contains("nor listed"), "{name}: {check}");
    }
}

// Proves D10.
#[test]
fn a_commit_from_the_older_state_stores_a_freelist() {
    let case = Case::new();
    case.sh_ok("boltfs put db b/later < /dev/null; boltfs rm db b/k");
    let older = r"slot=$(boltfs check db | sed -n 's/.*(meta \([01]\)).*/\1/p')
        boltfs --meta $((1 - slot)) db -- sh -c 'mkdir $BOLTFS_MOUNT/new'";
    case.sh_ok(older);
    assert!(case.content().bucket(&["new".into()]).is_some());
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    Oracle::shared().assert_sound(&case.db());
    Oracle::shared().assert_sound_for_original(&case.db());
}
