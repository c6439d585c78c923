//! `boltfs check DIR1 DIR2 DIR3`: compares the members of one etcd cluster.

mod identity;
mod json;
mod report;
mod text;

use std::path::PathBuf;

use super::directory;
use crate::commands::exit::{FAILURE, SUCCESS, TROUBLE};
use crate::etcd::is_etcd;
use crate::etcd::membership::compare::Comparison;
use crate::etcd::membership::compare::member::{Health, MemberState};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::stdout::print;
use crate::open::{self, MemberFiles};
use report::{Directory, MembersReport, Verdict};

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
    let found = paths.iter().map(|path| open::find_member(path));
    let found = found.collect::<Result<Vec<_>>>()?;
    // Each diagnosis takes and releases the lock of its database.
    let diagnosed = Vec::from_iter(
        paths
            .iter()
            .map(|path| directory::Verdict::of(path, options)),
    );
    let files = found.iter().map(|found| open::member_files(found, options));
    let files: Vec<_> = files.collect();
    let read = diagnosed.into_iter().zip(&files).map(|(diagnosed, files)| {
        let read = files.as_ref().map_err(Failure::clone);
        read.and_then(|files| examine(&diagnosed?.unwrap_or_default(), files))
            .unwrap_or_else(|failure| {
                let unknown = MemberState::new(None, None, Health::Lossy);
                (unknown, Verdict::Unchecked(failure))
            })
    });
    let (members, verdicts): (Vec<_>, Vec<_>) = read.unzip();
    identity::verify(paths, &found, &members)?;
    let comparison = Comparison::of(&members);
    for wal in files.iter().flatten().flat_map(|files| &files.wal) {
        wal.verify()?;
    }
    let directories = paths.iter().zip(verdicts).enumerate();
    let directories =
        directories.map(|(n, (path, verdict))| Directory::new(path, &members, n, verdict));
    let report = MembersReport {
        cluster_id: members.iter().find_map(MemberState::cluster_id),
        directories: directories.collect(),
        comparison,
    };
    print(&match json {
        true => format!("{:#}\n", json::json(&report)),
        false => text::text(&report),
    })?;
    let has = |test: fn(&Verdict) -> bool| report.directories.iter().any(|d| test(&d.verdict));
    Ok(if has(|verdict| matches!(verdict, Verdict::Unchecked(_))) {
        TROUBLE
    } else if has(|verdict| *verdict != Verdict::Sound) || report.comparison.has_diverged() {
        FAILURE
    } else {
        SUCCESS
    })
}

/// Reads one data directory, whose diagnosis is `found`.
fn examine<'a>(
    found: &directory::Verdict,
    files: &'a MemberFiles,
) -> Result<(MemberState<'a>, Verdict)> {
    let wal = files.wal.as_ref().map(|wal| wal.read()).transpose()?;
    let database = files.database.as_ref().filter(|database| is_etcd(database));
    let causes = Vec::from_iter(found.faults.iter().map(|fault| fault.cause.clone()));
    let (health, verdict) = match (causes.is_empty(), found.is_exact) {
        (true, _) => (Health::Intact, Verdict::Sound),
        (false, true) => (Health::Repairable, Verdict::Damaged(causes)),
        (false, false) => (Health::Lossy, Verdict::Damaged(causes)),
    };
    Ok((MemberState::new(wal, database, health), verdict))
}
