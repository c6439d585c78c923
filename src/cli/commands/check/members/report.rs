//! The result of comparing data directories, and the advice that follows from it.

use std::collections::BTreeSet;
use std::path::Path;

use crate::cli::commands::check::cluster::{DISARM, NamelessMembers, warning_of_alarms};
use crate::etcd::datadir::notices::how_to_replace;
use crate::etcd::directory::DataDir;
use crate::etcd::membership::compare::{Choice, MemberComparison, MemberState};
use crate::etcd::membership::electorate::Electorate;
use crate::etcd::membership::quorum::Reach;
use crate::etcd::meta::AlarmKind;
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::repair::continuation::RepairCommand;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, FailureKind};
use crate::host::terminal::message::{Message, Note};
use crate::host::text::plural::{count, subject};
use crate::host::text::quote::Quotable;
use crate::host::text::table;

/// The result of checking one directory by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberVerdict {
    /// The directory has all its data.
    Sound {
        /// The reason why etcd cannot serve from it all the same, with the next step.
        obstacle: Vec<Note>,
        /// The alarms that are active after the replay of its WAL.
        alarms: Vec<AlarmKind>,
    },
    /// The directory is damaged. Holds the causes, as sentences.
    Damaged(Vec<String>),
    /// The directory is in use or unreadable.
    Unchecked(Failure),
}

impl MemberVerdict {
    /// Returns the verdict in one word.
    pub fn word(&self) -> &'static str {
        match self {
            MemberVerdict::Sound { .. } => "sound",
            MemberVerdict::Damaged(_) => "damaged",
            MemberVerdict::Unchecked(_) => "unchecked",
        }
    }

    /// Returns true if the member may be running. It can then be ahead of all others, so no member
    /// is chosen.
    pub fn may_be_running(&self) -> bool {
        use FailureKind::{DeletedWhileInUse, InUse, PermissionDenied};
        [InUse, DeletedWhileInUse, PermissionDenied].into_iter().any(|kind| self.is_due_to(kind))
    }

    fn is_due_to(&self, kind: FailureKind) -> bool {
        matches!(self, MemberVerdict::Unchecked(failure) if failure.kind() == kind)
    }

    /// Returns the active alarms of a sound directory.
    pub fn alarms(&self) -> &[AlarmKind] {
        match self {
            MemberVerdict::Sound { alarms, .. } => alarms,
            MemberVerdict::Damaged(_) | MemberVerdict::Unchecked(_) => &[],
        }
    }

    /// Returns the reasons for the verdict, as sentences.
    pub fn reasons(&self) -> Vec<String> {
        match self {
            MemberVerdict::Sound { .. } => Vec::new(),
            MemberVerdict::Damaged(causes) => causes.clone(),
            MemberVerdict::Unchecked(failure) => vec![failure.to_string()],
        }
    }
}

/// The facts about one directory. A field is `None` if the file that has it is unreadable.
pub struct MemberDirectory<'a> {
    pub path: &'a Path,
    pub id: Option<u64>,
    pub cluster_id: Option<u64>,
    pub name: Option<String>,
    /// The highest committed raft index, according to this directory alone.
    pub committed_index: u64,
    /// The revision of the database file, without the WAL.
    pub revision: Option<i64>,
    /// The oldest revision that the database file can show.
    compact_revision: i64,
    pub verdict: MemberVerdict,
    /// The members among which this one must find a quorum.
    electorate: Electorate,
}

impl<'a> MemberDirectory<'a> {
    /// Describes `members[number]`. Its name may be known only to another member.
    pub fn new(
        path: &'a Path,
        members: &[MemberState<'_>],
        number: usize,
        verdict: MemberVerdict,
    ) -> Self {
        let state = &members[number];
        let named_member = std::iter::once(state)
            .chain(members)
            .flat_map(MemberState::members)
            .find(|member| Some(member.id) == state.id() && !member.name.is_empty());
        MemberDirectory {
            path,
            id: state.id(),
            cluster_id: state.cluster_id(),
            name: named_member.map(|member| member.name),
            committed_index: state.committed(),
            revision: state.database.and_then(|database| last_revision(database).ok()),
            compact_revision: state.cluster.compaction.revision(),
            verdict,
            electorate: state.electorate(),
        }
    }
}

/// The directories in the order of the command line, and their comparison.
pub struct MembersReport<'a> {
    /// The cluster ID, if all readable WALs have the same.
    pub cluster_id: Option<u64>,
    pub directories: Vec<MemberDirectory<'a>>,
    pub comparison: MemberComparison,
    /// The repair for each of the comparison's choices.
    pub repairs: Vec<RepairCommand>,
}

impl MembersReport<'_> {
    /// Iterates over the best member of each side, with its repair.
    pub fn sides(&self) -> impl Iterator<Item = (&Choice, &RepairCommand)> {
        self.comparison.choices.iter().zip(&self.repairs)
    }

    /// Returns the member to continue with, unless the user has to choose a side.
    pub fn only_side(&self) -> Option<(&Choice, &RepairCommand)> {
        self.sides().next().filter(|_| self.repairs.len() == 1)
    }

    /// Returns the path of a directory as it is typed in a shell.
    pub fn quoted_path(&self, number: usize) -> String {
        self.directories[number].path.maybe_quote().to_string()
    }

    /// Returns the voting members that have no readable WAL among the directories.
    pub fn missing_voters(&self, choice: &Choice) -> Vec<u64> {
        let is_missing =
            |&id: &u64| self.directories.iter().all(|directory| directory.id != Some(id));
        choice.voters.iter().copied().filter(is_missing).collect()
    }

    /// Returns true if the sound members are a quorum, and can simply be started: whichever of
    /// them is elected has every committed entry.
    pub fn has_quorum(&self, choice: &Choice) -> bool {
        self.has_healthy_majority(choice) && choice.reach == Reach::Quorum
    }

    /// Returns true if the healthy members can elect a leader, which may lack committed writes.
    fn has_healthy_majority(&self, choice: &Choice) -> bool {
        let healthy_ids: BTreeSet<u64> = (0..self.directories.len())
            .filter(|&number| self.is_healthy(number))
            .filter_map(|number| self.directories[number].id)
            .collect();
        self.directories[choice.member].electorate.is_quorum(&healthy_ids)
    }

    /// Returns the members on the side of `choice` that no directory shows to have started.
    pub fn nameless(&self, choice: &Choice) -> NamelessMembers {
        let mut started_ids = Vec::new();
        for directory in &self.directories {
            started_ids.extend(directory.id);
            started_ids.extend(directory.electorate.named().map(|member| member.id));
        }
        NamelessMembers::of(&self.directories[choice.member].electorate, &started_ids)
    }

    /// Returns true if a member is sound, and does not differ from the majority.
    fn is_healthy(&self, number: usize) -> bool {
        matches!(self.directories[number].verdict, MemberVerdict::Sound { .. })
            && !self.comparison.is_outvoted(number)
    }

    /// Returns the steps that put the `needed` directories where etcd reads them, and then compare
    /// the members again. Returns `None` if all are in place.
    pub fn steps_into_place(&self, needed: impl IntoIterator<Item = usize>) -> Option<Vec<Note>> {
        let mut paths: Vec<_> = self.directories.iter().map(|dir| dir.path.to_owned()).collect();
        let mut steps = Vec::new();
        for number in needed {
            if let Some(displaced) = DataDir::at(&paths[number]).displaced()
                && let Some(root) = displaced.root()
            {
                paths[number] = root.to_owned();
                steps.push(displaced.step_into_place());
            }
        }
        if steps.is_empty() {
            return None;
        }
        let check = paths.iter().fold(CommandLine::new("check"), CommandLine::path);
        steps.push(Note::step("compare the members again").run(check));
        Some(steps)
    }

    /// Lists the directories of `members`.
    pub fn list(&self, members: &[usize]) -> String {
        members.iter().map(|&n| self.quoted_path(n)).collect::<Vec<_>>().join(", ")
    }

    /// Lists the directories whose verdict passes `test`, if there are any.
    fn paths_with(&self, test: impl Fn(&MemberVerdict) -> bool) -> Option<String> {
        let numbers = (0..self.directories.len()).filter(|&n| test(&self.directories[n].verdict));
        let paths: Vec<_> = numbers.map(|number| self.quoted_path(number)).collect();
        (!paths.is_empty()).then(|| paths.join(", "))
    }

    /// Returns the next steps if a member may be running.
    fn advice_while_running(&self) -> Vec<Note> {
        // These failures have their own steps. A stop would destroy the files that were deleted.
        if self.paths_with(|it| it.may_be_running() && !it.is_due_to(FailureKind::InUse)).is_some()
        {
            return Vec::new();
        }
        let damaged = self.paths_with(|verdict| matches!(verdict, MemberVerdict::Damaged(_)));
        let with_quorum = match damaged {
            Some(paths) => format!("replace {paths}: for each, {}", how_to_replace()),
            None => "start the stopped members; they catch up by themselves".to_owned(),
        };
        vec![
            Note::hint("ask a running member whether it has quorum").run("etcdctl endpoint health"),
            Note::hint("without quorum, stop all members, and compare them again"),
            Note::hint(format!("with quorum, {with_quorum}")),
        ]
    }

    /// Warns of the active alarms of the member of `choice`, whose raft log the others follow. A
    /// repair prints its own advice on them.
    fn describe_alarms(&self, choice: &Choice) -> Vec<Note> {
        let alarms = self.directories[choice.member].verdict.alarms();
        if alarms.is_empty() {
            return Vec::new();
        }
        let mut notes = vec![warning_of_alarms(alarms)];
        if !self.has_quorum(choice) {
            return notes;
        }
        if alarms.contains(&AlarmKind::NoSpace) {
            notes.extend(self.hints_to_compact(choice));
        }
        notes
    }

    /// Returns the compaction of each healthy member, at the lowest revision of any. A member that
    /// is compacted further than its leader fails etcd's periodic corruption check.
    fn hints_to_compact(&self, choice: &Choice) -> Vec<Note> {
        let healthy = choice.side.iter().filter(|&&member| self.is_healthy(member));
        let directories: Vec<_> = healthy.map(|&member| &self.directories[member]).collect();
        let lowest = directories.iter().filter_map(|directory| directory.revision).min();
        let mut hints = Vec::new();
        for directory in directories {
            // The cluster may have been compacted beyond the revision of a member that lags.
            let revision = directory.compact_revision.max(lowest.unwrap_or(0));
            let compact =
                CommandLine::on("etcd compact", directory.path).option("--revision", revision);
            hints.push(Note::hint("before the start, free space").run(compact));
        }
        hints
    }

    /// Returns the last hint for members that can start: the one that clears their alarms.
    fn hint_to_disarm(&self, choice: &Choice) -> Option<Note> {
        let has_alarm = !self.directories[choice.member].verdict.alarms().is_empty();
        has_alarm.then(|| Note::hint("when they run, clear the alarm").run(DISARM))
    }

    /// Returns the verdict on members that form at most one side, with the next steps.
    pub fn advice(&self) -> Message {
        if let Some(paths) = self.paths_with(MemberVerdict::may_be_running) {
            let verdict = format!("no member is chosen: {paths} cannot be read, and may be ahead");
            return Message::outcome(verdict).with_all(self.advice_while_running());
        }
        let Some((choice, repair)) = self.only_side() else {
            return Message::outcome("no directory has a readable raft index")
                .with(Note::hint("run `boltfs check` on each alone"));
        };
        let shown = self.quoted_path(choice.member);
        let can_start = self.has_quorum(choice);
        let obstacles = self.directories.iter().flat_map(|directory| match &directory.verdict {
            MemberVerdict::Sound { obstacle, .. } if can_start => obstacle.as_slice(),
            _ => &[],
        });
        let mut notes: Vec<_> = obstacles.cloned().collect();
        let outlook = match self.directories[choice.member].verdict.alarms() {
            _ if !notes.is_empty() => "etcd cannot start on every member".to_owned(),
            [alarm, ..] => format!("etcd refuses writes (the alarm {alarm} is active)"),
            [] => "the cluster will work".to_owned(),
        };
        notes.extend(self.describe_alarms(choice));
        let (healthy, others): (Vec<_>, Vec<_>) =
            (0..self.directories.len()).partition(|&number| self.is_healthy(number));
        let started = healthy.iter().copied().filter(|&n| can_start && n != repair.directory);
        let steps_into_place = self.steps_into_place(started.chain([repair.directory]));
        if can_start && others.is_empty() {
            let action = if notes.is_empty() {
                "start the members; no repair is needed"
            } else {
                "then start the members; their data needs no repair"
            };
            let verdict =
                format!("{outlook}; the members are sound, and have all committed writes");
            notes.push(self.describe_lead(choice));
            let next = steps_into_place.unwrap_or_else(|| vec![Note::hint(action)]);
            return Message::outcome(verdict)
                .with_all(notes)
                .with_all(next)
                .with_all(self.hint_to_disarm(choice));
        }
        let verdict = if can_start {
            let (healthy, others) = (self.list(&healthy), self.list(&others));
            format!(
                "{outlook}; {healthy} have quorum and all committed writes, so replace {others}"
            )
        } else {
            let problem = if choice.reach == Reach::Minority {
                "starting these members may lose writes"
            } else if self.has_healthy_majority(choice) {
                "these members have quorum, but starting all may lose writes"
            } else {
                "these members need a repair to have quorum"
            };
            format!("{problem}; continue with {shown}: {}", self.describe_result(choice, repair))
        };
        if choice.passed_over.is_empty() {
            notes.push(self.describe_lead(choice));
        } else {
            notes.extend([
                Note::warning(format!(
                    "further ahead, but too damaged or different from the majority: {}",
                    self.list(&choice.passed_over)
                )),
                Note::detail("the latest writes may be only there"),
            ]);
        }
        let warnings = self
            .explain_reach(choice)
            .into_iter()
            .chain(self.doubts(choice))
            .chain(self.describe_tail(choice));
        notes.extend(warnings.map(Note::warning));
        if repair.directory != choice.member {
            let host = self.quoted_path(repair.directory);
            notes.extend([
                Note::fact(format!("{shown} has lost its member ID with its WAL, so the command writes its state to {host}")),
                Note::detail(format!("start the member of {host} afterwards")),
            ]);
        }
        notes.extend_from_slice(&repair.caveats);
        if let Some(steps) = steps_into_place {
            notes.extend(steps);
        } else if can_start {
            let (healthy, others) = (self.list(&healthy), self.list(&others));
            notes.extend([
                Note::hint(format!("only if {healthy} cannot reach each other, stop all and run"))
                    .run(&repair.command),
                Note::hint(format!(
                    "the sound members are a quorum: start the members {healthy}, and replace \
                     {others}: for each, {}",
                    how_to_replace()
                )),
            ]);
            notes.extend(self.hint_to_disarm(choice));
        } else {
            notes.push(Note::hint("stop all members, and run").run(&repair.command));
        }
        Message::outcome(verdict).with_all(notes)
    }

    /// Says what is missing after the `repair` of `choice`.
    fn describe_result(&self, choice: &Choice, repair: &RepairCommand) -> String {
        match (&repair.outcome, self.missing_voters(choice).len()) {
            (Some(outcome), _) => outcome.clone(),
            (None, 0) => "it has all writes of the other members".to_owned(),
            (None, missing) => {
                format!("{} may have later writes", count(missing as u64, "missing member"))
            }
        }
    }

    fn describe_lead(&self, choice: &Choice) -> Note {
        let positions = &self.comparison.positions;
        let is_level = |&n: &usize| n != choice.member && positions[n] == positions[choice.member];
        let level_paths: Vec<_> =
            (0..positions.len()).filter(is_level).map(|n| self.quoted_path(n)).collect();
        let tie = if level_paths.is_empty() {
            String::new()
        } else {
            format!(", level with {}", level_paths.join(", "))
        };
        Note::fact(format!(
            "{} is furthest ahead by last term and index{tie}",
            self.quoted_path(choice.member)
        ))
    }

    /// Warns of members that could elect a leader without some committed entries.
    fn explain_reach(&self, choice: &Choice) -> Option<String> {
        let behind: Vec<_> = choice.behind.iter().map(|&n| self.quoted_path(n)).collect();
        let consequence = match choice.reach {
            Reach::Minority => "some are older copies, and starting them can lose writes",
            Reach::Unknown if !behind.is_empty() => {
                "if other members are behind too, starting them would lose writes"
            }
            Reach::Unknown | Reach::Quorum => return None,
        };
        Some(format!(
            "no quorum of these WALs has the committed raft index {}; behind it: {}; {consequence}",
            choice.commit_index,
            behind.join(", ")
        ))
    }

    /// Lists the reasons why the choice may be wrong.
    fn doubts(&self, choice: &Choice) -> Vec<String> {
        let mut lines = Vec::new();
        for number in 0..self.directories.len() {
            if self.comparison.is_outvoted(number) {
                let shown = self.quoted_path(number);
                lines.push(format!(
                    "{shown} differs from the other members, which agree: do not start it"
                ));
            }
        }
        let paths_without_term: Vec<_> = self
            .comparison
            .positions
            .iter()
            .enumerate()
            .filter(|(_, position)| position.is_some_and(|p| p.term.is_none()))
            .map(|(number, _)| self.quoted_path(number))
            .collect();
        if !paths_without_term.is_empty() {
            lines.push(format!(
                "ranked by the committed index, because the last term is unknown: {}",
                paths_without_term.join(", ")
            ));
        }
        // An acknowledged write is on a quorum, so any other quorum of WALs would include it.
        let missing = self.missing_voters(choice).len();
        let largest_minority = choice.voters.len().saturating_sub(1) / 2;
        if missing > largest_minority {
            lines.push(format!(
                "no WAL was read of {missing} of the {}; those may have acknowledged later writes",
                count(choice.voters.len() as u64, "voting member")
            ));
        }
        lines
    }

    /// Describes the requests after the chosen member's committed index.
    fn describe_tail(&self, choice: &Choice) -> Option<String> {
        let tail = choice.tail;
        let parts = [
            (tail.committed, "committed, as the other WALs prove"),
            (tail.undecided, "possibly committed, which the given WALs cannot decide"),
        ];
        let parts: Vec<_> = parts
            .iter()
            .filter(|(requests, _)| *requests > 0)
            .map(|(n, what)| format!("{} {what}", subject(*n, "request")))
            .collect();
        if parts.is_empty() {
            return None;
        }
        let shown = self.quoted_path(choice.member);
        Some(format!(
            "after the committed index of {shown}, {}; without --include-uncommitted, \
             acknowledged writes can be lost",
            parts.join("; ")
        ))
    }
}

/// Returns `rows` as lines with aligned columns.
pub fn table_notes<const N: usize>(rows: &[[String; N]]) -> Vec<Note> {
    table::narrow(rows).lines().map(Note::detail).collect()
}
