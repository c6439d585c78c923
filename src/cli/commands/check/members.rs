//! `boltfs check DIR1 DIR2 DIR3`: compares the members of an etcd cluster.

mod report;
mod sides;

use std::cell::OnceCell;
use std::fmt::Display;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use self::report::{MemberDirectory, MemberVerdict, MembersReport, table_notes};
use super::directory;
use super::json::advice_json;
use crate::bolt::Snapshot;
use crate::cli::exit::{FAILURE, SUCCESS, TROUBLE};
use crate::etcd::datadir::diagnosis::DirectoryFiles;
use crate::etcd::is_etcd;
use crate::etcd::membership::compare::{
    Choice, Health, MemberComparison, MemberState, RecordDivergence, Separation, SeparationCause,
    WalDivergence,
};
use crate::etcd::membership::quorum::Reach;
use crate::etcd::open::{self};
use crate::etcd::repair::continuation::{RepairCommand, RepairPlanner};
use crate::etcd::repair::plan::Plan;
use crate::fs::database::OpenMode;
use crate::host::failure::{Failure, FailureKind, Result};
use crate::host::terminal::message::{Message, Note, NoteKind};
use crate::host::terminal::stdout::{print, print_report};
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::host::text::visible;

/// Checks and compares the data directories `paths`, and prints the member to continue with.
/// Returns the exit status.
///
/// # Errors
/// The paths are not the data directories of different members.
pub fn run(paths: &[PathBuf], options: &open::Options, json: bool) -> Result<u8> {
    if options.wal.dir.is_some() {
        return Err(Failure::new(
            "--wal-dir names the WAL of one member, but several directories were given",
            "copy each member's WAL to member/wal in its directory, or link it there",
        ));
    }
    let directories =
        paths.iter().map(|path| open::find_member(path)).collect::<Result<Vec<_>>>()?;
    if let Some([a, b]) = pairs(paths.len()).find(|&[a, b]| directories[a] == directories[b]) {
        return Err(copy_failure(&paths[a], &paths[b], "the same directory"));
    }
    let files: Vec<_> = directories
        .iter()
        .map(|directory| open::directory_files(directory.clone(), OpenMode::Read, options))
        .collect();

    // The states of the members borrow their databases from these cells.
    let databases: Vec<_> = files.iter().map(|_| OnceCell::new()).collect();
    // Examine each member with its uncommitted requests. The comparison decides later whether
    // the repair applies them.
    let mut options = options.clone();
    options.wal.include_uncommitted = true;
    // All lists have one element for each path. A member is identified by its index in them.
    let mut members = Vec::new();
    let mut verdicts = Vec::new();
    let mut plans = Vec::new();
    for ((path, files), database) in paths.iter().zip(&files).zip(&databases) {
        let examined = files
            .as_ref()
            .map_err(Failure::clone)
            .and_then(|files| examine(path, files, database, &options))
            .unwrap_or_else(|failure| ExaminedMember {
                state: MemberState::new(None, None, Health::Lossy, &[]),
                verdict: MemberVerdict::Unchecked(failure),
                plan: None,
            });
        members.push(examined.state);
        verdicts.push(examined.verdict);
        plans.push(examined.plan);
    }

    let checked_files = files.iter().zip(&verdicts).map(|(files, verdict)| match verdict {
        MemberVerdict::Unchecked(_) => None,
        MemberVerdict::Sound { .. } | MemberVerdict::Damaged(_) => files.as_ref().ok(),
    });
    let planner = RepairPlanner { paths, files: checked_files.collect(), options: &options };
    let report = compare_members(&planner, members, verdicts, &plans)?;
    for wal in files.iter().flatten().flat_map(|files| &files.wal) {
        wal.verify()?;
    }
    if json {
        print(&format!("{:#}\n", report_json(&report)))?;
    } else {
        print_report(&report_message(&report))?;
    }
    Ok(exit_status(&report))
}

fn exit_status(report: &MembersReport<'_>) -> u8 {
    let mut has_damage = false;
    for directory in &report.directories {
        match directory.verdict {
            MemberVerdict::Unchecked(_) => return TROUBLE,
            MemberVerdict::Damaged(_) => has_damage = true,
            MemberVerdict::Sound { .. } => {}
        }
    }
    let has_old_copies = report.sides().any(|(choice, _)| choice.reach == Reach::Minority);
    if has_damage || has_old_copies || report.comparison.has_diverged() { FAILURE } else { SUCCESS }
}

/// Compares the members, and plans the repair of the best one. `plans` has, for each damaged
/// member, the repair that uses no other member.
fn compare_members<'a>(
    planner: &RepairPlanner<'a>,
    mut members: Vec<MemberState<'_>>,
    verdicts: Vec<MemberVerdict>,
    plans: &[Option<Plan>],
) -> Result<MembersReport<'a>> {
    for (member, plan) in members.iter_mut().zip(plans) {
        if let (Health::Lossy, Some(plan)) = (member.health, plan) {
            member.index_on_pages = (plan.index > 0).then_some(plan.index);
        }
    }
    let mut comparison = MemberComparison::of(&members);
    refuse_copies(planner.paths, &members, &comparison)?;
    if verdicts.iter().any(MemberVerdict::may_be_running) {
        comparison.choices.clear();
    }
    for choice in std::mem::take(&mut comparison.choices) {
        let member = planner.best_member(&comparison, &members, &choice);
        let choice = comparison.choose(&members, member, choice.side);
        comparison.choices.push(choice);
    }
    let repairs = planner.repairs(&comparison, plans)?;
    let directories = planner
        .paths
        .iter()
        .zip(verdicts)
        .enumerate()
        .map(|(n, (path, verdict))| MemberDirectory::new(path, &members, n, verdict));
    let mut cluster_ids = members.iter().filter_map(MemberState::cluster_id);
    Ok(MembersReport {
        cluster_id: cluster_ids.next().filter(|&first| cluster_ids.all(|id| id == first)),
        directories: directories.collect(),
        repairs,
        comparison,
    })
}

/// The result of examining one directory without the others.
struct ExaminedMember<'a> {
    state: MemberState<'a>,
    verdict: MemberVerdict,
    /// The plan of its repair, if it is damaged.
    plan: Option<Plan>,
}

/// Diagnoses one data directory. `database` receives the database that the result refers to.
fn examine<'a>(
    path: &Path,
    files: &'a DirectoryFiles,
    database: &'a OnceCell<Option<Snapshot>>,
    options: &open::Options,
) -> Result<ExaminedMember<'a>> {
    let diagnosis = directory::DirectoryVerdict::examine_files(path, files, options)?;
    let (health, verdict) = health_of(&diagnosis);
    let wal = match files.wal {
        // If the WAL has gaps, select its last run of entries.
        Some(_) => Some(files.read_wal()?.continuing(u64::MAX)),
        None => None,
    };
    // A damaged database may still show its raft index and its members.
    let database =
        database.get_or_init(|| diagnosis.database.or_else(|| files.peek()).filter(is_etcd));
    let doubts = match &diagnosis.plan {
        Some(plan) => plan.report.unproved.as_slice(),
        None => &[],
    };
    Ok(ExaminedMember {
        state: MemberState::new(wal, database.as_ref(), health, doubts),
        verdict,
        plan: diagnosis.plan,
    })
}

/// Returns the condition by which a member is ranked, and the verdict that is printed for it.
fn health_of(diagnosis: &directory::DirectoryVerdict) -> (Health, MemberVerdict) {
    if diagnosis.is_sound() {
        let (obstacle, alarms) = match &diagnosis.start {
            Some(start) => (start.describe_obstacle(), start.alarms()),
            None => (Vec::new(), Vec::new()),
        };
        return (Health::Intact, MemberVerdict::Sound { obstacle, alarms });
    }
    let causes = diagnosis.faults.iter().map(|fault| fault.cause.clone()).collect();
    if let Some(plan) = &diagnosis.plan
        && !plan.is_complete()
    {
        // Without the other members, a repair may lose writes that this one had.
        return (Health::Lossy, MemberVerdict::Damaged(causes));
    }
    (Health::Repairable, MemberVerdict::Damaged(causes))
}

fn pairs(count: usize) -> impl Iterator<Item = [usize; 2]> {
    (0..count).flat_map(|later| (0..later).map(move |n| [n, later]))
}

fn copy_failure(one: &Path, other: &Path, what: &str) -> Failure {
    Failure::new(
        format!("{} and {} are {what}", one.maybe_quote(), other.maybe_quote()),
        "give each member once: a copy would count twice towards a quorum",
    )
}

/// Refuses two copies of one member. Restores with the same flags give equal IDs too, but then each
/// directory has a history of its own.
fn refuse_copies(
    paths: &[PathBuf],
    members: &[MemberState<'_>],
    comparison: &MemberComparison,
) -> Result<()> {
    for [a, b] in pairs(paths.len()) {
        if let Some(id) = members[a].id()
            && members[b].id() == Some(id)
            && members[b].cluster_id() == members[a].cluster_id()
            && !comparison.have_own_histories(members, a, b)
        {
            return Err(copy_failure(&paths[a], &paths[b], &format!("both member {id:x}")));
        }
    }
    Ok(())
}

// The text output of `boltfs check DIR1 DIR2 DIR3`.

const HEADINGS: [&str; 8] = [
    "DIRECTORY",
    "MEMBER ID",
    "NAME",
    "LAST TERM",
    "LAST INDEX",
    "COMMITTED",
    "DB REVISION",
    "VERDICT",
];

/// Returns the verdict, a table of the members, the findings, and the advice.
fn report_message(report: &MembersReport<'_>) -> Message {
    let comparison = &report.comparison;
    let records =
        comparison.records.iter().map(|divergence| Note::error(records_line(report, divergence)));
    let wals = comparison.wals.iter().map(|divergence| {
        let line = wal_line(report, divergence);
        if divergence.is_split { Note::error(line) } else { Note::fact(line) }
    });
    let separations =
        comparison.separations.iter().map(|it| Note::error(separation_line(report, it)));
    // Sides have a table of their own, and the JSON has the raft indexes of each pair.
    let (table, mut findings) = if report.repairs.len() > 1 {
        (Vec::new(), Vec::new())
    } else {
        (format_table(report), separations.chain(records).chain(wals).collect())
    };
    for (number, directory) in report.directories.iter().enumerate() {
        let causes = match &directory.verdict {
            MemberVerdict::Damaged(causes) => causes.iter().map(String::as_str).collect(),
            MemberVerdict::Unchecked(failure) => vec![failure.what()],
            MemberVerdict::Sound { .. } => continue,
        };
        let shown = report.quoted_path(number);
        findings.extend(causes.iter().map(|cause| Note::error(format!("{shown}: {cause}"))));
    }
    let unchecked = report.directories.iter().filter_map(|directory| match &directory.verdict {
        // The advice for one database in use is to stop its application, which can cost the quorum.
        MemberVerdict::Unchecked(failure) if failure.kind() == FailureKind::InUse => None,
        MemberVerdict::Unchecked(failure) => Some(failure.notes().to_vec()),
        MemberVerdict::Sound { .. } | MemberVerdict::Damaged(_) => None,
    });
    let advice = advice(report);
    let detail_count = advice.notes.iter().take_while(|note| note.kind == NoteKind::Detail).count();
    let (details, notes) = advice.notes.split_at(detail_count);
    Message::outcome(advice.text)
        .with_all(table)
        .with_all(details.to_vec())
        .with_all(findings)
        .with_all(unchecked.flatten())
        .with_all(notes.to_vec())
}

/// Returns the verdict on the members, with the next steps.
fn advice(report: &MembersReport<'_>) -> Message {
    let advice = if report.repairs.len() > 1 { sides::describe(report) } else { report.advice() };
    // Several sides can have the same members.
    let mut nameless: Vec<_> =
        report.sides().map(|(choice, _)| report.nameless(choice).notes()).collect();
    nameless.dedup();
    let advice = advice.with_all(nameless.concat());
    match report.only_side() {
        Some((choice, _)) if report.has_quorum(choice) => {
            advice.with_all(report.nameless(choice).removals())
        }
        // A repair resets the members.
        _ => advice,
    }
}

fn format_cell(value: Option<impl Display>) -> String {
    value.map_or("-".to_owned(), |value| value.to_string())
}

fn format_table(report: &MembersReport<'_>) -> Vec<Note> {
    let mut rows = vec![HEADINGS.map(str::to_owned)];
    for (number, directory) in report.directories.iter().enumerate() {
        let position = report.comparison.positions[number];
        rows.push([
            report.quoted_path(number),
            format_cell(directory.id.map(|id| format!("{id:x}"))),
            format_cell(directory.name.as_deref().map(visible::line)),
            format_cell(position.and_then(|position| position.term)),
            format_cell(position.map(|position| position.index)),
            format_cell(position.map(|_| directory.committed_index)),
            format_cell(directory.revision),
            directory.verdict.word().to_owned(),
        ]);
    }
    table_notes(&rows)
}

/// Says why two directories are not members of one cluster.
fn separation_line(report: &MembersReport<'_>, separation: &Separation) -> String {
    let [one, other] = separation.members.map(|number| report.quoted_path(number));
    let cause = match separation.cause {
        SeparationCause::ClusterIds([id, other_id]) => {
            format!("they have different cluster IDs, {id:x} and {other_id:x}")
        }
        SeparationCause::NoCommonMember => "they have no member in common".to_owned(),
        SeparationCause::Restored => format!("only {one} was restored from a snapshot"),
        SeparationCause::Removed => format!("{one} has removed {other} from its members"),
    };
    format!("{one} and {other} are not one cluster: {cause}")
}

/// Describes a conflict between two WALs.
fn wal_line(report: &MembersReport<'_>, divergence: &WalDivergence) -> String {
    let [ahead, behind] = divergence.members.map(|number| report.quoted_path(number));
    let index = divergence.index;
    let [newer, older] = divergence.terms;
    if divergence.is_split {
        let terms =
            if newer == older { String::new() } else { format!(" (terms {newer} and {older})") };
        format!(
            "{ahead} and {behind} have diverged: their WALs have different entries at index \
             {index}{terms}, which raft cannot reconcile"
        )
    } else {
        format!(
            "{behind} has uncommitted entries of term {older} from index {index} on, where {ahead} \
             has term {newer}; raft discards them"
        )
    }
}

/// Describes the differences between two databases.
fn records_line(report: &MembersReport<'_>, divergence: &RecordDivergence) -> String {
    let [one, other] = divergence.members.map(|number| report.quoted_path(number));
    let keys = divergence.keys.each_ref().map(|key| key.as_deref().map(visible::key));
    let detail = match keys {
        [Some(a), Some(b)] if a == b => format!("the records of {a} differ"),
        keys => {
            let [a, b] = keys.map(|key| key.unwrap_or("no record".to_owned()));
            format!("{one} has {a}, {other} has {b}")
        }
    };
    format!(
        "{one} and {other} have diverged in {}, first at revision {}: {detail}",
        count(divergence.count, "MVCC record"),
        divergence.revision
    )
}

// The output of `boltfs check --json DIR1 DIR2 DIR3`.

/// Returns the comparison. `advice` holds the same next steps as the text output.
fn report_json(report: &MembersReport<'_>) -> Value {
    let comparison = &report.comparison;
    let path_of = |number: usize| report.directories[number].path.to_string_lossy();
    let members: Vec<_> =
        (0..report.directories.len()).map(|number| member_json(report, number)).collect();
    let wal_differences = comparison.wals.iter().map(|divergence| {
        json!({
            "kind": if divergence.is_split { "wal" } else { "uncommitted" },
            "directories": divergence.members.map(path_of),
            "index": divergence.index,
            "terms": divergence.terms,
            "message": wal_line(report, divergence),
        })
    });
    let record_differences = comparison.records.iter().map(|divergence| {
        json!({
            "kind": "mvcc",
            "directories": divergence.members.map(path_of),
            "revision": divergence.revision.main,
            "keys": divergence.keys.each_ref().map(|key| key.as_deref().map(visible::key)),
            "records": divergence.count,
            "message": records_line(report, divergence),
        })
    });
    let separations = comparison.separations.iter().map(|separation| {
        json!({
            "kind": "cluster",
            "directories": separation.members.map(path_of),
            "message": separation_line(report, separation),
        })
    });
    let differences: Vec<_> =
        wal_differences.chain(record_differences).chain(separations).collect();
    let side_json = |(choice, repair): (&Choice, &RepairCommand)| {
        let passed_over: Vec<_> = choice.passed_over.iter().copied().map(path_of).collect();
        let missing_voters: Vec<_> = report.missing_voters(choice).into_iter().map(hex).collect();
        json!({
            "directory": path_of(repair.directory),
            "state_of": path_of(choice.member),
            "command": repair.command.to_string(),
            "passed_over": passed_over,
            "shares_no_history_with": repair.unrelated.iter().copied().map(path_of).collect::<Vec<_>>(),
            "directories": choice.side.iter().copied().map(path_of).collect::<Vec<_>>(),
            "data": repair.data.as_ref().map(|data| json!({
                "keys": data.keys,
                "own_keys": data.own_keys,
                "own_values": data.own_values,
                "lacking": data.lacking,
                "has_other_auth": data.has_other_auth,
            })),
            "missing_voters": missing_voters,
            "unstarted_members": report.nameless(choice).json(),
            "last_requests": {
                "committed": choice.tail.committed,
                "undecided": choice.tail.undecided,
                // No WAL proves that a request is uncommitted. The key stays for scripts.
                "uncommitted": 0,
            },
        })
    };
    let advice = advice(report);
    json!({
        "cluster_id": report.cluster_id.map(hex),
        "members": members,
        "diverged": comparison.has_diverged(),
        "differences": differences,
        "has_quorum": report.only_side().is_some_and(|(choice, _)| report.has_quorum(choice)),
        "continue_with": report.only_side().map(side_json),
        "sides": report.sides().map(side_json).collect::<Vec<_>>(),
        "advice": ([vec![advice.text], advice_json(&advice.notes)].concat()),
    })
}

fn member_json(report: &MembersReport<'_>, number: usize) -> Value {
    let directory = &report.directories[number];
    let position = report.comparison.positions[number];
    json!({
        "directory": directory.path.to_string_lossy(),
        "member_id": directory.id.map(hex),
        "cluster_id": directory.cluster_id.map(hex),
        "name": directory.name,
        "last_term": position.and_then(|position| position.term),
        "last_index": position.map(|position| position.index),
        "committed_index": position.map(|_| directory.committed_index),
        "database_revision": directory.revision,
        "verdict": directory.verdict.word(),
        "alarms": directory.verdict.alarms().iter().map(ToString::to_string).collect::<Vec<_>>(),
        "reasons": directory.verdict.reasons(),
        "failure": match &directory.verdict {
            MemberVerdict::Unchecked(failure) => Some(failure.kind().name()),
            MemberVerdict::Sound { .. } | MemberVerdict::Damaged(_) => None,
        },
    })
}

fn hex(id: u64) -> String {
    format!("{id:x}")
}
