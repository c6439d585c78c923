//! Stages the changes of `boltfs update` and `boltfs rm --where`.
//!
//! All records are read before the first change is staged, so a filter sees each stored value once.

use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;

use super::source::{Event, Source, describe_unknown};
use crate::fs::overlay::Content;
use crate::fs::vfs;
use crate::guard::rules;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging;
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::Phase;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::line;
use crate::ops::direct::path::PathEntry;
use crate::ops::direct::spelling::lookup_printed;
use crate::ops::direct::steps::store_value;
use crate::ops::direct::vfs_failure;
use crate::ops::direct::walk::FoundKey;
use crate::store::Store;
use crate::value::filter::{FilterError, LostMember, Place, Program, Record, unknown_names};
use crate::value::name::MAX_NAME;

/// The edit of a selected record.
#[derive(Clone, Copy)]
pub enum Action<'a> {
    /// The record gets the result of this filter.
    Update(&'a Program),
    /// The key is deleted.
    Delete,
}

/// The effect of an [`Action`] on one record.
#[derive(Clone)]
enum Change {
    Store { content: Arc<Content>, is_encoded: bool, lost_member: Option<LostMember> },
    Delete,
}

impl Action<'_> {
    fn change(self, record: &Record<'_>, place: &dyn Place) -> Result<Option<Change>, FilterError> {
        let Action::Update(filter) = self else {
            return record.verify_decoded().map(|()| Some(Change::Delete));
        };
        Ok(record.update(filter, place)?.map(|update| Change::Store {
            content: Arc::new(update.content.into()),
            is_encoded: record.encoding.is_encoded(),
            lost_member: update.lost_member,
        }))
    }
}

/// Stages `action` for the records at and below `entries` that `condition` selects. The database must
/// be [prepared](super::prepare).
///
/// # Errors
/// A filter fails for a record, or a part of `entries` cannot be read.
pub fn stage(
    store: &Store,
    entries: Vec<PathEntry>,
    condition: Option<&Program>,
    action: Action<'_>,
) -> Result<()> {
    if entries.iter().any(|entry| entry.name.is_empty()) {
        // An unset variable leaves such a path.
        return Err(Failure::new(
            "a path names the whole database",
            "name the buckets: --glob '*' matches all of them",
        ));
    }
    let source = Source { store, vfs: &store.vfs(), condition };
    let mut changes = Vec::new();
    let end = source.for_each_selected(
        source.walk(entries),
        |record, place, _| action.change(record, place),
        |event| match event {
            Event::Selected { key, result, .. } => {
                changes.extend(result.clone().map(|change| (key.clone(), change)));
                Continue(())
            }
            Event::Unreadable(failure) => Break(failure),
        },
    );
    let encrypted = match end {
        Continue(encrypted) => encrypted,
        Break(failure) => return Err(failure.with(Note::fact("nothing was changed"))),
    };
    if let Some(warning) = encrypted.warning("skipped") {
        logging::warn(warning);
    }

    let filter = if let Action::Update(filter) = action { Some(filter) } else { None };
    let programs: Vec<_> = condition.into_iter().chain(filter).collect();
    let unknown = unknown_names(&programs).into_iter().map(|name| describe_unknown(&name));
    if changes.is_empty() {
        // A second run of a correct migration no longer finds the member that it has removed.
        unknown.for_each(logging::warn);
    } else {
        store.add_unsafe(rules::UNKNOWN_MEMBER, unknown);
    }

    let tick = store.progress.each(Phase::Staging, changes.len() as u64);
    for (key, change) in changes {
        tick();
        stage_change(&source, &key, change).map_err(|e| vfs_failure(store, &key.path(), &e))?;
    }
    Ok(())
}

fn stage_change(source: &Source<'_>, key: &FoundKey, change: Change) -> vfs::Result<()> {
    let (vfs, dir) = (source.vfs, key.dir());
    let file_name = || {
        let shortened =
            if key.name.len() > MAX_NAME { lookup_printed(vfs, dir, &key.name)?.1 } else { None };
        Ok::<_, vfs::Error>(shortened.unwrap_or_else(|| key.name.clone()))
    };
    let Change::Store { content, is_encoded, lost_member } = change else {
        return vfs.unlink(dir, &file_name()?);
    };
    if let Some(lost) = lost_member {
        let path = key.path();
        source.store.add_unsafe_at(rules::LOST_MEMBER, &path, describe_loss(&path, &lost));
    }
    let file = if dir.is_in_key_tree() {
        let name = file_name()?;
        store_value(vfs, dir, &name, content)?;
        vfs.lookup(dir, &name)?.ino
    } else {
        vfs.put_key(dir, &source.place(key).bytes().ok_or(vfs::Error::NotFound)?, content)?
    };
    if is_encoded { vfs.mark_as_shown(file) } else { Ok(()) }
}

fn describe_loss(path: &str, lost: &LostMember) -> String {
    let path = path.maybe_quote();
    let text = match lost {
        LostMember::Removed(member) => format!(
            "{path} loses its member {member}; to keep it, assign to the parts that change, as in \
             .a.b = 3, and to remove it, write del({member})"
        ),
        LostMember::Nulled { parent, member } if parent.is_empty() => format!(
            "{path} loses the value of {member}, which becomes null; to skip the records that lack \
             the source member, add --where 'has(\"NAME\")' with its name"
        ),
        LostMember::Nulled { parent, member } => format!(
            "{path} loses the value of {parent}{member}, which becomes null; to rename OLD only in \
             the objects that have it, write ({parent} | select(has(\"OLD\"))) |= ({member} = .OLD | \
             del(.OLD))"
        ),
    };
    line(&text).into_owned()
}
