//! Read-ahead: the content of files that a reader is likely to open next.

use crate::fs::overlay::Ino;
use crate::fs::vfs::Vfs;

impl Vfs {
    /// Appends the complete rendered content of `ino` to `out`, if `ino` is an unedited and
    /// readable file of the base with at most `max_len` bytes. The caller must verify afterwards
    /// that the map has lost no bytes.
    pub fn read_ahead(&self, ino: Ino, max_len: usize, out: &mut Vec<u8>) {
        let Ok(Some(element)) = self.base.element(ino) else {
            return;
        };
        if element.is_bucket() || element.value.len() > max_len {
            return;
        }
        if self.read_staged().node(ino).is_some() {
            return;
        }
        let form = self.form(ino);
        self.text_cache
            .read(&element, form, 0, max_len + 1, |content| {
                if content.len() <= max_len {
                    out.extend_from_slice(content);
                }
            });
    }
}
