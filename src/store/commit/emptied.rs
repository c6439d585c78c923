//! The note on the buckets that a commit has emptied. A count of deleted keys looks the same whether
//! a wrong bound has selected all of them or not.
//!
//! A bucket counts if it remains, is empty, and has lost at least two entries.

use std::cmp::Reverse;

use crate::bolt::Committed;
use crate::bolt::writer::EmptiedBucket;
use crate::fs::overlay::naming;
use crate::host::terminal::message::Note;
use crate::host::text::visible::line;
use crate::store::{CommitState, Store};

/// The number of buckets that the note names.
const MAX_NAMED: usize = 3;

impl CommitState {
    /// Records the buckets that `committed` has emptied. The writer counts all changes since the
    /// mount, so later commits list them again.
    pub(super) fn remember_emptied(&mut self, committed: &Committed) {
        self.emptied.extend(committed.emptied.iter().map(|bucket| bucket.path.clone()));
    }
}

impl Store {
    /// Names the largest buckets that `committed` has emptied, and no earlier commit of the mount.
    pub(super) fn note_on_emptied(
        &self,
        written: &CommitState,
        committed: &Committed,
    ) -> Option<Note> {
        // An undo removes what its commit has added, and boltfs rewrites buckets of etcd itself.
        if self.undo.is_some() || self.vfs.program().is_some() {
            return None;
        }
        let is_new = |bucket: &&EmptiedBucket| !written.emptied.contains(&bucket.path);
        let mut emptied: Vec<_> = committed.emptied.iter().filter(is_new).collect();
        if emptied.is_empty() {
            return None;
        }
        emptied.sort_by_key(|bucket| Reverse(bucket.entries));
        let describe = |bucket: &&EmptiedBucket| {
            let path = naming::shown_path(&bucket.path, &self.vfs.options().view);
            format!("{}/ (all {} entries)", line(&path), bucket.entries)
        };
        let mut names: Vec<_> = emptied.iter().take(MAX_NAMED).map(describe).collect();
        if emptied.len() > MAX_NAMED {
            names.push(format!("and {} more", emptied.len() - MAX_NAMED));
        }
        let verb = if self.route.is_dry_run() { "would empty" } else { "emptied" };
        Some(Note::fact(format!("{verb} {}", names.join(", "))).quoting_data())
    }
}
