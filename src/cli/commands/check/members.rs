//! `boltfs check DIR1 DIR2 DIR3`: compares the members of one etcd cluster.

mod identity;
mod json;
mod repair;
mod report;
mod text;

use std::cell::OnceCell;
use std::path::{Path, PathBuf};

use super::directory;
use crate::bolt::{OpenOptions, Snapshot};
use crate::cli::exit::{FAILURE, SUCCESS, TROUBLE};
use crate::etcd::datadir::diagnosis::DirectoryFiles;
use crate::etcd::membership::compare::MemberComparison;
use crate::etcd::membership::compare::member::{Health, MemberState};
use crate::etcd::membership::compare::quorum::Reach;
use crate::etcd::repair::plan::Plan;
use crate::etcd::{is_etcd, open};
use crate::fs::database::OpenMode;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::stdout::print;
use repair::RepairPlanner;
use report::{MemberDirectory, MemberVerdict, MembersReport};

/// Checks and compares the data directories `paths`, and prints the member to continue with.
/// Returns the exit status.
///
/// # Errors
/// The paths are not the data directories of different members of one cluster.
pub fn run(paths: &[PathBuf], options: &open::Options, json: bool) -> Result<u8> {
    if options.wal.dir.is_some() {
        return Err(Failure::new(
            "--wal-dir names the WAL of one member, but several directories were given",
            "Copy each member's WAL to member/wal in its directory, or link it there.",
        ));
    }
    let directories = paths
        .iter()
        .map(|path| open::find_member(path))
        .collect::<Result<Vec<_>>>()?;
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
    identity::verify(paths, &directories, &members)?;

    let checked_files = files
        .iter()
        .zip(&verdicts)
        .map(|(files, verdict)| match verdict {
            MemberVerdict::Unchecked(_) => None,
            MemberVerdict::Sound { .. } | MemberVerdict::Damaged(_) => files.as_ref().ok(),
        });
    let planner = RepairPlanner {
        paths,
        files: checked_files.collect(),
        options: &options,
    };
    let report = compare_members(&planner, members, verdicts, &plans)?;
    for wal in files.iter().flatten().flat_map(|files| &files.wal) {
        wal.verify()?;
    }
    print(&if json {
        format!("{:#}\n", json::json(&report))
    } else {
        text::text(&report)
    })?;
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
    let choice = report.comparison.choice.as_ref();
    let has_old_copies = choice.is_some_and(|choice| choice.reach == Reach::Minority);
    if has_damage || has_old_copies || report.comparison.has_diverged() {
        FAILURE
    } else {
        SUCCESS
    }
}

/// Compares the members, and plans the repair of the best one. `plans` has, for each damaged
/// member, the repair that uses no other member.
fn compare_members<'a>(
    planner: &RepairPlanner<'a>,
    mut members: Vec<MemberState<'_>>,
    verdicts: Vec<MemberVerdict>,
    plans: &[Option<Plan>],
) -> Result<MembersReport<'a>> {
    for (number, (member, plan)) in members.iter_mut().zip(plans).enumerate() {
        if let (Health::Lossy, Some(plan)) = (member.health, plan) {
            member.recoverable = planner.recoverable_index(number, plan);
            member.index_on_pages = (plan.index > 0).then_some(plan.index);
        }
    }
    let comparison = MemberComparison::of(&members);
    let repair = match &comparison.choice {
        Some(choice) => Some(planner.repair(&comparison, choice, plans)?),
        None => None,
    };
    let directories = planner
        .paths
        .iter()
        .zip(verdicts)
        .enumerate()
        .map(|(n, (path, verdict))| MemberDirectory::new(path, &members, n, verdict));
    Ok(MembersReport {
        cluster_id: members.iter().find_map(MemberState::cluster_id),
        directories: directories.collect(),
        repair,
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
    // If the WAL has gaps, select its last run of entries.
    let wal = files.read_wal()?.continuing(u64::MAX);
    let wal = files.wal.is_some().then_some(wal);
    let open_options = OpenOptions {
        meta: None,
        allow_truncated: true,
    };
    let open_damaged = || Snapshot::open(files.map.clone(), open_options).ok();
    let database =
        database.get_or_init(|| diagnosis.database.or_else(open_damaged).filter(is_etcd));
    let causes: Vec<_> = diagnosis
        .faults
        .iter()
        .map(|fault| fault.cause.clone())
        .collect();
    let is_complete = diagnosis
        .plan
        .as_ref()
        .is_none_or(|plan| plan.is_complete());
    let (health, verdict) = if causes.is_empty() {
        let obstacle = diagnosis.start.and_then(|start| start.obstacle_line());
        (Health::Intact, MemberVerdict::Sound { obstacle })
    } else if is_complete {
        (Health::Repairable, MemberVerdict::Damaged(causes))
    } else {
        (Health::Lossy, MemberVerdict::Damaged(causes))
    };
    let plan = diagnosis.plan.as_ref();
    let doubts = plan.map_or(&[][..], |plan| &plan.report.unproved);
    Ok(ExaminedMember {
        state: MemberState::new(wal, database.as_ref(), health, doubts),
        verdict,
        plan: diagnosis.plan,
    })
}
