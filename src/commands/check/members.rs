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
use crate::commands::exit::{FAILURE, SUCCESS, TROUBLE};
use crate::datadir::diagnosis::DirectoryFiles;
use crate::datadir::plan::Plan;
use crate::etcd::directory::DataDir;
use crate::etcd::is_etcd;
use crate::etcd::membership::compare::MemberComparison;
use crate::etcd::membership::compare::member::{Health, MemberState};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::stdout::print;
use crate::open;
use crate::store::database::OpenMode;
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
    let open =
        |directories: &DataDir| open::directory_files(directories.clone(), OpenMode::Read, options);
    let files: Vec<_> = directories.iter().map(open).collect();
    let databases = Vec::from_iter(files.iter().map(|_| OnceCell::new()));
    // Each member is judged with all its requests; `Tail` decides about the last ones.
    let mut options = options.clone();
    options.wal.include_uncommitted = true;
    let mut members = Vec::new();
    let mut verdicts = Vec::new();
    let mut plans = Vec::new();
    for ((path, files), database) in paths.iter().zip(&files).zip(&databases) {
        let files = files.as_ref().map_err(Failure::clone);
        let examined = files
            .and_then(|files| examine(path, files, database, &options))
            .unwrap_or_else(|failure| Examined {
                state: MemberState::new(None, None, Health::Lossy),
                verdict: MemberVerdict::Unchecked(failure),
                plan: None,
            });
        members.push(examined.state);
        verdicts.push(examined.verdict);
        plans.push(examined.plan);
    }
    identity::verify(paths, &directories, &members)?;
    let checked = files
        .iter()
        .zip(&verdicts)
        .map(|(files, verdict)| match verdict {
            MemberVerdict::Unchecked(_) => None,
            MemberVerdict::Sound | MemberVerdict::Damaged(_) => files.as_ref().ok(),
        });
    let planner = RepairPlanner {
        paths,
        files: checked.collect(),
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
    let any_verdict =
        |test: fn(&MemberVerdict) -> bool| report.directories.iter().any(|d| test(&d.verdict));
    Ok(
        if any_verdict(|verdict| matches!(verdict, MemberVerdict::Unchecked(_))) {
            TROUBLE
        } else if any_verdict(|verdict| *verdict != MemberVerdict::Sound)
            || report.comparison.has_diverged()
        {
            FAILURE
        } else {
            SUCCESS
        },
    )
}

/// Compares the members, and plans the repair of the best one. `plans` are those of the damaged
/// members by themselves.
fn compare_members<'a>(
    planner: &RepairPlanner<'a>,
    mut members: Vec<MemberState<'_>>,
    verdicts: Vec<MemberVerdict>,
    plans: &[Option<Plan>],
) -> Result<MembersReport<'a>> {
    for (number, (member, plan)) in members.iter_mut().zip(plans).enumerate() {
        if let (Health::Lossy, Some(plan)) = (member.health, plan) {
            member.recoverable = planner.recoverable_index(number, plan);
            member.index_on_pages = Some(plan.index).filter(|&index| index > 0);
        }
    }
    let comparison = MemberComparison::of(&members);
    let repair = comparison
        .choice
        .as_ref()
        .map(|c| planner.repair(&comparison, c, plans));
    let directories = planner
        .paths
        .iter()
        .zip(verdicts)
        .enumerate()
        .map(|(n, (path, verdict))| MemberDirectory::new(path, &members, n, verdict));
    Ok(MembersReport {
        cluster_id: members.iter().find_map(MemberState::cluster_id),
        directories: directories.collect(),
        repair: repair.transpose()?,
        comparison,
    })
}

/// One directory by itself.
struct Examined<'a> {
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
) -> Result<Examined<'a>> {
    let diagnosis = directory::DirectoryVerdict::of_files(path, files, options)?;
    let wal = files.read_wal()?.continuing(u64::MAX);
    let wal = files.wal.is_some().then_some(wal);
    let state = OpenOptions {
        meta: None,
        allow_truncated: true,
    };
    let open_damaged = || Snapshot::open(files.map.clone(), state).ok();
    let database =
        database.get_or_init(|| diagnosis.database.or_else(open_damaged).filter(is_etcd));
    let causes = Vec::from_iter(diagnosis.faults.iter().map(|fault| fault.cause.clone()));
    let is_complete = diagnosis
        .plan
        .as_ref()
        .is_none_or(|plan| plan.is_complete());
    let (health, verdict) = if causes.is_empty() {
        (Health::Intact, MemberVerdict::Sound)
    } else if is_complete {
        (Health::Repairable, MemberVerdict::Damaged(causes))
    } else {
        (Health::Lossy, MemberVerdict::Damaged(causes))
    };
    Ok(Examined {
        state: MemberState::new(wal, database.as_ref(), health),
        verdict,
        plan: diagnosis.plan,
    })
}
