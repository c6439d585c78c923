//! Read-ahead: finds the files that a reader is likely to open next.

use crate::bolt::page::ELEMENT_SIZE;
use crate::overlay::Ino;
use crate::overlay::base::listing_order::Elements;
use crate::vfs::{Result, Vfs};

/// An unedited file of the base.
pub struct Sibling<'a> {
    /// The inode number.
    pub ino: Ino,
    /// The file's [location](Vfs::place_of) in the database.
    pub place: u64,
    /// The complete rendered content.
    pub content: &'a [u8],
}

impl Vfs {
    /// Returns the ID of the page that holds the element of `ino`, or `None` if the node is not in
    /// the base. In a key tree, adjacent files are on different pages, so each record gets its own
    /// number above all page IDs. Collisions are rare.
    pub fn place_of(&self, ino: Ino) -> Option<u64> {
        /// Numbers reserved for the records of one page.
        const RECORDS_PER_PAGE: u64 = 64;
        if ino.undecoded().is_some() {
            return None;
        }
        let (_, offset) = ino.element()?;
        let page = self.snapshot().pgid_at(offset);
        if !ino.is_in_key_tree() {
            return Some(page);
        }
        let meta = self.snapshot().meta();
        let offset_in_page = offset % u64::from(meta.page_size.max(1));
        let record_index = offset_in_page / ELEMENT_SIZE as u64 % RECORDS_PER_PAGE;
        let first_place_of_page = meta
            .hwm
            .saturating_add(page.saturating_mul(RECORDS_PER_PAGE));
        Some(first_place_of_page.saturating_add(record_index))
    }

    /// Calls `each` with the files from `first` on, in listing order, until it returns `false`.
    /// Includes only unedited base files of 1 to `max_len` bytes.
    ///
    /// # Errors
    /// Damage at `first`. Damage further on ends the walk.
    pub fn siblings(
        &self,
        first: Ino,
        max_len: usize,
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
            if element.is_bucket() || element.value.is_empty() || element.value.len() > max_len {
                continue;
            }
            let ino = dir.ino(&element)?;
            let form = self.form(ino);
            let is_staged = self.read_staged().node(ino).is_some();
            if is_staged || self.text_cache.len(&element, form) > max_len as u64 {
                continue;
            }
            let Some(place) = self.place_of(ino) else {
                continue;
            };
            let wants_more = self.text_cache.read(&element, form, 0, max_len, |content| {
                each(Sibling {
                    ino,
                    place,
                    content,
                })
            });
            if !wants_more {
                break;
            }
        }
        Ok(())
    }
}
