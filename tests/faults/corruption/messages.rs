//! Corruption is reported once for each place, with the bucket, the page and the next step.

use std::fs;

use boltfs::bolt::page::{Header, LEAF};

use crate::common::case::{Case, assert_failed};
use crate::common::process::WAIT_LIMIT;
use crate::common::process::wait_until;
use crate::common::{Bulk, Mount, Options, Oracle};
use crate::corruption::failing_disk::FailingDisk;
use crate::corruption::{daemon_stderr, mount, read_files, values_by_path};

/// Returns a case whose only corruption is a zeroed page in the bucket `bad`.
fn case_with_zeroed_page() -> Case {
    Case::of_fixture("page-zeroed.db")
}

// Proves D7.
#[test]
fn a_small_database_is_checked_before_the_mount() {
    let case = case_with_zeroed_page();
    mount(&case, "");
    let first = daemon_stderr(&case);
    assert!(first.contains("bucket bad: page 9 "), "{first}");
    // Neither reads nor commits repeat the warning.
    for _ in 0..3 {
        let _ = read_files(&case.join("mnt"));
        case.sh_ok("echo $RANDOM > mnt/good/new; echo commit > mnt/.boltfs/control");
    }
    let committed = daemon_stderr(&case).replace(&first, "");
    let mut lines = committed.lines();
    assert!(!lines.any(|line| line.contains("damage")), "{committed}");
    case.boltfs(&["umount", "mnt"]).expect_success();
}

// Proves D7.
#[test]
fn a_sound_database_gets_no_warning() {
    let sound = Case::new();
    mount(&sound, "");
    assert!(!sound.boltfs(&["status", "mnt"]).text().contains("damage"));
    assert_eq!(fs::read_to_string(sound.join("mnt/.boltfs/damage")).unwrap(), "");
    assert_eq!(daemon_stderr(&sound), "");
}

/// Creates a bucket of `keys` 1 kB values, and zeroes a leaf in the middle. Also returns its ID.
fn large_case_with_zeroed_leaf(keys: u32) -> (Case, u64) {
    let bulk = Bulk { keys, value: 1000, seed: 7, ..Bulk::default() };
    let mut zeroed = 0;
    let case = Case::with(|db| {
        Oracle::shared().create_bulk(db, &bulk, Options::default()).unwrap();
        let mut bytes = fs::read(db).unwrap();
        let leaves: Vec<usize> = bytes
            .chunks(4096)
            .enumerate()
            .filter(|(_, page)| {
                Header::read(page).is_some_and(|header| {
                    header.flags == LEAF && header.overflow == 0 && header.count > 1
                })
            })
            .map(|(number, _)| number)
            .collect();
        let page = leaves[leaves.len() / 2];
        bytes[page * 4096..][..4096].fill(0);
        fs::write(db, bytes).unwrap();
        zeroed = page as u64;
    });
    (case, zeroed)
}

// Proves D7.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_large_database_is_checked_in_the_background() {
    let (case, page) = large_case_with_zeroed_leaf(20_000);
    assert!(fs::metadata(case.db()).unwrap().len() > 20 << 20);
    mount(&case, "");
    let status = || case.boltfs(&["status", "mnt"]).expect_success().text();
    wait_until("status reports the damage", WAIT_LIMIT, || status().contains("damage: "));
    let line = format!("\n  damage: bucket bucket-000000: page {page} is all zeros");
    assert!(status().contains(&line), "{}", status());
    wait_until("the daemon warns", WAIT_LIMIT, || daemon_stderr(&case).ends_with('\n'));
    let expected = format!("\n  bucket bucket-000000: page {page} is all zeros");
    assert!(daemon_stderr(&case).contains(&expected), "{}", daemon_stderr(&case));
    // The warning is not repeated when the page is read, or at a commit.
    assert_failed(&case.sh("ls mnt/bucket-000000"), 2, "Input/output error");
    case.sh_ok(
        "echo x > mnt/bucket-000000/key-00000000
         mkdir mnt/new
         boltfs umount mnt",
    );
    case.await_end();
    assert_eq!(daemon_stderr(&case).matches("is damaged").count(), 1, "{}", daemon_stderr(&case));
    // An unmount does not wait for the background check.
    for _ in 0..5 {
        case.sh_ok("boltfs db mnt; boltfs umount mnt; boltfs db -- true");
    }
}

/// A read can reach corruption that no check has reported.
// Proves D7.
#[test]
fn each_damaged_place_is_reported_once() {
    // Only the size decides whether the check is skipped, so a sparse file is sufficient.
    let case = case_with_zeroed_page();
    let mut bytes = fs::read(case.db()).unwrap();
    let mut metas = boltfs::bolt::Metas::find(&bytes).unwrap();
    for (slot, meta) in metas.slots.iter_mut().enumerate() {
        let meta = meta.as_mut().unwrap();
        meta.hwm = 3 << 20;
        let page = meta.to_page(slot as u8);
        bytes[slot * 1024..][..1024].copy_from_slice(&page);
    }
    fs::write(case.db(), bytes).unwrap();
    let file = fs::File::options().write(true).open(case.db()).unwrap();
    file.set_len(3 << 30).unwrap();
    // This process also serves the failing disks. With the file open, it would look like a union file
    // system through which another test's mount uses the database.
    drop(file);
    mount(&case, "");
    assert_eq!(daemon_stderr(&case), "");
    for _ in 0..3 {
        assert_failed(&case.sh("ls mnt/bad"), 2, "Input/output error");
        let _ = read_files(&case.join("mnt"));
    }
    let db = case.db().display().to_string();
    let stderr = daemon_stderr(&case);
    assert_eq!(stderr.matches("boltfs: ").count(), 1, "{stderr}");
    let place = "boltfs: warning: damage in bucket bad: page 9 is all zeros";
    assert!(stderr.starts_with(place), "{stderr}");
    assert!(stderr.contains("input/output error"), "{stderr}");
    assert!(stderr.ends_with(&format!("boltfs check {db}\n")), "{stderr}");
    let status = case.boltfs(&["status", "mnt"]).expect_success().text();
    assert!(status.contains("\n  damage: bucket bad: page 9 is all zeros"), "{status}");
    let known = fs::read_to_string(case.join("mnt/.boltfs/damage")).unwrap();
    let next_step = format!("boltfs check {db}, after the unmount\n");
    assert!(known.starts_with("bucket bad: page 9 is all zeros"), "{known}");
    assert!(known.contains("\nNot all of the database"), "{known}");
    assert!(known.ends_with(&next_step), "{known}");
    case.boltfs(&["umount", "mnt"]).expect_success();
}

/// A page that the disk cannot read gives EIO. The rest can be read, edited and committed.
// Proves D1.
#[test]
fn an_unreadable_page_affects_only_its_keys() {
    // Two buckets with many leaves each.
    let case = Case::with(|db| {
        let bulk = Bulk { buckets: 2, keys: 400, value: 500, seed: 3, ..Bulk::default() };
        Oracle::shared().create_bulk(db, &bulk, Options::default()).unwrap();
    });
    let content = values_by_path(&case.content());
    let pages = Oracle::shared().pages(&case.db()).unwrap();
    let leaves: Vec<u64> =
        pages.iter().filter(|page| page.kind == "leaf").map(|page| page.id).collect();
    // Database pages and memory pages have the same size here, so only this leaf fails.
    let bad = leaves[3];
    let bytes = fs::read(case.db()).unwrap();
    let lost = bytes[bad as usize * 4096..][..4096].to_vec();
    let disk = FailingDisk::new(bytes, bad * 4096..(bad + 1) * 4096);
    let mount = Mount::new(disk.path(), &["--raw"]);
    let expected = format!(": page {bad} cannot be read from the disk (input/output error)");
    assert!(mount.stderr.contains(&expected), "{}", mount.stderr);
    assert!(mount.stderr.contains(" is damaged"), "{}", mount.stderr);
    assert!(mount.stderr.contains("\n  bucket bucket-00000"), "{}", mount.stderr);
    let (found, failed) = read_files(mount.path());
    assert!(failed > 0 && disk.failed_reads() > 0);
    assert!(found.len() < 800 && found.len() > 780, "{}", found.len());
    assert!(found.iter().all(|(path, value)| content.get(path) == Some(value)));

    // Edit keys on other pages.
    let other = found.keys().last().unwrap();
    fs::write(mount.join(other), "edited").unwrap();
    fs::create_dir(mount.join("new")).unwrap();
    fs::write(mount.join("new/key"), "value").unwrap();
    let report = mount.umount();
    assert!(report.contains("committed transaction"), "{report}");
    let after = disk.bytes();
    assert!(
        after[bad as usize * 4096..][..4096] == lost[..],
        "the unreadable page was overwritten"
    );
    drop(disk);
    // Once the disk works again, no content is missing.
    fs::write(case.db(), after).unwrap();
    let mut expected = content;
    expected.insert(other.clone(), b"edited".to_vec());
    expected.insert("new/key".to_owned(), b"value".to_vec());
    let now = Oracle::shared().dump(&case.db()).unwrap();
    assert!(values_by_path(&now) == expected);

    assert_copy_fails_and_keeps_edits(&case, bad);
}

/// `--output` must copy the whole file, which fails. The journal keeps the edits.
fn assert_copy_fails_and_keeps_edits(case: &Case, bad: u64) {
    let bytes = fs::read(case.db()).unwrap();
    let disk = FailingDisk::new(bytes, bad * 4096..(bad + 1) * 4096);
    let out = case.join("out");
    let mount = Mount::new(disk.path(), &["--output", out.to_str().unwrap()]);
    fs::write(mount.join("new/key"), "again").unwrap();
    let output = mount.umount_with(&[]).expect_failure();
    assert!(output.stderr.contains("NOT COMMITTED: cannot write a new file in"), "{output}");
    assert!(output.stderr.contains("your edits are safe in"), "{output}");
    assert!(!out.exists() && case.join("out.boltfs-journal").exists());
}

/// A journal with an unreadable page is not mistaken for an empty or a shorter one.
// Proves T24.
#[test]
fn an_unreadable_journal_is_neither_recovered_nor_discarded() {
    let case = case_with_zeroed_page();
    case.sh_ok(
        "boltfs db mnt
         for n in $(seq 200); do
             echo value $n > mnt/good/n$n
         done",
    );
    case.kill();
    let journal = fs::read(case.join("db.boltfs-journal")).unwrap();
    assert!(journal.len() > 4096);
    fs::remove_file(case.join("db.boltfs-journal")).unwrap();
    let mut short = journal.clone();
    short.truncate(4000);
    // Fail all of a short journal, and the end of a longer one.
    for (journal, bad) in [(short, 0..4096), (journal, 4096..1 << 20)] {
        let disk = FailingDisk::new(journal.clone(), bad);
        let out = disk.path().with_file_name("out");
        let out = out.to_str().unwrap();
        for option in ["--recover", "--discard"] {
            let refused = case.boltfs(&[option, "--output", out, "db", "mnt"]);
            let what = format!("boltfs: error: {out}.boltfs-journal, which may hold edits of");
            assert_failed(&refused, 1, &what);
            assert_failed(&refused, 1, "cannot be read completely\n  its disk fails");
        }
        assert!(disk.bytes() == journal);
        let shown = case.boltfs(&["journal", disk.path().to_str().unwrap()]);
        assert_failed(&shown, 1, "db can be read: it was truncated, or its disk is failing");
    }
}
