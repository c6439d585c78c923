//! Collects everything that speaks against a commit of the staged edits.

use super::edit_notes::{Inspection, UnsafeEdit};
use crate::fs::vfs::StagedSnapshot;
use crate::guard::refusal::join;
use crate::guard::{self, Consent, Objection, Rule, rules};
use crate::host::failure::{Failure, Result};
use crate::host::file::openers;
use crate::host::terminal::message::Message;
use crate::store::Store;

/// The finding behind an objection to a commit.
pub(super) enum Ground<'a> {
    /// The commit would destroy other data than the edits replace.
    Loss(Failure),
    /// A change has a warning that stops the commit.
    Edit(&'a UnsafeEdit),
    /// Only the origin of the edits reveals that they are unsafe, for this reason.
    Origin(String),
    /// An error has ended the inspection.
    NotInspected,
    /// The commit will get no undo record.
    NoUndoRecord(Message),
}

/// An objection to a commit.
pub(super) type CommitObjection<'a> = Objection<'a, Ground<'a>>;

impl Store {
    /// Adds `warnings` about unsafe edits that only the origin of the staged edits reveals.
    pub fn add_unsafe(&self, rule: &'static Rule, warnings: impl IntoIterator<Item = String>) {
        let objections = warnings.into_iter().map(|warning| Objection::new(rule, warning));
        self.known_unsafe.lock().extend(objections);
    }

    /// Like [`add_unsafe`](Self::add_unsafe), for a `warning` about the key or bucket at the printed
    /// `path`, which `--allow` can name.
    pub fn add_unsafe_at(&self, rule: &'static Rule, path: &str, warning: String) {
        let path = Some(path.to_owned().into());
        self.known_unsafe.lock().push(Objection { rule, path, detail: warning });
    }

    /// Like [`guard::verify`], for a check that ends a command before its commit. The refusal is
    /// [complete](Self::complete_refusal).
    pub fn verify(
        &self,
        rule: &'static Rule,
        consent: Consent,
        check: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        guard::verify(rule, consent, check).map_err(|refusal| self.complete_refusal(refusal))
    }

    /// Completes a `refusal` that ends a command before its commit, and that `--force` overrides. It
    /// gets every loss that the commit would be refused for, since the option overrides those too.
    pub fn complete_refusal(&self, refusal: Failure) -> Failure {
        if self.overwrites_only_copy() {
            // Only the check of the whole file finds a rollback.
            self.verdict();
        }
        let losses = self.losses(&self.vfs.staged_snapshot());
        let others = losses.iter().map(|loss| loss.detail.clone());
        let failures = [refusal.clone()].into_iter().chain(others).collect();
        join(failures, &losses, Consent::NONE).unwrap_or(refusal)
    }

    /// Returns the unsafe edits that an inspection of the staged edits cannot find.
    pub(super) fn unsafe_by_origin(&self) -> Vec<Objection<'static, String>> {
        let mut objections = self.known_unsafe.lock().clone();
        objections.extend(self.objection_to_cleanup());
        objections
    }

    /// Returns the objections of [`add_unsafe`](Self::add_unsafe) if the edits change nothing, and so
    /// no commit reports them.
    pub fn unsafe_without_change(&self) -> Vec<Objection<'static, String>> {
        let objections = self.known_unsafe.lock().clone();
        let is_unreported = !objections.is_empty() && !self.may_have_changes();
        if is_unreported { objections } else { Vec::new() }
    }

    /// Returns the objections to a commit of `staged` that are known before the write. What a failed
    /// `inspection` has found until its error counts too.
    pub(super) fn objections<'a>(
        &self,
        staged: &StagedSnapshot,
        inspection: &'a Inspection,
    ) -> impl Iterator<Item = CommitObjection<'a>> + use<'a> {
        let losses = self.losses(staged).into_iter().map(|loss| loss.map(Ground::Loss));
        let of_origin = self.unsafe_by_origin().into_iter().map(|it| it.map(Ground::Origin));
        let edits = inspection.unsafe_edits.iter().map(|edit| Objection {
            rule: edit.rule,
            path: Some(edit.path.as_str().into()),
            detail: Ground::Edit(edit),
        });
        let error = inspection.outcome.as_ref().err();
        let error = error.map(|_| Objection::new(rules::NOT_INSPECTED, Ground::NotInspected));
        losses.chain(of_origin).chain(edits).chain(error)
    }

    /// Returns the objections that concern the file, and not the edits.
    fn losses(&self, staged: &StagedSnapshot) -> Vec<Objection<'static>> {
        let mut losses = Vec::new();
        // An application that cannot see the lock may have started since the database was opened.
        // If the store holds a lease, no other process has the file open.
        let database = self.original.as_ref().unwrap_or(&self.base);
        if self.route.writes_database()
            && !self.lease.is_held()
            && let Err(failure) = openers::refuse_writer(database.file(), self.path())
        {
            losses.push(Objection::new(rules::HIDDEN_WRITER, failure));
        }
        if let Err(failure) = self.refuse_overwriting_lost_commit() {
            losses.push(Objection::new(rules::LOST_COMMIT, failure));
        }
        losses.extend(self.known_rollback_objection());
        if let Some(data_dir) = self.route.data_dir() {
            losses.extend(data_dir.objections(&self.vfs, staged));
        }
        losses
    }
}
