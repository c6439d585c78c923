//! The journal of a killed mount is corrupted in the middle, with valid records after that place.
//! This differs from the torn end that a crash leaves.

use std::fs;
use std::ops::Range;

use crate::common::case::{Case, assert_failed};
use crate::create_database;

/// The length of a journal's header.
const HEADER_LEN: usize = 48;
/// The length of a record's header: the length of the payload and its checksum, 4 bytes each.
const RECORD_HEADER_LEN: usize = 8;
/// The offset of a byte in the payload of the first record.
const IN_FIRST_PAYLOAD: usize = HEADER_LEN + RECORD_HEADER_LEN + 1;

/// Kills a mount after creating the keys `n1` to `n10`. Returns the case and its journal.
fn case_with_journal() -> (Case, Vec<u8>) {
    let case = Case::with(create_database);
    case.sh_ok(
        "boltfs db mnt
         for n in $(seq 10); do
             echo value $n > mnt/b/n$n
         done",
    );
    case.kill();
    let journal = fs::read(case.join("db.boltfs-journal")).unwrap();
    (case, journal)
}

/// Returns the byte ranges of the records in `journal`.
fn record_ranges(journal: &[u8]) -> Vec<Range<usize>> {
    let mut at = HEADER_LEN;
    let mut records = Vec::new();
    while let Some(len) = journal.get(at..at + 4) {
        let end = at + RECORD_HEADER_LEN + u32::from_le_bytes(len.try_into().unwrap()) as usize;
        records.push(at..end);
        at = end;
    }
    records
}

/// Returns the index of the record that contains `text`.
fn index_of_record_with(journal: &[u8], text: &str) -> usize {
    let has_text = |range: &Range<usize>| {
        journal[range.clone()].windows(text.len()).any(|window| window == text.as_bytes())
    };
    record_ranges(journal).iter().position(has_text).unwrap()
}

fn write_journal(case: &Case, journal: &[u8]) {
    fs::write(case.join("db.boltfs-journal"), journal).unwrap();
}

#[track_caller]
fn assert_file(case: &Case, file: &str, content: &[u8]) {
    let found = fs::read(case.join(file)).unwrap_or_else(|e| panic!("{file}: {e}"));
    assert!(found == content, "{file} has other content");
}

/// No record can be replayed, but the journal must not be mistaken for an empty one.
// Proves T24.
#[test]
fn a_journal_whose_first_record_is_damaged_is_kept() {
    let (case, mut journal) = case_with_journal();
    let before = fs::read(case.db()).unwrap();
    journal[IN_FIRST_PAYLOAD] ^= 0x20;
    write_journal(&case, &journal);
    let refused = case.boltfs(&["db", "mnt"]);
    for part in [
        "db.boltfs-journal is damaged at byte 48",
        &format!("{} bytes from there on 20 edits", journal.len() - HEADER_LEN),
        "no recoverable edit",
        "boltfs --recover db ",
        "boltfs discard db\n",
        "boltfs journal db.boltfs-journal\n",
    ] {
        assert_failed(&refused, 1, part);
    }
    assert_file(&case, "db.boltfs-journal", &journal);

    let shown = case.boltfs(&["journal", "db.boltfs-journal"]);
    assert_eq!(shown.code(), Some(1));
    let text = shown.text();
    assert!(text.contains("\nDAMAGED at byte 48: "), "{text}");
    assert_eq!(text.matches("\n? write (directory 1)/n").count(), 10, "{text}");
    assert!(text.contains("\n?     value 7\\n\n"), "{text}");

    for kept in ["damaged", "damaged-2"] {
        write_journal(&case, &journal);
        let output = case.sh_ok(
            "boltfs --recover db mnt
                 cat mnt/.boltfs/pending
                 boltfs umount mnt
                 stat -c %a db.boltfs-journal.*",
        );
        assert!(output.text().starts_with("600\n"), "{output}");
        let kept = format!("db.boltfs-journal.{kept}");
        assert!(output.stderr.contains(&format!("kept as {kept}\n")), "{output}");
        assert!(output.stderr.contains("recovered 0 operations"), "{output}");
        assert_file(&case, &kept, &journal);
        assert!(!fs::exists(case.join("db.boltfs-journal")).unwrap());
        assert!(fs::read(case.db()).unwrap() == before);
    }
}

// Proves T24.
#[test]
#[ignore = "slow: scripts/test --all"]
fn edits_before_the_damage_are_recovered() {
    let (_, journal) = case_with_journal();
    let number = index_of_record_with(&journal, "value 5");
    let record = record_ranges(&journal)[number].clone();
    // Flip a bit in the length, in the checksum, and in the payload.
    for at in [record.start, record.start + 4, record.end - 2] {
        let (case, _) = case_with_journal();
        let mut journal = journal.clone();
        journal[at] ^= 1;
        write_journal(&case, &journal);
        let output = case.sh_ok("boltfs --recover db mnt; boltfs umount mnt");
        let expected = format!(
            "is damaged at byte {}\n  in the {} bytes from there on 10 edits can still be seen",
            record.start,
            journal.len() - record.start
        );
        assert!(output.stderr.contains(&expected), "{output}");
        for n in 1..=10 {
            let expected_value = match n {
                1..=4 => Some(format!("value {n}\n")),
                5 => Some(String::new()),
                _ => None,
            };
            assert_eq!(case.value("b", &format!("n{n}")), expected_value, "{n}, {at}");
        }
        assert_file(&case, "db.boltfs-journal.damaged", &journal);
        let shown = case.boltfs(&["journal", "db.boltfs-journal.damaged"]);
        let text = shown.text();
        assert!(text.contains("\nwrite b/n4: 8 bytes at 0\n"), "{text}");
        assert!(text.contains("\n? write b/n6: 8 bytes at 0\n"), "{text}");
        assert!(!text.contains("value 5"), "{text}");
    }
}

/// A torn last record was never acknowledged, so it is dropped and the journal is not kept.
// Proves T36.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_incomplete_end_is_not_damage() {
    let (_, journal) = case_with_journal();
    let number = index_of_record_with(&journal, "value 10");
    let last = record_ranges(&journal)[number].clone();
    assert_eq!(last.end, journal.len());
    let zeroed_from = |from: usize| [&journal[..from], &vec![0; journal.len() - from][..]].concat();
    for torn in [
        journal[..last.end - 3].to_vec(),
        journal[..last.start + 5].to_vec(),
        zeroed_from(last.start),
        zeroed_from(last.end - 3),
    ] {
        let (case, _) = case_with_journal();
        write_journal(&case, &torn);
        let shown = case.boltfs(&["journal", "db.boltfs-journal"]);
        let text = shown.expect_success().text();
        assert!(text.contains(" bytes at the end are not complete"), "{text}");
        let output = case.sh_ok("boltfs --recover db mnt; boltfs umount mnt; ls");
        assert!(output.stderr.contains("were not complete"), "{output}");
        assert_eq!(output.text(), "db\nmnt\n");
        assert_eq!(case.value("b", "n9").as_deref(), Some("value 9\n"));
        assert_eq!(case.value("b", "n10").as_deref(), Some(""));
    }
}

/// The commit record follows the corruption, and still shows that the edits are committed.
// Proves T24.
#[test]
fn a_commit_after_the_damage_is_found() {
    let case = Case::with(create_database);
    case.sh_ok(
        "boltfs db mnt
         echo first > mnt/b/n1
         echo second > mnt/b/n2
         ln db.boltfs-journal noted
         boltfs umount mnt
         mv noted db.boltfs-journal",
    );
    let committed = fs::read(case.db()).unwrap();
    let mut journal = fs::read(case.join("db.boltfs-journal")).unwrap();
    journal[IN_FIRST_PAYLOAD] ^= 0x20;
    write_journal(&case, &journal);
    let output = case.sh_ok(
        "boltfs db mnt
             cat mnt/.boltfs/pending
             boltfs umount mnt
             ls",
    );
    assert_eq!(output.text(), "db\ndb.boltfs-journal.damaged\nmnt\n");
    assert!(output.stderr.contains("journal was damaged at byte 48"), "{output}");
    assert_file(&case, "db.boltfs-journal.damaged", &journal);
    assert!(fs::read(case.db()).unwrap() == committed);
}

#[test]
fn a_damaged_journal_can_be_discarded() {
    let (case, mut journal) = case_with_journal();
    journal[IN_FIRST_PAYLOAD] ^= 0x20;
    write_journal(&case, &journal);
    let output = case.sh_ok(
        "boltfs --discard db mnt
             cat mnt/.boltfs/pending
             boltfs umount mnt
             ls",
    );
    assert_eq!(output.text(), "db\nmnt\n");
    let expected = "db.boltfs-journal, which was damaged at byte 48\n  in the ";
    assert!(output.stderr.contains(expected), "{output}");
}

// Proves T24.
#[test]
fn a_journal_with_a_damaged_header_is_left_alone() {
    let (case, mut journal) = case_with_journal();
    journal[30] ^= 1;
    write_journal(&case, &journal);
    for option in ["--recover", "--discard"] {
        let refused = case.boltfs(&[option, "db", "mnt"]);
        assert_failed(&refused, 1, "the start of ");
        assert_failed(&refused, 1, "db.boltfs-journal is damaged: it holds edits");
        assert_file(&case, "db.boltfs-journal", &journal);
    }
    let shown = case.boltfs(&["journal", "db.boltfs-journal"]);
    assert_eq!(shown.code(), Some(1), "{shown}");
    let text = shown.text();
    assert!(text.starts_with("DAMAGED at its start: "), "{text}");
    assert!(text.contains("\n? write b/n10: 9 bytes at 0\n"), "{text}");
}

/// If no copy of the corrupted journal can be kept, the journal is not modified.
// Proves T24.
#[test]
fn without_disk_space_for_a_copy_nothing_changes_as_root() {
    let (case, mut journal) = case_with_journal();
    let at = record_ranges(&journal)[3].start + RECORD_HEADER_LEN + 1;
    journal[at] ^= 1;
    // Make the journal longer than a page, so that its copy does not fit.
    journal.resize(20_000, 0);
    write_journal(&case, &journal);
    let output = case.sh_ok(
        "mkdir full
             $as_root mount -t tmpfs -o size=256k,mode=777 tmpfs full
             cp db full
             mv db.boltfs-journal full
             dd if=/dev/zero bs=4K of=full/filler 2> /dev/null || true
             not boltfs --recover full/db mnt
             ls -A full
             cp full/db.boltfs-journal .
             $as_root umount -l full",
    );
    assert_eq!(output.text(), "db\ndb.boltfs-journal\nfiller\n");
    let expected =
        "is damaged, and no copy of it can be kept next to it\n  No space left on device";
    assert!(output.stderr.contains(expected), "{output}");
    assert_file(&case, "db.boltfs-journal", &journal);
}
