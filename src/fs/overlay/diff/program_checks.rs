//! The warnings of an application, such as etcd, on changes to its own buckets.

use super::pending::{Change, ChangeKind, Pending};
use crate::fs::overlay::change_set::changes::{self, refusal_of_deletion};
use crate::fs::overlay::ino::Ino;
use crate::fs::overlay::merged::Merged;
use crate::fs::overlay::staged::Entry;
use crate::fs::program::names::{self, KeyKind};
use crate::fs::program::{Program, RawEdits, TREE};
use crate::value::warning::Warning;

/// The checks of an application on changes to its own buckets.
pub(super) struct ProgramChecks<'a> {
    program: &'a dyn Program,
    raw_edits: Box<dyn RawEdits + 'a>,
    old: Merged<'a>,
}

impl<'a> ProgramChecks<'a> {
    /// Prepares the checks of changes to the tree `old`, if its database belongs to an application.
    pub fn of(old: Merged<'a>) -> Option<ProgramChecks<'a>> {
        let program = old.base.program()?;
        Some(ProgramChecks { program, raw_edits: program.raw_edits(old.base.snapshot()), old })
    }

    /// Returns true if the deletion of the entry at `path` gets a warning.
    pub fn warns_of_deletion(&self, path: &[Vec<u8>]) -> bool {
        refusal_of_deletion(self.program, path).is_some() || self.raw_edits.effect(path).is_some()
    }

    /// Returns the gravest warning on this change to the tree `new`.
    pub fn warning(&self, change: &Change<'_>, new: Merged<'_>) -> Option<Warning> {
        if let Some(refusal) = startup_refusal(self.program, change, new) {
            return Some(refusal);
        }
        self.effect_on_keys(&change.pending).or_else(|| self.unserved_bucket(&change.pending))
    }

    /// Returns the warning on a new top-level bucket that the application never reads.
    fn unserved_bucket(&self, pending: &Pending<'_>) -> Option<Warning> {
        let [name] = &*pending.path else {
            return None;
        };
        let is_new = pending.bucket
            && matches!(pending.kind, ChangeKind::Added | ChangeKind::Moved)
            && matches!(self.old.find(Ino::ROOT, name), Ok(None));
        let is_leftover = pending.warnings.iter().any(Warning::is_leftover);
        (is_new && !is_leftover && self.raw_edits.is_foreign_bucket(name)).then(|| {
            Warning::Misread(format!(
                "{} never serves this bucket; keys with this prefix belong in {TREE}/{}/",
                self.program.title(),
                String::from_utf8_lossy(&names::path(name, KeyKind::Leaf))
            ))
        })
    }

    /// Returns the warning on a change that the application's clients would notice.
    fn effect_on_keys(&self, pending: &Pending<'_>) -> Option<Warning> {
        // A sequence has no effect, and the entries of a new bucket are changes of their own.
        if pending.bucket && matches!(pending.kind, ChangeKind::Added | ChangeKind::Changed) {
            return None;
        }
        let mut paths = pending.from.as_deref().into_iter().chain([&*pending.path]);
        let effect = paths.find_map(|path| self.raw_edits.effect(path))?;
        Some(Warning::Misread(effect.to_owned()))
    }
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
    changes::startup_refusal(program, &pending.path, change.new)
}
