//! Reads the MVCC records of one leaf page, and judges how far their bytes can be trusted.
//!
//! Overflow pages have no header and no checksum, so a stale one silently changes a value. Two
//! things expose it: the next record does not parse, or the rest of the last page is not zeros, as
//! bbolt leaves it.

use crate::bolt::Element;
use crate::bolt::page::{ELEMENT_SIZE, HEADER, Page};
use crate::etcd::mvcc::record::{KeyValue, Record, RecordKey};
use crate::etcd::revision::Revision;

/// The smallest number of bytes that a disk loses at once.
const SECTOR_SIZE: usize = 512;

/// The number of zeros with which a value must start to count as zeroed from its start.
const MIN_ZEROS: usize = 512;

/// The shortest run of zeros that is taken for a sign of damage.
const ZERO_RUN: usize = 4;

/// The number of zeros at the end of a leaf's last record that make its last page suspect.
const ZERO_TAIL: usize = 2;

/// The evidence that a value is intact, from weakest to strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ValueTrust {
    /// The value ends in a sector in which the next record is destroyed.
    BadSector,
    /// The value has zeros as a stale overflow page leaves them. That page starts at this offset
    /// in the value.
    ZeroPage(usize),
    /// The value reaches into overflow pages, and valid bytes follow it.
    Overflow,
    /// The value lies in the page that has the header.
    FirstPage,
}

/// One copy of an MVCC record.
#[derive(Debug, Clone, Copy)]
pub struct LeafRecord<'a> {
    pub record: Record<'a>,
    pub trust: ValueTrust,
}

impl LeafRecord<'_> {
    /// Returns true if zeros replace the value from exactly a page boundary on, up to the next one
    /// or to its end. A real run of zeros starts there only by chance.
    pub fn has_aligned_zeros(&self, page_size: usize) -> bool {
        let ValueTrust::ZeroPage(at @ 1..) = self.trust else {
            return false;
        };
        let value = self.record.kv.value;
        let end = value.len().min(at + page_size);
        let is_data = |at: usize| value.get(at).is_none_or(|&byte| byte != 0);
        let page = value.get(at..end).filter(|page| page.len() >= ZERO_RUN);
        page.is_some_and(is_zeros) && is_data(at - 1) && is_data(end)
    }

    /// Returns true if the value ends in a run of zeros.
    pub fn ends_in_zeros(&self) -> bool {
        self.record.kv.value.ends_with(&[0; ZERO_RUN])
    }

    /// Returns true if `other` is this value as it was before one of its pages was zeroed.
    pub fn is_zeroed_copy_of(&self, other: &[u8]) -> bool {
        let ValueTrust::ZeroPage(at) = self.trust else {
            return false;
        };
        let value = self.record.kv.value;
        // Without a common start, any value of the same length would match.
        let is_related = match at {
            0 => is_zeros(value.get(..MIN_ZEROS).unwrap_or(value)),
            _ => value.get(..at) == other.get(..at),
        };
        value.len() == other.len() && is_related && value != other
    }
}

/// The reason why a section of a leaf ends. A leaf is one section, unless it has lost records to
/// damage in its first page, or to the mark of a rescue copy. The later records are then a new section.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SectionEnd {
    /// The leaf has no further element.
    Whole,
    /// Nothing after this point can be trusted.
    Damaged,
    /// Lost elements follow, and then the section that starts at this element.
    Before(usize),
}

/// Appends the records of all sections of `page` to `records`.
pub fn read<'a>(page: &Page<'a>, page_size: usize, records: &mut Vec<LeafRecord<'a>>) {
    let mut first = 0;
    while let SectionEnd::Before(next) = read_section(page, first, page_size, records) {
        first = next;
    }
}

/// Appends the records of `page` from the element `first` on to `records`, up to the first damaged one.
pub fn read_section<'a>(
    page: &Page<'a>,
    first: usize,
    page_size: usize,
    records: &mut Vec<LeafRecord<'a>>,
) -> SectionEnd {
    let start = records.len();
    let mut end = None;
    for index in first..page.count() {
        if page.is_marked(index) {
            let next = (index + 1..page.count()).find(|&next| !page.is_marked(next));
            return next.map_or(SectionEnd::Damaged, SectionEnd::Before);
        }
        let previous = records.get(start..).and_then(<[_]>::last);
        let Ok(element) = page.leaf(index) else {
            let header_end = HEADER + (index + 1) * ELEMENT_SIZE;
            return end_at_damage(page, index, previous, header_end <= page_size);
        };
        let value_at = (element.value_offset - page.offset()) as usize;
        let key_at = value_at - element.key.len();
        // In an intact leaf the elements do not overlap, and their revisions rise.
        let record = Record::read(&element).ok().filter(|record| {
            end.is_none_or(|end| end <= key_at)
                && previous.is_none_or(|previous| previous.record.key < record.key)
        });
        let Some(record) = record else {
            let section_end = end_at_damage(page, index, previous, key_at < page_size);
            // A wrong key shows that its page is stale, and the previous value ends in that page.
            // An unparsable key is `None`, which compares below every previous key.
            let key = RecordKey::from_bytes(element.key).ok();
            let is_stale = key_at > page_size && key <= previous.map(|one| one.record.key);
            if is_stale && previous.is_some() {
                records.pop();
            } else if end == Some(key_at)
                && starts_inside_bad_sector(&element, key_at)
                && let Some(previous) = records.last_mut()
            {
                previous.trust = ValueTrust::BadSector;
            }
            return section_end;
        };
        let value_end = value_at + element.value.len();
        end = Some(value_end);
        let is_last = index + 1 == page.count();
        let trust = rate_trust(page, page_size, &record, value_end, is_last);
        records.push(LeafRecord { record, trust });
    }

    // bbolt leaves zeros after the last value, up to the end of its page.
    let is_clean = end
        .filter(|&end| end > page_size && page.overflow() > 0)
        .and_then(|end| page.bytes().get(end..end.next_multiple_of(page_size)))
        .is_none_or(is_zeros);
    if !is_clean {
        // The last value ends in the stale page.
        records.pop();
        return SectionEnd::Damaged;
    }
    SectionEnd::Whole
}

/// Returns the end of a section at the damaged element `bad`, whose last good record is `previous`.
///
/// Reading goes on only after damage in the first page: a bad overflow page may be stale, and so may
/// the pages after it. It resumes at the first put whose key and value agree on the revision. A whole
/// revision must lie between `previous` and that put, because the report names only whole revisions as
/// missing.
///
/// For example, a transaction at revision 10 has three records, and the second is damaged. The third
/// one and revision 11 are skipped, and the next section starts at revision 12.
fn end_at_damage(
    page: &Page<'_>,
    bad: usize,
    previous: Option<&LeafRecord<'_>>,
    is_in_first_page: bool,
) -> SectionEnd {
    let Some(previous) = previous.filter(|_| is_in_first_page) else {
        return SectionEnd::Damaged;
    };
    let first_revision = previous.record.key.revision.main.saturating_add(2);
    let can_resume_at = |&index: &usize| {
        let record = page.leaf(index).ok().and_then(|element| Record::read(&element).ok());
        record.is_some_and(|Record { key, kv }| {
            let revision = key.revision.main;
            !key.is_tombstone && revision == kv.mod_revision && revision >= first_revision
        })
    };
    (bad + 1..page.count()).find(can_resume_at).map_or(SectionEnd::Damaged, SectionEnd::Before)
}

/// Returns true if `element`, whose key is at the offset `key_at`, shows that the sector with the
/// byte before that key is bad.
///
/// For example, a key at 1,020 has 4 bytes in that sector. If a revision can start with them, the
/// damage begins at 1,024 or later. A key at 900 shares the sector with its value. If that value is
/// readable, only the key is damaged, as by a flipped bit.
fn starts_inside_bad_sector(element: &Element<'_>, key_at: usize) -> bool {
    let len_in_sector = key_at.next_multiple_of(SECTOR_SIZE) - key_at;
    if len_in_sector > element.key.len() && KeyValue::from_bytes(element.value).is_ok() {
        return false;
    }
    let mut revision = Revision::default().to_bytes();
    for (byte, stored) in revision.iter_mut().zip(element.key).take(len_in_sector) {
        *byte = *stored;
    }
    Revision::from_bytes(&revision).is_err()
}

/// Drops the records of a leaf from a stale overflow page on, and returns true if there is none.
///
/// An overflow page of another leaf with the same layout parses without an error. It shows as a
/// jump to later revisions, because an intact leaf skips no revision after `compacted`.
pub fn drop_foreign(records: &mut Vec<LeafRecord<'_>>, compacted: i64) -> bool {
    let is_jump = |(one, next): (&LeafRecord<'_>, &LeafRecord<'_>)| {
        let last = one.record.key.revision.main.max(compacted);
        one.trust != ValueTrust::FirstPage && next.record.key.revision.main - 1 > last
    };
    let jump = records.iter().zip(records.iter().skip(1)).position(is_jump);
    // The record before the jump ends in the stale page.
    if let Some(before_jump) = jump {
        records.truncate(before_jump);
    }
    jump.is_none()
}

/// Judges a record whose encoding ends at the offset `end` of the run.
fn rate_trust(
    page: &Page<'_>,
    page_size: usize,
    record: &Record<'_>,
    end: usize,
    is_last: bool,
) -> ValueTrust {
    let value = record.kv.value;
    if end <= page_size || value.is_empty() {
        return ValueTrust::FirstPage;
    }
    // The value is a slice of the page's bytes, so the addresses give its offset.
    let value_offset = value.as_ptr().addr().saturating_sub(page.bytes().as_ptr().addr());
    let zero_page_offset = (value_offset.next_multiple_of(page_size)..value_offset + value.len())
        .step_by(page_size)
        .find(|&start| page.bytes().get(start..start + page_size).is_some_and(is_zeros));
    if let Some(start) = zero_page_offset {
        return ValueTrust::ZeroPage(start.saturating_sub(value_offset));
    }
    // The earlier content of a stale last page is longer or shorter than the true one. `read`
    // finds a longer one in the padding. A shorter one leaves zeros at the end of the last record.
    if is_last && page.bytes().get(end - ZERO_TAIL..end).is_some_and(is_zeros) {
        let last_page = (end - 1) / page_size * page_size;
        return ValueTrust::ZeroPage(last_page.saturating_sub(value_offset));
    }
    ValueTrust::Overflow
}

fn is_zeros(bytes: &[u8]) -> bool {
    // Without an early exit inside a chunk, the compiler uses vector instructions.
    bytes.chunks(256).all(|chunk| chunk.iter().fold(0, |any, byte| any | byte) == 0)
}
