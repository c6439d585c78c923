//! Compares two states of the tree key by key, and reports each difference as added, changed,
//! deleted or moved.

use super::dir_pair::{DirPair, Subdir};
use super::pending::{Change, ChangeKind, Each, Selection};
use super::source::SourceSearch;
use crate::bolt::Result;
use crate::keyspace::Program;
use crate::overlay::commit::startup_check::{refusal, refusal_of_deletion};
use crate::overlay::commit::stored_value::StoreRules;
use crate::overlay::ino::Ino;
use crate::overlay::key_tree::key_changes::compare_keys;
use crate::overlay::merged::Merged;
use crate::overlay::staged::Entry;
use crate::programs;
use crate::view::warning::Warning;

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
    each: &mut Each<'_>,
) -> Result<()> {
    let program = programs::of(new.base.snapshot());
    let mut path: Vec<Vec<u8>> = Vec::new();
    // An explicit stack, since deeply nested buckets would overflow the call stack. A directory is
    // freed when its last entry is reached, and `None` keeps its level on the stack.
    let open = |below| DirPair::new(old, new, below, rules).map(|pair| Some(Box::new(pair)));
    let mut stack = vec![open(Subdir::existing(Ino::ROOT))?];
    let sources = SourceSearch::new(old, new, rules);
    while let Some(top) = stack.last_mut() {
        let next = top.as_mut().and_then(|pair| pair.entries.next());
        let (Some(pair), Some(entries)) = (top.as_mut(), next) else {
            stack.pop();
            path.pop();
            continue;
        };
        path.push(entries.key.to_vec());
        let is_deletion = entries.new == Some(Entry::Whiteout);
        if is_deletion
            && selection == Selection::WithoutDeletions
            && program.is_none_or(|program| refusal_of_deletion(program, &path).is_none())
        {
            path.pop();
            continue;
        }
        let mut with_refusals = |mut change: Change<'_>| {
            if let Some(program) = program
                && let Some(refusal) = startup_refusal(program, &change, new)
            {
                change.pending.warnings.push(refusal);
            }
            each(change)
        };
        let (below, flow) = pair.compare(&entries, &path, &sources, &mut with_refusals)?;
        if flow.is_break() {
            break;
        }
        match below {
            Some(below) if below.ino.tree().is_some() => {
                if compare_keys(old, new, rules, selection, each)?.is_break() {
                    break;
                }
                path.pop();
            }
            Some(below) => {
                if pair.entries.peek().is_none() {
                    *top = None;
                }
                stack.push(open(below)?);
            }
            None => {
                path.pop();
            }
        }
    }
    Ok(())
}

/// Returns the reason why `program` would not start after this change to the tree `new`.
fn startup_refusal(program: &dyn Program, change: &Change<'_>, new: Merged<'_>) -> Option<Warning> {
    let pending = &change.pending;
    let vacated = match &pending.from {
        Some(from) => Some(&from[..]),
        None => (pending.kind == ChangeKind::Deleted).then_some(&*pending.path),
    };
    // Without a whiteout, another bucket has taken the place of the old one.
    if let Some(path) = vacated
        && let Some(top_level) = path.first()
        && new.staged.entry(Ino::ROOT, top_level) == Some(Entry::Whiteout)
        && let Some(warning) = refusal_of_deletion(program, path)
    {
        return Some(warning);
    }
    // Of a bucket that stays, only the sequence number changes.
    let is_stored = match pending.kind {
        ChangeKind::Deleted => false,
        ChangeKind::Changed => !pending.bucket,
        ChangeKind::Added | ChangeKind::Moved => true,
    };
    if !is_stored {
        return None;
    }
    refusal(program, &pending.path, change.new)
}
