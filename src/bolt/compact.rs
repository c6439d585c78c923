//! All content of a database in a new one without free pages, which bbolt reads as fast as can be.

mod in_place;

use super::edit::{BucketEdit, Edit, Edits, Source};
use super::error::Result;
use super::file::Disk;
use super::meta::Meta;
use super::page::Element;
use super::snapshot::{Bucket, Snapshot};
use super::writer::{Shape, write_whole};
use std::borrow::Cow;

pub use in_place::compact_in_place;

/// Writes the content of `source` to `disk`, which is empty: every key and value, every bucket with
/// its sequence number. Pages are filled to `fill` percent, 50 to 100. `each` is called for each
/// key and each bucket.
///
/// The content is what can be reached; whoever wants all of it has proved first that `source` is
/// sound.
///
/// # Errors
/// Damage that is met; what the disk says.
pub fn compact(
    source: &Snapshot,
    disk: &dyn Disk,
    fill: u8,
    each: &mut dyn FnMut(),
) -> Result<Meta> {
    let shape = Shape {
        page_size: source.metas().page_size,
        txid: source.meta().txid,
        fill,
    };
    write_whole(disk, shape, content(source.root()), each)
}

/// As [`compact`], with some buckets alone: `wanted` has their names from the root down. Of those
/// around them nothing else is written.
///
/// # Errors
/// As [`compact`].
pub fn compact_some<'a>(
    source: &'a Snapshot,
    disk: &dyn Disk,
    wanted: &'a [Vec<Vec<u8>>],
    each: &mut dyn FnMut(),
) -> Result<Meta> {
    let shape = Shape {
        page_size: source.metas().page_size,
        txid: source.meta().txid,
        fill: 100,
    };
    let wanted = wanted.iter().map(|names| &names[..]).collect();
    write_whole(disk, shape, part(source.root(), wanted), each)
}

/// The edits that make the content of `bucket` in an empty one.
pub(crate) fn content(bucket: Bucket<'_>) -> Edits<'_> {
    Box::new(bucket.iter().map(move |element| {
        let element = element?;
        Ok((Cow::Borrowed(element.key), edit(bucket, &element, content)?))
    }))
}

/// As [`content`], with these buckets in it alone.
fn part<'a>(bucket: Bucket<'a>, wanted: Vec<&'a [Vec<u8>]>) -> Edits<'a> {
    if wanted.iter().any(|names| names.is_empty()) {
        return content(bucket);
    }
    Box::new(bucket.iter().filter_map(move |element| {
        let element = match element {
            Ok(element) => element,
            Err(e) => return Some(Err(e)),
        };
        let below = wanted.iter().filter_map(|names| {
            let (first, below) = names.split_first()?;
            (first == element.key).then_some(below)
        });
        let below: Vec<_> = below.collect();
        let edit = || edit(bucket, &element, |bucket| part(bucket, below.clone()));
        (!below.is_empty()).then(|| Ok((Cow::Borrowed(element.key), edit()?)))
    }))
}

/// The edit that makes `element` of `bucket`. `content` returns the edits of a sub-bucket.
pub(crate) fn edit<'a>(
    bucket: Bucket<'a>,
    element: &Element<'a>,
    content: impl Fn(Bucket<'a>) -> Edits<'a>,
) -> Result<Edit<'a>> {
    if !element.is_bucket() {
        return Ok(Edit::Put(Cow::Borrowed(element.value)));
    }
    let below = bucket.sub_bucket(element)?;
    Ok(Edit::Bucket(BucketEdit {
        source: Source::New,
        sequence: Some(below.sequence()),
        edits: content(below),
    }))
}
