//! The repair that continues a cluster from the chosen member, with the others as inputs.

use std::path::PathBuf;

use super::plan::{Overrides, Plan, Refusal};
use super::planner::{PlannerOptions, recover};
use super::rebuild::report::Unproved;
use crate::etcd::datadir::diagnosis::DirectoryFiles;
use crate::etcd::membership::compare::{Choice, MemberComparison};
use crate::etcd::open::{self, Options};
use crate::host::command_line::CommandLine;
use crate::host::failure::Result;
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::Progress;

/// The command that creates a new cluster with the state of the chosen member.
pub struct RepairCommand {
    /// The number of the directory that the command replaces. If the chosen member has lost its
    /// WAL, and with it its member ID, this can be the directory of another member.
    pub directory: usize,
    /// The command line.
    pub command: CommandLine,
    /// The notes to print before the command: its outcome, and any data loss or missing input.
    pub caveats: Vec<Note>,
}

/// The directories of the members, in the order of the command line.
pub struct RepairPlanner<'a> {
    pub paths: &'a [PathBuf],
    /// `None` for a directory that could not be checked.
    pub files: Vec<Option<&'a DirectoryFiles>>,
    pub options: &'a Options,
}

impl RepairPlanner<'_> {
    /// Returns the raft index that a repair of `member` reaches, less the writes that it may lose
    /// before that index. `plan_alone` is its plan without inputs.
    pub fn recoverable_index(
        &self,
        member: usize,
        plan_alone: &Plan,
        comparison: &MemberComparison,
    ) -> u64 {
        if plan_alone.is_true_state() {
            return plan_alone.index;
        }
        // The WAL may reach back to the state of another member, which then fills the holes.
        let others = self.agreeing_members(member, comparison);
        let index_with_others = match self.plan(member, &others, self.options) {
            Ok(Some(plan)) => intact_index(&plan),
            Ok(None) | Err(_) => 0,
        };
        index_with_others.max(intact_index(plan_alone))
    }

    /// Returns the repair for `choice`. `plans` are those of the damaged members, without inputs.
    ///
    /// # Errors
    /// A directory cannot be read any more.
    pub fn repair(
        &self,
        comparison: &MemberComparison,
        choice: &Choice,
        plans: &[Option<Plan>],
    ) -> Result<RepairCommand> {
        let mut options = self.options.clone();
        options.wal.include_uncommitted = !choice.tail.is_empty();
        let mut agreeing_members = self.agreeing_members(choice.member, comparison);
        agreeing_members.retain(|other| choice.side.contains(other));
        let is_damaged = |&member: &usize| plans[member].is_some();
        // The user chooses among several sides by the outcomes of their plans.
        let joint_plan = if comparison.choices.len() > 1
            || is_damaged(&choice.member)
            || agreeing_members.iter().any(is_damaged)
        {
            self.plan(choice.member, &agreeing_members, &options)?
        } else {
            None
        };
        let Some(plan) = &joint_plan else {
            return self.repair_of_sound(choice.member, &agreeing_members, &options);
        };
        // Beside another side, not even an exact repair may say that nothing is lost.
        let outcome = |plan: &Plan| {
            if comparison.choices.len() > 1 && plan.is_complete() {
                return vec![Note::fact(format!("the repair gives {}", plan.describe_size()))];
            }
            plan.forecast("the repair gives")
        };
        let repair_from_plan = |member, from: &[usize], plan: &Plan| {
            let mut repair = self.build_command(member, from, &plan.refusals, &options);
            repair.caveats.splice(0..0, outcome(plan));
            repair
        };
        if !plan.lacks_member_name() {
            return Ok(repair_from_plan(choice.member, &agreeing_members, plan));
        }
        // Only the WAL records the member ID, so a member that has its WAL takes over the state.
        for &host in &agreeing_members {
            let mut from = vec![choice.member];
            from.extend(agreeing_members.iter().filter(|&&other| other != host));
            if let Some(host_plan) = self.plan(host, &from, &options)?
                && !host_plan.lacks_member_name()
                && !host_plan.is_unproved(&self.paths[choice.member])
                && intact_index(&host_plan) >= intact_index(plan)
            {
                return Ok(repair_from_plan(host, &from, &host_plan));
            }
        }
        let mut repair = repair_from_plan(choice.member, &agreeing_members, plan);
        repair.command = plan.add_placeholders(repair.command);
        repair.caveats.extend(plan.explain_placeholders(&self.paths[choice.member]));
        Ok(repair)
    }

    /// Returns the repair of a sound member. Skips planning, which would read all directories
    /// again.
    fn repair_of_sound(
        &self,
        member: usize,
        from: &[usize],
        options: &Options,
    ) -> Result<RepairCommand> {
        let mut refusals = Vec::new();
        if let Some(files) = self.files[member]
            && files.directory.count_v2_keys(&files.read_wal()?) > 0
        {
            refusals.push(Refusal::V2Keys);
        }
        Ok(self.build_command(member, from, &refusals, options))
    }

    fn build_command(
        &self,
        member: usize,
        from: &[usize],
        refusals: &[Refusal],
        options: &Options,
    ) -> RepairCommand {
        let mut command = CommandLine::on("repair", &self.paths[member])
            .flag("--force-new-cluster")
            .flag_if(options.wal.include_uncommitted, "--include-uncommitted");
        for &other in from {
            command = command.path_option("--from", &self.paths[other]);
        }
        let needs_backup =
            |refusal: &Refusal| matches!(refusal, Refusal::LostUsers | Refusal::LostDatabase);
        let overrides = Overrides { force: false, force_new_cluster: true, name: true };
        let needs_force =
            |refusal: &Refusal| refusal.applies_despite(overrides) && !needs_backup(refusal);
        if refusals.iter().any(needs_backup) {
            command = command.placeholder_option("--from", "SNAPSHOT");
        }
        let warning = refusals.iter().find_map(caveat).map(Note::warning);
        RepairCommand {
            directory: member,
            command: command.flag_if(refusals.iter().any(needs_force), "--force"),
            caveats: warning.into_iter().collect(),
        }
    }

    fn agreeing_members(&self, member: usize, comparison: &MemberComparison) -> Vec<usize> {
        (0..self.files.len())
            .filter(|&other| other != member && self.files[other].is_some())
            .filter(|&other| !comparison.have_conflict(member, other))
            .collect()
    }

    /// Plans `boltfs repair` of `member` with the inputs `from`; `None` if it was not checked.
    fn plan(&self, member: usize, from: &[usize], options: &Options) -> Result<Option<Plan>> {
        let Some(files) = self.files[member] else {
            return Ok(None);
        };
        let from: Vec<_> = from.iter().map(|&other| self.paths[other].clone()).collect();
        let progress = Progress::shown(&self.paths[member]);
        let diagnosis = files.diagnose(&files.read_wal()?, &progress);
        let recovery = PlannerOptions {
            keep_later: false,
            inputs: &open::inputs(&from, options)?,
            include_uncommitted: options.wal.include_uncommitted,
            place: None,
        };
        Ok(Some(recover(files, &diagnosis, recovery, &progress)?.plan))
    }
}

fn caveat(refusal: &Refusal) -> Option<&'static str> {
    match refusal {
        Refusal::LostUsers | Refusal::LostDatabase => {
            Some("a backup is needed, in place of SNAPSHOT")
        }
        Refusal::DiscardedEntries(_) => Some(
            "--force gives up the entries that etcd has cut from the WAL; check that directory \
             alone first: they can often be put back",
        ),
        Refusal::DivergedInput(_) => Some("--force leaves out a directory of another history"),
        Refusal::UnprovedInput(_) => {
            Some("--force uses a directory that no record ties to the chosen one")
        }
        Refusal::UnknownPermissions => Some("--force may apply writes that etcd has denied"),
        Refusal::MostKeysDropped => Some("--force drops most of the keys that were found"),
        Refusal::V2Keys => Some("--force drops the keys of the v2 store"),
        Refusal::OtherMembers | Refusal::NoWalDirectory | Refusal::NoMemberName => None,
    }
}

/// Returns the raft index of `plan`, less one for each earlier write that may be lost.
fn intact_index(plan: &Plan) -> u64 {
    let report = &plan.report;
    if plan.is_true_state() {
        return plan.index;
    }
    if report.lacks_database || report.has_lost_auth || plan.audit.lacks_users {
        return 0;
    }
    let missing_counts = report.missing.iter().map(|range| range.count());
    let gap_lengths = report.unproved.iter().map(|doubt| match doubt {
        Unproved::WalGap { first, last } => last.abs_diff(*first).saturating_add(1),
        // Any number of writes may be lost, as without a database.
        Unproved::LostLastPages { .. } => u64::MAX,
        _ => 0,
    });
    // One lost write can appear in several counts, so take the largest, not the sum. Doubtful
    // keys are not counted, because most of them are right.
    let counts = [
        missing_counts.fold(0, u64::saturating_add),
        gap_lengths.fold(0, u64::saturating_add),
        plan.dropped_keys().max(plan.audit.contradictions()),
    ];
    let lost_writes = counts.into_iter().max().unwrap_or(0);
    // The state is unproved, so assume at least one lost write.
    plan.index.saturating_sub(lost_writes.max(1))
}
