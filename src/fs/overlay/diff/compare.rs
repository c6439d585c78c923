//! Compares two states of the tree key by key, and reports each difference as added, changed,
//! deleted or moved.

use std::ops::ControlFlow;

use super::dir_pair::{DirPair, Subdir};
use super::pending::{Change, ChangeKind, ChangeVisitor, Selection};
use super::source::SourceSearch;
use crate::bolt::Result;
use crate::fs::overlay::commit::startup_check::{refusal, refusal_of_deletion};
use crate::fs::overlay::commit::stored_value::StoreRules;
use crate::fs::overlay::ino::Ino;
use crate::fs::overlay::key_tree::key_changes::compare_keys;
use crate::fs::overlay::merged::Merged;
use crate::fs::overlay::staged::Entry;
use crate::fs::program::Program;
use crate::value::warning::Warning;

/// A directory whose entries are being compared.
struct OpenDir<'a> {
    pair: Box<DirPair<'a>>,
    /// The number of keys in the directory's path.
    depth: usize,
}

/// Passes the differences between `old` and `new`, which share a base, to `each` in tree order,
/// until it returns `ControlFlow::Break`.
///
/// # Errors
/// Damage in an edited part of the database.
pub fn compare(
    old: Merged<'_>,
    new: Merged<'_>,
    rules: StoreRules<'_>,
    selection: Selection,
    each: &mut ChangeVisitor<'_>,
) -> Result<()> {
    let program = new.base.program();
    let open_dir = |subdir, depth| -> Result<OpenDir<'_>> {
        let pair = Box::new(DirPair::new(old, new, subdir, rules)?);
        Ok(OpenDir { pair, depth })
    };
    // The keys from the root to the current entry. Each directory on the stack is above that
    // entry, so the directory's own path is `path[..depth]`.
    let mut path: Vec<Vec<u8>> = Vec::new();
    // An explicit stack, since deeply nested buckets would overflow the call stack.
    let mut stack = vec![open_dir(Subdir::existing(Ino::ROOT), path.len())?];
    let sources = SourceSearch::new(old, new, rules);

    while let Some(OpenDir { pair, depth }) = stack.last_mut() {
        let Some(entries) = pair.entries.next() else {
            stack.pop();
            continue;
        };
        path.truncate(*depth);
        path.push(entries.key.to_vec());
        let is_deletion = entries.new == Some(Entry::Whiteout);
        if is_deletion && !is_deletion_reported(selection, program, &path) {
            continue;
        }

        let mut report_change = |mut change: Change<'_>| {
            if let Some(program) = program
                && let Some(refusal) = startup_refusal(program, &change, new)
            {
                change.pending.warnings.push(refusal);
            }
            each(change)
        };
        let subdir = match pair.compare(&entries, &path, &sources, &mut report_change)? {
            ControlFlow::Break(()) => break,
            ControlFlow::Continue(None) => continue,
            ControlFlow::Continue(Some(subdir)) => subdir,
        };

        let is_key_tree = subdir.ino.tree().is_some();
        if is_key_tree {
            if compare_keys(old, new, rules, selection, each)?.is_break() {
                break;
            }
            continue;
        }
        // Free a finished directory before descending, so that deep nesting takes little memory.
        if pair.entries.peek().is_none() {
            stack.pop();
        }
        stack.push(open_dir(subdir, path.len())?);
    }
    Ok(())
}

/// Returns true if the deletion of the entry at `path` is reported. A deletion that keeps `program`
/// from starting is reported with any `selection`.
fn is_deletion_reported(
    selection: Selection,
    program: Option<&dyn Program>,
    path: &[Vec<u8>],
) -> bool {
    selection == Selection::All
        || program.is_some_and(|program| refusal_of_deletion(program, path).is_some())
}

/// Returns the reason why `program` would not start after this change to the tree `new`.
fn startup_refusal(program: &dyn Program, change: &Change<'_>, new: Merged<'_>) -> Option<Warning> {
    let pending = &change.pending;
    let vacated_path = match &pending.from {
        Some(from) => Some(&from[..]),
        None => (pending.kind == ChangeKind::Deleted).then_some(&*pending.path),
    };
    // Without a whiteout, another bucket has taken the place of the old one.
    if let Some(path) = vacated_path
        && let Some(top_level) = path.first()
        && new.staged.entry(Ino::ROOT, top_level) == Some(Entry::Whiteout)
        && let Some(warning) = refusal_of_deletion(program, path)
    {
        return Some(warning);
    }
    // A changed bucket only gets a new sequence number, which is not checked.
    let stores_entry = match pending.kind {
        ChangeKind::Deleted => false,
        ChangeKind::Changed => !pending.bucket,
        ChangeKind::Added | ChangeKind::Moved => true,
    };
    if !stores_entry {
        return None;
    }
    refusal(program, &pending.path, change.new)
}
