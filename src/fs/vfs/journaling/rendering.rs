//! Finds the edits of a journal whose meaning depends on the release that has written it.
//!
//! A partial write is journaled as an offset into the rendered value. The rendering is therefore a
//! part of the journal's format, and `tests/released/` pins it. But 0.5.0 and 0.6.0 render a few
//! values differently, and write identical journals. Later releases journal such a value whole.

use std::collections::HashMap;
use std::sync::Arc;

use super::replay::ReplayedJournal;
use crate::fs::journal::Op;
use crate::fs::overlay::{Form, Ino, naming};
use crate::fs::vfs::Vfs;
use crate::value::editable;

impl Vfs {
    /// Returns true if the releases differ in the content of the unedited file `ino`.
    pub(in crate::fs::vfs) fn has_two_renderings(&self, ino: Ino) -> bool {
        let (Form::Json(values, _), Ok(Some(element))) = (self.form(ino), self.base.element(ino))
        else {
            return false;
        };
        !element.is_bucket() && editable::has_two_renderings(element.value, values)
    }

    /// Replays `ops` on trial. Returns the paths of the edited files that keep a part of a value
    /// with two renderings. Nothing may be staged before, and nothing is staged afterwards.
    pub fn find_ambiguous_writes<'a>(&self, ops: impl Iterator<Item = Op<'a>>) -> Vec<String> {
        if !self.options.view.shows_json() {
            return Vec::new();
        }
        // The number of leading bytes that were overwritten, for each such file.
        let mut overwritten: HashMap<Ino, u64> = HashMap::new();
        let mut replayed = ReplayedJournal::default();
        for op in ops {
            if let Op::Write { at, .. } | Op::Resize { at, .. } = &op
                && let Ok(ino) = self.align_and_find(at, &replayed)
            {
                if self.staged_content(ino).is_none() && self.has_two_renderings(ino) {
                    overwritten.insert(ino, 0);
                }
                match (&op, overwritten.get_mut(&ino)) {
                    (Op::Write { offset, data, .. }, Some(len)) if offset <= len => {
                        let written = self.decrypt_from_journal(ino, data).map_or(0, |it| it.len());
                        *len = (*len).max(offset + written as u64);
                    }
                    (Op::Resize { size, .. }, Some(len)) if size <= len => {
                        overwritten.remove(&ino);
                    }
                    _ => {}
                }
            }
            if self.apply(&op, &mut replayed).is_err() {
                // The recovery itself reports this error.
                overwritten.clear();
                break;
            }
        }
        let staged = self.staged_snapshot().staged;
        self.staged.replace(Arc::default());
        let tree = self.merged(&staged);
        let files = overwritten.into_keys().filter(|&ino| tree.is_linked(ino));
        let mut paths: Vec<_> = files
            .filter_map(|ino| Some(naming::shown_path(&tree.path(ino)?, &self.options.view)))
            .collect();
        paths.sort();
        paths
    }
}
