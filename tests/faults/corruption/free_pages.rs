//! Pages that a commit beside damage takes out of use: listed as free where that is safe, told
//! where it is not.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;

use crate::common::case::Case;
use crate::common::{Bulk, Fixture, Options, Oracle};

/// A bucket of 300 keys, of which one leaf is zeros. Returns that page, too.
fn with_a_zeroed_leaf() -> (Case, u64) {
    let mut zeroed = 0;
    let case = Case::with(|db| {
        let bulk = Bulk {
            keys: 300,
            value: 40,
            ..Bulk::default()
        };
        let oracle = Oracle::shared();
        oracle.create_bulk(db, &bulk, Options::default()).unwrap();
        let pages = oracle.pages(db).unwrap();
        let mut leaves = pages
            .iter()
            .filter(|page| page.kind == "leaf" && page.count > 2);
        zeroed = leaves.nth(1).expect("there are several leaves").id;
        let file = File::options().write(true).open(db).unwrap();
        file.write_all_at(&[0; 4096], zeroed * 4096).unwrap();
    });
    (case, zeroed)
}

// Proves D17.
#[test]
fn what_a_commit_replaces_is_listed_as_free() {
    let (case, zeroed) = with_a_zeroed_leaf();
    for round in 0..3 {
        let line = format!(
            "boltfs db mnt; mkdir mnt/new-{round}; echo x > mnt/bucket-000000/key-00000001; \
             boltfs umount mnt"
        );
        let said = case.sh(&line).expect_success();
        assert!(!said.stderr.contains("unreachable"), "{said}");
        let check = case.boltfs(&["check", "db"]);
        assert!(!check.text().contains("nor listed"), "{check}");
    }
    // bbolt's check fails at the damage itself. Without it, bbolt tells what is left of it: this
    // page.
    let line = "boltfs db mnt; rm -r mnt/bucket-000000 2> /dev/null || rmdir mnt/bucket-000000; \
                boltfs umount mnt";
    let said = case.sh(line).expect_success();
    assert!(
        said.stderr
            .contains("note: 1 page is neither in use nor in the freelist"),
        "{said}"
    );
    let errors = Oracle::shared().check(&case.db()).unwrap();
    assert_eq!(errors, [format!("page {zeroed}: unreachable unfreed")]);
    case.boltfs(&["repair", "db"]).expect_success();
    Oracle::shared().assert_sound(&case.db());
}

/// Programs built with the library that bbolt comes from cannot open a file without a list.
// Proves D17.
#[test]
fn a_wrong_list_is_made_right_by_a_commit() {
    for name in [
        "freelist-live-page.db",
        "freelist-past-hwm.db",
        "freelist-has-0-and-1.db",
        "freelist-zeroed.db",
        "freelist-count-past-page.db",
    ] {
        let (_directory, path) = Fixture::named(name).copy();
        let case = Case::with(|db| fs::copy(path, db).map(|_| ()).unwrap());
        let before = Oracle::shared().probe_by_original(&case.db());
        let is_sound = before.is_ok_and(|probe| probe.before.is_empty() && probe.write.is_ok());
        assert!(!is_sound, "{name}: nothing is wrong with it");
        case.sh("boltfs db -- sh -c 'mkdir $BOLTFS_MOUNT/new'")
            .expect_success();
        Oracle::shared().assert_sound(&case.db());
        Oracle::shared().assert_sound_for_original(&case.db());
        let check = case.boltfs(&["check", "db"]).expect_success();
        assert!(!check.text().contains("nor listed"), "{name}: {check}");
    }
}

// Proves D17.
#[test]
fn a_commit_from_the_older_state_stores_a_list() {
    let case = Case::new();
    case.sh("boltfs put db b/later < /dev/null; boltfs rm db b/k")
        .expect_success();
    let older = "slot=$(boltfs check db | sed -n 's/.*(meta \\([01]\\)).*/\\1/p'); \
                 boltfs --meta $((1 - slot)) db -- sh -c 'mkdir $BOLTFS_MOUNT/new'";
    case.sh(older).expect_success();
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    Oracle::shared().assert_sound(&case.db());
    Oracle::shared().assert_sound_for_original(&case.db());
}
