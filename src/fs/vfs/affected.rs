//! Lists every entry that a commit affects, including the content of deleted and streamed buckets.
//!
//! The list serves estimates. It passes over damage, which the commit itself reports.

use std::ops::ControlFlow;

use super::{StagedSnapshot, Vfs};
use crate::bolt::{Edit, Source};
use crate::fs::overlay::{self, Ino, ListingPosition, NodeKind};

/// A key or bucket that a commit adds, changes or deletes.
pub struct Affected<'a> {
    /// The key in its bucket.
    pub key: &'a [u8],
    /// The value that the commit replaces or deletes.
    pub old_value: Option<&'a [u8]>,
    /// True if the commit stores a value.
    pub gets_value: bool,
}

type Visitor<'f> = dyn FnMut(Affected<'_>) -> ControlFlow<()> + 'f;

impl Vfs {
    /// Calls `each` with the entries that a commit of `snapshot` affects, until it breaks.
    pub fn for_each_affected(&self, snapshot: &StagedSnapshot, each: &mut Visitor<'_>) {
        let is_stopped = self.any_change(snapshot, |change| {
            let key = change.pending.path.last().map_or(&[][..], |key| key);
            let entry = Affected { key, old_value: change.old, gets_value: change.new.is_some() };
            each(entry).is_break()
                || (change.deleted_bucket)
                    .is_some_and(|bucket| self.visit_deleted(snapshot, bucket, each).is_break())
        });
        if !is_stopped.unwrap_or(false) && self.has_bulk_content() {
            let _ = self.visit_streamed(snapshot, each);
        }
    }

    /// Returns true if a commit of `snapshot` writes to the bucket with the application's keys.
    pub fn edits_key_space(&self, snapshot: &StagedSnapshot) -> bool {
        let Some(program) = self.program() else {
            return false;
        };
        let records = program.names().records.as_bytes();
        self.pending_revision_bump().is_some()
            || self
                .any_change(snapshot, |change| {
                    let top = change.pending.path.first();
                    top.is_some_and(|top| top == records || crate::fs::program::is_tree(top))
                })
                .unwrap_or(false)
    }

    fn visit_deleted(
        &self,
        snapshot: &StagedSnapshot,
        bucket: Ino,
        each: &mut Visitor<'_>,
    ) -> ControlFlow<()> {
        let old = self.merged(snapshot.last_commit.staged());
        let new = self.merged(&snapshot.staged);
        let mut todo = vec![bucket];
        while let Some(dir) = todo.pop() {
            for entry in old.list(dir, ListingPosition::Start).into_iter().flatten().flatten() {
                let ino = entry.found.ino;
                let mut value = None;
                if entry.found.kind == NodeKind::File {
                    let committed = snapshot.last_commit.value_of(&self.base, ino).ok().flatten();
                    value = committed.or(entry.found.element.map(|element| element.value.into()));
                } else if new.place(ino).is_none_or(|(to, _)| to == dir) || !new.is_linked(ino) {
                    // The bucket was not moved out.
                    todo.push(ino);
                }
                each(Affected { key: entry.key, old_value: value.as_deref(), gets_value: false })?;
            }
        }
        ControlFlow::Continue(())
    }

    /// Visits the content of the new buckets, which are staged empty.
    fn visit_streamed(&self, snapshot: &StagedSnapshot, each: &mut Visitor<'_>) -> ControlFlow<()> {
        let tree = self.merged(&snapshot.staged);
        let changes = overlay::changes(tree, self.rules(&snapshot.last_commit), None);
        let mut stack = Vec::from_iter(changes.map(|it| (self.with_bulk_content(it).edits, false)));
        while let Some((edits, is_new)) = stack.last_mut() {
            let Some(Ok((key, edit))) = edits.next() else {
                stack.pop();
                continue;
            };
            if *is_new {
                each(Affected { key: &key, old_value: None, gets_value: true })?;
            }
            if let Edit::Bucket(bucket) = edit {
                stack.push((bucket.edits, matches!(bucket.source, Source::New)));
            }
        }
        ControlFlow::Continue(())
    }
}
