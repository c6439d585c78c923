//! Corrupted databases, described as a fixture and a list of mutations.
//!
//! An input selects a fixture, and has one fixed-size record for each mutation. The fuzzer
//! therefore varies a few bytes instead of the whole file, and nearly every variation has an
//! effect.

use boltfs::bolt::meta::{META_LEN, fnv1a};
use boltfs::bolt::page::HEADER;

use super::input::Input;

/// The first byte of an input whose rest is the database file itself.
const LITERAL_FILE: u8 = 0xff;
/// The bits of the second byte that give the number of mutations.
const MUTATION_COUNT: u8 = 0x0f;
/// The bit of the second byte that leaves the checksums of mutated meta pages wrong.
const KEEP_CHECKSUMS: u8 = 0x80;

/// A database from `tests/fixtures`, embedded in the program.
pub struct Embedded {
    /// The file name without `.db`.
    pub name: &'static str,
    pub bytes: &'static [u8],
}

macro_rules! fixtures {
    ($($name:literal)*) => {
        &[$(Embedded {
            name: $name,
            bytes: include_bytes!(concat!("../../fixtures/", $name, ".db")),
        }),*]
    };
}

/// The databases that inputs start from. The corpus refers to them by index, so only append.
pub static FIXTURES: &[Embedded] = fixtures![
    "worked-example" "ps-512" "ps-1024" "one-bucket" "one-empty-bucket" "inline-limit-1024"
    "freelist-missing" "nofreelistsync" "etcd-sample" "weird-keys" "json" "empty" "emptied-root"
    "leaf-data-reordered" "trimmed-to-hwm" "writeto-odd-txid" "garbage-after-hwm" "etcd-snapshot"
    "shape-all-leaves-empty" "shape-empty-leaf" "shape-fat-leaf" "shape-single-child"
    "surgery-reverted"
    "page-stale" "leaf-key-past-next" "shared-bucket-root" "leaf-unsorted" "branch-unsorted"
    "leaf-overflow-1" "page-zeroed" "cycle-branch-ancestor" "bucket-flag-on-plain" "elem-vsize-max"
    "leaf-count-too-large" "inline-count-large" "meta-active-torn" "freelist-live-page"
    "many-buckets" "nested-20" "fill-100" "all-bytes" "shape-deep-120"
];

/// Returns the database file that `input` describes.
pub fn database(input: &mut Input<'_>) -> Vec<u8> {
    let which = input.byte();
    if which == LITERAL_FILE {
        return input.rest().to_vec();
    }
    let mut file = FIXTURES[usize::from(which) % FIXTURES.len()].bytes.to_vec();
    let flags = input.byte();
    for _ in 0..flags & MUTATION_COUNT {
        apply_mutation(&mut file, input);
    }
    if flags & KEEP_CHECKSUMS == 0 {
        fix_checksums(&mut file);
    }
    file
}

/// Returns the page size in the first meta page, or 1024 if no fixture has that size.
fn page_size(file: &[u8]) -> usize {
    let size = |at| read_number(file, at, 4) as usize;
    match size(HEADER + 8) {
        n @ (512 | 1024 | 4096) => n,
        _ => 1024,
    }
}

fn read_number(file: &[u8], at: usize, bytes: usize) -> u64 {
    let mut all = [0; 8];
    if let Some(found) = file.get(at..at + bytes) {
        all[..bytes].copy_from_slice(found);
    }
    u64::from_le_bytes(all)
}

fn write_number(file: &mut [u8], at: usize, bytes: usize, number: u64) {
    if let Some(place) = file.get_mut(at..at + bytes) {
        place.copy_from_slice(&number.to_le_bytes()[..bytes]);
    }
}

/// Applies one kind of damage to `file`.
pub fn apply_mutation(file: &mut Vec<u8>, input: &mut Input<'_>) {
    let kind = input.byte();
    let page = input.u16();
    let at = input.u16();
    let value = input.u16();
    let page_len = page_size(file);
    let pages = (file.len() / page_len).max(1);
    let page = page % pages;
    let other = value % pages;
    let start = page * page_len;
    let from = other * page_len;
    if start + page_len > file.len() || from + page_len > file.len() {
        return;
    }
    let at = at % page_len;
    // Sign extension gives small numbers, and numbers near the maximum of any field width.
    let wide = value as u16 as i16 as i64 as u64;
    let aligned_in_body = |size: usize| start + HEADER + at / size * size % (page_len - HEADER);
    match kind % 16 {
        0 => file[start + at] ^= 1 << (value % 8),
        1 => file[start + at] = value as u8,
        2 => file[start..start + page_len].fill(0),
        3 => (0..page_len).for_each(|i| file.swap(start + i, from + i)),
        // A stale page: other content under the right page ID.
        4 => {
            file.copy_within(from..from + page_len, start);
            write_number(file, start, 8, page as u64);
        }
        5 => file.copy_within(from..from + page_len, start),
        // A torn write of one sector.
        6 => {
            let sector = at / 512 * 512;
            file.copy_within(from + sector..from + sector + 512, start + sector);
        }
        7 => file.truncate((start + at).max(80)),
        // A field of the page header: ID, flags, count or overflow.
        8 => {
            let (at, bytes) = [(0, 8), (8, 2), (10, 2), (12, 4)][at % 4];
            write_number(file, start + at, bytes, wide);
        }
        // A field of an element header, or an entry of the freelist.
        9 => write_number(file, aligned_in_body(4), 4, wide),
        10 => write_number(file, aligned_in_body(8), 8, wide),
        // The header of a bucket may lie anywhere.
        11 => write_number(file, start + at, 8, wide),
        12 => {
            let end = (start + at + value % 64).min(start + page_len);
            file[start + at..end].fill(if value & 0x8000 == 0 { 0 } else { 0xff });
        }
        // A field of a meta page: page size, flags, root, sequence, freelist, hwm or txid.
        13 => {
            let field = HEADER + [8, 12, 16, 24, 32, 40, 48][at % 7];
            let bytes = if at % 7 < 2 { 4 } else { 8 };
            write_number(file, page % 2 * page_len + field, bytes, wide);
        }
        // The rest of the page is shifted towards its end.
        14 => {
            let end = start + page_len;
            let shift = value % 64;
            let to = (start + at + shift).min(end);
            file.copy_within(start + at..end - (to - start - at), to);
        }
        _ => file.resize(file.len() + (value % 4) * page_len + value / 0x1000, value as u8),
    }
}

/// Recomputes the checksums of both meta pages. With wrong ones the file would not even open.
fn fix_checksums(file: &mut [u8]) {
    let page_len = page_size(file);
    for start in [HEADER, page_len + HEADER] {
        if let Some(record) = file.get_mut(start..start + META_LEN) {
            let sum = fnv1a(&record[..META_LEN - 8]);
            record[META_LEN - 8..].copy_from_slice(&sum.to_le_bytes());
        }
    }
}
