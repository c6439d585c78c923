//! Selects the deletions that an incident or a name stands for, and has the planner undo them.
//!
//! A key gets its value from before the first write of the deletion at the top of its chain of
//! causes. Within an incident of several such deletions, this is the state from before the
//! incident, plus any update that reached an object before its own turn came.

use std::collections::{BTreeSet, HashSet};

use super::deletions::Deletion;
use super::history::{DeletionStart, State};
use super::plan::{KeyFinding, PlanError, Subject, TargetOutcome};
use super::planner::{Planner, Role};
use super::target::Target;

impl<'a> Planner<'_, 'a> {
    /// Undoes the incident in which a deletion began at `revision`.
    ///
    /// # Errors
    /// There is no such incident, or a value cannot be decrypted.
    pub fn add_incident(&mut self, revision: i64) -> Result<(), PlanError> {
        let incidents = self.incidents;
        let deletions = &incidents.deletions.all;
        let candidates = (0..deletions.len()).filter(|&position| {
            let deletion = &deletions[position];
            let top = incidents.top(position);
            deletion.begin.main == revision && !top.is_routine() && !top.first.is_inferred
        });
        // Another source or key file can change the grouping, so any deletion identifies its
        // incident. Uncertain revisions can coincide; the one in the list is that of the first.
        let incident = candidates
            .map(|position| incidents.incident_of(position))
            .max_by_key(|&incident| deletions[incidents.all[incident][0]].begin.main);
        let roots = &incidents.all[incident.ok_or(PlanError::NoIncident(revision))?];
        for &root in roots {
            let deletion = &deletions[root];
            self.undo(root, Role::Selected)?;
            let may_predate_history = deletion.is_before_history
                || root == roots[0] && self.history.touches_compaction(deletion.begin);
            if may_predate_history && !deletion.is_container() {
                self.plan
                    .note(KeyFinding::BeganBeforeHistory, deletion.key());
            }
        }
        let start = deletions[roots[0]].start(self.history);
        // The keys of other applications are often deleted as a range.
        let uncertainty = self.history.oldest_uncertainty();
        let last_revision = roots
            .last()
            .map_or(revision, |&root| deletions[root].begin.main);
        let count_incomplete_ranges =
            |at| uncertainty.map_or(0, |uncertainty| uncertainty.incomplete_ranges(at).count());
        if count_incomplete_ranges(start.revision()) > count_incomplete_ranges(last_revision) {
            self.plan.findings.entry(KeyFinding::Unnamed).or_default();
        }
        self.add_outcome(Subject::Incident(revision), &start, 0, None);
        Ok(())
    }

    /// Undoes the last deletion of `target`, or brings it back as it was at `revision`.
    ///
    /// # Errors
    /// There is nothing to undo, or a value cannot be decrypted.
    pub fn add_target(&mut self, target: &Target, revision: Option<i64>) -> Result<(), PlanError> {
        if let Some(revision) = revision {
            return self.add_target_at(target, &DeletionStart::after(revision));
        }
        if target.is_directory() {
            return self.add_directory(target);
        }
        let positions = self.incidents.deletions.of(&target.key);
        match (positions, self.history.backup_end) {
            ([earlier @ .., last], _) => {
                let (start, deleted_earlier) = self.undo(*last, Role::Named)?;
                self.note_unreadable_dependents(*last);
                let previous = earlier
                    .last()
                    .map(|&previous| self.start_of(previous))
                    .map(|start| start.revision());
                let previous = previous.filter(|&previous| previous >= self.history.oldest);
                let subject = Subject::Key(target.key.clone());
                self.add_outcome(subject, &start, deleted_earlier, previous);
                Ok(())
            }
            ([], Some(_)) if target.has_content() => self.add_directory(target),
            ([], Some(end)) => self.add_target_at(target, &DeletionStart::after(end)),
            ([], None) => Err(PlanError::NotDeleted(target.key.clone())),
        }
    }

    /// Undoes the deletions in `target` that belong to the last incident that has any.
    fn add_directory(&mut self, target: &Target) -> Result<(), PlanError> {
        let history = self.history;
        let incidents = self.incidents;
        let deletions = &incidents.deletions.all;
        let keys = history.content(target);
        let positions: Vec<_> = keys
            .iter()
            .flat_map(|key| incidents.deletions.of(key))
            .copied()
            .collect();
        // Take the latest deletion, but rank routine and inferred ones below all others: a
        // replaced Pod must not hide the mistake before it.
        let last = positions.iter().copied().max_by_key(|&position| {
            let top = incidents.top(position);
            (!top.is_routine(), !top.first.is_inferred, top.begin)
        });
        let Some(last) = last else {
            return match history.backup_end {
                Some(end) => self.add_target_at(target, &DeletionStart::after(end)),
                None => Err(PlanError::NotDeleted(target.key.clone())),
            };
        };

        let is_part =
            |&position: &usize| incidents.incident_of(position) == incidents.incident_of(last);
        let parts: Vec<_> = positions.iter().copied().filter(is_part).collect();
        let start = parts
            .iter()
            .map(|&position| self.start_of(position))
            .min_by_key(|start| start.at)
            .unwrap_or_else(|| self.start_of(last));
        let is_before_history = start.is_before_history || history.touches_compaction(start.at);
        for &position in &positions {
            if is_part(&position) || is_before_history && deletions[position].first.is_inferred {
                self.undo(position, Role::Selected)?;
                self.note_unreadable_dependents(position);
            }
        }

        let deleted_keys = || parts.iter().map(|&position| deletions[position].key());
        if deleted_keys().all(|key| history.has_expired(key)) {
            for key in deleted_keys() {
                self.plan.note(KeyFinding::Expired, key);
            }
        }
        if is_before_history && history.backup_end.is_none() {
            self.plan.note(KeyFinding::BeganBeforeHistory, &target.key);
        }
        self.note_unnamed(target, &start);
        if !self.is_one_request(target, &parts) {
            self.note_nearby(&positions, incidents.incident_of(last));
        }
        let omitted_count = keys.iter().filter(|key| self.is_left_out(key)).count() as u64;
        self.add_outcome(
            Subject::Key(target.key.clone()),
            &start,
            omitted_count,
            None,
        );
        Ok(())
    }

    /// Returns true if `key` is gone and has not expired, and the plan says nothing about it.
    fn is_left_out(&self, key: &[u8]) -> bool {
        self.history.live_value(key).is_none()
            && !self.plan.mentions(key)
            && !self.history.has_expired(key)
    }

    /// Returns true if the deletions at `parts` look like one deletion of the prefix `target`.
    /// Such deletions share a revision, and affect several entries of the prefix's directory.
    fn is_one_request(&self, target: &Target, parts: &[usize]) -> bool {
        let deletions = &self.incidents.deletions.all;
        let parts = || parts.iter().map(|&part| &deletions[part]);
        let revisions: HashSet<_> = parts().map(|part| part.begin.main).collect();
        let entries = parts()
            .filter_map(|part| part.key().strip_prefix(&target.key[..]))
            .map(|rest| rest.split(|&byte| byte == b'/').next());
        revisions.len() == 1 && entries.collect::<HashSet<_>>().len() > 1
    }

    /// Remembers the deletions at `positions` that one command may have made with `incident`.
    fn note_nearby(&mut self, positions: &[usize], incident: usize) {
        let incidents = self.incidents;
        let burst = incidents.burst(incident);
        let is_near = |&position: &usize| {
            let other_incident = incidents.incident_of(position);
            other_incident != incident && burst.contains(&other_incident)
        };
        self.nearby_deletions
            .extend(positions.iter().copied().filter(is_near));
    }

    /// Brings back the keys of `target` that existed at `start`, and the dependents that they have
    /// lost since.
    fn add_target_at(&mut self, target: &Target, start: &DeletionStart) -> Result<(), PlanError> {
        let history = self.history;
        let deletions = &self.incidents.deletions;
        let mut keys = history.content(target);
        if let Some(first) = history.changes(&target.key).first()
            && !target.is_directory()
        {
            if let State::Absent | State::Deleted = history.state(&target.key, start) {
                return Err(PlanError::NotAtRevision(
                    target.key.clone(),
                    start.revision(),
                ));
            }
            self.restore(first.kv.key, start, Role::AtRevision)?;
            keys.push(first.kv.key);
        }
        let deleted_earlier = self.add_content(target, start)?;
        let mut seen = HashSet::new();
        for key in keys {
            let next = deletions
                .of(key)
                .iter()
                .find(|&&position| deletions.all[position].end >= start.at);
            let Some(&next) = next.filter(|&next| !seen.contains(next)) else {
                continue;
            };
            for position in deletions.with_dependents(next) {
                let key = deletions.all[position].key();
                if seen.insert(position) && !target.contains(key) {
                    self.restore(key, start, Role::Content)?;
                }
            }
        }
        self.add_outcome(
            Subject::Key(target.key.clone()),
            start,
            deleted_earlier,
            None,
        );
        Ok(())
    }

    /// Returns the point before the deletion at `position`, or before its cause. An object that was
    /// created after its cause began has only its own deletion.
    fn start_of(&self, position: usize) -> DeletionStart {
        let deletion = &self.incidents.deletions.all[position];
        let start = self.incidents.top(position).start(self.history);
        match self.history.state(deletion.key(), &start) {
            State::Absent | State::Deleted => deletion.start(self.history),
            _ => start,
        }
    }

    /// Undoes the deletion at `position` and those that it has caused. Returns their start, and the
    /// number of keys in a namespace or CRD that had been deleted by then.
    fn undo(&mut self, position: usize, role: Role) -> Result<(DeletionStart, u64), PlanError> {
        let deletions = &self.incidents.deletions;
        let start = self.start_of(position);
        let mut deleted_earlier = 0;
        let mut pending = vec![(position, role)];
        while let Some((position, role)) = pending.pop() {
            if !self.undone.insert(position) && role != Role::Named {
                continue;
            }
            let deletion = &deletions.all[position];
            let target = Target::of_key(deletion.key(), self.history.databases.roots);
            self.restore(deletion.key(), &start, role)?;
            if target.has_content() {
                if deletion.first.is_tombstone
                    && let Some(before) = &deletion.before
                    && self.history.may_hide_mark(before)
                {
                    return Err(PlanError::EncryptedMark(target.key));
                }
                deleted_earlier += self.add_content(&target, &start)?;
            }
            // A backup from before the deletion has the keys that the history has lost.
            let is_covered = deletion.before.is_some() && self.history.backup_end.is_some();
            let has_dependents = target.has_content() || deletion.may_own();
            if deletion.is_before_history && has_dependents && !is_covered {
                self.plan
                    .note(KeyFinding::BeganBeforeHistory, deletion.key());
            }
            // The content of a namespace can have dependents outside of it, such as volumes.
            for &dependent in &deletion.dependents {
                if target.contains(deletions.all[dependent].key()) {
                    self.queue_outside_dependents(dependent, &target, &mut pending);
                } else {
                    pending.push((dependent, Role::Selected));
                }
            }
        }
        let key = deletions.all[position].key();
        if self.is_left_out(key) {
            self.plan.note(KeyFinding::NoValue, key);
        }
        Ok((start, deleted_earlier))
    }

    /// Adds the dependents of the deletion at `position` that are not in `target` to `pending`.
    fn queue_outside_dependents(
        &mut self,
        position: usize,
        target: &Target,
        pending: &mut Vec<(usize, Role)>,
    ) {
        let deletions = &self.incidents.deletions;
        for dependent in deletions.with_dependents(position) {
            if target.contains(deletions.all[dependent].key()) {
                self.undone.insert(dependent);
            } else {
                pending.push((dependent, Role::Selected));
            }
        }
    }

    /// Brings back the content of a namespace, a CRD or a directory. Returns the number of its keys
    /// that had been deleted by `start`.
    fn add_content(&mut self, target: &Target, start: &DeletionStart) -> Result<u64, PlanError> {
        let history = self.history;
        let mut deleted_earlier = 0;
        for key in history.content(target) {
            if history.has_expired(key) {
                continue;
            }
            let was_deleted = match history.state(key, start) {
                // The object's own deletion had begun before that of its namespace.
                State::Value(value) => {
                    !start.is_before_history && history.is_marked(key, value.kv.value)
                }
                State::Deleted => !history.is_uncertain(key, start),
                _ => false,
            };
            if was_deleted {
                deleted_earlier += u64::from(history.live_value(key).is_none());
            } else {
                self.restore(key, start, Role::Content)?;
            }
        }
        self.note_unnamed(target, start);
        Ok(deleted_earlier)
    }

    /// Remembers the objects that may depend on the one at `position`: they were deleted after it
    /// in the same burst, and their owners cannot be read.
    fn note_unreadable_dependents(&mut self, position: usize) {
        let incidents = self.incidents;
        let deletions = &incidents.deletions.all;
        let owner = &deletions[position];
        let burst = incidents.burst(incidents.incident_of(position));
        if !owner.may_own()
            || !self
                .searched_bursts
                .insert((burst.start, owner.namespace()))
        {
            return;
        }
        let is_suspect = |other: &&Deletion<'a>| {
            other.facts.is_none()
                && other.begin.main >= owner.begin.main
                && owner
                    .namespace()
                    .is_none_or(|namespace| other.namespace() == Some(namespace))
        };
        let possible_dependents = incidents.all[burst]
            .iter()
            .flatten()
            .map(|&other| &deletions[other])
            .filter(is_suspect)
            .map(Deletion::key);
        self.possible_dependents.extend(possible_dependents);
    }

    /// Notes that a range deletion may have removed keys of `target` that no source names.
    fn note_unnamed(&mut self, target: &Target, start: &DeletionStart) {
        let uncertainty = self.history.oldest_uncertainty().into_iter();
        let mut ranges =
            uncertainty.flat_map(|uncertainty| uncertainty.incomplete_ranges(start.revision()));
        let overlaps = |(first, end): (&[u8], &[u8])| {
            let has_key = |key: &[u8]| first <= key && (key < end || end == b"\0");
            // `first` can be a prefix inside the target. Any byte after it makes a key to test.
            has_key(&target.key)
                || target.contains(first)
                || target.contains(&[first, b"-"].concat())
        };
        if target.has_content() && ranges.any(overlaps) {
            self.plan.note(KeyFinding::Unnamed, &target.key);
        }
    }

    /// Counts the keys that stay deleted in each incident of which a part is undone, and in the
    /// other incidents of its burst.
    pub fn count_remaining_deletions(&mut self) {
        let incidents = self.incidents;
        let deletions = &incidents.deletions.all;
        let mut nearby_deletions = self.nearby_deletions.clone();
        nearby_deletions.retain(|&index| self.stays_deleted(index));
        let starts = nearby_deletions
            .iter()
            .map(|&index| self.start_of(index).revision());
        if let Some(revision) = starts.min() {
            for position in nearby_deletions {
                self.plan
                    .note(KeyFinding::Nearby(revision), deletions[position].key());
            }
        }
        let undone_incidents: BTreeSet<_> = self
            .undone
            .iter()
            .map(|&index| incidents.incident_of(index))
            .collect();
        let bursts: HashSet<_> = undone_incidents
            .iter()
            .map(|&index| incidents.burst(index))
            .collect();
        for incident in bursts.into_iter().flatten() {
            let first = &deletions[incidents.all[incident][0]];
            let members = incidents.members(incident).into_iter();
            let remaining_keys =
                members.filter(|&member| self.stays_deleted(member)).count() as u64;
            if remaining_keys == 0 || first.is_routine() || first.first.is_inferred {
                continue;
            }
            let counts = if undone_incidents.contains(&incident) {
                &mut self.plan.partly_undone
            } else {
                &mut self.plan.neighbours
            };
            counts.insert(first.begin.main, remaining_keys);
        }
    }

    /// Returns true if the plan does not undo the deletion at `position`, and its key stays absent.
    fn stays_deleted(&self, position: usize) -> bool {
        let key = self.incidents.deletions.all[position].key();
        !self.undone.contains(&position)
            && self.planned_value(key).is_none()
            && !self.history.has_expired(key)
    }

    /// Adds the outcome for one argument.
    fn add_outcome(
        &mut self,
        subject: Subject,
        start: &DeletionStart,
        deleted_earlier: u64,
        previous: Option<i64>,
    ) {
        let history = self.history;
        if history.is_damaged {
            self.plan.findings.entry(KeyFinding::Unnamed).or_default();
        }
        let latest = history.latest.max(history.backup_end.unwrap_or(0));
        self.plan.targets.push(TargetOutcome {
            subject,
            revision: start.revision().min(latest),
            deleted_earlier,
            previous,
        });
    }
}
