//! Bulk-loads a whole database into an empty file, sequentially and in as few pages as possible.
//!
//! The B+tree comes first, starting at page 2, then an empty freelist, then both meta pages for the
//! same state. The file is not a database until the meta pages are written. Memory use is little
//! more than one page per tree level, whatever the size of the database.
//!
//! The same pages can also be appended to an existing database ([`write_from`]).

use std::borrow::Cow;
use std::collections::HashSet;

use super::build::{Builder, Built};
use super::level::LeafItem;
use super::sink::{Sink, TruncationProbe};
use super::transaction::{Extents, Transaction, contradiction};
use crate::bolt::allocator::Allocator;
use crate::bolt::create::empty_database;
use crate::bolt::edit::{Edit, Edits, Source};
use crate::bolt::error::{Error, Limit, Result};
use crate::bolt::file::Disk;
use crate::bolt::limits::MIN_FILE;
use crate::bolt::map::Map;
use crate::bolt::meta::Meta;
use crate::bolt::page::{BUCKET_FLAG, FIRST_DATA_PAGE, NO_PAGE};
use crate::bolt::pageset::PageSet;
use crate::bolt::snapshot::{OpenOptions, Snapshot};

/// The parameters of a new database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shape {
    /// Page size in bytes: a power of two, 512 to 16 MiB.
    pub page_size: u32,
    /// The transaction ID, at least 1.
    pub txid: u64,
    /// How full to pack pages, in percent, 50 to 100. Pages that are full are split by the first
    /// key that is put into them.
    pub fill: u8,
}

/// Writes a new database to the empty `disk` and syncs it. `content` holds the edits to apply to an
/// empty database. `each` is called for each key and each bucket. Keys may have any readable
/// length.
///
/// # Errors
/// Any error from `content` or `disk`; unsorted keys; [`Error::Limit`] if a limit is exceeded.
pub fn write_whole(
    disk: &dyn Disk,
    shape: Shape,
    content: Edits<'_>,
    each: &mut dyn FnMut(),
) -> Result<Meta> {
    let (meta, _) = write_from(disk, shape, FIRST_DATA_PAGE, content, each)?;
    write_metas(disk, &meta)?;
    Ok(meta)
}

/// Writes the database's pages starting at page `first`, with a freelist of all earlier pages.
/// Returns the meta record that would make it the current state. Does not sync.
pub(in crate::bolt) fn write_from(
    disk: &dyn Disk,
    shape: Shape,
    first: u64,
    content: Edits<'_>,
    each: &mut dyn FnMut(),
) -> Result<(Meta, Vec<TruncationProbe>)> {
    // The builder needs a base state to take pages from, so give it an empty one.
    let empty_base = Map::from(empty_database(shape.page_size));
    let empty_base = Snapshot::open(empty_base, OpenOptions::default())?;
    let page_size = empty_base.page_size();
    let allocator = Allocator::new(PageSet::new(), first, PageSet::new());
    let sink = Sink::new(disk, page_size, allocator);
    let mut tx = Transaction::new(&empty_base, sink, HashSet::new(), Extents::Proven);

    let fill_bytes = page_size * usize::from(shape.fill.clamp(50, 100)) / 100;
    let root = build(&mut tx, fill_bytes, content, each)?;
    let mut free = PageSet::new();
    free.insert_run(FIRST_DATA_PAGE, first.saturating_sub(FIRST_DATA_PAGE));
    let freelist = tx.sink.write_freelist(&mut free)?;
    let written = tx.sink.finish()?;
    let meta =
        Meta { root, freelist, hwm: written.hwm, txid: shape.txid.max(1), ..*empty_base.meta() };
    Ok((meta, written.probes))
}

/// Writes both meta pages: `meta`, and one with the previous txid and the same tree.
fn write_metas(disk: &dyn Disk, meta: &Meta) -> Result<()> {
    let write_error = |e| Error::io("write the new database", e);
    let too_long = || Error::Limit(Limit::FileSize);
    let in_use = meta.bytes_in_use().ok_or_else(too_long)?;
    disk.set_len(in_use.max(MIN_FILE)).map_err(write_error)?;
    for txid in [meta.txid - 1, meta.txid] {
        let slot = (txid % 2) as u8;
        let page = Meta { txid, ..*meta }.to_page(slot);
        let offset = u64::from(slot) * u64::from(meta.page_size);
        disk.write_all_at(&page, offset).map_err(write_error)?;
    }
    disk.sync().map_err(|e| Error::io("make the new database durable (sync)", e))
}

/// A partly written bucket.
struct Frame<'s, 't> {
    name: Cow<'s, [u8]>,
    sequence: u64,
    content: Edits<'s>,
    builder: Builder<'t>,
}

/// Writes the tree and returns its root page. Nested buckets use an explicit stack, because they
/// can be nested deeply enough to overflow the call stack.
fn build<'s: 't, 't>(
    tx: &mut Transaction<'t>,
    fill_bytes: usize,
    content: Edits<'s>,
    each: &mut dyn FnMut(),
) -> Result<u64> {
    let page_size = tx.page_size();
    let new_frame = |name, sequence, content| Frame {
        name,
        sequence,
        content,
        builder: Builder::packed(page_size, fill_bytes),
    };
    let mut above = Vec::new();
    let mut current = new_frame(Cow::Borrowed(&[][..]), 0, content);
    loop {
        match current.content.next().transpose()? {
            Some((name, Edit::Bucket(bucket))) => {
                if !matches!(bucket.source, Source::New) {
                    return Err(contradiction(&name, "of another database"));
                }
                each();
                let sequence = bucket.sequence.unwrap_or(0);
                let below = new_frame(name, sequence, bucket.edits);
                above.push(std::mem::replace(&mut current, below));
            }
            Some((key, Edit::Put(value))) => {
                each();
                current.builder.push_item(tx, LeafItem { flags: 0, key, value }, NO_PAGE)?;
            }
            Some((_, Edit::Delete)) => {}
            None => {
                let is_root = above.is_empty();
                let built = current.builder.finish(tx, !is_root)?;
                let Some(parent) = above.pop() else {
                    return match built {
                        Built::Paged(root) => Ok(root),
                        Built::Inline(_) => unreachable!("the root bucket is never inline"),
                    };
                };
                let item = LeafItem {
                    flags: BUCKET_FLAG,
                    key: current.name,
                    value: Cow::Owned(built.into_value(current.sequence)),
                };
                current = parent;
                current.builder.push_item(tx, item, NO_PAGE)?;
            }
        }
    }
}
