//! A fast listing of an intact, unedited bucket, for commands that visit all of its keys. It
//! computes no attributes, and a name or a content only on request.

use std::borrow::Cow;
use std::ops::ControlFlow;

use super::Vfs;
use crate::bolt::Element;
use crate::fs::overlay::base::Elements;
use crate::fs::overlay::{Form, Ino};
use crate::value::name::{NameStyle, Parent};
use crate::value::text;

/// An entry of [`Vfs::scan`].
pub struct ScannedEntry<'a> {
    element: &'a Element<'a>,
    style: NameStyle,
    form: &'a Form,
    /// The inode number, if the entry is a bucket.
    pub bucket: Option<Ino>,
}

impl ScannedEntry<'_> {
    /// Appends the name to `out`, whole also if a file name would be shortened.
    #[inline]
    pub fn name_into(&self, out: &mut Vec<u8>) {
        self.style.encode_whole_into(out, self.element.key, Parent::Other);
    }

    /// Returns the file content of a key.
    #[inline]
    pub fn content(&self) -> Cow<'_, [u8]> {
        match self.form {
            // The usual form is inlined.
            Form::Text => text::shown(self.element.value),
            form => form.shown(self.element.value),
        }
    }
}

/// The result of [`Vfs::scan`].
pub enum ScanEnd {
    /// The callback has stopped the scan. A scan or a `readdir` continues at this cookie.
    Stopped(u64),
    /// The bucket has no more entries.
    Complete,
}

impl Vfs {
    /// Calls `each` with the entries of `dir` after `cookie` (0: from the start), until it breaks.
    ///
    /// Returns `None` if these entries have to be listed with [`readdir`](Self::readdir): `dir` is
    /// no plain bucket or is damaged, an edit is staged, or the file was truncated. The caller must
    /// then discard all that `each` has seen.
    pub fn scan(
        &self,
        dir: Ino,
        cookie: u64,
        mut each: impl FnMut(ScannedEntry<'_>) -> ControlFlow<()>,
    ) -> Option<ScanEnd> {
        if !self.is_unedited_bucket(dir) || !self.read_staged().is_empty() {
            return None;
        }
        let base_dir = self.base.dir(dir).ok()?.filter(|dir| !self.base.is_damaged(dir))?;
        let elements = match cookie {
            0 => self.base.elements(&base_dir),
            offset => self.base.elements_after(&base_dir, offset).ok()?,
        };
        let Elements::Walk(mut cursor) = elements else {
            return None;
        };
        let style = self.options.view.names;
        let form = &self.form(dir);
        let mut end = ScanEnd::Complete;
        for element in &mut cursor {
            let element = element.as_ref().ok()?;
            let bucket = if element.is_bucket() { Some(base_dir.ino(element).ok()?) } else { None };
            if each(ScannedEntry { element, style, form, bucket }).is_break() {
                end = ScanEnd::Stopped(element.offset);
                break;
            }
        }
        (!cursor.is_disordered() && !self.snapshot().map().has_lost_any()).then_some(end)
    }
}
