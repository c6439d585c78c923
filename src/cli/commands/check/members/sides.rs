//! The report on members that are no longer one cluster: one row for each side.

use super::report::{steps_into_place, table_notes};
use crate::datadir::compare::SeparationCause;
use crate::etcd_ops::continuation::RepairCommand;
use crate::etcd_ops::continuation::sides::SideData;
use crate::etcd_ops::verdict::cluster::ClusterVerdict;
use crate::host::command_line::CommandLine;
use crate::host::terminal::message::{Message, Note, NoteKind};
use crate::host::text::plural::count;
use crate::host::text::visible;

/// Returns the verdict on the sides of `report`, with the next steps.
pub fn describe(report: &ClusterVerdict<'_>) -> Message {
    let comparison = &report.comparison;
    let unrelated = unrelated_pairs(report);
    let mut warnings = Vec::from_iter(unrelated.iter().map(|pair| {
        let [one, other] = pair.map(|n| report.quoted_path(n));
        Note::warning(format!("{one} and {other} share no history; empty neither of them"))
    }));
    warnings.extend(caveats(report));
    // The steps of a repair would empty all other sides, so none is advised.
    if unrelated.iter().any(|&pair| have_other_logs(report, pair)) {
        let checks = report.sides().map(|(choice, _)| {
            let paths = choice.side.iter().map(|&n| report.directories[n].path);
            paths.fold(CommandLine::new("check"), CommandLine::path).to_string()
        });
        return Message::outcome(
            "the directories belong to different clusters; do not start them together",
        )
        .with_all(table(report, "TO CHECK IT", checks))
        .with_all(warnings)
        .with(Note::hint("check each side by itself"));
    }
    let sides = report.repairs.len();
    let split = format!("the cluster is split into {sides} sides");
    let apart = Note::warning(format!("do not start the sides together: {}", cause(report)));
    if let Some((repair, keys)) = any_of_equal_sides(report).filter(|_| warnings.is_empty()) {
        return Message::outcome(format!("{split}, but all have the same {}", count(keys, "key")))
            .with(apart)
            .with(Note::hint("stop all members, and keep any side").run(command(report, repair)));
    }
    let is_kept = |&member: &usize| !comparison.is_outvoted(member);
    let pair = comparison.diverged_pairs().find(|pair| pair.iter().all(is_kept));
    let [one, other] = pair.unwrap_or_default().map(|n| report.directories[n].path);
    let compare = Note::hint("stop all members, keep all directories, and compare first");
    Message::outcome(format!("{split}{}; boltfs cannot tell which is right", describe_lack(report)))
        .with_all(table(report, "TO KEEP IT", report.repairs.iter().map(|it| command(report, it))))
        .with(apart)
        .with_all(warnings)
        .with(compare.run(CommandLine::on("diff", one).database(other)))
}

/// Says how many keys or values the choice of a side gives up, as the end of a clause.
fn describe_lack(report: &ClusterVerdict<'_>) -> String {
    let lacks = report.repairs.iter().flat_map(|repair| &repair.data).map(|data| data.lacking);
    match lacks.max() {
        None | Some(0) => String::new(),
        Some(most) => format!(", which differ in at least {}", count(most, "key")),
    }
}

/// Returns a side and its number of keys, if all sides have the same data. The side has the highest
/// revision, so that no client sees the revision go back.
fn any_of_equal_sides<'a>(report: &'a ClusterVerdict<'_>) -> Option<(&'a RepairCommand, u64)> {
    let are_equal =
        report.repairs.iter().all(|it| it.data.as_ref().is_some_and(SideData::lacks_nothing));
    let repair =
        report.repairs.iter().rev().max_by_key(|it| it.data.as_ref().map(|data| data.revision))?;
    are_equal.then_some((repair, repair.data.as_ref()?.keys))
}

fn cause(report: &ClusterVerdict<'_>) -> &'static str {
    match report.comparison.separations.first().map(|separation| separation.cause) {
        Some(SeparationCause::Removed) => {
            "one has removed another, as etcd --force-new-cluster does"
        }
        Some(SeparationCause::Restored) => "one was restored from a snapshot",
        Some(SeparationCause::ClusterIds(_)) => "they have different cluster IDs",
        Some(SeparationCause::NoCommonMember) => "they have no member in common",
        None => "they have committed different writes",
    }
}

fn table(
    report: &ClusterVerdict<'_>,
    purpose: &str,
    commands: impl Iterator<Item = String>,
) -> Vec<Note> {
    let mut rows =
        vec![["SIDE", "KEYS", "REVISION", "ONLY ON THIS SIDE", purpose].map(str::to_owned)];
    for ((choice, repair), command) in report.sides().zip(commands) {
        let [keys, revision, own] = match &repair.data {
            Some(data) => [data.keys.to_string(), data.revision.to_string(), describe_own(data)],
            None => ["-"; 3].map(str::to_owned),
        };
        rows.push([report.list(&choice.side), keys, revision, own, command]);
    }
    table_notes(&rows)
}

fn describe_own(data: &SideData) -> String {
    let counts = [(data.own_keys, "key"), (data.own_values, "value")];
    let mut parts: Vec<_> =
        counts.iter().filter(|it| it.0 > 0).map(|&(n, noun)| count(n, noun)).collect();
    parts.extend(data.first_own.as_ref().map(|key| format!("first {}", visible::key(key))));
    parts.extend(data.has_other_auth.then(|| "its users and roles".to_owned()));
    if parts.is_empty() { "nothing".to_owned() } else { parts.join(", ") }
}

/// Returns the command that keeps the side of `repair`.
fn command(report: &ClusterVerdict<'_>, repair: &RepairCommand) -> String {
    let Some(steps) = steps_into_place(report, [repair.directory]) else {
        return repair.command.to_string();
    };
    let commands = steps.into_iter().filter_map(|step| step.command);
    commands.map(String::from).collect::<Vec<_>>().join(" && ")
}

/// Returns the warnings on the repair of each side, and on the members that belong to none.
fn caveats(report: &ClusterVerdict<'_>) -> Vec<Note> {
    let mut notes = Vec::new();
    for (choice, repair) in report.sides().filter(|(_, repair)| !repair.caveats.is_empty()) {
        notes.push(Note::warning(format!("the side of {}:", report.list(&choice.side))));
        let caveats = Message::default().with_all(repair.caveats.clone());
        notes.extend(
            caveats.ordered_notes().map(|it| Note { kind: NoteKind::Detail, ..it.clone() }),
        );
    }
    let outvoted = (0..report.directories.len()).filter(|&n| report.comparison.is_outvoted(n));
    notes.extend(outvoted.map(|n| {
        Note::warning(format!("{} differs, but has no writes of its own", report.quoted_path(n)))
    }));
    notes
}

/// Returns the pairs of chosen members whose sides share no history.
fn unrelated_pairs(report: &ClusterVerdict<'_>) -> Vec<[usize; 2]> {
    let mut pairs = Vec::new();
    for (choice, repair) in report.sides() {
        let later = repair.unrelated.iter().filter(|&&other| other > choice.member);
        pairs.extend(later.map(|&other| [choice.member, other]));
    }
    pairs
}

/// Returns true if two members have different raft logs from their first entry on.
fn have_other_logs(report: &ClusterVerdict<'_>, [one, other]: [usize; 2]) -> bool {
    let separations = report.comparison.separations.iter();
    let mut pairs = separations.filter(|it| it.cause.is_other_log()).map(|it| it.members);
    pairs.any(|pair| pair == [one, other] || pair == [other, one])
}
