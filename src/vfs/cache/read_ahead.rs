//! Finds the files that a reader will want next.

use crate::overlay::Ino;
use crate::overlay::base::listing_order::Elements;
use crate::vfs::{Result, Vfs};

/// A file as it was at mounting, which nobody has edited.
pub struct Sibling<'a> {
    /// The node.
    pub ino: Ino,
    /// [Where](Vfs::place_of) it is in the database.
    pub place: u64,
    /// All that is shown of it.
    pub content: &'a [u8],
}

impl Vfs {
    /// The number of the page of the database that the element of `ino` is on; `None` for a node
    /// that is not of the base. In a tree of keys neighbours are on different pages, so there each
    /// record has a number of its own, beyond those of pages. Few share one.
    pub fn place_of(&self, ino: Ino) -> Option<u64> {
        /// Numbers for the records of a page.
        const RECORDS: u64 = 64;
        /// Bytes of an element at the start of a leaf page.
        const ELEMENT: u64 = 16;
        let (_, offset) = ino.element().filter(|_| ino.undecoded().is_none())?;
        let page = self.snapshot().pgid_at(offset);
        if !ino.is_in_tree() {
            return Some(page);
        }
        let meta = self.snapshot().meta();
        let in_page = offset % u64::from(meta.page_size.max(1));
        let record = in_page / ELEMENT % RECORDS;
        let first = meta.hwm.saturating_add(page.saturating_mul(RECORDS));
        Some(first.saturating_add(record))
    }

    /// Calls `each` with the files from `first` on, in the order of a listing, until it returns
    /// `false`. Only unedited files of the base count that have 1 to `longest` bytes.
    ///
    /// # Errors
    /// Damage at `first`. Damage further on ends the walk.
    pub fn siblings(
        &self,
        first: Ino,
        longest: usize,
        each: &mut dyn FnMut(Sibling<'_>) -> bool,
    ) -> Result<()> {
        let Some((dir, _)) = self.base.origin(first) else {
            return Ok(());
        };
        let (Some(dir), Some(element)) = (self.base.dir(dir)?, self.base.element(first)?) else {
            return Ok(());
        };
        let elements = match dir.keys {
            Some(_) => self.base.elements_after(&dir, element.offset)?,
            None => Elements::Walk(dir.bucket.iter_after(&element)),
        };
        let elements = elements.map_while(|e| e.ok());
        for element in std::iter::once(element).chain(elements) {
            if element.is_bucket() || element.value.is_empty() || element.value.len() > longest {
                continue;
            }
            let ino = dir.ino(&element)?;
            let form = self.form(ino);
            let is_staged = self.read_staged().node(ino).is_some();
            let fits = || self.shown.len(&element, form) <= longest as u64;
            if is_staged || !fits() {
                continue;
            }
            let Some(place) = self.place_of(ino) else {
                continue;
            };
            let more = self.shown.read(&element, form, 0, longest, |content| {
                each(Sibling {
                    ino,
                    place,
                    content,
                })
            });
            if !more {
                break;
            }
        }
        Ok(())
    }
}
