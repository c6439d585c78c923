//! The text output of `boltfs check DIR1 DIR2 DIR3`.

use std::fmt::Display;

use super::report::MembersReport;
use crate::datadir::plan::{MAX_LINES, fit};
use crate::etcd::membership::compare::WalDivergence;
use crate::etcd::membership::compare::records::RecordDivergence;
use crate::view::plural::count;
use crate::view::visible;

/// The number of lines in the table of three members. Further members get further lines.
const USUAL_TABLE: usize = 4;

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
    let wals = comparison.wals.iter().map(|found| wal_line(report, found));
    let records = comparison.records.iter();
    let mut findings = Vec::from_iter(records.map(|found| records_line(report, found)).chain(wals));
    for (number, directory) in report.directories.iter().enumerate() {
        let first = fit(directory.verdict.reasons(), 1, "--json").pop();
        findings.extend(first.map(|reason| format!("{}: {reason}", report.shown(number))));
    }
    let advice = report.advice();
    let free_lines = MAX_LINES.saturating_sub(USUAL_TABLE + advice.len()).max(1);
    let lines = [table(report), fit(findings, free_lines, "--json"), advice];
    lines.concat().join("\n") + "\n"
}

fn cell(value: Option<impl Display>) -> String {
    value.map_or("-".to_owned(), |value| value.to_string())
}

fn table(report: &MembersReport<'_>) -> Vec<String> {
    let mut rows = vec![HEADINGS.map(str::to_owned)];
    for (number, directory) in report.directories.iter().enumerate() {
        let position = report.comparison.positions[number];
        rows.push([
            report.shown(number),
            cell(directory.id.map(|id| format!("{id:x}"))),
            cell(directory.name.as_deref().map(visible::line)),
            cell(position.and_then(|position| position.term)),
            cell(position.map(|position| position.index)),
            cell(position.map(|_| directory.committed)),
            cell(directory.revision),
            directory.verdict.word().to_owned(),
        ]);
    }
    let widths: [usize; HEADINGS.len()] = std::array::from_fn(|column| {
        let lengths = rows.iter().map(|row| row[column].chars().count());
        lengths.max().unwrap_or(0)
    });
    let lines = rows.iter().map(|row| {
        let cells = row
            .iter()
            .zip(widths)
            .map(|(cell, width)| format!("{cell:width$}  "));
        cells.collect::<String>().trim_end().to_owned()
    });
    lines.collect()
}

/// Describes a conflict between two WALs.
pub(super) fn wal_line(report: &MembersReport<'_>, found: &WalDivergence) -> String {
    let [ahead, behind] = found.members.map(|number| report.shown(number));
    let (index, [newer, older]) = (found.index, found.terms);
    if found.is_split {
        format!(
            "{ahead} and {behind} have diverged: their WALs have different entries at index \
             {index} (terms {newer} and {older}), which raft cannot reconcile."
        )
    } else {
        format!(
            "{behind} has uncommitted entries of term {older} from index {index} on, where {ahead} \
             has term {newer}. No client had an answer to them, and raft discards them."
        )
    }
}

/// Describes the differences between two databases.
pub(super) fn records_line(report: &MembersReport<'_>, found: &RecordDivergence) -> String {
    let [one, other] = found.members.map(|number| report.shown(number));
    let keys = found
        .keys
        .each_ref()
        .map(|key| key.as_deref().map(visible::key));
    let first = match keys {
        [Some(a), Some(b)] if a == b => format!("the records of {a} differ"),
        keys => {
            let [a, b] = keys.map(|key| key.unwrap_or("no record".to_owned()));
            format!("{one} has {a}, {other} has {b}")
        }
    };
    format!(
        "{one} and {other} have diverged in {}, first at revision {}: {first}.",
        count(found.count, "MVCC record"),
        found.revision
    )
}
