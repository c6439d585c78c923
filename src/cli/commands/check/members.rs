//! `boltfs check DIR1 DIR2 DIR3`: compares the members of an etcd cluster.

mod report;
mod sides;

use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;

use serde_json::{Value, json};

use self::report::{advice_on_repair, advice_on_start, advice_while_running, table_notes};
use super::file::{Line, summarize};
use super::json::advice_json;
use crate::cli::exit::{FAILURE, SUCCESS, TROUBLE};
use crate::datadir::compare::{
    Choice, RecordDivergence, Separation, SeparationCause, WalDivergence,
};
use crate::etcd_ops::continuation::RepairCommand;
use crate::etcd_ops::verdict::DirectoryVerdict;
use crate::etcd_ops::verdict::advice::warning_of_alarms;
use crate::etcd_ops::verdict::cluster::{ClusterOutcome, ClusterVerdict, MemberDirectory};
use crate::etcd_ops::verdict::records::EtcdFindingKind;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, FailureKind, Result};
use crate::host::terminal::message::{Message, Note, NoteKind};
use crate::host::terminal::stdout::{print, print_report};
use crate::host::text::plural::count;
use crate::host::text::visible;
use crate::k8s::encryption::EncryptionKeys;
use crate::open;
use crate::store::database::read_errors;

/// The advice for members whose WALs lie elsewhere. `--wal-dir` names only one WAL. A copy would
/// not do: a repair would replace the copy, and etcd would replay the original over the result.
const LINK_WALS: &str = "make member/wal in each directory a link to that member's WAL directory";

/// Checks and compares the data directories `paths`, and prints the member to continue with.
/// Returns the exit status.
pub fn run(
    paths: &[PathBuf],
    options: &open::Options,
    keys: &Arc<EncryptionKeys>,
    json: bool,
) -> Result<u8> {
    if options.wal.dir.is_some() {
        return Err(Failure::new(
            "--wal-dir names the WAL of one member, but several directories were given",
            LINK_WALS,
        ));
    }
    let report = ClusterVerdict::examine(paths, options, keys)?;
    if json {
        let mut result = report_json(&report);
        // The command ends with the advice to make a rescue copy.
        if read_errors::exist() {
            result["advice"] = json!([]);
        }
        print(&format!("{result:#}\n"))?;
    } else {
        print_report(&read_errors::drop_outdated_hints(report_message(&report)))?;
    }
    Ok(exit_status(&report))
}

fn exit_status(report: &ClusterVerdict<'_>) -> u8 {
    if report.directories.iter().any(|directory| directory.verdict.is_err()) {
        TROUBLE
    } else if report.has_errors() {
        FAILURE
    } else {
        SUCCESS
    }
}

/// Returns the verdict on one directory in one word.
fn verdict_word(directory: &MemberDirectory<'_>) -> &'static str {
    match directory.verdict {
        Ok(DirectoryVerdict::Sound(_)) => "sound",
        Ok(DirectoryVerdict::Damaged(_)) => "damaged",
        Err(_) => "unchecked",
    }
}

/// Returns the causes of the damage to a directory, as sentences.
fn causes_of_damage(directory: &MemberDirectory<'_>) -> Vec<String> {
    let faults = directory.damaged().into_iter().flat_map(|damaged| &damaged.faults);
    faults.map(|fault| fault.cause.clone()).collect()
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
fn report_message(report: &ClusterVerdict<'_>) -> Message {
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
            Ok(_) => causes_of_damage(directory),
            Err(failure) => vec![failure.what().to_owned()],
        };
        let shown = report.quoted_path(number);
        findings.extend(causes.iter().map(|cause| Note::error(format!("{shown}: {cause}"))));
    }
    let unchecked = report.directories.iter().filter_map(|directory| match &directory.verdict {
        // The advice for one database in use is to stop its application, which can cost the quorum.
        Err(failure) if failure.kind() == FailureKind::InUse => None,
        Err(failure) => Some(failure.notes().to_vec()),
        Ok(_) => None,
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
fn advice(report: &ClusterVerdict<'_>) -> Message {
    let mut advice = match report.outcome() {
        ClusterOutcome::MayBeRunning => advice_while_running(report),
        ClusterOutcome::NoRaftIndex => Message::outcome("no directory has a readable raft index")
            .with(Note::hint("run `boltfs check` on each alone")),
        ClusterOutcome::Split => sides::describe(report),
        ClusterOutcome::Start { choice, repair, obstacle } => {
            advice_on_start(report, choice, repair, obstacle)
        }
        ClusterOutcome::Repair { choice, repair } => advice_on_repair(report, choice, repair),
    };
    let mut damaged = report.directories.iter().filter_map(MemberDirectory::damaged);
    if damaged.any(|directory| directory.plan.lacks_wal_directory()) {
        // Without their WALs, healthy members look as if they needed a forced repair.
        let details = advice.notes.iter().take_while(|note| note.kind == NoteKind::Detail);
        let text = format!("if etcd runs with --wal-dir, {LINK_WALS}, and check again");
        advice.notes.insert(details.count(), Note::hint(text));
    }
    let advice =
        advice.with_all(report.sides().flat_map(|(choice, _)| describe_findings(report, choice)));
    // Several sides can have the same members.
    let mut nameless: Vec<_> =
        report.sides().map(|(choice, _)| report.nameless(choice).notes()).collect();
    nameless.dedup();
    let advice = advice.with_all(nameless.concat());
    match report.outcome() {
        ClusterOutcome::Start { choice, .. } => advice.with_all(report.nameless(choice).removals()),
        // A repair resets the members.
        _ => advice,
    }
}

/// Returns the alarms and findings of the member that stands for the side of `choice`. None of them
/// is an error of the comparison.
fn describe_findings(report: &ClusterVerdict<'_>, choice: &Choice) -> Vec<Note> {
    let number = report.representative(choice);
    let directory = &report.directories[number];
    let Some(sound) = directory.sound() else {
        return Vec::new();
    };
    let mut findings = sound.findings().findings;
    if !matches!(report.outcome(), ClusterOutcome::Start { .. }) {
        // Neither a later upgrade nor an unchecked encrypted value affects the repair.
        findings.retain(|finding| {
            !matches!(finding.kind, EtcdFindingKind::Upgrade(_) | EtcdFindingKind::Unchecked)
        });
    }
    let lines: Vec<_> = findings.iter().map(Line::of_etcd).collect();
    let mut notes = Vec::from_iter(sound.corrupt_page().map(Note::warning));
    notes.extend(summarize(&lines));
    let has_steps = notes.iter().any(|note| note.kind != NoteKind::Note);
    let alarms = directory.alarms();
    if !alarms.is_empty() {
        notes.push(warning_of_alarms(&alarms));
    }
    let shown = report.quoted_path(number);
    for note in &mut notes {
        note.text = format!("{shown}: {}", note.text);
        if note.kind == NoteKind::Error {
            note.kind = NoteKind::Warning;
        }
    }
    if has_steps {
        let check = CommandLine::on("check", directory.path).flag("-v");
        notes.push(Note::fact(format!("to list and explain the findings in {shown}")).run(check));
    }
    notes
}

fn format_cell(value: Option<impl Display>) -> String {
    value.map_or("-".to_owned(), |value| value.to_string())
}

fn format_table(report: &ClusterVerdict<'_>) -> Vec<Note> {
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
            verdict_word(directory).to_owned(),
        ]);
    }
    table_notes(&rows)
}

/// Says why two directories are not members of one cluster.
fn separation_line(report: &ClusterVerdict<'_>, separation: &Separation) -> String {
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
fn wal_line(report: &ClusterVerdict<'_>, divergence: &WalDivergence) -> String {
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
fn records_line(report: &ClusterVerdict<'_>, divergence: &RecordDivergence) -> String {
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
fn report_json(report: &ClusterVerdict<'_>) -> Value {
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
        "has_quorum": matches!(report.outcome(), ClusterOutcome::Start { .. }),
        "continue_with": report.only_side().map(side_json),
        "sides": report.sides().map(side_json).collect::<Vec<_>>(),
        "advice": ([vec![advice.text], advice_json(&advice.notes)].concat()),
    })
}

fn member_json(report: &ClusterVerdict<'_>, number: usize) -> Value {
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
        "verdict": verdict_word(directory),
        "alarms": directory.alarms().iter().map(ToString::to_string).collect::<Vec<_>>(),
        "reasons": match &directory.verdict {
            Ok(_) => causes_of_damage(directory),
            Err(failure) => vec![failure.to_string()],
        },
        "failure": directory.failure().map(FailureKind::name),
    })
}

fn hex(id: u64) -> String {
    format!("{id:x}")
}
