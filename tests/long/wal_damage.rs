//! The WAL reader on damaged and crafted segments. `tests/fuzz/src/wal_damage.rs` has the model.

use boltfs::etcd::wal::frame::{RecordType, WalWriter};
use boltfs::etcd::wal::read::{Segment, Wal};
use boltfs::value::codec::protobuf::{put_bytes, put_number};

use crate::common::rng::{Floor, assert_floor, seeded};
use crate::growth::run_within_limit;
use crate::targets;
use crate::targets::proto;

/// The size of a crafted segment. A quadratic reader needs far too long for it.
const SIZE: usize = 16 << 20;

#[test]
fn random_damage_invents_no_entry_and_hides_no_intact_one() {
    let mut verified = 0;
    seeded(0x521d_05cb_0c88, 10_000, |_, rng| {
        let len = rng.range(20, 300);
        verified += usize::from(targets::wal_damage::verify(&rng.bytes(len)));
    });
    assert_floor("damaged WALs verified", verified, Floor { quick: 80, full: 800 });
}

fn entry(index: u64) -> Vec<u8> {
    let mut entry = Vec::new();
    put_number(&mut entry, proto::entry::TERM, 2);
    put_number(&mut entry, proto::entry::INDEX, index);
    entry
}

/// Returns the records of `entries`, without the CRC record that starts a segment.
fn records(entries: &[Vec<u8>]) -> Vec<u8> {
    let mut writer = WalWriter::after(0);
    for entry in entries {
        writer.record(RecordType::Entry, entry);
    }
    let start = WalWriter::after(0).into_bytes().len();
    writer.into_bytes().split_off(start)
}

/// Returns the first 24 bytes of an entry record of `size` bytes with a wrong CRC. `flags` is the
/// top byte of the length field, where etcd would write 0.
fn long_record(size: usize, flags: u8) -> Vec<u8> {
    let mut head = ((size - 8) as u64 | u64::from(flags) << 56).to_le_bytes().to_vec();
    // The tag and the value of the type and of the CRC, and then the tag of the data.
    head.extend([0x08, RecordType::Entry as u8, 0x10, 0x01, 0x1a]);
    // The length of the data follows as a varint of four bytes.
    let data = size - head.len() - 4;
    head.extend([0, 7, 14].map(|shift| (data >> shift) as u8 | 0x80));
    head.push((data >> 21) as u8);
    head.resize(24, 1);
    head
}

/// Appends `part(offset)` to `file` until half of the segment is full, and reads the segment.
fn read_in_time(mut file: Vec<u8>, part: impl Fn(usize) -> Vec<u8>) {
    while file.len() < SIZE / 2 {
        file.extend(part(file.len()));
    }
    file.resize(SIZE, 1);
    run_within_limit(move || {
        let name = "wal";
        let bytes = &file[..];
        let mut wal = Wal::read(vec![Segment { name, bytes }]);
        assert_ne!(wal.damage, []);
        wal = wal.continuing(0);
        wal.superseded_after(0);
        assert!(wal.behind_gap().count() <= wal.all_entries().count());
    });
}

#[test]
fn overlapping_records_take_linear_time() {
    read_in_time(vec![0; 8], |_| long_record(24 * (SIZE / 128), 0));
}

#[test]
fn a_long_invalid_record_after_each_valid_one_takes_linear_time() {
    read_in_time(vec![0; 8], |at| {
        let valid = records(&[entry(at as u64), entry(at as u64 + 1)]);
        [valid, long_record(SIZE / 4, 0x80)].concat()
    });
}

#[test]
fn many_holes_take_linear_time() {
    read_in_time(Vec::new(), |at| {
        [records(&[entry(at as u64), entry(at as u64 + 1)]), vec![0; 8]].concat()
    });
}

#[test]
fn many_holes_after_an_entry_with_many_fields_take_linear_time() {
    let mut wide = entry(1);
    for _ in 0..SIZE / 16 {
        put_bytes(&mut wide, proto::entry::DATA, &[]);
    }
    let hole = [vec![0; 8], records(&[entry(2), entry(2)])].concat();
    read_in_time(records(&[wide]), |_| hole.clone());
}
