//! Values that differ from those in the backup only in whole sectors of zeros.

use std::fs;

use serde_json::Value;

use super::super::fill::{Fill, SECTOR};
use super::super::{Database, assert_output, bucket, split_path};
use super::id;
use crate::common::process::sh;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::{Edit, Rng};

const FILES: &str = "media/files";

/// Returns bytes that are neither zeros nor text.
fn binary(len: usize, rng: &mut Rng) -> Vec<u8> {
    rng.bytes(len).into_iter().map(|byte| byte % 7 + 1).collect()
}

fn put_file(number: u64, value: Vec<u8>) -> Edit {
    Edit::Put { path: split_path(FILES), key: id(number).into(), value }
}

impl Database {
    /// Creates a database and its backup, with these `values` in the bucket [`FILES`].
    fn with_files(values: &[Vec<u8>]) -> Database {
        let db = Database::new().with_users();
        let puts = (0..).zip(values).map(|(number, value)| put_file(number, value.clone()));
        db.commit([bucket("media"), bucket(FILES)].into_iter().chain(puts).collect());
        db.back_up();
        db
    }

    /// Returns the file offset of the value of the file `number`.
    fn offset_of_file(&self, number: u64) -> usize {
        let state = self.state();
        let media = state.root().bucket(b"media").unwrap().unwrap();
        let files = media.bucket(b"files").unwrap().unwrap();
        files.get(id(number).as_bytes()).unwrap().unwrap().value_offset as usize
    }

    fn zero_a_sector_of_file(&self, number: u64) {
        self.overwrite(self.offset_of_file(number).next_multiple_of(SECTOR), SECTOR, Fill::Zeros);
    }

    /// Returns the paths of the values in [`FILES`] that the report warns of.
    fn reported_files(&self) -> Vec<String> {
        let report = fs::read(self.directory.join("report")).unwrap();
        let report: Value = serde_json::from_slice(&report).unwrap();
        let sentences = report["older"].as_array().unwrap().iter();
        let paths = sentences.filter_map(|it| it.as_str()?.split(' ').next());
        paths.filter(|path| path.starts_with(FILES)).map(str::to_owned).collect()
    }
}

// Proves R1202.
#[test]
fn a_value_with_a_blank_sector_is_named_and_not_replaced() {
    let db = Database::with_files(&[binary(8 * SECTOR, &mut Rng::new(1))]);
    let truth = db.settle();
    db.zero_a_sector_of_file(0);
    let with_zeros = db.content("db");
    assert_output(&db.boltfs("check db"), 0, ": sound (");

    let output = db.boltfs("salvage db out --from backup");
    assert_output(&output, 1, "warning: media/files/0000 has zeros");
    assert!(!output.text().contains("all content"), "{output}");
    with_zeros.assert_same(&db.content("out"), "the salvage of a sound file");

    // The manual gives this command.
    let copy = "boltfs cat --raw backup media/files/0000 | boltfs put --raw out media/files/0000";
    sh(db.directory.path(), copy).expect_success();
    truth.assert_same(&db.content("out"), "the salvage with the copied value");

    db.lose(db.leaf_with("users", 100));
    let (output, saved) = db.salvage_with_backup();
    assert_output(&output, 1, "warning: media/files/0000 has zeros");
    with_zeros.assert_same(&saved, "the salvage of a damaged file");
}

// Proves R1202.
#[test]
fn only_the_report_has_all_of_many_values() {
    const COUNT: u64 = 25;
    let mut rng = Rng::new(2);
    let values: Vec<_> = (0..COUNT).map(|_| binary(3 * SECTOR, &mut rng)).collect();
    let db = Database::with_files(&values);
    for number in 0..COUNT {
        db.zero_a_sector_of_file(number);
    }
    let output = db.boltfs("salvage db out --from backup --report report");
    assert_output(&output, 1, " 25 values ");
    assert_output(&output, 1, "15 more: --report");
    assert_eq!(db.reported_files().len() as u64, COUNT);
}

// Proves R1202.
#[test]
fn exactly_the_values_that_differ_only_in_blank_sectors_are_named() {
    let (mut named, mut spared) = (0, 0);
    seeded(0x0062_6c61_6e6b, 40, |_, rng| {
        let mut old_values = Vec::new();
        for _ in 0..rng.range(1, 8) {
            let mut value = binary(rng.range(2 * SECTOR, 10 * SECTOR), rng);
            // Zeros that the backup has too are no difference.
            if rng.one_in(4) {
                value[16..].fill(0);
            }
            old_values.push(value);
        }
        let db = Database::with_files(&old_values);
        let mut edits = Vec::new();
        for (number, old) in (0..).zip(&old_values) {
            let mut new = old.clone();
            match rng.below(6) {
                0 => new.push(0x80),
                1 => new[rng.below(old.len())] ^= 1,
                _ => continue,
            }
            edits.push(put_file(number, new));
        }
        db.commit(edits);
        for (number, old) in (0..).zip(&old_values) {
            let offset = db.offset_of_file(number);
            let first_sector = offset.next_multiple_of(SECTOR);
            let whole_sectors = (offset + old.len() - first_sector) / SECTOR;
            let skipped = rng.below(whole_sectors);
            let len = SECTOR * (1 + rng.below(whole_sectors - skipped));
            let start = first_sector + skipped * SECTOR;
            match rng.below(6) {
                0 => db.overwrite(start + 1, len - 1, Fill::Zeros),
                1 => db.overwrite(start, len, Fill::Erased),
                _ => db.overwrite(start, len, Fill::Zeros),
            }
        }

        let (content, bytes) = (db.content("db"), db.bytes());
        let mut expected = Vec::new();
        for (number, old) in (0..).zip(&old_values) {
            let new = content.value(&split_path(FILES), id(number).as_bytes()).unwrap();
            let offset = db.offset_of_file(number);
            let is_blank =
                |index| bytes[(offset + index) / SECTOR * SECTOR..][..SECTOR] == [0; SECTOR];
            let is_explained = |index: usize| new[index] == old[index] || is_blank(index);
            if new.len() == old.len() && new != old && (0..old.len()).all(is_explained) {
                expected.push(format!("{FILES}/{}", id(number)));
            }
        }
        let output = db.boltfs("salvage db out --from backup --report report");
        assert_eq!(db.reported_files(), expected, "{output}");
        assert_eq!(output.code(), Some(i32::from(!expected.is_empty())), "{output}");
        content.assert_same(&db.content("out"), "the salvage");
        named += expected.len();
        spared += old_values.len() - expected.len();
    });
    assert_floor("named values", named, Floor { quick: 2, full: 30 });
    assert_floor("values without a warning", spared, Floor { quick: 2, full: 30 });
}
