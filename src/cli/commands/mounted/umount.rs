//! `boltfs umount MNT`: unmounts, waits until the edits are committed, and reports.
//!
//! The mount daemon does the work on request. If this command runs in another mount namespace, it
//! also unmounts the copy of the mount there.

use std::path::Path;
use std::time::Duration;
use std::{io, thread};

use super::confirm;
use super::connect::{self, DeadMount, NoAnswer};
use crate::fs::commit::report::CommitReport;
use crate::fs::journal;
use crate::fs::recovery::discard::discard_of_dead_mount;
use crate::host::failure::{Failure, Result};
use crate::host::mount::mountinfo::{self, Mount};
use crate::host::mount::mountpoint::unmount_command;
use crate::host::mount::syscall::{self, Refused, UnmountMode};
use crate::host::mount::{busy, own_mount, stuck};
use crate::host::process::timeout::{self, SlowNotice, unanswered};
use crate::host::text::quote::Quotable;
use crate::host::text::visible::visible;
use crate::mount::control::client::{Client, Unmount};
use crate::mount::control::protocol::{MountPhase, UnmountAnswer, UnmountRefusal};
use crate::mount::control::server::namespace;

/// With `umount -f`: how long the daemon may take to answer before its FUSE connection is aborted.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// How often the unmount is retried after an abort. Blocked processes then get an error, and need
/// a moment to release the mount.
const ATTEMPTS: u32 = 50;
/// The pause before each retry.
const RETRY_AFTER: Duration = Duration::from_millis(20);

/// Unmounts the mount that contains `path`, and returns the daemon's report.
///
/// # Errors
/// No database is mounted there, the mount is busy, or the daemon exited without a report.
pub fn umount(path: &Path, how: Unmount) -> Result<CommitReport> {
    let mount = connect::mount_at(path, "umount")?;
    if how.discard {
        connect::require_mount_point(path, &mount, "umount --discard")?;
    }
    // Our own working directory may be inside, which would keep the mount busy.
    std::env::set_current_dir("/").map_err(|e| {
        let what = format!("cannot change to /: {}", connect::describe_error(&e));
        Failure::new(what, "Unmount as a user with access to /.")
    })?;
    let fallback_advice = || {
        format!(
            "Unmount with `{}`, which commits as well; the commit is done when `flock {} true` \
             returns.",
            unmount_command(&mount.point),
            mount.source.maybe_quote()
        )
    };
    let timeout = how.force.then_some(ANSWER_TIMEOUT);
    let mut client = match connect::try_connect(&mount, timeout, &fallback_advice) {
        Ok(client) => client,
        Err(NoAnswer::Dead) => return remove_dead(&mount, how.discard),
        Err(NoAnswer::Silent) if how.force => return Err(abort_connection(&mount)),
        Err(e) => return Err(e.into_failure(&mount)),
    };
    client.give_up_after(timeout).map_err(|e| connection_lost(&mount, &e))?;
    if !how.discard && !how.force {
        confirm::ask_if_unsafe(&mut client, &mount, how.policy)?;
    }
    let notice = SlowNotice::new();
    let owned_mount = mount.clone();
    notice.wait_for(move || {
        let hint = "Ctrl-C gives up: then nothing is committed and nothing is discarded. If it \
                    is being unmounted already, the edits wait in the journal";
        Some(unanswered(&owned_mount, hint))
    });
    let point = mount.point.display().to_string();
    let answer = match client.unmount(&point, how) {
        Err(e) if how.force && e.kind() == io::ErrorKind::WouldBlock => {
            return Err(abort_connection(&mount));
        }
        Err(e) => {
            return Err(connect::failure_if_unmounted(&mount)
                .unwrap_or_else(|| connection_lost(&mount, &e)));
        }
        Ok(answer) => answer,
    };
    notice.wait_for(|| None);
    match answer {
        UnmountAnswer::Unmounted { namespace: daemon_namespace } => {
            if daemon_namespace.is_some() && daemon_namespace != namespace() {
                client.unmounted(unmount_copy(&mount)?);
            }
        }
        UnmountAnswer::Yours(_) => {
            client.unmounted(unmount_copy(&mount)?);
        }
        UnmountAnswer::Detached(users) => return Ok(detached_report(&mount, &users)),
        UnmountAnswer::Command { pid } => return Err(ends_with_command(&mount, pid)),
        UnmountAnswer::Refused(refusal) => return Err(explain_refusal(&mount, refusal)),
    }
    let report = wait_for_report(&mut client, &mount, &notice, how.discard)?;
    client.wait_for_end();
    Ok(report)
}

/// Waits for the daemon's report, and prints the current phase if that takes long.
fn wait_for_report(
    client: &mut Client,
    mount: &Mount,
    notice: &SlowNotice,
    discard: bool,
) -> Result<CommitReport> {
    client.give_up_after(None).map_err(|e| connection_lost(mount, &e))?;
    let listener = notice.listener(&mount.source);
    let mut on_phase = |phase: MountPhase| {
        let mount = mount.clone();
        match phase {
            MountPhase::Progress { doing, percent } => listener(doing, percent),
            MountPhase::InUse => notice.wait_for(move || {
                Some(format!(
                    "{} is unmounted here, but another mount namespace or a process still has it; \
                      edits from there will be refused in a few seconds",
                    mount.point.maybe_quote()
                ))
            }),
            // Nothing will be committed.
            MountPhase::Committing { .. } if discard => notice.wait_for(|| None),
            MountPhase::Committing { reads_all } => {
                notice
                    .wait_for(move || Some(timeout::slow_commit_notice(&mount.source, reads_all)));
            }
        }
    };
    client.report(&mut on_phase).map_err(|e| connection_lost(mount, &e))
}

/// Unmounts the copy of the mount in this mount namespace. Returns true if there was one.
fn unmount_copy(mount: &Mount) -> Result<bool> {
    if !mountinfo::table().is_ok_and(|table| table.iter().any(|m| m.is_same(mount))) {
        return Ok(false);
    }
    match syscall::unmount(&mount.point, UnmountMode::Plain) {
        Ok(()) => Ok(true),
        Err(Refused::NotMounted) => Ok(false),
        Err(Refused::Busy) => Err(busy_failure(mount, &[])),
        Err(reason) => Err(unmount_failure(mount, &reason.to_string())),
    }
}

fn unmount_failure(mount: &Mount, reason: &str) -> Failure {
    Failure::new(
        format!("cannot unmount {}: {reason}", mount.point.maybe_quote()),
        "It stays mounted, and the edits are still pending.",
    )
}

fn explain_refusal(mount: &Mount, refusal: UnmountRefusal) -> Failure {
    match refusal {
        UnmountRefusal::Busy(users) => busy_failure(mount, &users),
        UnmountRefusal::Covered(by) => {
            let (what, next) = own_mount::covered(&mount.point, by.as_deref().map(Path::new));
            Failure::new(what, next)
        }
        // The same file system mounted at two places (mount --bind) ends only with the last of
        // them.
        UnmountRefusal::Elsewhere(other) => {
            let source = mount.source.maybe_quote();
            let other = other.maybe_quote();
            Failure::new(
                format!("{source} is mounted on {other} as well"),
                format!("Unmount that first: umount {other}"),
            )
        }
        UnmountRefusal::Strict(why) => commit_refusal(mount, &visible(&why)),
        UnmountRefusal::Failed(reason) => unmount_failure(mount, &reason),
    }
}

/// Returns the failure for a commit that the daemon refuses in advance, for example because of
/// an unsafe edit under `--strict`. A plain `umount` cannot be refused, and keeps the edits in the
/// journal.
fn commit_refusal(mount: &Mount, why: &str) -> Failure {
    let point = mount.point.maybe_quote();
    Failure::with_lines(
        format!("NOT UNMOUNTED: {why}"),
        [
            format!("Or keep the edits in the journal: `{}`.", unmount_command(&mount.point)),
            format!(
                "Or drop them: `boltfs umount --discard \
             {point}`."
            ),
            format!("{point} stays mounted."),
        ],
    )
}

/// Returns the failure for a mount that ends with its `-- COMMAND`. If that command itself waited
/// here for the unmount, it would deadlock.
fn ends_with_command(mount: &Mount, pid: Option<u64>) -> Failure {
    let point = mount.point.maybe_quote();
    let pid = pid.map_or(String::new(), |pid| format!(" (pid {pid})"));
    Failure::new(
        format!("{point} belongs to a running command{pid} and ends with it"),
        format!(
            "To commit now: boltfs commit {point}; to drop the edits: let the command exit with a \
             status other than 0."
        ),
    )
}

fn busy_failure(mount: &Mount, reported_users: &[String]) -> Failure {
    let mounts = mountinfo::table().unwrap_or_default();
    let is_inside =
        |other: &&Mount| other.point != mount.point && other.point.starts_with(&mount.point);
    // Unmounting must start with the last one, which has no mounts inside it.
    if let Some(inner) = mounts.iter().rev().find(is_inside) {
        let point = mount.point.maybe_quote();
        let inside = inner.point.maybe_quote();
        let next = if inner.is_ours() {
            format!("boltfs umount {inside}")
        } else {
            unmount_command(&inner.point)
        };
        return Failure::new(
            format!("{point} stays mounted, because {inside} is mounted inside it"),
            format!("Unmount that first: {next}"),
        );
    }
    Failure::new(
        format!(
            "{} is in use: {}",
            mount.point.maybe_quote(),
            describe_users(mount, reported_users)
        ),
        "Leave the directory or stop that process, and try again. It is still mounted, and nothing \
         is lost.",
    )
}

/// Lists the processes that use the mount: those visible from here, or else the daemon's
/// `reported_users`.
fn describe_users(mount: &Mount, reported_users: &[String]) -> String {
    let visible_here: Vec<_> = busy::users(mount).iter().map(ToString::to_string).collect();
    format_users(if visible_here.is_empty() { reported_users } else { &visible_here })
}

fn format_users(users: &[String]) -> String {
    if users.is_empty() {
        "by a process that cannot be seen from here".to_owned()
    } else {
        users.join(", ")
    }
}

/// Returns the report of a lazy unmount of a busy mount.
fn detached_report(mount: &Mount, users: &[String]) -> CommitReport {
    let users = format_users(users);
    CommitReport::done(format!(
        "{} was taken out of the directory tree, and is still in use: {users}. The edits are \
         committed when that has ended; `flock {} true` waits for it",
        mount.point.maybe_quote(),
        mount.source.maybe_quote()
    ))
}

/// Aborts the FUSE connection of a hung daemon and unmounts. Blocked processes get an error.
fn abort_connection(mount: &Mount) -> Failure {
    let point = mount.point.maybe_quote();
    let source = mount.source.maybe_quote();
    let what = format!("the process that serves {point} does not answer");
    let mut result = syscall::unmount(&mount.point, UnmountMode::Force);
    for _ in 0..ATTEMPTS {
        if result != Err(Refused::Busy) {
            break;
        }
        thread::sleep(RETRY_AFTER);
        result = syscall::unmount(&mount.point, UnmountMode::Force);
    }
    match result {
        Ok(()) | Err(Refused::NotMounted) => Failure::new(
            format!("{what}, and was cut off"),
            format!(
                "If it resumes, it commits the edits; if it is killed, mounting {source} again \
                 finds them in the journal."
            ),
        ),
        Err(refused) => Failure::new(
            format!("{what}, and {point} cannot be unmounted: {refused}"),
            "It stays mounted.",
        ),
    }
}

/// Removes a stale mount, whose daemon has died. With `discard`, also removes its journal.
fn remove_dead(mount: &Mount, discard: bool) -> Result<CommitReport> {
    // This comes first, since a stuck daemon also keeps its journal locked.
    let freed = stuck::free(mount);
    let DeadMount { what, next } = connect::describe_dead_mount(mount);
    if let Err(e) = freed {
        return Err(Failure::with_lines(
            what,
            [
                format!("The FUSE connection cannot be aborted: {}.", connect::describe_error(&e)),
                format!(
                    "To unlock the database, run as root: umount -f {}",
                    mount.point.maybe_quote()
                ),
            ],
        ));
    }
    let journal_to_discard = discard.then(|| {
        let default_journal = journal::path_of(&mount.source);
        match connect::output_of(mount) {
            Some(output) if !default_journal.exists() => journal::path_of(&output),
            _ => default_journal,
        }
    });
    if syscall::unmount(&mount.point, UnmountMode::Lazy).is_err() {
        return Err(Failure::new(
            what,
            format!("Remove the dead mount: {}. {next}", unmount_command(&mount.point)),
        ));
    }
    match journal_to_discard {
        None => Err(Failure::new(what, format!("The dead mount was removed. {next}"))),
        Some(journal) => discard_journal(&what, &mount.source, &journal),
    }
}

/// Removes the journal of a dead mount. `what` describes that mount.
fn discard_journal(what: &str, source: &Path, journal: &Path) -> Result<CommitReport> {
    let outcome = if discard_of_dead_mount(source, journal)? {
        format!("Its uncommitted edits are discarded: {} was removed", journal.maybe_quote())
    } else {
        "It left no edits".to_owned()
    };
    Ok(CommitReport::done(format!("{what}. The dead mount was removed. {outcome}")))
}

/// Returns the failure for a connection that broke before the report arrived.
fn connection_lost(mount: &Mount, e: &io::Error) -> Failure {
    let source = mount.source.maybe_quote();
    let what = match e.kind() {
        io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => format!(
            "the process that serves {source} ended without saying whether the edits were committed"
        ),
        _ => format!(
            "lost the connection to the process that serves {source}: {}",
            connect::describe_error(e)
        ),
    };
    Failure::new(
        what,
        format!(
            "The database holds all of the edits or none of them: look with `boltfs -r {source} \
             MOUNTPOINT` before you go on."
        ),
    )
}
