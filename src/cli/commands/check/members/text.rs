//! The text output of `boltfs check DIR1 DIR2 DIR3`.

use std::fmt::Display;

use super::report::MembersReport;
use crate::etcd::membership::compare::WalDivergence;
use crate::etcd::membership::compare::records::RecordDivergence;
use crate::etcd::repair::plan::{MAX_LINES, fit};
use crate::host::text::plural::count;
use crate::host::text::visible;

/// The lines budgeted for the table: the headings and three members. With more members, the
/// output can exceed [`MAX_LINES`].
const TABLE_LINES: usize = 4;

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

/// Returns a table of the members, the first findings, and the advice.
pub(super) fn text(report: &MembersReport<'_>) -> String {
    let comparison = &report.comparison;
    let wals = comparison
        .wals
        .iter()
        .map(|divergence| wal_line(report, divergence));
    let records = comparison
        .records
        .iter()
        .map(|divergence| records_line(report, divergence));
    let mut findings: Vec<_> = records.chain(wals).collect();
    for (number, directory) in report.directories.iter().enumerate() {
        if let Some(reason) = fit(directory.verdict.reasons(), 1, "--json").pop() {
            findings.push(format!("{}: {reason}", report.quoted_path(number)));
        }
    }
    let advice = report.advice();
    let free_lines = MAX_LINES.saturating_sub(TABLE_LINES + advice.len()).max(1);
    let lines = [
        format_table(report),
        fit(findings, free_lines, "--json"),
        advice,
    ];
    lines.concat().join("\n") + "\n"
}

fn format_cell(value: Option<impl Display>) -> String {
    value.map_or("-".to_owned(), |value| value.to_string())
}

fn format_table(report: &MembersReport<'_>) -> Vec<String> {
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
    let widths: [usize; HEADINGS.len()] = std::array::from_fn(|column| {
        rows.iter()
            .map(|row| row[column].chars().count())
            .max()
            .unwrap_or(0)
    });
    let lines = rows.iter().map(|row| {
        row.iter()
            .zip(widths)
            .map(|(cell, width)| format!("{cell:width$}  "))
            .collect::<String>()
            .trim_end()
            .to_owned()
    });
    lines.collect()
}

/// Describes a conflict between two WALs.
pub(super) fn wal_line(report: &MembersReport<'_>, divergence: &WalDivergence) -> String {
    let [ahead, behind] = divergence.members.map(|number| report.quoted_path(number));
    let index = divergence.index;
    let [newer, older] = divergence.terms;
    if divergence.is_split {
        format!(
            "{ahead} and {behind} have diverged: their WALs have different entries at index \
             {index} (terms {newer} and {older}), which raft cannot reconcile."
        )
    } else {
        format!(
            "{behind} has uncommitted entries of term {older} from index {index} on, where {ahead} \
             has term {newer}. Raft discards them."
        )
    }
}

/// Describes the differences between two databases.
pub(super) fn records_line(report: &MembersReport<'_>, divergence: &RecordDivergence) -> String {
    let [one, other] = divergence.members.map(|number| report.quoted_path(number));
    let keys = divergence
        .keys
        .each_ref()
        .map(|key| key.as_deref().map(visible::key));
    let detail = match keys {
        [Some(a), Some(b)] if a == b => format!("the records of {a} differ"),
        keys => {
            let [a, b] = keys.map(|key| key.unwrap_or("no record".to_owned()));
            format!("{one} has {a}, {other} has {b}")
        }
    };
    format!(
        "{one} and {other} have diverged in {}, first at revision {}: {detail}.",
        count(divergence.count, "MVCC record"),
        divergence.revision
    )
}
