//! Compaction (etcd's "defragment"): copies all content to a new, densely packed database without
//! free pages.

mod in_place;

use super::edit::{BucketEdit, Edit, Edits, Source};
use super::error::Result;
use super::file::Disk;
use super::meta::Meta;
use super::nesting::Descent;
use super::page::Element;
use super::snapshot::{Bucket, Snapshot};
use super::writer::{Shape, write_whole};
use std::borrow::Cow;

pub use in_place::compact_in_place;

/// Writes the content of `source` to `disk`, which is empty: every key and value, every bucket with
/// its sequence number. Pages are filled to `fill` percent, 50 to 100. `each` is called for each
/// key and each bucket.
///
/// Only reachable content is copied. To be sure that nothing is left out, check `source` first.
///
/// # Errors
/// Corruption in `source`, or an I/O error of `disk`.
pub fn compact(
    source: &Snapshot,
    disk: &dyn Disk,
    fill: u8,
    each: &mut dyn FnMut(),
) -> Result<Meta> {
    let shape = Shape { page_size: source.metas().page_size, txid: source.meta().txid, fill };
    write_whole(disk, shape, content(source.root()), each)
}

/// Like [`compact`], but copies only the buckets in `wanted`, each given as a path from the root.
/// Their ancestors are created without their other content.
///
/// # Errors
/// As [`compact`].
pub(crate) fn compact_some<'a>(
    source: &'a Snapshot,
    disk: &dyn Disk,
    wanted: &'a [Vec<Vec<u8>>],
    each: &mut dyn FnMut(),
) -> Result<Meta> {
    let shape = Shape { page_size: source.metas().page_size, txid: source.meta().txid, fill: 100 };
    let wanted = wanted.iter().map(|names| &names[..]).collect();
    let root = Descent::new(source.root());
    write_whole(disk, shape, selected_content(root, wanted), each)
}

/// Returns the edits that copy the content of `bucket` into an empty bucket.
pub(crate) fn content(bucket: Bucket<'_>) -> Edits<'_> {
    content_of(Descent::new(bucket))
}

/// Like [`content`], for a bucket that a walk has reached.
pub(crate) fn content_of(at: Descent<'_>) -> Edits<'_> {
    Box::new(at.bucket.iter().map(move |element| {
        let element = element?;
        Ok((Cow::Borrowed(element.key), edit(&at, &element, content_of)?))
    }))
}

/// Like [`content_of`], but for the `wanted` sub-buckets only.
fn selected_content<'a>(at: Descent<'a>, wanted: Vec<&'a [Vec<u8>]>) -> Edits<'a> {
    if wanted.iter().any(|names| names.is_empty()) {
        return content_of(at);
    }
    Box::new(at.bucket.iter().filter_map(move |element| {
        let element = match element {
            Ok(element) => element,
            Err(e) => return Some(Err(e)),
        };
        // The rest of each wanted path that leads through this element.
        let below: Vec<_> = wanted
            .iter()
            .filter_map(|names| names.split_first())
            .filter(|(first, _)| *first == element.key)
            .map(|(_, rest)| rest)
            .collect();
        if below.is_empty() {
            return None;
        }
        let copy = edit(&at, &element, |inner| selected_content(inner, below.clone()));
        Some(copy.map(|edit| (Cow::Borrowed(element.key), edit)))
    }))
}

/// Returns the edit that copies `element` of `parent`. `content` returns a sub-bucket's edits.
pub(crate) fn edit<'a>(
    parent: &Descent<'a>,
    element: &Element<'a>,
    content: impl Fn(Descent<'a>) -> Edits<'a>,
) -> Result<Edit<'a>> {
    if !element.is_bucket() {
        return Ok(Edit::Put(Cow::Borrowed(element.value)));
    }
    let below = parent.enter(element)?;
    Ok(Edit::Bucket(BucketEdit {
        source: Source::New,
        sequence: Some(below.bucket.sequence()),
        edits: content(below),
    }))
}
