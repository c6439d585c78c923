//! Selects the keys that go back, and the revision to which they go.
//!
//! There is one rule, [`Planner::go_back`]: a target, its content and the dependents that they have
//! lost go back to one point in the history. `--revision` gives that point. An incident or a name
//! without it stands for deletions, and the point is the one before the first write of the deletion
//! at the top of each chain of causes. Within an incident of several such deletions, this is the
//! state from before the incident, plus any update that reached an object before its turn came.

use std::collections::HashSet;

use super::deletions::Deletion;
use super::history::{DeletionStart, StateAtDeletion};
use super::plan::{KeyFinding, PlanError, Subject, TargetOutcome};
use super::planner::{Planner, Role};
use super::target::Target;

/// A target that goes back.
struct Step {
    target: Target,
    /// The position of the deletion of the target's key, if the step was derived from one.
    deletion: Option<usize>,
    role: Role,
}

impl<'a> Planner<'_, 'a> {
    /// Undoes the incident in which a deletion began at `revision`.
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
            .max_by_key(|&incident| incidents.first(incident).begin.main);
        let roots = &incidents.all[incident.ok_or(PlanError::NoIncident(revision))?];
        for &root in roots {
            let deletion = &deletions[root];
            self.undo(root, Role::Selected)?;
            let may_predate_history = deletion.is_before_history
                || root == roots[0] && self.history.touches_compaction(deletion.begin);
            if may_predate_history && !deletion.is_container() {
                self.plan.note(KeyFinding::BeganBeforeHistory, deletion.key());
            }
        }
        let start = deletions[roots[0]].start(self.history);
        // The keys of other applications are often deleted as a range.
        let uncertainty = self.history.oldest_uncertainty();
        let last_revision = roots.last().map_or(revision, |&root| deletions[root].begin.main);
        let count_incomplete_ranges =
            |at| uncertainty.map_or(0, |uncertainty| uncertainty.incomplete_ranges(at).count());
        if count_incomplete_ranges(start.revision()) > count_incomplete_ranges(last_revision) {
            self.plan.findings.entry(KeyFinding::Unnamed).or_default();
        }
        self.add_outcome(Subject::Incident(revision), &start, 0, None);
        Ok(())
    }

    /// Undoes the last deletion of `target`, or brings it back as it was at `revision`.
    pub fn add_target(&mut self, target: Target, revision: Option<i64>) -> Result<(), PlanError> {
        if let Some(revision) = revision {
            return self.add_target_at(target, &DeletionStart::after(revision));
        }
        if target.is_directory() {
            return self.add_directory(&target);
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
                let previous =
                    previous.filter(|&previous| previous >= self.history.known_since(previous));
                let subject = Subject::Key(target.key.clone());
                self.add_outcome(subject, &start, deleted_earlier, previous);
                Ok(())
            }
            ([], Some(_)) if target.has_content() => self.add_directory(&target),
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
        let positions: Vec<_> =
            keys.iter().flat_map(|key| incidents.deletions.of(key)).copied().collect();
        // Take the latest deletion, but rank routine and inferred ones below all others: a
        // replaced Pod must not hide the mistake before it.
        let last = positions.iter().copied().max_by_key(|&position| {
            let top = incidents.top(position);
            (!top.is_routine(), !top.first.is_inferred, top.begin)
        });
        let Some(last) = last else {
            return match history.backup_end {
                Some(end) => self.add_target_at(target.clone(), &DeletionStart::after(end)),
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
        self.add_outcome(Subject::Key(target.key.clone()), &start, omitted_count, None);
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
        self.nearby_deletions.extend(positions.iter().copied().filter(is_near));
    }

    /// Takes `target` back to `start`.
    fn add_target_at(&mut self, target: Target, start: &DeletionStart) -> Result<(), PlanError> {
        let history = self.history;
        let key = target.key.clone();
        let is_key = !target.is_directory() && !history.changes(&key).is_empty();
        if is_key
            && matches!(
                history.state(&key, start),
                StateAtDeletion::Absent | StateAtDeletion::Deleted
            )
        {
            return Err(PlanError::NotAtRevision(key, start.revision()));
        }
        let step = Step { target, deletion: None, role: Role::AtRevision };
        let deleted_earlier = self.go_back(step, start)?;
        self.add_outcome(Subject::Key(key), start, deleted_earlier, None);
        Ok(())
    }

    /// Returns the point before the deletion at `position`, or before its cause. An object that was
    /// created after its cause began has only its own deletion.
    fn start_of(&self, position: usize) -> DeletionStart {
        let deletion = &self.incidents.deletions.all[position];
        let start = self.incidents.top(position).start(self.history);
        match self.history.state(deletion.key(), &start) {
            StateAtDeletion::Absent | StateAtDeletion::Deleted => deletion.start(self.history),
            _ => start,
        }
    }

    /// Undoes the deletion at `position` and those that it has caused. Returns their start, and the
    /// number of keys in a namespace or CRD that had been deleted by then.
    fn undo(&mut self, position: usize, role: Role) -> Result<(DeletionStart, u64), PlanError> {
        let start = self.start_of(position);
        let deleted_earlier = self.go_back(self.step(position, role), &start)?;
        let key = self.incidents.deletions.all[position].key();
        if self.is_left_out(key) {
            self.plan.note(KeyFinding::NoValue, key);
        }
        Ok((start, deleted_earlier))
    }

    /// Returns the step that undoes the deletion at `position`.
    fn step(&self, position: usize, role: Role) -> Step {
        let key = self.incidents.deletions.all[position].key();
        Step {
            target: Target::of_key(key, self.history.databases.roots),
            deletion: Some(position),
            role,
        }
    }

    /// Takes a target back to `start`, with its content and the dependents that they have lost
    /// since. Returns the number of keys in that content which had been deleted by then.
    fn go_back(&mut self, first: Step, start: &DeletionStart) -> Result<u64, PlanError> {
        let history = self.history;
        let deletions = &self.incidents.deletions;
        let dependent_role = match first.role {
            Role::Named | Role::Selected => Role::Selected,
            Role::AtRevision | Role::Content => Role::Content,
        };
        let mut deleted_earlier = 0;
        let mut steps = vec![first];
        while let Some(Step { target, deletion, role }) = steps.pop() {
            if role != Role::Named && deletion.is_some_and(|at| self.undone.contains(&at)) {
                continue;
            }
            let mut undone = Vec::new();
            if let Some(change) = history.changes(&target.key).first()
                && !target.is_directory()
            {
                self.restore(change.kv.key, start, role)?;
                undone.extend(deletion.or_else(|| self.next_deletion(&target.key, start)));
            }
            if let Some(position) = deletion.filter(|_| role != Role::Content) {
                self.verify_start(&deletions.all[position])?;
            }
            let content = history.content(&target);
            let skips_routine = !self.selects_routine(&target, &content, start);
            for key in content {
                let next = self.next_deletion(key, start);
                let is_routine = next.is_some_and(|next| self.incidents.is_routine(next))
                    && !matches!(
                        history.state(key, start),
                        StateAtDeletion::Absent | StateAtDeletion::Deleted
                    );
                match self.role_in(&target, key, next, start) {
                    Some(_) if is_routine && skips_routine => self.routine_keys.push(key),
                    Some(role) => {
                        self.restore(key, start, role)?;
                        undone.extend(next);
                    }
                    None => deleted_earlier += u64::from(self.is_left_out(key)),
                }
            }
            self.note_unnamed(&target, start);
            // The content of a namespace can have dependents outside of it, such as volumes.
            while let Some(position) = undone.pop() {
                if !self.undone.insert(position) {
                    continue;
                }
                for &dependent in &deletions.all[position].dependents {
                    if target.contains(deletions.all[dependent].key()) {
                        undone.push(dependent);
                    } else {
                        steps.push(self.step(dependent, dependent_role));
                    }
                }
            }
        }
        Ok(deleted_earlier)
    }

    /// Returns true for a named directory whose `content` has had only routine deletions since
    /// `start`, so that the user can only mean those.
    fn selects_routine(&self, target: &Target, content: &[&[u8]], start: &DeletionStart) -> bool {
        let mut deletions = content.iter().filter_map(|key| self.next_deletion(key, start));
        target.is_directory()
            && !target.is_everything()
            && deletions.all(|position| self.incidents.is_routine(position))
    }

    /// Notes the keys whose routine deletion stays, unless another argument has selected them.
    pub fn note_routine_keys(&mut self) {
        for key in std::mem::take(&mut self.routine_keys) {
            if !self.plan.mentions(key) {
                self.plan.note(KeyFinding::Routine, key);
            }
        }
    }

    /// Returns the position of the first deletion of `key` that had not ended at `start`.
    fn next_deletion(&self, key: &[u8], start: &DeletionStart) -> Option<usize> {
        let deletions = &self.incidents.deletions;
        let mut positions = deletions.of(key).iter().copied();
        positions.find(|&position| deletions.all[position].end >= start.at)
    }

    /// Returns the role of `key` as content of `target`; `None` if the key has expired, or its
    /// deletion had begun at `start`. `next` is the position of its next deletion.
    fn role_in(
        &self,
        target: &Target,
        key: &[u8],
        next: Option<usize>,
        start: &DeletionStart,
    ) -> Option<Role> {
        let history = self.history;
        let is_over = match history.state(key, start) {
            StateAtDeletion::Value(value) => {
                history.has_lease_ended(value.kv.lease)
                    || !start.is_before_history && history.is_marked(key, value.kv.value)
            }
            StateAtDeletion::Deleted if history.live_value(key).is_none() => {
                !history.is_uncertain(key, start) || history.has_expired(key)
            }
            _ => history.has_expired(key),
        };
        // Among all keys, a deletion is treated as it is in its incident.
        let cause = next.filter(|_| target.is_everything()).map(|next| self.incidents.top(next));
        match cause {
            _ if is_over => None,
            Some(cause) if cause.begin < start.at && cause.is_container() => None,
            Some(cause) if !cause.is_container() && !cause.is_routine() => Some(Role::Selected),
            _ => Some(Role::Content),
        }
    }

    /// Checks that the history shows where `deletion` began.
    fn verify_start(&mut self, deletion: &Deletion<'a>) -> Result<(), PlanError> {
        let history = self.history;
        let has_content = Target::of_key(deletion.key(), history.databases.roots).has_content();
        let may_hide_mark = deletion.before.is_some_and(|before| history.may_hide_mark(&before));
        if has_content && deletion.first.is_tombstone && may_hide_mark {
            return Err(PlanError::EncryptedMark(deletion.key().to_vec()));
        }
        // A backup from before the deletion has the keys that the history has lost.
        let is_covered = deletion.before.is_some() && history.backup_end.is_some();
        if deletion.is_before_history && (has_content || deletion.may_own()) && !is_covered {
            self.plan.note(KeyFinding::BeganBeforeHistory, deletion.key());
        }
        Ok(())
    }

    /// Remembers the objects that may depend on the one at `position`: they were deleted after it
    /// in the same burst, and their owners cannot be read.
    fn note_unreadable_dependents(&mut self, position: usize) {
        let incidents = self.incidents;
        let deletions = &incidents.deletions.all;
        let owner = &deletions[position];
        let burst = incidents.burst(incidents.incident_of(position));
        if !owner.may_own() || !self.searched_bursts.insert((burst.start, owner.namespace())) {
            return;
        }
        let is_suspect = |other: &&Deletion<'a>| {
            other.facts.is_none()
                && other.begin.main >= owner.begin.main
                && owner.namespace().is_none_or(|namespace| other.namespace() == Some(namespace))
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

    /// Counts the keys that stay deleted in each incident since the oldest point of the plan. The
    /// count begins with the burst at that point, which one command may have made.
    pub fn count_remaining_deletions(&mut self) {
        let incidents = self.incidents;
        let deletions = &incidents.deletions.all;
        let mut nearby_deletions = self.nearby_deletions.clone();
        nearby_deletions.retain(|&index| self.stays_deleted(index));
        let starts = nearby_deletions.iter().map(|&index| self.start_of(index).revision());
        if let Some(revision) = starts.min() {
            for position in nearby_deletions {
                self.plan.note(KeyFinding::Nearby(revision), deletions[position].key());
            }
        }
        let revisions = self.plan.targets.iter().map(|target| target.revision);
        let oldest = revisions.min().unwrap_or(i64::MAX);
        let touched: HashSet<_> = self.undone.iter().map(|&at| incidents.incident_of(at)).collect();
        let mut undoable = incidents.undoable();
        let is_since = |incident: &usize| {
            touched.contains(incident) || incidents.first(*incident).begin.main > oldest
        };
        let Some(first) = undoable.find(is_since) else {
            return;
        };
        let first = if touched.contains(&first) { incidents.burst(first).start } else { first };
        for incident in incidents.undoable().filter(|&incident| incident >= first) {
            let mut members = incidents.members(incident);
            members.retain(|&member| {
                self.stays_deleted(member) && incidents.is_still_deleted(self.history, member)
            });
            if !members.is_empty() {
                let revision = incidents.first(incident).begin.main;
                *self.plan.remaining.entry(revision).or_default() += members.len() as u64;
            }
        }
    }

    /// Returns true if the plan does not undo the deletion at `position`, and its key stays absent
    /// or terminating.
    fn stays_deleted(&self, position: usize) -> bool {
        let key = self.incidents.deletions.all[position].key();
        let value = self.planned_value(key);
        let is_undone = self.undone.contains(&position) && self.plan.mentions(key);
        !is_undone
            && value.is_none_or(|value| self.history.is_marked(key, value))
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
