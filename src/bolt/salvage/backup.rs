//! Reads an older copy of the database, whose tree the caller has checked.
//!
//! The plan identifies elements by their file offsets. An element of the backup has the bit
//! [`IN_BACKUP`] in its offset, so that it is never taken for an element of the damaged file.
//!
//! A read error ends an iteration early. The caller asks the backup's map for such errors after the
//! salvage, and then discards the result.

use super::ranges::{Cut, KeyRange};
use crate::bolt::page::Element;
use crate::bolt::snapshot::{Bucket, Snapshot};

/// No file is this large.
const IN_BACKUP: u64 = 1 << 62;

/// Returns true if `offset` is that of an element of the backup.
pub(super) fn is_in_backup(offset: u64) -> bool {
    offset & IN_BACKUP != 0
}

/// A bucket of the backup, identified by the offset of its element.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct BucketId(u64);

impl BucketId {
    /// The root bucket, which has no element.
    pub const TOP: BucketId = BucketId(0);

    /// Returns the bucket whose element lies at `offset` of the backup, with or without [`IN_BACKUP`].
    pub fn at(offset: u64) -> BucketId {
        BucketId(offset & !IN_BACKUP)
    }
}

/// The state of a backup.
#[derive(Clone, Copy)]
pub(super) struct Backup<'a>(pub &'a Snapshot);

impl<'a> Backup<'a> {
    fn bucket(self, id: BucketId) -> Option<Bucket<'a>> {
        let root = self.0.root();
        if id == BucketId::TOP {
            return Some(root);
        }
        root.sub_bucket(&self.0.element_at(id.0).ok()?).ok()
    }

    /// Looks up `key` in a bucket.
    pub fn get(self, id: BucketId, key: &[u8]) -> Option<Element<'a>> {
        self.bucket(id)?.get(key).ok()?.map(marked)
    }

    /// Returns the bucket `name` in `parent`.
    pub fn child(self, parent: BucketId, name: &[u8]) -> Option<BucketId> {
        let element = self.get(parent, name).filter(Element::is_bucket)?;
        Some(BucketId::at(element.offset))
    }

    pub fn sequence(self, id: BucketId) -> u64 {
        self.bucket(id).map_or(0, |bucket| bucket.sequence())
    }

    /// Iterates over the elements of a bucket in `range`.
    pub fn elements(self, id: BucketId, range: KeyRange<'a>) -> impl Iterator<Item = Element<'a>> {
        let cursor = self.bucket(id).zip(range.start.key()).map(|(it, key)| it.iter_from(key));
        let elements = cursor.into_iter().flatten().map_while(Result::ok);
        elements
            .skip_while(move |element| Cut::before(element.key) < range.start)
            .take_while(move |element| range.contains(element.key))
            .map(marked)
    }

    /// Calls `each` for every element in and below the bucket `top`, with the element's bucket.
    pub fn visit(self, top: BucketId, mut each: impl FnMut(BucketId, &Element<'a>)) {
        let mut pending = vec![top];
        while let Some(id) = pending.pop() {
            for element in self.elements(id, KeyRange::ALL) {
                each(id, &element);
                if element.is_bucket() {
                    pending.push(BucketId::at(element.offset));
                }
            }
        }
    }

    /// Returns a sequence that is safe for a bucket with this `content`, whose `own` sequence may be
    /// outdated. `twin` is the same bucket in the backup.
    ///
    /// The backup has the orders 1 to 300, and the sequence 300. So the application takes its IDs from
    /// the sequence. If the orders up to 400 are recovered, the sequence must be 400, or the next order
    /// would overwrite one of them. With the sequence 7, the keys would be no IDs.
    pub fn raise_sequence<'e>(
        self,
        twin: BucketId,
        own: u64,
        content: impl Iterator<Item = Element<'e>>,
    ) -> u64 {
        /// No counter gets this far. A larger number is a hash or a timestamp.
        const MAX_ID: u64 = 1 << 56;
        let old = self.sequence(twin);
        let mut old_ids = self.elements(twin, KeyRange::ALL).filter_map(|it| parse_id(it.key));
        if old == 0 || old_ids.any(|id| id > old) {
            return own.max(old);
        }
        let ids = content.filter_map(|element| parse_id(element.key));
        ids.filter(|&id| id < MAX_ID).fold(own.max(old), u64::max)
    }
}

fn marked(element: Element<'_>) -> Element<'_> {
    Element { offset: element.offset | IN_BACKUP, ..element }
}

/// Reads `key` as a decimal number, or as a big-endian one of 64 bits unless it is text.
fn parse_id(key: &[u8]) -> Option<u64> {
    if key.iter().all(u8::is_ascii_digit) {
        return str::from_utf8(key).ok()?.parse().ok();
    }
    if key.iter().all(u8::is_ascii_graphic) {
        return None;
    }
    key.try_into().ok().map(u64::from_be_bytes)
}
