//! The checks that an entry passes before it runs: permissions, and the refusals that differ
//! between etcd's releases and members.

use super::permissions::{Access, Caller, Reads, Scope, required_access};
use super::rules::{Ambiguity, Cause, Patch, ReleaseRules};
use super::{Applier, ReplayError};
use crate::etcd::membership::members::ConfChangeResult;
use crate::etcd::wal::answer::Answer;
use crate::etcd::wal::entry::{EntryData, RaftEntry};
use crate::etcd::wal::evaluate::{Action, Lookup};
use crate::etcd::wal::request::{KeyRange, Operation, Request, Txn};

impl<'a> Applier<'a> {
    /// Applies an entry, unless etcd refuses it.
    ///
    /// # Errors
    /// The entry cannot be parsed or is not supported.
    pub fn apply(&mut self, entry: &RaftEntry<'a>) -> Result<(), ReplayError> {
        let data = match entry.content {
            EntryData::Request(data) => data,
            EntryData::ConfChange(data) => return self.change_members(entry.index, data),
        };
        let request = Request::read(data);
        let mut request = request.map_err(|error| ReplayError::Entry(entry.index, error))?;
        if self.assumptions.drops_reads {
            drop_reads(&mut request);
        }
        if !self.admits(entry.index, data, &request) {
            self.refused += 1;
            return Ok(());
        }
        if let Request::Auth(change) = request {
            let id = Caller::read(data).request_id;
            self.refused += u64::from(!self.auth.change(change, id, &mut self.buckets));
            return Ok(());
        }
        self.perform(entry.index, request)
    }

    fn change_members(&mut self, index: u64, data: &[u8]) -> Result<(), ReplayError> {
        match self.members.apply_conf_change(data, self.minor) {
            ConfChangeResult::Applied => {}
            ConfChangeResult::Refused => self.refused += 1,
            ConfChangeResult::RefusedByDefault => self.note_ambiguity(index, Cause::SecondLearner),
            ConfChangeResult::Unreadable => {
                let reason = "is a membership change that boltfs does not know";
                return Err(ReplayError::Unknown(index, reason));
            }
        }
        Ok(())
    }

    fn note_ambiguity(&mut self, entry: u64, cause: Cause) {
        self.ambiguities.push(Ambiguity {
            entry,
            revision: self.revision,
            cause,
        });
    }

    /// Returns true if the request passes the checks that differ between releases and members.
    /// Notes an ambiguity if it passes only some of them.
    fn admits(&mut self, index: u64, data: &[u8], request: &Request<'a>) -> bool {
        let reads = if self.assumptions.drops_reads {
            Reads::Dropped
        } else {
            Reads::Checked
        };
        let refusal_by = |patch| {
            let patch = self.assumptions.patch.unwrap_or(patch);
            self.refusal(data, request, patch, reads)
        };
        let first_refusal = refusal_by(Patch::First);
        let latest_refusal = refusal_by(Patch::Latest);
        let cause = match (first_refusal, latest_refusal) {
            (None, None) if !self.reads_unavailable_revision(request) => return true,
            // The patch releases disagree, and it matters.
            (Some(cause), None) | (None, Some(cause)) if self.would_apply(request) => Some(cause),
            // This member writes nothing, but a member that drops the reads may.
            _ => self
                .is_applied_without_reads(data, request)
                .then_some(Cause::RefusedRead),
        };
        if let Some(cause) = cause {
            self.note_ambiguity(index, cause);
        }
        false
    }

    /// Returns true if another member applies the writes of a request that this one refuses. Up to
    /// 3.6, a member on which no client waits drops the reads before it checks the request.
    fn is_applied_without_reads(&self, data: &[u8], request: &Request<'a>) -> bool {
        if self.minor.is_some_and(|minor| minor >= 7) {
            return false;
        }
        let mut writes = request.clone();
        drop_reads(&mut writes)
            && self
                .refusal(data, &writes, Patch::Latest, Reads::Dropped)
                .is_none()
            && self.would_apply(&writes)
    }

    /// Returns the reason for which a patch release refuses the request before it runs.
    fn refusal(
        &self,
        data: &[u8],
        request: &Request<'a>,
        patch: Patch,
        reads: Reads,
    ) -> Option<Cause> {
        let minor = self.minor;
        let release = ReleaseRules { minor, patch };
        if release.counts_nested_puts() && self.alarms.refuses_nested_put(request) {
            return Some(Cause::NestedPutWithoutSpace);
        }
        let is_unchecked = !self.auth.is_enabled
            || matches!(request, Request::Nothing | Request::V2 { .. })
            || self.alarms.is_any_active() && !release.checks_permissions_under_alarm();
        if is_unchecked {
            return None;
        }
        let caller = Caller::read(data);
        let permits = |access| match access {
            Access::LeaseKeys(lease) => {
                let may_write = |range| self.auth.permits(&caller, Access::Write(range));
                release.trusts_root_with_leases() && self.auth.is_admin(caller.user)
                    // The root role permits every key or none, so one key decides.
                    || self.auth.is_admin(caller.user) && may_write(KeyRange::default())
                    || self.lease_keys(lease).all(may_write)
            }
            access => self.auth.permits(&caller, access),
        };
        let scope = Scope {
            whole_transaction: release.checks_whole_transaction(),
            reads,
        };
        let is_permitted =
            required_access(data, scope).is_ok_and(|needs| needs.into_iter().all(permits));
        (!is_permitted).then_some(Cause::Permission)
    }

    fn reads_unavailable_revision(&self, request: &Request<'a>) -> bool {
        let Request::Transaction(transaction) = request else {
            return false;
        };
        let is_unavailable = |revision| revision != 0 && self.can_read(revision) == Answer::No;
        let has_unavailable_read = transaction
            .success
            .iter()
            .chain(&transaction.failure)
            .any(|operation| matches!(*operation, Operation::Read(at) if is_unavailable(at)));
        if !has_unavailable_read {
            return false;
        }
        // A read counts only if the compares choose its branch.
        self.evaluate(transaction)
            .actions
            .iter()
            .any(|chosen| matches!(chosen.action, Action::Read(at) if is_unavailable(at)))
    }
}

/// Removes the top-level reads of a transaction. Returns true if it had any.
fn drop_reads(request: &mut Request<'_>) -> bool {
    let Request::Transaction(Txn {
        success, failure, ..
    }) = request
    else {
        return false;
    };
    let before = success.len() + failure.len();
    success.retain(|operation| !matches!(operation, Operation::Read(_)));
    failure.retain(|operation| !matches!(operation, Operation::Read(_)));
    success.len() + failure.len() < before
}
