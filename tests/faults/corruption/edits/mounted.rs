//! Edits of corrupted fixtures through a real mount.

use std::fs;

use super::{assert_live_pages_kept, error_kinds};
use crate::assert_edits_are_in_journal;
use crate::common::case::{Case, assert_failed};
use crate::common::commits::findings;
use crate::common::{Fixture, Mount, read};
use crate::corruption::read_files;

// Proves D2.
#[test]
#[ignore = "slow: scripts/test --all"]
fn edits_next_to_corruption_in_a_mount() {
    for name in [
        "page-zeroed.db",
        "page-stale.db",
        "page-id-mismatch.db",
        "branch-zeroed.db",
        "branch-unsorted.db",
        "elem-vsize-max.db",
        "leaf-overflow-1.db",
        "leaf-count-too-large.db",
        "shared-bucket-root.db",
        "bucket-root-past-hwm.db",
        "inline-short.db",
        "bucket-flag-on-plain.db",
    ] {
        let (_directory, file) = Fixture::named(name).copy();
        let bytes = fs::read(&file).unwrap();
        let base = read::open(&file).unwrap();
        let (report, _) = findings(&base);
        // The previous state of these two is intact, so `check` advises a rollback (D340).
        let has_rollback = ["shared-bucket-root.db", "bucket-root-past-hwm.db"].contains(&name);
        let options: &[&str] = if has_rollback { &["--raw", "--force"] } else { &["--raw"] };
        let mount = Mount::new(&file, options);
        let (mut expected, failed) = read_files(mount.path());
        mount.sh("echo new > good/zz
             echo changed > good/g-000
             rm good/g-010
             mkdir bucket
             echo x > bucket/k");
        let report_of_commit = mount.umount();
        assert!(report_of_commit.contains("committed transaction"), "{name}: {report_of_commit}");
        expected.remove("good/g-010");
        for (path, value) in
            [("good/zz", "new\n"), ("good/g-000", "changed\n"), ("bucket/k", "x\n")]
        {
            expected.insert(path.to_owned(), value.into());
        }
        assert_live_pages_kept(&bytes, &fs::read(&file).unwrap(), &base, report.free.as_ref());
        let now = findings(&read::open(&file).unwrap()).0;
        assert!(
            error_kinds(&now).is_subset(&error_kinds(&report)),
            "{name}: {:?}",
            error_kinds(&now)
        );
        let mount = Mount::new(&file, &["--raw", "-r"]);
        let (mut found, still_failed) = read_files(mount.path());
        // The other bucket keeps the page that was shared.
        if name == "shared-bucket-root.db" {
            expected.retain(|path, _| !path.starts_with("bad/"));
            assert!(found.keys().any(|path| path.starts_with("bad/")));
            found.retain(|path, _| !path.starts_with("bad/"));
        }
        assert!(found == expected, "{name}");
        assert!(still_failed <= failed, "{name}: {failed} {still_failed}");
        mount.umount();
    }
}

// Proves D2.
#[test]
fn a_commit_refused_for_corruption_gives_the_next_step() {
    let case = Case::of_fixture("cycle-branch-self.db");
    let before = fs::read(case.db()).unwrap();
    case.sh_ok("boltfs db mnt; echo x > mnt/good/x; echo x > mnt/bad/zz");
    let output = case.boltfs(&["umount", "mnt"]);
    assert_failed(&output, 1, "NOT COMMITTED: bucket bad: page 10 is used in two places");
    assert_failed(&output, 1, "cp -r BUCKET/* NEW/");
    // The `rm -r BUCKET` of uutils removes nothing if the listing ends in an error.
    assert_failed(&output, 1, "rm -r BUCKET/*");
    assert_edits_are_in_journal(&output, &case.join("db.boltfs-journal"));
    assert_live_pages_kept(
        &before,
        &fs::read(case.db()).unwrap(),
        &read::open(&case.db()).unwrap(),
        None,
    );
    let recovered = case.sh_ok(
        "boltfs --recover db mnt
             cat mnt/good/x mnt/bad/zz
             rm mnt/bad/zz
             boltfs umount mnt",
    );
    assert_eq!(recovered.text(), "x\nx\n");
    assert!(recovered.stderr.contains("committed transaction"), "{recovered}");
    assert_eq!(case.sh("boltfs -r db mnt; cat mnt/good/x; boltfs umount mnt").text(), "x\n");
    // The same with an intermediate commit, and with a copy of the bucket.
    case.sh_ok(
        "boltfs db mnt
         echo y > mnt/bad/zz
         not sh -c 'echo commit > mnt/.boltfs/control'
         grep -q 'NOT COMMITTED: bucket bad: ' mnt/.boltfs/control
         mkdir mnt/new
         cp -r mnt/bad/* mnt/new/
         rm -r mnt/bad/*
         rmdir mnt/bad
         echo commit > mnt/.boltfs/control
         boltfs umount mnt
         boltfs check db",
    );
    assert_eq!(case.value("new", "zz").as_deref(), Some("y\n"));
}
